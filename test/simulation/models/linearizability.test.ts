import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { checkRegister, type RegisterCall } from './linearizability.ts';

const NEVER = Number.POSITIVE_INFINITY;
const write = (value: string | undefined, startMs: number, endMs: number): RegisterCall => {
  return { type: 'write', value, startMs, endMs };
};
const read = (value: string | undefined, startMs: number, endMs: number): RegisterCall => {
  return { type: 'read', value, startMs, endMs };
};
const verdictOf = (...calls: RegisterCall[]): string => checkRegister(calls).verdict;

describe('a history that one register explains', () => {
  test('nothing is read before anything is written', () => {
    expect(verdictOf(read(undefined, 0, 1), write('a', 2, 3), read('a', 4, 5))).toBe('linearizable');
  });

  test('a read beside a write may see it or not', () => {
    expect(verdictOf(write('a', 0, 1), write('b', 2, 9), read('a', 3, 4), read('b', 5, 6))).toBe('linearizable');
    expect(verdictOf(write('a', 0, 1), write('b', 2, 9), read('a', 3, 8), read('b', 3, 8))).toBe('linearizable');
  });

  test('a write whose client was never told takes effect late', () => {
    expect(verdictOf(write('a', 0, NEVER), write('b', 1, 2), read('b', 3, 4), read('a', 50, 51))).toBe('linearizable');
  });

  test('or never', () => {
    expect(verdictOf(write('a', 0, NEVER), write('b', 1, 2), read('b', 3, 4))).toBe('linearizable');
  });

  test('a delete whose client was never told empties it late', () => {
    const calls = [write('a', 0, 1), write(undefined, 2, NEVER), read('a', 3, 4), read(undefined, 5, 6)];
    expect(verdictOf(...calls)).toBe('linearizable');
  });
});

describe('a history that no register explains', () => {
  test('an acknowledged write that is not read', () => {
    expect(verdictOf(write('a', 0, 1), read(undefined, 2, 3))).toBe('impossible');
  });

  test('a read that goes back behind another one', () => {
    expect(verdictOf(write('a', 0, 1), write('b', 2, 9), read('b', 3, 4), read('a', 5, 6))).toBe('impossible');
  });

  test('a value that was read and replaced, and returns', () => {
    const calls = [write('old', 0, 20), read('old', 1, 2), write('new', 3, 4), read('new', 5, 6), read('old', 21, 22)];
    expect(checkRegister(calls)).toEqual({ verdict: 'impossible', call: calls[4], values: ['new'] });
  });

  test('also when its writer was never told', () => {
    expect(verdictOf(write('old', 0, NEVER), read('old', 1, 2), write('new', 3, 4), read('old', 21, 22))).toBe(
      'impossible',
    );
  });

  test('a value that nobody wrote', () => {
    expect(verdictOf(write('a', 0, 1), read('b', 2, 3))).toBe('impossible');
  });

  test('a delete that is told of once and seen twice', () => {
    const calls = [write(undefined, 0, NEVER), write('a', 1, 2), read(undefined, 3, 4), write('b', 5, 6)];
    expect(verdictOf(...calls, read(undefined, 7, 8))).toBe('impossible');
  });
});

/** Every order of every choice of the calls that may never have taken effect. */
function isExplained(calls: readonly RegisterCall[], value: string | undefined = undefined): boolean {
  const told = calls.filter(({ endMs }) => endMs < NEVER);
  if (told.length === 0) return true;
  const earliestEndMs = Math.min(...told.map(({ endMs }) => endMs));
  return calls.some((call) => {
    // One that began after another has ended cannot come before it.
    if (call.startMs > earliestEndMs) return false;
    const rest = calls.filter((other) => other !== call);
    if (call.type === 'write') return isExplained(rest, call.value);
    return (call.endMs === NEVER || call.value === value) && isExplained(rest, value);
  });
}

const calls = fc.array(
  fc
    .record({
      type: fc.constantFrom('read' as const, 'write' as const),
      value: fc.constantFrom('a', 'b', 'c', undefined),
      startMs: fc.nat(12),
      lastsMs: fc.oneof({ weight: 4, arbitrary: fc.nat(6) }, { weight: 1, arbitrary: fc.constant(NEVER) }),
    })
    .map(({ type, value, startMs, lastsMs }) => ({ type, value, startMs, endMs: startMs + lastsMs })),
  { maxLength: 7 },
);

test('the search finds what trying all orders finds', async () => {
  let explained = 0;
  await fc.assert(
    fc.property(calls, (history) => {
      const expected = isExplained(history);
      if (expected) explained++;
      expect(checkRegister(history).verdict).toBe(expected ? 'linearizable' : 'impossible');
    }),
    { numRuns: 3000, seed: 10 },
  );
  // Both answers were tried.
  expect(explained).toBeGreaterThan(300);
  expect(explained).toBeLessThan(2700);
});

test('a history that would take for ever is left undecided', () => {
  const many = Array.from({ length: 40 }, (_, i) => write(`v${i}`, 0, 100));
  expect(checkRegister([...many, read('none', 0, 100)], 5000).verdict).toBe('undecided');
});
