/** The shards of consistent databases in kvctl: their flag, their statuses, and their names in messages. */
import type { DatabaseStatus } from '@kvd/node/internal';
import type { Flags } from '../command-line.ts';
import { CliError } from '../errors.ts';
import type { Connection } from './connection.ts';
import { numberFlag } from './context.ts';
import { parseJson } from './replies.ts';

const SHARDS_MAX = 256;
const NAMED_MAX = 5;

export const SHARDS_HELP = `with --consistent: 1 to ${SHARDS_MAX} shards (default: 1), about four for each core that the database should ever use. Keys that are used together are then fastest with a common hash tag. The number is fixed; "kvctl database copy" fills a database that has another`;

/** Throws CliError. */
export function shardsFlag(flags: Flags): number | undefined {
  if (flags['shards'] === undefined) return undefined;
  if (flags['consistent'] !== true)
    throw new CliError('CLI_BAD_USAGE', 'only a consistent database has shards; add --consistent');
  return numberFlag(flags, 'shards', 1, SHARDS_MAX);
}

/** The end of a KVD.DATABASE SET command. */
export function shardsOption(shards: number | undefined): readonly string[] {
  return shards === undefined ? [] : ['SHARDS', `${shards}`];
}

export function layoutName(layout: string, shards: number | undefined): string {
  return shards === undefined ? layout : `${layout} with ${shards} ${shards === 1 ? 'shard' : 'shards'}`;
}

/** "shard 3", or "shards 0, 1, 2, 5, 8 and 11 more". */
export function shardNames(shards: readonly number[]): string {
  const sorted = [...new Set(shards)].sort((a, b) => a - b);
  const more = sorted.length > NAMED_MAX ? ` and ${sorted.length - NAMED_MAX} more` : '';
  return `${sorted.length === 1 ? 'shard' : 'shards'} ${sorted.slice(0, NAMED_MAX).join(', ')}${more}`;
}

/** The numbers below `count` that are not among `present`. */
export function missingShards(count: number, present: readonly { readonly shard?: number }[]): readonly number[] {
  return Array.from({ length: count }, (_, shard) => shard).filter(
    (shard) => !present.some((each) => (each.shard ?? 0) === shard),
  );
}

export async function shardStatuses(connection: Connection, database: number): Promise<readonly DatabaseStatus[]> {
  return parseJson(await connection.command('KVD.DATABASE', 'SHARDS', `${database}`)) as DatabaseStatus[];
}

/** Replaces the summary of each sharded database by the statuses of its shards. Throws CliError. */
export async function byShard(
  connection: Connection,
  databases: readonly DatabaseStatus[],
): Promise<readonly DatabaseStatus[]> {
  const all = databases.map(async (each) =>
    each.shards === undefined ? each : shardStatuses(connection, each.database),
  );
  return (await Promise.all(all)).flat();
}
