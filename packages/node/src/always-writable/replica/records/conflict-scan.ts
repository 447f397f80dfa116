/** Answers a `scan` for conflicts from the index. In its page, a record is `live` if the key has a conflict now. */
import { Buffer } from 'node:buffer';
import { Glob } from '@kvd/redis';
import {
  decodeAddress,
  FAMILY,
  hasConflict,
  RECORD_TYPE_STRING,
  recordHash,
  type ScannedRecord,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import type { RecordKeeper } from './record-keeper.ts';
import { PAGE_BYTES_MAX, PAGE_RECORDS_MAX, type ScanPage, type ScanRange } from './record-scan.ts';
import { storedOutline } from './stored-outlines.ts';

/** The index must cover the range. Throws what the engine throws, and REPLICATION_BAD_RECORD. */
export function scanConflicts({ stores }: RecordKeeper, range: ScanRange, nowMs: number): ScanPage {
  const { engine, seed, conflicts } = stores;
  const { database, fromSlot, toSlot, after, pattern } = range;
  const limit = Math.max(1, Math.min(range.limit, PAGE_RECORDS_MAX));
  const match = pattern && new Glob(Buffer.from(pattern));
  const from = after.length < 2 ? fromSlot : Math.max(fromSlot, Math.min(slotOfAddress(after), toSlot));
  const records: ScannedRecord[] = [];
  let [visited, bytes] = [0, 0];
  for (const address of conflicts.addresses(database, { from, to: toSlot }, after)) {
    const name = decodeAddress(address).key as Buffer;
    bytes += name.length + (match?.stepsFor(name) ?? 0);
    const value =
      match?.matches(name) === false ? undefined : storedOutline(engine, storageKey(address, FAMILY.records));
    if (value !== undefined) {
      const live = conflicts.isListed(address) && hasConflict(decodeOutline(value), nowMs);
      records.push({ address, hash: recordHash(seed, address, value), live, expires: false, type: RECORD_TYPE_STRING });
      bytes += value.length;
    }
    if (++visited === limit || bytes > PAGE_BYTES_MAX) return { records, covered: address };
  }
  return { records, covered: Buffer.alloc(0) };
}
