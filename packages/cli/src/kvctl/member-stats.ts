/** The statistics that each member reports about itself (`KVD.STATS`). */
import type { DatabaseStatus, GroupTotals, MachineReport, TransferProgress } from '@kvd/node/internal';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import { formatSize } from '../size.ts';
import { type Connection, type ConnectionTarget, connect, isLoginRefused } from './connection.ts';
import { asResult, MemberConnections, membersOf } from './member-connections.ts';
import { type CertificateReport, type MemberStatus, parseInfo, parseJson, textOf } from './replies.ts';

/** How long `quickStats` waits for each member's reply. */
const BRIEF_TIMEOUT_MS = 1000;

/** A member's reply to KVD.STATS. Earlier builds of kvd do not send the optional fields. */
export interface MemberStats extends Partial<MachineReport> {
  readonly version: string;
  readonly certificateExpiresAtMs?: number;
  readonly certificates?: CertificateReport;
  /** The member's reply to KVD.MEMBERS. Only present if another member has fetched these stats. */
  readonly members?: unknown;
  readonly keys?: number;
  /** How many of its keys have a conflict. */
  readonly conflicts?: number;
  readonly diskBytes?: number;
  readonly consistent?: readonly DatabaseStatus[];
  readonly transfer?: TransferProgress;
  readonly isGivingWay?: boolean;
  readonly groups: readonly GroupTotals[];
  readonly uptimeMs: number;
  readonly incarnation: number;
  readonly hintsPending: Readonly<Record<string, number>>;
  readonly engine: Readonly<Record<string, number>>;
  readonly counters: Readonly<Record<string, number>>;
  readonly clients: {
    readonly connected: number;
    readonly commandsProcessed: number;
    readonly errorReplies: number;
    readonly bytesReceived?: number;
    readonly bytesSent?: number;
    readonly latency?: {
      readonly boundsSeconds: readonly number[];
      readonly reads: readonly number[];
      readonly writes: readonly number[];
    };
  };
}

export type StatsByMember = ReadonlyMap<string, MemberStats | CliError>;

/**
 * Fetches the stats of every member. If a member refuses the login, as during a rolling change of the password, the
 * node that kvctl first connected to fetches that member's stats.
 */
export async function statsOfAll(
  connections: MemberConnections,
  members: readonly MemberStatus[],
): Promise<StatsByMember> {
  const first = members.find(({ isSelf }) => isSelf)?.id ?? '';
  const ask = async (id: string): Promise<MemberStats | CliError> => {
    const direct = await connections.ask(id, statsOf);
    if (!isLoginRefused(direct)) return direct;
    const fetched = await connections.ask(first, (connection) => connection.command('KVD.STATS', 'MEMBER', id));
    return fetched instanceof CliError ? direct : (parseJson(fetched) as MemberStats);
  };
  return new Map(await Promise.all(members.map(async ({ id }) => [id, await ask(id)] as const)));
}

/** Fetches the stats with a short timeout, for a report that must not wait for an unresponsive member. */
export async function quickStats(target: ConnectionTarget, members: readonly MemberStatus[]): Promise<StatsByMember> {
  const timeoutMs = Math.min(target.timeoutMs, BRIEF_TIMEOUT_MS);
  using connections = await MemberConnections.open({ ...target, timeoutMs }, members);
  return await statsOfAll(connections, members);
}

/**
 * Returns the members that the asked node cannot reach, but that answer kvctl. The cores of a node share one address,
 * so the core that answers says which of the others are up.
 */
export async function runningApart(
  target: ConnectionTarget,
  members: readonly MemberStatus[],
): Promise<readonly string[]> {
  const timeoutMs = Math.min(target.timeoutMs, BRIEF_TIMEOUT_MS);
  const away = members.filter(({ reachable, isLost }) => reachable === false && !isLost);
  const ask = async (cores: readonly MemberStatus[]): Promise<readonly string[]> => {
    const { host, port } = cores[0] as MemberStatus;
    using connection = await connect({ ...target, host, port, timeoutMs });
    const seen = await membersOf(connection);
    const self = seen.find(({ isSelf }) => isSelf)?.id;
    if (!cores.some(({ id }) => id === self)) return [];
    return cores.flatMap(({ id }) => (seen.some((member) => member.id === id && member.reachable) ? id : []));
  };
  const nodes = Map.groupBy(away, ({ host, port }) => formatAddress(host, port));
  const answers = await Promise.all([...nodes.values()].map((cores) => ask(cores).catch(asResult)));
  return answers.flatMap((ids) => (ids instanceof CliError ? [] : ids));
}

/** Returns the summed transfer progress of all bootstrapping members, or undefined if no member is bootstrapping. */
export function totalTransfer(stats: StatsByMember): TransferProgress | undefined {
  const all = [...stats.keys()].flatMap((id) => answered(stats, id)?.transfer ?? []);
  const sum = (name: keyof TransferProgress): number => all.reduce((total, each) => total + each[name], 0);
  if (all.length === 0) return undefined;
  return { bytes: sum('bytes'), bytesPerSecond: sum('bytesPerSecond'), slotsPerSecond: sum('slotsPerSecond') };
}

/** Describes the transfer in a clause with a leading comma. Returns an empty string if there is no transfer. */
export function transferClause(transfer: TransferProgress | undefined): string {
  return transfer ? `, ${formatSize(transfer.bytes)} moved at ${formatSize(transfer.bytesPerSecond)}/s` : '';
}

/**
 * Returns a clause with a leading comma if any member slows a planned transfer down for its clients. Otherwise returns
 * an empty string.
 */
export function givingWayClause(stats: StatsByMember): string {
  return [...stats.keys()].some((id) => answered(stats, id)?.isGivingWay) ? ', giving way to clients' : '';
}

/** Returns the stats of member `id`, or undefined if the member has not answered. */
export function answered(stats: StatsByMember, id: string): MemberStats | undefined {
  const own = stats.get(id);
  return own instanceof CliError ? undefined : own;
}

async function statsOf(connection: Connection): Promise<MemberStats> {
  const stats = parseJson(await connection.command('KVD.STATS')) as MemberStats;
  if (typeof stats.version === 'string') return stats;
  return { ...stats, version: parseInfo(textOf(await connection.command('INFO', 'server')))['kvd_version'] ?? '-' };
}
