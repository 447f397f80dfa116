import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parseInitialMembers } from '../src/initial-members.ts';
import { planRing } from '../src/planning/next-ring.ts';
import { Ring } from '../src/ring.ts';
import { SLOT_COUNT } from '../src/slot.ts';
import { inZones, someMembers } from './members.ts';
import { expectSpread, membersAnywhere } from './spread.ts';
import { sized } from '../../../test/size.ts';

const sizes = fc.integer({ min: 1, max: 24 });

/** Slots per member: as primary, and as any owner. */
function loads(ring: Ring): { primary: Map<string, number>; replica: Map<string, number> } {
  const primary = new Map<string, number>();
  const replica = new Map<string, number>();
  const add = (to: Map<string, number>, id: string, count: number) => to.set(id, (to.get(id) ?? 0) + count);
  for (const { from, to, row } of ring.runs()) {
    add(primary, row[0] as string, to - from + 1);
    for (const id of row) add(replica, id, to - from + 1);
  }
  return { primary, replica };
}

/** The greatest by the mean. */
function imbalance(ring: Ring, load: Map<string, number>): number {
  const all = ring.members.map(({ id }) => load.get(id) ?? 0);
  return Math.max(...all) / (all.reduce((sum, count) => sum + count, 0) / all.length);
}

