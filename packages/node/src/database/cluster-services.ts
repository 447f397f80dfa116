/**
 * What the command layer may ask of the node. Everything answers by callback, possibly within the call; each callback is
 * called exactly once.
 */
import type {
  Consistency,
  Durability,
  HybridTime,
  Keyspace,
  KeyspaceTable,
  MemberView,
  ReadOutcome,
  WriteOperation,
  WriteOutcome,
} from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { TransferProgress } from '../always-writable/maintenance/bootstrap/transfer-meter.ts';
import type { Interpreter } from '@kvd/redis';
import type { Caches } from './eviction/cache.ts';
import type { CacheStatus } from './eviction/cache-reports.ts';
import type { ConsistentDatabases } from '../consistent/databases.ts';
import type { DatabaseStatus } from '../consistent/group/status.ts';
import type { DatabaseLayout } from '../cluster/keyspaces/database-layout.ts';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { RequestOptions } from '../always-writable/requests/request.ts';
import type { Access } from '../settings/access.ts';
import type { NodeConfig } from '../settings/config.ts';
import type { TableChange } from '../cluster/keyspaces/registry.ts';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import type { FlushOutcome } from '../cluster/keyspaces/flush.ts';
import type { KeyspaceSpread, SpreadDone } from '../cluster/keyspaces/spread.ts';
import type { MemberVersions } from '../peers/member-versions.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import type { DenialLog } from '../stats/denial-log.ts';
import type { HotKeys } from '../stats/hot-keys.ts';
import type { RemoteDatacenter } from '../always-writable/quorum/datacenters/across-datacenters.ts';
import type { Trace } from '../always-writable/requests/request-traces.ts';
import type { Applicants } from '../cluster/applicants.ts';
import type { RebuildProgress } from '../cluster/replicas/replica-states.ts';
import type { ForcedPlan } from '../cluster/consensus/forced-ring.ts';
import type { KeyCountOutcome } from '../always-writable/quorum/reads/key-count.ts';
import type { SharedScripts } from '../messaging/shared-scripts.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { GroupTotals } from '../resources/group-times.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { TransferThrottle } from '@kvd/replication/internal';
import type { KeptFlushStats } from '../backup/kept-flushes.ts';
import type { Checkpoints } from '../backup/checkpoints.ts';
import type { ScanPage, ScanRange } from '../always-writable/replica/records/record-scan.ts';
import type { ScanOutcome, ScanRequest } from '../always-writable/quorum/reads/scan-reader.ts';
import type { BulkLoads } from '../always-writable/driver/bulk-loads.ts';
import type { Messaging } from '../messaging/node-messaging.ts';

export interface NodeStats {
  readonly uptimeMs: number;
  readonly incarnation: number;
  readonly clusterId: string;
  /** Rises when the cluster is forced to go on without most members (cluster/consensus/forced-ring.ts). */
  readonly generation: number;
  /** As the other members are plan: maintenance/bootstrap/rebuild-progress.ts, docs/reference/protocol.md "Health". */
  readonly health: string;
  /** Copies of slots here that are not in sync. */
  readonly copies: RebuildProgress;
  /** Records owned or kept here, an estimate by the engine. */
  readonly engine: Readonly<Record<string, number>>;
  /** The data of all databases in tables and in logs. */
  readonly diskBytes?: number;
  /** The flushes that this node can undo. */
  readonly keptFlushes?: KeptFlushStats;
  /** Requests, repairs, hints, exchanges: flat counters, for INFO and later metrics. */
  readonly counters: Readonly<Record<string, number>>;
  readonly hintsPending: Readonly<Record<string, number>>;
  /** What this node has fetched in the bootstrap that is under way. */
  readonly transfer?: TransferProgress | undefined;
  /** True if clients have lately held this node's part of a planned transfer back. */
  readonly isGivingWay?: boolean;
  /** The members that requests avoid because they are slow, and for how many milliseconds they have been. */
  readonly slowMembers?: Readonly<Record<string, number>>;
  /** Where the main thread's time has gone. */
  readonly groups?: readonly GroupTotals[];
  /** The consistent databases. */
  readonly consistent?: readonly DatabaseStatus[];
  /** The other data centres; empty if there are none. */
  readonly datacenters: readonly RemoteDatacenter[];
}

/** A write of a client, and how many owners should hold it. */
export interface CopiesRequest {
  readonly key: Uint8Array;
  /** Encoded version vector: the outcome's. */
  readonly context: Uint8Array;
  readonly durability: Durability;
  readonly consistency: Consistency;
  /** Whether these copies are enough. */
  readonly isEnough: (copies: Copies) => boolean;
  readonly timeoutMs: number;
}

export interface Copies {
  readonly nodes: number;
  /** True when this node holds the write too. */
  readonly here: boolean;
}

export interface KeysHeld {
  readonly keys: number;
  /** How many of the keys will expire. */
  readonly expiring: number;
  /** Slots that this node owns. */
  readonly slots: number;
  /** The counted fraction of a version 0.1 directory's keys. Below 1, the numbers are estimates. */
  readonly progress: number;
}

