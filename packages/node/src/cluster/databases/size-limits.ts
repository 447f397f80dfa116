/** The size limit and the eviction policy of a database. They are a cluster setting in the keyspace table. */
import type { KeyspaceTable } from '@kvd/replication';
import type { TableChange } from '../keyspaces/registry.ts';

/** On disk and on the wire. These are the names of Redis. */
export const EVICTION_POLICIES = [
  'volatile-lru',
  'volatile-lfu',
  'volatile-random',
  'volatile-ttl',
  'allkeys-lru',
  'allkeys-lfu',
  'allkeys-random',
  'noeviction',
] as const;

export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];

export interface SizeLimit {
  /** 0: no limit. */
  readonly maxBytes: number;
  readonly policy: EvictionPolicy;
}

export const NO_LIMIT: SizeLimit = { maxBytes: 0, policy: 'noeviction' };

/** On disk and on the wire. The definition is the bytes in decimal, a space and the policy. */
const nameOf = (database: number): string => `size-limit-${database}`;

/** Returns NO_LIMIT itself if nothing is set. */
export function sizeLimitOf(table: KeyspaceTable, database: number): SizeLimit {
  const [bytes, policy] = table.clusterSettings.get(nameOf(database))?.definition.split(' ') ?? [];
  return policy === undefined ? NO_LIMIT : { maxBytes: Number(bytes), policy: readPolicy(policy) ?? 'noeviction' };
}

export function setSizeLimit(database: number, change: Partial<SizeLimit>): TableChange {
  return (table, stamp) => {
    const { maxBytes, policy } = { ...sizeLimitOf(table, database), ...change };
    const definition = maxBytes === 0 && policy === 'noeviction' ? '' : `${maxBytes} ${policy}`;
    return table.withClusterSetting({ ...stamp, name: nameOf(database), definition });
  };
}

/** It also takes `lru`, `lfu` and `random` for all keys, `ttl`, and `none`. */
export function readPolicy(text: string): EvictionPolicy | undefined {
  const name = text.toLowerCase();
  if (name === 'none' || name === 'no') return 'noeviction';
  return EVICTION_POLICIES.findLast((policy) => policy === name || policy.endsWith(`-${name}`));
}
