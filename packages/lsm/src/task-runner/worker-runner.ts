/**
 * Runs jobs in one worker thread, started with the first job. A worker that dies, for whatever reason, fails the jobs
 * that it had (LSM_COMPACTION), and the next job starts a new one. The thread keeps the process alive only while it has
 * something to do, and ends when it has had nothing to do for half a minute: it takes some 20 MB.
 *
 * A bundler puts a program into one file, and the module of the thread may be missing beside it. Jobs then run on the calling
 * thread, a slice at a time, and a warning of the process says so, once.
 */
import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { type ResourceLimits, Worker } from 'node:worker_threads';
import { isUrgent, type Job } from '../compaction/job.ts';
import { LsmError } from '../errors.ts';
import { messageOf } from '../file-system/file-error.ts';
import { NodeFileSystem } from '../file-system/node-file-system.ts';
import { nodeTimers } from '../runtime/node-timers.ts';
import { suspendHeapFlags } from '../runtime/node-heap-flags.ts';
import { InlineRunner } from './inline-runner.ts';
import type { JobDone, TaskRunner } from './task-runner.ts';
import { WorkShares } from './work-shares.ts';
import { errorFromData, type WorkerReply, type WorkerRequest } from './worker-messages.ts';

/** A bundle in CommonJS has no `import.meta`. */
const HERE = import.meta.url ?? pathToFileURL(__filename).href;
const FROM_SOURCES = HERE.endsWith('.ts');
/** A name that no program has for a worker of its own: a bundle looks for it in its own folder. It ends as the bundle does, or in .js. */
const DEFAULT_WORKER =
  [HERE.slice(HERE.lastIndexOf('.')), '.js']
    .map((end) => new URL(`./lsm-worker${end}`, HERE))
    .find((url) => existsSync(url)) ?? new URL('./lsm-worker.js', HERE);
const SLICE_MS = 2;
const IDLE_MS = 30_000;
/**
 * The young generation of the thread. It holds objects that live as long as an entry. The buffers of dead blocks are
 * freed when it is collected, so a larger one costs several times its size. A bounded heap needs the larger one, or such
 * objects would fill it.
 */
const YOUNG_MB = { unbounded: 6, bounded: 12 };
const NO_WORKER =
  'lsm-worker.js is missing beside the bundled program: flushes and compactions run on the main thread and slow it down. Add @kvd/lsm/lsm-worker to the entry points of the bundler, under the name lsm-worker';
let isWarned = false;

export interface WorkerRunnerOptions {
  /**
   * The module that the thread runs.
   * @default lsm-worker.ts beside this file
   */
  readonly workerUrl?: URL;
  /**
   * The most that the heap of the thread may take, in bytes; its buffers are not in it. Too small, and jobs fail.
   * @default 0, which leaves it to Node
   */
  readonly heapBytesMax?: number;
}

const workShares = new WeakMap<TaskRunner, WorkShares>();

/** Undefined for any other kind of runner. */
export function workSharesOf(tasks: TaskRunner): WorkShares | undefined {
  return workShares.get(tasks);
}

export class WorkerRunner implements TaskRunner {
  readonly #workerUrl: URL;
  readonly #resourceLimits: ResourceLimits;
  readonly #jobs = new Map<number, { readonly job: Job; readonly done: JobDone }>();
  #worker: Worker | undefined;
  /** Runs the jobs when there is no module for a thread. */
  readonly #inline: InlineRunner | undefined;
  #memoryBytes = 0;
  #idle: NodeJS.Timeout | undefined;
  #nextId = 1;
  #closed = false;

