/**
 * The share of the time for which the worker thread may run each kind of job. It is in shared memory, so the main thread
 * can change it during a job. A share of the time limits the use of both processor and disk, whatever their speed.
 */
import { isUrgent, type Job } from '../compaction/job.ts';

/** Each is above 0 and at most 1. */
export interface Shares {
  readonly flush: number;
  readonly compaction: number;
  readonly scrub: number;
}

const [FLUSH, COMPACTION, SCRUB] = [0, 1, 2];
const WHOLE = 1000;
/** Keeps a job far above the rate at which it counts as hanging (watched-runner.ts). */
const REST_MS_MAX = 50;

export class WorkShares {
  readonly memory: SharedArrayBuffer;
  readonly #cells: Int32Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#cells = new Int32Array(memory);
  }

  /** False while jobs need not give way to anything. */
  get areSet(): boolean {
    return Atomics.load(this.#cells, FLUSH) > 0;
  }

  set(shares: Shares | undefined): void {
    Atomics.store(this.#cells, FLUSH, Math.ceil((shares?.flush ?? 0) * WHOLE));
    Atomics.store(this.#cells, COMPACTION, Math.ceil((shares?.compaction ?? 0) * WHOLE));
    Atomics.store(this.#cells, SCRUB, Math.ceil((shares?.scrub ?? 0) * WHOLE));
  }

  /** How long the job must rest after it has worked for this long. */
  restMs(job: Job, workedMs: number): number {
    const isScrub = job.type === 'check' && job.of === undefined;
    const share = Atomics.load(this.#cells, isUrgent(job) ? FLUSH : isScrub ? SCRUB : COMPACTION) || WHOLE;
    return Math.min(REST_MS_MAX, workedMs * (WHOLE / share - 1));
  }
}
