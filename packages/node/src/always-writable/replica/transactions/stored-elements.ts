/** Scans the elements of a collection that the engine holds, by name or by score, without a transaction's changes. */
import { Buffer } from 'node:buffer';
import type { Cursor } from '@kvd/lsm';
import { type ElementParts, NOTHING, type Range } from '@kvd/redis';
import {
  type DottedRecord,
  decodeTrustedRecord,
  elementAddress,
  encodeRecord,
  FAMILY,
  plainValue,
  prefixEnd,
  storageKey,
  type VersionVector,
  visibleElement,
  withoutFirstRuns,
} from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import { memberAt, orderOfScore, type ScoredMember } from '../../../key-formats/score-order.ts';
import { isReadOnly } from '../../requests/stages.ts';
import { NO_DEADLINES, SMALL_COLLECTION, stringsIn, unpacked } from '../collections/element-cache.ts';
import { findNames, namesWithin } from '../collections/live-names.ts';
import { dotOf, scoreKey, scoreOf } from '../collections/score-index.ts';
import type { Summary } from '../collections/summary.ts';
import { elementValue } from '../collections/visibility.ts';
import { outlineAt } from '../records/stored-outlines.ts';
import { storedOfStream } from './stream-gaps.ts';
import { bytesOrOmitted, OMITTED, type StoredElement } from './touched-order.ts';
import { LARGE, StillCounting } from './transaction-limits.ts';
import type { ScannedCollection } from './transaction-scope.ts';

/** Records of removed elements that a walk passes before it looks for a shorter way. */
const REMOVED_AT_ONCE = 512;
/** Lets a transaction pass a few million such records. */
const REMOVED_WORK_BYTES = 256;

/** Without `needsNames`, the names may be empty. */
export function storedByName(collection: ScannedCollection, range: Range, needsNames = true): Generator<StoredElement> {
  const { summaries, nowMs } = collection.transaction;
  const known = summaries.of(collection.keyAddress);
  // Filling the cache must not read large values outside the range.
  const packed = packedElements(collection, known, range.omitsValues === true || range.from !== undefined);
  if (packed === undefined) return scanByName(collection, range, needsNames, nowMs);
  const elements = unpacked(packed, range, known.mayExpire ? nowMs : undefined);
  return collection.transaction.hasSeveralCommands ? charged(elements, collection) : elements;
}

export function cachedStrings(collection: ScannedCollection, parts: ElementParts): readonly string[] | undefined {
  const known = collection.transaction.summaries.of(collection.keyAddress);
  const packed = known.mayExpire ? undefined : packedElements(collection, known, parts === 'names');
  return packed === undefined ? undefined : stringsIn(packed, parts);
}

function* charged(elements: Iterable<StoredElement>, { transaction }: ScannedCollection): Generator<StoredElement> {
  for (const element of elements) {
    transaction.budget.work(element.value.length);
    yield element;
  }
}

/** All elements of a small collection, from the cache or into it. Undefined if the engine must be scanned. */
function packedElements(
  collection: ScannedCollection,
  known: Readonly<Summary>,
  omitsValues: boolean,
): string | undefined {
  const { transaction, keyAddress, key, code } = collection;
  const { summaries } = transaction;
  if (transaction.isUncounted || !isWorthCaching(collection, known)) return undefined;
  if (key.reruns.size > 0 || !key.removed.equals(known.removed)) return undefined;
  return (
    summaries.elements.get(keyAddress, known, code) ??
    summaries.elements.load(keyAddress, known, code, payloadsOf(collection, known, omitsValues))
  );
}

/** A write often needs only one element, so its first scan loads no others. */
function isWorthCaching({ transaction }: ScannedCollection, known: Summary): boolean {
  const { live = 0, tooLargeAt = Infinity, wasScanned = false } = known;
  known.wasScanned = true;
  const isSmall = live > 0 && live <= SMALL_COLLECTION.elements && 2 * live <= tooLargeAt;
  return isSmall && (wasScanned || isReadOnly(transaction.request.operation));
}

