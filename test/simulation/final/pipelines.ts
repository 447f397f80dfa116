/**
 * I37, I38: while all nodes can reach each other, however slow or paused, nobody sees a pipeline out of order or half of
 * a write. That takes quorums that overlap, in one data centre.
 */
import type { History } from '../history.ts';
import { InvariantViolation } from '../invariant.ts';
import { areHarmless } from './appends.ts';
import type { FinalState } from './state.ts';

export function pipelinesAreSeenInOrder(
  { anomalies, cutAtMs }: History,
  state: FinalState,
  faults: readonly string[],
): void {
  const { n, r, w, datacenters } = state.cluster.settings;
  if (!areHarmless(faults) || 2 * w <= n || r + w <= n || datacenters !== undefined || state.generationOf(0) > 0)
    return;
  const first = anomalies.find(({ atMs }) => atMs < cutAtMs);
  if (first !== undefined)
    throw new InvariantViolation(first.invariant, `at ${Math.round(first.atMs)} ms, ${first.text}`, first.key);
}
