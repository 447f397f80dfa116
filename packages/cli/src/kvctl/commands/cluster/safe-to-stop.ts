/** `kvctl cluster safe-to-stop NODE`: whether every key keeps its quorum without the node. The exit code is the answer. */
import { CliError } from '../../../errors.ts';
import { EXIT_CODES } from '../../../exit-codes.ts';
import { suggestOrList } from '../../../suggest.ts';
import type { ConnectionTarget } from '../../connection.ts';
import { majoritiesAtRisk } from '../../consistent.ts';
import { type CommandContext, print } from '../../context.ts';
import { MemberConnections, membersOf } from '../../member-connections.ts';
import { answered, statsOfAll, type StatsByMember } from '../../member-stats.ts';
import { certificateProblems, unusableFiles, warmUpLine } from '../../problems.ts';
import { type MemberStatus, parseMembers } from '../../replies.ts';
import { byShard } from '../../shards.ts';
import { type ClusterState, movingShardsLine } from './cluster-state.ts';

/** How long the check waits for each member's reply. A slower member counts as a reason not to stop the node yet. */
const MEMBER_TIMEOUT_MS = 3000;

export interface StopFacts {
  /** The member to stop, and the other cores of its node. */
  readonly stopping: readonly MemberStatus[];
  readonly others: readonly MemberStatus[];
  /** Maps each member that keeps running to the status of all members as it sees them, or to an error. */
  readonly views: ReadonlyMap<string, readonly MemberStatus[] | CliError>;
  /** The stats of each member, with the status of every shard instead of the usual summaries. */
  readonly stats: StatsByMember;
  readonly state: Pick<ClusterState, 'change' | 'movingShards'>;
  /** The quorums of the default keyspace. */
  readonly quorum: { readonly r: number; readonly w: number };
  readonly nowMs: number;
}

