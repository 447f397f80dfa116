/** What each member says of itself (`KVD.STATS`). */
import { CliError } from '../errors.ts';
import type { Connection } from './connection.ts';
import type { MemberConnections } from './member-connections.ts';
import { type MemberStatus, parseInfo, parseJson, textOf } from './replies.ts';

/** The optional fields are missing in the replies of earlier builds. */
export interface MemberStats {
  readonly version: string;
  readonly certificateExpiresAtMs?: number;
  readonly keys?: number;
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

export async function statsOfAll(
  connections: MemberConnections,
  members: readonly MemberStatus[],
): Promise<StatsByMember> {
  return new Map(await Promise.all(members.map(async ({ id }) => [id, await connections.ask(id, statsOf)] as const)));
}

/** Undefined if the member has not answered. */
export function answered(stats: StatsByMember, id: string): MemberStats | undefined {
  const own = stats.get(id);
  return own instanceof CliError ? undefined : own;
}

async function statsOf(connection: Connection): Promise<MemberStats> {
  const stats = parseJson(await connection.command('KVD.STATS')) as MemberStats;
  if (typeof stats.version === 'string') return stats;
  return { ...stats, version: parseInfo(textOf(await connection.command('INFO', 'server')))['kvd_version'] ?? '-' };
}
