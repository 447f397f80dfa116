import { expect, test } from 'vitest';
import { BackgroundJob, type BackgroundGroup, SHARE_MIN } from '../../src/resources/background.ts';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { ManualTime } from '../fakes/manual-time.ts';

interface Load {
  /** The length of a step of background work. */
  readonly stepMs: number;
  /** Requests arrive every 10 ms, and take this long. */
  readonly requestMs?: number;
  readonly isTransfer?: boolean;
  readonly isBootstrap?: boolean;
  readonly isBlocking?: boolean;
  /** From the second second on, one small request in four takes this long instead of 1 ms. */
  readonly latencyMs?: number;
}

/** Runs an endless job on a model of one event loop for a minute. Returns its share, and its longest slice. */
function shareUnder({ stepMs, requestMs, isTransfer, isBootstrap, isBlocking, latencyMs = 1 }: Load): {
  readonly share: number;
  readonly sliceMs: number;
} {
  let [nowMs, idleMs, stepsMs, sliceMs] = [0, 0, 0, 0];
  let slice: { readonly atMs: number; readonly run: () => void } | undefined;
  const set = (delayMs: number, run: () => void): object => (slice = { atMs: nowMs + delayMs, run });
  const { catchUp: scheduler, clients } = new Scheduler({
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    timers: { set, clear: () => {}, defer: (run) => void set(0, run) },
    idleMs: () => idleMs,
  });
  const step = (): void => {
    nowMs += stepMs;
    stepsMs += stepMs;
    if (isBlocking) scheduler.noteBacklog('blocking');
    if (isBootstrap) scheduler.noteBacklog('bootstrap');
    if (isTransfer) scheduler.noteBacklog('transfer');
    scheduler.run(step);
  };
  scheduler.run(step);
  for (let arrivalMs = requestMs === undefined ? Infinity : 0; nowMs < 60_000 && slice !== undefined; ) {
    const waitMs = Math.max(0, Math.min(arrivalMs, slice.atMs) - nowMs);
    nowMs += waitMs;
    idleMs += waitMs;
    if (arrivalMs <= nowMs) {
      clients.noteRequest(nowMs);
      clients.noteSmallAnswer(nowMs < 1000 || arrivalMs % 40 > 0 ? 1 : latencyMs, nowMs);
      nowMs += requestMs ?? 0;
      arrivalMs += 10;
    }
    const startMs = nowMs;
    if (slice.atMs <= nowMs) slice.run();
    sliceMs = Math.max(sliceMs, nowMs - startMs);
  }
  return { share: stepsMs / nowMs, sliceMs };
}

test('an idle node gives background work all of its time, in short slices', () => {
  expect(shareUnder({ stepMs: 0.5 })).toEqual({ share: 1, sliceMs: 2 });
});

test('beside requests, background work gets a quarter of the time that they leave', () => {
  expect(shareUnder({ stepMs: 1, requestMs: 0 }).share).toBeCloseTo(0.25, 1);
  expect(shareUnder({ stepMs: 1, requestMs: 4 }).share).toBeCloseTo(0.15, 1);
});

test.each([0.5, 2, 20])('requests that need all of the time leave steps of %d ms the least share', (stepMs) => {
  expect(shareUnder({ stepMs, requestMs: 10 }).share).toBeCloseTo(SHARE_MIN, 2);
});

test('a transfer takes most of the unused time, and none that requests need', () => {
  expect(shareUnder({ stepMs: 1, requestMs: 4, isTransfer: true }).share).toBeGreaterThan(0.4);
  expect(shareUnder({ stepMs: 1, requestMs: 10, isTransfer: true }).share).toBeLessThan(1.2 * SHARE_MIN);
});

test('late requests lower the share of a transfer although the event loop is idle, unless writes wait for the work', () => {
  const load = { stepMs: 1, requestMs: 0, isTransfer: true };
  expect(shareUnder(load).share).toBeGreaterThan(0.8);
  expect(shareUnder({ ...load, latencyMs: 100 }).share).toBeLessThan(0.2);
  expect(shareUnder({ ...load, latencyMs: 100, isBlocking: true }).share).toBeGreaterThan(0.7);
});

test('a bootstrap keeps a third of the time on a saturated node, and while requests are late', () => {
  const load = { stepMs: 1, isBootstrap: true };
  expect(shareUnder({ ...load, requestMs: 10 }).share).toBeCloseTo(1 / 3, 1);
  expect(shareUnder({ ...load, requestMs: 0, latencyMs: 100 }).share).toBeCloseTo(1 / 3, 1);
});

function manual(): { readonly timers: ManualTime; readonly background: BackgroundGroup } {
  const timers = new ManualTime();
  return { timers, background: new Scheduler({ clock: timers, timers }).maintenance };
}

test('jobs take turns, and time passes between their slices even if steps take none', () => {
  const deps = manual();
  let order = '';
  for (const name of 'ab') {
    const job: BackgroundJob = new BackgroundJob(deps, () => {
      order += name;
      job.soon();
    });
    job.soon();
    job.soon();
  }
  expect(order).toBe('');
  deps.timers.advance(3);
  expect(order).toBe('ab'.repeat(8));
});

test('a stopped job or scheduler runs no step and keeps no timer', () => {
  const deps = manual();
  let steps = 0;
  const job = new BackgroundJob(deps, () => steps++);
  job.soon();
  job.stop();
  deps.timers.advance(10);
  expect(steps).toBe(0);
  for (let i = 0; i < 100; i++) deps.background.run(() => steps++);
  deps.timers.advance(1);
  deps.background.stop();
  deps.background.run(() => steps++);
  expect([steps, deps.timers.pending]).toEqual([8, 0]);
});

test.each([
  [30, 1],
  [300, 1 / 8],
])('answers that take %i ms in place of 2 leave a transfer %f of its pace', (tookMs, allowance) => {
  const time = new ManualTime();
  const { clients } = new Scheduler({ clock: time, timers: time });
  for (let i = 0; i < 100; i++) {
    time.advance(10);
    clients.noteSmallAnswer(i < 20 ? 2 : tookMs, time.monotonicMs());
  }
  expect(clients.allowance(time.monotonicMs())).toBe(1 / 8);
  expect(clients.transferAllowance(time.monotonicMs())).toBe(allowance);
});
