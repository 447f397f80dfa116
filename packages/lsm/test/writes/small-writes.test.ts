import { expect, test } from 'vitest';
import { backlogOf, favourSmallWrites } from '../../src/sharing.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { Machine, timerRounds } from '../machine.ts';

test.each([true, false])('small writes pass the waiting ones, within a bound, if favoured: %s', async (areFavoured) => {
  const machine = new Machine();
  const engine = await machine.open({ memtableSizeBytes: 256 * 1024, sealedMemtablesMax: 2, writeDelayMaxMs: 50 });
  if (areFavoured) favourSmallWrites(engine);
  for (let round = 0; round < 2; round++) {
    const [held, answered] = [[] as (() => void)[], [] as unknown[]];
    const write = async (bytes: number, count = 1): Promise<void> => {
      const batch = new WriteBatch().put('key', Buffer.alloc(bytes)).waitForRoom();
      for (let i = 0; i < count; i++) engine.commit(batch, 'os', (error) => answered.push(error ?? bytes));
      await timerRounds(4);
    };
    machine.onJob = (_, run) => void held.push(run);
    while (engine.stats().sealedMemtables < 2) await write(30_000);
    expect(backlogOf(engine).flush).toBeGreaterThanOrEqual(1);
    answered.length = 0;
    await write(30_000);
    const { delayedAnswers } = engine.stats();
    await write(100);
    expect(answered).toEqual(areFavoured ? [100] : []);
    expect(engine.stats().delayedAnswers - delayedAnswers).toBe(areFavoured ? 0 : 1);
    await write(1000, 100);
    expect(answered.length).toBeLessThan(66);
    machine.onJob = undefined;
    for (const run of held) run();
    await engine.flush();
    await engine.settled();
    expect(answered.filter(Number.isInteger)).toHaveLength(102);
  }
  await engine.close();
});
