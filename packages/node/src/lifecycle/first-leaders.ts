/**
 * Delays the readiness of a node that has just started until its consistent databases serve. The node does not wait
 * while a member is unreachable, because the nodes of a cluster may be started one by one. In that case only the last
 * node to start waits.
 */
import type { Outage } from '../consistent/group/status.ts';
import type { NodeContext } from './node-context.ts';

/**
 * The longest time that a starting node waits for its consistent databases to serve. A database that stays down must
 * not keep clients from using the node's other databases.
 */
const WAIT_MS_MAX = 30_000;

export class FirstLeaders {
  readonly #node: NodeContext;
  #untilMs: number;

  constructor(node: NodeContext) {
    this.#node = node;
    this.#untilMs = node.runtime.clock.monotonicMs() + WAIT_MS_MAX;
  }

  /**
   * Returns why a consistent database does not serve yet, or undefined if the node need not wait. Once all databases
   * have served, the node never waits again, even during a later election.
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
