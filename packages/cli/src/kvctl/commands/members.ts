import { formatAddress } from '../../address.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable } from '../../output.ts';
import { type CommandContext, print } from '../context.ts';
import { type MemberStatus, parseJson, parseMembers } from '../replies.ts';

/** `kvctl members`. */
export async function runMembers(context: CommandContext): Promise<number> {
  const answer = parseJson(await context.connection.command('KVD.MEMBERS'));
  print(context, answer, memberTable(parseMembers(answer)));
  return EXIT_CODES.ok;
}

export function memberTable(members: readonly MemberStatus[]): readonly string[] {
  const hasDatacenters = members.some(({ datacenter }) => datacenter !== undefined);
  const hasZones = members.some(({ zone }) => zone !== undefined);
  const hasVersions = members.some(({ version }) => version !== undefined);
  const rows = members.map(({ id, host, port, datacenter, zone, state, health, reachable, version }) => [
    id,
    formatAddress(host, port),
    ...(hasDatacenters ? [datacenter ?? '-'] : []),
    ...(hasZones ? [zone ?? '-'] : []),
    state,
    reachable === undefined ? '-' : reachable ? 'yes' : 'no',
    // For a dead member, only its last report is known.
    state === 'dead' ? '-' : health,
    ...(hasVersions ? [version ?? '-'] : []),
  ]);
  const places = [...(hasDatacenters ? ['DATA CENTRE'] : []), ...(hasZones ? ['ZONE'] : [])];
  return formatTable([
    ['MEMBER', 'ADDRESS', ...places, 'STATE', 'REACHABLE', 'HEALTH', ...(hasVersions ? ['VERSION'] : [])],
    ...rows,
  ]);
}
