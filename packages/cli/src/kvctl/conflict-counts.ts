/** The cluster's number of conflicts, and what `kvctl status` and the console say about it. */
import { CliError } from '../errors.ts';
import type { Connection } from './connection.ts';
import { asResult } from './member-connections.ts';
import { answered, type StatsByMember } from './member-stats.ts';
import { parseJson } from './replies.ts';

export interface ConflictCounts {
  /** False if the cluster could not count. `total` is then the most that one member holds. */
  readonly isExact: boolean;
  readonly total: number;
  /** Only the databases that have conflicts. Empty unless the count is exact. */
  readonly byDatabase: Readonly<Record<string, number>>;
}

export async function countConflicts(connection: Connection, stats: StatsByMember): Promise<ConflictCounts> {
  const reply = await connection.command('KVD.STATS', 'CONFLICTS').catch(asResult);
  if (reply instanceof CliError) {
    const held = [...stats.keys()].map((id) => answered(stats, id)?.conflicts ?? 0);
    return { isExact: false, total: Math.max(0, ...held), byDatabase: {} };
  }
  const byDatabase = parseJson(reply) as ConflictCounts['byDatabase'];
  return { isExact: true, total: Object.values(byDatabase).reduce((sum, count) => sum + count, 0), byDatabase };
}

/** These do not change the exit code, because only the application can resolve a conflict. */
export function conflictWarnings({ isExact, total, byDatabase }: ConflictCounts): readonly string[] {
  if (!isExact)
    return total === 0
      ? []
      : [`at least ${withSiblings(total)}; "kvctl conflicts" lists those of one database, if enough owners answer`];
  return Object.entries(byDatabase).map(
    ([database, count]) =>
      `in database ${database}, ${withSiblings(count)}; "kvctl ${database === '0' ? '' : `-n ${database} `}conflicts" lists them`,
  );
}

function withSiblings(count: number): string {
  return `${count} ${count === 1 ? 'key has' : 'keys have'} unresolved siblings, so GET hides some acknowledged writes`;
}