  constructor(options: WorkerRunnerOptions = {}) {
    this.#workerUrl = options.workerUrl ?? DEFAULT_WORKER;
    workShares.set(this, new WorkShares());
    const heapBytes = options.heapBytesMax ?? 0;
    const heapMb = Math.ceil(heapBytes / 2 ** 20);
    this.#resourceLimits =
      heapBytes === 0
        ? { maxYoungGenerationSizeMb: YOUNG_MB.unbounded }
        : { maxOldGenerationSizeMb: heapMb, maxYoungGenerationSizeMb: YOUNG_MB.bounded };
    if (!existsSync(this.#workerUrl)) this.#inline = inlineRunner();
  }

  /** What the thread took when its last job began. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** `done` is called in a later turn: with LSM_CLOSED if the runner is or gets closed, LSM_COMPACTION if the worker dies or cannot be started. */
  run(job: Job, done: JobDone): void {
    if (this.#closed) {
      setImmediate(() => done(closedError(), undefined));
      return;
    }
    if (this.#inline !== undefined) {
      this.#inline.run(job, done);
      return;
    }
    let worker: Worker;
    try {
      worker = this.#worker ??= this.#start();
    } catch (cause) {
      // This happens while the system allows the process no more threads. The job is tried again.
      const error = new LsmError('LSM_COMPACTION', `no worker thread could be started: ${messageOf(cause)}`, { cause });
      setImmediate(() => done(error, undefined));
      return;
    }
    const id = this.#nextId++;
    this.#jobs.set(id, { job, done });
    clearTimeout(this.#idle);
    worker.ref();
    const request: WorkerRequest = { id, job };
    worker.postMessage(request);
  }

  /**
   * Ends the thread, whatever it does, and fails its jobs; the next one starts another. Waits for nothing: a thread that
   * hangs in the operating system may never end. What it leaves behind are orphans for the next open.
   */
  restart(cause: Error): void {
    this.#worker?.unref();
    void this.#end();
    this.#failAll(new LsmError('LSM_COMPACTION', cause.message, { cause }));
  }

  /** Cancels the directory's jobs. On a busy machine the thread would spend long on a compaction that nobody needs. */
  cancel(directory: string): void {
    for (const [id, { job }] of this.#jobs) {
      if (job.directory === directory && !isUrgent(job)) this.#worker?.postMessage({ id } satisfies WorkerRequest);
    }
  }

  #end(): Promise<number> | undefined {
    const worker = this.#worker;
    this.#worker = undefined;
    this.#memoryBytes = 0;
    return worker?.terminate();
  }

  /** Stops the thread, in the middle of a job if need be; its outputs are then orphans for the next open. */
  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#idle);
    await this.#inline?.close();
    await this.#end();
    this.#failAll(closedError());
  }

  #start(): Worker {
    const worker = this.#createThread();
    let cause: unknown;
    worker.on('message', (reply: WorkerReply) => this.#replied(worker, reply));
    worker.on('messageerror', (error) => {
      cause = error;
      void worker.terminate();
    });
    worker.on('error', (error) => {
      cause = error;
    });
    worker.on('exit', (exitCode) => this.#died(worker, cause ?? new Error(`exit code ${exitCode}`)));
    return worker;
  }

  #createThread(): Worker {
    const restoreFlags = this.#resourceLimits.maxOldGenerationSizeMb === undefined ? () => {} : suspendHeapFlags();
    try {
      const worker = new Worker(this.#workerUrl, {
        name: 'kvd-lsm',
        workerData: workShares.get(this)?.memory,
        // Not inherited: the parent may run with options that a worker refuses.
        execArgv: FROM_SOURCES ? ['--conditions=source'] : [],
        resourceLimits: this.#resourceLimits,
      });
      return worker.once('online', restoreFlags).once('exit', restoreFlags);
    } catch (error) {
      restoreFlags();
      throw error;
    }
  }

  #replied(worker: Worker, reply: WorkerReply): void {
    const done = this.#jobs.get(reply.id)?.done;
    this.#jobs.delete(reply.id);
    this.#memoryBytes = reply.memoryBytes;
    if (this.#jobs.size === 0) {
      worker.unref();
      this.#endWhenIdle();
    }
    if (done === undefined) return;
    if ('error' in reply) done(errorFromData(reply.error), undefined);
    else done(undefined, reply.result);
  }

  #endWhenIdle(): void {
    const look = (): unknown => (workShares.get(this)?.keepsThread() ? this.#endWhenIdle() : this.#end());
    this.#idle = setTimeout(look, IDLE_MS).unref();
  }

  #died(worker: Worker, cause: unknown): void {
    if (this.#worker !== worker) return;
    this.#worker = undefined;
    this.#memoryBytes = 0;
    const what = messageOf(cause);
    this.#failAll(new LsmError('LSM_COMPACTION', `the worker thread died: ${what}`, { cause }));
  }

  #failAll(error: LsmError): void {
    const jobs = [...this.#jobs.values()];
    this.#jobs.clear();
    for (const { done } of jobs) done(error, undefined);
  }
}

function inlineRunner(): InlineRunner {
  if (!isWarned) process.emitWarning(NO_WORKER, { code: 'LSM_NO_WORKER' });
  isWarned = true;
  const slices = { ms: SLICE_MS, nowMs: () => performance.now() };
  return new InlineRunner({ fileSystem: new NodeFileSystem(), timers: nodeTimers, slices });
}

function closedError(): LsmError {
  return new LsmError('LSM_CLOSED', 'the task runner is closed');
}
