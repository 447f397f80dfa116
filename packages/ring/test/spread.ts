/** How well the copies of slots are spread over zones and hosts, found by trying every set of members. */
import * as fc from 'fast-check';
import { expect } from 'vitest';
import { zoneOf } from '../src/planning/failure-domains.ts';
import type { Member } from '../src/member.ts';
import type { Ring } from '../src/ring.ts';
import { someMembers } from './members.ts';

/** Of any weights, in a few zones and on a few hosts; some name no zone. */
export function membersAnywhere(count: number): fc.Arbitrary<Member[]> {
  const place = fc.record({
    zone: fc.constantFrom('a', 'b', 'c', 'd', undefined),
    weight: fc.constantFrom(0.5, 1, 1, 1, 2, 4),
    host: fc.constantFrom('h1', 'h2', 'h3', 'h4', 'h5'),
  });
  return fc.array(place, { minLength: count, maxLength: count }).map((places) =>
    someMembers(count, (i) => {
      const { zone, ...rest } = places[i] as (typeof places)[number];
      return zone === undefined ? rest : { ...rest, zone };
    }),
  );
}

/** How many pairs of members share a zone, then how many of them a host as well. */
function sharing(members: readonly Member[]): [zones: number, hosts: number] {
  const pairs = members.flatMap((a, i) => members.slice(i + 1).map((b) => [a, b] as const));
  const inZone = pairs.filter(([a, b]) => zoneOf(a) === zoneOf(b));
  return [inZone.length, inZone.filter(([a, b]) => a.host === b.host).length];
}

function subsets(members: readonly Member[], size: number): Member[][] {
  const [first, ...rest] = members;
  if (size === 0) return [[]];
  if (first === undefined) return [];
  return [...subsets(rest, size - 1).map((subset) => [first, ...subset]), ...subsets(rest, size)];
}

/** No members at all would be spread better over zones and hosts than the first n owners of each slot, for every n. */
export function expectSpread(ring: Ring): void {
  const rank = ([zones, hosts]: readonly [number, number]) => zones * 1000 + hosts;
  for (let n = 1; n <= ring.row(0).length; n++) {
    const least = Math.min(...subsets(ring.members, n).map((subset) => rank(sharing(subset))));
    for (const { from, row } of ring.runs()) {
      const owners = row.slice(0, n).map((id) => ring.member(id) as Member);
      expect(rank(sharing(owners)), `slot ${from}, ${n} of ${row.join(', ')}`).toBe(least);
    }
  }
}
