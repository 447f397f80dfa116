import { expect, test } from 'vitest';
import { ScheduledTicks } from '../../../src/always-writable/maintenance/scheduled-ticks.ts';

test('a machine is ticked in the background: at the start, and then only when it has asked', () => {
  const queued: ((now: number) => void)[] = [];
  const [alarms, ticked]: [number[], number[]] = [[], []];
  const ticks = new ScheduledTicks(
    { now: () => 0, wakeAt: (at) => void alarms.push(at), inBackground: (event) => void queued.push(event) },
    (now) => void ticked.push(now),
  );
  ticks.wakeAt(100);
  for (const now of [0, 50, 100, 150]) {
    ticks.rang(now);
    ticks.rang(now);
    for (const event of queued.splice(0)) event(now + 1);
  }
  expect(ticked).toEqual([1, 101]);
  ticks.wakeAt(0);
  expect([alarms, queued.length]).toEqual([[100], 1]);
});
