/**
 * Answers `scan`: pages of this node's records of one database in a range of slots, in address order. Deleted and
 * expired records are included, because the node that merges the pages of several owners must tell "deleted" from
 * "never seen".
 *
 * One call does bounded work: it limits the records returned, the bytes read and the slots skipped. It reports how far
 * it got.
 */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import {
  addressOfStorageKey,
  type DottedRecord,
  FAMILY,
  familyPrefix,
  isElement,
  KEY_TYPES,
  keyAddressOf,
  prefixEnd,
  RECORD_TYPE_STRING,
  recordHash,
  type ScanMessage,
  type ScannedRecord,
  slotOfAddress,
  slotPrefix,
  storageKey,
  typeOfValue,
  winner,
  decodeAddress,
} from '@kvd/replication';
import { decodeOutline, PlainRecord, plainHash } from '@kvd/replication/internal';
import type { Scheduler } from '../../../resources/scheduler.ts';
import { PLACE_BYTES } from './known-address.ts';
import { isCollectionType, Glob } from '@kvd/redis';
import { outlineAt } from './stored-outlines.ts';

export type ScanRange = Pick<
  ScanMessage,
  'database' | 'generation' | 'fromSlot' | 'toSlot' | 'after' | 'limit' | 'pattern' | 'onlyConflicts'
>;

export interface ScanPage {
  readonly records: readonly ScannedRecord[];
  /** Nothing up to here (inclusive) is missing; empty: the range is done. */
  readonly covered: Uint8Array;
}

/** The most records in one page, whatever the request asks for. */
export const PAGE_RECORDS_MAX = 1000;
/** A page ends with the record that exceeds this size. */
export const PAGE_BYTES_MAX = 1024 * 1024;
/**
 * Records dropped by a FLUSH are skipped one by one until they are compacted. So the first cursor covers only this many
 * slots, and each next one goes twice as far: none takes much longer than those before it. Each cursor may have to read
 * a value of megabytes beyond its end. A page covers at least this many slots, even if the turn is spent, so that a
 * paging caller always makes progress.
 */
const SLOTS_OF_FIRST_CURSOR = 64;
/** The most slots without records that one page skips. */
const EMPTY_SLOTS_MAX = 4096;
const NOTHING = Buffer.alloc(0);

export interface RecordScanDependencies {
  readonly engine: Engine;
  /** The seed of record hashes. */
  readonly seed: number;
  /** A page ends when the turn is spent. */
  readonly scheduler?: Pick<Scheduler, 'isSpent'>;
  /** Whether a collection of this type has a header but no elements. Its key does not exist. */
  readonly isEmptied?: (address: Buffer, type: number) => boolean;
  /** If set, it decides which records are `live`. */
  readonly isWanted?: (address: Buffer, record: DottedRecord) => boolean;
}

interface PageInWork {
  readonly records: ScannedRecord[];
  readonly match: Glob | undefined;
  /** How many keys were looked at, and the last of them. */
  visited: number;
  last: Uint8Array;
  /** The bytes read so far, and the steps of matching. */
  bytes: number;
  /** Slots without records. */
  passed: number;
}

/** Throws what the engine throws, and REPLICATION_BAD_RECORD. `nowMs`: what has expired by then is not live. */
export function scanRecords(dependencies: RecordScanDependencies, range: ScanRange, nowMs: number): ScanPage {
  const page: PageInWork = {
    records: [],
    match: range.pattern && new Glob(Buffer.from(range.pattern)),
    visited: 0,
    last: NOTHING,
    bytes: 0,
    passed: 0,
  };
  const { records } = page;
  let from = firstKey(range);
  const first = slotOfAddress(from);
  for (let slots = SLOTS_OF_FIRST_CURSOR; ; slots *= 2) {
    const end = first + slots;
    const covered = scanSlots(dependencies, range, { from, end: Math.min(end, range.toSlot + 1), page }, nowMs);
    if (covered !== undefined) return { records, covered };
    if (end > range.toSlot) return { records, covered: NOTHING };
    from = slotPrefix(end);
    if (dependencies.scheduler?.isSpent) return { records, covered: from };
  }
}

/**
 * Adds the records of the slots before `end` to the page. If the page fills up, returns how far it got; returns
 * undefined if the slots are done.
 */
