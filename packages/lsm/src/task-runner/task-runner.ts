import type { Job, JobResult } from '../compaction/job.ts';

export type JobDone = (error: Error | undefined, result: JobResult | undefined) => void;

/** Runs background jobs away from the main thread (worker-runner.ts) or on it (inline-runner.ts, for tests and simulation). */
export interface TaskRunner {
  run(job: Job, done: JobDone): void;
  /**
   * Gives up what runs now: its jobs fail with `cause`, later ones run anew. A runner that cannot hang unless its caller
   * does has none.
   */
  restart?(cause: Error): void;
  /** The engine of that directory closes: what is not urgent of its jobs ends soon, and fails with LSM_CLOSED. Absent: they run to their end. */
  cancel?(directory: string): void;
  close(): Promise<void>;
}
