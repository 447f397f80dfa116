/** What each member has to do, measured from outside over some seconds. */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';
import type { MemberOfRing } from '../kvctl/commands/cluster/cluster-state.ts';
import { type Connection, type ConnectionTarget, connect } from '../kvctl/connection.ts';
import { parseJson } from '../kvctl/replies.ts';

export interface MemberLoad {
  readonly id: string;
  readonly zone: string | undefined;
  /** Cores that its process keeps busy. */
  readonly cores: number;
  /** Cores that its process may use. Undefined if its release does not report them. */
  readonly cpuLimitCores?: number | undefined;
  readonly requestsPerSecond: number;
  /** Turns of its event loop. 0 if its release does not report them. */
  readonly turnsPerSecond: number;
  /** 99 % of its commands took no longer; undefined: there were too few to tell. */
  readonly p99Ms: number | undefined;
  readonly dataBytes: number;
  readonly freeBytes: number;
}

/** Counters that only grow, and three gauges. */
interface Sample {
  readonly atMs: number;
  readonly cpuSeconds: number;
  readonly cpuLimitCores: number | undefined;
  readonly commands: number;
  readonly turns: number;
  /** The number of commands by upper bound of their duration, in µs. */
  readonly times: ReadonlyMap<number, number>;
  readonly dataBytes: number;
  readonly freeBytes: number;
}

/** The time and the network of a measurement. A simulation has its own. */
export interface ScalingRuntime {
  nowMs(): number;
  /** Rejects if the signal aborts. */
  sleep(durationMs: number, signal?: AbortSignal): Promise<void>;
  connect(target: ConnectionTarget): Promise<Connection>;
}

export const REAL_RUNTIME: ScalingRuntime = {
  nowMs: () => performance.now(),
  sleep: (durationMs, signal) => sleep(durationMs, undefined, { signal }),
  connect,
};

/** With fewer commands than this, the 99th percentile means nothing. */
const COMMANDS_TO_TELL = 200;

/**
 * The CPU load of a member, where 1 is fully loaded. One thread serves all requests, so a limit above one core counts as
 * one core, and so does an unknown limit. The other threads can then raise the load above 1.
 */
export function cpuLoad({ cores, cpuLimitCores = 1 }: Pick<MemberLoad, 'cores' | 'cpuLimitCores'>): number {
  return cores / Math.min(1, cpuLimitCores);
}

/** Throws CliError CLI_CANNOT_CONNECT when a member does not answer. */
export async function measureLoad(
  members: readonly MemberOfRing[],
  access: Omit<ConnectionTarget, 'host' | 'port'>,
  durationMs: number,
  { signal, runtime = REAL_RUNTIME }: { readonly signal?: AbortSignal; readonly runtime?: ScalingRuntime } = {},
): Promise<readonly MemberLoad[]> {
  const connections: Connection[] = [];
  const sampleAll = () => Promise.all(connections.map((connection) => takeSample(connection, runtime)));
  try {
    for (const member of members) connections.push(await connectTo(member, access, runtime));
    const before = await sampleAll();
    await runtime.sleep(durationMs, signal);
    const after = await sampleAll();
    return members.map((member, index) => between(member, before[index] as Sample, after[index] as Sample));
  } finally {
    for (const connection of connections) connection.close();
  }
}

async function connectTo(
  { id, host, port }: MemberOfRing,
  access: Omit<ConnectionTarget, 'host' | 'port'>,
  runtime: ScalingRuntime,
): Promise<Connection> {
  try {
    return await runtime.connect({ ...access, host, port });
  } catch (error) {
    if (!(error instanceof CliError) || error.code !== 'CLI_CANNOT_CONNECT') throw error;
    const message = `${id} at ${formatAddress(host, port)} does not answer, and what to do depends on the load of all members; try again when it is back ("kvctl status" shows it)`;
    throw new CliError('CLI_CANNOT_CONNECT', message, { cause: error });
  }
}

async function takeSample(connection: Connection, runtime: ScalingRuntime): Promise<Sample> {
  const stats = parseJson(await connection.command('KVD.STATS')) as {
    readonly engine: { readonly tableBytes: number; readonly spaceFreeBytes: number };
    readonly clients: { readonly commandsProcessed: number };
    readonly cpuLimitCores?: number;
    readonly turns?: number;
  };
  const info = String(await connection.command('INFO', 'cpu'));
  return {
    atMs: runtime.nowMs(),
    cpuSeconds: numberIn(info, 'used_cpu_sys') + numberIn(info, 'used_cpu_user'),
    cpuLimitCores: stats.cpuLimitCores,
    commands: stats.clients.commandsProcessed,
    turns: stats.turns ?? 0,
    times: timesOf(await connection.command('LATENCY', 'HISTOGRAM')),
    dataBytes: stats.engine.tableBytes,
    freeBytes: stats.engine.spaceFreeBytes,
  };
}

function numberIn(info: string, name: string): number {
  const text = new RegExp(`^${name}:([\\d.]+)`, 'm').exec(info)?.[1];
  if (text === undefined) throw new CliError('CLI_BAD_REPLY', `INFO has no ${name}; is this node of another version?`);
  return Number(text);
}

/** Converts the cumulative counts of each command into counts per bucket over all commands. */
function timesOf(reply: unknown): ReadonlyMap<number, number> {
  const times = new Map<number, number>();
  for (const { histogram_usec: counts } of Object.values(
    reply as Record<string, { readonly histogram_usec: object }>,
  )) {
    let below = 0;
    for (const [time, upTo] of Object.entries(counts)) {
      times.set(Number(time), (times.get(Number(time)) ?? 0) + Number(upTo) - below);
      below = Number(upTo);
    }
  }
  return times;
}

function between({ id, zone }: MemberOfRing, before: Sample, after: Sample): MemberLoad {
  const seconds = (after.atMs - before.atMs) / 1000;
  // A node that has restarted meanwhile counts from zero.
  const grown = (now: number, then: number): number => (now >= then ? now - then : now);
  return {
    id,
    zone: zone ?? undefined,
    cores: grown(after.cpuSeconds, before.cpuSeconds) / seconds,
    cpuLimitCores: after.cpuLimitCores,
    requestsPerSecond: grown(after.commands, before.commands) / seconds,
    turnsPerSecond: grown(after.turns, before.turns) / seconds,
    p99Ms: p99Of(new Map([...after.times].map(([time, count]) => [time, grown(count, before.times.get(time) ?? 0)]))),
    dataBytes: after.dataBytes,
    freeBytes: after.freeBytes,
  };
}

function p99Of(times: ReadonlyMap<number, number>): number | undefined {
  const total = [...times.values()].reduce((sum, count) => sum + count, 0);
  if (total < COMMANDS_TO_TELL) return undefined;
  let seen = 0;
  for (const [time, count] of [...times].sort(([a], [b]) => a - b)) {
    seen += count;
    if (seen >= total * 0.99) return time / 1000;
  }
  return undefined;
}
