/**
 * Divides the memory that a node may take (`maxMemoryBytes`) among its parts, so that all of them together, each at its bound, stay
 * below it. What is left beside them is the program itself, its threads, and what the allocator cannot give back.
 */
import type { EngineOptions } from '@kvd/lsm';
import { PENDING_BYTES_MAX } from './transaction-sizes.ts';

const MEBIBYTE = 1024 * 1024;
export const MAX_MEMORY_BYTES = 512 * MEBIBYTE;
/** With less memory, the heap would be too small for the state of a busy node. */
export const MAX_MEMORY_BYTES_LEAST = 384 * MEBIBYTE;

/** Shares, in 128ths. */
/** The heap should stay within its share. Its limit is higher, because the process ends there. */
const HEAP = 40;
const HEAP_LIMIT = 80;
const THREAD_HEAP = 12;
/**
 * Few large memtables cause less compaction than many small ones. The engine fills five at most, and three for long.
 * Their share is of the memory beyond `MEMTABLE_FROM_BYTES`, because the program itself takes much of a small budget.
 */
const MEMTABLE = 8;
const MEMTABLE_FROM_BYTES = 256 * MEBIBYTE;
const SEALED_MEMTABLES = 2;
/** Larger memtables save little work, and each flush and compaction takes longer. */
const MEMTABLE_BYTES_MAX = 64 * MEBIBYTE;
/** The least size of the block cache of all databases. A row cache of a third of it comes on top. */
const BLOCK_CACHE = 6;
/** The size to which the block cache, or the open tables, grow if requests leave the memory (resources/cache-budget.ts). */
const BLOCK_CACHE_MAX = 64;
/** The share for replies that clients have not read. Above it, the clients that hold most are held back. */
const REPLIES = 16;
/**
 * The share for clients' requests. A value that is written is in memory several times: log, memtable, messages to the
 * others.
 */
const REQUESTS = 8;
/**
 * The share for large writes. A written value is in memory about eight times: at its coordinator, at its owners, and in
 * transit.
 */
const LARGE_REQUESTS = 2;
/** The limit of the account for all requests (resources/memory-account.ts). */
const ACCOUNT = 16;
/** The share for values that were read and are being compared. */
const READS = 8;
/** It counts records. Each keeps its request in memory too, which is as large. */
const AWAITING = 8;
/** Heap bytes per record that is being changed, with room for the rest of the heap. */
const CHANGE_BYTES = 5 * 1024;
/** More changes in one write would block other clients for too long. */
export const CHANGES_MAX = 65_536;
/** The least share for indexes and filters of the open tables of all databases. */
const OPEN_TABLES = 6;
/** The memory of a small open table or of a blob file, including its descriptor. */
const OPEN_TABLE_BYTES_LEAST = 8 * 1024;
/** The engine takes no larger number. */
const OPEN_TABLES_MAX = 1_000_000;
/**
 * The space for new objects, of which V8 keeps three. Requests in flight must fit, or they are moved to the old heap and
 * cause full collections.
 */
const SEMI_SPACE = 4;
const SEMI_SPACE_MEBIBYTES_MAX = 32;
/**
 * Node.js reports about 50 KiB to V8 for each TLS socket, and V8 collects garbage without a pause once the reported memory
 * reaches twice the heap's limit. This much more limit covers the most clients that a node accepts, with their buffers.
 */
const TLS_REPORTED_MEBIBYTES = 384;

export interface MemoryShares {
  /** Heap of the main thread, without its youngest objects. */
  readonly heapBytes: number;
  /** The same for the thread that flushes and compacts. */
  readonly threadHeapBytes: number;
  /** The most that the block cache takes. `engine` has the least. */
  readonly cacheBytesMax: number;
  readonly accountBytes: number;
  readonly requestBytes: number;
  /** The memory for large requests that are running. */
  readonly largeRequestBytes: number;
  readonly replyBytes: number;
  /** The memory for other nodes' answers to reads. New reads wait once a quarter of it is used. */
  readonly readBytes: number;
  /** The memory for answered writes that still wait for a silent owner. Beyond it, hints replace them. */
  readonly awaitingBytes: number;
  /** The most records that are written as one. Until the write, all are in the heap of their coordinator. */
  readonly changesMax: number;
  readonly engine: Required<
    Pick<
      EngineOptions,
      'memtableSizeBytes' | 'sealedMemtablesMax' | 'blockCacheSizeBytes' | 'openTablesMax' | 'openTablesSizeBytes'
    >
  >;
}

