/**
 * A runner whose jobs must answer in time: one that does not is given up, with the thread that it hangs in, and fails
 * like any other. The time grows with what the job reads, and doubles while jobs of its kind fail for it, so that a slow
 * disk ends in slow jobs, not in none. An answer that comes too late is not heard.
 *
 * Jobs that are not urgent are done one after another, so each also has the time of those that it waits for.
 *
 * The time is counted in ticks, of which a process that was stopped for an hour loses one: only a job that does nothing
 * while its process runs is one that hangs. With a runner of several engines it includes waiting for the others' jobs.
 */
import { isUrgent, type Job } from '../compaction/job.ts';
import { LsmError } from '../errors.ts';
import type { Timers } from '../runtime/timers.ts';
import type { JobDone, TaskRunner } from './task-runner.ts';

type WatchTimers = Pick<Timers, 'setTimer' | 'clearTimer' | 'defer'>;

/** What any job may take, in ms, and what it must do in a second beyond that: far below the slowest disk. */
const BASE_MS = 60_000;
const BYTES_PER_SECOND = 256 * 1024;
const TICKS = 16;
/** Each failure doubles the time that a job may take, up to this factor. */
const PATIENCE_MAX = 64;

/** How much longer than at first jobs of a kind may take, and the initial limit of the largest job that timed out. */
interface Patience {
  readonly factor: number;
  readonly timeMs: number;
}

const USUAL: Patience = { factor: 1, timeMs: 0 };

export class WatchedRunner implements TaskRunner {
  readonly #tasks: TaskRunner;
  readonly #timers: WatchTimers;
  readonly #patience = new Map<string, Patience>();
  /** What the jobs that are done one after another may take together. */
  #queuedMs = 0;

  constructor(tasks: TaskRunner, timers: WatchTimers) {
    this.#tasks = tasks;
    this.#timers = timers;
  }

  /** `done` gets LSM_COMPACTION for a job that did not answer in time. */
  run(job: Job, done: JobDone): void {
    const { restart } = this.#tasks;
    if (restart === undefined) {
      this.#tasks.run(job, done);
      return;
    }
    const kind = kindOf(job);
    const firstMs = jobTimeMs(job);
    const patience = this.#patience.get(kind) ?? USUAL;
    const ownMs = firstMs * patience.factor;
    const queuedMs = isUrgent(job) ? 0 : ownMs;
    const timeMs = isUrgent(job) ? ownMs : this.#queuedMs + ownMs;
    this.#queuedMs += queuedMs;
    let isAnswered = false;
    const endWatch = startWatch(this.#timers, timeMs / TICKS, () => {
      if (isAnswered) return;
      isAnswered = true;
      this.#queuedMs -= queuedMs;
      this.#patience.set(kind, {
        factor: Math.min(PATIENCE_MAX, patience.factor * 2),
        timeMs: Math.max(patience.timeMs, firstMs),
      });
      const error = new LsmError('LSM_COMPACTION', `job ${job.id} gave no answer in ${Math.round(timeMs / 1000)} s`);
      restart.call(this.#tasks, error);
      done(error, undefined);
    });
    this.#tasks.run(job, (error, result) => {
      if (isAnswered) return;
      isAnswered = true;
      this.#queuedMs -= queuedMs;
      endWatch();
      // A job that is smaller than the failed one says nothing about how long that one takes.
      if (result !== undefined && firstMs >= patience.timeMs) this.#patience.delete(kind);
      done(error, result);
    });
  }

  cancel(directory: string): void {
    this.#tasks.cancel?.(directory);
  }

  /** The runner below belongs to whoever gave it. */
  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Flushes, compactions, and the checks of each are timed separately: one says nothing about the others. */
function kindOf(job: Job): string {
  return job.type === 'check' ? `check ${job.of}` : job.type;
}

/** How long a job may take at first. */
export function jobTimeMs(job: Job): number {
  const bytes = inputBytes(job);
  const dataBytes = job.type === 'compact' ? job.dataBytes : bytes;
  const paced = 'bytesPerSecond' in job && job.bytesPerSecond > 0 ? dataBytes / job.bytesPerSecond : 0;
  // Output may be larger than the input: by a codec that compresses less.
  return BASE_MS + (bytes / BYTES_PER_SECOND + paced * 2) * 1000;
}

/** What the job reads, and about the most that it writes. */
export function inputBytes(job: Job): number {
  switch (job.type) {
    case 'flush':
      return job.arenaBytes;
    case 'compact':
      return job.runs.flat().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    case 'check':
      return [...job.tables, ...(job.blobs ?? [])].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    case 'mark':
      return job.tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    case 'sweep':
      return job.inputs.reduce((sum, { liveBytes }) => sum + liveBytes, 0);
  }
}

/** Calls `onEnd` after the given number of ticks, unless the returned function is called before. */
function startWatch(timers: WatchTimers, tickMs: number, onEnd: () => void): () => void {
  let ticks = 0;
  const tick = (): void => {
    if (++ticks < TICKS) handle = timers.setTimer(tickMs, tick);
    // The answer may have arrived while the process was paused. Let it be handled first.
    else timers.defer(onEnd);
  };
  let handle = timers.setTimer(tickMs, tick);
  return () => timers.clearTimer(handle);
}