/** It includes expired elements, because another reader may have an earlier time. */
function* payloadsOf(
  collection: ScannedCollection,
  known: Readonly<Summary>,
  omitsValues: boolean,
): Generator<readonly [Buffer, Uint8Array | undefined]> {
  const { transaction, keyAddress, code } = collection;
  // Many tombstones may follow the last element.
  let left = known.live as number;
  for (const { name, value } of scanByName(collection, { omitsValues }, true, 0)) {
    if (value === OMITTED) yield [name, undefined];
    else if (known.mayExpire) {
      const held = transaction.engine.getSync(storageKey(elementAddress(keyAddress, code, name), FAMILY.records));
      yield [name, encodeRecord(visibleElement(decodeTrustedRecord(held as Buffer), known.removed) as DottedRecord)];
    } else {
      yield [name, value];
      if (--left === 0) return;
    }
  }
}

function* scanByName(
  collection: ScannedCollection,
  range: Range,
  needsNames: boolean,
  nowMs: number,
): Generator<StoredElement> {
  const { from, until, reverse = false } = range;
  const { transaction, keyAddress, code } = collection;
  const { engine, summaries, isUncounted } = transaction;
  const { removed, reruns } = collection.key;
  const known = summaries.of(keyAddress);
  // All that is still there was deleted, and is yet to be taken away.
  if (!removed.isEmpty && !isUncounted && removed.includes(known.seen)) return;
  if (collection.type === 'stream') return yield* storedOfStream(collection, range);
  const keyOf = (name: Uint8Array): Buffer => storageKey(elementAddress(keyAddress, code, name), FAMILY.records);
  // Elements popped from a list stay as tombstones for a while. Start past them.
  let isAtEnd = collection.type === 'list' && (reverse ? until : from) === undefined;
  const start = isAtEnd && !reverse ? known.from : from;
  const stop = isAtEnd && reverse ? known.until : until;
  const gte = keyOf(start ?? NOTHING);
  const lt = stop === undefined ? prefixEnd(keyOf(NOTHING)) : keyOf(stop);
  const typeAt = keyAddress.length + 1;
  // Where nearly all records are tombstones, the others are sought one by one.
  if ((known.dropped ?? 0) > LARGE && !isAtEnd) shorten(collection, undefined, NOTHING);
  const isNamed = known.names !== undefined && !isUncounted && removed.includes(known.removed);
  const names = isNamed ? namesWithin(known, gte.subarray(typeAt), lt?.subarray(typeAt)) : undefined;
  if (!reverse) names?.reverse();
  using cursor = engine.cursor({ gte, lt, reverse });
  const isPlain = removed.isEmpty && reruns.size === 0;
  let passed = 0;
  const budget = transaction.hasSeveralCommands ? transaction.budget : undefined;
  while (names === undefined ? cursor.next() : seekLast(cursor, gte.subarray(0, typeAt), names)) {
    const mayOmit = range.omitsValues === true && !cursor.isValueLoaded;
    const held = mayOmit ? Buffer.from(outlineAt(cursor)) : cursor.value;
    budget?.work(held.length);
    const bytes = isPlain && !mayOmit ? plainValue(held, 'part') : undefined;
    const name = needsNames || isAtEnd || bytes === undefined ? cursor.key.subarray(typeAt + 1) : NOTHING;
    const value = bytes
      ? undefined
      : elementValue(withoutFirstRuns(decodeOutline(held), reruns, cursor.key.subarray(typeAt)), removed, nowMs);
    const shown = bytes ?? (value && bytesOrOmitted(value));
    if (shown === undefined) {
      budget?.work(REMOVED_WORK_BYTES);
      if (++passed % REMOVED_AT_ONCE === 0) shorten(collection, isAtEnd ? reverse : undefined, name);
      continue;
    }
    if (isAtEnd) summaries.endsAt(keyAddress, reverse, name);
    isAtEnd = false;
    yield { name, value: shown, deadlines: value?.deadlines ?? NO_DEADLINES };
  }
}

/**
 * Called when a scan has skipped many removed elements; `name` is the last. `isRight` is set if the scan began at an end
 * and found no live element. A command that can be run again restarts and does not skip them twice; any other continues.
 */
function shorten({ transaction, keyAddress }: ScannedCollection, isRight: boolean | undefined, name: Buffer): void {
  const { summaries, mayRunAgain, isUncounted } = transaction;
  if (isUncounted || (isRight !== undefined && !mayRunAgain)) return;
  if (isRight !== undefined) summaries.endsAt(keyAddress, isRight, name);
  else if (!findNames(transaction.engine, keyAddress, summaries.of(keyAddress))) return;
  if (mayRunAgain) throw new StillCounting();
}

