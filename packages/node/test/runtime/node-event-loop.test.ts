import { expect, test } from 'vitest';
import { NodeEventLoop } from '../../src/runtime/node-event-loop.ts';

test('a turn is as long as its work, and waiting for events is none', async () => {
  const turns: number[] = [];
  const loop = new NodeEventLoop(({ busyMs }) => turns.push(busyMs));
  // On a busy machine a wait may be spent waiting for the processor, which counts as work: so the best of many counts.
  let idleMs = Infinity;
  for (let i = 0; i < 100 && idleMs >= 10; i++) {
    await new Promise((resolve) => setImmediate(resolve));
    turns.length = 0;
    await new Promise((resolve) => setTimeout(resolve, 60));
    await new Promise((resolve) => setImmediate(resolve));
    idleMs = turns.reduce((sum, busyMs) => sum + busyMs, 0);
  }
  const workFrom = performance.now();
  while (performance.now() - workFrom < 20);
  expect(loop.workedMs).toBeGreaterThanOrEqual(19);
  await new Promise((resolve) => setTimeout(resolve, 5));
  loop.stop();
  expect(idleMs).toBeLessThan(10);
  expect(Math.max(...turns)).toBeGreaterThanOrEqual(19);
});

test('work without a processor is crowding, and work with one is none', async () => {
  const loop = new NodeEventLoop(() => {});
  const turn = () => new Promise((resolve) => setImmediate(resolve));
  // The loop has something to do, and gets nowhere: as when others have the processors.
  for (let i = 0; i < 4; i++) {
    await turn();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
  }
  await turn();
  const crowded = loop.crowding;
  for (let i = 0; i < 4; i++) {
    await turn();
    const from = process.cpuUsage().user;
    while (process.cpuUsage().user - from < 60_000);
  }
  await turn();
  loop.stop();
  expect(crowded).toBeGreaterThan(0.7);
  expect(loop.crowding).toBeLessThan(crowded);
});
