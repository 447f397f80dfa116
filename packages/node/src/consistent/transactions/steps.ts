/** What the coordinator of a transaction across shards and its participants say to each other, and its bytes. */
import type { Buffer } from 'node:buffer';
import { fields } from '@kvd/replication/internal';
import { BUFFER } from '../../requests/packed-list.ts';
import { decodePagedRecord, writePagedRecord } from '../pages/record-codec.ts';
import type { PagedRecord } from '../pages/records.ts';

const { byte, flag, list, number, optional, structure, text, variants } = fields;

/** One attempt of a transaction. Only the leader of this shard and term can commit it. */
export interface AttemptId {
  readonly shard: number;
  readonly term: number;
  /** Unique in the database. */
  readonly serial: number;
}

/** In place of a term: nobody coordinates, and the locks end after LEASE_MS. */
export const LEASED = 0;
export const LEASE_MS = 15_000;

export interface PageName {
  readonly object: number;
  readonly tree: number;
  readonly number: number;
}

/** A key is locked for its read, and its lock covers its pages. `count` and `scan` lock the whole shard. */
export type Read =
  | { readonly kind: 'key'; readonly key: Buffer }
  | ({ readonly kind: 'page' } & PageName)
  /** Some of the page numbers in use, from this one on. */
  | ({ readonly kind: 'numbers' } & PageName)
  /**
   * Answered with the number of stored keys, how many of them have expired, and when the next one may. Until then, the
   * shard's counts and scans stay valid. Version 6 sends only the first number.
   */
  | { readonly kind: 'count' }
  /** Locks the step's watched keys without fetching them. Answered with the time when the first one expires. Version 7. */
  | { readonly kind: 'watched' }
  | {
      readonly kind: 'scan';
      readonly cursor: number;
      readonly count: number;
      readonly pattern: Uint8Array | undefined;
    };

/** `numbers` answers `count` and `watched` too. */
export type Found =
  | { readonly kind: 'record'; readonly record: PagedRecord | undefined }
  | { readonly kind: 'numbers'; readonly numbers: readonly number[] }
  | { readonly kind: 'keys'; readonly cursor: number; readonly keys: readonly Buffer[] };

export interface LockStep {
  readonly kind: 'lock';
  readonly id: AttemptId;
  /** The lower one wins a conflict. All attempts of a transaction have the same. */
  readonly priority: number;
  readonly isShared: boolean;
  /** False if the attempt must still have its earlier locks in this shard. */
  readonly isFirst: boolean;
  /** The reads are answered as of this time, or that of the grant if it is later. */
  readonly nowMs: number;
  readonly watched: readonly { readonly key: Buffer; readonly version: string }[];
  readonly reads: readonly Read[];
  /** The reads that would pass this much memory are not answered. */
  readonly bytesMax: number;
}

export interface Grant {
  /** When the attempt got its latest lock in this shard. */
  readonly nowMs: number;
  readonly waitedMs: number;
  readonly hasWatchedChanged: boolean;
  readonly found: readonly Found[];
}

/** Without writes, it confirms that the locks have lasted until now, and releases them. */
export interface PrepareStep {
  readonly kind: 'prepare';
  readonly id: AttemptId;
  readonly nowMs: number;
  readonly addsData: boolean;
  readonly writes: Buffer | undefined;
}

/**
 * Like a `prepare` without writes, for an attempt that has locked the whole shard. The replies are the number of the
 * matching keys, and their names as bulk strings. There are no replies if the names exceed `bytesMax`.
 */
export interface ListStep {
  readonly kind: 'list';
  readonly id: AttemptId;
  readonly nowMs: number;
  readonly pattern: Buffer;
  readonly bytesMax: number;
}

/** A result with the status `changed` means that the attempt has lost its locks. */
export type Step =
  | LockStep
  | PrepareStep
  | ListStep
  | { readonly kind: 'commit'; readonly id: AttemptId }
  | { readonly kind: 'abort'; readonly id: AttemptId }
  /** From a participant to the coordinator's shard. The reply is a `Fate`. */
  | { readonly kind: 'inquire'; readonly id: AttemptId };

export type Fate = 'running' | 'commit' | 'abort';

/** What KVD.EXPLAIN shows. */
export interface Trace {
  shards: readonly number[];
  attempts: number;
  rounds: number;
  waitedMs: number;
}

export const RECORD = optional<PagedRecord>({
  bytesMin: 5,
  write: (writer, record) => writer.framed(writePagedRecord, record),
  read: (reader) => decodePagedRecord(reader.view(reader.uint32())),
});
export const PAGE_NAME = { object: number, tree: byte, number };
export const ATTEMPT_ID = structure<AttemptId>({ shard: byte, term: number, serial: number });
export const TRACE = structure<Trace>({ shards: list(byte), attempts: number, rounds: number, waitedMs: number });

export const GRANT = structure<Grant>({
  nowMs: number,
  waitedMs: number,
  hasWatchedChanged: flag,
  found: list(
    variants<Found, 'kind'>('kind', {
      record: { record: RECORD },
      numbers: { numbers: list(number) },
      keys: { cursor: number, keys: list(BUFFER) },
    }),
  ),
});

export const STEP = variants<Step, 'kind'>('kind', {
  lock: {
    ...{ id: ATTEMPT_ID, priority: number, isShared: flag, isFirst: flag, nowMs: number },
    watched: list(structure({ key: BUFFER, version: text })),
    reads: list(
      variants<Read, 'kind'>('kind', {
        key: { key: BUFFER },
        page: PAGE_NAME,
        numbers: PAGE_NAME,
        count: {},
        scan: { cursor: number, count: number, pattern: optional(fields.bytes) },
        watched: {},
      }),
    ),
    bytesMax: number,
  },
  prepare: { id: ATTEMPT_ID, nowMs: number, addsData: flag, writes: optional(BUFFER) },
  commit: { id: ATTEMPT_ID },
  abort: { id: ATTEMPT_ID },
  inquire: { id: ATTEMPT_ID },
  list: { id: ATTEMPT_ID, nowMs: number, pattern: BUFFER, bytesMax: number },
});