/** Pops names and seeks to each one's record under the prefix, until one exists. Returns false if none is left. */
function seekLast(cursor: Cursor, prefix: Buffer, names: string[]): boolean {
  for (let name = names.pop(); name !== undefined; name = names.pop()) {
    const key = Buffer.concat([prefix, Buffer.from(name, 'latin1')]);
    cursor.seek(key);
    if (cursor.next() && cursor.key.equals(key)) return true;
  }
  return false;
}

export function* storedByScore(collection: ScannedCollection, range: Range): Generator<ScoredMember> {
  const { from = NOTHING, until, reverse } = range;
  const { removed, reruns } = collection.key;
  const known = removed.isEmpty ? undefined : collection.transaction.summaries.of(collection.keyAddress);
  // Until the removed members are swept, the score index may have a member at a stale position. A small set is sorted
  // here instead.
  if (known !== undefined && known.live === undefined && known.stored <= LARGE) {
    const orders = [...storedByName(collection, {})].map(({ name, value }) => orderOfScore(scoreOf(value), name));
    orders.sort(Buffer.compare);
    if (reverse) orders.reverse();
    const isWithin = (order: Buffer): boolean =>
      Buffer.compare(order, from) >= 0 && (until === undefined || Buffer.compare(order, until) < 0);
    return yield* orders.filter(isWithin).map(memberAt);
  }
  const cached = cachedScores(collection, range);
  if (reverse) cached?.reverse();
  for (const order of cached ?? indexedScores(collection, range, removed)) {
    const found = memberAt(typeof order === 'string' ? Buffer.from(order, 'latin1') : order);
    if (reruns.size === 0 || isShown(collection, found.member)) yield found;
  }
}

/** The score index still has the members that a lost coordinator has added. */
function isShown({ transaction, key, keyAddress, code }: ScannedCollection, name: Buffer): boolean {
  const { removed, reruns } = key;
  const address = elementAddress(keyAddress, code, name);
  const held = transaction.engine.getSync(storageKey(address, FAMILY.records));
  const record = held && withoutFirstRuns(decodeTrustedRecord(held), reruns, address.subarray(keyAddress.length));
  return elementValue(record, removed, transaction.nowMs) !== undefined;
}

/** The sort keys in the range, ascending, if the set's score order is worth keeping in memory. */
export function cachedScores(collection: ScannedCollection, { from = NOTHING, until }: Range): string[] | undefined {
  const { transaction, keyAddress, key } = collection;
  const { summaries, isUncounted } = transaction;
  const known = summaries.of(keyAddress);
  const { isVolatile, live, removed } = known;
  if (isUncounted || live === undefined || !removed.equals(key.removed)) return undefined;
  if (!isVolatile && !isWorthCaching(collection, known)) return undefined;
  const texts = summaries.orders.scoresWithin(keyAddress, { from, until }, () =>
    indexedScores(collection, {}, removed),
  );
  if (texts === undefined) summaries.resetVolatility(keyAddress);
  return texts;
}

/** The sort keys at one end of a large sorted set, from the end inwards. The summary must apply, and be exact. */
export function cachedEnd(
  collection: ScannedCollection,
  count: number,
  reverse: boolean,
): readonly string[] | undefined {
  const { transaction, keyAddress, key } = collection;
  return transaction.summaries.orders.endOf(keyAddress, { count, reverse }, () =>
    indexedScores(collection, { reverse }, key.removed),
  );
}

function* indexedScores(
  { transaction, keyAddress }: ScannedCollection,
  { from = NOTHING, until, reverse = false }: Range,
  removed: VersionVector,
): Generator<Buffer> {
  const prefix = storageKey(keyAddress, FAMILY.scores);
  const lt = until === undefined ? prefixEnd(prefix) : scoreKey(keyAddress, until);
  using cursor = transaction.engine.cursor({ gte: scoreKey(keyAddress, from), lt, reverse });
  while (cursor.next())
    if (removed.isEmpty || !removed.covers(dotOf(cursor.valueView))) yield cursor.key.subarray(prefix.length);
}
