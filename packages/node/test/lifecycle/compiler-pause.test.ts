import { expect, test } from 'vitest';
import { ClientLoad } from '../../src/resources/client-load.ts';
import { mustCompilerWait } from '../../src/lifecycle/compiler-pause.ts';

/** Requests take 5 ms for ten seconds, and then `laterMs` for two minutes. Returns the seconds in which the compiler waits. */
function secondsOfWait({ cores, laterMs = 5, change }) {
  let nowMs = 0;
  const cpu = { limitCores: () => cores, periodMs: () => 10, usedMs: () => nowMs * cores };
  const clients = new ClientLoad({ clock: { monotonicMs: () => nowMs }, cpu });
  const parts = { scheduler: { clients }, placement: { ring: { change } } };
  const seconds = new Set();
  for (; nowMs < 130_000; nowMs += 10) {
    clients.noteSmallAnswer(nowMs < 10_000 ? 5 : laterMs, nowMs);
    if (mustCompilerWait(parts, nowMs)) seconds.add(Math.floor(nowMs / 1000));
  }
  return [...seconds];
}

test('the compiler waits when requests begin to queue up, but not for as long as the overload lasts', () => {
  const seconds = secondsOfWait({ cores: 0.35, laterMs: 500 });
  expect(seconds.slice(0, 20)).toEqual(Array.from({ length: 20 }, (_, i) => 10 + i));
  expect(seconds.length).toBeLessThan(30);
});

test.each([
  ['moving', 130],
  ['staged', 0],
  ['paused', 0],
])('while a membership change is %s, it waits in %i of 130 seconds', (state, count) => {
  expect(secondsOfWait({ cores: 0.35, change: { state } })).toHaveLength(count);
});

test('with a whole core, it never waits', () => {
  expect(secondsOfWait({ cores: 1, laterMs: 500, change: { state: 'moving' } })).toEqual([]);
});
