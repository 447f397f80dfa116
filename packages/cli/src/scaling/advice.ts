/** Computes from the members' load how many members there should be. Pure. */
import { capacityOf } from './capacity.ts';
import { cpuLoad, type MemberLoad } from './load.ts';

export interface Limits {
  readonly nodesMin: number;
  readonly nodesMax: number;
  /** In percent of the cluster's capacity. */
  readonly loadPercent: number;
  /** In percent of a member's CPU limit, or of one core if that is less. It replaces `loadPercent`. */
  readonly cpuPercent?: number | undefined;
  /** Undefined if more nodes do not add disk space. */
  readonly diskPercent: number | undefined;
  /** Undefined means no limit on latency. */
  readonly p99Ms: number | undefined;
  /** The traffic for which nodes were last added, if the cluster has been above `loadPercent` ever since. */
  readonly grownAtRequestsPerSecond?: number | undefined;
}

export interface Advice {
  readonly action: 'none' | 'join' | 'leave';
  /** How many nodes should join; 1 if a node should leave. */
  readonly nodes: number;
  readonly reasons: readonly string[];
}

export const DEFAULT_LIMITS = { loadPercent: 60, diskPercent: 70 } as const;
/**
 * A member leaves only if the others then stay within this share of their limits. Otherwise it would soon be needed
 * again.
 */
const CALM_SHARE = 0.8;
/**
 * New nodes may add little capacity, because requests then share fewer messages. So the same traffic is no reason to add
 * nodes twice. It must have risen by this factor, or use this share of the capacity.
 */
const GROWS_AGAIN = { traffic: 1.1, used: 0.95 } as const;

interface Demand {
  /** How many nodes it takes, as a fraction. */
  readonly nodes: number;
  readonly reason: string;
}

export function advise(loads: readonly MemberLoad[], limits: Limits): Advice {
  const count = loads.length;
  const demands = demandsOf(loads, limits);
  const most = Math.max(...demands.map(({ nodes }) => nodes));
  const wanted = Math.ceil(most);
  if (count < limits.nodesMin) {
    const reasons = [`the minimum is ${limits.nodesMin} nodes`];
    return { action: 'join', nodes: limits.nodesMin - count, reasons };
  }
  if (wanted > count) {
    const reasons = demands.filter(({ nodes }) => nodes > count).map(({ reason }) => reason);
    if (count >= limits.nodesMax) {
      return { action: 'none', nodes: 0, reasons: [...reasons, `the maximum is ${limits.nodesMax} nodes`] };
    }
    return { action: 'join', nodes: Math.min(wanted, limits.nodesMax) - count, reasons };
  }
  const reasons = demands.map(({ reason }) => reason);
  if (count > limits.nodesMax && count > limits.nodesMin) {
    return { action: 'leave', nodes: 1, reasons: [`the maximum is ${limits.nodesMax} nodes`] };
  }
  const isCalm = most <= (count - 1) * CALM_SHARE;
  if (isCalm && count > limits.nodesMin) return { action: 'leave', nodes: 1, reasons };
  return { action: 'none', nodes: 0, reasons };
}

function demandOfRequests(loads: readonly MemberLoad[], limits: Limits): Demand {
  const { loadPercent, cpuPercent, grownAtRequestsPerSecond = 0 } = limits;
  if (cpuPercent === undefined) {
    const { used, requestsPerSecond } = capacityOf(loads);
    const reason = `the cluster uses ${percent(used)} of its capacity; the limit is ${loadPercent} %`;
    const nodes = (loads.length * used * 100) / loadPercent;
    const isSameTraffic = requestsPerSecond < GROWS_AGAIN.traffic * grownAtRequestsPerSecond;
    if (nodes > loads.length && isSameTraffic && used < GROWS_AGAIN.used)
      return { nodes: loads.length, reason: `${reason}, but nodes were already added for this traffic` };
    // The estimate is rough, so only the first new node is added for a fraction of one.
    return { nodes: nodes > loads.length + 1 ? Math.floor(nodes) : nodes, reason };
  }
  const busy = loads.reduce((total, load) => total + cpuLoad(load), 0);
  const available = loads.some(({ cpuLimitCores = 1 }) => cpuLimitCores < 1) ? 'its available CPU' : 'a core';
  const reason = `a node keeps ${percent(busy / loads.length)} of ${available} busy; the limit is ${cpuPercent} %`;
  return { nodes: (busy * 100) / cpuPercent, reason };
}

function demandsOf(loads: readonly MemberLoad[], limits: Limits): readonly Demand[] {
  const [count, { diskPercent, p99Ms }] = [loads.length, limits];
  const demands = [demandOfRequests(loads, limits)];
  if (diskPercent !== undefined) {
    const full = loads.reduce(
      (sum, { dataBytes, freeBytes }) => sum + dataBytes / Math.max(1, dataBytes + freeBytes),
      0,
    );
    const reason = `the data takes ${percent(full / count)} of the available space; the limit is ${diskPercent} %`;
    demands.push({ nodes: (full * 100) / diskPercent, reason });
  }
  const slowest = Math.max(0, ...loads.map((load) => load.p99Ms ?? 0));
  if (p99Ms !== undefined && slowest > 0) {
    // Nobody can compute how many nodes make requests faster: one more is tried.
    const nodes = slowest > p99Ms ? count + 1 : (count * slowest) / p99Ms;
    demands.push({ nodes, reason: `the p99 latency is ${slowest} ms; the limit is ${p99Ms} ms` });
  }
  return demands;
}

function percent(share: number): string {
  return `${Math.round(share * 100)} %`;
}

/**
 * Picks the member that leaves: the last by name in the zone with most members. `mayLeave` says which members may be
 * picked.
 */
export function memberToLeave(
  loads: readonly Pick<MemberLoad, 'id' | 'zone'>[],
  mayLeave: (id: string) => boolean = () => true,
): string | undefined {
  const inZone = (zone: string | undefined): number => loads.filter((load) => load.zone === zone).length;
  const [first] = loads
    .filter(({ id }) => mayLeave(id))
    .sort((a, b) => inZone(b.zone) - inZone(a.zone) || b.id.localeCompare(a.id, 'en', { numeric: true }));
  return first?.id;
}
