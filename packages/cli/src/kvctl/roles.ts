/** The role of a database in replication to a standby, for `kvctl database list` and the console. */
import { CliError } from '../errors.ts';
import type { Connection } from './connection.ts';
import { asResult } from './member-connections.ts';
import type { MemberStats } from './member-stats.ts';
import { parseJson } from './replies.ts';

/** Undefined for a database that has no change log and is no standby. */
export function roleOf({
  role,
  keepChangesMs,
}: {
  role?: string | undefined;
  keepChangesMs?: number | undefined;
}): string | undefined {
  return role ?? (keepChangesMs === undefined ? undefined : 'primary with change log');
}

/** Only the leader of a standby's first shard knows the lag. Undefined if it does not answer, or the user may not ask. */
export async function standbyLagOf(
  connection: Connection,
  { database, owners }: { readonly database: number; readonly owners: readonly string[] },
): Promise<number | undefined> {
  for (const owner of owners) {
    const reply = await connection.command('KVD.STATS', 'MEMBER', owner).catch(asResult);
    const { consistent = [] } = reply instanceof CliError ? {} : (parseJson(reply) as MemberStats);
    const lagMs = consistent.find((each) => each.database === database)?.standbyLagMs;
    if (lagMs !== undefined) return lagMs;
  }
  return undefined;
}
