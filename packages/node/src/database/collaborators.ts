/**
 * Small interfaces to the node, one for each subject. Each component declares the interfaces that it needs, and
 * lifecycle/services.ts implements them. commands/grants.ts has the interfaces that only administrative commands get.
 */
import type { Consistency, HybridTime, Keyspace, KeyspaceTable, MemberView } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import type { KeyspaceSpread } from '../cluster/keyspaces/spread.ts';
import type { MemberVersions } from '../peers/member-versions.ts';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { NodeConfig } from '../settings/config.ts';

export interface NodeResources {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly scheduler: Scheduler;
  readonly memory: MemoryAccount;
}

/** This node's copy of the keyspace table, which also holds users, functions and the settings of databases. */
export interface KeyspaceSettings {
  keyspaces(): KeyspaceTable;
  /**
   * Returns the key's keyspace, or the default keyspace if no key is given. The result is the same object until the
   * settings change.
   */
  keyspaceOf(key?: Uint8Array): Keyspace;
  /**
   * Returns the consistency settings of the key's keyspace with the overrides applied. If the overrides are invalid,
   * returns an error message without an error code.
   */
  consistency(overrides: ConsistencyOverrides, key?: Uint8Array): Consistency | string;
  readonly keyspaceSync: Pick<KeyspaceSpread, 'catchUp' | 'hasHeardMajority' | 'isCaughtUpWith'>;
}

/** The members of the cluster, as this node sees them. */
export interface Membership {
  ring(): Ring;
  members(): readonly MemberView[];
  /** Whether the member is this node, or this node has a connection to it. */
  reachable(id: string): boolean;
  readonly versions: Pick<MemberVersions, 'hasMemberBelow' | 'lowest' | 'refusalOf'>;
  /** Why the handshake with that node was rejected. Undefined if it was not. */
  refusal(id: string): string | undefined;
  /** How far that node's wall clock is ahead of the agreed time. Undefined while the node is unreachable. */
  clockAheadMs(id: string): number | undefined;
}

/** The time that the members agree on. Wall times are in milliseconds since 1970. */
export interface ClusterTime {
  /** Returns a hybrid time that is later than every time that this node has seen. */
  mark(): HybridTime;
  /**
   * Whether all writes before the given time are on all owners. If so, the tombstones from before that time may have
   * been collected.
   */
  isStable(mark: HybridTime): boolean;
  /**
   * Returns the limit of tombstone collection: no member has collected a tombstone that was written after this time.
   */
  collectedUntilMs(): number;
  /** Whether most members' clocks agree. If not, this node may be using a wrong clock. */
  isTimeAgreed(): boolean;
}

/** The number of slots that the member owns. */
export function slotsOwnedBy(ring: Ring, member: string): number {
  const runs = ring.runs().filter(({ row }) => row.includes(member));
  return runs.reduce((sum, { from, to }) => sum + to - from + 1, 0);
}
