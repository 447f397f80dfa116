/**
 * Anti-entropy finds and repairs differences between two owners of a slot, whatever their cause. It is always on. In
 * each interval it runs a round (round.ts) with every reachable peer, one after the other. It also runs a round soon
 * after a peer has returned, and answers the rounds of other nodes (answer.ts). Nodes with equal data exchange only
 * sums of leaves. Otherwise only the records that differ are sent. The same rounds rebuild replicas that are not in
 * sync. They then begin as soon as a peer can be reached, and repeat until nothing is missing.
 *
 * A round with a peer in another data centre may take minutes. Therefore rounds with far peers and rounds with near
 * peers have separate queues: a near round never waits for a far one.
 */
import { Alarm } from '../alarm.ts';
import type { Millis } from '../effects.ts';
import type {
  ExchangeKeysMessage,
  ExchangeLeavesMessage,
  ExchangeRangesMessage,
  ExchangeTableMessage,
  NodeId,
} from '../wire/messages.ts';
import { below } from '../random.ts';
import { answerKeys, answerLeaves, answerTable } from './answer.ts';
import {
  type AntiEntropyContext,
  type AntiEntropyCounters,
  type AntiEntropyDependencies,
  newCounters,
  type RoundEnd,
} from './context.ts';
import { resolveAntiEntropyOptions } from './options.ts';
import { RangeAnswers } from './range-answers.ts';
import { newRebuildState } from './rebuild.ts';
import { type ExchangeReply, Round } from './round.ts';

/** The delay before another round with a peer that still holds data which the local replicas lack. */
const REBUILD_RETRY_MS = 1000;
const REFUSED_RETRY_MS = 10_000;
/** The most peers that missing replicas are fetched from at once. */
const SOURCES_MAX = 3;

export type ExchangeMessage =
  ExchangeLeavesMessage | ExchangeKeysMessage | ExchangeRangesMessage | ExchangeTableMessage | ExchangeReply;

export class AntiEntropy {
  readonly #context: AntiEntropyContext;
  /** For each peer, the earliest time to begin a round with it. */
  readonly #due = new Map<NodeId, Millis>();
  readonly #rounds = new Map<NodeId, Round>();
  readonly #rangeAnswers: RangeAnswers;
  #nextIntervalMs: Millis | undefined;

