/**
 * The state of the delivery of hints to one target, and the choice of its next batch.
 *
 *   idle ──(due)──► sent ──stored──► removing ──removed──► idle, due again, until the store has no more
 *                    └──refused, timeout, gone──► idle, due after a wait that doubles
 *
 * A batch that is refused, or not acknowledged in time, is halved the next time, down to one hint: one of them may be
 * bad, or the link slow. A hint that is refused alone is set aside for the longest wait, so that one bad record does
 * not hold up all that come after it. It stays in the store.
 */
import { datacenterOf } from '../datacenters/remote-writes.ts';
import type { Millis } from '../effects.ts';
import type { NodeId } from '../wire/messages.ts';
import { below, type Random } from '../random.ts';
import type { Hint, HintListing, ReplicaStore } from '../replica-store.ts';
import type { HandoffOptions } from './options.ts';

export class Delivery {
  readonly target: NodeId;
  reachable = false;
  phase: 'idle' | 'sent' | 'removing' = 'idle';
  /** In the phase `idle`, when to send the next batch. Infinity if no hints are known to be left. */
  dueMs: Millis = Infinity;
  /** In the phase `sent`, the deadline for the acknowledgement. */
  deadlineMs: Millis = Infinity;
  /** The stream number of the message in flight, or 0 if there is none. */
  stream = 0;
  batch: readonly Hint[] = [];
  /** The most hints and bytes in one message. */
  readonly limits: BatchLimits;
  /** The target is in another data centre. */
  readonly isFar: boolean;
  /** The most hints in the next batch. */
  count: number;
  failures = 0;
  /** When the target last acknowledged a batch. */
  deliveredMs: Millis = -Infinity;
  /** Hints that were refused when sent alone: hint id → when it may be tried again. */
  readonly aside = new Map<number, Millis>();

  constructor(target: NodeId, { batchCount, batchBytes }: Required<HandoffOptions>) {
    this.target = target;
    this.isFar = datacenterOf(target) !== undefined;
    this.limits = this.isFar ? FAR : { count: batchCount, bytes: batchBytes };
    this.count = this.limits.count;
  }
}

export interface BatchLimits {
  readonly count: number;
  /** The approximate limit on the bytes of a batch. At least one record is always sent. */
  readonly bytes: number;
}

/**
 * The batch limits for a target in another data centre. They are large because acknowledgements are slow, and allow
 * about 6 MB/s at an 80 ms round trip.
 */
const FAR: BatchLimits = { count: 512, bytes: 512 * 1024 };

/** Returns the next hints to deliver. It skips hints that are set aside after a refusal. Store errors propagate. */
export function nextBatch(delivery: Delivery, store: ReplicaStore, now: Millis): HintListing {
  const { target, count, aside } = delivery;
  const { bytes } = delivery.limits;
  for (const [id, until] of aside) if (until <= now) aside.delete(id);
  const { hints, complete } = store.hints(target, { count, bytes, aside });
  const batch: Hint[] = [];
  let size = 0;
  for (const hint of hints) {
    size += hint.address.length + hint.record.length;
    if (batch.length > 0 && size > bytes) break;
    batch.push(hint);
  }
  return { hints: batch, complete };
}

/**
 * Returns the wait before a retry after `failures` consecutive failures. The wait doubles with each failure, up to a
 * limit. Half of the wait is random, so that the senders do not all retry at once.
 */
export function backoffMs(failures: number, options: Required<HandoffOptions>, random: Random): number {
  const doubled = Math.min(options.retryAfterMsMax, options.retryAfterMs * 2 ** Math.min(failures - 1, 30));
  return Math.ceil(doubled / 2) + below(random, Math.floor(doubled / 2) + 1);
}
