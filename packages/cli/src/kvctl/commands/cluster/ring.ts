/** `kvctl ring` and `kvctl locate`: how the slots are shared out, and where a key is. */
import { formatTable } from '../../../output.ts';
import type { Connection } from '../../connection.ts';
import { type CommandContext, print } from '../../context.ts';
import { parseJson, parseLocation, parseShards, type SlotRun } from '../../replies.ts';

export const SLOTS = 16_384;
const BAR_WIDTH = 30;

interface Share {
  readonly id: string;
  /** The number of slots whose primary is this member. */
  readonly primary: number;
  /** The number of slots that this member stores a copy of. */
  readonly kept: number;
}

export async function runRing(context: CommandContext, showRuns: boolean): Promise<void> {
  const { connection } = context;
  const members = await connection.kvd.members();
  const runs = await slotRunsOf(connection, members);
  const shares = sharesOf(
    runs,
    members.map(({ id }) => id),
  );
  const lines = [`${SLOTS} slots in ${runs.length} runs, ${shares.length} members`, ...shareTable(shares)];
  if (showRuns) lines.push(...runTable(runs));
  print(context, { slots: SLOTS, members: shares, runs }, lines);
}

export async function slotRunsOf(
  connection: Connection,
  members: readonly { readonly id: string }[],
): Promise<SlotRun[]> {
  // Import the node package only here, so that the other commands start without loading it.
  const { clusterIdOf } = await import('@kvd/node/internal');
  const names = new Map(members.map(({ id }) => [clusterIdOf(id), id]));
  return parseShards(await connection.command('KVD.CLUSTER', 'RING'), names);
}

function sharesOf(runs: readonly SlotRun[], ids: readonly string[]): readonly Share[] {
  const count = (wanted: (run: SlotRun) => boolean) =>
    runs.filter(wanted).reduce((sum, { from, to }) => sum + to - from + 1, 0);
  return ids.map((id) => ({
    id,
    primary: count(({ row }) => row[0] === id),
    kept: count(({ row }) => row.includes(id)),
  }));
}

function shareTable(shares: readonly Share[]): readonly string[] {
  const most = Math.max(1, ...shares.map(({ primary }) => primary));
  const rows = shares.map(({ id, primary, kept }) => [
    id,
    `${primary} (${percentOfSlots(primary)})`,
    `${kept} (${percentOfSlots(kept)})`,
    '█'.repeat(Math.round((primary / most) * BAR_WIDTH)),
  ]);
  return formatTable([['MEMBER', 'FIRST OWNER OF', 'KEEPS', ''], ...rows]);
}

export function percentOfSlots(slots: number): string {
  return `${((100 * slots) / SLOTS).toFixed(1)} %`;
}

function runTable(runs: readonly SlotRun[]): readonly string[] {
  return formatTable([['SLOTS', 'OWNERS'], ...runs.map(({ from, to, row }) => [`${from}-${to}`, row.join(', ')])]);
}

/** Runs `kvctl locate KEY`, which prints the key's slot and the nodes that store it. */
export async function runLocate(context: CommandContext, key: string): Promise<void> {
  const answer = parseJson(await context.connection.command('KVD.LOCATE', key));
  const { slot, primary, row, fallbacks, zones, datacenters } = parseLocation(answer);
  const { shard } = answer as { readonly shard?: number };
  const withZones = (ids: readonly string[]) =>
    ids.map((id) => (zones.has(id) ? `${id} (${zones.get(id)})` : id)).join(', ');
  const lines = formatTable([
    ['slot', String(slot)],
    ...(shard === undefined ? [] : [['shard', String(shard)] as const]),
    ['primary', primary],
    ...(datacenters.size === 0 ? [['owners', withZones(row)] as const] : []),
    ...[...datacenters].map(([name, ids]) => [`owners in ${name}`, withZones(ids)] as const),
    ['fallbacks', fallbacks.length === 0 ? 'none' : withZones(fallbacks)],
  ]);
  print(context, answer, lines);
}
