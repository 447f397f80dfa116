/** The worker thread: takes jobs, runs them on the real disk, and answers. Keeps no state. */
import { parentPort, threadId, workerData } from 'node:worker_threads';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { jobInSlices } from '../compaction/compactor.ts';
import { isUrgent, type Job, type JobResult } from '../compaction/job.ts';
import { engineClosed } from '../errors.ts';
import { loadExtensions } from '../extensions.ts';
import { NodeFileSystem } from '../file-system/node-file-system.ts';
import { workInBackground } from '../runtime/node-thread-priority.ts';
import type { File, OpenMode } from '../file-system/file-system.ts';
import { syncingInPieces } from '../file-system/piecewise-sync.ts';
import { WorkShares } from './work-shares.ts';
import { pacer } from './pacer.ts';
import { errorToData, type WorkerReply, type WorkerRequest } from './worker-messages.ts';

const port = parentPort;
if (port === null) throw new Error('lsm-worker.ts is started by worker-runner.ts only');
const shares = new WorkShares(workerData);

class JobFileSystem extends NodeFileSystem {
  override open(path: string, mode: OpenMode): File {
    const file = super.open(path, mode);
    return mode === 'create' ? syncingInPieces(file, () => shares.areSet) : file;
  }
}

const fileSystem = new JobFileSystem();
// Threads that answer requests go first.
workInBackground();

/** Never notified, so waiting on it is a plain sleep. */
const nobody = new Int32Array(new SharedArrayBuffer(4));
const pace = pacer({ nowMs: () => performance.now(), waitMs: (ms) => void Atomics.wait(nobody, 0, 0, ms) });

const GROWTH_BYTES = 16 * 1024 * 1024;
/** The least memory of the process since this thread's last collection. */
let leastResidentBytes = 0;

/** One job after another, but for the urgent ones: these are done at once, between two slices of what runs. */
let last: Promise<void> = Promise.resolve();
/** Jobs that are to end: their engine closes. */
const cancelled = new Set<number>();
port.on('message', ({ id, job }: WorkerRequest) => {
  if (job === undefined) cancelled.add(id);
  else if (isUrgent(job)) void reply(id, job);
  else last = last.then(() => reply(id, job));
});

async function reply(id: number, job: Job): Promise<void> {
  port?.postMessage(await answer(id, job));
  cancelled.delete(id);
  void setImmediate().then(job.type === 'flush' && job.arenaBytes >= GROWTH_BYTES ? collect : collectIfGrown);
}

/**
 * An arena is freed only once this thread has collected its handle, and V8 does not count shared memory when it
 * schedules that. It needs `--expose-gc`.
 */
function collect(): void {
  if (globalThis.gc === undefined) return;
  globalThis.gc();
  // This one waits until the buffers are freed.
  globalThis.gc({ type: 'minor' });
  leastResidentBytes = process.memoryUsage.rss();
}

/** Nor does V8 count the blocks that snappy returns. */
function collectIfGrown(): void {
  if (globalThis.gc === undefined) return;
  const residentBytes = process.memoryUsage.rss();
  leastResidentBytes = Math.min(leastResidentBytes, residentBytes);
  if (residentBytes >= leastResidentBytes + GROWTH_BYTES) collect();
}

async function answer(id: number, job: Job): Promise<WorkerReply> {
  const { heapTotal, arrayBuffers } = process.memoryUsage();
  const memoryBytes = heapTotal + arrayBuffers;
  try {
    if (job.extensionModules.length > 0) await loadExtensions(job.extensionModules);
    const work = jobInSlices(job, { fileSystem, threadId, pace });
    return { id, memoryBytes, result: isUrgent(job) ? atOnce(job, work) : await inTurns(id, job, work) };
  } catch (error) {
    return { id, memoryBytes, error: errorToData(error) };
  }
}

function atOnce(job: Job, work: Generator<number, JobResult>): JobResult {
  for (;;) {
    const { result, restMs } = runStretch(job, work);
    if (result !== undefined) return result;
    if (restMs > 0) Atomics.wait(nobody, 0, 0, restMs);
  }
}

async function inTurns(id: number, job: Job, work: Generator<number, JobResult>): Promise<JobResult> {
  for (;;) {
    // Thrown inside the job, so that it closes and removes its files.
    if (cancelled.has(id)) work.throw(engineClosed());
    const { result, restMs } = runStretch(job, work);
    if (result !== undefined) return result;
    collectIfGrown();
    await (restMs > 0 ? setTimeout(restMs) : setImmediate());
  }
}

function runStretch(job: Job, work: Generator<number, JobResult>): { result?: JobResult; restMs: number } {
  for (const startMs = performance.now(); ;) {
    const { done, value } = work.next();
    if (done === true) return { result: value, restMs: 0 };
    const workedMs = performance.now() - startMs;
    if (workedMs >= shares.stretchMs) return { restMs: shares.restMs(job, workedMs) };
  }
}
