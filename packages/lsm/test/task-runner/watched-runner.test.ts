/** A job that does not answer: given up after a time that grows with its input, and its thread with it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import type { Job, JobResult } from '../../src/compaction/job.ts';
import { Engine } from '../../src/engine.ts';
import { ManualTimers } from '../../src/testing/manual-timers.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import type { TaskRunner } from '../../src/task-runner/task-runner.ts';
import { jobTimeMs, WatchedRunner } from '../../src/task-runner/watched-runner.ts';
import { WorkerRunner } from '../../src/task-runner/worker-runner.ts';
import { compactJob, flushJob } from '../compaction/job-fixtures.ts';

type Answer = Parameters<TaskRunner['run']>[1];

class FakeRunner implements TaskRunner {
  readonly asked: { job: Job; answer: Answer }[] = [];
  restarts = 0;
  run(job: Job, answer: Answer): void {
    this.asked.push({ job, answer });
  }
  restart(): void {
    this.restarts++;
  }
  close(): Promise<void> {
    return Promise.resolve();
  }
}

function watched() {
  const timers = new ManualTimers();
  const runner = new FakeRunner();
  const outcomes: string[] = [];
  const tasks = new WatchedRunner(runner, timers);
  const run = (job: Job) => tasks.run(job, (error) => outcomes.push(error === undefined ? 'ok' : error.message));
  return { timers, runner, outcomes, run };
}

const RESULT = {} as JobResult;
const SMALL = flushJob([]);

describe('a watched job', () => {
  test('that answers in time is left alone', () => {
    const { timers, runner, outcomes, run } = watched();
    run(SMALL);
    timers.advance(jobTimeMs(SMALL) - 1);
    runner.asked[0]?.answer(undefined, RESULT);
    timers.advance(jobTimeMs(SMALL) * 10);
    expect({ outcomes, restarts: runner.restarts, timers: timers.pendingTimers }).toEqual({
      outcomes: ['ok'],
      restarts: 0,
      timers: 0,
    });
  });

  test('that does not is given up with its thread, once, and is not heard later', () => {
    const { timers, runner, outcomes, run } = watched();
    run(SMALL);
    timers.advance(jobTimeMs(SMALL) + 1);
    expect(outcomes).toEqual([expect.stringMatching(/gave no answer in 60 s/)]);
    runner.asked[0]?.answer(undefined, RESULT);
    expect(outcomes).toHaveLength(1);
    expect(runner.restarts).toBe(1);
  });

  test('gets twice the time after each failure, until one succeeds', () => {
    const { timers, runner, outcomes, run } = watched();
    for (const factor of [1, 2, 4]) {
      run(SMALL);
      timers.advance(jobTimeMs(SMALL) * factor - 1);
      expect(timers.pendingTimers).toBe(1);
      timers.advance(2);
    }
    expect(outcomes).toHaveLength(3);
    run(SMALL);
    runner.asked.at(-1)?.answer(undefined, RESULT);
    run(SMALL);
    timers.advance(jobTimeMs(SMALL) + 1);
    expect(outcomes).toHaveLength(5);
  });

  test('keeps its longer time while smaller ones and flushes succeed (a slow compaction was given up again and again)', () => {
    const { timers, runner, outcomes, run } = watched();
    const input = { fileNumber: 1, sizeBytes: 2 ** 24, salt: [1, 2] as const, globalSequence: 0 };
    const large = compactJob([[input]]);
    run(large);
    timers.advance(jobTimeMs(large) + 1);
    for (const other of [SMALL, compactJob([[{ ...input, sizeBytes: 1000 }]])]) {
      run(other);
      runner.asked.at(-1)?.answer(undefined, RESULT);
    }
    run(large);
    timers.advance(jobTimeMs(large) * 1.5);
    runner.asked.at(-1)?.answer(undefined, RESULT);
    expect(outcomes).toEqual([expect.stringMatching(/gave no answer/), 'ok', 'ok', 'ok']);
  });

  test('that waits for a compaction has the time of both (a check ended the compaction before it)', () => {
    const { timers, runner, outcomes, run } = watched();
    const input = { fileNumber: 1, sizeBytes: 2 ** 27, salt: [1, 2] as const, globalSequence: 0 };
    const compaction = compactJob([[input]]);
    const check: Job = { type: 'check', id: 1, directory: '/db', extensionModules: [], tables: [input] };
    run(compaction);
    run(check);
    timers.advance(jobTimeMs(compaction) - 1);
    runner.asked[0]?.answer(undefined, RESULT);
    timers.advance(jobTimeMs(check) - 1);
    runner.asked[1]?.answer(undefined, RESULT);
    // What was waited for once counts no more.
    run(check);
    timers.advance(jobTimeMs(check) + 1);
    expect(outcomes).toEqual(['ok', 'ok', expect.stringMatching(/gave no answer/)]);
    expect(runner.restarts).toBe(1);
  });

  test('whose answer came while the process stood still is heard', () => {
    const { timers, runner, outcomes, run } = watched();
    run(SMALL);
    // As after a stop: the timer is due first, then the event loop finds the answer, then it runs what was deferred.
    const defer = timers.defer.bind(timers);
    timers.defer = (callback) => {
      runner.asked[0]?.answer(undefined, RESULT);
      defer(callback);
    };
    timers.advance(jobTimeMs(SMALL) * 2);
    expect(outcomes).toEqual(['ok']);
    expect(runner.restarts).toBe(0);
  });

  test('may take longer the more it reads and the slower it is to write', () => {
    const input = { fileNumber: 1, sizeBytes: 1 << 20, salt: [1, 2] as const, globalSequence: 0 };
    const none = jobTimeMs(compactJob([[]], {}));
    const one = jobTimeMs(compactJob([[input]], {}));
    const four = jobTimeMs(compactJob([[input, input], [input], [input]], {}));
    const slow = jobTimeMs(compactJob([[input]], { bytesPerSecond: 1024 }));
    const compressed = jobTimeMs(compactJob([[input]], { bytesPerSecond: 1024, dataBytes: 10 << 20 }));
    expect(one).toBeGreaterThan(none);
    expect(four - none).toBeCloseTo(4 * (one - none));
    expect(slow).toBeGreaterThan(1_000_000);
    // The rate is that of uncompressed bytes.
    expect(compressed).toBeGreaterThan(10_000_000);
  });

  test('is not watched by a runner that cannot be restarted', () => {
    const timers = new ManualTimers();
    const tasks = new WatchedRunner({ run: () => {}, close: () => Promise.resolve() }, timers);
    tasks.run(SMALL, () => {});
    expect(timers.pendingTimers).toBe(0);
  });
});

describe('an engine whose worker loops for ever', () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvd-watch-'));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  test('ends the thread, tries again, is degraded after three strikes, and loses nothing', async () => {
    const looping = new WorkerRunner({ workerUrl: new URL('./looping-worker.mjs', import.meta.url) });
    const healthy = new WorkerRunner();
    let jobs = 0;
    const tasks: TaskRunner = {
      run: (job, done) => (++jobs <= 3 ? looping : healthy).run(job, done),
      restart: (cause) => looping.restart(cause),
      close: () => Promise.resolve(),
    };
    // A minute is 30 ms here; the healthy worker has all the time it needs.
    const setTimer = (delayMs: number, callback: () => void) =>
      nodeTimers.setTimer(jobs <= 3 ? delayMs / 2000 : delayMs, callback);
    const engine = await Engine.open(directory, {}, { tasks, timers: { ...nodeTimers, setTimer } });
    await engine.put(Buffer.from('a'), Buffer.from('1'));
    await expect(engine.flush()).rejects.toMatchObject({ code: 'LSM_COMPACTION' });
    expect(engine.stats().degraded).toMatch(/3 times/);
    expect(engine.stats().background.failures).toBe(3);
    expect(engine.getSync(Buffer.from('a'))?.toString()).toBe('1');
    await engine.settled().catch(() => undefined);
    while (engine.stats().background.flushes === 0) await new Promise((resolve) => setImmediate(resolve));
    expect(engine.stats()).toMatchObject({ degraded: undefined, sealedMemtables: 0 });
    await engine.close();
    await Promise.all([looping.close(), healthy.close()]);
  });
});
