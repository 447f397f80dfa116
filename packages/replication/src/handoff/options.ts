/** Pacing of the delivery of hints. */
export interface HandoffOptions {
  /**
   * The most hints in one message. A larger value saves round trips, but keeps the target busy for longer at a time.
   * @default 64
   */
  readonly batchCount?: number;
  /**
   * The approximate bytes of records in one message. At least one record is always sent.
   * @default 256 KiB
   */
  readonly batchBytes?: number;
  /**
   * The minimum pause in milliseconds between an acknowledgement and the next batch, so that client requests can run.
   * Within a data centre the pause is also at least as long as the batch took, so an overloaded target spends at most
   * half of its time on hints. With 0 there is no pause, for callers that schedule the work themselves.
   * @default 5
   */
  readonly pauseMs?: number;
  /**
   * Once a target is reachable, delivery begins after a random delay of up to this many milliseconds, so that the nodes
   * do not all send at once.
   * @default 300
   */
  readonly startWithinMs?: number;
  /**
   * Milliseconds to wait for the acknowledgement of a batch.
   * @default 10000
   */
  readonly replyTimeoutMs?: number;
  /**
   * The first wait after a failure, or after a hint was kept for a reachable target. The wait doubles with each
   * consecutive failure.
   * @default 1000
   */
  readonly retryAfterMs?: number;
  /**
   * The longest wait between two tries. Retries never stop.
   * @default 60000
   */
  readonly retryAfterMsMax?: number;
  /**
   * Milliseconds between checks for hints whose target is reachable but has no delivery in progress.
   * @default 10000
   */
  readonly sweepIntervalMs?: number;
  /**
   * The most refused hints per target that are skipped until a later retry, so that the other hints can be delivered.
   * @default 256
   */
  readonly setAsideMax?: number;
}

export const HANDOFF_DEFAULTS: Readonly<Required<HandoffOptions>> = Object.freeze({
  batchCount: 64,
  batchBytes: 256 * 1024,
  pauseMs: 5,
  startWithinMs: 300,
  replyTimeoutMs: 10_000,
  retryAfterMs: 1000,
  retryAfterMsMax: 60_000,
  sweepIntervalMs: 10_000,
  setAsideMax: 256,
});

/** Fills in the defaults. Throws RangeError when a value is negative or a batch would be empty. */
export function resolveHandoffOptions(options: HandoffOptions = {}): Required<HandoffOptions> {
  const resolved = { ...HANDOFF_DEFAULTS, ...options };
  for (const [name, value] of Object.entries(resolved)) {
    if (!(value >= 0)) throw new RangeError(`handoff option ${name} must not be ${value}`);
  }
  if (resolved.batchCount < 1 || resolved.retryAfterMs < 1) {
    throw new RangeError('handoff options batchCount and retryAfterMs must be at least 1');
  }
  return resolved;
}
