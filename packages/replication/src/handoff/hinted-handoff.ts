/**
 * Hinted handoff delivers the writes that this node keeps for unreachable owners, once those owners are back.
 *
 * Invariants:
 * - a hint is removed only after its target has acknowledged it as durable, and only if it still has the same id:
 *   a hint that was replaced in flight stays and goes with the next batch;
 * - at most one batch per target is in flight; a target out of reach costs nothing;
 * - retries never stop: every failure is retried after a bounded wait, and a sweep finds hints that were missed.
 * The target merges what it gets (never overwrites), so delivering twice, late, or after a newer write is harmless.
 */
import { Alarm } from '../alarm.ts';
import type { RecordSenderDependencies } from '../background.ts';
import type { Millis } from '../effects.ts';
import type { NodeId, ReplicateReplyMessage } from '../wire/messages.ts';
import { below } from '../random.ts';
import type { Hint } from '../replica-store.ts';
import { backoffMs, Delivery, nextBatch } from './hint.ts';
import { type HandoffOptions, resolveHandoffOptions } from './options.ts';

export interface HandoffDependencies extends RecordSenderDependencies {
  readonly options?: HandoffOptions;
}

/** The state of the delivery of hints to one target, for display to operators. */
export interface HandoffProgress {
  readonly target: NodeId;
  readonly reachable: boolean;
  readonly phase: Delivery['phase'];
  /** Tries that failed in a row. */
  readonly failures: number;
  /** When the next attempt is due, by the monotonic clock. Undefined if no attempt is scheduled. */
  readonly nextTryMs: Millis | undefined;
  /** The number of hints that the target has refused, and that are skipped until a later retry. */
  readonly setAside: number;
}

/** The reasons for refusing a batch that a single hint may cause. All other reasons concern the target as a whole. */
const ABOUT_THE_ITEMS: ReadonlySet<string> = new Set(['corrupt', 'not-owner', 'failed']);

export class HintedHandoff {
  readonly counters = {
    batchesSent: 0,
    hintsDelivered: 0,
    refusals: 0,
    timeouts: 0,
    storeErrors: 0,
  };
  readonly #deps: HandoffDependencies;
  readonly #options: Required<HandoffOptions>;
  readonly #deliveries = new Map<NodeId, Delivery>();
  readonly #alarm: Alarm;
  readonly #byStream = new Map<number, Delivery>();
  #sweepMs: Millis = -Infinity;
  /** The latest `now` that a method has received. The store's callbacks use it, because they are given no time. */
  #now: Millis = 0;

  constructor(dependencies: HandoffDependencies) {
    this.#deps = dependencies;
    this.#options = resolveHandoffOptions(dependencies.options);
    this.#alarm = new Alarm(dependencies.out);
  }

