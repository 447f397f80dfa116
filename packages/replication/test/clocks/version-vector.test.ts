import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { formatDot, makeActor, memberNumberOf, tenureHexOf } from '../../src/clocks/dot.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';
import { ACTORS, actor, counter, dot, vector } from '../arbitraries.ts';

const [A, B] = ACTORS as [(typeof ACTORS)[0], (typeof ACTORS)[0]];

describe('Actor', () => {
  it('gives back the member number and shows the tenure in hex', () => {
    const one = makeActor({ memberNumber: 0x1234, tenureHigh: 0x9f86d081, tenureLow: 0x884c7d65 });
    expect(memberNumberOf(one)).toBe(0x1234);
    expect(tenureHexOf(one)).toBe('9f86d081884c7d65');
    expect(formatDot({ actor: one, counter: 17 })).toBe('4660:9f86d081884c7d65@17');
  });

  it('refuses parts out of range', () => {
    expect(() => makeActor({ memberNumber: 0x10000, tenureHigh: 0, tenureLow: 0 })).toThrow(RangeError);
    expect(() => makeActor({ memberNumber: 0, tenureHigh: 0, tenureLow: 2 ** 32 })).toThrow(RangeError);
  });
});

describe('VersionVector', () => {
  it('decodes what it encoded, and one vector has one encoding', async () => {
    await fc.assert(
      fc.property(vector, vector, (one, other) => {
        expect(VersionVector.decode(one.encode()).equals(one)).toBe(true);
        expect(one.encode().equals(other.encode())).toBe(one.equals(other));
      }),
    );
  });

  it('is, with gaps, the worked example of docs/internals/formats.md', () => {
    const actor = makeActor({ memberNumber: 1, tenureHigh: 0xa1a2a3a4, tenureLow: 0xa5a6a7a8 });
    const unseen = VersionVector.span(2, { actor, counter: 4 }).join(VersionVector.span(6, { actor, counter: 6 }));
    const less = VersionVector.of([[actor, 7]]).without(unseen);
    expect(less.encode().toString('hex')).toBe('010001a1a2a3a4a5a6a7a800070201010103');
    expect(less.toString()).toBe('{1:a1a2a3a4a5a6a7a8@7 less 2-4,6}');
    expect([1, 2, 3, 4, 5, 6, 7, 8].filter((counter) => less.covers({ actor, counter }))).toEqual([1, 5, 7]);
  });

  it('meets another in what both have seen', async () => {
    await fc.assert(
      fc.property(vector, vector, dot, (one, other, each) => {
        const both = one.meet(other);
        expect(both.covers(each)).toBe(one.covers(each) && other.covers(each));
        expect(both.equals(other.meet(one))).toBe(true);
      }),
    );
  });

  it('is the same whatever the order in which entries came', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(actor, counter)), (entries) => {
        expect(VersionVector.of(entries).encode()).toEqual(VersionVector.of(entries.toReversed()).encode());
      }),
    );
  });

  it('joins to the least upper bound', async () => {
    await fc.assert(
      fc.property(vector, vector, vector, (one, other, third) => {
        const joined = one.join(other);
        expect(joined.equals(other.join(one))).toBe(true);
        expect(joined.join(third).equals(one.join(other.join(third)))).toBe(true);
        expect(one.join(one)).toBe(one);
        expect(joined.includes(one) && joined.includes(other)).toBe(true);
        if (third.includes(one) && third.includes(other)) expect(third.includes(joined)).toBe(true);
      }),
    );
  });

  it('includes exactly the vectors of which it covers every write', async () => {
    const edges = [1, 2, 3, 4, 5, 127, 128, 2 ** 31, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER];
    const dots = ACTORS.flatMap((each) =>
      edges.flatMap((edge) => [edge - 1, edge].map((near) => ({ actor: each, counter: near }))),
    );
    await fc.assert(
      fc.property(vector, vector, (one, other) => {
        const all = dots.every((each) => each.counter === 0 || !other.covers(each) || one.covers(each));
        expect(one.includes(other)).toBe(all);
        expect(one.equals(other)).toBe(one.includes(other) && other.includes(one));
      }),
    );
  });

  it('covers a dot once it has it, and everything of the actor before it', async () => {
    await fc.assert(
      fc.property(vector, dot, (one, added) => {
        const after = one.with(added);
        expect(after.covers(added)).toBe(true);
        expect(after.equals(one)).toBe(one.covers(added));
        expect(after.includes(one)).toBe(true);
        expect(after.get(added.actor)).toBe(Math.max(one.get(added.actor), added.counter));
      }),
    );
  });

  it('never changes', () => {
    const one = VersionVector.of([[B, 2]]);
    one.with({ actor: A, counter: 9 });
    one.join(VersionVector.of([[A, 3]]));
    expect([...one.entries()]).toEqual([[B, 2]]);
    expect(VersionVector.EMPTY.isEmpty).toBe(true);
  });

  it('refuses a counter that none can have', () => {
    expect(() => VersionVector.EMPTY.with({ actor: A, counter: 0 })).toThrow(RangeError);
    expect(() => VersionVector.EMPTY.with({ actor: A, counter: 2 ** 53 })).toThrow(RangeError);
  });

  it('refuses bytes that are not canonical', () => {
    const entry = (who: string, count: string): string => Buffer.from(who, 'latin1').toString('hex') + count;
    const bad = [
      '',
      '01',
      `01${entry(A, '00')}`,
      `01${entry(A, '8100')}`,
      `01${entry(A, '01')}00`,
      `02${entry(A, '01')}`,
    ];
    // Gaps: none, of no length, without anything seen above them, beyond the first counter.
    for (const gaps of ['000700', '0007010100', '0007010001', '0007010107', '000001']) bad.push(`01${entry(A, gaps)}`);
    bad.push(`02${entry(A, '01')}${entry(A, '02')}`, `02${entry(B, '01')}${entry(A, '02')}`, 'ffffffffffffff0f');
    for (const hex of bad) {
      expect(() => VersionVector.decode(Buffer.from(hex, 'hex')), hex).toThrow(
        expect.objectContaining({ code: 'REPLICATION_BAD_CONTEXT' }),
      );
    }
  });
});
