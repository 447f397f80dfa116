import { expect, test } from 'vitest';
import { TransferMeter } from '../../../../src/always-writable/maintenance/bootstrap/transfer-meter.ts';

test('the rate follows the last seconds, and a later bootstrap counts from zero', () => {
  let nowMs = 0;
  const meter = new TransferMeter({ monotonicMs: () => nowMs });
  for (let second = 1; second <= 40; second++) {
    nowMs += 1000;
    meter.add({ bytes: second <= 20 ? 1000 : 100, slots: 2 });
  }
  expect(meter.progress).toEqual({ bytes: 22_000, bytesPerSecond: 100, slotsPerSecond: 2 });
  nowMs += 60_000;
  expect(meter.progress).toBeUndefined();
  meter.add({ bytes: 5, slots: 0 });
  expect([meter.progress.bytes, meter.totalBytes]).toEqual([5, 22_005]);
});

test('a membership change counts from zero right after another, and not from each of its steps', () => {
  const meter = new TransferMeter({ monotonicMs: () => 0 });
  const [staged, running] = [{ change: { state: 'staged' } }, { change: { state: 'running' } }];
  meter.add({ bytes: 1000, slots: 1 });
  meter.ringChanged({ before: staged, after: running });
  expect(meter.progress).toBeUndefined();
  meter.add({ bytes: 5, slots: 1 });
  meter.ringChanged({ before: running, after: running });
  expect(meter.progress.bytes).toBe(5);
});
