/** What the parts of a consistent database need from their node. */
import type { Engine, EngineOptions } from '@kvd/lsm';
import type { Command, RespProtocol } from '@kvd/redis';
import type { Ring } from '@kvd/ring';
import type { Caches } from '../database/eviction/cache.ts';
import type { FileTransfer } from '../peers/file-transfer.ts';
import type { KeyspaceEvents } from '../messaging/keyspace-events.ts';
import type { Invalidations } from '../messaging/tracking/invalidations.ts';
import type { Backlog } from '../resources/background.ts';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { List, PackedList } from '../resources/packed-list.ts';
import type { Log, Runtime } from '../runtime/runtime.ts';
import type { NodeConfig } from '../settings/config.ts';
import type { ConsistentShares } from '../settings/memory-shares.ts';
import type { ShardRoute } from './pending.ts';
import type { LedSizes } from './eviction/led-sizes.ts';
import type { Watches } from './leader/watches.ts';
import type { Body } from './protocol.ts';
import type { KeyVersions } from './reads/key-versions.ts';
import type { PagedStore } from './store/paged-store.ts';
import type { GroupCommit } from './host/group-commit.ts';
import type { LeaderRamp } from './host/leader-ramp.ts';
import type { SharedStep } from './host/shared-step.ts';
import type { RunCounts } from '../stats/run-counts.ts';

/** Durations are counted in ticks, so that a pause of this node is not taken for the silence of another. */
export const TICK_MS = 100;

export interface Execution {
  readonly database: number;
  readonly protocol: RespProtocol;
  readonly commands: List<Command>;
  /** The replies and messages of a write are also stored, as its receipt. */
  readonly isWrite: boolean;
  /** The limit on the replies and messages. */
  readonly outputBytesMax: number;
  /** Commands that add data are refused. */
  readonly isDiskFull: boolean;
  /** Set by the first such command. */
  addsData: boolean;
  /** Made for the first statistic. Commit it once the run is final. */
  counts?: RunCounts | undefined;
  /** Made for the first PUBLISH. */
  messages: PackedList<Command> | undefined;
  /** The version that this key has after the transaction follows the replies. */
  keyToWatch?: Buffer | undefined;
}

const DISK_FULL =
  'NOREPLICAS kvd: the disks of this consistent database are nearly full; free space or delete keys; nothing was done';

/** The error for a write that finds no space. */
export function noSpace({ fileSystem: { whyFull } }: Pick<Runtime, 'fileSystem'>): string {
  return whyFull === undefined ? DISK_FULL : `OOM kvd: ${whyFull}; nothing was done`;
}

/** The command layer, as the leader calls it. */
export interface LeaderCommands {
  /** Returns the encoded replies. An exception aborts the transaction. */
  run(store: PagedStore, execution: Execution): List<Buffer>;
  /** The same for a long transaction. It yields after each step. */
  runInSteps(store: PagedStore, execution: Execution): Generator<undefined, List<Buffer>>;
  /** Called when transactions that have run may be lost. */
  onUndone(): void;
  /** The keys that the command names. */
  keysOf(command: Command): readonly Buffer[];
  /** Whether the command uses only the types and deadlines of the keys that it names. */
  ignoresValues(command: Command): boolean;
  /** Undefined unless the command is a valid KEYS. */
  patternOfKeys(command: Command): Buffer | undefined;
  /** Whether the command is meant for all keys of only this shard. */
  isForShard(command: Command): boolean;
  /** The encoded reply for such an exception. */
  replyOfError(error: unknown): Buffer;
  /** Whether a blocked client goes on waiting after this reply. */
  isNothing(reply: Buffer): boolean;
  /** Subscribers get the messages once for each id, in the order of the calls. Calls back when they are delivered. */
  publish(messages: List<Command>, id: string, done: () => void): void;
}

/** A generation of pages that FLUSHDB has ended. The engine has all its writes, and has not deleted it yet. */
export interface FlushedPages {
  readonly engine: Engine;
  readonly database: number;
  readonly generation: number;
  readonly pagedGeneration: number;
  readonly shard: number;
  /** Of the shard's keys in the engine. */
  readonly prefix: string;
  /** The same in all shards that one FLUSHDB empties. Undefined if there is one shard. */
  readonly tag: number | undefined;
  /** Where the flush is in the Raft log. */
  readonly index: number;
}

export interface NodeFacilities {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly clusterId: string;
  /** It changes when the data directory is found to be an old copy. */
  readonly directoryNumber: number;
  readonly commands: LeaderCommands;
  readonly fileTransfer: FileTransfer;
  /** How urgent a transfer is. A planned one is part of a membership change, and mends no lack of replicas. */
  readonly backlogOfTransfer: (isPlanned: boolean) => Backlog;
  /** Whether the member answers late or warms up, so that it should not become a leader without need. */
  readonly isSlow: (node: string) => boolean;
  readonly scheduler: Scheduler;
  readonly memory: MemoryAccount;
  readonly caches: Caches;
  /** Whether all members know the read request `run-since`. */
  readonly takesRunSince: () => boolean;
  readonly events: () => KeyspaceEvents;
  readonly invalidations: () => Invalidations;
  readonly ring: () => Ring;
  /** The time on which the members agree. */
  readonly nowMs: () => number;
  readonly keepAlive: () => void;
  /** Set with `--keep-flushed`. Calls `done` when the pages may be deleted. */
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

/** Of the transactions across shards, at all leaders of one database on this node. */
export type TransactionTotals = Record<'transactions' | 'retries' | 'preparedBytes', number>;

export interface GroupContext extends DatabaseContext {
  readonly shard: number;
  /** The nodes that should be the voters, with the preferred leader first. `leader` is the present one. */
  readonly wanted: (leader?: string, ring?: Ring) => readonly string[];
  readonly groupCommit: GroupCommit;
  readonly step: Pick<SharedStep, 'isSpent'>;
  readonly leaderRamp: LeaderRamp;
  readonly sizes: LedSizes;
  readonly watches: Watches;
  /** Set if the database has several shards. */
  readonly versions: KeyVersions | undefined;
  readonly totals: TransactionTotals;
  readonly forwarderOf: (shard: number) => ShardRoute;
  /** Shards move a few at a time. */
  readonly maySendSnapshot: () => boolean;
  readonly mayFillReplica: () => boolean;
  /** False if the message certainly does not arrive. One for this node is delivered after the current event. */
  readonly send: (to: string, body: Body) => boolean;
  /** Asks for `endTurn`. */
  readonly soon: () => void;
}

/** A random safe integer. */
export function randomId({ random }: Runtime): number {
  return (random.uint32() >>> 12) * 2 ** 32 + random.uint32();
}