function scanSlots(
  { engine, seed, isEmptied, isWanted }: RecordScanDependencies,
  range: ScanRange,
  { from, end, page }: { readonly from: Buffer; readonly end: number; readonly page: PageInWork },
  nowMs: number,
): Uint8Array | undefined {
  const limit = Math.max(1, Math.min(range.limit, PAGE_RECORDS_MAX));
  const { records } = page;
  const plain = new PlainRecord({ wallMs: () => nowMs });
  using cursor = engine.cursor({ lt: slotPrefix(end) });
  let start = recordsOf(slotOfAddress(from), range);
  cursor.seek(from);
  while (cursor.next()) {
    const { key } = cursor;
    const slot = slotOfAddress(key);
    if (slot !== slotOfAddress(start)) start = recordsOf(slot, range);
    if (!isWithin(key, start)) {
      if (++page.passed > EMPTY_SLOTS_MAX) return slotPrefix(slot);
      cursor.seek(Buffer.compare(key, start) < 0 ? start : recordsOf(slot + 1, range));
      continue;
    }
    const address = addressOfStorageKey(key, FAMILY.records);
    if (isElement(address)) {
      // Skip the elements: a collection may have a million of them.
      cursor.seek(prefixEnd(storageKey(keyAddressOf(address), FAMILY.records)) as Buffer);
      continue;
    }
    if (page.visited === 0 && range.after.length > 0 && Buffer.compare(address, range.after) <= 0) continue;
    if (page.visited++ === limit || page.bytes > PAGE_BYTES_MAX) return page.last;
    page.last = address;
    if (page.match !== undefined) {
      const name = decodeAddress(address).key as Buffer;
      page.bytes += name.length + page.match.stepsFor(name);
      if (!page.match.matches(name)) continue;
    }
    const value = outlineAt(cursor);
    page.bytes += key.length + value.length;
    if (isWanted === undefined && plain.read(value, true) && !plain.isHeader) {
      const [hash, expires] = [plainHash(seed, address, plain), plain.deadlineMs !== undefined];
      records.push({ address, hash, live: true, expires, type: RECORD_TYPE_STRING });
      continue;
    }
    const decoded = decodeOutline(value);
    const record = scanned({ address, hash: recordHash(seed, address, value) }, decoded, nowMs);
    const isGone = isCollectionType(KEY_TYPES[record.type]) && isEmptied?.(address, record.type) === true;
    if (isWanted !== undefined) records.push({ ...record, live: isWanted(address, decoded) });
    else records.push(isGone ? { ...record, live: false } : record);
  }
  return undefined;
}

function scanned(
  { address, hash }: Pick<ScannedRecord, 'address' | 'hash'>,
  record: DottedRecord,
  nowMs: number,
): ScannedRecord {
  const value = winner(record, nowMs);
  const type = value === undefined ? RECORD_TYPE_STRING : KEY_TYPES.indexOf(typeOfValue(value));
  const expires = value !== undefined && value.deadlines.length > 0;
  return { address, hash, live: value !== undefined, expires, type };
}

/** A key at or before the first key of the range, but past `after`, whose record may be megabytes long. */
function firstKey(range: ScanRange): Buffer {
  const { fromSlot, after } = range;
  const start = recordsOf(fromSlot, range);
  if (after.length <= PLACE_BYTES)
    return after.length < 2 || slotOfAddress(after) < fromSlot ? start : Buffer.from(after);
  const key = Buffer.alloc(after.length + 2);
  key.set(after.subarray(0, PLACE_BYTES));
  key[PLACE_BYTES] = FAMILY.records;
  key.set(after.subarray(PLACE_BYTES), PLACE_BYTES + 1);
  return Buffer.compare(key, start) < 0 ? start : key;
}

/** Whether the key is a record of the slot, in the requested database and generation. */
function isWithin(key: Buffer, start: Buffer): boolean {
  // A loop over these few bytes costs less than a call of `compare`.
  for (let at = 0; at < start.length; at++) if (key[at] !== start[at]) return false;
  return key.length > start.length;
}

/** The key prefix of the slot's records in the requested database and generation. */
function recordsOf(slot: number, { database, generation }: ScanRange): Buffer {
  return familyPrefix({ slot, keyspace: database, generation }, FAMILY.records);
}
