import { expect, test } from 'vitest';
import { PeerHealth } from '../../src/peers/peer-health.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** Member c answers after `lateMs`, and the others after a millisecond. */
function watching(lateMs, cpu, spare = 1) {
  const time = new ManualTime();
  let streams = 0;
  const answerLater = (member) => {
    const stream = ++streams;
    time.set(member === 'c' ? lateMs : 1, () => health.answered(member, stream));
    return stream;
  };
  const hooks = { probe: answerLater, hasUnread: () => false, spare: () => spare, sampled() {}, changed() {} };
  const health = new PeerHealth({ self: 'a', limitMinMs: 40, clock: time, timers: time, cpu, ...hooks });
  for (const member of 'bc') health.add(member);
  const run = (durationMs) => {
    for (let ms = 0; ms < durationMs; ms += 10, time.advance(10))
      for (const member of 'bc') health.asked(member, answerLater(member), true);
    return health.slow;
  };
  return { health, run };
}

test('a delay that a CPU limit explains makes no member slow', () => {
  const cpu = { limitCores: () => 0.5, periodMs: () => 100, usedMs: () => 0 };
  expect(watching(200).run(1000)).toEqual(['c']);
  expect(watching(200, cpu).run(1000)).toEqual([]);
  expect(watching(400, cpu).run(1000)).toEqual(['c']);
});

test('under a CPU limit, a node that could not substitute for a member waits longer before it finds it slow', () => {
  const cpu = { limitCores: () => 0.5, periodMs: () => 10, usedMs: () => 0 };
  expect(watching(400, cpu, 0.5).run(2000)).toEqual(['c']);
  expect(watching(400, cpu, 0.1).run(2000)).toEqual([]);
  expect(watching(1000, cpu, 0.1).run(2000)).toEqual(['c']);
  expect(watching(400, undefined, 0.1).run(2000)).toEqual(['c']);
});

test('a node that asks to be avoided stays slow until it stops asking', () => {
  const { health, run } = watching(1);
  health.setAvoided(true);
  expect(run(10_000)).toEqual(['a']);
  health.setAvoided(false);
  expect(health.slow).toEqual([]);
});
