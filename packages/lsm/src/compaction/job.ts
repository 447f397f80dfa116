/**
 * Background work as data: what goes to a worker and what comes back. Everything here survives structured clone.
 * A job reads files that are immutable and writes only files whose numbers it was given.
 */
import type { BlobMeta, IdRange, TableReferences } from '../blob/blob-format.ts';
import type { BlobOutputs } from '../blob/blob-writer.ts';
import { blobFileName, tableFileName } from '../file-system/file-names.ts';
import type { CodecName } from '../options.ts';
import type { RangeDelete } from '../range-delete/fragment.ts';

export interface TableInput {
  readonly fileNumber: number;
  readonly sizeBytes: number;
  /** Salt of the table's checksums, as recorded in the MANIFEST. */
  readonly salt: TableSalt;
  /** When not 0: the sequence of all entries of the table. */
  readonly globalSequence: number;
}

export interface ReferringTable extends TableInput {
  readonly references: TableReferences;
}

/**
 * 64 random bits drawn by the main thread for each table, as two u32; in the footer, in every block checksum, in the
 * MANIFEST.
 */
export type TableSalt = readonly [number, number];

export interface OutputOptions {
  readonly codec: CodecName;
  readonly blockSizeBytes: number;
  readonly bloomBitsPerKey: number;
  readonly tableSizeBytes: number;
  readonly tablePrefixBytes?: number;
  readonly indexBlockSizeBytes?: number;
}

interface JobBase {
  readonly id: number;
  readonly directory: string;
  readonly output: OutputOptions;
  /** The job fails with LSM_NO_SPACE rather than leave less of the disk free than that. */
  readonly keptFreeBytes: number;
  /** Open snapshots, ascending: of each key the newest entry at or below each must stay, and the newest of all. */
  readonly snapshots: readonly number[];
  readonly mergeOperatorName: string | undefined;
  /** If absent, all values stay in tables. */
  readonly separation?: Separation | undefined;
  /** To be imported in the thread before the job runs. */
  readonly extensionModules: readonly string[];
  /** Numbers and salts for the outputs, used in order; a job that runs out fails and is tried again with more. */
  readonly outputs: readonly { readonly fileNumber: number; readonly salt: TableSalt }[];
}

/** Writes a sealed memtable to one level-0 table (tableSizeBytes does not split it). */
export interface FlushJob extends JobBase {
  readonly type: 'flush';
  /** The memtable's arena and the number of bytes in use; see memtable/arena.ts. */
  readonly arena: SharedArrayBuffer;
  readonly arenaBytes: number;
  readonly rangeDeletes: readonly RangeDelete[];
}

/** Which values of a job go to blob files, and how. */
export interface Separation extends BlobOutputs, IdRange {
  readonly valueBytesMin: number;
  readonly headBytes?: number;
  readonly codec: CodecName;
}

/** Merges runs of tables into a deeper level. */
export interface CompactJob extends JobBase {
  readonly type: 'compact';
  /** Newest first. Tables within a run are disjoint and ascending; a level-0 table is a run of its own. */
  readonly runs: readonly (readonly TableInput[])[];
  /** No level below the output holds any key of the inputs' range: tombstones may go, merges may be folded to puts. */
  readonly bottommost: boolean;
  /**
   * User keys, ascending, at which a new table begins at the latest: between them no output table has too much of the
   * next level below it.
   */
  readonly cutKeys: readonly Uint8Array[];
  readonly compactionFilterName: string | undefined;
  /** The most bytes per second that the job may write, before compression. 0: no limit. */
  readonly bytesPerSecond: number;
  /** The most that its inputs take uncompressed. */
  readonly dataBytes: number;
  /** The one table is damaged: what cannot be read of it is left out, and told in `losses`. */
  readonly mends: boolean;
  /** For a job that mends: entries that refer to these values are left out too. Ascending. */
  readonly lostValues?: readonly IdRange[] | undefined;
  /** Where a merge operator or a filter finds values. */
  readonly blobs?: readonly BlobMeta[];
}

/** Finds the values of the blob files that the tables refer to; writes nothing. */
export interface MarkJob extends Pick<JobBase, 'id' | 'directory' | 'extensionModules'> {
  readonly type: 'mark';
  /** Ascending. */
  readonly files: readonly BlobMeta[];
  readonly tables: readonly ReferringTable[];
}

