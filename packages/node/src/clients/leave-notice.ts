/**
 * Tells cluster clients to go elsewhere before this node leaves the cluster. No node answers MOVED, so without it such a
 * client would find out only when its connection breaks.
 *
 * The notice is the push SMIGRATED of Redis's maintenance notifications: docs/reference/protocol.md "Notice of leaving".
 */
import type { Member, Ring } from '@kvd/ring';
import { clusterView } from '../commands/cluster/cluster-view.ts';
import type { NodeServices } from '../requests/services.ts';
import type { RespValue } from '../resp/value.ts';
import { addressText } from '../runtime/address.ts';

/** Whether the member's client port is about to close: all of its cores are leaving, and own no slot any more. */
export function isAboutToLeave(ring: Ring, id: string): boolean {
  const member = ring.member(id);
  if (member === undefined || stays(ring, member)) return false;
  const cores = [id, ...(ring.cores.get(id) ?? [])];
  return !ring.runs().some(({ row }) => row.some((owner) => cores.includes(owner)));
}

/**
 * The notice by this node's ring. It gives all slots to nodes that stay, since the client's own map may be of any age.
 * Undefined if none of them can be named.
 */
export function leaveNotice(services: NodeServices): RespValue | undefined {
  const { ring, nodes, ranges } = clusterView(services);
  // Clients split an address at its first colon.
  const able = new Set(
    nodes.filter(({ member, isReachable }) => isReachable && stays(ring, member) && !member.host.includes(':')),
  );
  const [anyone] = able;
  if (anyone === undefined) return undefined;
  const byAddress = Map.groupBy(ranges, (range) =>
    addressOf((range.nodes.find((node) => able.has(node)) ?? anyone).member),
  );
  // A client heeds one notice of an epoch, so each names all nodes that are about to leave.
  const leavers = new Set(ring.members.filter(({ id }) => isAboutToLeave(ring, id)).map(addressOf));
  const moves = [...leavers].flatMap((leaver) =>
    [...byAddress].map(([address, slots]) => [leaver, address, slots.map(({ from, to }) => `${from}-${to}`).join(',')]),
  );
  return { kind: 'push', items: ['SMIGRATED', ring.epoch, moves] };
}

/** Whether some core with the member's client port is still a member when the change under way is done. */
function stays(ring: Ring, member: Member): boolean {
  const { change } = ring.near(member.id);
  if (change === undefined || change.state === 'staged') return true;
  return change.members.some((other) => addressOf(other) === addressOf(member));
}

function addressOf({ host, port }: Member): string {
  return addressText(host, port);
}
