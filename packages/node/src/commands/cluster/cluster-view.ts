/**
 * The ring as clients of Redis Cluster see it: every slot has one "master", the first of its owners that can be
 * reached (it coordinates), and the other owners are its "replicas": those of this node's data centre come first. Any
 * node answers for any slot, so clients may ignore this view.
 *
 * In a consistent database with several shards, the master is the shard's leader, and the replicas are its other voters.
 */
import type { Member, Ring } from '@kvd/ring';
import { firstSlotOfShard } from '@kvd/ring/internal';
import { layoutOf } from '../../cluster/databases/database-layout.ts';
import { kindOf, type Shard } from '../../database/database.ts';
import type { Granted } from '../grants.ts';
import { clusterIdOf } from './cluster-id.ts';
import { directPortOf } from './cluster-ports.ts';

type Services = Granted<'membership'>;

export interface ClusterNode {
  readonly member: Member;
  /**
   * The port at which cluster clients reach the node: the member's own direct port if it has one, or else its port in
   * the ring.
   */
  readonly port: number;
  /** The node's id in CLUSTER replies: 40 hexadecimal digits, as in Redis Cluster. */
  readonly clusterId: string;
  readonly isSelf: boolean;
  readonly isReachable: boolean;
  /** The node's state according to the members. Redis calls `suspect` pfail, and `dead` or `left` fail. */
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
}

export interface SlotRange {
  readonly from: number;
  readonly to: number;
  /** The slot's owners, reachable nodes first. */
  readonly nodes: readonly ClusterNode[];
}

export interface ClusterView {
  readonly ring: Ring;
  readonly nodes: readonly ClusterNode[];
  readonly ranges: readonly SlotRange[];
}

/** Returns the view for the database of `services`. */
export function clusterView(services: Services): ClusterView {
  const [view, shards] = [ringView(services), layoutOf(services.generation()).shards];
  const groups = kindOf(services).shards;
  if (groups.length < 2) return view;
  const byId = new Map(view.nodes.map((node) => [node.member.id, node]));
  const ranges = groups.map((group, shard) => ({
    from: firstSlotOfShard(shard, shards),
    to: firstSlotOfShard(shard + 1, shards) - 1,
    nodes: reachableFirst(votersOf(group, view.ring), byId),
  }));
  return { ...view, ranges: joined(ranges) };
}

/**
 * Returns the shard's voters, with the last known leader first. If no voter is still a member, returns the nodes that
 * should replace them.
 */
export function votersOf(group: Shard, ring: Ring): readonly string[] {
  const voters = group.voters.filter((id) => ring.member(id) !== undefined);
  return voters.length > 0 ? voters : group.votersIn(ring);
}

export function ringView(services: Services): ClusterView {
  const ring = services.ring();
  const states = new Map(services.members().map(({ id, state }) => [id, state]));
  const byId = new Map<string, ClusterNode>();
  for (const member of ring.members) {
    byId.set(member.id, {
      member,
      port: directPortOf(services, member) ?? member.port,
      clusterId: clusterIdOf(member.id),
      isSelf: member.id === services.config.id,
      isReachable: services.reachable(member.id),
      state: states.get(member.id) ?? 'alive',
    });
  }
  const near = ring.near(services.config.id);
  const isNear = (id: string): boolean => near.member(id) !== undefined;
  const ranges = ring.runs().map(({ from, to, row }) => {
    const [here, elsewhere] = [row.filter(isNear), row.filter((id) => !isNear(id))];
    return { from, to, nodes: [...reachableFirst(here, byId), ...reachableFirst(elsewhere, byId)] };
  });
  return { ring, nodes: [...byId.values()], ranges: joined(ranges) };
}

function reachableFirst(row: readonly string[], byId: ReadonlyMap<string, ClusterNode>): readonly ClusterNode[] {
  const nodes = row.map((id) => byId.get(id) as ClusterNode);
  return [...nodes.filter((node) => node.isReachable), ...nodes.filter((node) => !node.isReachable)];
}

/** Merges neighbouring ranges with the same nodes. Ranges that differed may be equal once some nodes are left out. */
export function joined(ranges: readonly SlotRange[]): readonly SlotRange[] {
  const result: SlotRange[] = [];
  for (const range of ranges) {
    const last = result.at(-1);
    const isSame = last?.nodes.length === range.nodes.length && last.nodes.every((node, i) => node === range.nodes[i]);
    if (last !== undefined && isSame) result[result.length - 1] = { ...last, to: range.to };
    else result.push(range);
  }
  return result;
}
