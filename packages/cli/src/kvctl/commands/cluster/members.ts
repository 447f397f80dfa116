import { formatAddress } from '../../../address.ts';
import { formatSparseTable } from '../../../output.ts';
import { type CommandContext, print } from '../../context.ts';
import { type MemberStatus, parseJson, parseMembers } from '../../replies.ts';

/** `kvctl members`. */
export async function runMembers(context: CommandContext): Promise<void> {
  const answer = parseJson(await context.connection.command('KVD.MEMBERS'));
  print(context, answer, memberTable(parseMembers(answer)));
}

export function memberTable(members: readonly MemberStatus[]): readonly string[] {
  const rows = members.map(({ id, host, port, datacenter, zone, state, health, reachable, version }) => [
    id,
    formatAddress(host, port),
    datacenter,
    zone,
    state,
    reachable === undefined ? '-' : reachable ? 'yes' : 'no',
    // For a dead member, only its last report is known.
    state === 'dead' ? '-' : health,
    version,
  ]);
  const heading = ['MEMBER', 'ADDRESS', 'DATA CENTRE', 'ZONE', 'STATE', 'REACHABLE', 'HEALTH', 'VERSION'];
  return formatSparseTable(heading, rows);
}
