import { expect, test } from 'vitest';
import { Machine } from '../machine.ts';

const OPTIONS = { memtableSizeBytes: 100_000, memtableBlobBytes: 200_000 };

/** The flushes that 500 kB in values of this size cause. */
async function flushesOf(valueBytes: number, blobValueBytesMin = 1000): Promise<number> {
  await using engine = await new Machine().open({ ...OPTIONS, blobValueBytesMin });
  let flushes = 0;
  engine.events.subscribe(({ type }) => type === 'flush' && flushes++);
  for (let i = 0; i < 500_000 / valueBytes; i++) await engine.put(`key ${i}`, Buffer.alloc(valueBytes));
  await engine.settled();
  return flushes;
}

test('only values for blob files use the space that a memtable keeps for them', async () => {
  expect(await flushesOf(2000)).toBe(1);
  expect(await flushesOf(500)).toBe(5);
  expect(await flushesOf(2000, 0)).toBe(5);
});
