/** How much more memory the process can get from its machine, and from its container or unit. */
import { freemem } from 'node:os';
import { performance } from 'node:perf_hooks';
import { memoryLimitBytes } from '@kvd/lsm/internal/cgroups';

export { memoryLimitBytes };

/** The figures come from files of the system, and a transaction may ask for each of its records. */
const VALID_MS = 20;
/** The limit takes several files to read, and changes rarely. */
const LIMIT_VALID_MS = 1000;

export class NodeSpareMemory {
  readonly #outerLimitBytes: number;
  #bytes = 0;
  #readAtMs = -Infinity;
  #limit = { bytes: Infinity, readAtMs: -Infinity };

  /** `outerLimitBytes` is a limit that the process cannot see in its cgroups. */
  constructor(outerLimitBytes: number = Infinity) {
    this.#outerLimitBytes = outerLimitBytes;
  }

  /** The memory is shared among this many processes. */
  bytes(processes: number): number {
    if (performance.now() < this.#readAtMs + VALID_MS) return this.#bytes;
    if (performance.now() >= this.#limit.readAtMs + LIMIT_VALID_MS)
      this.#limit = { bytes: Math.min(this.#outerLimitBytes, memoryLimitBytes()), readAtMs: performance.now() };
    // `process.availableMemory` would count a container's page cache as taken.
    this.#bytes = Math.min(freemem() / processes, this.#limit.bytes / processes - process.memoryUsage.rss());
    this.#readAtMs = performance.now();
    return this.#bytes;
  }
}
