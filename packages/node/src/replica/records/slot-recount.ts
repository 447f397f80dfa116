/** Rebuilds the bookkeeping of a slot that has lost records, by corruption or by a ring change. */
import { Buffer } from 'node:buffer';
import type { Cursor, WriteBatch } from '@kvd/lsm';
import {
  addHashes,
  addressOfStorageKey,
  FAMILY,
  familyPrefix,
  hashedRecord,
  isElement,
  keyAddressOf,
  prefixEnd,
  ZERO_HASH,
} from '@kvd/replication';
import type { RecordKeeper } from './record-keeper.ts';
import { shareOf, uncounted } from './record-share.ts';
import { newSums } from './slot-sums.ts';

/**
 * Rebuilds a slot's sums and expiry entries from the records that remain after corruption; the old sums still include the
 * lost records. Returns the number of records. `cursor` ranges over all slots; it is undefined if the slot is known
 * to be empty.
 */
export function recountSlot(keeper: RecordKeeper, batch: WriteBatch, slot: number, cursor: Cursor | undefined): number {
  const { databases, generations, sums, expiry, over, seed, summaries } = keeper.stores;
  let records = 0;
  /** The collection whose elements are being counted. */
  let counted: Buffer | undefined;
  if (cursor === undefined) summaries.forget(slot);
  else forgetSummaries(keeper, batch, slot, cursor);
  for (const database of databases.list) {
    if (cursor === undefined) {
      sums.set(database, slot, newSums(), batch);
      continue;
    }
    const place = { slot, keyspace: database, generation: generations.generationOf(database) };
    const prefix = familyPrefix(place, FAMILY.records);
    let [leaf, keys, expiring] = [ZERO_HASH, 0, 0];
    cursor.seek(prefix);
    for (; cursor.next() && cursor.key.subarray(0, prefix.length).equals(prefix); records++) {
      const address = addressOfStorageKey(cursor.key, FAMILY.records);
      const record = hashedRecord(seed, address, cursor.valueView);
      const share = keeper.isCounted(cursor.key) ? shareOf(record) : uncounted(record);
      const ofElement = isElement(address);
      if (ofElement) {
        const key = keyAddressOf(address);
        if (!counted?.equals(key)) summaries.countAnew(batch, (counted = key));
        summaries.elementChanged(batch, address, undefined, share);
      }
      leaf = addHashes(leaf, share.hash);
      keys += ofElement ? 0 : share.keys;
      expiring += ofElement ? 0 : share.expiring;
      const endsKey = share.endsKey && !ofElement;
      if (share.dueMs !== undefined) expiry.put(batch, { address, atMs: share.dueMs, endsKey });
      if (share.overSince !== undefined) over.put(batch, { address, atMs: share.overSince, endsKey: false });
    }
    sums.set(database, slot, Int32Array.of(...leaf, keys, expiring), batch);
  }
  return records;
}

/** Drops the slot's collection summaries, which may describe lost records. `cursor` ranges over all slots. */
function forgetSummaries(keeper: RecordKeeper, batch: WriteBatch, slot: number, cursor: Cursor): void {
  const { databases, generations, summaries } = keeper.stores;
  summaries.forget(slot);
  for (const keyspace of databases.list) {
    const place = { slot, keyspace, generation: generations.generationOf(keyspace) };
    const [gte, lt] = [familyPrefix(place, FAMILY.parts), prefixEnd(familyPrefix(place, FAMILY.scores)) as Buffer];
    cursor.seek(gte);
    if (cursor.next() && Buffer.compare(cursor.key, lt) < 0) batch.deleteRange(gte, lt);
  }
}
