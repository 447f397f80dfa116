/**
 * Of several data centres, one is the home: its owners of a slot make the slot's decisions. A ring that names no home has
 * that of its lowest member number. The functions of change.ts name none, so their result must pass `keepHome`.
 *
 *   moveHome ─► the ring names the new home and the former one ─► the new home has merged the former ─► settleHome
 */
import { inEach } from './datacenter-change.ts';
import type { Home } from './datacenters.ts';
import { RingError } from './errors.ts';
import { Ring } from './ring.ts';

function withHome(ring: Ring, home: Home | undefined): Ring {
  return Ring.join(new Map([...ring.datacenters, ...ring.planned]), ring.standings, home);
}

function hasLiveMembers(ring: Ring, datacenter: string): boolean {
  return ring.datacenters.get(datacenter)?.members.some(({ isLost }) => isLost !== true) === true;
}

/** Begins to move the home. Throws `RING_CHANGE`. */
export function moveHome(ring: Ring, name: string): Ring {
  const refuse = (why: string): never => {
    throw new RingError('RING_CHANGE', why);
  };
  const { home } = ring;
  if (home === undefined) return refuse('the members name no data centre, so there is no home to move');
  if (!ring.datacenters.has(name))
    refuse(`there is no data centre '${name}', only ${[...ring.datacenters.keys()].join(', ')}`);
  refuseWhileHomeMoves(ring);
  if (home.name === name) refuse(`${name} is the home already`);
  if (!hasLiveMembers(ring, name)) refuse(`all members of ${name} are lost`);
  if (ring.change !== undefined) refuse('a membership change is staged or under way; wait until it ends, or abort it');
  return withHome(inEach(ring), { name, former: home.name });
}

/** Ends the move of the home. */
export function settleHome(ring: Ring): Ring {
  return withHome(inEach(ring), ring.home && { name: ring.home.name });
}

/** Throws `RING_CHANGE`. */
export function refuseWhileHomeMoves({ home }: Ring): void {
  if (home?.former !== undefined)
    throw new RingError('RING_CHANGE', `the home is moving from ${home.former} to ${home.name}; wait until that ends`);
}

/**
 * Gives `next` the home of the ring before it, unless it names its own. If that home has no live member left, another
 * data centre takes over. The result names the home only if it must.
 */
export function keepHome(before: Ring, next: Ring): Ring {
  const wanted = next.namedHome ?? before.home;
  if (wanted === undefined) return next;
  const { name, former } = wanted;
  const live = [...next.datacenters.keys()].filter((each) => hasLiveMembers(next, each));
  const settled = live.filter((each) => !next.standings.has(each));
  const heir = [name, former, ...settled, ...live].find((each) => each !== undefined && live.includes(each)) ?? name;
  if (heir === name && former !== undefined && next.datacenters.has(former)) return withHome(next, wanted);
  const unnamed = next.namedHome === undefined ? next : withHome(next, undefined);
  return unnamed.home?.name === heir ? unnamed : withHome(next, { name: heir });
}
