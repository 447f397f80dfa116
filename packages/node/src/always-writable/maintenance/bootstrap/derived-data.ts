/**
 * What a replica keeps beside the records of a table. The source computes it, so that the receiver need not read them.
 * On the wire: docs/internals/protocol.md "Tables".
 */
import { type Hash128, isElement } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import type { Share } from '../../replica/records/record-share.ts';
import { EXPIRING_LANE, KEYS_LANE, type Sums } from '../../replica/records/slot-sums.ts';
import type { DueRecord } from '../../replica/records/expiry-index.ts';

/** The table's records in one database of one slot. */
export interface PlaceSums {
  /** The prefix of their engine keys. */
  readonly prefix: Uint8Array;
  readonly leaf: Hash128;
  readonly keys: number;
  readonly expiring: number;
}

/** A collection that is in the table with all its elements. */
export interface CollectionEntries {
  readonly address: Uint8Array;
  /** The engine entries of its summary and its score index. */
  readonly entries: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[];
}

export interface DerivedData {
  readonly places: readonly PlaceSums[];
  /** The entries of the indexes `due/` and `over/`. */
  readonly due: readonly DueRecord[];
  readonly over: readonly DueRecord[];
  readonly collections: readonly CollectionEntries[];
  /** The latest hybrid time of any value. */
  readonly newest: number;
}

const { bytes, flag, hash, list, number, structure, time } = fields;
const indexEntries = list(structure<DueRecord>({ address: bytes, atMs: time, endsKey: flag }));

export const DERIVED_DATA = structure<DerivedData>({
  places: list(structure({ prefix: bytes, leaf: hash, keys: number, expiring: number })),
  due: indexEntries,
  over: indexEntries,
  collections: list(structure({ address: bytes, entries: list(structure({ key: bytes, value: bytes })) })),
  newest: time,
});

/** Adds a record's share to the sums, or subtracts it. */
export function addShare(sums: Sums, sign: 1 | -1, address: Uint8Array, share: Share): Sums {
  const add = (lane: number, value: number): void => void (sums[lane] = (sums[lane] as number) + sign * value);
  for (let lane = 0; lane < share.hash.length; lane++) add(lane, share.hash[lane] as number);
  if (isElement(address)) return sums;
  add(KEYS_LANE, share.keys);
  add(EXPIRING_LANE, share.expiring);
  return sums;
}
