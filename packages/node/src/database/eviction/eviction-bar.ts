/**
 * Keeps shards and nodes from evicting good keys while others have worse ones. Each of them samples only its own keys, and
 * notes their median worth. A key that is worth more than the lowest median stays. If keys are spread evenly, the medians
 * are alike, and no victim comes near them.
 *
 * Using a key raises its worth, so an outdated median only delays the others.
 */
import type { Runtime } from '../../runtime/runtime.ts';

/** On the wire: the median of a sampler that has no recent sample, and of one that can evict nothing. */
const UNKNOWN = -Infinity;
export const NO_CANDIDATES = Infinity;
/** A median is valid for this long, and eviction waits as long for one that is unknown. */
const VALID_MS = 2000;

export class EvictionBar {
  readonly #clock: Runtime['clock'];
  readonly #medians = new Map<object, { readonly median: number; readonly atMs: number }>();
  #waitingSinceMs = 0;
  #lastWaitMs = -Infinity;

  constructor(clock: Runtime['clock']) {
    this.#clock = clock;
  }

  /** Makes the others wait for the sampler's first median. */
  add(sampler: object): void {
    this.note(sampler, UNKNOWN);
  }

  remove(sampler: object): void {
    this.#medians.delete(sampler);
  }

  note(sampler: object, median: number): void {
    this.#medians.set(sampler, { median, atMs: this.#clock.monotonicMs() });
  }

  /** Forgets the medians, because another policy measures worth differently. */
  reset(): void {
    for (const sampler of this.#medians.keys()) this.add(sampler);
  }

  /** The medians of this node's samplers. */
  medians(): readonly number[] {
    const nowMs = this.#clock.monotonicMs();
    return Array.from(this.#medians.values(), ({ median, atMs }) => (nowMs - atMs < VALID_MS ? median : UNKNOWN));
  }

  /** The highest worth that a victim may have, given the medians of the other members. */
  height(ofOthers: readonly number[]): number {
    const [nowMs, all] = [this.#clock.monotonicMs(), [...this.medians(), ...ofOthers]];
    const known = all.filter((median) => median !== UNKNOWN);
    const isWaiting = known.length < all.length;
    if (nowMs - this.#lastWaitMs > VALID_MS) this.#waitingSinceMs = nowMs;
    this.#lastWaitMs = isWaiting ? nowMs : -Infinity;
    return isWaiting && nowMs - this.#waitingSinceMs < VALID_MS ? UNKNOWN : Math.min(...known);
  }
}
