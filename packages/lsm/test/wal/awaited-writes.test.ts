import { expect, test } from 'vitest';
import { WriteBatch } from '../../src/index.ts';
import { Machine } from '../machine.ts';

/** The turns of the event loop that `count` awaited calls take. */
async function turnsOf(count: number, write: (i: number) => Promise<void>): Promise<number> {
  let turns = 0;
  const tick = (): void => {
    turns++;
    immediate = setImmediate(tick);
  };
  let immediate = setImmediate(tick);
  for (let i = 0; i < count; i++) await write(i);
  clearImmediate(immediate);
  return turns;
}

test('awaited writes share turns of the event loop, let it turn, and each survives a killed process', async () => {
  const machine = new Machine();
  const engine = await machine.open();
  const turns = await turnsOf(1000, (i) => engine.put(`key ${i}`, 'v'));
  expect(turns).toBeGreaterThanOrEqual(5);
  expect(turns).toBeLessThan(50);
  machine.crash('keep-all');
  await using again = await machine.open();
  expect(await Array.fromAsync(again.iterate())).toHaveLength(1000);
});

test('empty batches and large values let the event loop turn', async () => {
  await using engine = await new Machine().open();
  await engine.put('k', 'v');
  expect(await turnsOf(100, () => engine.write(new WriteBatch()))).toBeGreaterThan(90);
  expect(await turnsOf(20, () => engine.put('k', Buffer.alloc(100_000)))).toBeGreaterThan(8);
});

test('with the default durability, a resolved write survives a power failure', async () => {
  const machine = new Machine();
  const engine = await machine.open({ durability: undefined });
  await engine.put('order', 'paid');
  machine.crash('drop-all');
  await using again = await machine.open();
  expect(again.getSync('order', { encoding: 'utf8' })).toBe('paid');
});
