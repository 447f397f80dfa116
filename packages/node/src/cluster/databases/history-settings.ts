/** Whether a consistent database keeps a change log, and whether it is a standby. It is a cluster setting. */
import { DATABASES, type KeyspaceTable } from '@kvd/replication';
import type { KeyspaceRegistry, TableChange } from '../keyspaces/registry.ts';

/**
 * On disk and on the wire. A `standby` refuses the writes of clients, and neither expires nor evicts keys. While it is
 * `loading`, its data may be incomplete, so it refuses reads too.
 */
export const ROLES = ['primary', 'loading', 'standby'] as const;
export type Role = (typeof ROLES)[number];

/** The error for a client's request that the role does not allow. */
export function refusalOfRole(database: number, role: Exclude<Role, 'primary'>): string {
  return role === 'standby'
    ? `READONLY kvd: database ${database} is a standby; write to its source, or end that with "kvctl standby promote"; nothing was done`
    : `LOADING kvd: database ${database} is being filled by "kvctl standby follow" or "kvctl restore"; wait for that, or run it again; nothing was done`;
}

export interface HistorySettings {
  /** It rises with each change of the settings. 0 if there has been none. */
  readonly version: number;
  /** The version that has switched the log on. 0 while it is off. */
  readonly logId: number;
  readonly keepMs: number;
  /** For one copy of all shards' logs. */
  readonly bytesMax: number;
  readonly role: Role;
  /** The version that has begun the standby's copy. */
  readonly copyId: number;
}

export const NO_HISTORY: HistorySettings = {
  version: 0,
  logId: 0,
  keepMs: 0,
  bytesMax: 2 ** 30,
  role: 'primary',
  copyId: 0,
};

/** On disk and on the wire. The definition is the database's generation and the other settings, separated by spaces. */
const nameOf = (database: number): string => `history-${database}`;

/** A change of the layout makes a new database, which has no history. */
export function historyOf(table: KeyspaceTable, database: number): HistorySettings {
  const entry = table.clusterSettings.get(nameOf(database));
  const [generation, logId, keepMs, bytesMax, role, copyId] = entry?.definition.split(' ') ?? [];
  if (entry === undefined || Number(generation) !== table.generationOf(database)) return NO_HISTORY;
  return {
    version: entry.hybridTime,
    logId: Number(logId),
    keepMs: Number(keepMs),
    bytesMax: Number(bytesMax),
    role: role as Role,
    copyId: Number(copyId),
  };
}

export interface HistoryChange extends Partial<Pick<HistorySettings, 'keepMs' | 'bytesMax' | 'role'>> {
  /** Nothing changes unless the database has this role. */
  readonly from?: Role | undefined;
}

/** A `keepMs` of 0 switches the log off. */
export function setHistory(database: number, change: HistoryChange): TableChange {
  return (table, stamp) => {
    const before = historyOf(table, database);
    if (before.role !== (change.from ?? before.role)) return table;
    const { keepMs, bytesMax, role } = { ...before, ...change };
    const name = nameOf(database);
    // Of two lines, the one with more changes wins, and then the later one. This number is in the same order.
    const version = ((table.clusterSettings.get(name)?.version ?? 0) + 1) * 2 ** 32 + (stamp.hybridTime % 2 ** 32);
    const logId = keepMs === 0 ? 0 : before.logId || version;
    const copyId = role === 'loading' && before.role === 'primary' ? version : before.copyId;
    const definition = [table.generationOf(database), logId, keepMs, bytesMax, role, copyId].join(' ');
    return table.withClusterSetting({ ...stamp, hybridTime: version, name, definition });
  };
}

/** The settings of all databases, in an array that is kept current. */
export function followHistories(keyspaces: KeyspaceRegistry): readonly HistorySettings[] {
  const all: HistorySettings[] = [];
  const refresh = (): void => {
    for (let database = 0; database < DATABASES; database++) all[database] = historyOf(keyspaces.table, database);
  };
  keyspaces.onChange(refresh);
  refresh();
  return all;
}