  constructor(dependencies: AntiEntropyDependencies) {
    this.#context = {
      deps: dependencies,
      options: resolveAntiEntropyOptions(dependencies.options),
      counters: newCounters(),
      alarm: new Alarm(dependencies.out),
      rebuild: newRebuildState(dependencies),
      now: 0,
    };
    this.#rangeAnswers = new RangeAnswers(this.#context);
  }

  get counters(): Readonly<AntiEntropyCounters> {
    return this.#context.counters;
  }

  /** Schedules a comparison soon with a peer that has become reachable again. */
  memberReturned(node: NodeId, now: Millis): void {
    const { options, deps, alarm } = this.#context;
    this.#context.now = now;
    const later = now + options.returnedAfterMs + below(deps.random, options.returnedAfterMs + 1);
    const at = deps.filling?.waitsFor(node) ? now : later;
    // Keep an earlier due time, so that a flapping connection cannot postpone the comparison forever.
    this.#due.set(node, Math.min(at, this.#due.get(node) ?? Infinity));
    alarm.set(at);
  }

  /** Starts to rebuild the local replicas from all reachable peers. Call this when replicas are no longer in sync. */
  fill(now: Millis): void {
    this.#context.now = now;
    for (const { peer } of this.#context.deps.peers()) this.#due.set(peer, now);
    this.#context.alarm.set(now);
  }

  /**
   * Advances the running rounds, and begins those that are due. The first call schedules the periodic rounds, starting
   * at a random time within one interval.
   */
  tick(now: Millis): void {
    const { alarm } = this.#context;
    this.#context.now = now;
    alarm.rang(now);
    this.#rangeAnswers.tick();
    for (const round of this.#rounds.values()) round.tick();
    const nextIntervalMs = this.#interval(now);
    this.#begin(now);
    alarm.set(Math.min(nextIntervalMs, this.#earliestDue()));
    for (const { atMs } of this.#rounds.values()) alarm.set(atMs);
  }

  /**
   * Answers a peer's request, or passes a reply to the round with that peer. Replies that match no request in flight
   * are ignored, so the caller may pass in every `replicate-reply`.
   */
  receive(from: NodeId, message: ExchangeMessage, now: Millis): void {
    const context = this.#context;
    context.now = now;
    switch (message.kind) {
      case 'exchange-leaves':
        return context.deps.out.send(from, answerLeaves(context, from, message));
      case 'exchange-keys':
        return context.deps.out.send(from, answerKeys(context, from, message));
      case 'exchange-table':
        return answerTable(context, from, message);
      case 'exchange-ranges':
        return this.#rangeAnswers.receive(from, message);
      default:
        this.#rounds.get(from)?.receive(message);
    }
  }

  /** Schedules a round with every peer if a new interval has begun. Returns the start of the next interval. */
  #interval(now: Millis): Millis {
    const { options, deps } = this.#context;
    this.#nextIntervalMs ??= now + below(deps.random, options.intervalMs);
    if (now < this.#nextIntervalMs) return this.#nextIntervalMs;
    for (const { peer } of deps.peers()) this.#due.set(peer, Math.min(now, this.#due.get(peer) ?? Infinity));
    this.#nextIntervalMs = now + options.intervalMs;
    return this.#nextIntervalMs;
  }

  /**
   * Returns when the next round is due. Peers that must wait for a running round are ignored, because the end of that
   * round sets the alarm for them.
   */
  #earliestDue(): Millis {
    let earliest = Infinity;
    for (const [peer, at] of this.#due) if (!this.#mustWait(peer)) earliest = Math.min(earliest, at);
    return earliest;
  }

  #isFar(peer: NodeId): boolean {
    return this.#context.deps.isFar?.(peer) === true;
  }

  /**
   * Whether a round with the peer must wait for a running round. Usually one round may run within this data centre, and
   * one with another data centre. While replicas are missing, either several rounds run within this data centre, or a
   * single round fetches from another data centre what no nearer peer has.
   */
  #mustWait(peer: NodeId): boolean {
    if (this.#rounds.size === 0) return false;
    const running = [...this.#rounds.keys()];
    if (this.#context.deps.filling?.isAnyMissing() !== true)
      return running.some((other) => this.#isFar(other) === this.#isFar(peer));
    return this.#rounds.has(peer) || running.length >= SOURCES_MAX || [peer, ...running].some((id) => this.#isFar(id));
  }

  #begin(now: Millis): void {
    const { deps, counters } = this.#context;
    for (const [peer, at] of this.#due) {
      if (at > now || this.#mustWait(peer)) continue;
      this.#due.delete(peer);
      const shared = [...this.#context.deps.peers()].filter((each) => each.peer === peer);
      if (peer === deps.self || shared.length === 0 || !deps.reach.reachable(peer)) continue;
      counters.rounds++;
      const failed = counters.slotsFailed;
      const ended = (end: RoundEnd): void => {
        // Report the peer as compared only if no slot has failed during this round. All rounds share the counter, so
        // another round's failure also delays the report until the next comparison.
        if (end === 'complete' && counters.slotsFailed === failed) deps.onCompared?.(peer, now);
        this.#rounds.delete(peer);
        if (end === 'refused' && deps.awaitsComparison?.()) this.#repeatLater(peer);
        this.#ended(end);
      };
      const round = new Round(this.#context, { peer, shared, ended });
      this.#rounds.set(peer, round);
      round.tick();
    }
  }

  #repeatLater(peer: NodeId): void {
    this.#due.set(peer, Math.min(this.#context.now + REFUSED_RETRY_MS, this.#due.get(peer) ?? Infinity));
  }

  #ended(end: RoundEnd): void {
    const { counters, now } = this.#context;
    counters.ends[end]++;
    this.#continueRebuild(now);
    // The next peer's round starts in a separate tick, never from within the last step of this round.
    if (this.#due.size > 0) this.#context.alarm.set(Math.max(this.#context.now, this.#earliestDue()));
  }

  /**
   * Schedules a round with each reachable peer that holds missing data, because it may have what the previous peer
   * could not supply. Other data centres are asked only after all nearer peers.
   */
  #continueRebuild(now: Millis): void {
    const { deps } = this.#context;
    for (const peer of new Set([...deps.peers()].map((shared) => shared.peer))) {
      if (!deps.reach.reachable(peer) || deps.filling?.waitsFor(peer) !== true) continue;
      this.#due.set(peer, Math.min(now + REBUILD_RETRY_MS, this.#due.get(peer) ?? Infinity));
    }
  }
}
