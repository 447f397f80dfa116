/**
 * Helps to explain why a member is slow. Reports the share of its time that each scheduling group (such as consensus or
 * maintenance) has used, and the clients that cause the most load.
 */
import type { GroupTotals, HeavyClient } from '@kvd/node/internal';
import { formatTable, printable } from '../output.ts';
import type { Connection } from './connection.ts';
import type { MemberStats } from './member-stats.ts';
import { parseJson } from './replies.ts';

const CLIENTS_SHOWN = 5;

export interface GroupShare {
  readonly group: GroupTotals['group'];
  /** The percentage of the time between two samples of a member's stats that this scheduling group ran. */
  readonly percent: number;
  /** The mean time that the group's queued steps waited before they ran. */
  readonly waitMs: number;
}

export type MemberClient = HeavyClient & { readonly member: string };

/**
 * Returns each scheduling group's share of a member's time between two samples of the member's stats. The member must
 * not have restarted between the samples.
 */
export function groupShares(before: MemberStats, now: MemberStats): readonly GroupShare[] {
  return now.groups.map((totals, i) => {
    const rise = (field: 'runMs' | 'steps' | 'waitedMs'): number => totals[field] - (before.groups[i]?.[field] ?? 0);
    const percent = (100 * rise('runMs')) / (now.uptimeMs - before.uptimeMs);
    return { group: totals.group, percent, waitMs: rise('waitedMs') / Math.max(1, rise('steps')) };
  });
}

export async function heavyClientsOf(connection: Connection): Promise<readonly HeavyClient[]> {
  const { clients = [] } = parseJson(await connection.command('KVD.HOT', `${CLIENTS_SHOWN}`)) as {
    clients?: readonly HeavyClient[];
  };
  return clients;
}

/** Returns the clients with the highest cost per second across all members, highest first. */
export function heaviest(
  answers: readonly { readonly member: string; readonly result?: readonly HeavyClient[] }[],
): readonly MemberClient[] {
  return answers
    .flatMap(({ member, result = [] }) => result.map((client) => ({ member, ...client })))
    .sort((a, b) => b.costPerSecond - a.costPerSecond)
    .slice(0, CLIENTS_SHOWN);
}

export function shareLines(
  rows: readonly { readonly member: string; readonly groups?: readonly GroupShare[] | undefined }[],
): readonly string[] {
  const names = rows.find(({ groups }) => groups)?.groups?.map(({ group }) => group.toUpperCase());
  if (names === undefined) return [];
  const cell = ({ percent, waitMs }: GroupShare): string => `${percent.toFixed(0)} % (${waitMs.toFixed(1)} ms)`;
  const cells = rows.map(({ member, groups }) => [member, ...(groups?.map(cell) ?? names.map(() => '-'))]);
  return ['', 'share of the time (mean wait)', ...formatTable([['MEMBER', ...names], ...cells])];
}

export function clientLines(clients: readonly MemberClient[]): readonly string[] {
  if (clients.length === 0) return [];
  const cells = clients.map(({ address, name, user, member, database, command, costPerSecond }) =>
    [address, name || '-', user, member, `${database}`, command, `${costPerSecond}`].map((text) => printable(text)),
  );
  return [
    '',
    'heaviest clients',
    ...formatTable([['ADDRESS', 'NAME', 'USER', 'MEMBER', 'DATABASE', 'LAST COMMAND', 'COST'], ...cells]),
  ];
}
