import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RendezvousHash, TokenRing } from '../../src/consistent-hashing/index.ts';
import { someMembers } from '../members.ts';

const KEYS = Array.from({ length: 20_000 }, (_, i) => Buffer.from(`key ${i}`));
const WEIGHTS = [0.5, 1, 1, 2.5, 5];
const members = someMembers(WEIGHTS.length, (i) => ({ weight: WEIGHTS[i] as number }));

describe('Members with weights', () => {
  it.each([
    ['RendezvousHash', new RendezvousHash(members, { replicas: 1 }), 0.01],
    ['TokenRing', new TokenRing(members, { replicas: 1, virtualNodesPerNode: 1024 }), 0.03],
  ])('have keys in proportion: %s', (_, hash, tolerance) => {
    const owners = KEYS.map((key) => hash.owners(key)[0]);
    members.forEach(({ id, weight }) => {
      const share = owners.filter((owner) => owner === id).length / KEYS.length;
      expect(Math.abs(share - weight / 10), id).toBeLessThan(tolerance);
    });
  });

  it('take keys from others, and lose none, when their weight grows: RendezvousHash', async () => {
    const weight = fc.double({ min: 0.1, max: 10, noNaN: true });
    await fc.assert(
      fc.property(fc.array(weight, { minLength: 2, maxLength: 8 }), fc.uint8Array(), (weights, key) => {
        const before = someMembers(weights.length, (i) => ({ weight: weights[i] as number }));
        const after = before.map((member, i) => (i === 0 ? { ...member, weight: member.weight * 2 } : member));
        const hash = new RendezvousHash(before, { replicas: 2 });
        const others = (owners: readonly string[]) => owners.filter((id) => id !== 'n1');
        const [old, next] = [hash.owners(key), hash.withMembers(after).owners(key)];
        if (old.includes('n1')) expect(others(next)).toEqual(others(old));
        else expect(others(old).slice(0, others(next).length)).toEqual(others(next));
      }),
    );
  });
});
