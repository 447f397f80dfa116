import { expect, test } from 'vitest';
import { BackgroundJob, type BackgroundGroup, SHARE_MIN } from '../../src/resources/background.ts';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { ManualTime } from '../fakes/manual-time.ts';

interface Load {
  /** The length of a step of background work. */
  readonly stepMs: number;
  /** Requests arrive every 10 ms, and take this long. */
  readonly requestMs?: number;
  readonly backlog?: 'planned' | 'repair' | 'blocking';
  /** The CPU limit. The model does not enforce it. */
  readonly cores?: number;
  readonly forMs?: number;
  /** From the second second on, a small request takes this long instead of 1 ms. */
  readonly latencyMs?: number;
}

/** Runs an endless job on a model of one event loop for a minute. Returns its share, and its longest slice. */
function shareUnder({ stepMs, requestMs, backlog, cores, forMs = 60_000, latencyMs = 1 }: Load): {
  readonly share: number;
  readonly sliceMs: number;
  readonly isGivingWay?: boolean;
} {
  let [nowMs, idleMs, stepsMs, sliceMs] = [0, 0, 0, 0];
  let slice: { readonly atMs: number; readonly run: () => void } | undefined;
  const set = (delayMs: number, run: () => void): object => (slice = { atMs: nowMs + delayMs, run });
  const { catchUp: scheduler, clients } = new Scheduler({
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    timers: { set, clear: () => {}, defer: (run) => void set(0, run) },
    idleMs: () => idleMs,
    ...(cores && { cpu: { limitCores: () => cores, periodMs: () => 10, usedMs: () => nowMs - idleMs } }),
  });
  const step = (): void => {
    nowMs += stepMs;
    stepsMs += stepMs;
    if (backlog) scheduler.noteBacklog(backlog);
    scheduler.run(step);
  };
  scheduler.run(step);
  for (let arrivalMs = requestMs === undefined ? Infinity : 0; nowMs < forMs && slice !== undefined;) {
    const waitMs = Math.max(0, Math.min(arrivalMs, slice.atMs) - nowMs);
    nowMs += waitMs;
    idleMs += waitMs;
    if (arrivalMs <= nowMs) {
      clients.noteRequest(nowMs);
      clients.noteSmallAnswer(nowMs < 1000 ? 1 : latencyMs, nowMs);
      nowMs += requestMs ?? 0;
      arrivalMs += 10;
    }
    const startMs = nowMs;
    if (slice.atMs <= nowMs) slice.run();
    sliceMs = Math.max(sliceMs, nowMs - startMs);
  }
  return { share: stepsMs / nowMs, sliceMs, ...(scheduler.isGivingWay && { isGivingWay: true }) };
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

test('a planned change takes most of the unused time, and a sixth of a saturated node', () => {
  const free = shareUnder({ stepMs: 1, requestMs: 4, backlog: 'planned' });
  expect([free.share > 0.4, free.isGivingWay]).toEqual([true, undefined]);
  const saturated = shareUnder({ stepMs: 1, requestMs: 10, backlog: 'planned' });
  expect(saturated).toMatchObject({ share: expect.closeTo(1 / 6, 1), isGivingWay: true });
});

test.each([
  ['planned', 1 / 6],
  ['repair', 1 / 4],
  ['blocking', 3 / 4],
] as const)('while requests are late, %s work keeps the share %f', (backlog, least) => {
  const { share } = shareUnder({ stepMs: 1, requestMs: 2, latencyMs: 12, backlog, forMs: 30_000 });
  expect(share / least).toBeGreaterThan(0.95);
  expect(share / least).toBeLessThan(1.35);
});

test('a new queue of requests holds a planned change back further, but not for ever', () => {
  const load = { stepMs: 1, requestMs: 8, latencyMs: 2000, backlog: 'planned' } as const;
  expect(shareUnder({ ...load, forMs: 20_000 }).share).toBeLessThan(1 / 12);
  expect(shareUnder({ ...load, forMs: 200_000 }).share).toBeGreaterThan(0.9 / 6);
});

test('under a CPU limit, shares are of that limit, and slices are shorter', () => {
  const load = { stepMs: 0.25, requestMs: 1, backlog: 'planned' } as const;
  const [free, limited] = [shareUnder(load), shareUnder({ ...load, cores: 0.25 })];
  expect(limited.share).toBeCloseTo(0.75 * (0.25 - 0.1), 2);
  expect([free.sliceMs, limited.sliceMs]).toEqual([expect.closeTo(5), 1.25]);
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
  [2, 4, 1, 1],
  [2, 10, 1 / 8, 1],
  [2, 300, 1 / 8, 1 / 8],
  [100, 120, 1, 1],
])('answers that took %i ms and now take %i leave a planned change %f of its pace, and a repair %f', (...row) => {
  const [beforeMs, tookMs, ...allowances] = row;
  const time = new ManualTime();
  const { clients } = new Scheduler({ clock: time, timers: time });
  const ask = () => (['planned', 'repair'] as const).map((kind) => clients.transferAllowance(kind, time.monotonicMs()));
  for (let i = 0; i < 100; i++) {
    time.advance(10);
    clients.notePipelinedAnswer(i < 20 ? beforeMs : tookMs, time.monotonicMs());
    if (i >= 20) ask();
  }
  expect(ask()).toEqual(allowances);
});
