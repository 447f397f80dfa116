/** How much more memory the process can get from its machine, and from its container or unit. */
import { freemem } from 'node:os';
import { performance } from 'node:perf_hooks';

/** The figures come from files of the system, and a transaction may ask for each of its records. */
const VALID_MS = 20;

export class NodeSpareMemory {
  #bytes = 0;
  #readAtMs = -Infinity;

  /** The memory is shared among this many processes. */
  bytes(processes: number): number {
    if (performance.now() < this.#readAtMs + VALID_MS) return this.#bytes;
    // `process.availableMemory` would count a container's page cache as taken.
    const limitBytes = process.constrainedMemory() || Infinity;
    this.#bytes = Math.min(freemem() / processes, limitBytes / processes - process.memoryUsage.rss());
    this.#readAtMs = performance.now();
    return this.#bytes;
  }
}
