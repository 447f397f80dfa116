/**
 * When each database was flushed last. A member that learns of a flush late needs that time to tell the writes before
 * the flush from those after it. It is a cluster setting, stored in the same change of the table as the generation.
 */
import { type HybridTime, hybridTimeOf, type KeyspaceStamp, type KeyspaceTable } from '@kvd/replication';

export interface FlushTime {
  readonly at: HybridTime;
  /** The client has its reply by this time. A member that has not confirmed the flush by then has missed it. */
  readonly answeredBy: HybridTime;
}

/** On disk and on the wire. The definition is the new generation and the flush's timeout in milliseconds. */
const nameOf = (database: number): string => `flush-${database}`;

/** Notes the time of the flush that has made the table's generation of the database. */
export function withFlushTime(
  table: KeyspaceTable,
  { database, timeoutMs }: { readonly database: number; readonly timeoutMs: number },
  stamp: KeyspaceStamp,
): KeyspaceTable {
  const definition = `${table.generationOf(database)} ${timeoutMs}`;
  return table.withClusterSetting({ ...stamp, name: nameOf(database), definition });
}

/** Undefined if the database was never flushed, or last by a release before 0.7.0. */
export function flushTimeOf(table: KeyspaceTable, database: number): FlushTime | undefined {
  const line = table.clusterSettings.get(nameOf(database));
  const [generation, timeoutMs = 0] = line?.definition.split(' ').map(Number) ?? [];
  if (line === undefined || generation !== table.generationOf(database)) return undefined;
  return { at: line.hybridTime, answeredBy: line.hybridTime + hybridTimeOf(timeoutMs) };
}