describe('An initial ring', () => {
  it('gives each slot distinct owners, as many as replicas or members', async () => {
    await fc.assert(
      fc.property(sizes, fc.integer({ min: 1, max: 7 }), (count, replicas) => {
        const ring = Ring.initial(someMembers(count), { replicas });
        let next = 0;
        for (const { from, to, row } of ring.runs()) {
          expect(from).toBe(next);
          next = to + 1;
          expect(row.length).toBe(Math.min(replicas, count));
          expect(new Set(row).size).toBe(row.length);
        }
        expect(next).toBe(SLOT_COUNT);
      }),
      { numRuns: sized({ full: 40, short: 13 }) },
    );
  });

  it('balances primaries and replicas of equal members within 1 %', () => {
    for (const count of [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 12, 16, 20, 32, 50, 100]) {
      for (const replicas of [1, 2, 3, 5]) {
        const ring = Ring.initial(someMembers(count), { replicas });
        const { primary, replica } = loads(ring);
        expect(imbalance(ring, primary), `${count} primaries`).toBeLessThanOrEqual(1.01);
        expect(imbalance(ring, replica), `${count} members, ${replicas} replicas`).toBeLessThanOrEqual(1.01);
      }
    }
  });

  it('balances equal zones as well', () => {
    for (const [count, zones] of [
      [3, 3],
      [6, 3],
      [9, 3],
      [6, 2],
      [12, 4],
      [30, 3],
    ] as const) {
      const ring = Ring.initial(someMembers(count, inZones(zones)));
      const { primary, replica } = loads(ring);
      expect(imbalance(ring, primary)).toBeLessThanOrEqual(1.01);
      expect(imbalance(ring, replica), `${count} in ${zones} zones`).toBeLessThanOrEqual(1.01);
    }
  });

  it('puts the copies of a slot on distinct hosts where no zones are named', () => {
    const ring = Ring.initial(someMembers(6, (i) => ({ host: `h${i % 3}` })));
    for (const { row } of ring.runs()) expect(new Set(row.map((id) => ring.member(id)?.host)).size).toBe(3);
    expect(imbalance(ring, loads(ring).replica)).toBeLessThanOrEqual(1.01);
  });

  it('puts no two copies of a slot on the cores of one node, and loads the cores alike', () => {
    const ring = Ring.initial(parseInitialMembers('a=h1:1x2,b=h2:1x2,c=h3:1x2'));
    const slots = new Map<string, number>();
    for (const { from, to, row } of ring.runs()) {
      expect(new Set(row.map((id) => ring.member(id)?.host)).size).toBe(3);
      for (const id of row) slots.set(id, (slots.get(id) ?? 0) + to - from + 1);
    }
    for (const count of slots.values()) expect(Math.abs(count / (SLOT_COUNT / 2) - 1)).toBeLessThan(0.05);
    const alone = Ring.initial(parseInitialMembers('a=h1:1x4'));
    expect([alone.copies, alone.row(0).length]).toEqual([1, 1]);
    const { members } = ring;
    const two = planRing(ring, { members: members.filter(({ host }) => host !== 'h3') });
    for (const { row } of two.runs()) expect(new Set(row.map((id) => two.member(id)?.host)).size).toBe(2);
  });

  it('uses no zone twice in a row before every zone is used', async () => {
    await fc.assert(
      fc.property(sizes, fc.integer({ min: 1, max: 5 }), fc.integer({ min: 1, max: 5 }), (count, zones, replicas) => {
        const ring = Ring.initial(someMembers(count, inZones(zones)), { replicas });
        const present = Math.min(zones, count);
        for (const { row } of ring.runs()) {
          const used = row.map((id) => ring.member(id)?.zone);
          expect(new Set(used.slice(0, present)).size).toBe(Math.min(present, row.length));
        }
      }),
      { numRuns: sized({ full: 40, short: 13 }) },
    );
  });

  it('spreads copies over zones, then over hosts, wherever there are enough, once a zone is named', async () => {
    const members = fc.integer({ min: 1, max: 10 }).chain(membersAnywhere);
    await fc.assert(
      fc.property(members, fc.integer({ min: 1, max: 5 }), (anywhere, replicas) => {
        fc.pre(anywhere.some(({ zone }) => zone !== undefined));
        expectSpread(Ring.initial(anywhere, { replicas }));
      }),
      { numRuns: sized({ full: 60, short: 20 }) },
    );
  });

  it('balances the members of each zone within 1 %, whatever the zones and hosts', () => {
    // With as many copies as zones, each zone has one copy of every slot.
    for (const sizes of [
      [2, 1, 1],
      [2, 2, 1],
      [3, 2, 2],
      [5, 3, 2],
      [4, 4, 4],
      [3, 2],
    ]) {
      const zones = sizes.flatMap((size, zone) => Array.from({ length: size }, () => ({ size, zone: `z${zone}` })));
      const place = (i: number) => ({ zone: zones[i]?.zone as string, host: `h${i >> 1}` });
      const ring = Ring.initial(someMembers(zones.length, place), { replicas: sizes.length });
      const { primary, replica } = loads(ring);
      expect(imbalance(ring, primary), `${sizes}`).toBeLessThanOrEqual(1.01);
      for (const [i, { size }] of zones.entries()) {
        const share = SLOT_COUNT / size;
        expect(Math.abs((replica.get(`n${i + 1}`) as number) - share), `${sizes}`).toBeLessThanOrEqual(share * 0.01);
      }
    }
    const places = (i: number) => ({ zone: `z${i % 2}`, host: `h${i % 4}` });
    const ring = Ring.initial(someMembers(8, places));
    expect(imbalance(ring, loads(ring).replica)).toBeLessThanOrEqual(1.01);
  });

  it('gives slots by weight, to the slot', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 12 }), (tenths) => {
        const weights = tenths.map((weight) => weight / 10);
        const ring = Ring.initial(someMembers(weights.length, (i) => ({ weight: weights[i] as number })));
        const { primary } = loads(ring);
        const sum = weights.reduce((a, b) => a + b, 0);
        weights.forEach((weight, i) => {
          const exact = (SLOT_COUNT * weight) / sum;
          expect(Math.abs((primary.get(`n${i + 1}`) ?? 0) - exact)).toBeLessThan(1);
        });
      }),
      { numRuns: sized({ full: 30, short: 10 }) },
    );
  });

  it('is short: at most 64 runs for a member of weight 1, one run in all for a single member', () => {
    for (const count of [2, 3, 5, 40]) expect(Ring.initial(someMembers(count)).runs().length).toBe(64 * count);
    expect(Ring.initial(someMembers(1)).runs()).toEqual([{ from: 0, to: SLOT_COUNT - 1, row: ['n1'] }]);
    expect(Ring.initial(someMembers(3), { virtualNodesPerNode: 8 }).runs().length).toBe(24);
  });

  it('spreads the load of a failed primary over the other members', () => {
    for (const count of [3, 5, 9]) {
      const seconds = new Map<string, number>();
      for (const { from, to, row } of Ring.initial(someMembers(count)).runs()) {
        if (row[0] === 'n1') seconds.set(row[1] as string, (seconds.get(row[1] as string) ?? 0) + to - from + 1);
      }
      expect(seconds.size).toBe(count - 1);
      const most = Math.max(...seconds.values()) / (SLOT_COUNT / count);
      expect(most, `${count} members`).toBeLessThan(1.3 / (count - 1));
    }
  });

  it('is the same for the same members in any order, and another for others', async () => {
    const shuffled = fc
      .tuple(sizes, fc.integer({ min: 1, max: 3 }))
      .map(([count, zones]) => someMembers(count, inZones(zones)))
      .chain((members) => fc.tuple(fc.constant(members), fc.shuffledSubarray(members, { minLength: members.length })));
    await fc.assert(
      fc.property(shuffled, ([members, other]) => {
        expect(Ring.initial(other).encode().equals(Ring.initial(members).encode())).toBe(true);
      }),
      { numRuns: sized({ full: 30, short: 10 }) },
    );
    const hashes = [someMembers(3), someMembers(4), someMembers(3, () => ({ host: 'h' }))].map((members) => {
      return Ring.initial(members).hash;
    });
    expect(new Set(hashes).size).toBe(3);
  });

  it('is the ring that this version has always made', () => {
    expect(Ring.initial(someMembers(3)).hash).toMatchInlineSnapshot(`"657b2ec7f30ae63a"`);
    const onThreeHosts = someMembers(6, (i) => ({ host: `h${i % 3}`, weight: 1 + (i % 2) }));
    expect(Ring.initial(onThreeHosts).hash).toMatchInlineSnapshot(`"cf23068510f4477a"`);
    const inTwoZones = someMembers(8, (i) => ({ zone: `z${i % 2}`, host: `h${i % 4}` }));
    expect(Ring.initial(inTwoZones).hash).toMatchInlineSnapshot(`"c3e4717cf007ccbf"`);
    expect(Ring.initial(someMembers(7, inZones(3)), { replicas: 5 }).hash).toMatchInlineSnapshot(`"5ffbf1b17dc0a211"`);
  });

  it('refuses options out of range', () => {
    const code = expect.objectContaining({ name: 'RingError', code: 'RING_OPTIONS' });
    for (const replicas of [0, 17, 1.5, Number.NaN]) {
      expect(() => Ring.initial(someMembers(3), { replicas })).toThrow(code);
    }
    for (const virtualNodesPerNode of [0, 1025, 0.5]) {
      expect(() => Ring.initial(someMembers(3), { virtualNodesPerNode })).toThrow(code);
    }
  });

  it('refuses members that no ring can hold', () => {
    const code = expect.objectContaining({ name: 'RingError', code: 'RING_MEMBERS' });
    const refused = [
      [],
      someMembers(2, () => ({ id: 'same' })),
      someMembers(2, () => ({ number: 1 })),
      someMembers(2, () => ({ peerPort: 1 })),
      someMembers(1, () => ({ number: 0 })),
      someMembers(1, () => ({ number: 65536 })),
      someMembers(1, () => ({ port: 0 })),
      someMembers(1, () => ({ weight: 0 })),
      someMembers(1, () => ({ weight: Number.NaN })),
      someMembers(1, () => ({ zone: '' })),
      someMembers(1, () => ({ id: 'x'.repeat(256) })),
      someMembers(1001, (i) => ({ peerPort: i + 1 })),
    ];
    for (const members of refused) expect(() => Ring.initial(members)).toThrow(code);
  });
});

