/** The dependencies of the local replica. */
import type { CommandsOperation, HybridTime, ReplicaItem, SequenceResult } from '@kvd/replication';
import type { Closers } from '../../cluster/databases/closed-databases.ts';
import type { CommandTable } from '../../database/database.ts';
import type { Caches } from '../../database/eviction/cache.ts';
import type { BackgroundGroup } from '../../resources/background.ts';
import type { Timers } from '../../runtime/runtime.ts';
import type { Scheduler } from '../../resources/scheduler.ts';
import type { CoordinatorMemory } from './coordinator-memory.ts';
import type { LongWriteSizes } from './long-writes/step-sizes.ts';
import type { DatabaseEngine } from './records/databases-in-use.ts';
import type { RecordStoreDependencies } from './records/record-store.ts';
import type { SlotSums } from './records/slot-sums.ts';
import type { UnfinishedCommands } from './replica-contract.ts';
import type { ReplicatedStore } from './store/replicated-store.ts';

/**
 * The components that the local replica, its store and the background jobs share. Each of these picks the components
 * that it needs.
 */
export interface ReplicaParts extends DatabaseEngine, Omit<RecordStoreDependencies, 'probe'> {
  readonly scheduler: Scheduler;
  readonly sums: SlotSums;
  /** Seed of record hashes, from the cluster id. */
  readonly seed: number;
}

export interface ReplicaDependencies extends ReplicaParts {
  /** Whether the slot lost records to corruption and has not been recounted yet. */
  readonly isUncounted: (slot: number) => boolean;
  /** Whether requests must wait for the writes that this node copies after a missed flush (late-writes.ts). */
  readonly awaitsLateWrites: (database: number | undefined, slot?: number) => boolean;
  /** Whether the key counts are being rebuilt. Until the rebuild ends, they are far too low. */
  readonly isRebuildingCounts: () => boolean;
  /** Recounts a slot for which `isUncounted` is true, if that is possible right now. */
  readonly countNow: (slot: number) => void;
  readonly commandTable: CommandTable;
  /** Runs the commands of an operation in the transaction, and returns their replies in order. */
  readonly commands: (
    transaction: ReplicatedStore,
    operation: CommandsOperation,
  ) => readonly SequenceResult[] | UnfinishedCommands;
  /** Called when a write is dropped although its commands have run. */
  readonly onUndone: () => void;
  /** Returns an upper bound on the stable times of all members. */
  readonly settled: () => HybridTime;
  /**
   * Whether a write may be replicated as an outline, which is a record without its large value. Other data centres need
   * whole records.
   */
  readonly sendsOutlines: () => boolean;
  /**
   * Whether every member supports deadline origins. An origin identifies the EXPIRE or PERSIST that last set or removed
   * a collection's deadline.
   */
  readonly hasDeadlineOrigins: () => boolean;
  /** Whether every member stores request keys. */
  readonly hasRequestKeys: () => boolean;
  /** Takes the records of a decision that was committed after its generation had ended here (late-writes.ts). */
  readonly keepIfLate: (items: readonly ReplicaItem[], decidedAt: HybridTime) => void;
  readonly probe: (name: string) => void;
  /** The maximum size of a value, in bytes. */
  readonly maxValueBytes: number;
  /** The most records that one request may write. */
  readonly changesMax: number;
  /** The most memory that one request may use, in bytes. */
  readonly transactionBytes: number;
  /** Throws TooMuch if one request may not write values of this size. */
  readonly checkWritten: (bytes: number) => void;
  readonly caches: Caches;
  readonly closers: Closers;
  readonly memory: CoordinatorMemory;
  readonly timers: Timers;
  readonly longWriteSizes: LongWriteSizes;
  /** Announces that this node is doing long work, so that the requests of all members wait beyond their timeouts. */
  readonly announceLongWork: () => void;
}

/** The dependencies that every maintenance job needs, plus the named members of `ReplicaParts`. */
export type JobDependencies<Name extends keyof ReplicaParts> = DatabaseEngine &
  Pick<ReplicaParts, Name> & { readonly timers: Timers; readonly background: BackgroundGroup };
