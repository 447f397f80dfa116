/**
 * Collects garbage when dead buffers push the process towards its memory budget. V8 schedules its collections by the
 * heap, and a few large requests leave hundreds of megabytes of buffers behind while the heap hardly grows.
 */
import { getHeapStatistics } from 'node:v8';

/** Reading the process's memory is a system call, so it is done once for this much work. */
const WORK_MS = 5;
/** Shares of the budget: from where it collects, and by how much the memory outside the heap must have grown. */
const [CROWDED, GROWTH] = [0.85, 1 / 16];

export class NodeGarbage {
  readonly #budgetBytes: number;
  #workedMs = 0;
  /** The least memory outside the heap since the last collection. */
  #leastBytes = 0;

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes;
  }

  /** Does nothing unless Node.js runs with `--expose-gc`. */
  worked(busyMs: number): void {
    this.#workedMs += busyMs;
    if (this.#workedMs < WORK_MS || globalThis.gc === undefined) return;
    this.#workedMs = 0;
    const residentBytes = process.memoryUsage.rss();
    if (residentBytes < CROWDED * this.#budgetBytes && this.#leastBytes === 0) return;
    const bytes = residentBytes - getHeapStatistics().total_physical_size;
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    if (residentBytes < CROWDED * this.#budgetBytes || bytes < this.#leastBytes + GROWTH * this.#budgetBytes) return;
    globalThis.gc();
    // Another thread frees the buffers, which is late on a busy machine. The next collection waits for it.
    globalThis.gc({ type: 'minor' });
    this.#leastBytes = bytes;
  }
}
