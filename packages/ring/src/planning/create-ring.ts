/**
 * The first ring of a cluster. Where no zones are named, circles are dealt until one balances replicas as well as primaries. Where
 * they are, the first circle is planned, as later rings are: zones are seldom equal, and a walk around a circle cannot balance them.
 *
 * Nodes compute the id of their cluster from this ring, and one with a new disk does so again. So it must not change between
 * versions for the same members. For that reason it does not tell apart the nodes of one host, as later rings do.
 */
import { zoneOf } from './failure-domains.ts';
import { checkMembers, copiesAmong, type Member } from '../member.ts';
import { type InitialRingOptions, resolveOptions } from '../options.ts';
import { planRuns } from './planner.ts';
import type { RingParts, RingRun } from '../ring-parts.ts';
import { SLOT_COUNT } from '../slot.ts';
import { dealVirtualNodes, type VirtualNode } from './virtual-nodes.ts';
import { distinctFrom, spreadOverZones } from './walk.ts';

const DEALS_MAX = 8;
/** A circle is good enough if no member's load exceeds its fair share by more than this factor. */
const IMBALANCE_MAX = 1.005;

export function createRing(members: readonly Member[], options: InitialRingOptions): RingParts {
  const checked = checkMembers(members);
  const { replicas, virtualNodesPerNode } = resolveOptions(options);
  const rowLength = copiesAmong(checked, replicas);
  const deal = (salt: number) => runsOf(dealVirtualNodes(checked, { virtualNodesPerNode, rowLength, salt }), rowLength);
  const hasZones = checked.some(({ zone }) => zone !== undefined);
  const asOwnNodes = checked.map((member) => ({ ...member, port: member.peerPort }));
  const runs = hasZones
    ? planRuns(deal(0), { members: asOwnNodes, rowLength, virtualNodesPerNode })
    : bestDeal(checked, rowLength, deal);
  return { epoch: 1, replicas, members: checked, runs };
}

/** Some members and weights cannot be balanced, such as weights 1, 1 and 4. Then the best of a few deals is taken. */
function bestDeal(
  members: readonly Member[],
  rowLength: number,
  deal: (salt: number) => readonly RingRun[],
): readonly RingRun[] {
  let best = deal(0);
  let least = imbalance(best, members, rowLength);
  for (let salt = 1; salt < DEALS_MAX && least > IMBALANCE_MAX; salt++) {
    const runs = deal(salt);
    const other = imbalance(runs, members, rowLength);
    if (other < least) {
      best = runs;
      least = other;
    }
  }
  return best;
}

/** How far the most loaded member is above its share of all replicas: 1 is perfect. */
function imbalance(runs: readonly RingRun[], members: readonly Member[], rowLength: number): number {
  const weights = members.reduce((sum, member) => sum + member.weight, 0);
  const loads = new Map(members.map((member) => [member.id, 0]));
  for (const { from, to, row } of runs) {
    for (const id of row) loads.set(id, (loads.get(id) as number) + to - from + 1);
  }
  const relative = members.map(({ id, weight }) => {
    const share = Math.min(1, (rowLength * weight) / weights) * SLOT_COUNT;
    return (loads.get(id) as number) / share;
  });
  return Math.max(...relative);
}

function runsOf(circle: readonly VirtualNode[], rowLength: number): RingRun[] {
  const owners = circle.map((node) => node.owner);
  const zoneCount = Math.min(rowLength, new Set(owners.map(zoneOf)).size);
  const isEnough = (met: ReadonlySet<Member>) =>
    met.size >= rowLength && new Set(Array.from(met, zoneOf)).size >= zoneCount;
  let next = 0;
  return circle.map(({ length }, index) => {
    const from = next;
    next += length;
    const met = distinctFrom(owners, index, isEnough);
    const row = spreadOverZones(met, rowLength).map((member) => member.id);
    return { from, to: next - 1, row };
  });
}
