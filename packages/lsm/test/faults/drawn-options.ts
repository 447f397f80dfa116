/**
 * The options under which the campaigns open an engine, drawn anew for each open: a directory may be opened with others at
 * any time. Sizes come in sets that go together; what is independent of them is drawn on its own.
 */
import { registerCompactionFilter } from '../../src/compaction/compaction-filter.ts';
import type { CodecName, EngineOptions } from '../../src/options.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';

/** A write of durability `interval` is on the disk after so long. */
export const SYNC_INTERVAL_MS = 20;

const TINY: EngineOptions = {
  memtableSizeBytes: 4096,
  level0CompactionTables: 2,
  level0TablesMax: 6,
  level1SizeBytes: 2048,
  levelSizeRatio: 2,
  tableSizeBytes: 1024,
  blockSizeBytes: 256,
  mergeOperatorName: 'uint32-add',
  syncIntervalMs: SYNC_INTERVAL_MS,
};
const SIZES: readonly EngineOptions[] = [
  TINY,
  { ...TINY, blockSizeBytes: 64, blockCacheSizeBytes: 0, openTablesMax: 2 },
  { ...TINY, sealedMemtablesMax: 1, bloomBitsPerKey: 0 },
  { ...TINY, memtableSizeBytes: 16384, level1SizeBytes: 8192, blockCacheSizeBytes: 2048 },
  { ...TINY, memoryBytes: 8_388_608 },
];
/** Mostly snappy: each file that it makes smaller is one with fewer bytes to try, and a zstd block costs more than all else. */
const CODECS: readonly (CodecName | readonly CodecName[])[] = [
  'snappy',
  'snappy',
  'snappy',
  'none',
  'zstd',
  ['snappy', 'zstd'],
  ['none', 'snappy', 'zstd'],
];
const ROW_CACHES = [0, 0, 1000, 100_000];

/** The same for the same number. */
export function drawnOptions(number: number): EngineOptions {
  const random = new SeededRandom(number);
  const of = <T>(choices: readonly T[]): T => choices[random.uint32() % choices.length] as T;
  return {
    ...of(SIZES),
    codec: of(CODECS),
    rowCacheSizeBytes: of(ROW_CACHES),
    compactionFilterName: of(['', EXPIRY.name]),
    // At 4 bytes, the numbers that merges add to are in blob files too.
    blobValueBytesMin: of([0, 4, 40, 300]),
  };
}

/** What begins so has expired when it is written: a compaction may drop it at any time, so readers take it for absent. */
export const EXPIRED = 'x';

const EXPIRY = {
  name: 'expired values',
  keeps: (key: Uint8Array, value: Uint8Array): boolean =>
    !isExpired(Buffer.from(key).toString('latin1'), Buffer.from(value).toString('latin1')),
};
registerCompactionFilter(EXPIRY);

/** Numbers that are added to may begin with any byte. */
export function isExpired(key: string, value: string): boolean {
  return key.startsWith('k') && value.startsWith(EXPIRED);
}
