/** Makes background jobs out of sealed memtables and compaction plans: numbers, salts and options in, plain data out. */
import type { Memtable } from '../memtable/memtable.ts';
import { codecOfLevel, type ResolvedOptions } from '../options.ts';
import type { Random } from '../runtime/timers.ts';
import { indexBlockBytesOf } from '../sstable/format.ts';
import type { CompactJob, FlushJob, TableInput } from './job.ts';
import type { TableMeta } from '../version/version.ts';
import type { SpaceWatch } from '../writes/space-watch.ts';
import type { CompactionPlan } from './picker.ts';
import { dataBytesOf, rangeDeletesOfTable } from './table-facts.ts';

export interface JobMakerDependencies {
  readonly directory: string;
  readonly options: ResolvedOptions;
  readonly random: Random;
  /** Absent while the engine is being opened: no log is written then. */
  readonly space?: SpaceWatch;
  readonly newFileNumber: () => number;
}

/** If a table's uncompressed size is unknown, it is assumed to be this many times its file size. */
const EXPANSION_ASSUMED = 8;
/** What an entry takes in a block beside key and value, index and filter included, at most. */
const ENTRY_BYTES = 32;

/** The most that the entries of a table can take in new ones: these may be compressed less, or not at all. */
function uncompressedBytes(table: TableMeta): number {
  const dataBytes = dataBytesOf(table) ?? table.sizeBytes * EXPANSION_ASSUMED;
  return dataBytes + (table.entries + rangeDeletesOfTable(table)) * ENTRY_BYTES;
}

function inputOf({ number, sizeBytes, salt, globalSequence }: TableMeta): TableInput {
  return { fileNumber: number, sizeBytes, salt, globalSequence };
}

export class JobMaker {
  readonly #dependencies: JobMakerDependencies;
  #jobs = 0;

  constructor(dependencies: JobMakerDependencies) {
    this.#dependencies = dependencies;
  }

  flush(memtable: Memtable, snapshots: readonly number[]): FlushJob {
    return {
      ...this.#base(snapshots, 1, 0),
      type: 'flush',
      keptFreeBytes: this.#dependencies.space?.keptFromFlushesBytes ?? 0,
      arena: memtable.arena,
      arenaBytes: memtable.bytesUsed,
      rangeDeletes: memtable.rangeDeletes,
    };
  }

  /** `generosity` is raised by retries: a job that ran out of outputs gets more. */
  compact(plan: CompactionPlan, snapshots: readonly number[], generosity: number, mends = false): CompactJob {
    const tables = plan.runs.flat();
    const bytes = tables.reduce((sum, table) => sum + uncompressedBytes(table), 0);
    const { compactionFilterName, compactionBytesPerSecond, tableSizeBytes, tablePrefixBytes } =
      this.#dependencies.options;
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
