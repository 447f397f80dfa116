import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type ConsistentHash,
  JumpHash,
  RendezvousHash,
  SlotRing,
  TokenRing,
} from '../../src/consistent-hashing/index.ts';
import type { Member } from '../../src/member.ts';
import { Ring } from '../../src/ring.ts';
import { someMembers } from '../members.ts';

type Make = (members: readonly Member[], options: { readonly replicas: number }) => ConsistentHash;

const METHODS: Readonly<Record<string, Make>> = {
  TokenRing: (members, options) => new TokenRing(members, options),
  JumpHash: (members, options) => new JumpHash(members, options),
  RendezvousHash: (members, options) => new RendezvousHash(members, options),
  SlotRing: (members, options) => new SlotRing(Ring.initial(members, options)),
};
const KEYS = Array.from({ length: 5000 }, (_, i) => Buffer.from(`key ${i}`));

const counts = fc.integer({ min: 1, max: 20 });
const replicaCounts = fc.integer({ min: 1, max: 5 });

/** Keys whose owners are not the same afterwards, and the members that got them. */
function moves(before: ConsistentHash, after: ConsistentHash) {
  const gained = KEYS.map((key) => {
    const owners = before.owners(key);
    return after.owners(key).filter((id) => !owners.includes(id));
  });
  return { keys: gained.filter((ids) => ids.length > 0).length, takers: new Set(gained.flat()) };
}

/** Five standard deviations around the expected number of keys, each of which has this chance. */
function expectShare(keys: number, chance: number): void {
  const deviation = Math.sqrt(KEYS.length * chance * (1 - chance));
  expect(Math.abs(keys - KEYS.length * chance)).toBeLessThanOrEqual(5 * deviation);
}

describe.each(Object.entries(METHODS))('%s', (_, make) => {
  it('gives a key to distinct members, as many as replicas or members, and always the same', async () => {
    await fc.assert(
      fc.property(counts, replicaCounts, fc.uint8Array(), (count, replicas, key) => {
        const members = someMembers(count);
        const owners = make(members, { replicas }).owners(key);
        expect(owners).toHaveLength(Math.min(replicas, count));
        expect(new Set(owners).size).toBe(owners.length);
        expect(members.map(({ id }) => id)).toEqual(expect.arrayContaining([...owners]));
        expect(make(members, { replicas }).owners(key)).toEqual(owners);
      }),
      { numRuns: 50 },
    );
  });

  it('changes no owners if members stay the same', () => {
    const hash = make(someMembers(7), { replicas: 3 });
    expect(moves(hash, hash.withMembers(someMembers(7))).keys).toBe(0);
  });

  it('gives the keys of a member that leaves to others', () => {
    const members = someMembers(6);
    const rest = members.filter((member) => member.id !== 'n3');
    const hash = make(members, { replicas: 3 }).withMembers(rest);
    const owners = new Set(KEYS.flatMap((key) => hash.owners(key)));
    expect([...owners].sort()).toEqual(rest.map(({ id }) => id));
  });

  it('refuses to place keys on nobody', () => {
    const code = expect.objectContaining({ code: 'RING_MEMBERS' });
    expect(() => make([], { replicas: 1 })).toThrow(code);
    expect(() => make(someMembers(2), { replicas: 1 }).withMembers([])).toThrow(code);
  });
});

describe('When a member joins n others', () => {
  it.each(['JumpHash', 'RendezvousHash'])('%s moves 1 / (n + 1) of the keys, all of them to it', async (name) => {
    await fc.assert(
      fc.property(counts, (count) => {
        const hash = (METHODS[name] as Make)(someMembers(count), { replicas: 1 });
        const { keys, takers } = moves(hash, hash.withMembers(someMembers(count + 1)));
        expect([...takers]).toEqual([`n${count + 1}`]);
        expectShare(keys, 1 / (count + 1));
      }),
      { numRuns: 20 },
    );
  });

  it.each(['TokenRing', 'RendezvousHash', 'SlotRing'])('%s moves no copy between old members', async (name) => {
    await fc.assert(
      fc.property(counts, replicaCounts, (count, replicas) => {
        const hash = (METHODS[name] as Make)(someMembers(count), { replicas });
        const { takers } = moves(hash, hash.withMembers(someMembers(count + 1)));
        expect([...takers]).toEqual([`n${count + 1}`]);
      }),
      { numRuns: 20 },
    );
  });
});
