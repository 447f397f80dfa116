/**
 * Defines the views of the node: interfaces through which administrative commands reach beyond their database.
 * command-table.ts grants each family of commands the views that it needs, and other commands cannot reach them. Each
 * callback of a view is called exactly once, possibly synchronously.
 */
import type { Ring } from '@kvd/ring';
import type { Checkpoints } from '../backup/checkpoints.ts';
import type { Applicants } from '../cluster/applicants.ts';
import type { ForcedPlan } from '../cluster/consensus/forced-ring.ts';
import type { ClosedDatabases } from '../cluster/databases/closed-databases.ts';
import type { FlushOutcome, FlushRequest } from '../cluster/databases/flush.ts';
import type { ChangeOutcome } from '../cluster/keyspaces/ordered-changes.ts';
import type { TableChange } from '../cluster/keyspaces/registry.ts';
import type { Protection } from '../cluster/protection.ts';
import type { ClusterTime, Membership } from '../database/collaborators.ts';
import { type CommandSpec, type DatabaseServices, derivedCall, type ExecutorServices } from '../database/database.ts';
import type { CacheStatus } from '../database/eviction/cache-reports.ts';
import type { NodeStats } from '../database/node-stats.ts';
import type { Messaging } from '../messaging/node-messaging.ts';
import type { Access } from '../settings/access.ts';

export interface RingControl {
  /** The nodes that have asked to join. */
  readonly applicants: Applicants;
  /**
   * Replaces the ring with the result of `make`, if a majority agrees. `done` is called once this node uses the new
   * ring, or with the reason for the failure.
   */
  changeRing(make: (ring: Ring) => Ring, done: (error?: Error) => void): void;
  /**
   * Removes the unreachable members from the ring, without requiring a majority to agree. `done` gets the plan, or the
   * reason for the refusal. If `isMeant` is false, this is a dry run.
   */
  forceRing(isMeant: boolean, done: (plan: ForcedPlan | Error) => void): void;
  /** The members that the running ring change waits for. */
  ringWaitsFor(): readonly string[];
}

export interface SettingChanges {
  /** Changes the keyspace table at a majority of the members, after all changes that have succeeded before. */
  changeKeyspaces(change: TableChange, done: (outcome: ChangeOutcome) => void): void;
}

export interface Flushing {
  /** Empties the databases at all members, or at none. Without `layout`, each database keeps its own. */
  flush(request: Omit<FlushRequest, 'timeoutMs'>, done: (outcome: FlushOutcome) => void): void;
  readonly closedDatabases: Pick<ClosedDatabases, 'close' | 'open'>;
}

export interface NodeStatus {
  stats(): NodeStats;
  /** Fetches the statistics of other members. */
  readonly reports: Messaging['reports'];
  /** The databases that have a size limit or an eviction policy. */
  cacheStatuses(): readonly CacheStatus[];
  /** The number of this node's clients that wait in a blocking command. */
  blockedClients(): number;
}

export interface Backups {
  readonly checkpoints: Checkpoints;
  /** Whether this node still has replicas of slots that it no longer owns. */
  holdsFormerSlots(): boolean;
}

export interface Security {
  /** The default user's password, and protected mode. */
  readonly access: Access;
  readonly protection: Pick<Protection, 'publish' | 'refusalOf'>;
  /** Why this node's data and users cannot be trusted yet. Undefined once they can. */
  obstacle(): string | undefined;
}

/** Keyspace events, MONITOR for scripts, command statistics and the ACL log. */
export type Observers = Pick<ExecutorServices, 'commandStats' | 'denials' | 'events' | 'scriptBridge'>;

export interface Grants {
  readonly membership: Membership;
  readonly time: ClusterTime;
  readonly ringControl: RingControl;
  readonly settingChanges: SettingChanges;
  readonly flushing: Flushing;
  readonly status: NodeStatus;
  readonly backups: Backups;
  readonly security: Security;
  readonly observers: Observers;
}

/** The views with these names, as one type. */
type Views<Name extends keyof Grants> = { [Each in Name]: (view: Grants[Each]) => void }[Name] extends (
  view: infer All,
) => void
  ? All
  : never;

/** The services of a command that was granted these views. */
export type Granted<Name extends keyof Grants> = DatabaseServices & Views<Name>;

/** The services of the database with the named views added. */
export function withViews<Name extends keyof Grants>(
  services: DatabaseServices,
  grants: Grants,
  names: readonly Name[],
): Granted<Name> {
  return Object.assign({}, ...names.map((name) => grants[name]), services);
}

/**
 * Returns a copy of the spec whose handlers get the named views in their services. `grants` is not called until the
 * command runs.
 */
export function withGrants<Name extends keyof Grants>(
  spec: CommandSpec<Granted<NoInfer<Name>>>,
  grants: () => Grants,
  names: readonly Name[],
): CommandSpec {
  const { handler, subcommands, ...traits } = spec;
  return {
    ...traits,
    ...(subcommands && { subcommands: subcommands.map((each) => withGrants(each, grants, names)) }),
    handler:
      handler && ((call) => handler({ ...derivedCall(call, {}), services: withViews(call.services, grants(), names) })),
  };
}
