/** The statistics of a node as flat numbers, for INFO, kvctl and metrics. */
import type { EngineStats } from '@kvd/lsm';
import type { NodeStats } from '../database/node-stats.ts';
import { type NodeMachines, type Running, reportHealth } from './node-context.ts';
import type { NodeParts } from './node-parts.ts';

export function nodeStats(parts: NodeParts, all: NodeMachines, running: Running, startedMs: number): NodeStats {
  const [{ cluster, messaging }, { machines }] = [all, all.quorum];
  const uptimeMs = cluster.driver.now() - startedMs;
  const health = reportHealth(running);
  const stats = parts.engine.stats();
  const tableBytes = tableBytesOf(stats);
  const replicas = parts.consistent.engineStats;
  const hintsPending: Record<string, number> = {};
  for (const target of parts.store.hintTargets()) hintsPending[target] = parts.hints.slotsOf(target);
  return {
    uptimeMs,
    incarnation: parts.incarnation,
    clusterId: parts.clusterId.toString('hex'),
    generation: parts.forced.identity.generation,
    health,
    copies: parts.copies.progress,
    diskBytes: [stats, ...replicas].reduce((sum, each) => sum + diskBytesOf(each), 0),
    engine: {
      ...{ ...numbersOf(stats), tableBytes, ...nested('blobs', stats.blobs) },
      ...{ ...nested('log', stats.log), ...nested('background', stats.background), ...nested('space', stats.space) },
    },
    counters: {
      ...prefixed('write', machines.writes.counters),
      ...prefixed('decisions', machines.decisions.counters),
      ...prefixed('read', machines.reads.counters),
      ...prefixed('router', machines.router.counters),
      ...(parts.placement.datacenter !== undefined && prefixed('remote', machines.across.writes.counters)),
      ...prefixed('replica', parts.replica.counters),
      ...prefixed('damaged', running.corruptionRepair?.counters ?? {}),
      ...prefixed('lww', parts.rules.counters),
      ...prefixed('keyspaces', cluster.keyspaces.counters),
      ...prefixed('swept', {
        ...parts.sweeper.counters,
        databasesPending: parts.sweeper.pending + parts.lateWrites.pending,
      }),
      ...prefixed('expiry', parts.expiry.counters),
      expiry_keys: parts.keeper.expiredKeys + parts.rules.expiredOnArrival + messaging.events.expiredKeys,
      ...prefixed('ring', cluster.changes.counters),
      ...prefixed('left', parts.formerSlots.counters),
      ...prefixed('handoff', machines.repair.handoff.counters),
      ...prefixed('exchange', machines.repair.antiEntropy.counters),
      exchange_bytes_fetched: parts.transferMeter.totalBytes,
      ...prefixed('gossip', cluster.membership.counters),
      ...prefixed('health', cluster.status.slow.counters),
      ...prefixed('notices', messaging.broker.counters),
      ...prefixed('transport', parts.transport.counters),
    },
    hintsPending,
    longWrites: parts.replica.longWrites.count,
    groups: parts.scheduler.times.totals(),
    keptFlushes: parts.flushes.stats,
    transfer: parts.transferMeter.progress,
    isGivingWay: parts.scheduler.catchUp.isGivingWay,
    consistent: parts.consistent.statuses,
    slowMembers: cluster.status.slow.durationsMs(),
    datacenters: machines.across.status(),
  };
}

function tableBytesOf({ levels, blobs }: EngineStats): number {
  return levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, blobs.garbageBytes);
}

/**
 * Estimates the engine's size on disk: its tables and its log. The size of the memtables stands in for that of the log,
 * because both hold the same writes.
 */
function diskBytesOf(stats: EngineStats): number {
  return tableBytesOf(stats) + stats.memtableBytes + stats.sealedBytes;
}

/** Adds the group to each name: `bytesWritten` in the group `log` becomes `logBytesWritten`. */
function nested(group: string, values: object): Record<string, number> {
  return numbersOf(values, (name) => `${group}${name.charAt(0).toUpperCase()}${name.slice(1)}`);
}

/**
 * Returns the counters with their names prefixed and in snake case. The prefix is never doubled: `readRepairs` with the
 * prefix `read` becomes `read_repairs`, not `read_read_repairs`.
 */
function prefixed(prefix: string, counters: object): Record<string, number> {
  return numbersOf(counters, (name) => {
    const snake = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    return snake.startsWith(`${prefix}_`) ? snake : `${prefix}_${snake}`;
  });
}

function numbersOf(values: object, rename = (name: string) => name): Record<string, number> {
  const numbers = Object.entries(values).filter(([, value]) => typeof value === 'number');
  return Object.fromEntries(numbers.map(([name, value]) => [rename(name), value]));
}