  progress(): readonly HandoffProgress[] {
    return [...this.#deliveries.values()].map(({ target, reachable, phase, failures, dueMs, aside }) => ({
      target,
      reachable,
      phase,
      failures,
      nextTryMs: dueMs === Infinity ? undefined : dueMs,
      setAside: aside.size,
    }));
  }

  /** When the target last acknowledged hints. -Infinity if it never has. */
  deliveredMs(target: NodeId): Millis {
    return this.#deliveries.get(target)?.deliveredMs ?? -Infinity;
  }

  /**
   * Call this when a connection to the target opens, to start the delivery of its hints. If the target is a data
   * centre, call it for each of its nodes that becomes reachable.
   */
  reachable(node: NodeId, now: Millis): void {
    this.#now = now;
    const delivery = this.#delivery(node);
    // If the target is a data centre, restart the delivery even though the target was already reachable. The newly
    // connected node may accept hints that another node there has refused.
    if (delivery.reachable && !delivery.isFar) return;
    delivery.reachable = true;
    this.#beginAnew(delivery, now);
  }

  /**
   * Call this when the connection to the node is lost. It suspends the delivery and stops waiting for an
   * acknowledgement. The hints in flight stay in the store.
   */
  unreachable(node: NodeId, now: Millis): void {
    this.#now = now;
    const delivery = this.#deliveries.get(node);
    if (delivery === undefined) return;
    delivery.reachable = false;
    delivery.dueMs = Infinity;
    if (delivery.phase === 'sent') this.#settle(delivery);
  }

  /**
   * Call this when a hint is kept for a reachable target that did not acknowledge in time. The hint is delivered after
   * `retryAfterMs`.
   */
  added(target: NodeId, now: Millis): void {
    this.#now = now;
    const delivery = this.#deliveries.get(target);
    // A running delivery continues until no hint is left, and a failed one already has a retry scheduled.
    if (delivery === undefined || delivery.phase !== 'idle' || delivery.failures > 0) return;
    const at = now + this.#options.retryAfterMs;
    if (at < delivery.dueMs) this.#due(delivery, at);
  }

  /** Call this when the target reports that it accepts writes again. The delivery restarts without its backoff. */
  takesWritesAgain(target: NodeId, now: Millis): void {
    this.#now = now;
    const delivery = this.#deliveries.get(target);
    if (delivery?.reachable) this.#beginAnew(delivery, now);
  }

  tick(now: Millis): void {
    this.#now = now;
    this.#alarm.rang(now);
    if (now >= this.#sweepMs) this.#sweep(now);
    let nextMs = this.#sweepMs;
    for (const delivery of this.#deliveries.values()) {
      if (delivery.phase === 'sent' && now >= delivery.deadlineMs) {
        this.counters.timeouts++;
        // Halve the next batch, because the link may be too slow to carry a batch of this size within the timeout.
        delivery.count = Math.ceil(delivery.batch.length / 2);
        this.#fail(delivery, now);
      } else if (delivery.phase === 'idle' && now >= delivery.dueMs) {
        this.#deliver(delivery, now);
      }
      if (delivery.phase !== 'removing') nextMs = Math.min(nextMs, delivery.dueMs, delivery.deadlineMs);
    }
    this.#alarm.set(nextMs);
  }

  receive(from: NodeId, reply: ReplicateReplyMessage, now: Millis): void {
    this.#now = now;
    const delivery = this.#byStream.get(reply.stream);
    if (delivery === undefined || delivery.target !== from) return;
    if (reply.status === 'stored') return this.#remove(delivery);
    this.counters.refusals++;
    if (ABOUT_THE_ITEMS.has(reply.reason)) this.#narrow(delivery, now);
    else this.#fail(delivery, now);
  }

  #delivery(target: NodeId): Delivery {
    let delivery = this.#deliveries.get(target);
    if (delivery === undefined) {
      delivery = new Delivery(target, this.#options);
      this.#deliveries.set(target, delivery);
    }
    return delivery;
  }

  /** Restarts the delivery and forgets its failures, because the target may now accept the hints that it refused. */
  #beginAnew(delivery: Delivery, now: Millis): void {
    delivery.failures = 0;
    // The link to another data centre is as slow as before, so keep the batch size that was found for it.
    if (!delivery.isFar) delivery.count = delivery.limits.count;
    delivery.aside.clear();
    if (delivery.phase !== 'idle') return;
    this.#due(delivery, now + below(this.#deps.random, this.#options.startWithinMs + 1));
  }

  /**
   * Schedules a delivery for targets that have hints but no delivery in progress. This finds, for example, hints that
   * were stored after the target's last delivery ended.
   */
  #sweep(now: Millis): void {
    this.#sweepMs = now + this.#options.sweepIntervalMs;
    const targets = this.#attempt(() => this.#deps.store.hintTargets()) ?? [];
    for (const target of targets) this.added(target, now);
  }

  #deliver(delivery: Delivery, now: Millis): void {
    delivery.dueMs = Infinity;
    if (!delivery.reachable) return;
    const next = this.#attempt(() => nextBatch(delivery, this.#deps.store, now));
    if (next === undefined) this.#fail(delivery, now);
    else if (next.hints.length > 0) this.#send(delivery, next.hints, now);
    else if (next.complete) this.#finished(delivery);
    else this.#due(delivery, now + this.#options.pauseMs);
  }

  #send(delivery: Delivery, batch: readonly Hint[], now: Millis): void {
    const { out, nextStream, header } = this.#deps;
    delivery.phase = 'sent';
    delivery.batch = batch;
    delivery.stream = nextStream();
    delivery.deadlineMs = now + this.#options.replyTimeoutMs;
    this.#byStream.set(delivery.stream, delivery);
    this.counters.batchesSent++;
    this.#alarm.set(delivery.deadlineMs);
    out.send(delivery.target, {
      kind: 'replicate',
      stream: delivery.stream,
      header: header(this.#options.replyTimeoutMs),
      purpose: 'handoff',
      hintFor: undefined,
      durability: 'sync',
      items: batch.map(({ address, record }) => ({ address, record })),
    });
  }

  /** Removes the hints of the batch, which the target now holds durably. */
  #remove(delivery: Delivery): void {
    const { batch } = delivery;
    const tookMs = this.#now - (delivery.deadlineMs - this.#options.replyTimeoutMs);
    const { pauseMs: leastMs } = this.#options;
    const pauseMs = delivery.isFar || leastMs === 0 ? leastMs : Math.max(leastMs, tookMs);
    this.#settle(delivery);
    delivery.deliveredMs = this.#now;
    delivery.phase = 'removing';
    this.#deps.store.removeHints(batch, (error) => {
      delivery.phase = 'idle';
      if (error !== undefined) {
        this.counters.storeErrors++;
        return this.#fail(delivery, this.#now);
      }
      this.counters.hintsDelivered += batch.length;
      delivery.failures = 0;
      const isQuick = tookMs < this.#options.replyTimeoutMs / 4;
      if (isQuick) delivery.count = Math.min(delivery.limits.count, delivery.count * 2);
      this.#due(delivery, this.#now + pauseMs);
    });
  }

  /**
   * Handles a refusal that a single hint may have caused. It halves the batch to find that hint. Once a batch of one
   * hint is refused, that hint is set aside for a later retry.
   */
  #narrow(delivery: Delivery, now: Millis): void {
    const { length, 0: first } = delivery.batch;
    if (length === 1 && delivery.aside.size >= this.#options.setAsideMax) return this.#fail(delivery, now);
    if (length === 1 && first !== undefined) delivery.aside.set(first.id, now + this.#options.retryAfterMsMax);
    else delivery.count = Math.ceil(length / 2);
    this.#settle(delivery);
    this.#due(delivery, now + this.#options.retryAfterMs);
  }

  #fail(delivery: Delivery, now: Millis): void {
    this.#settle(delivery);
    delivery.failures++;
    this.#due(delivery, now + backoffMs(delivery.failures, this.#options, this.#deps.random));
  }

  /** Ends a delivery that has no hints left to send. If refused hints were set aside, it schedules their retry. */
  #finished(delivery: Delivery): void {
    delivery.failures = 0;
    const earliest = Math.min(Infinity, ...delivery.aside.values());
    if (earliest < Infinity) this.#due(delivery, earliest);
  }

  /** Ends the batch in flight, whatever its outcome. A late reply to it is ignored. */
  #settle(delivery: Delivery): void {
    this.#byStream.delete(delivery.stream);
    delivery.phase = 'idle';
    delivery.stream = 0;
    delivery.batch = [];
    delivery.deadlineMs = Infinity;
  }

  #due(delivery: Delivery, at: Millis): void {
    if (!delivery.reachable) return;
    delivery.dueMs = at;
    this.#alarm.set(at);
  }

  /**
   * Returns the result of `read`. If the store throws, counts the error and returns `undefined`. The caller must then
   * assume nothing and try again later.
   */
  #attempt<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch {
      this.counters.storeErrors++;
      return undefined;
    }
  }
}
