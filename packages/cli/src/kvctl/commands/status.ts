import { EXIT_CODES } from '../../exit-codes.ts';
import { conflictWarnings, countConflicts } from '../conflict-counts.ts';
import { databaseLines, databaseProblems } from '../consistent.ts';
import { type CommandContext, print } from '../context.ts';
import type { Connection } from '../connection.ts';
import { membersOf } from '../member-connections.ts';
import {
  answered,
  givingWayClause,
  type MemberStats,
  quickStats,
  runningApart,
  type StatsByMember,
  totalTransfer,
  transferClause,
} from '../member-stats.ts';
import {
  certificateWarnings,
  type ClusterView,
  findProblems,
  type Problem,
  slowWarnings,
  spaceProblems,
} from '../problems.ts';
import { datacentersOf, hintsOf, type MemberStatus, parseInfo, parseJson, textOf } from '../replies.ts';
import { byShard } from '../shards.ts';
import {
  type ClusterState,
  clusterStateOf,
  homeLines,
  type MemberOfRing,
  movingShardsLine,
} from './cluster/cluster-state.ts';
import { memberTable } from './cluster/members.ts';
import { percentOfSlots } from './cluster/ring.ts';
import { shown } from '../../byte-text.ts';
import { CliError } from '../../errors.ts';
import { printable } from '../../output.ts';
import { formatSize } from '../../size.ts';

const NOT_COUNTED = 'keys with siblings could not be counted; KVD.STATS CONFLICTS says why';

type StatsSource = (members: readonly MemberStatus[]) => Promise<StatsByMember>;

