/**
 * Judges long work, such as a transfer, by what it adds to the mean latency from before it. A busy node's requests are
 * always slower than an idle one's, so a fixed limit would hold such work back for no gain.
 */

/** The mean may rise by this factor, plus the margin. A repair may add more, because data has too few replicas until it ends. */
const ADDED = { planned: { factor: 1.5, marginMs: 2 }, repair: { factor: 2, marginMs: 8 } } as const;
/** An allowance rises slowly, because much of a transfer's work reaches the requests only later. */
const ALLOWANCE = { least: 1 / 8, fall: 0.7, risePerMs: 1 / 2500 } as const;
/**
 * Requests queue up if their mean latency is this far above the usual one. Work that can wait then gets only a part of its
 * least share. That ends after a while, because a longer overload comes from the clients themselves.
 */
const QUEUEING = { factor: 3, marginMs: 10, relief: 1 / 4, lastsMs: 20_000, endsAfterMs: 1000 } as const;
/** The usual mean follows a change within a few seconds, but within minutes during a transfer or a new queue. */
const WEIGHT = { usual: 1 / 50, disturbed: 1 / 2000 } as const;
const TRANSFER_LASTS_MS = 5000;

export type Transfer = keyof typeof ADDED;

export class AddedLatency {
  readonly #allowances: Record<Transfer, number> = { planned: 1, repair: 1 };
  #usualMs: number | undefined;
  #transferMs = -Infinity;
  /** When requests began to queue up, and when they last did. */
  #queueing = { sinceMs: -Infinity, lastMs: -Infinity };
  #answers = 0;
  #answersMs = 0;

  note(tookMs: number): void {
    this.#answers++;
    this.#answersMs += tookMs;
  }

  /** The factor on the pace of a transfer that is running: 1 while it adds little, and down to 1/8. */
  allowance(transfer: Transfer, nowMs: number): number {
    this.#transferMs = nowMs;
    return this.#allowances[transfer];
  }

  /** The factor on the least share of work that can wait. It is below 1 for a while after requests have begun to queue up. */
  relief(nowMs: number): number {
    const { sinceMs, lastMs } = this.#queueing;
    return nowMs - lastMs < QUEUEING.endsAfterMs && nowMs - sinceMs < QUEUEING.lastsMs ? QUEUEING.relief : 1;
  }

  /** Judges the answers since the last call. The margins grow as the node's `cores` shrink. */
  endWindow(nowMs: number, elapsedMs: number, cores: number): void {
    const meanMs = this.#answers === 0 ? 0 : this.#answersMs / this.#answers;
    const usualMs = this.#usualMs ?? meanMs;
    const exceeds = ({ factor, marginMs }: { readonly factor: number; readonly marginMs: number }): boolean =>
      meanMs > factor * usualMs + marginMs / cores;
    for (const transfer of ['planned', 'repair'] as const) {
      const before = this.#allowances[transfer];
      const next = exceeds(ADDED[transfer]) ? before * ALLOWANCE.fall : before + ALLOWANCE.risePerMs * elapsedMs;
      this.#allowances[transfer] = Math.max(ALLOWANCE.least, Math.min(1, next));
    }
    if (this.#answers === 0) return;
    [this.#answers, this.#answersMs] = [0, 0];
    if (exceeds(QUEUEING)) {
      const { sinceMs, lastMs } = this.#queueing;
      this.#queueing = { sinceMs: nowMs - lastMs < QUEUEING.endsAfterMs ? sinceMs : nowMs, lastMs: nowMs };
    }
    const isDisturbed = nowMs - this.#transferMs < TRANSFER_LASTS_MS || this.relief(nowMs) < 1;
    // One stall must not raise the usual mean by much.
    const countedMs = Math.min(meanMs, 2 * usualMs + 1);
    this.#usualMs = usualMs + WEIGHT[isDisturbed ? 'disturbed' : 'usual'] * (countedMs - usualMs);
  }
}
