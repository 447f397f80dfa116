import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { SharedSlots, SlotRun } from '../../src/anti-entropy/merkle-leaves.ts';
import { compareSums, partsIn, readSums, SPAN_SLOTS } from '../../src/anti-entropy/spans.ts';
import { MemoryReplicaStore } from '../support/memory-replica-store.ts';

const END = SPAN_SLOTS - 1;
const shared = (...runs: SlotRun[]): SharedSlots => ({ peer: 'b', group: 3, runs });

const ask = (of: SharedSlots, store: MemoryReplicaStore) =>
  ({
    kind: 'exchange-leaves',
    stream: 1,
    ringEpoch: 1,
    group: 3,
    fromSlot: 0,
    toSlot: 16_383,
    width: SPAN_SLOTS,
    leaves: readSums(of, store).sums,
  }) as const;

test('a sum is that of the shared slots of its span, and of no others', () => {
  const runs = shared([2, 4], [END, END + 2]);
  const store = new MemoryReplicaStore()
    .put(3, 'k', 'x')
    .put(END, 'l', 'x')
    .put(END + 1, 'm', 'x');
  const { sums } = readSums(runs, store);
  expect(sums.map(({ slot }) => slot)).toEqual([0, SPAN_SLOTS]);
  store.put(7, 'not shared', 'x');
  expect(readSums(runs, store).sums).toEqual(sums);
});

test('differing are exactly the spans in which a shared slot differs, empty ones included', async () => {
  const slot = fc.constantFrom(0, 5, END, END + 1, 3 * SPAN_SLOTS, 9 * SPAN_SLOTS + 7, 16_383);
  await fc.assert(
    fc.property(fc.array(fc.tuple(slot, fc.constantFrom('mine', 'theirs', 'both'))), (written) => {
      const runs = shared([0, END + 1], [3 * SPAN_SLOTS, 16_383]);
      const [mine, theirs] = [new MemoryReplicaStore(), new MemoryReplicaStore()];
      for (const [index, [at, who]] of written.entries()) {
        if (who !== 'theirs') mine.put(at, `k${index}`, 'x');
        if (who !== 'mine') theirs.put(at, `k${index}`, 'x');
      }
      const spans = written.filter(([, who]) => who !== 'both').map(([at]) => at - (at % SPAN_SLOTS));
      const differing = [...new Set(spans)].sort((a, b) => a - b);
      expect(compareSums(ask(runs, theirs), runs, mine)).toEqual({ differing, errors: 0 });
    }),
    { numRuns: 50 },
  );
});

test('a span that cannot be read here differs, whatever was said of it', () => {
  const runs = shared([0, 2 * SPAN_SLOTS]);
  const store = new MemoryReplicaStore().put(3, 'k', 'x');
  const question = ask(runs, store);
  store.unreadableLeaves.add(SPAN_SLOTS + 1);
  expect(compareSums(question, runs, store)).toEqual({ differing: [SPAN_SLOTS], errors: 1 });
  expect([...readSums(runs, store).unreadable]).toEqual([SPAN_SLOTS]);
});

test('what is left to compare falls apart where spans are left out, and nowhere else', () => {
  const runs = shared([2, SPAN_SLOTS + 9], [SPAN_SLOTS + 20, 3 * SPAN_SLOTS], [5 * SPAN_SLOTS, 5 * SPAN_SLOTS]);
  expect(partsIn(runs, (span) => span !== 2 * SPAN_SLOTS)).toEqual([
    shared([2, SPAN_SLOTS + 9], [SPAN_SLOTS + 20, 2 * SPAN_SLOTS - 1]),
    shared([3 * SPAN_SLOTS, 3 * SPAN_SLOTS], [5 * SPAN_SLOTS, 5 * SPAN_SLOTS]),
  ]);
  expect(partsIn(runs, () => false)).toEqual([]);
});
