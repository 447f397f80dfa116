/**
 * Whether a node's configuration fits the ring that it will use: pure.
 *
 * A ring names the ports at which the others look for a node, and the members with which it shares slots. A node that listens
 * elsewhere, or that was told of other members, would be alive and serve nothing, or be half of a second cluster.
 */
import type { Member, Ring } from '@kvd/ring';
import { placeOf } from '../cluster/applicants.ts';
import { addressText, isLoopback } from '../runtime/address.ts';
import { NodeError } from '../errors.ts';
import type { MemberRefusal } from '../peers/handshake/membership-check.ts';
import { REFUSAL } from '../peers/handshake/hello.ts';
import type { NodeConfig } from '../settings/config.ts';

/** The node's configured values that a ring also contains. */
export type GivenPlace = Pick<
  Required<NodeConfig>,
  'id' | 'host' | 'port' | 'peerPort' | 'datacenter' | 'zone' | 'advertise' | 'dataDirectory'
>;

/** Throws NodeError NODE_BAD_CONFIG when the ring, made of `--initial-members` just now, has this node elsewhere. */
export function refuseOtherPlaceThanGiven(ring: Ring, given: GivenPlace): void {
  const member = ring.member(given.id);
  const difference = placeDifference(member, asFarAsItMatters(ring, given));
  if (member === undefined || difference === undefined) return;
  const { inRing, now, isAddress } = difference;
  const what = `--initial-members says that '${given.id}' has ${inRing}, and ${now} was given`;
  const named = { ...member, ...placeOf(given) };
  const domain = inRing === NO_ZONE ? 'zone' : 'data centre';
  // Every node computes the first ring from the list, so none can know a zone that only another was given.
  const advice =
    inRing === NO_ZONE || inRing === NO_DATACENTER
      ? `add the ${domain} of every member to that list, as in ${textOf([named])}, and give it to all nodes`
      : `make them the same${isAddress ? `, as in --initial-members ${textOf([{ ...member, port: given.port, peerPort: given.peerPort }])}${moved(given)}` : ''}`;
  throw new NodeError('NODE_BAD_CONFIG', `${what}: ${advice}`);
}

/**
 * Throws NodeError NODE_BAD_CONFIG if the stored ring has this node elsewhere. While it is the first ring, also throws
 * if it was not made from `members`, the parsed `--initial-members`. A node that has moved must say so: a copy of its
 * directory that is started on another port for inspection must not take its place.
 */
export function refuseOtherConfigThanStored(ring: Ring, given: GivenPlace, members: readonly Member[]): void {
  const stored = `the data in ${given.dataDirectory}`;
  const difference = placeDifference(ring.member(given.id), asFarAsItMatters(ring, given));
  if (difference !== undefined) {
    const { inRing, now } = difference;
    const what = `${stored} belongs to '${given.id}' with ${inRing}, and ${now} was given`;
    throw misfit(what, `use ${inRing}, or another --data${difference.isAddress ? moved(given) : ''}`);
  }
  if (ring.epoch !== 1) return;
  const [before, now] = [textOf(ring.members), textOf(members)];
  if (before === now || (given.advertise !== '' && isSameButForAddresses(ring.members, members))) return;
  const what = `${stored} belongs to a cluster with the initial members ${before}, and ${now} was given`;
  throw misfit(what, 'give --initial-members as before, or another --data');
}

/**
 * Drops the settings that need not match. Members of a data centre that is given up leave through another one. After
 * the first ring, an operator may have set another zone, and that zone counts.
 */
function asFarAsItMatters({ change, epoch }: Ring, given: GivenPlace): GivenPlace {
  const isLeaving = change?.members.some(({ id }) => id === given.id) === false;
  if (isLeaving) return { ...given, datacenter: '', zone: '' };
  return epoch === 1 ? given : { ...given, zone: '' };
}

