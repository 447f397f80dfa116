/**
 * Where the members are reached, as far as a start knows it. A member that has moved says so (`--advertise`) when it starts; gossip
 * brings that to the others, and the ring takes it over (cluster/consensus/ring-changes.ts).
 */
import type { MemberAddress } from '@kvd/replication';
import { parseInitialMembers, type Ring } from '@kvd/ring';
import type { PeerAddress } from '../peers/transport.ts';
import { advertisedAddress, type NodeConfig } from '../settings/config.ts';

type Given = Pick<Required<NodeConfig>, 'id' | 'advertise' | 'initialMembers'>;

/**
 * The members' addresses, from the ring. With `advertise`, this node's address is that one, and the others' come from
 * `initialMembers` if listed there: all members may have moved at once, and then the ring's addresses are useless.
 */
export function whereabouts(ring: Ring, given: Given): readonly MemberAddress[] {
  if (given.advertise === '') return ring.members;
  const others = given.initialMembers === '' ? [] : parseInitialMembers(given.initialMembers);
  const reported = new Map<string, MemberAddress>(others.map((member) => [member.id, member]));
  reported.set(given.id, advertisedAddress(given));
  return ring.members.map((member) => reported.get(member.id) ?? member);
}

/**
 * The other member, if any, that the ring or `initialMembers` places at this node's advertised address. Peers cannot
 * reach both there.
 */
export function whoIsThere(ring: Ring, given: Given): string | undefined {
  const members = given.advertise === '' ? [] : whereabouts(ring, given);
  const self = members.find(({ id }) => id === given.id);
  return members.find((member) => member !== self && self !== undefined && isSameAddress(member, self))?.id;
}

/**
 * The ring's members at the addresses that they last announced. An announcement may be older or newer than the ring, so
 * both addresses are tried.
 */
export function presentAddresses(
  members: readonly MemberAddress[],
  heard: readonly MemberAddress[],
): readonly PeerAddress[] {
  const reported = new Map(heard.map((member) => [member.id, member]));
  return members.map((member) => {
    const at = reported.get(member.id);
    return at === undefined || isSameAddress(at, member) ? member : { ...at, elsewhere: member };
  });
}

/** The host that other nodes dial to reach this one. Undefined if all members are cores of this node. */
export function dialledHost(ring: Ring, given: Given): string | undefined {
  if (ring.members.length === 1 + (ring.cores.get(given.id)?.length ?? 0)) return undefined;
  return (given.advertise === '' ? ring.member(given.id) : advertisedAddress(given))?.host;
}

export function isSameAddress(a: MemberAddress, b: MemberAddress): boolean {
  return a.host === b.host && a.port === b.port && a.peerPort === b.peerPort;
}
