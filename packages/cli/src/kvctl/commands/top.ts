/** `kvctl top`: what each member is doing, measured between two samples and redrawn in a terminal. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Flags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { formatTable } from '../../output.ts';
import { cpuLoad } from '../../scaling/load.ts';
import { formatSize } from '../../size.ts';
import { type ConnectionTarget, connect, isForbidden } from '../connection.ts';
import { type CommandContext, durationFlag, type KvctlBuilder, numberFlag, print } from '../context.ts';
import { MemberConnections, membersOf } from '../member-connections.ts';
import { answered, type MemberStats, statsOfAll, type StatsByMember } from '../member-stats.ts';
import { isLastinglySlow } from '../problems.ts';
import type { MemberStatus } from '../replies.ts';
import {
  clientLines,
  type GroupShare,
  groupShares,
  heaviest,
  heavyClientsOf,
  type MemberClient,
  shareLines,
} from '../time-shares.ts';

const CLEAR_SCREEN = '\x1b[H\x1b[2J';
const MEMBER_TIMEOUT_MS = 2000;

interface Sample {
  readonly members: readonly MemberStatus[];
  readonly stats: StatsByMember;
  /** Undefined if the user may not see them. */
  readonly clients?: readonly MemberClient[] | undefined;
}

/** Rates are per second, and absent after a restart. `p99Ms` is the upper bound of a histogram bucket. */
export interface TopRow {
  readonly member: string;
  readonly health: string;
  readonly clients?: number;
  readonly keys?: number | undefined;
  readonly diskBytes?: number | undefined;
  readonly hintSlots?: number;
  readonly reads?: number;
  readonly writes?: number;
  readonly errors?: number;
  readonly p99Ms?: number | undefined;
  readonly bytesIn?: number;
  readonly bytesOut?: number;
  readonly repairs?: number;
  /** In percent of the limit, or of one core if that is less. Absent if the member's release reports no limit. */
  readonly cpuPercent?: number | undefined;
  readonly cpuLimitCores?: number | undefined;
  readonly groups?: readonly GroupShare[] | undefined;
}

export function addTop({ add, run }: KvctlBuilder): void {
  const top = add('top', 'show the load of each node, where its time goes, and the heaviest clients, live', [
    'kvctl top',
    'kvctl top --interval 5s',
    'kvctl top --count 1 --json',
  ])
    .option('--interval <duration>', 'time between two samples (default: 2s)')
    .option('--count <number>', 'stop after this many samples (default: run until Ctrl-C)');
  top.action(() => run(top, runTop));
}

async function runTop(context: CommandContext, flags: Flags): Promise<void> {
  const { terminal, target } = context;
  const count = flags['count'] === undefined ? Infinity : numberFlag(flags, 'count', 1, Number.MAX_SAFE_INTEGER);
  const intervalMs = durationFlag(flags, 'interval', '2s');
  const quick = { ...target, timeoutMs: Math.min(target.timeoutMs, MEMBER_TIMEOUT_MS) };
  let before = await sample([quick], true);
  for (let shown = 0; shown < count && terminal.isGone !== true; shown++) {
    await sleep(intervalMs);
    const targets = [quick, ...before.members.map(({ host, port }) => ({ ...quick, host, port }))];
    const now = await sample(targets, before.clients !== undefined);
    const { clients = [] } = now;
    const rows = topRows(before.stats, now);
    const time = new Date().toISOString();
    const heading = `${terminal.isWatched === true && count > 1 ? CLEAR_SCREEN : ''}${time}  rates per second`;
    print(context, { time, members: rows, clients }, [
      heading,
      ...topTable(rows),
      ...shareLines(rows),
      ...clientLines(clients),
    ]);
    before = now;
  }
}

/** Asks the first node that answers for the members, so that the display outlives any one of them. */
async function sample([target, ...fallbacks]: readonly ConnectionTarget[], withClients: boolean): Promise<Sample> {
  try {
    const connection = await connect(target as ConnectionTarget);
    const members = await membersOf(connection).finally(() => connection.close());
    using connections = await MemberConnections.open(target as ConnectionTarget, members);
    const stats = await statsOfAll(connections, members);
    for (const answer of stats.values()) if (isForbidden(answer)) throw answer;
    return { members, stats, clients: withClients ? await clientsOfAll(connections, stats) : undefined };
  } catch (error) {
    if (!(error instanceof CliError) || fallbacks.length === 0) throw error;
    return sample(fallbacks, withClients);
  }
}

