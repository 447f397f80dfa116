/** Merges single slots from a peer on demand, outside the rounds of anti-entropy. It sends the peer no records. */
import { Alarm } from '../alarm.ts';
import type { Millis } from '../effects.ts';
import type { NodeId } from '../wire/messages.ts';
import { type AntiEntropyContext, type AntiEntropyDependencies, newCounters } from './context.ts';
import { resolveAntiEntropyOptions } from './options.ts';
import { newRebuildState } from './rebuild.ts';
import { type LaneReply, SlotExchange, type SlotPlan } from './slot-exchange.ts';

export class SlotPulls {
  readonly #context: AntiEntropyContext;
  /** Each with its peer. */
  readonly #exchanges = new Map<SlotExchange, { readonly peer: NodeId; readonly ended: SlotPlan['ended'] }>();

  constructor(deps: AntiEntropyDependencies) {
    const [options, alarm] = [resolveAntiEntropyOptions(deps.options), new Alarm(deps.out)];
    this.#context = { deps, options, alarm, counters: newCounters(), rebuild: newRebuildState(deps), now: 0 };
  }

  /** Calls `done` once: with true if this node holds all that the peer held when it was asked. */
  pull(
    { peer, slot, group }: Pick<SlotPlan, 'peer' | 'slot' | 'group'>,
    now: Millis,
    done: (isMerged: boolean) => void,
  ): void {
    const { deps } = this.#context;
    const ringEpoch = deps.ringEpoch();
    const ended: SlotPlan['ended'] = (end) => {
      this.#exchanges.delete(exchange);
      done(end === 'agreed');
    };
    const problem: SlotPlan['problem'] = () => (deps.ringEpoch() === ringEpoch ? undefined : 'epoch');
    const exchange = new SlotExchange(this.#context, { peer, slot, group, ringEpoch, problem, ended, isOneWay: true });
    this.#context.now = now;
    this.#exchanges.set(exchange, { peer, ended });
    exchange.begin(false);
  }

  /** Ignores replies that answer none of its questions. */
  receive(from: NodeId, reply: LaneReply, now: Millis): void {
    this.#context.now = now;
    for (const [exchange, { peer }] of [...this.#exchanges]) if (peer === from) exchange.receive(reply);
  }

  unreachable(node: NodeId): void {
    for (const [exchange, { peer, ended }] of [...this.#exchanges]) {
      if (peer !== node) continue;
      exchange.stop();
      ended('failed');
    }
  }

  tick(now: Millis): void {
    this.#context.now = now;
    this.#context.alarm.rang(now);
    for (const exchange of [...this.#exchanges.keys()]) exchange.tick();
    for (const { atMs } of this.#exchanges.keys()) this.#context.alarm.set(atMs);
  }
}
