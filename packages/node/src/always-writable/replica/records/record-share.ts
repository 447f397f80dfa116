/** What one record contributes to the sums of its slot, to the expiry indexes and to the size of its database. */
import {
  endOf,
  expiryDueMs,
  FOREVER_MS,
  type Hash128,
  type HashedRecord,
  type HybridTime,
  shownUntilMs,
  ZERO_HASH,
} from '@kvd/replication';
import type { PlainRecord } from '@kvd/replication/internal';
import { isRequestAddress } from '../../../key-formats/request-keys.ts';
import type { ElementState } from '../collections/visibility.ts';

export interface Share extends ElementState {
  readonly hash: Hash128;
  readonly expiring: number;
  /** The time of the record's entry in the expiry index; undefined if it has none. */
  readonly dueMs: number | undefined;
  readonly endsKey: boolean;
  /** The time since which the record has nothing left to read or to expire. */
  readonly overSince: HybridTime | undefined;
}

export function shareOf({ address, hash, record }: HashedRecord): Share {
  const untilMs = shownUntilMs(record);
  const dueMs = expiryDueMs(record);
  const keys = untilMs > 0 && !isRequestAddress(address) ? 1 : 0;
  const expiring = untilMs < FOREVER_MS ? keys : 0;
  const overSince = dueMs === undefined ? endOf(record) : undefined;
  return { hash, keys, expiring, dueMs, endsKey: keys > 0 && dueMs === untilMs, overSince, record };
}

/** The share of a record that expiry has processed. */
export function shareOfOver(held: HashedRecord): Share {
  return { ...uncounted(held), overSince: endOf(held.record), record: held.record };
}

/** The share of a record that counts only in the leaf. */
export function uncounted({ hash }: Pick<HashedRecord, 'hash'>): Share {
  return {
    hash,
    keys: 0,
    expiring: 0,
    dueMs: undefined,
    endsKey: false,
    overSince: undefined,
    record: undefined,
  };
}

export const NO_SHARE = uncounted({ hash: ZERO_HASH });

/** About what a record takes on disk beside its address and its values. */
const OVERHEAD_BYTES = 54;

export function sizeOfShare(address: Uint8Array, share: Share | undefined): number {
  if (share?.record === undefined || share.keys === 0) return 0;
  return share.record.values.reduce(
    (sum, { bytes, lengthBytes }) => sum + (bytes === undefined ? 0 : lengthBytes),
    address.length + OVERHEAD_BYTES,
  );
}

export function sizeOfPlain(address: Uint8Array, record: PlainRecord | undefined): number {
  return record === undefined ? 0 : address.length + OVERHEAD_BYTES + record.valueBytes;
}
