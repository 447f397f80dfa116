import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LatencyHistogram } from '../../src/stats/histograms.ts';

const microseconds = fc.oneof(fc.integer({ min: 1, max: 40 }), fc.integer({ min: 1, max: 2 ** 30 }));

function observed(times: readonly number[]): LatencyHistogram {
  const histogram = new LatencyHistogram();
  for (const us of times) histogram.observe(us / 1000);
  return histogram;
}

describe('times in buckets', () => {
  test('a percentile is not below the true one, and at most an eighth above it', async () => {
    await fc.assert(
      fc.property(fc.array(microseconds, { minLength: 1 }), fc.constantFrom(1, 50, 99, 99.9, 100), (times, percent) => {
        const sorted = [...times].sort((a, b) => a - b);
        const exact = sorted[Math.ceil((percent / 100) * times.length) - 1] as number;
        const told = observed(times).percentileUs(percent);
        // A thousandth of a millisecond is not exact in binary, so that a time may be rounded up to the next microsecond.
        expect(told).toBeGreaterThanOrEqual(exact);
        expect(told).toBeLessThanOrEqual((exact + 1) * 1.125);
      }),
    );
  });

  test('powers of two count what does not exceed them, and the last of them counts all', async () => {
    await fc.assert(
      fc.property(fc.array(microseconds, { minLength: 1 }), (times) => {
        const powers = observed(times).powers();
        expect(powers.at(-1)?.[1]).toBe(times.length);
        let before = 0;
        for (const [bound, count] of powers) {
          expect(Number.isInteger(Math.log2(bound))).toBe(true);
          expect(count).toBeGreaterThan(before);
          expect(count).toBeLessThanOrEqual(times.filter((us) => us <= bound).length);
          before = count;
        }
      }),
    );
  });

  test('nothing, no time at all, and more than a quarter of an hour', () => {
    expect([new LatencyHistogram().percentileUs(50), new LatencyHistogram().powers()]).toEqual([0, []]);
    expect(observed([1.5]).powers()).toEqual([[2, 1]]);
    expect(observed([0, 1, 2, 3, 2 ** 31]).powers()).toEqual([
      [1, 2],
      [2, 3],
      [4, 4],
      [2 ** 30, 5],
    ]);
  });
});
