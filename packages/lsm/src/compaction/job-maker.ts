/** Makes background jobs out of sealed memtables and compaction plans: numbers, salts and options in, plain data out. */
import { type BlobMeta, ID_SPAN_MAX, type IdRange, idsOverlap, rangeWith } from '../blob/blob-format.ts';
import { blobBytesOf, referencesIn } from '../blob/table-references.ts';
import type { Memtable } from '../memtable/memtable.ts';
import { codecOfLevel, type ResolvedOptions } from '../options.ts';
import type { Random } from '../runtime/timers.ts';
import { indexBlockBytesOf } from '../sstable/format.ts';
import type { CompactJob, FlushJob, MarkJob, Marks, ReferringTable, Separation, SweepJob, TableInput } from './job.ts';
import { LEVELS, type TableMeta, type Version } from '../version/version.ts';
import type { SpaceWatch } from '../writes/space-watch.ts';
import type { CompactionPlan } from './picking/picker.ts';
import { dataBytesOf, rangeDeletesOfTable } from './picking/table-facts.ts';

export interface JobMakerDependencies {
  readonly directory: string;
  readonly options: ResolvedOptions;
  readonly random: Random;
  /** Absent while the engine is being opened: no log is written then. */
  readonly space?: SpaceWatch;
  readonly newFileNumber: () => number;
  readonly currentVersion: () => Version;
}

/** If a table's uncompressed size is unknown, it is assumed to be this many times its file size. */
const EXPANSION_ASSUMED = 8;
/** What an entry takes in a block beside key and value, index and filter included, at most. */
const ENTRY_BYTES = 32;
/** The size of a full blob file. It must be possible to rewrite one within the reserve of a full disk. */
const BLOB_FILE = { tables: 8, reserveShare: 1 / 4, bytesMin: 1024, bytesMax: 256 * 1024 * 1024 };

/** The most that the entries of a table can take in new ones: these may be compressed less, or not at all. */
function uncompressedBytes(table: TableMeta): number {
  const dataBytes = dataBytesOf(table) ?? table.sizeBytes * EXPANSION_ASSUMED;
  return dataBytes + (table.entries + rangeDeletesOfTable(table)) * ENTRY_BYTES;
}

export function inputOf({ number, sizeBytes, salt, globalSequence }: TableMeta): TableInput {
  return { fileNumber: number, sizeBytes, salt, globalSequence };
}

/** The table, if it may refer to any of these ids. */
export function referringTo(table: TableMeta, ids: readonly IdRange[]): ReferringTable | undefined {
  const references = referencesIn(table.properties);
  return references && ids.some((each) => idsOverlap(each, references)) ? { ...inputOf(table), references } : undefined;
}

export class JobMaker {
  readonly #dependencies: JobMakerDependencies;
  #jobs = 0;
  /** A flush and a compaction may run at once, so each reserves the ids that it could need. */
  #nextBlobId = 0;
  /** The first id of the latest flush, which may still be running. */
  #flushedId = 0;

  constructor(dependencies: JobMakerDependencies) {
    this.#dependencies = dependencies;
  }

  flush(memtable: Memtable, snapshots: readonly number[]): FlushJob {
    const base = this.#base(snapshots, 1, 0);
    const hasLargeValues = memtable.largestValueBytes >= this.#dependencies.options.blobValueBytesMin;
    const separation = hasLargeValues ? this.#separation(memtable.bytesUsed) : undefined;
    this.#flushedId = separation?.firstId ?? 0;
    return {
      ...base,
      type: 'flush',
      keptFreeBytes: this.#dependencies.space?.keptFromFlushesBytes ?? 0,
      arena: memtable.arena,
      arenaBytes: memtable.bytesUsed,
      rangeDeletes: memtable.rangeDeletes,
      separation,
    };
  }

  get blobFileSizeBytes(): number {
    const { options, space } = this.#dependencies;
    const { tables, reserveShare, bytesMin, bytesMax } = BLOB_FILE;
    const withinReserve = (space?.reserveBytes || Infinity) * reserveShare;
    return Math.max(bytesMin, Math.min(bytesMax, options.tableSizeBytes * tables, withinReserve));
  }

