/** The data of the cluster page: what `kvctl status`, `top` and `ring` report. */
import { type DatabaseStatus, isLoopback } from '@kvd/node/internal';
import { formatAddress } from '../address.ts';
import { slotRunsOf } from '../kvctl/commands/cluster/ring.ts';
import { diagnose } from '../kvctl/commands/status.ts';
import { topRows } from '../kvctl/commands/top.ts';
import type { Connection } from '../kvctl/connection.ts';
import { asResult, membersOf } from '../kvctl/member-connections.ts';
import { answered, type MemberStats, type StatsByMember } from '../kvctl/member-stats.ts';
import { type MemberStatus, parseInfo, parseJson, textOf } from '../kvctl/replies.ts';
import { roleOf, standbyLagOf } from '../kvctl/roles.ts';
import { shardStatuses } from '../kvctl/shards.ts';
import type { Call } from './call.ts';

/** Rates are measured against the latest sample whose age is within these bounds. */
const SAMPLE_AGE_MS = { min: 1000, max: 15_000 } as const;
/** The last bucket of the histogram begins here. Its upper bound is infinite, which JSON cannot hold. */
const P99_MS_MAX = 5000;

export function liveCluster() {
  let samples: readonly { readonly atMs: number; readonly stats: StatsByMember }[] = [];
  return async ({ connection }: Call) => {
    const {
      view,
      found,
      warnings,
      conflicts,
      notes,
      state,
      statsByMember: stats,
    } = await diagnose(connection, (members) => statsThrough(connection, members));
    const nowMs = performance.now();
    samples = samples.filter(({ atMs }) => nowMs - atMs < SAMPLE_AGE_MS.max);
    const before = samples.findLast(({ atMs }) => nowMs - atMs >= SAMPLE_AGE_MS.min);
    if (before === samples.at(-1)) samples = [...samples.slice(-1), { atMs: nowMs, stats }];
    const rows = topRows(before?.stats ?? new Map(), { members: view.members, stats });
    const members = rows.map((row, i) => {
      const [member, own] = [view.members[i] as MemberStatus, answered(stats, row.member)];
      const { diskFreeBytes, memoryBytes, maxMemoryBytes, lastBackupMs, hintsPending = {} } = own ?? {};
      return {
        ...member,
        ...row,
        ...{ diskFreeBytes, memoryBytes, maxMemoryBytes, lastBackupMs },
        consoleUrl: consoleOf(member, own)?.url,
        p99Ms: row.p99Ms && Math.min(row.p99Ms, P99_MS_MAX),
        hints: Object.entries(hintsPending).filter(([, slots]) => slots > 0),
      };
    });
    return {
      timeMs: view.nowMs,
      members,
      problems: found,
      warnings,
      conflicts,
      notes,
      epoch: state.epoch,
      change: state.change,
    };
  };
}

/** The node fetches the stats over its peer connections, so that polling opens no sockets. */
async function statsThrough(connection: Connection, members: readonly MemberStatus[]): Promise<StatsByMember> {
  const ask = async ({ id, isSelf }: MemberStatus) => {
    const reply = connection.command('KVD.STATS', ...(isSelf ? [] : ['MEMBER', id]));
    return [id, await reply.then((json) => parseJson(json) as MemberStats, asResult)] as const;
  };
  return new Map(await Promise.all(members.filter(({ reachable }) => reachable).map(ask)));
}

export interface ConsoleAddress {
  readonly id: string;
  readonly url?: string;
  /** Replaces `url` if the console listens on the loopback of another machine. */
  readonly tunnel?: string;
}

/** The consoles of the other members that answer. */
export async function consoles({ connection }: Call): Promise<readonly ConsoleAddress[]> {
  const others = (await membersOf(connection)).filter(({ isSelf }) => !isSelf);
  const stats = await statsThrough(connection, others);
  return others.flatMap((member) => consoleOf(member, answered(stats, member.id)) ?? []);
}

export function consoleOf(
  { id, host }: Pick<MemberStatus, 'id' | 'host'>,
  stats: Pick<MemberStats, 'console'> | undefined,
): ConsoleAddress | undefined {
  if (stats?.console === undefined) return undefined;
  const { host: listening, port, isSecure } = stats.console;
  if (isLoopback(listening) && !isLoopback(host)) return { id, tunnel: formatAddress(host, port) };
  const address = formatAddress(listening === '0.0.0.0' || listening === '::' ? host : listening, port);
  return { id, url: `${isSecure ? 'https' : 'http'}://${address}/` };
}

/** Each data centre has its own ring. */
export async function rings({ connection }: Call) {
  const members = await membersOf(connection);
  const runs = await slotRunsOf(connection, members);
  const byDatacenter = [...Map.groupBy(members, ({ datacenter }) => datacenter)].map(([datacenter, own]) => {
    const ids = new Set(own.map(({ id }) => id));
    return { datacenter, runs: runs.map((run) => ({ ...run, row: run.row.filter((id) => ids.has(id)) })) };
  });
  return { members, rings: byDatacenter };
}

export async function databases({ connection }: Call) {
  const list = (await connection.command('KVD.DATABASE', 'LIST')) as readonly unknown[];
  const keyspace = parseInfo(textOf(await connection.command('INFO', 'keyspace')));
  const known = (value: unknown): number | undefined =>
    value === null || value === undefined ? undefined : Number(value);
  const described = (list as readonly Readonly<Record<string, unknown>>[]).map(
    ({
      role,
      keepChangesMs,
      database,
      layout,
      shards,
      unavailable,
      owners,
      leader,
      term,
      lag,
      bytes,
      maxBytes,
      policy,
      hits,
      misses,
      evictions,
    }) => ({
      database: Number(database),
      layout: String(layout),
      isStandby: role !== undefined,
      role: roleOf({ role: role?.toString(), keepChangesMs: known(keepChangesMs) }),
      shards: known(shards) ?? 1,
      unavailable: Array.isArray(unavailable) ? unavailable.length : 0,
      owners: Array.isArray(owners) ? owners.map(String) : [],
      leader: leader?.toString(),
      term: term?.toString(),
      lag: lag?.toString(),
      keys: Number(/keys=(\d+)/.exec(keyspace[`db${database}`] ?? '')?.[1] ?? 0),
      bytes: known(bytes),
      maxBytes: known(maxBytes) ?? 0,
      policy: policy?.toString(),
      hits: known(hits),
      misses: known(misses),
      evictions: known(evictions),
    }),
  );
  return Promise.all(
    described.map(async (each) => ({
      ...each,
      standbyLagMs: each.isStandby ? await standbyLagOf(connection, each) : undefined,
    })),
  );
}

export interface ShardPlacement {
  readonly members: readonly string[];
  readonly shards: readonly Pick<DatabaseStatus, 'leader' | 'replicas' | 'keys' | 'problem'>[];
}

export async function shards({ connection, input }: Call): Promise<ShardPlacement> {
  const statuses = await shardStatuses(connection, Number(input.text('database')));
  return {
    members: (await membersOf(connection)).map(({ id }) => id),
    shards: statuses.map(({ leader, replicas, keys, problem }) => ({ leader, replicas, keys, problem })),
  };
}
