/** Numbers about an engine, for metrics and tests. */
import { blobBytesOf } from './blob/table-references.ts';
import type { EngineParts } from './engine-parts.ts';
import type { EngineStatus } from './health.ts';
import { compactionDebtBytes, sizeOf } from './compaction/picking/picker.ts';
import type { ReadCounters } from './sstable/read-counters.ts';

export interface EngineStats {
  readonly state: EngineStatus;
  /** Message of the background failure that goes on, if one does. */
  readonly degraded: string | undefined;
  readonly lastSequence: number;
  readonly memtableBytes: number;
  /** Memory that is set aside for memtables. */
  readonly arenaBytes: number;
  readonly sealedMemtables: number;
  /** The data in those memtables. */
  readonly sealedBytes: number;
  /** A level's size includes `blobBytes`, the blob values that its tables refer to. */
  readonly levels: readonly { readonly tables: number; readonly sizeBytes: number; readonly blobBytes: number }[];
  /** Blob files. Their garbage is the values that no table refers to. */
  readonly blobs: { readonly files: number; readonly sizeBytes: number; readonly garbageBytes: number };
  readonly compactionDebtBytes: number;
  /** How long answers to writes are held back now. */
  readonly writeDelayMs: number;
  readonly delayedAnswers: number;
  /** Writes of the promise calls that wait for room. */
  readonly waitingWrites: number;
  readonly log: { readonly syncs: number; readonly writes: number; readonly bytesWritten: number };
  readonly background: {
    readonly flushes: number;
    readonly compactions: number;
    readonly moves: number;
    /** Tables that were removed unread, because range deletes hid all their entries. */
    readonly excisedTables: number;
    readonly failures: number;
    readonly bytesRead: number;
    readonly bytesWritten: number;
    /** worker_threads.threadId of the last job; 0 is the main thread. */
    readonly lastThreadId: number;
  };
  readonly reads: Readonly<ReadCounters>;
  readonly blockCacheBytes: number;
  readonly rowCacheBytes: number;
  /** Puts are refused while it is low. Free bytes are as of the last look, infinite where the disk does not tell. */
  readonly space: { readonly isLow: boolean; readonly freeBytes: number; readonly reserveBytes: number };
  /** The numbers of the tables and blob files that are known to be corrupt. */
  readonly damagedTables: readonly number[];
  readonly openCursors: number;
  readonly openSnapshots: number;
  readonly versionsHeld: number;
  /** Files that nothing needs and that could not be removed; the next open tries again. */
  readonly filesNotRemoved: number;
}

export function engineStats(parts: EngineParts, openCursors: number): EngineStats {
  const { background, tree, versions, options, stall, space } = parts;
  const version = versions.current;
  return {
    state: parts.health.status,
    degraded: background.degraded?.message,
    lastSequence: tree.lastSequence,
    memtableBytes: tree.active.bytesUsed,
    arenaBytes: tree.arenaBytes,
    sealedMemtables: tree.sealed.length,
    sealedBytes: tree.sealedBytes,
    levels: version.levels.map((level, number) => ({
      tables: level.length,
      sizeBytes: version.levelSizeBytes(number) + blobBytesOf(level),
      blobBytes: blobBytesOf(level),
    })),
    blobs: {
      files: version.blobs.length,
      sizeBytes: sizeOf(version.blobs),
      garbageBytes: version.blobSpace.garbageBytes,
    },
    compactionDebtBytes: compactionDebtBytes(version, options, background.damaged),
    writeDelayMs: stall.delayMs,
    delayedAnswers: stall.delayedAnswers,
    waitingWrites: parts.patientWrites.waiting,
    log: parts.logs.statistics,
    background: { ...background.counters },
    reads: { ...parts.counters },
    blockCacheBytes: parts.blocks.weight,
    space: { isLow: space.isLow, freeBytes: space.freeBytes, reserveBytes: space.reserveBytes },
    rowCacheBytes: parts.rows?.sizeBytes ?? 0,
    damagedTables: [...background.damaged.tables.keys(), ...background.damaged.blobs.keys()],
    openCursors,
    openSnapshots: parts.snapshots.size,
    versionsHeld: versions.versionsHeld,
    filesNotRemoved: parts.remover.failures,
  };
}