  #separation(dataBytes: number): Separation | undefined {
    const { options, newFileNumber, currentVersion } = this.#dependencies;
    const [valueBytesMin, fileSizeBytes] = [options.blobValueBytesMin, this.blobFileSizeBytes];
    if (valueBytesMin === 0) return undefined;
    const fileNumbers = Array.from({ length: Math.ceil(dataBytes / fileSizeBytes) }, newFileNumber);
    // A value is never compressed again, so it gets the codec for old data at once.
    const codec = codecOfLevel(options.codec, LEVELS - 1);
    const firstId = Math.max(this.#nextBlobId, currentVersion().nextBlobId);
    this.#nextBlobId = firstId + Math.ceil(dataBytes / valueBytesMin);
    const headBytes = options.blobHeadBytes;
    return { valueBytesMin, headBytes, fileSizeBytes, fileNumbers, codec, firstId, lastId: this.#nextBlobId - 1 };
  }

  /** Whether these neighbours may become one file: its ids must fit the index, and must not enclose a running flush. */
  mayJoin(files: readonly BlobMeta[]): boolean {
    const [{ firstId }, { lastId }] = [files[0] as BlobMeta, files.at(-1) as BlobMeta];
    const isOutside = this.#flushedId < firstId || this.#flushedId > lastId;
    return lastId - firstId <= ID_SPAN_MAX && (isOutside || rangeWith(files, this.#flushedId) !== undefined);
  }

  mark(version: Version, files: readonly BlobMeta[]): MarkJob {
    const ids = [{ firstId: (files[0] as BlobMeta).firstId, lastId: (files.at(-1) as BlobMeta).lastId }];
    const tables = version.tables().flatMap((table) => referringTo(table, ids) ?? []);
    const { directory } = this.#dependencies;
    return { type: 'mark', id: ++this.#jobs, directory, extensionModules: [], files, tables };
  }

  sweep(inputs: readonly Marks[]): SweepJob {
    const { directory, options, space, newFileNumber } = this.#dependencies;
    return {
      type: 'sweep',
      id: ++this.#jobs,
      directory,
      extensionModules: [],
      inputs,
      fileNumber: newFileNumber(),
      keptFreeBytes: space?.keptFromFlushesBytes ?? 0,
      bytesPerSecond: options.compactionBytesPerSecond,
    };
  }

  /** `generosity` is raised by retries: a job that ran out of outputs gets more. */
  compact(plan: CompactionPlan, snapshots: readonly number[], generosity: number, mends = false): CompactJob {
    const tables = plan.runs.flat();
    const bytes = tables.reduce((sum, table) => sum + uncompressedBytes(table), 0);
    const { compactionFilterName, compactionBytesPerSecond, tableSizeBytes, tablePrefixBytes } =
      this.#dependencies.options;
    const readsValues = compactionFilterName !== '' || this.#dependencies.options.mergeOperatorName !== '';
    // Ingested tables and those of earlier releases hold their large values themselves.
    const averageMin = this.#dependencies.options.blobValueBytesMin / 2;
    const hasLargeValues = tables.some(
      (table) => table.entries > 0 && (dataBytesOf(table) ?? 0) >= averageMin * table.entries,
    );
    const cuts = plan.cutKeys.length;
    // With prefixes, a short table may follow each full one.
    const bySize = Math.ceil(bytes / tableSizeBytes) * (tablePrefixBytes > 0 ? 2 : 1);
    const outputs = (bySize + 2 * cuts + 4) * generosity;
    return {
      ...this.#base(snapshots, outputs, plan.outputLevel),
      type: 'compact',
      keptFreeBytes: this.#dependencies.space?.keptFromCompactionsBytes ?? 0,
      runs: plan.runs.map((run) => run.map(inputOf)),
      bottommost: plan.bottommost,
      cutKeys: plan.cutKeys,
      compactionFilterName: compactionFilterName === '' ? undefined : compactionFilterName,
      bytesPerSecond: compactionBytesPerSecond,
      dataBytes: bytes,
      mends,
      separation: hasLargeValues && !mends ? this.#separation(bytes) : undefined,
      blobs: readsValues && blobBytesOf(tables) > 0 ? this.#dependencies.currentVersion().blobs : [],
    };
  }

  #base(snapshots: readonly number[], outputs: number, level: number) {
    const { directory, options } = this.#dependencies;
    const { codec, blockSizeBytes, bloomBitsPerKey, tableSizeBytes, tablePrefixBytes } = options;
    const { mergeOperatorName, extensionModules } = options;
    return {
      id: ++this.#jobs,
      directory,
      output: {
        codec: codecOfLevel(codec, level),
        blockSizeBytes,
        bloomBitsPerKey,
        tableSizeBytes,
        tablePrefixBytes,
        indexBlockSizeBytes: indexBlockBytesOf(level),
      },
      snapshots,
      extensionModules,
      mergeOperatorName: mergeOperatorName === '' ? undefined : mergeOperatorName,
      outputs: Array.from({ length: outputs }, () => ({
        fileNumber: this.#dependencies.newFileNumber(),
        salt: [this.#dependencies.random.uint32(), this.#dependencies.random.uint32()] as const,
      })),
    };
  }
}
