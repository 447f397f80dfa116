/** What the coordinator of a transaction across shards and its participants say to each other, and its bytes. */
import { Buffer } from 'node:buffer';
import { fields } from '@kvd/replication/internal';
import { BUFFER } from '../../resources/packed-list.ts';
import { decodePagedRecord, isEncodedLeaf, writePagedRecord } from '../pages/record-codec.ts';
import type { PagedRecord } from '../pages/records.ts';

const { byte, flag, list, number, optional, structure, text, variants } = fields;

/** One attempt of a transaction. Only the leader of this shard and term can commit it. */
export interface AttemptId {
  readonly shard: number;
  readonly term: number;
  /** Unique in the database. */
  readonly serial: number;
}

/** In place of a term: nobody coordinates, and the locks end by themselves. */
export const LEASED = 0;
/** In place of the shard of a leased attempt: its purpose. */
export const LEASES = { freeze: 0, cut: 1 } as const;

export function leaseMs({ shard }: AttemptId): number {
  return shard === LEASES.cut ? 2000 : 15_000;
}

export interface PageName {
  readonly object: number;
  readonly tree: number;
  readonly number: number;
}

/** A key is locked for its read, and its lock covers its pages. `count` and `scan` lock the whole shard. */
export type Read =
  | { readonly kind: 'key'; readonly key: Buffer }
  /** Like `key`, but the record may have another value. */
  | { readonly kind: 'head'; readonly key: Buffer }
  | ({ readonly kind: 'page' } & PageName)
  /** Like `page`, but a large element is answered with its outline. */
  | ({ readonly kind: 'outline' } & PageName)
  /** Some of the page numbers in use, from this one on. */
  | ({ readonly kind: 'numbers' } & PageName)
  /**
   * Answered with the number of stored keys, how many of them have expired, and when the next one may. Until then, the
   * shard's counts and scans stay valid.
   */
  | { readonly kind: 'count' }
  /** Locks the step's watched keys without fetching them. Answered with the time when the first one expires. */
  | { readonly kind: 'watched' }
  | {
      readonly kind: 'scan';
      readonly cursor: number;
      readonly count: number;
      readonly pattern: Uint8Array | undefined;
    };

/** `numbers` answers `count` and `watched` too. */
export type Found =
  /** A leaf may be left encoded. */
  | { readonly kind: 'record'; readonly record: PagedRecord | Buffer | undefined }
  | { readonly kind: 'outline'; readonly name: Buffer; readonly bytes: number }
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

/** An attempt that wants whole shards, and is turned away by one, tries again after a delay that doubles. */
export const WHOLE_RETRY_MS = { min: 4, max: 200 } as const;

export function wholeRetryMs(attempts: number): number {
  return Math.min(WHOLE_RETRY_MS.max, WHOLE_RETRY_MS.min * 2 ** (attempts - 1));
}

export function locksWholeShard({ reads }: Pick<LockStep, 'reads'>): boolean {
  return reads.some(({ kind }) => kind === 'count' || kind === 'scan');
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

/** Logs the marker of a backup's cut (log/cut.ts), and releases the lock on the whole shard. */
export interface CutStep {
  readonly kind: 'cut';
  readonly id: AttemptId;
  readonly cut: number;
}

/** In a database with a change log. The shard adopts the stamp (history/change-log.ts), and then takes the step. */
export interface StampedStep {
  readonly kind: 'stamped';
  readonly stamp: number;
  readonly step: PrepareStep | CutStep;
}

/** A result with the status `changed` means that the attempt has lost its locks. */
export type Step =
  | LockStep
  | PrepareStep
  | ListStep
  | CutStep
  | StampedStep
  | { readonly kind: 'commit'; readonly id: AttemptId }
  | { readonly kind: 'abort'; readonly id: AttemptId }
  /** From a participant to the coordinator's shard. The reply is a `Fate`. */
  | { readonly kind: 'inquire'; readonly id: AttemptId };

export type Fate = 'running' | 'commit' | 'abort';

export const RECORD = optional<PagedRecord>({
  bytesMin: 5,
  write: (writer, record) => writer.framed(writePagedRecord, record),
  read: (reader) => decodePagedRecord(reader.view(reader.uint32())),
});
/** It has the same bytes as RECORD. */
const FOUND_RECORD = optional<PagedRecord | Buffer>({
  bytesMin: 5,
  write: (writer, record) =>
    Buffer.isBuffer(record)
      ? writer.framed((out, bytes) => out.raw(bytes), record)
      : writer.framed(writePagedRecord, record),
  read: (reader) => {
    const bytes = reader.view(reader.uint32());
    return isEncodedLeaf(bytes) ? bytes : decodePagedRecord(bytes);
  },
});
export const PAGE_NAME = { object: number, tree: byte, number };
export const ATTEMPT_ID = structure<AttemptId>({ shard: byte, term: number, serial: number });

export const GRANT = structure<Grant>({
  nowMs: number,
  waitedMs: number,
  hasWatchedChanged: flag,
  found: list(
    variants<Found, 'kind'>('kind', {
      record: { record: FOUND_RECORD },
      numbers: { numbers: list(number) },
      keys: { cursor: number, keys: list(BUFFER) },
      outline: { name: BUFFER, bytes: number },
    }),
  ),
});

const PREPARE = { id: ATTEMPT_ID, nowMs: number, addsData: flag, writes: optional(BUFFER) };
const CUT = { id: ATTEMPT_ID, cut: number };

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
        head: { key: BUFFER },
        outline: PAGE_NAME,
      }),
    ),
    bytesMax: number,
  },
  prepare: PREPARE,
  commit: { id: ATTEMPT_ID },
  abort: { id: ATTEMPT_ID },
  inquire: { id: ATTEMPT_ID },
  list: { id: ATTEMPT_ID, nowMs: number, pattern: BUFFER, bytesMax: number },
  cut: CUT,
  stamped: { stamp: number, step: variants<StampedStep['step'], 'kind'>('kind', { prepare: PREPARE, cut: CUT }) },
});
