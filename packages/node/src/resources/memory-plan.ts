/**
 * Derives every share and limit of a node from its memory budget. Tables of docs/manual/reference/limits.md and
 * docs/internals/memory.md follow from it.
 * The shares of the engine and the heap are public, and come from settings/memory-shares.ts.
 */
import { consistentShares, type MemoryShares, memoryShares } from '../settings/memory-shares.ts';

const MEBIBYTE = 1024 * 1024;
/** The memory of a transaction grows with the records that it may write. */
const BYTES_PER_CHANGE = 4096;
/** A command on the largest value must fit: it is read, changed, written and answered. */
const VALUES_IN_MEMORY = 5;
/** A leader holds the arguments of a command beside its changes and its own clients' requests. */
const BYTES_PER_ARGUMENT = 1280;
/** A shard's part of a transaction travels in one message. */
const PREPARED_BYTES_MAX = 240 * MEBIBYTE;
/** An idle TLS client, most of it in OpenSSL. A plain one takes 6 KiB, so the most that a node accepts always fit. */
const TLS_CONNECTION_BYTES = 36 * 1024;
/** The most bytes of hints that wait for the engine. It does not depend on the budget. */
export const WAITING_HINTS_BYTES = 64 * MEBIBYTE;

export interface MemorySettings {
  readonly maxMemoryBytes: number;
  readonly maxValueBytes: number;
}

export interface MemoryPlan extends MemoryShares, MemorySettings {
  /** The limit on one request with the overhead of its arguments. */
  readonly oneRequestBytes: number;
  /** The limit on the reads, writes and replies of one transaction in an always-writable database. */
  readonly coordinatedBytes: number;
  /** What the budget provides for the values that such a transaction writes. They are in memory about seven times. */
  readonly assuredWrittenBytes: number;
  /** What it provides for the replies and messages of a write to a consistent database, which are stored with it. */
  readonly assuredReceiptBytes: number;
  /** The limit on one command of a consistent database. */
  readonly leaderArguments: number;
  /** The pages that a transaction across shards may read, and what it may change. */
  readonly acrossShardsBytes: number;
  /** The next two are in the heap, for the collections of always-writable databases. */
  readonly summariesBytes: number;
  readonly elementsBytes: number;
  readonly trackingBytes: number;
  readonly subscriptionBytes: number;
  /** The connections of TLS clients, and their buffers. */
  readonly tlsClients: Readonly<Record<'shareBytes' | 'connectionBytes' | 'spareBelowBytes', number>>;
  /** The clients that fit that share. With TLS, further ones are accepted while the process is below `crowdedBytes`. */
  readonly assuredTlsClients: number;
  readonly crowdedBytes: number;
  /** For each peer. */
  readonly peerQueueBytes: number;
  /** The next two are taken only while a database has a size limit. */
  readonly keyUsesBytes: number;
  readonly evictionCandidatesBytes: number;
}

/** Requests ask for the plan, and a process usually has only one. */
let latest: MemoryPlan | undefined;

export function memoryPlan({ maxMemoryBytes, maxValueBytes }: MemorySettings): MemoryPlan {
  if (latest !== undefined && latest.maxMemoryBytes === maxMemoryBytes && latest.maxValueBytes === maxValueBytes)
    return latest;
  const shares = memoryShares(maxMemoryBytes);
  const { transactionBytes } = consistentShares(maxMemoryBytes, 1);
  // A refused write searches all summaries, so their number is bounded.
  const collectionShare = MEBIBYTE * Math.max(1, Math.min(6, maxMemoryBytes / (128 * MEBIBYTE) - 2));
  const tlsBytes = Math.floor(maxMemoryBytes / 3);
  latest = {
    ...{ ...shares, maxMemoryBytes, maxValueBytes },
    // The program itself takes much of a small budget.
    oneRequestBytes: Math.max(66 * MEBIBYTE, maxMemoryBytes / 2 - 128 * MEBIBYTE),
    coordinatedBytes: Math.max(shares.changesMax * BYTES_PER_CHANGE, VALUES_IN_MEMORY * maxValueBytes),
    assuredWrittenBytes: Math.max(maxMemoryBytes / 16, 2 * maxValueBytes) + MEBIBYTE,
    assuredReceiptBytes: Math.max(maxMemoryBytes / 16, maxValueBytes + MEBIBYTE),
    leaderArguments: Math.floor(maxMemoryBytes / BYTES_PER_ARGUMENT),
    acrossShardsBytes: Math.floor(Math.max(transactionBytes / 5, Math.min(transactionBytes / 2, PREPARED_BYTES_MAX))),
    summariesBytes: 9 * collectionShare,
    elementsBytes: 4 * collectionShare,
    trackingBytes: maxMemoryBytes / 8,
    subscriptionBytes: maxMemoryBytes / 8,
    tlsClients: { shareBytes: tlsBytes, connectionBytes: TLS_CONNECTION_BYTES, spareBelowBytes: 0.9 * maxMemoryBytes },
    assuredTlsClients: Math.floor(tlsBytes / TLS_CONNECTION_BYTES),
    // A container has a quarter more than the budget, and the clients' buffers need a part of that.
    crowdedBytes: 1.1 * maxMemoryBytes,
    peerQueueBytes: Math.max(64 * MEBIBYTE, shares.accountBytes),
    keyUsesBytes: Math.min(1024 * MEBIBYTE, maxMemoryBytes / 32),
    evictionCandidatesBytes: Math.min(64 * MEBIBYTE, maxMemoryBytes / 64),
  };
  return latest;
}
