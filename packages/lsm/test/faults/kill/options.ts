/** Small, so that a second of writing rotates, flushes and compacts; jobs run in a worker thread, as they do by default. */
import type { EngineOptions } from '../../../src/options.ts';

const SMALL: EngineOptions = {
  memtableSizeBytes: 32 * 1024,
  level0CompactionTables: 2,
  level1SizeBytes: 64 * 1024,
  blobValueBytesMin: 100,
  tableSizeBytes: 16 * 1024,
  levelSizeRatio: 3,
  syncIntervalMs: 20,
};
const SETS: readonly EngineOptions[] = [
  SMALL,
  { ...SMALL, codec: 'zstd', rowCacheSizeBytes: 100_000 },
  { ...SMALL, codec: ['none', 'snappy', 'zstd'], memoryBytes: 8_388_608 },
  { ...SMALL, codec: 'none', durability: 'interval' },
];

/** One directory is opened with one after another. */
export function killOptions(number: number): EngineOptions {
  return SETS[number % SETS.length] as EngineOptions;
}
