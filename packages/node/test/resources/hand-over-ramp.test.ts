import { expect, test } from 'vitest';
import { HandOverRamp } from '../../src/resources/hand-over-ramp.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** How many of many waiting shards are handed over in ten seconds. */
function handedOver({ shards = 16, isQuiet = false, allowance = 1, isStopping = false }) {
  const time = new ManualTime();
  const ramp = new HandOverRamp(time, { isQuiet: () => isQuiet, transferAllowance: () => allowance }, shards);
  let count = 0;
  for (let tick = 0; tick < 100; tick++, time.advance(100))
    for (let shard = 0; shard < 10; shard++) count += Number(ramp.take(isStopping));
  return count;
}

test('a busy node hands its shards over in portions, more slowly while requests are late', () => {
  expect(handedOver({})).toBe(10);
  expect(handedOver({ shards: 64 })).toBe(40);
  expect(handedOver({ allowance: 1 / 8 })).toBe(2);
});

test('a node that stops does not wait for late requests, and one without clients waits for nothing', () => {
  expect(handedOver({ allowance: 1 / 8, isStopping: true })).toBe(100);
  expect(handedOver({ isQuiet: true })).toBe(1000);
});

test.each([
  { ledShards: 1, spare: 0.2, isQuiet: false, isFutile: true },
  { ledShards: 2, spare: 0.2, isQuiet: false, isFutile: false },
  { ledShards: 1, spare: 0.8, isQuiet: false, isFutile: false },
  { ledShards: 1, spare: 0.2, isQuiet: true, isFutile: false },
])('a handover is futile only for a busy node that leads one shard: %o', ({ ledShards, spare, isQuiet, isFutile }) => {
  const ramp = new HandOverRamp(new ManualTime(), { isQuiet: () => isQuiet, spare: () => spare }, 1);
  expect(ramp.isFutile(() => ledShards)).toBe(isFutile);
});
