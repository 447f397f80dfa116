/**
 * How much of its disk a replica may use. A committed entry cannot be refused, and a delete needs space before it frees
 * any. So new data must stop well before the engine's reserve.
 *
 *   | used | spare: for new data | pending flushes and compactions, or a second reserve | the engine's reserve |
 */
import type { Engine, EngineOptions } from '@kvd/lsm';
import type { DatabaseContext } from '../context.ts';

const MEBIBYTE = 1024 * 1024;
/** The engine reserves at most a tenth of the disk. */
const RESERVE = { share: 0.1, bytesMax: 512 * MEBIBYTE };
/** A compaction fits into that reserve if the disk holds this many tables. */
const TABLES_PER_DISK = 400;
const TABLE_BYTES = { min: 32 * 1024, usual: 4 * MEBIBYTE };
/** Stands for a disk that does not report its space. */
const UNLIMITED = { freeBytes: 2 ** 48, totalBytes: 2 ** 48 };

export interface Space {
  /** What new data may take. Negative if the disk is fuller than that. */
  readonly spareBytes: number;
  /** The same, without pending flushes and compactions. */
  readonly idleSpareBytes: number;
  readonly reserveBytes: number;
  /** Even the reserve is nearly used up. */
  readonly isExhausted: boolean;
}

/** `engine` is undefined while the replica cannot be opened. */
export function measureSpace(context: DatabaseContext, engine?: Engine): Space {
  const { freeBytes, totalBytes } = diskOf(context);
  const stats = engine?.stats();
  const reserveBytes = stats?.space.reserveBytes ?? Math.min(RESERVE.bytesMax, totalBytes * RESERVE.share);
  const { sizeBytes = 0, blobBytes = 0 } = stats?.levels[0] ?? {};
  const pendingBytes =
    stats === undefined ? 0 : stats.memtableBytes + Math.max(sizeBytes - blobBytes, stats.compactionDebtBytes);
  const spareBytes = Math.floor(freeBytes - reserveBytes - Math.max(reserveBytes, pendingBytes));
  return {
    spareBytes,
    idleSpareBytes: freeBytes - 2 * reserveBytes,
    reserveBytes,
    isExhausted: freeBytes < reserveBytes / 3,
  };
}

/** The options of a replica's engine. A small disk gets small memtables and tables. */
export function engineOptions(context: DatabaseContext): EngineOptions {
  const options = context.shares().engine;
  const tableSizeBytes = Math.max(TABLE_BYTES.min, Math.floor(diskOf(context).totalBytes / TABLES_PER_DISK));
  const memtableSizeBytes = Math.min(options.memtableSizeBytes ?? Infinity, 4 * tableSizeBytes);
  if (tableSizeBytes >= TABLE_BYTES.usual) return { ...options, memtableSizeBytes };
  return {
    ...options,
    level0CompactionTables: 4,
    memtableSizeBytes,
    tableSizeBytes,
    level1SizeBytes: 4 * tableSizeBytes,
  };
}

function diskOf({ runtime, config }: DatabaseContext): typeof UNLIMITED {
  return runtime.fileSystem.space?.(config.dataDirectory) ?? UNLIMITED;
}
