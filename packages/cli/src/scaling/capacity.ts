/**
 * Estimates how much of its capacity a cluster uses. Pure.
 *
 * CPU load alone says little. Each turn of a node's event loop has a fixed cost, mostly in system calls, which the
 * requests of that turn share. So a node at a third of its peak rate already uses most of its CPU, on small batches.
 * The estimate leaves that fixed cost out, because more traffic would make the batches larger instead of adding turns.
 */
import { cpuLoad, type MemberLoad } from './load.ts';

/**
 * The fixed cost of a turn, in small requests of the cluster. A ratio does not depend on the machine's speed. It is fitted
 * to reads and writes of 1 KB in both kinds of database. `npm run bench -- autoscale --estimates` checks it.
 */
const TURN_COST_REQUESTS = 0.45;
/** A turn's fixed cost is no higher than this. The rest of a longer turn is the work of large requests, or of peers. */
const TURN_COST_SECONDS_MAX = 250e-6;
/** Below this share, the estimate is mostly the work of an idle node. */
const USED_TO_TELL = 0.05;

export interface Capacity {
  /** 1 at the peak rate. */
  readonly used: number;
  readonly requestsPerSecond: number;
  /** How many more requests a second the cluster could serve, of the same mix. Undefined if it is too idle to tell. */
  readonly spareRequestsPerSecond: number | undefined;
}

export function capacityOf(loads: readonly MemberLoad[]): Capacity {
  const sum = (numberOf: (load: MemberLoad) => number): number =>
    loads.reduce((total, load) => total + numberOf(load), 0);
  const [requests, turns, cores] = [
    sum(({ requestsPerSecond }) => requestsPerSecond),
    sum(({ turnsPerSecond }) => turnsPerSecond),
    sum(({ cores }) => cores),
  ];
  const fixedShare =
    turns === 0
      ? 0
      : Math.min(
          (turns * TURN_COST_REQUESTS) / (turns * TURN_COST_REQUESTS + requests),
          (turns * TURN_COST_SECONDS_MAX) / cores,
        );
  const used = (sum(cpuLoad) / loads.length) * (1 - fixedShare);
  const spare = Math.max(0, requests / used - requests);
  const spareRequestsPerSecond = used < USED_TO_TELL ? undefined : Number(spare.toPrecision(2));
  return { used, requestsPerSecond: requests, spareRequestsPerSecond };
}
