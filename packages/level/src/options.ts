/** The options of classic-level, translated for the engine. Options that are not named here are ignored. */
import type { EngineOptions, WriteOptions as EngineWriteOptions } from '@kvd/lsm';

export interface OpenOptions {
  /** Options of @kvd/lsm. They override the classic-level options below. */
  readonly engine?: EngineOptions | undefined;
  /** The engine's `createIfMissing`. */
  readonly createIfMissing?: boolean | undefined;
  /** False sets the engine's `codec` to `'none'`. */
  readonly compression?: boolean | undefined;
  /** The engine's `blockCacheSizeBytes`. */
  readonly cacheSize?: number | undefined;
  /** The engine's `memtableSizeBytes`. */
  readonly writeBufferSize?: number | undefined;
  /** The engine's `blockSizeBytes`. */
  readonly blockSize?: number | undefined;
  /** The engine's `tableSizeBytes`. */
  readonly maxFileSize?: number | undefined;
  /** The engine's `openTablesMax`. */
  readonly maxOpenFiles?: number | undefined;
  /** Ignored. */
  readonly blockRestartInterval?: number | undefined;
  /** Ignored: one instance opens a directory at a time. */
  readonly multithreading?: boolean | undefined;
}

export interface WriteOptions {
  /** True resolves after the write is synced to disk. Otherwise it is synced within a second. */
  readonly sync?: boolean | undefined;
}

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;

/** LevelDB clamps a size that is out of range, where the engine would refuse to open. */
const SIZES = [
  { from: 'cacheSize', to: 'blockCacheSizeBytes', min: 0, max: 1024 * GIB },
  { from: 'writeBufferSize', to: 'memtableSizeBytes', min: 64 * KIB, max: GIB },
  { from: 'blockSize', to: 'blockSizeBytes', min: KIB, max: 4 * MIB },
  { from: 'maxFileSize', to: 'tableSizeBytes', min: MIB, max: GIB },
  { from: 'maxOpenFiles', to: 'openTablesMax', min: 64, max: 50_000 },
] as const;

/** As in `level`, a write without `sync` does not wait for the disk. The interval leaves half a second for the sync itself. */
const SYNC_LATER: EngineOptions = { durability: 'interval', syncIntervalMs: 500 };
const SYNC: EngineWriteOptions = Object.freeze({ durability: 'sync' });

export function engineOptionsOf(options: OpenOptions): EngineOptions {
  const sizes = SIZES.flatMap(({ from, to, min, max }) => {
    const size = options[from];
    if (typeof size !== 'number' || Number.isNaN(size)) return [];
    return [[to, Math.min(max, Math.max(min, Math.floor(size)))] as const];
  });
  const codec: EngineOptions = options.compression === false ? { codec: 'none' } : {};
  const createIfMissing = options.createIfMissing !== false;
  return { ...SYNC_LATER, createIfMissing, ...Object.fromEntries(sizes), ...codec, ...options.engine };
}

export function writeOptionsOf(options: WriteOptions): EngineWriteOptions | undefined {
  return options.sync ? SYNC : undefined;
}