describe('A ring', () => {
  it('answers by slot, by id and by number', () => {
    const ring = Ring.initial(someMembers(5));
    expect(ring.epoch).toBe(1);
    expect(ring.members.map(({ id }) => id)).toEqual(['n1', 'n2', 'n3', 'n4', 'n5']);
    expect(ring.member('n2')?.port).toBe(7380);
    expect(ring.memberByNumber(2)).toBe(ring.member('n2'));
    expect(ring.member('n6')).toBeUndefined();
    expect(ring.memberByNumber(6)).toBeUndefined();
    for (const { from, to, row } of ring.runs()) {
      expect(ring.row(from)).toBe(row);
      expect(ring.row(to)).toBe(row);
      for (const { id } of ring.members) expect(ring.isOwner(to, id)).toBe(row.includes(id));
    }
  });

  it('has no row for what is no slot', () => {
    const ring = Ring.initial(someMembers(3));
    for (const slot of [-1, SLOT_COUNT, 0.5, Number.NaN]) expect(() => ring.row(slot)).toThrow(RangeError);
  });

  it('cannot be made of runs that leave a gap, overlap, or name a stranger', () => {
    const { replicas, members } = Ring.initial(someMembers(2));
    const make = (runs: readonly { from: number; to: number; row: readonly string[] }[]) => () =>
      new Ring({ epoch: 2, replicas, members, runs });
    const row = ['n1', 'n2'];
    expect(make([{ from: 0, to: SLOT_COUNT - 1, row }])().row(7)).toEqual(row);
    for (const runs of [
      [],
      [{ from: 0, to: 99, row }],
      [{ from: 1, to: SLOT_COUNT - 1, row }],
      [{ from: 0, to: SLOT_COUNT, row }],
      [{ from: 0, to: SLOT_COUNT - 1, row: ['n1'] }],
      [{ from: 0, to: SLOT_COUNT - 1, row: ['n1', 'n1'] }],
      [{ from: 0, to: SLOT_COUNT - 1, row: ['n1', 'n3'] }],
    ]) {
      expect(make(runs)).toThrow(expect.objectContaining({ code: 'RING_OPTIONS' }));
    }
  });
});
