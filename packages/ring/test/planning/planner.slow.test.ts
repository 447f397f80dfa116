import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Member } from '../../src/member.ts';
import { planRing } from '../../src/planning/next-ring.ts';
import { Ring } from '../../src/ring.ts';
import { SLOT_COUNT } from '../../src/slot.ts';
import { someMembers } from '../members.ts';
import { expectSpread, membersAnywhere } from '../spread.ts';
import { sized } from '../../../../test/size.ts';

/** Slots by member, and by member as primary. */
function loads(ring: Ring) {
  const held = new Map(ring.members.map(({ id }) => [id, 0]));
  const first = new Map(held);
  const add = (to: Map<string, number>, id: string, slots: number) => to.set(id, (to.get(id) as number) + slots);
  for (const { from, to, row } of ring.runs()) {
    add(first, row[0] as string, to - from + 1);
    for (const id of row) add(held, id, to - from + 1);
  }
  return { held, first };
}

/** Who gets copies that it has not today, and how many. */
function gains(before: Ring, after: Ring): Map<string, number> {
  const gained = new Map<string, number>();
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    for (const id of after.row(slot)) {
      if (!before.isOwner(slot, id)) gained.set(id, (gained.get(id) ?? 0) + 1);
    }
  }
  return gained;
}

const sum = (counts: Iterable<number>) => [...counts].reduce((all, count) => all + count, 0);

/** No plan that ends with these loads can move fewer copies. */
function leastMoves(before: Ring, after: Ring): number {
  const old = loads(before).held;
  return sum([...loads(after).held].map(([id, slots]) => Math.max(0, slots - (old.get(id) ?? 0))));
}

const imbalance = (load: Map<string, number>) => Math.max(...load.values()) / (sum(load.values()) / load.size);

function expectBalance(ring: Ring): void {
  const { held, first } = loads(ring);
  expect(imbalance(held), `${ring.members.length} members`).toBeLessThanOrEqual(1.01);
  expect(imbalance(first), `${ring.members.length} members, primaries`).toBeLessThanOrEqual(1.01);
}

describe('The next ring', () => {
  it('grows from 1 to 100 equal members, balanced, and only the newcomer gets copies', () => {
    let ring = Ring.initial(someMembers(1));
    for (let count = 2; count <= 100; count += count < 20 ? 1 : 16) {
      const next = planRing(ring, { members: someMembers(count) });
      expectBalance(next);
      expect(next.runs().length).toBeLessThanOrEqual(66 * count);
      const newcomers = gains(ring, next);
      expect([...newcomers.keys()].filter((id) => ring.member(id) !== undefined)).toEqual([]);
      expect(sum(newcomers.values())).toBe(leastMoves(ring, next));
      ring = next;
    }
  });

  it('shrinks again, balanced, and moves only what the leavers held', () => {
    let ring = Ring.initial(someMembers(24));
    for (let count = 23; count > 0; count--) {
      const next = planRing(ring, { members: someMembers(count) });
      expectBalance(next);
      expect(sum(gains(ring, next).values())).toBe(leastMoves(ring, next));
      expect(next.runs().length, `${count} members`).toBeLessThanOrEqual(ring.runs().length + 64);
      ring = next;
    }
  });

  it('moves copies only to the replacement of a member', () => {
    const members = someMembers(7);
    const ring = Ring.initial(members);
    const replaced = members.map((member, i) => (i === 3 ? { ...member, id: 'new', number: 8, peerPort: 9 } : member));
    const next = planRing(ring, { members: replaced });
    expect([...gains(ring, next).keys()]).toEqual(['new']);
  });

  it('is the ring before, with another epoch, if nothing changes', () => {
    for (const count of [1, 2, 3, 5, 8, 30]) {
      const ring = Ring.initial(someMembers(count));
      const next = planRing(ring, { members: ring.members });
      expect(next.epoch).toBe(2);
      expect(next.runs()).toEqual(ring.runs());
    }
  });

  it('spreads the slots of a failed primary over many others', () => {
    let ring = Ring.initial(someMembers(1));
    for (let count = 2; count <= 12; count++) {
      ring = planRing(ring, { members: someMembers(count) });
      const seconds = new Map<string, number>();
      for (const { from, to, row } of ring.runs()) {
        if (row[0] === 'n1') seconds.set(row[1] as string, (seconds.get(row[1] as string) ?? 0) + to - from + 1);
      }
      const equalPart = sum(seconds.values()) / (count - 1);
      expect(Math.max(...seconds.values()) / equalPart, `${count} members`).toBeLessThan(count === 3 ? 1.3 : 2.8);
    }
  });

  it('gives slots by weight, to the slot, after any changes', async () => {
    // With these weights and 8 members or more, nobody's share is above all slots.
    const weights = fc.array(fc.constantFrom(0.5, 1, 1.5, 2), { minLength: 8, maxLength: 14 });
    await fc.assert(
      fc.property(fc.array(weights, { minLength: 2, maxLength: 4 }), (clusters) => {
        const membersOf = (of: readonly number[]) => someMembers(of.length, (i) => ({ weight: of[i] as number }));
        let ring = Ring.initial(membersOf(clusters[0] as number[]), { replicas: 2 });
        for (const cluster of clusters.slice(1)) ring = planRing(ring, { members: membersOf(cluster) });
        const all = sum(ring.members.map(({ weight }) => weight));
        const { held } = loads(ring);
        for (const { id, weight } of ring.members) {
          const share = (2 * SLOT_COUNT * weight) / all;
          expect(Math.abs((held.get(id) as number) - share)).toBeLessThanOrEqual(1 + share * 0.002);
        }
      }),
      { numRuns: sized({ full: 40, short: 10 }) },
    );
  });

  it('keeps zones and hosts apart through any changes', async () => {
    const clusters = fc.array(fc.uniqueArray(fc.integer({ min: 0, max: 11 }), { minLength: 1 }), {
      minLength: 2,
      maxLength: 6,
    });
    await fc.assert(
      fc.property(membersAnywhere(12), clusters, fc.integer({ min: 1, max: 5 }), (everybody, steps, replicas) => {
        const pick = (places: readonly number[]) => places.map((place) => everybody[place] as Member);
        let ring = Ring.initial(pick(steps[0] as number[]), { replicas });
        for (const places of steps.slice(1)) {
          ring = planRing(ring, { members: pick(places) });
          expectSpread(ring);
        }
      }),
      { numRuns: sized({ full: 25, short: 6 }) },
    );
  });
});