export function memoryShares(maxMemoryBytes: number): MemoryShares {
  const share = (parts: number, ofBytes = maxMemoryBytes) => Math.floor((ofBytes / 128) * parts);
  return {
    heapBytes: share(HEAP),
    threadHeapBytes: share(THREAD_HEAP),
    cacheBytesMax: share(BLOCK_CACHE_MAX),
    accountBytes: share(ACCOUNT),
    requestBytes: share(REQUESTS),
    largeRequestBytes: share(LARGE_REQUESTS),
    replyBytes: share(REPLIES),
    readBytes: share(4 * READS),
    awaitingBytes: share(AWAITING),
    changesMax: Math.min(CHANGES_MAX, Math.floor(share(HEAP) / CHANGE_BYTES)),
    engine: {
      memtableSizeBytes: Math.min(MEMTABLE_BYTES_MAX, share(MEMTABLE, maxMemoryBytes - MEMTABLE_FROM_BYTES)),
      sealedMemtablesMax: SEALED_MEMTABLES,
      blockCacheSizeBytes: share(BLOCK_CACHE),
      openTablesMax: Math.min(OPEN_TABLES_MAX, Math.floor(share(OPEN_TABLES) / OPEN_TABLE_BYTES_LEAST)),
      openTablesSizeBytes: share(OPEN_TABLES),
    },
  };
}

export interface ConsistentShares {
  /** The leader's decoded records. */
  readonly cacheBytes: number;
  /** Changes and replies that wait for their commit. No transaction starts beyond it. */
  readonly pendingBytes: number;
  /** What one transaction may take. */
  readonly transactionBytes: number;
  readonly engine: EngineOptions;
}

/** The shares of each of `count` consistent databases. */
export function consistentShares(maxMemoryBytes: number, count: number): ConsistentShares {
  const share = (parts: number, ofBytes = maxMemoryBytes) => Math.floor(((ofBytes / 128) * parts) / count);
  const memtableBytes = Math.min(share(2), share(4, maxMemoryBytes - MEMTABLE_FROM_BYTES));
  return {
    cacheBytes: share(4),
    pendingBytes: Math.min(PENDING_BYTES_MAX, share(2)),
    transactionBytes: count * share(24),
    engine: {
      memtableSizeBytes: Math.max(MEBIBYTE, Math.min(MEMTABLE_BYTES_MAX, memtableBytes)),
      sealedMemtablesMax: 3,
    },
  };
}

/**
 * Node.js flags for the node's process; V8 reads them only at startup. Without them, V8 marks the whole heap several
 * times a second under load to keep it smaller than necessary, and collects young objects with threads that mostly wait
 * for each other. It would also take requests that wait for a disk for long-lived, and allocate all later ones in the
 * old heap. And when a failure sends requests down new paths, its four compiler threads would take the cores from them.
 */
export function heapFlags(maxMemoryBytes: number, v8Version = '', { hasTls = false } = {}): readonly string[] {
  const heapMebibytes = Math.floor(memoryShares(maxMemoryBytes).heapBytes / MEBIBYTE);
  // V8 would round it up to a power of two.
  const semiSpaceMebibytes = 2 ** Math.floor(Math.log2((maxMemoryBytes / 128 / MEBIBYTE) * SEMI_SPACE));
  // Other versions of V8 may not know some flags, or lack the compiler that stands in for TurboFan.
  const isVersion14 = v8Version.startsWith('14.');
  const tlsMebibytes = isVersion14 && hasTls ? TLS_REPORTED_MEBIBYTES : 0;
  return [
    `--max-old-space-size=${Math.floor((heapMebibytes / HEAP) * HEAP_LIMIT) + tlsMebibytes}`,
    `--initial-old-space-size=${Math.floor((heapMebibytes * 3) / 4)}`,
    `--max-semi-space-size=${Math.min(SEMI_SPACE_MEBIBYTES_MAX, semiSpaceMebibytes)}`,
    // Large buffers start a full collection whenever the old heap is near its current limit. A small budget has less room.
    `--heap-growing-percent=${maxMemoryBytes < 1024 * MEBIBYTE ? 130 : 200}`,
    // Otherwise each 64 MiB of short-lived buffers starts one too.
    ...(isVersion14 ? ['--external-memory-accounted-in-global-limit'] : []),
    // For runtime/real/node-compiler.ts.
    ...(isVersion14 ? ['--force-emit-interrupt-budget-checks'] : []),
    '--no-parallel-scavenge',
    '--no-allocation-site-pretenuring',
    '--v8-pool-size=1',
    // For runtime/real/node-garbage.ts and node-allocator.ts.
    '--expose-gc',
    '--disable-warning=ExperimentalWarning',
  ];
}
