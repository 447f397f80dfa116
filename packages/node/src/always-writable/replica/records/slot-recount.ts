/**
 * Rebuilds the bookkeeping of a slot that has lost records, by corruption or by a ring change: its sums, summaries and
 * index entries. A large slot takes many steps. Meanwhile the records that are not reached yet count for nothing
 * (`RecordKeeper.recounted`), so writes can go on.
 */
import { Buffer } from 'node:buffer';
import type { Cursor, WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  FAMILY,
  familyPrefix,
  hashedRecord,
  isElement,
  keyAddressOf,
  prefixEnd,
} from '@kvd/replication';
import type { RecordKeeper } from './record-keeper.ts';
import { shareOf, uncounted } from './record-share.ts';
import { newSums } from './slot-sums.ts';

/** Resets the bookkeeping to that of empty slots, from `from` to `to`, inclusive. */
export function clearSlots(keeper: RecordKeeper, batch: WriteBatch, from: number, to: number = from): void {
  const { databases, sums, summaries, conflicts } = keeper.stores;
  conflicts.clear({ from, to }, batch);
  for (let slot = from; slot <= to; slot++) {
    summaries.forget(slot);
    keeper.forgetSizes(slot);
    keeper.recounted.delete(slot);
    for (const database of databases.list) sums.set(database, slot, newSums(), batch);
  }
}

/**
 * Counts up to `recordsMax` more records of the slot, and returns their number. The slot is done unless
 * `keeper.recounted` has it afterwards. `cursor` ranges over all slots.
 */
export function recountSlot(
  keeper: RecordKeeper,
  batch: WriteBatch,
  { slot, recordsMax }: { readonly slot: number; readonly recordsMax: number },
  cursor: Cursor,
): number {
  const { databases, generations, seed, summaries } = keeper.stores;
  let last = keeper.recounted.get(slot);
  if (last === undefined) {
    clearSlots(keeper, batch, slot);
    deleteSummaries(keeper, batch, slot, cursor);
  }
  keeper.recounted.delete(slot);
  keeper.forgetExpired();
  let records = 0;
  for (const prefix of databases.prefixes(slot, FAMILY.records, generations)) {
    cursor.seek(last === undefined || last.compare(prefix) < 0 ? prefix : Buffer.concat([last, Buffer.of(0)]));
    for (; cursor.next() && cursor.key.subarray(0, prefix.length).equals(prefix); records++) {
      if (records === recordsMax) {
        keeper.recounted.set(slot, last as Buffer);
        return records;
      }
      const address = addressOfStorageKey(cursor.key, FAMILY.records);
      const record = hashedRecord(seed, address, cursor.valueView);
      if (isFirstElement(address, last)) summaries.countAnew(batch, keyAddressOf(address));
      keeper.move(batch, address, undefined, keeper.isCounted(cursor.key) ? shareOf(record) : uncounted(record));
      last = cursor.key;
    }
  }
  return records;
}

/** `previousKey` is the engine key of the record before. */
function isFirstElement(address: Buffer, previousKey: Buffer | undefined): boolean {
  if (!isElement(address)) return false;
  const previous = previousKey && addressOfStorageKey(previousKey, FAMILY.records);
  return previous === undefined || !isElement(previous) || !keyAddressOf(previous).equals(keyAddressOf(address));
}

/** The stored summaries and score indexes may describe lost records. */
function deleteSummaries(keeper: RecordKeeper, batch: WriteBatch, slot: number, cursor: Cursor): void {
  const { databases, generations } = keeper.stores;
  for (const keyspace of databases.list) {
    const place = { slot, keyspace, generation: generations.generationOf(keyspace) };
    const [gte, lt] = [familyPrefix(place, FAMILY.parts), prefixEnd(familyPrefix(place, FAMILY.scores)) as Buffer];
    cursor.seek(gte);
    if (cursor.next() && Buffer.compare(cursor.key, lt) < 0) batch.deleteRange(gte, lt);
  }
}
