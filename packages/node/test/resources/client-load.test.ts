import { expect, test } from 'vitest';
import { ClientLoad } from '../../src/resources/client-load.ts';

/** Requests take 5 ms at first, and then 500 ms for two minutes. Returns the seconds in which they need the whole limit. */
function secondsOfNeed(cores) {
  let nowMs = 0;
  const cpu = { limitCores: () => cores, periodMs: () => 10, usedMs: () => nowMs * cores };
  const load = new ClientLoad({ clock: { monotonicMs: () => nowMs }, cpu });
  const seconds = new Set();
  for (; nowMs < 130_000; nowMs += 10) {
    load.noteSmallAnswer(nowMs < 10_000 ? 5 : 500, nowMs);
    if (load.needsWholeLimit(nowMs)) seconds.add(Math.floor(nowMs / 1000) - 10);
  }
  return [...seconds];
}

test('requests that begin to queue up get the whole CPU limit, but not for as long as the overload lasts', () => {
  const seconds = secondsOfNeed(0.35);
  expect(seconds.slice(0, 20)).toEqual([...Array(20).keys()]);
  expect(seconds.length).toBeLessThan(30);
});

test('with a whole core, other threads need not wait', () => {
  expect(secondsOfNeed(1)).toEqual([]);
});
