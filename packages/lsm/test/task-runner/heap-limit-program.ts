/** Prints the heap limit, in MiB, of a runner's thread with a limit of 48 MiB, and then of a thread without one. */
import { writeSync } from 'node:fs';
import { getHeapStatistics } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import type { Job } from '../../src/compaction/job.ts';

if (isMainThread) {
  const { WorkerRunner } = await import('../../src/task-runner/worker-runner.ts');
  for (const heapBytesMax of [48 * 2 ** 20, 0]) {
    const runner = new WorkerRunner({ workerUrl: new URL(import.meta.url), heapBytesMax });
    // The job fails when the thread ends.
    await new Promise((resolve) => runner.run({} as Job, resolve));
  }
} else {
  writeSync(1, `${getHeapStatistics().heap_size_limit / 2 ** 20}\n`);
}