async function clientsOfAll(connections: MemberConnections, stats: StatsByMember): Promise<Sample['clients']> {
  const members = [...stats.keys()].filter((id) => answered(stats, id)?.groups !== undefined);
  const answers = await Promise.all(
    members.map(async (member) => ({ member, result: await connections.ask(member, heavyClientsOf) })),
  );
  if (answers.some(({ result }) => isForbidden(result))) return undefined;
  return heaviest(answers.flatMap(({ member, result }) => (result instanceof CliError ? [] : { member, result })));
}

export function topRows(before: StatsByMember, now: Sample): readonly TopRow[] {
  return now.members.map((member) => {
    const { id, health } = member;
    const shown = health === 'OK' && isLastinglySlow(member) ? 'SLOW' : health;
    return topRow(id, shown, answered(before, id), answered(now.stats, id));
  });
}

export function topRow(
  member: string,
  health: string,
  before: MemberStats | undefined,
  now: MemberStats | undefined,
): TopRow {
  if (now === undefined) return { member, health: 'NO ANSWER' };
  const hintSlots = sum(Object.values(now.hintsPending));
  const state = {
    member,
    health,
    clients: now.clients.connected,
    keys: now.keys,
    diskBytes: now.diskBytes ?? (now.engine['tableBytes'] ?? 0) + (now.engine['memtableBytes'] ?? 0),
    hintSlots,
    cpuLimitCores: now.cpuLimitCores,
  };
  if (before?.incarnation !== now.incarnation || now.uptimeMs <= before.uptimeMs) return state;
  // CONFIG RESETSTAT makes counters fall.
  const rate = (of: (stats: MemberStats) => number | undefined): number =>
    (1000 * Math.max(0, (of(now) ?? 0) - (of(before) ?? 0))) / (now.uptimeMs - before.uptimeMs);
  const bounds = [...(now.clients.latency?.boundsSeconds ?? []), Infinity];
  const buckets = bounds.map((_, i) =>
    rate(({ clients: { latency } }) => (latency?.reads[i] ?? 0) + (latency?.writes[i] ?? 0)),
  );
  const at = buckets.findIndex((_, i) => sum(buckets.slice(0, i + 1)) >= 0.99 * sum(buckets));
  const cpu = { cores: rate(({ cpuUsedMs }) => cpuUsedMs) / 1000, cpuLimitCores: now.cpuLimitCores };
  return {
    ...state,
    cpuPercent: now.cpuUsedMs === undefined ? undefined : 100 * cpuLoad(cpu),
    groups: groupShares(before, now),
    reads: rate(({ clients }) => sum(clients.latency?.reads ?? [])),
    writes: rate(({ clients }) => sum(clients.latency?.writes ?? [])),
    errors: rate(({ clients }) => clients.errorReplies),
    p99Ms: sum(buckets) === 0 ? undefined : 1000 * (bounds[at] as number),
    bytesIn: rate(({ clients }) => clients.bytesReceived),
    bytesOut: rate(({ clients }) => clients.bytesSent),
    repairs: rate(({ counters }) => (counters['read_repairs'] ?? 0) + (counters['exchange_records_received'] ?? 0)),
  };
}

function topTable(rows: readonly TopRow[]): readonly string[] {
  const whole = (value: number | undefined): string => value?.toFixed(0) ?? '-';
  const bytes = (value: number | undefined): string => (value === undefined ? '-' : formatSize(Math.round(value)));
  const time = (ms: number | undefined): string => (ms === undefined ? '-' : ms === Infinity ? '>5 s' : `<${ms} ms`);
  const columns: Readonly<Record<string, (row: TopRow) => string>> = {
    MEMBER: (row) => row.member,
    HEALTH: (row) => row.health,
    CLIENTS: (row) => whole(row.clients),
    READS: (row) => whole(row.reads),
    WRITES: (row) => whole(row.writes),
    ERRORS: (row) => whole(row.errors),
    P99: (row) => time(row.p99Ms),
    IN: (row) => bytes(row.bytesIn),
    OUT: (row) => bytes(row.bytesOut),
    KEYS: (row) => whole(row.keys),
    DISK: (row) => bytes(row.diskBytes),
    'HINT SLOTS': (row) => whole(row.hintSlots),
    REPAIRS: (row) => whole(row.repairs),
    CPU: (row) => (row.cpuPercent === undefined ? '-' : `${whole(row.cpuPercent)} %`),
    'CPU LIMIT': (row) => row.cpuLimitCores?.toFixed(2) ?? '-',
  };
  return formatTable([Object.keys(columns), ...rows.map((row) => Object.values(columns).map((cell) => cell(row)))]);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
