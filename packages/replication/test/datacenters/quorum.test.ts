import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DatacenterTally } from '../../src/datacenters/quorum.ts';

const tallyOf = (scope: 'each' | 'all', copies: Record<string, number>): DatacenterTally =>
  new DatacenterTally(scope, new Map(Object.entries(copies)));

describe('a request that more than one data centre must answer', () => {
  test('`each` needs all of them', () => {
    const tally = tallyOf('each', { eu: 3, us: 3, asia: 1 });
    for (const name of ['eu', 'us']) tally.answer(name);
    expect([tally.verdict(), tally.missing]).toEqual(['pending', ['asia']]);
    tally.lose('asia');
    expect(tally.verdict()).toBe('impossible');
    tally.answer('asia');
    expect(tally.verdict()).toBe('met');
  });

  test('`all` needs those with more than half of the copies: of three equal ones two, of two both', () => {
    const three = tallyOf('all', { eu: 3, us: 3, asia: 3 });
    three.lose('asia');
    three.answer('eu');
    expect(three.verdict()).toBe('pending');
    three.answer('us');
    expect(three.verdict()).toBe('met');
    const two = tallyOf('all', { eu: 3, us: 3 });
    two.answer('eu');
    two.lose('us');
    expect(two.verdict()).toBe('impossible');
  });

  test('one that has most of the copies is enough alone', () => {
    const tally = tallyOf('all', { eu: 3, us: 1 });
    tally.answer('eu');
    expect(tally.verdict()).toBe('met');
  });

  test('while one comes or goes, a quorum with it and one without it are needed', () => {
    const copies = new Map(Object.entries({ eu: 1, us: 3 }));
    const tally = new DatacenterTally('all', copies, [['eu', 'us'], ['eu']]);
    tally.answer('us');
    expect(tally.verdict()).toBe('pending');
    tally.answer('eu');
    expect(tally.verdict()).toBe('met');
    const lost = new DatacenterTally('all', copies, [['eu', 'us'], ['eu']]);
    lost.answer('us');
    lost.lose('eu');
    expect(lost.verdict()).toBe('impossible');
  });

  test('any two quorums of `all` have a data centre in common', async () => {
    const copies = fc.array(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 6 });
    const isQuorum = (counts: readonly number[], chosen: number): boolean => {
      const tally = new DatacenterTally('all', new Map(counts.map((count, i) => [`dc${i}`, count])));
      counts.forEach((_, i) => void ((chosen & (1 << i)) !== 0 && tally.answer(`dc${i}`)));
      return tally.verdict() === 'met';
    };
    await fc.assert(
      fc.property(copies, fc.nat(63), fc.nat(63), (counts, a, b) => {
        const all = (1 << counts.length) - 1;
        const areApart = (a & b & all) === 0;
        expect(areApart && isQuorum(counts, a & all) && isQuorum(counts, b & all)).toBe(false);
      }),
    );
  });
});
