/** What a starting node waits to hear from the other members. Each wait has a timeout. */
import type { Cluster } from '../cluster/cluster.ts';
import { RECONNECT_MAX_MS } from '../peers/peer-link.ts';
import { type NodeContext, waitWhile } from './node-context.ts';
import type { NodeParts } from './node-parts.ts';

/** How long a node with a new directory waits to hear from members that do not answer. */
const HEAR_MS_MAX = 3000;
/** The longest wait between two connection attempts of a peer, with jitter, plus time to connect. */
const CALLED_MS_MAX = 1.5 * RECONNECT_MAX_MS + 250;
/** The longest wait for a newer ring that other members use. */
const RING_MS_MAX = 1000;

/**
 * Waits for any member that knows this node to connect and send the ring. If none does in time, the node is alone.
 */
export async function awaitCallers(node: NodeContext, { placement, votes }: NodeParts): Promise<void> {
  const isAlone = (): boolean => placement.ring.members.length === 1 && !node.isOutgrown() && node.isStarting();
  if (!(await waitWhile(node, node.runtime.isAlone ? 0 : CALLED_MS_MAX, isAlone))) votes.vouched();
}

/**
 * Runs before a node with copies to fill is ready. It learns what the others know of this node, and whether they have
 * data to fill it with. It does not wait for absent members.
 */
export async function hearOthers(
  node: NodeContext,
  { placement, self, transport, copies, clusterState }: NodeParts,
  { membership, keyspaces }: Cluster,
): Promise<void> {
  const others = placement.ring.members.map(({ id }) => id).filter((id) => id !== self);
  const isHeard = (id: string): boolean => (membership.member(id)?.heartbeat ?? 0) > 0 && transport.reachable(id);
  const isOver = (): boolean => {
    if (node.isOutgrown() || !node.isStarting()) return true;
    if (!others.every((id) => isHeard(id) || transport.hasFailed(id))) return false;
    if (clusterState.isWaiting && others.some((id) => isHeard(id) && !keyspaces.isCaughtUpWith(id))) return false;
    const { share } = copies.progress;
    return (share > 0 && share < 1) || !others.some((id) => isHeard(id) && copies.waitsFor(id));
  };
  await waitWhile(node, HEAR_MS_MAX, () => !isOver());
}

/**
 * Waits for the newer ring. It may have given this node's name to another node, which a later incarnation of this one
 * would displace.
 */
export async function learnRing(node: NodeContext): Promise<void> {
  await waitWhile(node, RING_MS_MAX, () => node.isStarting() && node.running.cluster?.changes.isBehind === true);
}

/** If the whole cluster is restarted with less protection, the other members say so within moments. */
export async function awaitProtection(node: NodeContext, { protection }: Cluster): Promise<void> {
  await waitWhile(node, HEAR_MS_MAX, () => node.isStarting() && protection.refusalOf(false) !== undefined);
}
