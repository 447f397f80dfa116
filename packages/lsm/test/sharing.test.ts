import { expect, test } from 'vitest';
import { staggerFlushes } from '../src/sharing.ts';
import { Machine, timerRounds } from './machine.ts';

async function writesAtWhichItFlushes(rank) {
  const engine = await new Machine().open({ memtableSizeBytes: 64 * 1024 });
  staggerFlushes(engine, rank);
  const moments = [];
  for (let write = 0, before = 0; write < 450; write++) {
    await engine.put(`key${write}`, Buffer.alloc(1000), { durability: 'os' });
    if (engine.stats().memtableBytes < before) {
      moments.push(write);
      while (engine.stats().sealedMemtables > 0) await timerRounds(1);
    }
    before = engine.stats().memtableBytes;
  }
  await engine.close();
  return moments;
}

test('engines with the same writes and different ranks flush equally often, at different moments', async () => {
  const all = await Promise.all([0, 1, 2].map(writesAtWhichItFlushes));
  const periods = all.map((moments) => moments.at(-1) - moments.at(-2));
  expect(new Set(periods).size).toBe(1);
  const [first, second, third] = all.map((moments) => moments.at(-1)).sort((a, b) => a - b);
  expect(Math.min(second - first, third - second)).toBeGreaterThan(periods[0] / 5);
});
