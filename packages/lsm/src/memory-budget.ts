/** Divides one amount of memory among the parts of an engine that use any: a quarter each for memtables and open tables, the rest for blocks. */
const MEMTABLES = 4;
const MEMTABLE_BYTES_MAX = 64 * 1024 * 1024;
export const MEMORY_BYTES_MIN = 8 * 1024 * 1024;

export interface MemoryShares {
  readonly memtableSizeBytes: number;
  readonly sealedMemtablesMax: number;
  readonly blockCacheSizeBytes: number;
  readonly openTablesSizeBytes: number;
}

/** The options that follow from a budget. Undefined for 0, which leaves the defaults. */
export function memoryShares(memoryBytes: number): MemoryShares | undefined {
  if (!(memoryBytes > 0)) return undefined;
  const quarter = Math.floor(Math.max(memoryBytes, MEMORY_BYTES_MIN) / 4);
  const memtableSizeBytes = Math.min(MEMTABLE_BYTES_MAX, Math.floor(quarter / MEMTABLES));
  const used = memtableSizeBytes * MEMTABLES + quarter;
  const blockCacheSizeBytes = Math.max(memoryBytes, MEMORY_BYTES_MIN) - used;
  return { memtableSizeBytes, sealedMemtablesMax: MEMTABLES - 1, blockCacheSizeBytes, openTablesSizeBytes: quarter };
}
