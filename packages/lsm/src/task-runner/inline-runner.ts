/**
 * Runs jobs on the calling thread: for simulation, where all must happen in one thread, and where there is no worker. Each job
 * takes a turn of its own, or, with `slices`, as many as it needs.
 */
import { jobInSlices } from '../compaction/compactor.ts';
import type { Job, JobResult } from '../compaction/job.ts';
import { LsmError } from '../errors.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import type { Timers } from '../runtime/timers.ts';
import type { JobDone, TaskRunner } from './task-runner.ts';

export interface InlineRunnerDependencies {
  readonly fileSystem: FileSystem;
  readonly timers: Pick<Timers, 'defer'>;
  /** Yields to the event loop after a job has run this long. If absent, a job runs to its end. */
  readonly slices?: { readonly ms: number; readonly nowMs: () => number };
}

export class InlineRunner implements TaskRunner {
  readonly #dependencies: InlineRunnerDependencies;
  #closed = false;

  constructor(dependencies: InlineRunnerDependencies) {
    this.#dependencies = dependencies;
  }

  /** `done` gets LSM_CLOSED when the runner is closed before the job has ended. */
  run(job: Job, done: JobDone): void {
    const { fileSystem, timers } = this.#dependencies;
    const work = jobInSlices(job, { fileSystem, threadId: 0 });
    timers.defer(() => this.#goOn(work, done));
  }

  close(): Promise<void> {
    this.#closed = true;
    return Promise.resolve();
  }

  #goOn(work: Generator<number, JobResult>, done: JobDone): void {
    const { timers, slices } = this.#dependencies;
    const endMs = slices === undefined ? 0 : slices.nowMs() + slices.ms;
    let result: JobResult | undefined;
    try {
      while (result === undefined) {
        // Thrown inside the job, so that it closes and removes its files.
        const step = this.#closed ? work.throw(new LsmError('LSM_CLOSED', 'the task runner is closed')) : work.next();
        if (step.done) result = step.value;
        else if (slices !== undefined && slices.nowMs() >= endMs) return timers.defer(() => this.#goOn(work, done));
      }
    } catch (error) {
      done(error as Error, undefined);
      return;
    }
    done(undefined, result);
  }
}
