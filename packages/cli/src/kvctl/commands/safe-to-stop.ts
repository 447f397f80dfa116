/** `kvctl cluster safe-to-stop NODE`: whether every key keeps its quorum without the node. The exit code is the answer. */
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { suggest } from '../../suggest.ts';
import type { ConnectionTarget } from '../connection.ts';
import { type CommandContext, print } from '../context.ts';
import { MemberConnections, membersOf } from '../member-connections.ts';
import { answered, statsOfAll, type StatsByMember } from '../member-stats.ts';
import type { MemberStatus } from '../replies.ts';
import type { ClusterState } from './cluster.ts';

/** A member that is slow to answer is a reason to wait. */
const MEMBER_TIMEOUT_MS = 3000;

export interface StopFacts {
  /** The member to stop, and the other cores of its node. */
  readonly stopping: readonly MemberStatus[];
  readonly others: readonly MemberStatus[];
  /** Each other member's own view of all members. */
  readonly views: ReadonlyMap<string, readonly MemberStatus[] | CliError>;
  readonly stats: StatsByMember;
  readonly state: Pick<ClusterState, 'change'>;
  /** Of the default keyspace. */
  readonly quorum: { readonly r: number; readonly w: number };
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
    const near = suggest(name, ids);
    throw new CliError(
      'CLI_BAD_USAGE',
      `'${name}' is not a member; ${near === undefined ? `there are ${ids.join(', ')}` : `did you mean ${near}?`}`,
    );
  }
  const stopping = members.filter(({ host, port }) => host === named.host && port === named.port);
  const others = members.filter((member) => !stopping.includes(member));
  using connections = await MemberConnections.open(
    { ...target, timeoutMs: Math.min(target.timeoutMs, MEMBER_TIMEOUT_MS) },
    members,
  );
  const views = new Map(
    await Promise.all(others.map(async ({ id }) => [id, await connections.ask(id, membersOf)] as const)),
  );
  const stats = await statsOfAll(connections, members);
  const [quorum = { r: 1, w: 1 }] = await context.connection.kvd.keyspaces();
  const reasons = reasonsToWait({ stopping, others, views, stats, state, quorum });
  const lines =
    reasons.length === 0
      ? [`${name} can be stopped`]
      : [`do not stop ${name}:`, ...reasons.map((reason) => `  ${reason}`)];
  print(context, { safe: reasons.length === 0, member: name, reasons }, lines);
  return reasons.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

/** Empty if the node can be stopped. Its own health does not matter: a sick node may be stopped to be repaired. */
export function reasonsToWait({ stopping, others, views, stats, state, quorum }: StopFacts): readonly string[] {
  const isOther = (id: string): boolean => others.some((other) => other.id === id);
  const near = others.filter(({ datacenter }) => datacenter === stopping[0]?.datacenter);
  const nodes = new Set(near.map(({ host, port }) => `${host}:${port}`)).size;
  const needed = Math.max(quorum.r, quorum.w);
  const ofOthers = others.flatMap(({ id }) => {
    const view = views.get(id) ?? [];
    if (view instanceof CliError) return [`${id} does not answer: ${view.message}`];
    const health = view.find(({ isSelf }) => isSelf)?.health ?? 'UNKNOWN';
    const unreached = view.filter(
      (each) => isOther(each.id) && each.reachable === false && !(views.get(each.id) instanceof CliError),
    );
    return [
      ...(health === 'OK' || health === 'MENDED' ? [] : [`the health of ${id} is ${health}`]),
      ...unreached.map((each) => `${id} cannot reach ${each.id}`),
    ];
  });
  const ofHints = [...stopping, ...others].flatMap(({ id }) => {
    const targets = Object.keys(answered(stats, id)?.hintsPending ?? {}).filter(isOther);
    return targets.length === 0 ? [] : [`${id} has writes that it has not yet delivered to ${targets.join(', ')}`];
  });
  return [
    ...(nodes < needed ? [`requests need ${needed} nodes, and ${nodes} would remain`] : []),
    ...(state.change !== undefined && state.change.state !== 'staged' ? ['a change of the members is under way'] : []),
    ...ofOthers,
    ...ofHints,
  ];
}