/** `kvctl status`: exits with 1 if something is wrong, so that a script need not parse the output. */
export async function runStatus(context: CommandContext): Promise<number> {
  const { view, found, warnings, isWell, conflicts, notes, consistent, info, state } = await diagnose(
    context.connection,
    (members) => quickStats(context.target, members),
    (members) => runningApart(context.target, members),
  );
  const { members, cluster } = view;
  const { change, home, formerHome } = state;
  const problems = found.map(({ problem }) => problem);
  const advice = found.map((problem) => problem.advice);
  const told = [
    ...lines(view, [...homeLines(state), ...databaseLines(consistent)], found),
    ...(isWell ? ['all is well'] : []),
    ...warnings.map((warning) => `warning: ${warning}`),
    ...notes,
  ];
  print(
    context,
    {
      ok: found.length === 0,
      problems,
      advice,
      warnings,
      notes,
      conflicts,
      members,
      consistent,
      cluster,
      info,
      change,
      home,
      formerHome,
    },
    told,
  );
  return found.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

/** What `kvctl status` and the console report. It may select another database on the connection. */
export async function diagnose(
  connection: Connection,
  statsOf: StatsSource,
  findRunning?: (members: readonly MemberStatus[]) => Promise<readonly string[]>,
) {
  const info = parseInfo(textOf(await connection.command('INFO')));
  const cluster = parseInfo(textOf(await connection.command('CLUSTER', 'INFO')));
  const listed = await membersOf(connection);
  const [statsByMember, running = []] = await Promise.all([statsOf(listed), findRunning?.(listed)]);
  const members = listed.map(
    (member): MemberStatus => ({
      ...withVersion(member, statsByMember),
      ...(running.includes(member.id) && { isRunningApart: true }),
    }),
  );
  const stats = parseJson(await connection.command('KVD.STATS'));
  const state = await clusterStateOf(connection);
  const { change } = state;
  const isChanging = change !== undefined && change.state !== 'staged';
  const view = {
    cluster,
    members,
    hints: hintsOf(stats),
    datacenters: datacentersOf(stats),
    isChanging,
    nowMs: Date.now(),
  };
  const { consistent = [] } = stats as MemberStats;
  // A user who may not list the shards still learns of the worst one.
  const shards = (await byShard(connection, consistent).catch(unlessRefused)) ?? consistent;
  const found = [
    ...findProblems(view),
    ...members.flatMap((member) => spaceProblems(member, answered(statsByMember, member.id))),
    ...databaseProblems(shards, statsByMember),
    ...(await incompleteKeyProblems(connection)),
  ];
  const full = await fullDatabaseWarnings(connection);
  const conflicts = await countConflicts(connection, statsByMember);
  const unresolved = conflictWarnings(conflicts);
  const isWell = found.length + full.length + unresolved.length === 0;
  const warnings = [
    ...full,
    ...unresolved,
    ...slowWarnings(view),
    ...certificateWarnings(view),
    ...placementWarnings(state),
  ];
  const notes = [...changeLines(state, statsByMember), ...(isWell && !conflicts.isExact ? [NOT_COUNTED] : [])];
  return { view, found, warnings, isWell, conflicts, notes, consistent, info, state, statsByMember };
}

/** Versions and certificates are not gossiped, so each member is asked. */
function withVersion(member: MemberStatus, stats: StatsByMember): MemberStatus {
  const { version, certificateExpiresAtMs, certificates, transfer } = answered(stats, member.id) ?? {};
  return { ...member, version, certificateExpiresAtMs, certificates, transfer };
}

function lines(
  { members, cluster }: ClusterView,
  details: readonly string[],
  problems: readonly Problem[],
): readonly string[] {
  const alive = members.filter(({ state, reachable }) => state === 'alive' && reachable !== false).length;
  const epoch = cluster['cluster_current_epoch'];
  const nodes = new Set(members.map(({ host, port }) => `${host}:${port}`)).size;
  const ofNodes = nodes === members.length ? '' : ` (the cores of ${nodes} node${nodes === 1 ? '' : 's'})`;
  const summary = `${alive} of ${members.length} members${ofNodes} alive and reachable${epoch === undefined ? '' : `, ring epoch ${epoch}`}`;
  const told = problems.flatMap(({ problem, advice }) => [`wrong: ${problem}`, `  next: ${advice}`]);
  return [summary, ...memberTable(members), ...details, ...told];
}

/** These do not change the exit code, because one application's quota must not hold up a rolling restart. */
async function fullDatabaseWarnings(connection: Connection): Promise<readonly string[]> {
  const listed = (await connection.command('KVD.DATABASE', 'LIST').catch(unlessRefused)) ?? [];
  return (listed as unknown as readonly Readonly<Record<'database' | 'maxBytes' | 'full', number>>[])
    .filter(({ full }) => full)
    .map(
      ({ database, maxBytes }) =>
        `database ${database} has reached its limit of ${formatSize(maxBytes)} and refuses writes: delete keys, or change --max-bytes or --evict with "kvctl database set ${database}"`,
    );
}

/** Every change plans the ring again, even one that leaves the members as they are. */
function placementWarnings({ slotsSharingNode, change, members, replicas }: ClusterState): readonly string[] {
  if (slotsSharingNode === undefined || change !== undefined) return [];
  const first = members[0] as MemberOfRing;
  const more = replicas > 3 ? '; if this warning stays, add a node to the smallest zone or host' : '';
  const todo = `kvctl cluster weight ${first.id} ${first.weight}, then kvctl cluster commit`;
  return [
    `${percentOfSlots(slotsSharingNode)} of the slots have two copies on one node; to spread them: ${todo}${more}`,
  ];
}

/** A running change is not a problem: each copy stays where it is until the new one is whole. */
function changeLines({ change, movingShards }: ClusterState, stats: StatsByMember): readonly string[] {
  const pace = givingWayClause(stats);
  const faster = pace === '' ? '' : ', or for more speed: kvctl cluster pace fast';
  if (change === undefined || change.state === 'staged')
    return movingShards === undefined
      ? []
      : [`${movingShardsLine(movingShards)}${pace}; next: kvctl cluster watch${faster}`];
  const how = change.state === 'paused' ? 'paused' : 'under way';
  const transfer = change.state === 'paused' ? undefined : totalTransfer(stats);
  const left = change.left ?? 0;
  const time = transfer?.slotsPerSecond ? `, about ${Math.ceil(left / transfer.slotsPerSecond)} s left` : '';
  return [
    `a membership change is ${how}: ${left} copies of slots are still to move${transferClause(transfer)}${pace}${time}; next: kvctl cluster status${faster}`,
  ];
}

interface Marker {
  readonly database: number;
  readonly marker: string;
}

const NAMED_MAX = 5;

/**
 * For `kvctl status`: the keys that an import or restore has begun to write, and has not finished.
 * It may select another database on the connection.
 */
async function incompleteKeyProblems(connection: Connection): Promise<readonly Problem[]> {
  // A cluster without a quorum has other problems to report.
  const markers = ((await connection.command('KVD.STATS', 'LOADING').then(parseJson, unlessRefused)) ?? []) as Marker[];
  const problems: Problem[] = [];
  let more = markers.length;
  for (const { database, marker } of markers) {
    if (problems.length === NAMED_MAX) break;
    more--;
    const key = await connection
      .command('SELECT', `${database}`)
      .then(() => connection.command('GET', marker))
      .catch(unlessRefused);
    const count = key && (await connection.command('EXISTS', key as Buffer).catch(unlessRefused));
    if (key === null || count === 0) continue;
    const which = `${key === undefined ? 'a key' : `key ${shown(key as Buffer)}`} of database ${database}`;
    problems.push({
      problem: printable(`${which} is incomplete: an import or restore has not finished writing it`),
      advice: printable(`wait for that run or repeat it; to accept the key as it is, delete the key ${marker}`),
    });
  }
  if (more > 0)
    problems.push({ problem: `${more} more keys are marked as incomplete`, advice: 'KVD.STATS LOADING lists them' });
  return problems;
}

function unlessRefused(error: unknown): undefined {
  if (!(error instanceof CliError)) throw error;
}