export interface NodeServices extends Omit<Messaging, 'broker'> {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly scheduler: Scheduler;
  /** @deprecated Use `scheduler`. */
  readonly budget: Scheduler;
  readonly memory: MemoryAccount;
  /** The password of clients, and protected mode. */
  readonly access: Access;
  /** What the clients of this node ask for most. */
  readonly hot: HotKeys;
  readonly denials: DenialLog;
  readonly commandStats: CommandStats;
  readonly caches: Caches;
  /** The databases that have a size limit or an eviction policy. */
  cacheStatuses(): readonly CacheStatus[];
  /** The checkpoints that backups are reading. */
  readonly checkpoints: Checkpoints;
  readonly bulkLoads: BulkLoads;
  readonly throttle: TransferThrottle;
  /** The bodies of the Lua scripts that the cluster knows. */
  readonly scripts: SharedScripts;
  readonly lua: Interpreter;
  readonly consistent: ConsistentDatabases;
  /** The database in which all keys are: that of SELECT, 0 to 15. */
  readonly database: number;
  /** @deprecated Never set: causal guarantees belong to a connection. */
  readonly isCausal?: boolean;
  /** The time that deadlines go by, milliseconds since 1970: most members' clocks agree on it (peers/agreed-clock.ts). */
  nowMs(): number;
  /** @deprecated Use `nowMs`. */
  hybridNowMs(): number;
  /** The time from which a time to live counts: now, or later where it is in doubt. */
  livesFromMs(): number;
  /** A mark in time, later than all that this node has seen. */
  mark(): HybridTime;
  /** Whether all writes before the mark are on all owners. Deletes among them may be forgotten by now. */
  isStable(mark: HybridTime): boolean;
  /** No member has collected a tombstone that was written after this time, in milliseconds since 1970. */
  collectedUntilMs(): number;
  /** Whether most members' clocks have agreed on the time. If not, this node may be using a wrong clock. */
  isTimeAgreed(): boolean;
  ring(): Ring;
  readonly versions: Pick<MemberVersions, 'lowest' | 'refusalOf'>;
  /** Nodes that ask to be taken in. */
  readonly applicants: Applicants;
  /**
   * Replaces the ring with the result of `make`, at all members; a majority must agree. Calls `done` once this node
   * uses the new ring, or with the reason for the failure.
   */
  changeRing(make: (ring: Ring) => Ring, done: (error?: Error) => void): void;
  /**
   * Removes the unreachable members when the rest cannot agree on that. `done` gets the plan, or the reason against it.
   * If `isMeant` is false, this is a dry run.
   */
  forceRing(isMeant: boolean, done: (plan: ForcedPlan | Error) => void): void;
  /** Members for which the change under way waits. */
  ringWaitsFor(): readonly string[];
  /** Whether this node still has replicas of slots that it no longer owns. */
  holdsFormerSlots(): boolean;
  members(): readonly MemberView[];
  /** True when this node has a connection to the member now. */
  reachable(id: string): boolean;
  /** Why that node and this one do not talk to each other; undefined when neither has refused. */
  refusal(id: string): string | undefined;
  /** How far the node's wall clock is ahead of the agreed time; undefined while the node cannot be asked. */
  clockAheadMs(id: string): number | undefined;
  stats(): NodeStats;
  /**
   * The settings of the key's keyspace with overrides; an error text (Redis style, without prefix) if they are invalid.
   * Without a key, uses the default keyspace.
   */
  consistency(overrides: ConsistencyOverrides, key?: Uint8Array): Consistency | string;
  /** Returns the same object until the settings change. Without a key: the default keyspace. */
  keyspaceOf(key?: Uint8Array): Keyspace;
  keyspaces(): KeyspaceTable;
  readonly keyspaceSync: Pick<KeyspaceSpread, 'catchUp' | 'hasHeardMajority' | 'isCaughtUpWith'>;
  /** Changes what is set for keyspaces, here and at all members that can be reached. */
  changeKeyspaces(change: TableChange, done: SpreadDone): void;
  /** Coordinated read; the outcome's record is encoded (record-codec.ts). */
  read(key: Uint8Array, consistency: Consistency, done: (outcome: ReadOutcome) => void, options?: RequestOptions): void;
  write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
    options?: RequestOptions,
  ): void;
  /** A page of keys of the whole cluster, as R owners of them hold it. */
  scan(request: ScanRequest, done: (outcome: ScanOutcome) => void): void;
  /** @deprecated Use `scan`. A page of the records that this node holds; undefined if they cannot be read. */
  scanLocal(range: Omit<ScanRange, 'database' | 'generation'>): ScanPage | undefined;
  /** The number of the database's keys that this node holds. The count is maintained, so it is cheap to call. */
  keysHeld(): KeysHeld;
  /** Keys of the database in the whole cluster, as the first owner of each slot counts them. */
  countKeys(done: (outcome: KeyCountOutcome) => void): void;
  /** How many owners hold the write, and whether this node is one. */
  countCopies(copies: CopiesRequest, done: (copies: Copies) => void): void;
  /** Nothing more is noted in the trace. Whoever gave one to a request must call this. */
  endTrace(trace: Trace): void;
  /** The key that seals context tokens. It is the same at every node of the cluster. */
  contextKey(): Uint8Array;
  /** The record in this node's own store, encoded: no peer, no repair, no hints. `null`: there is none, and this copy is being rebuilt. */
  readLocal(key: Uint8Array): Uint8Array | undefined | null;
  /** The same node's services, for the keys of another database. */
  inDatabase(database: number): NodeServices;
  /** The database's generation as this node knows it. It rises with each flush, and includes the layout. */
  generation(): number;
  /** Databases in which this node keeps, or has kept, anything. Ascending. */
  databases(): readonly number[];
  /** Empties the databases, at all members or (as far as can be known) at none. Without `layout`, each keeps its own. */
  flush(
    databases: readonly number[],
    done: (outcome: FlushOutcome) => void,
    layout?: DatabaseLayout,
    shards?: number,
  ): void;
}

/** The requests on one key. */
export type KeyRequests = Pick<NodeServices, 'read' | 'write'> & {
  /** Set if writes go on after the client has disconnected. */
  readonly outlivesClient?: boolean;
};
