/**
 * The share of the time for which the worker thread may run each kind of job. It is in shared memory, so the main thread
 * can change it during a job. A share of the time limits the use of both processor and disk, whatever their speed.
 */
import { isUrgent, type Job } from '../compaction/job.ts';

/** Each share is above 0 and at most 1. */
export interface Shares {
  readonly flush: number;
  readonly compaction: number;
  readonly scrub: number;
  /** A job rests after this much work, or after STRETCH_MS_MAX if that is less. */
  readonly stretchMs?: number;
}

const [FLUSH, COMPACTION, SCRUB, STRETCH] = [0, 1, 2, 3];
/** A job rests, and the memory is read, at least once for this much work. */
const STRETCH_MS_MAX = 4;
const WHOLE = 1000;
/** Keeps a job far above the rate at which it counts as hanging (watched-runner.ts). */
const REST_MS_MAX = 150;

export class WorkShares {
  readonly memory: SharedArrayBuffer;
  /** On the main thread: whether the worker should outlive its idle time. A new one has to compile its code again. */
  keepsThread: () => boolean = () => false;
  readonly #cells: Int32Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(4 * Int32Array.BYTES_PER_ELEMENT)) {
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
    Atomics.store(
      this.#cells,
      STRETCH,
      Math.ceil(Math.min(1, (shares?.stretchMs ?? Infinity) / STRETCH_MS_MAX) * WHOLE),
    );
  }

  get stretchMs(): number {
    return (STRETCH_MS_MAX * (Atomics.load(this.#cells, STRETCH) || WHOLE)) / WHOLE;
  }

  /** How long the job must rest after it has worked for this long. */
  restMs(job: Job, workedMs: number): number {
    const isScrub = job.type === 'check' && job.of === undefined;
    const share = Atomics.load(this.#cells, isUrgent(job) ? FLUSH : isScrub ? SCRUB : COMPACTION) || WHOLE;
    return Math.min(REST_MS_MAX, workedMs * (WHOLE / share - 1));
  }
}
