/**
 * The limit on each node's transfers, in MiB per second; 0 means none. The lasting limit is a cluster setting in the
 * keyspace table. A ring change may have its own, which replaces it until the change ends.
 */
import type { KeyspaceTable } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { TableChange } from './registry.ts';

/** On disk and on the wire. Its definition is the number in decimal. */
const NAME = 'transfer-mib-per-second';

export function lastingLimit(table: KeyspaceTable): number {
  return Number(table.clusterSettings.get(NAME)?.definition ?? 0);
}

export function currentLimit(ring: Ring, table: KeyspaceTable): number {
  return ring.change?.mibPerSecond ?? lastingLimit(table);
}

export function setLastingLimit(mibPerSecond: number): TableChange {
  const definition = mibPerSecond === 0 ? '' : String(mibPerSecond);
  return (table, stamp) => table.withClusterSetting({ ...stamp, name: NAME, definition });
}
