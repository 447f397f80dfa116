/**
 * What commands may ask of the node, whatever the kind of their database. Everything answers by callback, possibly within the call; each callback is
 * called exactly once.
 */
import type { Interpreter } from '@kvd/redis';
import type { Consistency, HybridTime, Keyspace, KeyspaceTable, MemberView } from '@kvd/replication';
import type { TransferThrottle } from '@kvd/replication/internal';
import type { Ring } from '@kvd/ring';
import type { Checkpoints } from '../backup/checkpoints.ts';
import type { Applicants } from '../cluster/applicants.ts';
import type { ForcedPlan } from '../cluster/consensus/forced-ring.ts';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import type { LayoutName } from '../cluster/databases/database-layout.ts';
import type { ClosedDatabases, Closers } from '../cluster/databases/closed-databases.ts';
import type { ChangeOutcome } from '../cluster/keyspaces/ordered-changes.ts';
import type { Protection } from '../cluster/protection.ts';
import type { FlushOutcome } from '../cluster/databases/flush.ts';
import type { TableChange } from '../cluster/keyspaces/registry.ts';
import type { KeyspaceSpread } from '../cluster/keyspaces/spread.ts';
import type { Messaging } from '../messaging/node-messaging.ts';
import type { MemberVersions } from '../peers/member-versions.ts';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Access } from '../settings/access.ts';
import type { NodeConfig } from '../settings/config.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import type { DenialLog } from '../stats/denial-log.ts';
import type { HotKeys } from '../stats/hot-keys.ts';
import type { Caches } from './eviction/cache.ts';
import type { CacheStatus } from './eviction/cache-reports.ts';
import type { NodeStats } from './node-stats.ts';

type Messages = 'reports' | 'scriptBridge' | 'scripts' | 'subscriptions' | 'events' | 'tracking' | 'waitingClients';

export interface ClusterServices extends Pick<Messaging, Messages> {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly scheduler: Scheduler;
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
  readonly throttle: TransferThrottle;
  readonly lua: Interpreter;
  /** The database in which all keys are: that of SELECT, 0 to 15. */
  readonly database: number;
  /** The time that deadlines go by, milliseconds since 1970: most members' clocks agree on it (peers/agreed-clock.ts). */
  nowMs(): number;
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
  readonly versions: Pick<MemberVersions, 'hasMemberBelow' | 'lowest' | 'refusalOf'>;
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
  /** The clients of this node that wait in a blocking command. */
  blockedClients(): number;
  /**
   * The settings of the key's keyspace with overrides; an error text (Redis style, without prefix) if they are invalid.
   * Without a key, uses the default keyspace.
   */
  consistency(overrides: ConsistencyOverrides, key?: Uint8Array): Consistency | string;
  /** Returns the same object until the settings change. Without a key: the default keyspace. */
  keyspaceOf(key?: Uint8Array): Keyspace;
  keyspaces(): KeyspaceTable;
  readonly keyspaceSync: Pick<KeyspaceSpread, 'catchUp' | 'hasHeardMajority' | 'isCaughtUpWith'>;
  /** Changes the keyspace table at a majority of the members, after all changes that have succeeded before. */
  changeKeyspaces(change: TableChange, done: (outcome: ChangeOutcome) => void): void;
  readonly closedDatabases: Pick<ClosedDatabases, 'close' | 'open'>;
  readonly closers: Closers;
  /** Why this node's data and users cannot be trusted yet, if they cannot. */
  obstacle(): string | undefined;
  readonly protection: Pick<Protection, 'publish' | 'refusalOf'>;
  /** The database's generation as this node knows it. It rises with each flush, and includes the layout. */
  generation(): number;
  /** Databases in which this node keeps, or has kept, anything. Ascending. */
  databases(): readonly number[];
  /** Empties the databases, at all members or (as far as can be known) at none. Without `layout`, each keeps its own. */
  flush(
    databases: readonly number[],
    done: (outcome: FlushOutcome) => void,
    layout?: LayoutName,
    shards?: number,
  ): void;
}

/** Whether the member is this node, or connected to it. */
export function isReachable(services: ClusterServices, id: string): boolean {
  return id === services.config.id || services.reachable(id);
}

/** The number of slots that this node owns. */
export function slotsOwnedBy(services: ClusterServices): number {
  const runs = services
    .ring()
    .runs()
    .filter(({ row }) => row.includes(services.config.id));
  return runs.reduce((sum, { from, to }) => sum + to - from + 1, 0);
}
