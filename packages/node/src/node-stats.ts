/** The statistics of a node as flat numbers, for INFO, kvctl and metrics. */
import type { Engine } from '@kvd/lsm';
import type { Driver } from './requests/driver.ts';
import type { NodeParts } from './requests/node-parts.ts';
import type { NodeStats } from './requests/services.ts';

export interface StatsSources {
  readonly uptimeMs: number;
  readonly health: string;
  readonly engine: Engine;
  readonly parts: NodeParts;
  readonly driver: Driver;
  /** The counters of background/damage-repair.ts. */
  readonly damage: object;
}

export function nodeStats({ uptimeMs, health, engine, parts, driver, damage }: StatsSources): NodeStats {
  const stats = engine.stats();
  const tableBytes = stats.levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const hintsPending: Record<string, number> = {};
  for (const target of parts.store.hintTargets()) hintsPending[target] = parts.hintSlots(target);
  return {
    uptimeMs,
    incarnation: parts.incarnation,
    clusterId: parts.clusterId.toString('hex'),
    generation: parts.forced.identity.generation,
    health,
    copies: parts.copies.progress,
    engine: {
      ...{ ...numbersOf(stats), tableBytes },
      ...{ ...nested('log', stats.log), ...nested('background', stats.background), ...nested('space', stats.space) },
    },
    counters: {
      ...prefixed('write', driver.writes.counters),
      ...prefixed('read', driver.reads.counters),
      ...prefixed('router', driver.router.counters),
      ...(parts.placement.datacenter !== undefined && prefixed('remote', driver.across.writes.counters)),
      ...prefixed('replica', parts.replica.counters),
      ...prefixed('damaged', damage),
      ...prefixed('lww', parts.rules.counters),
      // Deprecated. A node with a wrong clock uses the time of the others, so it refuses no write.
      lww_clock_refusals: 0,
      ...prefixed('keyspaces', driver.keyspaces.counters),
      ...prefixed('swept', { ...parts.sweeper.counters, databasesPending: parts.sweeper.pending }),
      ...prefixed('expiry', parts.expiry.counters),
      ...prefixed('ring', driver.changes.counters),
      ...prefixed('left', parts.leftSlots.counters),
      ...prefixed('handoff', driver.handoff.counters),
      ...prefixed('exchange', driver.antiEntropy.counters),
      ...prefixed('gossip', driver.membership.counters),
      ...prefixed('transport', parts.transport.counters),
    },
    hintsPending,
    datacenters: driver.across.status(),
  };
}

/** `log`, `bytesWritten` → `logBytesWritten`. */
function nested(group: string, values: object): Record<string, number> {
  const entries = Object.entries(numbersOf(values));
  return Object.fromEntries(
    entries.map(([name, value]) => [`${group}${name.charAt(0).toUpperCase()}${name.slice(1)}`, value]),
  );
}

function prefixed(prefix: string, counters: object): Record<string, number> {
  return Object.fromEntries(
    Object.entries(numbersOf(counters)).map(([name, value]) => [prefixName(prefix, snake(name)), value]),
  );
}

function numbersOf(values: object): Record<string, number> {
  return Object.fromEntries(
    Object.entries(values).filter((entry): entry is [string, number] => typeof entry[1] === 'number'),
  );
}

function snake(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

/** `readRepairs` of `read` is `read_repairs`, not `read_read_repairs`. */
function prefixName(prefix: string, name: string): string {
  return name.startsWith(`${prefix}_`) ? name : `${prefix}_${name}`;
}
