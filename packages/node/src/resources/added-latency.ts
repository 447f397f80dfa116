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
 * least share.
 */
const QUEUEING = { factor: 3, marginMs: 10, relief: 1 / 4, endsAfterMs: 1000 } as const;
/** Relief is limited, because longer or repeated overload comes from the clients themselves. It is earned back without a queue. */
const RELIEF_CREDIT = { maxMs: 20_000, earnedPerMs: 1 / 4 } as const;
/** The usual mean follows a change within a few seconds, but within minutes during a transfer or a new queue. */
const WEIGHT = { usual: 1 / 50, disturbed: 1 / 2000 } as const;
const TRANSFER_LASTS_MS = 5000;

export type Transfer = keyof typeof ADDED;

export class AddedLatency {
  readonly #allowances: Record<Transfer, number> = { planned: 1, repair: 1 };
  #usualMs: number | undefined;
  #transferMs = -Infinity;
  /** When requests last queued up. */
  #queuedMs = -Infinity;
  #reliefCreditMs: number = RELIEF_CREDIT.maxMs;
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
    return this.#isQueueing(nowMs) && this.#reliefCreditMs > 0 ? QUEUEING.relief : 1;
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
    const creditMs = this.#reliefCreditMs + elapsedMs * (this.#isQueueing(nowMs) ? -1 : RELIEF_CREDIT.earnedPerMs);
    this.#reliefCreditMs = Math.max(0, Math.min(RELIEF_CREDIT.maxMs, creditMs));
    if (this.#answers === 0) return;
    [this.#answers, this.#answersMs] = [0, 0];
    if (exceeds(QUEUEING)) this.#queuedMs = nowMs;
    const isDisturbed = nowMs - this.#transferMs < TRANSFER_LASTS_MS || this.relief(nowMs) < 1;
    // One stall must not raise the usual mean by much.
    const countedMs = Math.min(meanMs, 2 * usualMs + 1);
    this.#usualMs = usualMs + WEIGHT[isDisturbed ? 'disturbed' : 'usual'] * (countedMs - usualMs);
  }

  #isQueueing(nowMs: number): boolean {
    return nowMs - this.#queuedMs < QUEUEING.endsAfterMs;
  }
}
