/**
 * Spreads out the handovers of a busy node's shards or slots. Each one stalls their requests for a moment, and leaves the
 * successor with an empty cache. So they go in portions, and the next one waits until requests are on time again.
 */
import type { ClientLoad } from './client-load.ts';
import type { Clock } from '../runtime/runtime.ts';

/** A portion is this share of the parts, and at least one. */
const PORTION = 1 / 16;
/** The time between two portions: on a node that stops, while requests are on time, and while they are late. */
const INTERVAL_MS = { stopping: 100, onTime: 1000, late: 8000 };
const ON_TIME_FROM = 1 / 2;
const BUSY_BELOW_SPARE = 1 / 2;

type Clients = Pick<ClientLoad, 'isQuiet' | 'spare' | 'transferAllowance'>;

export class HandOverRamp {
  readonly #clock: Clock;
  readonly #clients: Clients;
  readonly #portion: number;
  #portionMs = -Infinity;
  #left = 0;

  constructor(clock: Clock, clients: Clients, parts: number) {
    this.#clock = clock;
    this.#clients = clients;
    this.#portion = Math.ceil(parts * PORTION);
  }

  get isBusy(): boolean {
    const nowMs = this.#clock.monotonicMs();
    return !this.#clients.isQuiet(nowMs) && this.#clients.spare(nowMs) < BUSY_BELOW_SPARE;
  }

  /** True if the node leads only one shard, and is busy. A handover would then move the load to a colder node, and spread nothing. */
  isFutile(ledShards: () => number): boolean {
    return this.isBusy && ledShards() === 1;
  }

  /** Returns true if a part may be handed over now, and counts it. `heedsLateness`: late requests slow the ramp down. */
  take(isStopping: boolean, heedsLateness = true): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (this.#clients.isQuiet(nowMs)) return true;
    const kind = isStopping
      ? 'stopping'
      : heedsLateness && this.#clients.transferAllowance('planned', nowMs) < ON_TIME_FROM
        ? 'late'
        : 'onTime';
    if (nowMs - this.#portionMs >= INTERVAL_MS[kind]) [this.#portionMs, this.#left] = [nowMs, this.#portion];
    return this.#left-- > 0;
  }
}
