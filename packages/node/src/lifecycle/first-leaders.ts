/**
 * A node that has just started is not ready until its consistent databases serve. It does not wait while a member is
 * absent, because the nodes of a cluster may be started one by one. So the last node to start waits for the cluster.
 */
import type { Outage } from '../consistent/group/status.ts';
import type { NodeContext } from './node-context.ts';

/** The longest wait. A database that stays down must not keep clients from using the node's other databases. */
const WAIT_MS_MAX = 30_000;

export class FirstLeaders {
  readonly #node: NodeContext;
  #untilMs: number;

  constructor(node: NodeContext) {
    this.#node = node;
    this.#untilMs = node.runtime.clock.monotonicMs() + WAIT_MS_MAX;
  }

  /**
   * Describes what the node waits for, if anything. Once all databases have served, the node ignores later elections.
   */
  awaited(): string | undefined {
    const { parts, transport, consistent } = this.#node.running;
    if (!parts || !transport || !consistent || this.#node.runtime.clock.monotonicMs() >= this.#untilMs)
      return undefined;
    const outages = consistent.numbers.flatMap<Omit<Outage, 'advice'>>(
      (database) =>
        consistent.host(database)?.groups.flatMap(({ outage }) => outage ?? []) ?? {
          problem: `consistent database ${database} is starting`,
        },
    );
    if (outages.length === 0) this.#untilMs = -Infinity;
    if (parts.placement.ring.members.some(({ id }) => !transport.reachable(id) && transport.hasFailed(id)))
      return undefined;
    return outages.find(({ needsOperator }) => !needsOperator)?.problem;
  }
}