/** NODE_BAD_CONFIG for a new node that no running member takes for one of its cluster. */
export function notAMember(id: string, { by, code, reason }: MemberRefusal<Member>): NodeError {
  const there = `${by.id} at ${addressText(by.host, by.port)}`;
  if (code !== REFUSAL.cluster) return new NodeError('NODE_BAD_CONFIG', `${there} rejected '${id}': ${reason}`);
  return misfit(
    `${there} runs in a cluster with other initial members than '${id}' was given`,
    `start '${id}' with --join ${addressText(by.host, by.port)} in place of --initial-members, to join that cluster, also as a member with a new disk; or give exactly the list that the cluster was created with. For a new cluster, use unused addresses`,
  );
}

/** NODE_IDENTITY_CONFLICT for a node that still runs at this address. */
export function runsAlready({ id, host, port }: Member, dataDirectory: string): NodeError {
  const what = `'${id}' still runs at ${addressText(host, port)}, and ${dataDirectory} would take its place`;
  const advice =
    'stop that one first if it has moved here; for one more member, use an empty directory, another --id and --join; start copies of a whole cluster only where they cannot reach it';
  return new NodeError('NODE_IDENTITY_CONFLICT', `${what}: ${advice}`, { advice });
}

function misfit(what: string, advice: string): NodeError {
  return new NodeError('NODE_BAD_CONFIG', `${what}: ${advice}`, { advice });
}

/** Both values are written as a flag with its value. */
interface Difference {
  readonly inRing: string;
  readonly now: string;
  readonly isAddress: boolean;
}

const NO_ZONE = 'no --zone';
const NO_DATACENTER = 'no --datacenter';

function placeDifference(member: Member | undefined, given: GivenPlace): Difference | undefined {
  if (member === undefined) return undefined;
  const differs = (flag: string, inRing: string | number | undefined, now: string | number): Difference => ({
    inRing: inRing === undefined ? `no ${flag}` : `${flag} ${inRing}`,
    now: `${flag} ${now}`,
    isAddress: flag !== '--zone' && flag !== '--datacenter',
  });
  if (given.advertise === '') {
    if (member.port !== given.port) return differs('--port', member.port, given.port);
    if (member.peerPort !== given.peerPort) return differs('--peer-port', member.peerPort, given.peerPort);
    const isElsewhere = isAddress(member.host) && isLoopback(given.host) && member.host !== given.host;
    // Other listen addresses may still lead to the ring's: 0.0.0.0, an address behind NAT, or what a host name resolves
    // to.
    if (isElsewhere && given.host !== 'localhost') return differs('--host', member.host, given.host);
  }
  if (given.datacenter !== '' && given.datacenter !== member.datacenter) {
    return differs('--datacenter', member.datacenter, given.datacenter);
  }
  if (given.zone === '' || given.zone === member.zone) return undefined;
  return differs('--zone', member.zone, given.zone);
}

function moved({ host, port, peerPort }: GivenPlace): string {
  const reachedAt = ['0.0.0.0', '::'].includes(host) ? 'HOST' : host;
  return `; if this member has moved, add --advertise ${addressText(reachedAt, port)}${peerPort === port + 10_000 ? '' : `@${peerPort}`}`;
}

function isSameButForAddresses(before: readonly Member[], now: readonly Member[]): boolean {
  const nowhere = (member: Member): Member => ({ ...member, host: 'h', port: 1, peerPort: 1 });
  return textOf(before.map(nowhere)) === textOf(now.map(nowhere));
}

function isAddress(host: string): boolean {
  return host.includes(':') || /^\d+(?:\.\d+){3}$/.test(host);
}

/** Formats the members as on a command line, leaving out default values. */
function textOf(members: readonly Member[]): string {
  return members
    .map(({ id, host, port, peerPort, weight, datacenter, zone = '' }) => {
      const peers = peerPort === port + 10_000 ? '' : `@${peerPort}`;
      const share = weight === 1 ? '' : `/${weight}`;
      const place = datacenter === undefined ? zone && `+${zone}` : `+${datacenter}:${zone}`;
      return `${id}=${addressText(host, port)}${peers}${share}${place}`;
    })
    .join(',');
}
