import { expect, test } from 'vitest';
import { TrimPauses } from '../../src/streams/trim-pauses.ts';

const stream = (added: number, length: number) => ({ totals: { added: BigInt(added) }, length });

test('a pause holds neither for a second run of its command, nor after its removals were undone', () => {
  const pauses = new TrimPauses();
  pauses.begin('s', stream(3000, 1000), 1000);
  const later = [stream(3001, 1001), stream(3000, 1000), stream(3001, 3001), stream(3020, 1020)];
  expect(later.map((each) => pauses.holds('s', each))).toEqual([true, false, false, false]);
});
