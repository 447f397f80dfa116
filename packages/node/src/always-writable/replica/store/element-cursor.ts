/**
 * Cursors of HSCAN, SSCAN and ZSCAN. A cursor names the next element to return, and needs no state on any node. It is
 * below 2^53, because clients convert cursors to numbers.
 *
 *   position, 18 bits: roughly where the element was in name order | mark, 35 bits of a hash of its name; never 0
 *
 * The element is searched outwards from that position, so the cost depends on how much has changed since the last page,
 * not on the size of the collection. A removed element is found too, by its tombstone. If there is no trace of it, the
 * scan starts again: elements may then be returned twice, but none is missed.
 */
import { Buffer } from 'node:buffer';
import { FAMILY, KEY_TYPES, murmur3, prefixEnd, storageKey } from '@kvd/replication';
import { type Element, type Glob, MATCH_STEPS_MAX, type PageScan } from '@kvd/redis';
import { isShown } from '../collections/element-types.ts';
import type { StoredCollection } from '../transactions/collection.ts';
import { decodeOutline } from '@kvd/replication/internal';
import { outlineAt } from '../records/stored-outlines.ts';

const MARKS = 2 ** 35;
/** Half of the position values count in fine steps, up to 8 million elements. The others count in coarse steps. */
const FINE_VALUES = 2 ** 17;
const FINE_STEP = 64;
const COARSE_STEP = 1024;
/** For the budget: the work of looking at one record. */
const RECORD_BYTES = 1024;
/** Only names near the cursor can be mistaken for it by the next search. */
const PASSED_MAX = 4096;

/** A collection up to this size is returned in one reply, as Redis does for its compact collections. */
const AT_ONCE_MAX = 512;
/** A page ends after this many bytes, whatever COUNT says. Each element counts ELEMENT_BYTES more. */
const PAGE_BYTES = 16 * 1024 * 1024;
const ELEMENT_BYTES = 128;
/** For the budget: the work of one byte of the page, or one step of matching. */
const STEP_BYTES = 4;

interface ScanStart {
  /** The first name to return; undefined: the first there is. */
  readonly from: Buffer | undefined;
  /** Its position, about. */
  readonly rank: number;
  /** The marks of some names shortly before it. */
  readonly passed: readonly number[];
}

const FIRST: ScanStart = { from: undefined, rank: 0, passed: [] };

function markOf(name: Uint8Array): number {
  const [high, low] = murmur3(name, name.length, 1);
  return (high & 7) * 2 ** 32 + (low >>> 0) || 1;
}

export function cursorAt(rank: number, mark: number): string {
  const fine = Math.floor(Math.max(0, rank) / FINE_STEP);
  const coarse = Math.floor((rank - FINE_VALUES * FINE_STEP) / COARSE_STEP);
  const position = fine < FINE_VALUES ? fine : FINE_VALUES + Math.min(coarse, FINE_VALUES - 1);
  return String(position * MARKS + mark);
}

function rankIn(cursor: number): number {
  const position = Math.floor(cursor / MARKS);
  return Math.min(position, FINE_VALUES) * FINE_STEP + Math.max(0, position - FINE_VALUES) * COARSE_STEP;
}

/** Finds where the scan goes on, and yields after each record. */
function* locate(collection: StoredCollection, cursor: number): Generator<undefined, ScanStart> {
  const near = cursor > 0 && Number.isSafeInteger(cursor) ? collection.near(rankIn(cursor)) : undefined;
  if (near === undefined) return FIRST;
  const { transaction, keyAddress, type } = collection;
  const { removed } = collection.key;
  const prefix = storageKey(keyAddress, FAMILY.records, Buffer.from([KEY_TYPES.indexOf(type)]));
  const middle = Buffer.concat([prefix, near.name]);
  using forwards = transaction.engine.cursor({ gte: middle, lt: prefixEnd(prefix) });
  using backwards = transaction.engine.cursor({ gte: prefix, lt: middle, reverse: true });
  const passed: number[] = [];
  let walks = [
    { records: forwards, rank: near.rank, step: 1 },
    { records: backwards, rank: near.rank - 1, step: -1 },
  ];
  while (walks.length > 0) {
    walks = walks.filter(({ records }) => records.next());
    for (const walk of walks) {
      const [{ key }, held] = [walk.records, outlineAt(walk.records)];
      transaction.budget.work(RECORD_BYTES + key.length + held.length);
      const name = key.subarray(prefix.length);
      const mark = markOf(name);
      if (mark === cursor % MARKS) return { from: name, rank: walk.rank, passed: walk.step > 0 ? passed : [] };
      if (passed.length < PASSED_MAX) passed.push(mark);
      if (isShown(decodeOutline(held), removed)) walk.rank += walk.step;
    }
    yield;
  }
  return FIRST;
}

export function* scanPage(
  collection: StoredCollection,
  cursor: number,
  count: number,
  match?: Glob,
  omitsValues = false,
): PageScan<Uint8Array> {
  const most = collection.size <= AT_ONCE_MAX ? Infinity : count;
  const { from, rank, passed: marks } = yield* locate(collection, cursor);
  const passed = new Set(marks);
  const items: Element[] = [];
  let [seen, bytes, steps] = [0, 0, 0];
  for (const element of collection.elements({ from, omitsValues })) {
    const { name, value } = element;
    const mark = markOf(name);
    const isFull = seen >= most || bytes >= PAGE_BYTES || steps >= MATCH_STEPS_MAX;
    // A cursor with the mark of an earlier name could lead back to that name, again and again.
    if (isFull && !passed.has(mark)) return [cursorAt(rank + seen, mark), items];
    passed.add(mark);
    const [elementBytes, elementSteps] = [ELEMENT_BYTES + name.length + value.length, match?.stepsFor(name) ?? 0];
    collection.transaction.budget.work(STEP_BYTES * (elementBytes + elementSteps));
    seen++;
    bytes += elementBytes;
    steps += elementSteps;
    if (match === undefined || match.matches(name)) items.push(element);
    yield;
  }
  return ['0', items];
}
