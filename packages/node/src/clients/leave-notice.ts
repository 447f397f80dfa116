/**
 * Tells cluster clients to go elsewhere before this node leaves the cluster. No node answers MOVED, so without this
 * notice a client would find out only when its connection breaks.
 *
 * The notice is the push SMIGRATED of Redis's maintenance notifications:
 * docs/internals/protocol.md "Notice of leaving".
 */
import type { RespValue } from '@kvd/redis';
import type { Member, Ring } from '@kvd/ring';
import { directPortOf } from '../commands/cluster/cluster-ports.ts';
import { clusterView } from '../commands/cluster/cluster-view.ts';
import type { Granted } from '../commands/grants.ts';
import type { DatabaseServices } from '../database/database.ts';
import { addressText } from '../runtime/address.ts';

type Services = Granted<'membership'>;

/** Whether the change from `before` to `after` is about to close a client port of this node. */
export function beginsToLeave(services: DatabaseServices, before: Ring, after: Ring): boolean {
  const closing = (ring: Ring): number => {
    const self = ring.member(services.config.id);
    return self === undefined ? 0 : closingPorts(services, ring, self).length;
  };
  return closing(after) > closing(before);
}

/**
 * Builds the SMIGRATED notice from this node's ring. The notice assigns all slots to nodes that stay, because the
 * client's own slot map may be outdated. Returns undefined if no staying node can be named.
 */
export function leaveNotice(services: Services): RespValue | undefined {
  const { ring, nodes, ranges } = clusterView(services);
  const staying = nodes.filter(({ member, port }) => stays(ring, member, port === member.port ? 'shared' : 'direct'));
  // Leave out nodes with an IPv6 address, because clients split an address at its first colon.
  const able = new Set(staying.filter(({ member, isReachable }) => isReachable && !member.host.includes(':')));
  const [anyone] = able;
  if (anyone === undefined) return undefined;
  const byAddress = Map.groupBy(ranges, (range) => {
    const { member, port } = range.nodes.find((node) => able.has(node)) ?? anyone;
    return addressText(member.host, port);
  });
  // A client acts on only one notice per epoch, so each notice names all ports that are about to close.
  const leavers = new Set(
    ring.members.flatMap((member) =>
      closingPorts(services, ring, member).map((port) => addressText(member.host, port)),
    ),
  );
  const moves = [...leavers].flatMap((leaver) =>
    [...byAddress].map(([address, slots]) => [leaver, address, slots.map(({ from, to }) => `${from}-${to}`).join(',')]),
  );
  return { kind: 'push', items: ['SMIGRATED', ring.epoch, moves] };
}

/** The member's client ports that are about to close: all cores behind them are leaving, and own no slot any more. */
function closingPorts(services: DatabaseServices, ring: Ring, member: Member): readonly number[] {
  const ownsSlots = (ids: readonly string[]): boolean =>
    ring.runs().some(({ row }) => row.some((owner) => ids.includes(owner)));
  const cores = [member.id, ...(ring.cores.get(member.id) ?? [])];
  const shared = stays(ring, member, 'shared') || ownsSlots(cores) ? [] : [member.port];
  const direct = directPortOf(services, member);
  return direct === undefined || stays(ring, member, 'direct') || ownsSlots([member.id]) ? shared : [...shared, direct];
}

/**
 * Whether a core that serves the member's shared or direct port will still be a member after the current ring change.
 */
function stays(ring: Ring, member: Member, port: 'shared' | 'direct'): boolean {
  const { change } = ring.near(member.id);
  if (change === undefined || change.state === 'staged') return true;
  return change.members.some((other) =>
    port === 'direct' ? other.id === member.id : other.host === member.host && other.port === member.port,
  );
}
