/**
 * The limit on each node's transfers, in MiB per second; 0 means none. The lasting limit is a cluster setting in the
 * keyspace table. A ring change may have its own, which replaces it until the change ends.
 *
 * The pace is a cluster setting too. With `fast`, moves and rebuilds do not give way to clients.
 */
import type { KeyspaceTable } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { TableChange } from './keyspaces/registry.ts';

/** On disk and on the wire. Its definition is the number in decimal. */
const NAME = 'transfer-mib-per-second';
/** Its definition is `fast`, or empty. */
const PACE_NAME = 'transfer-pace';

export type TransferPace = 'gentle' | 'fast';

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

export function transferPace(table: KeyspaceTable): TransferPace {
  return table.clusterSettings.get(PACE_NAME)?.definition === 'fast' ? 'fast' : 'gentle';
}

export function setTransferPace(pace: TransferPace): TableChange {
  const definition = pace === 'fast' ? pace : '';
  return (table, stamp) => table.withClusterSetting({ ...stamp, name: PACE_NAME, definition });
}