export interface Marks {
  readonly file: BlobMeta;
  /** For each record, 0 if it is garbage. Undefined if all count as live. */
  readonly live: Uint8Array | undefined;
  readonly liveBytes: number;
}

/** Copies the live values of neighbouring blob files to a new one. */
export interface SweepJob
  extends Pick<CompactJob, 'id' | 'directory' | 'extensionModules' | 'keptFreeBytes' | 'bytesPerSecond'> {
  readonly type: 'sweep';
  readonly inputs: readonly Marks[];
  readonly fileNumber: number;
}

/** User keys of a table that cannot be read lie from `gte` to `lte`. */
export interface LostRange {
  readonly gte: Uint8Array;
  readonly lte: Uint8Array;
}

/** Reads tables and says what is in them; writes nothing. */
export interface CheckJob {
  readonly type: 'check';
  readonly id: number;
  /** The type of job that made the tables, if they are new. */
  readonly of?: WritingJob['type'];
  readonly directory: string;
  readonly extensionModules: readonly string[];
  readonly tables: readonly TableInput[];
  /** The job fails unless these can be read too. */
  readonly blobs?: readonly BlobMeta[] | undefined;
}

/** The jobs that write tables. */
export type WritingJob = FlushJob | CompactJob;
export type Job = WritingJob | CheckJob | MarkJob | SweepJob;

/** Writers may be waiting for an urgent job, so it runs between the slices of other jobs. */
export function isUrgent(job: Job): boolean {
  return job.type === 'flush' || (job.type === 'check' && job.of === 'flush');
}

/** The files that the job may write. */
export function outputsOf(job: Job): readonly (readonly [number: number, name: string])[] {
  if (job.type === 'check' || job.type === 'mark') return [];
  if (job.type === 'sweep') return [[job.fileNumber, blobFileName(job.fileNumber)]];
  const blobs = job.separation?.fileNumbers ?? [];
  return [
    ...job.outputs.map(({ fileNumber }) => [fileNumber, tableFileName(fileNumber)] as const),
    ...blobs.map((number) => [number, blobFileName(number)] as const),
  ];
}

export interface TableOutput {
  readonly fileNumber: number;
  readonly salt: TableSalt;
  readonly sizeBytes: number;
  /** Range deletes not included. */
  readonly entries: number;
  readonly deletes: number;
  /** Each sequence of each fragment counts. */
  readonly rangeDeletes: number;
  /** Entries behind a put or delete of the same key: only snapshots see them. Only the picker uses the count. */
  readonly superseded?: number;
  /** The bytes of user keys and values, range deletes included, before compression. */
  readonly dataBytes: number;
  /** Internal keys. */
  readonly smallest: Uint8Array;
  readonly largest: Uint8Array;
  readonly smallestSequence: number;
  readonly largestSequence: number;
  /** CRC-32 of the whole file. */
  readonly checksum: number;
  readonly references?: TableReferences;
}

/** What a job that mends left out: user keys behind `after`, up to `upTo`; `undefined`: as far as the table goes. */
export interface Loss {
  readonly after: Uint8Array | undefined;
  readonly upTo: Uint8Array | undefined;
}

/** Written, synced, and the directory synced. The main thread re-opens and checks them before it installs them. */
export interface JobResult {
  readonly tables: readonly TableOutput[];
  readonly blobs?: readonly BlobMeta[];
  /** Of a job that marks: its result, and the tables whose reference blocks are corrupt. */
  readonly marks?: readonly Marks[];
  readonly unreadableTables?: readonly number[];
  readonly entriesIn: number;
  /** entriesIn = entries of all tables + dropped + folded, or the result is refused. */
  readonly entriesDropped: number;
  /** Merge operands that were folded into another entry. */
  readonly entriesFolded: number;
  /** Range deletes read; they are split and dropped as it fits, so none are counted out. */
  readonly rangeDeletesIn: number;
  /** Only set for a job that mends damaged tables. */
  readonly losses?: readonly Loss[];
  readonly bytesRead: number;
  readonly bytesWritten: number;
  /** Thread that ran the job: worker_threads.threadId, 0 for the main thread. */
  readonly threadId: number;
}
