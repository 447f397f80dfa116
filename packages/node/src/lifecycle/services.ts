/**
 * Builds the services through which commands access a running node: those of each database, and the administrative
 * interfaces that only some commands are granted.
 */
import { type Consistency, DATABASES, type Keyspace, wallMsOf } from '@kvd/replication';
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
import type { Placement } from '../cluster/placement.ts';
import type { Grants, NodeStatus } from '../commands/grants.ts';
import { ConsistentDatabase } from '../consistent/commands/consistent-database.ts';
import type { KeyspaceSettings } from '../database/collaborators.ts';
import type { DatabaseServices, ExecutorServices } from '../database/database.ts';
import { type CacheParts, NodeCaches } from '../database/eviction/node-caches.ts';
import type { NodeStats } from '../database/node-stats.ts';
import { CommandStats } from '../stats/command-stats.ts';
import { DenialLog } from '../stats/denial-log.ts';
import { HotKeys } from '../stats/hot-keys.ts';
import type { NodeMachines, NodeServices } from './node-context.ts';
import type { NodeParts } from './node-parts.ts';

export function buildServices(parts: NodeParts, machines: NodeMachines, stats: () => NodeStats): NodeServices {
  const { config, runtime, scheduler, memory, caches, lua, commandTable, closers, keyspaces, placement } = parts;
  const { scriptBridge, scripts, subscriptions, events, tracking, waitingClients, broker } = machines.messaging;
  const grants = grantsOf(parts, machines, { stats, cacheStatuses: () => nodeCaches.statuses() });
  const ofNode = {
    ...{ config, runtime, scheduler, memory, caches, lua, commandTable, scripts, subscriptions, tracking },
    ...keyspaceSettingsOf(parts, machines),
    hot: new HotKeys(() => runtime.clock.monotonicMs()),
    nowMs: () => parts.replica.nowMs(),
    livesFromMs: () => parts.clock.livesFromMs(),
    ring: () => placement.ring,
    versions: parts.versions,
    databases: () =>
      [...new Set([...parts.databases.list, ...parts.consistent.numbers])]
        .filter((database) => database < DATABASES)
        .sort((a, b) => a - b),
  };
  const all: DatabaseServices[] = [];
  const inDatabase = (database: number): DatabaseServices => all[database] ?? build(database);
  const build = (database: number): DatabaseServices => {
    const place = { database, generation: () => keyspaces.generationOf(database) };
    const entry = new Entry({ ...ofNode, ...place }, machines.quorum, (cache, send) => nodeCaches.delays(cache, send));
    const cluster = { ...place, config, waitingClients, executorServices, ...grants.membership, ...grants.time };
    const kinds = {
      alwaysWritable: new AlwaysWritableDatabase(cluster, entry),
      consistent: new ConsistentDatabase(parts.consistent, database, grants.backups.checkpoints),
    };
    return (all[database] = { ...ofNode, ...place, kinds, inDatabase });
  };
  const { commandStats, denials } = grants.observers;
  const ofExecutor = { events, scriptBridge, waitingClients, commandStats, denials, closers };
  const atExecutor: ExecutorServices[] = [];
  const executorServices = (database: number): ExecutorServices =>
    (atExecutor[database] ??= { ...inDatabase(database), ...ofExecutor });
  const newEvictor: CacheParts['newEvictor'] = (cache, needs) =>
    new Evictor(cache, inDatabase(cache.database), { ...parts, ...needs });
  const nodeCaches: NodeCaches = new NodeCaches({ ...parts, newEvictor }, broker, inDatabase(0));
  const unrestricted = Object.assign({}, ...Object.values(grants), executorServices(0));
  return { services: inDatabase(0), executorServices, grants, unrestricted, nodeCaches };
}

function limitsOf({ near, datacenter }: Placement): ConsistencyLimits {
  return { owners: near.copies, members: near.members.length, datacenter };
}

function keyspaceSettingsOf({ config, keyspaces, placement }: NodeParts, { cluster }: NodeMachines): KeyspaceSettings {
  const configured = config.consistency as Consistency;
  const keyspaceOf = (key?: Uint8Array): Keyspace =>
    key === undefined ? keyspaces.table.default : keyspaces.table.settingsOf(key);
  return {
    keyspaceOf,
    keyspaces: () => keyspaces.table,
    keyspaceSync: cluster.keyspaces,
    consistency: (overrides, key) => {
      const inherited = inheritedBy(configured, keyspaceOf(key).settings, placement.datacenter);
      return consistencyOver(inherited, overrides, { ...limitsOf(placement), copies: placement.copiesMin });
    },
  };
}

function grantsOf(
  parts: NodeParts,
  { cluster, messaging }: NodeMachines,
  status: Pick<NodeStatus, 'cacheStatuses' | 'stats'>,
): Grants {
  const { config, access, applicants, clock, placement, stable, versions } = parts;
  const { events, reports, scriptBridge, waitingClients } = messaging;
  const configured = config.consistency as Consistency;
  return {
    membership: {
      versions,
      ring: () => placement.ring,
      members: () =>
        cluster.membership.members().map((each) => ({ ...each, health: cluster.status.healthOf(each.id) })),
      refusal: (id) => parts.transport.refusal(id),
      clockAheadMs: (id) => (cluster.status.reachable(id) ? clock.aheadMs(id) : undefined),
      reachable: (id) => id === config.id || cluster.status.reachable(id),
    },
    time: {
      mark: () => parts.hybridNow(),
      isStable: (mark) => mark < stable.now,
      collectedUntilMs: () => wallMsOf(stable.said),
      isTimeAgreed: () => clock.isAgreed,
    },
    ringControl: {
      applicants,
      changeRing: (make, done) => cluster.ringAdmin.change(make, done),
      forceRing: (isMeant, done) => cluster.ringAdmin.force(isMeant, done),
      ringWaitsFor: () => cluster.changes.waitsFor,
    },
    settingChanges: {
      changeKeyspaces: (change, done) =>
        cluster.orderedChanges.change(
          (table, stamp) => checkedTable(change(table, stamp), table, { configured, ...limitsOf(placement) }),
          done,
        ),
    },
    flushing: {
      closedDatabases: cluster.closedDatabases,
      flush: (request, done) => flush(cluster.keyspaces, { ...request, timeoutMs: configured.timeoutMs }, done),
    },
    status: { ...status, reports, blockedClients: () => waitingClients.size + parts.consistent.blockedClients },
    backups: {
      checkpoints: new Checkpoints(parts, config.dataDirectory),
      holdsFormerSlots: () => parts.copies.leaving > 0,
    },
    security: { access, protection: cluster.protection, obstacle: () => parts.clusterState.obstacle },
    observers: { events, scriptBridge, commandStats: new CommandStats(), denials: new DenialLog() },
  };
}
