/** The state that is shared by the code that starts and stops a node, and the node's health as derived from it. */
import type { Engine, EngineStats } from '@kvd/lsm';
import type { QuorumDriver } from '../always-writable/driver/quorum-driver.ts';
import type { CorruptionRepair } from '../always-writable/maintenance/scrub/corruption-repair.ts';
import type { RespServer } from '../clients/server.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { NOT_REBUILT, type RebuildWatch, UNPROTECTED, warmUpHealth } from '../cluster/replicas/rebuild-progress.ts';
import type { ReplicaStates } from '../cluster/replicas/replica-states.ts';
import type { Granted, Grants } from '../commands/grants.ts';
import type { ConsistentDatabases } from '../consistent/databases.ts';
import type { DatabaseServices, ExecutorServices } from '../database/database.ts';
import type { NodeCaches } from '../database/eviction/node-caches.ts';
import { NodeError } from '../errors.ts';
import type { Messaging } from '../messaging/node-messaging.ts';
import type { Transport } from '../peers/transport.ts';
import type { CacheBudget } from '../resources/cache-budget.ts';
import type { DiskShares } from '../resources/disk-shares.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { NodeConfig } from '../settings/config.ts';
import type { NodeParts } from './node-parts.ts';

const POLL_MS = 5;

/**
 * The parts of the node that have been built so far. A restart within the process replaces the parts one by one, so
 * read a field at each use instead of keeping its value.
 */
export interface Running {
  engine?: Engine;
  diskShares?: DiskShares;
  cacheBudget?: CacheBudget;
  parts?: NodeParts;
  cluster?: Cluster;
  quorum?: QuorumDriver;
  transport?: Transport;
  consistent?: ConsistentDatabases;
  server?: RespServer;
  services?: NodeServices;
  copies?: ReplicaStates;
  clusterState?: ClusterState;
  rebuildWatch?: RebuildWatch;
  corruptionRepair?: CorruptionRepair;
  warmUp?: { readonly secondsLeft: number | undefined };
  /** The background jobs that run outside the driver. */
  jobs: readonly { stop(): void }[];
  /** Why the engine takes no more writes. */
  failure?: Error;
}

/** The services through which commands access the node. services.ts builds them. */
export interface NodeServices {
  /** The services of database 0. */
  readonly services: DatabaseServices;
  readonly executorServices: (database: number) => ExecutorServices;
  readonly grants: Grants;
  /** The services of database 0 with all administrative interfaces, for the node's own metrics and health. */
  readonly unrestricted: ExecutorServices & Granted<keyof Grants>;
  /** The job that enforces the size limits of all databases. */
  readonly nodeCaches: NodeCaches;
}

/** The state machines of a node, which share one driver. */
export interface NodeMachines {
  readonly cluster: Cluster;
  readonly messaging: Messaging;
  readonly quorum: QuorumDriver;
}

export interface NodeContext {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly running: Running;
  readonly isStarting: () => boolean;
  /** True while other members know a later incarnation of this node than the one it runs with. */
  readonly isOutgrown: () => boolean;
}

/**
 * The context of each `KvdNode`. It is not a property of `KvdNode`, because that would make it part of the public API.
 */
export const NODE_CONTEXTS = new WeakMap<object, NodeContext>();

export function pause({ runtime }: NodeContext, ms: number): Promise<void> {
  return new Promise((resolve) => void runtime.timers.set(ms, resolve));
}

/** Polls while `isWaiting` holds, for at most `timeoutMs`. Resolves to false after a timeout. */
export async function waitWhile(node: NodeContext, timeoutMs: number, isWaiting: () => boolean): Promise<boolean> {
  const { clock } = node.runtime;
  const untilMs = clock.monotonicMs() + timeoutMs;
  while (isWaiting()) {
    if (clock.monotonicMs() >= untilMs) return false;
    await pause(node, POLL_MS);
  }
  return true;
}

/** Throws NODE_STOPPED if the node is no longer starting, so that a stop aborts the start. */
export function throwIfStopped(node: NodeContext): void {
  if (!node.isStarting()) throw new NodeError('NODE_STOPPED', 'the node was stopped while it started');
}

/** Returns the current health, and passes it to the membership protocol. */
export function reportHealth(running: Running): string {
  const { cluster, engine, clusterState, rebuildWatch, corruptionRepair, warmUp, failure } = running;
  if (cluster === undefined) return 'OK';
  const ofCopies = clusterState?.isWaiting ? NOT_REBUILT : rebuildWatch?.health(corruptionRepair?.healing);
  const warming = warmUpHealth(warmUp?.secondsLeft);
  // Report a warm-up in preference to the comparison of replicas after a crash, because the warm-up usually lasts
  // longer. Both make it unsafe to stop another node.
  const ofData = (ofCopies === 'COMPARING' ? warming : undefined) ?? ofCopies ?? corruptionRepair?.health() ?? warming;
  const ofClients = cluster.protection.refusalOf(false) === undefined ? undefined : UNPROTECTED;
  const health = failure === undefined ? healthOf(engine?.stats(), ofData ?? ofClients) : 'FAILED';
  cluster.membership.setHealth(health);
  return health;
}

/**
 * Returns the most serious of the engine's and the data's health states. A rebuild of replicas ranks first, because it
 * is dangerous to stop another node during one.
 */
function healthOf(engine: EngineStats | undefined, ofData: string | undefined): string {
  if (ofData?.startsWith('FILLING')) return ofData;
  // Check for a full disk first. It also makes the engine's background work fail, which would be reported as DEGRADED.
  if (engine?.state === 'full' || engine?.space.isLow) return 'READ_ONLY';
  return engine?.degraded === undefined ? (ofData ?? 'OK') : 'DEGRADED';
}
