/** What the parts of a consistent database need from their node. */
import type { Engine, EngineOptions } from '@kvd/lsm';
import type { Ring } from '@kvd/ring';
import type { HistorySettings } from '../cluster/databases/history-settings.ts';
import type { CommandTable } from '../database/database.ts';
import type { Caches } from '../database/eviction/cache.ts';
import type { KeyspaceEvents } from '../messaging/keyspace-events.ts';
import type { Invalidations } from '../messaging/tracking/invalidations.ts';
import type { FileTransfer } from '../peers/file-transfer.ts';
import type { Backlog } from '../resources/background.ts';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { Log, Runtime } from '../runtime/runtime.ts';
import type { NodeConfig } from '../settings/config.ts';
import type { ConsistentShares } from '../settings/memory-shares.ts';
import type { CommandsAtLeader } from './commands/leader-commands.ts';
import type { LedSizes } from './eviction/led-sizes.ts';
import type { GroupCommit } from './host/group-commit.ts';
import type { HandOverRamp } from '../resources/hand-over-ramp.ts';
import type { SharedStep } from './host/shared-step.ts';
import type { Watches } from './leader/watches.ts';
import type { ShardRoute } from './pending.ts';
import type { Body } from './protocol.ts';
import type { KeyVersions } from './reads/key-versions.ts';

/**
 * The interval between ticks. Durations are counted in ticks, so that a pause of this node is not mistaken for the
 * silence of another node.
 */
export const TICK_MS = 100;

/**
 * Identifies the data of one shard that FLUSHDB has removed. The engine has all writes to that data, and has not
 * deleted the data yet.
 */
export interface FlushedPages {
  readonly engine: Engine;
  readonly database: number;
  readonly generation: number;
  readonly pagedGeneration: number;
  readonly shard: number;
  /** The prefix of the shard's keys in the engine. */
  readonly prefix: string;
  /** A tag that is the same in all shards that one FLUSHDB empties. Undefined if there is only one shard. */
  readonly tag: number | undefined;
  /** Where the flush is in the Raft log. */
  readonly index: number;
}

export interface NodeFacilities {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly clusterId: string;
  /** The number of the data directory. It changes when the directory is found to be an old copy. */
  readonly directoryNumber: number;
  readonly commands: CommandsAtLeader;
  readonly commandTable: CommandTable;
  readonly fileTransfer: FileTransfer;
  /**
   * Returns the urgency of a snapshot transfer. A planned transfer is part of a membership change, and does not replace
   * a missing replica.
   */
  readonly backlogOfTransfer: (isPlanned: boolean) => Backlog;
  /** Whether the member answers late or is still warming up. Such a member should become a leader only if necessary. */
  readonly isSlow: (node: string) => boolean;
  readonly scheduler: Scheduler;
  readonly memory: MemoryAccount;
  readonly caches: Caches;
  /** The change log settings of each database, by database number. An item is replaced when its settings change. */
  readonly histories: readonly HistorySettings[];
  readonly events: () => KeyspaceEvents;
  readonly invalidations: () => Invalidations;
  readonly ring: () => Ring;
  /** Returns the wall-clock time on which the cluster's members agree. */
  readonly nowMs: () => number;
  readonly keepAlive: () => void;
  /**
   * Preserves the pages that a FLUSHDB has removed, and calls `done` when they may be deleted. Set only with
   * `--keep-flushed`.
   */
  readonly keepFlushed?: ((pages: FlushedPages, done: () => void) => void) | undefined;
  readonly openEngine: (path: string, options: EngineOptions) => Promise<Engine>;
}

export interface DatabaseContext extends NodeFacilities {
  readonly self: string;
  readonly database: number;
  readonly generation: number;
  readonly shards: number;
  readonly log: Log;
  readonly shares: () => ConsistentShares;
  /** How many shards of all databases this node leads. */
  readonly ledShards: () => number;
}

/** Totals of the transactions across shards, summed over all leaders of one database on this node. */
export type TransactionTotals = Record<'transactions' | 'retries' | 'preparedBytes', number>;

export interface GroupContext extends DatabaseContext {
  readonly shard: number;
  /** The nodes that should be the voters, with the preferred leader first. `leader` is the present one. */
  readonly wanted: (leader?: string, ring?: Ring) => readonly string[];
  readonly groupCommit: GroupCommit;
  readonly step: Pick<SharedStep, 'isSpent'>;
  readonly leaderRamp: HandOverRamp;
  readonly sizes: LedSizes;
  readonly watches: Watches;
  /** Tracks which keys have changed, to validate lock-free reads. Set only if the database has several shards. */
  readonly versions: KeyVersions | undefined;
  readonly totals: TransactionTotals;
  readonly forwarderOf: (shard: number) => ShardRoute;
  /** Whether this node may start to send another snapshot. Only a few shards move at a time. */
  readonly maySendSnapshot: () => boolean;
  readonly mayRebuildReplica: () => boolean;
  /**
   * Sends a message to a node. Returns false if the message certainly will not arrive. A message to this node is
   * delivered after the current event.
   */
  readonly send: (to: string, body: Body) => boolean;
  /** Requests a call of the group's `endTurn` at the end of this turn. */
  readonly soon: () => void;
}

/** A random safe integer. */
export function randomId({ random }: Runtime): number {
  return (random.uint32() >>> 12) * 2 ** 32 + random.uint32();
}
