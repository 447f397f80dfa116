/** What a starting node waits to hear from the other members. Each wait has a timeout. */
import type { Driver } from '../requests/driver.ts';
import type { NodeParts } from '../requests/node-parts.ts';
import { RECONNECT_MAX_MS } from '../peers/peer-link.ts';
import { type NodeContext, pause } from './node-context.ts';

/** How long a node with a new directory waits to hear from members that do not answer. */
const HEAR_MS_MAX = 3000;
export const POLL_MS = 5;
/** The longest wait between two connection attempts of a peer, with jitter, plus time to connect. */
const CALLED_MS_MAX = 1.5 * RECONNECT_MAX_MS + 250;
/** The longest wait for a newer ring that other members use. */
const RING_MS_MAX = 1000;

/**
 * Waits for any member that knows this node to connect and send the ring. If none does in time, the node is alone.
 */
export async function awaitCallers(node: NodeContext, { placement, votes }: NodeParts): Promise<void> {
  const { clock } = node.runtime;
  const untilMs = clock.monotonicMs() + CALLED_MS_MAX;
  while (placement.ring.members.length === 1 && !node.isOutgrown() && node.isStarting()) {
    if (clock.monotonicMs() >= untilMs) return votes.vouched();
    await pause(node, POLL_MS);
  }
}

/**
 * Runs before a node with copies to fill is ready. It learns what the others know of this node, and whether they have
 * data to fill it with. It does not wait for absent members.
 */
export function hearOthers(
  node: NodeContext,
  { placement, self, transport, copies }: NodeParts,
  { membership }: Driver,
): Promise<void> {
  const { clock, timers } = node.runtime;
  const others = placement.ring.members.map(({ id }) => id).filter((id) => id !== self);
  const untilMs = clock.monotonicMs() + HEAR_MS_MAX;
  const isHeard = (id: string): boolean => (membership.member(id)?.heartbeat ?? 0) > 0 && transport.reachable(id);
  const isOver = (): boolean => {
    if (node.isOutgrown() || !node.isStarting() || clock.monotonicMs() >= untilMs) return true;
    if (!others.every((id) => isHeard(id) || transport.hasFailed(id))) return false;
    const { share } = copies.progress;
    return (share > 0 && share < 1) || !others.some((id) => isHeard(id) && copies.waitsFor(id));
  };
  return new Promise((resolve) => {
    const look = (): void => {
      if (isOver()) resolve();
      else timers.set(POLL_MS, look);
    };
    look();
  });
}

/**
 * Waits for the newer ring. It may have given this node's name to another node, which a later incarnation of this one
 * would displace.
 */
export async function learnRing(node: NodeContext): Promise<void> {
  const { clock } = node.runtime;
  const untilMs = clock.monotonicMs() + RING_MS_MAX;
  const isBehind = (): boolean => node.running.driver?.changes.isBehind === true && clock.monotonicMs() < untilMs;
  while (node.isStarting() && isBehind()) await pause(node, POLL_MS);
}
