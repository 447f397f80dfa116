/**
 * The port that CLUSTER SLOTS names for a member. The ring has one client port for all cores of a node, and identifies
 * the node by it. A core with a port of its own announces that port to the other members as an interest
 * (docs/internals/protocol.md "Notices"). So it is stored nowhere, and may change with any restart.
 */
import type { Member } from '@kvd/ring';
import type { DatabaseServices } from '../../database/database.ts';
import type { Broker } from '../../messaging/broker.ts';

/** The topic whose value is the port. On the wire. */
const DIRECT_PORT = 'd';

/** Call it before the transport starts: the broker drops announcements of a kind that has no handler. 0: no port. */
export function announcePort(broker: Broker, port: number): void {
  broker.handle(DIRECT_PORT, {});
  if (port !== 0) broker.announce(DIRECT_PORT, port);
}

/** The port that leads to this member alone. Undefined if it has only the port in the ring. */
export function directPortOf(services: DatabaseServices, member: Member): number | undefined {
  const announced = services.subscriptions.interestedIn(DIRECT_PORT);
  const own = announced.get(member.id);
  if (own !== undefined || announced.size === 0) return own;
  // A core that restarts keeps its port, or clients that ask meanwhile would stay on the shared one. The direct ports
  // of a node are as far apart as its peer ports.
  const ring = services.ring();
  for (const id of ring.cores.get(member.id) ?? []) {
    const [port, other] = [announced.get(id), ring.member(id)];
    if (port !== undefined && other !== undefined) return port + member.peerPort - other.peerPort;
  }
  return undefined;
}