export async function runSafeToStop(
  context: CommandContext,
  target: ConnectionTarget,
  name: string,
  state: ClusterState,
): Promise<number> {
  const members = (await membersOf(context.connection)).filter(({ isLost }) => !isLost);
  const named = members.find(({ id }) => id === name);
  if (named === undefined) {
    const ids = members.map(({ id }) => id);
    throw new CliError('CLI_BAD_USAGE', `'${name}' is not a member; ${suggestOrList(name, ids)}`);
  }
  const stopping = members.filter(({ host, port }) => host === named.host && port === named.port);
  const others = members.filter((member) => !stopping.includes(member));
  using connections = await MemberConnections.open(
    { ...target, timeoutMs: Math.min(target.timeoutMs, MEMBER_TIMEOUT_MS) },
    members,
  );
  const stats = await statsWithShards(connections, members);
  const viewOf = async (id: string): Promise<readonly MemberStatus[] | CliError> => {
    const own = stats.get(id);
    // Treat a member whose stats could not be fetched as failed, because its pending hints are unknown.
    if (own instanceof CliError) return own;
    return own?.members === undefined ? connections.ask(id, membersOf) : parseMembers(own.members);
  };
  const views = new Map(await Promise.all(others.map(async ({ id }) => [id, await viewOf(id)] as const)));
  const [quorum = { r: 1, w: 1 }] = await context.connection.kvd.keyspaces();
  const facts = { stopping, others, views, stats, state, quorum, nowMs: Date.now() };
  const reasons = reasonsToWait(facts);
  const lines =
    reasons.length === 0
      ? [`${name} can be stopped`]
      : [`do not stop ${name}:`, ...reasons.map((reason) => `  ${reason}`)];
  print(context, { safe: reasons.length === 0, member: name, reasons, faults: faultsOf(facts) }, lines);
  return reasons.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

/**
 * Fetches the stats of all members, with the status of each shard. If a member refuses the login, the node that kvctl
 * first connected to is asked for the status of that member's shards.
 */
async function statsWithShards(
  connections: MemberConnections,
  members: readonly MemberStatus[],
): Promise<StatsByMember> {
  const stats = new Map(await statsOfAll(connections, members));
  const first = members.find(({ isSelf }) => isSelf)?.id ?? '';
  const expand = async ({ id }: MemberStatus): Promise<void> => {
    const own = answered(stats, id);
    if (own === undefined) return;
    const consistent = await connections.ask(own.members === undefined ? id : first, (connection) =>
      byShard(connection, own.consistent ?? []),
    );
    stats.set(id, consistent instanceof CliError ? consistent : { ...own, consistent });
  };
  await Promise.all(members.map(expand));
  return stats;
}

/**
 * Returns the reasons not to stop the node, or an empty list if it can be stopped. The node's own health does not
 * matter, because an unhealthy node may be stopped for repair.
 */
export function reasonsToWait(facts: StopFacts): readonly string[] {
  const { stopping, others, stats, state, quorum } = facts;
  const near = others.filter(({ datacenter }) => datacenter === stopping[0]?.datacenter);
  const nodes = new Set(near.map(({ host, port }) => `${host}:${port}`)).size;
  const needed = Math.max(quorum.r, quorum.w);
  const small = others
    .flatMap(({ id }) => answered(stats, id)?.consistent ?? [])
    .filter(({ wanted }) => wanted.length <= 2);
  const ofHints = [...stopping, ...others].flatMap(({ id }) => {
    const targets = Object.keys(answered(stats, id)?.hintsPending ?? {}).filter((target) => isAmong(others, target));
    return targets.length === 0 ? [] : [`${id} has writes that it has not yet delivered to ${targets.join(', ')}`];
  });
  return [
    ...(nodes < needed
      ? [`requests need ${needed} ${needed === 1 ? 'node' : 'nodes'}, and ${nodes} would remain`]
      : []),
    ...(state.change !== undefined && state.change.state !== 'staged' ? ['a membership change is under way'] : []),
    ...(state.movingShards === undefined ? [] : [movingShardsLine(state.movingShards)]),
    // A shard with fewer than three voters loses its majority when one stops, however long the caller waits. So these
    // reasons are not part of `faultsOf`, and a rollout may ignore them after its timeout.
    ...majoritiesAtRisk(
      small,
      stopping.map(({ id }) => id),
    ),
    ...faultsOf(facts),
    ...ofHints,
  ];
}

/**
 * Returns the reasons that a rollout must not ignore after a timeout: another member is out of service, or this node
 * could not rejoin.
 */
function faultsOf({ stopping, others, views, stats, nowMs }: StopFacts): readonly string[] {
  const ofOthers = others.flatMap(({ id }) => {
    const view = views.get(id) ?? [];
    if (view instanceof CliError) return [`${id} does not answer: ${view.message}`];
    const own = view.find(({ isSelf }) => isSelf);
    const health = own?.health ?? 'UNKNOWN';
    const unreached = view.filter(
      (each) => isAmong(others, each.id) && each.reachable === false && !(views.get(each.id) instanceof CliError),
    );
    return [
      ...(health === 'OK' || health === 'MENDED'
        ? []
        : [(own && warmUpLine(own)) ?? `the health of ${id} is ${health}`]),
      ...unreached.map((each) => `${id} cannot reach ${each.id}`),
    ];
  });
  const withStats = ({ id }: MemberStatus) => ({ id, ...answered(stats, id) });
  const ofCertificates = [
    ...stopping.map(withStats).flatMap(unusableFiles),
    ...certificateProblems({ members: [...stopping, ...others].map(withStats), nowMs }),
  ];
  const databases = others.flatMap(({ id }) => answered(stats, id)?.consistent ?? []);
  const ofDatabases = majoritiesAtRisk(
    databases.filter(({ wanted }) => wanted.length > 2),
    stopping.map(({ id }) => id),
  );
  return [...ofOthers, ...ofDatabases, ...ofCertificates.map(({ problem }) => problem)];
}

function isAmong(members: readonly MemberStatus[], id: string): boolean {
  return members.some((member) => member.id === id);
}
