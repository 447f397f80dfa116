/** Builds what commands see of a running node: its services, once for each database. */
import { type Consistency, type Keyspace, wallMsOf } from '@kvd/replication';
import { AlwaysWritableDatabase } from '../always-writable/commands/always-writable-database.ts';
import { Entry } from '../always-writable/driver/entry.ts';
import { Evictor } from '../always-writable/eviction/evictor.ts';
import { Checkpoints } from '../backup/checkpoints.ts';
import {
  type ConsistencyLimits,
  checkedTable,
  consistencyOver,
  inheritedBy,
} from '../cluster/keyspaces/consistency.ts';
import { flush } from '../cluster/databases/flush.ts';
import { ConsistentDatabase } from '../consistent/commands/consistent-database.ts';
import type { ClusterServices } from '../database/cluster-services.ts';
import type { NodeServices } from '../database/database.ts';
import { type CacheParts, NodeCaches } from '../database/eviction/node-caches.ts';
import type { NodeStats } from '../database/node-stats.ts';
import { CommandStats } from '../stats/command-stats.ts';
import { DenialLog } from '../stats/denial-log.ts';
import { HotKeys } from '../stats/hot-keys.ts';
import type { NodeMachines } from './node-context.ts';
import type { NodeParts } from './node-parts.ts';

/** The services of database 0, and the job that follows the size limits of all databases. */
export function buildServices(
  parts: NodeParts,
  { cluster, messaging, quorum }: NodeMachines,
  stats: () => NodeStats,
): { readonly services: NodeServices; readonly nodeCaches: NodeCaches } {
  const { config, runtime, scheduler, memory, access, applicants, caches, throttle, lua, versions } = parts;
  const { reports, scriptBridge, scripts, subscriptions, events, tracking, waitingClients } = messaging;
  const { clock, keyspaces, placement, stable } = parts;
  const configured = config.consistency as Consistency;
  const limits = (): ConsistencyLimits => {
    const { near, datacenter } = placement;
    return { owners: near.copies, members: near.members.length, datacenter };
  };
  const keyspaceOf = (key?: Uint8Array): Keyspace =>
    key === undefined ? keyspaces.table.default : keyspaces.table.settingsOf(key);
  const ofNode: Omit<ClusterServices, 'database' | 'generation'> = {
    ...{ config, runtime, scheduler, memory, access, applicants, caches, throttle, lua, versions, stats, keyspaceOf },
    ...{ reports, scriptBridge, scripts, subscriptions, events, tracking, waitingClients },
    hot: new HotKeys(() => runtime.clock.monotonicMs()),
    denials: new DenialLog(),
    commandStats: new CommandStats(),
    checkpoints: new Checkpoints(parts, config.dataDirectory),
    keyspaceSync: cluster.keyspaces,
    closedDatabases: cluster.closedDatabases,
    closers: parts.closers,
    obstacle: () => parts.clusterState.obstacle,
    protection: cluster.protection,
    cacheStatuses: () => nodeCaches.statuses(),
    nowMs: () => parts.replica.nowMs(),
    livesFromMs: () => clock.livesFromMs(),
    mark: () => parts.hybridNow(),
    isStable: (mark) => mark < stable.now,
    collectedUntilMs: () => wallMsOf(stable.said),
    isTimeAgreed: () => clock.isAgreed,
    ring: () => placement.ring,
    changeRing: (make, done) => cluster.ringAdmin.change(make, done),
    forceRing: (isMeant, done) => cluster.ringAdmin.force(isMeant, done),
    ringWaitsFor: () => cluster.changes.waitsFor,
    holdsFormerSlots: () => parts.copies.leaving > 0,
    members: () => cluster.membership.members().map((each) => ({ ...each, health: cluster.status.healthOf(each.id) })),
    reachable: (id) => cluster.status.reachable(id),
    refusal: (id) => parts.transport.refusal(id),
    clockAheadMs: (id) => (cluster.status.reachable(id) ? clock.aheadMs(id) : undefined),
    blockedClients: () => waitingClients.size + parts.consistent.blockedClients,
    consistency: (overrides, key) => {
      const inherited = inheritedBy(configured, keyspaceOf(key).settings, placement.datacenter);
      return consistencyOver(inherited, overrides, { ...limits(), copies: placement.copiesMin });
    },
    keyspaces: () => keyspaces.table,
    changeKeyspaces: (change, done) =>
      cluster.orderedChanges.change(
        (table, stamp) => checkedTable(change(table, stamp), table, { configured, ...limits() }),
        done,
      ),
    databases: () => [...new Set([...parts.databases.list, ...parts.consistent.numbers])].sort((a, b) => a - b),
    flush: (databases, done, layout, shards) =>
      flush(cluster.keyspaces, { databases, timeoutMs: configured.timeoutMs, layout, shards }, done),
  };
  const all: NodeServices[] = [];
  const inDatabase = (database: number): NodeServices => all[database] ?? build(database);
  const build = (database: number): NodeServices => {
    const own: ClusterServices = { ...ofNode, database, generation: () => keyspaces.generationOf(database) };
    const entry = new Entry(own, quorum, (cache, send) => nodeCaches.delays(cache, send));
    const alwaysWritable = new AlwaysWritableDatabase(own, entry);
    const kinds = { alwaysWritable, consistent: new ConsistentDatabase(parts.consistent, database) };
    return (all[database] = Object.assign(own, { kinds, inDatabase }));
  };
  const newEvictor: CacheParts['newEvictor'] = (cache, needs) =>
    new Evictor(cache, inDatabase(cache.database), { ...parts, ...needs });
  const nodeCaches: NodeCaches = new NodeCaches({ ...parts, newEvictor }, messaging.broker, inDatabase(0));
  return { services: inDatabase(0), nodeCaches };
}
