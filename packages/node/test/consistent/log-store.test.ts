import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LogStore } from '../../src/consistent/log/log-store.ts';
import { PagedDatabase } from './paged-database.ts';

async function open() {
  const database = await PagedDatabase.open(8 << 20);
  onTestFinished(() => database.close());
  return database.engine;
}

const partitionOf = (engine, prefix) => ({ engine, prefix, guard: { writtenBytes: 0 } });
const entries = (from, count) =>
  Array.from({ length: count }, (_, i) => ({ type: 'data', index: from + i, term: 1, data: Buffer.of(0, 0, 0) }));

test('a reopened log ends at its last entry, after appends, replacements and compactions', async () => {
  const engine = await open();
  const step = fc.record({ replaced: fc.oneof(fc.constant(0), fc.nat(40)), added: fc.nat(20), dropped: fc.nat(10) });
  let logs = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10 }), async (steps) => {
      const partition = partitionOf(engine, `${logs++}:`);
      const log = await LogStore.create(partition);
      for (const { replaced, added, dropped } of steps) {
        log.append(entries(Math.max(log.base.index, log.lastIndex - replaced) + 1, added + 1));
        if (dropped > 5) log.compact({ ...log.base, index: Math.min(log.lastIndex, log.base.index + dropped) });
        expect(new LogStore(partition).lastIndex).toBe(log.lastIndex);
      }
    }),
    { numRuns: 30 },
  );
});

test('an entry seldom takes a second record', async () => {
  const engine = await open();
  const log = await LogStore.create(partitionOf(engine, ''));
  let records = 0;
  vi.spyOn(engine, 'commit').mockImplementation((batch) => void (records += batch.count));
  for (let index = 1; index <= 64; index++) log.append(entries(index, 1));
  expect(records).toBe(66);
});
