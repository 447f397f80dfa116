/** A hash, set, sorted set, list or stream as a command sees it: the stored elements, with the transaction's changes on top. */
import { Buffer } from 'node:buffer';
import {
  after,
  type Collection,
  type ElementParts,
  type Limits,
  type Range,
  type RdbElement,
  type Rest,
  sliceOf,
} from '@kvd/redis';
import {
  type Bound,
  type DottedRecord,
  deadlineMsOf,
  KEY_TYPES,
  type KeyType,
  type LiveValue,
  type OperationResult,
  type SingleOperation,
  STREAM_ENTRY,
  siblings,
  visibleElement,
} from '@kvd/replication';
import { memberAt, orderOfScore, type ScoredMember } from '../../../key-formats/score-order.ts';
import { blindPut } from '../../../database/executor/key-operations.ts';
import { isShown } from '../collections/element-types.ts';
import type { ExpiredFields } from '../collections/expired-fields.ts';
import { BY_SCORE } from '../collections/order-cache.ts';
import type { PositionIndex } from '../collections/position-index.ts';
import { scoreOf } from '../collections/score-index.ts';
import type { OrderKind } from '../collections/summaries.ts';
import { countHinted, hintedElements } from './hinted-elements.ts';
import { cachedScores, cachedStrings, storedByName, storedByScore } from './stored-elements.ts';
import {
  bytesOrOmitted,
  OMITTED,
  type Sorted,
  type StoredElement,
  sortKeyOf,
  type Touched,
  TouchedOrder,
} from './touched-order.ts';
import { DELETE_HELD, subkeyOf, type TouchedKey } from './touched-record.ts';
import { GATHERED_MAX, LARGE, REMOVED, StillCounting } from './transaction-limits.ts';
import type { TransactionScope } from './transaction-scope.ts';

/** In a collection with fewer elements than this, a position is found by a plain scan. */
const PASSED_MAX = 256;
/** One turn counts fewer than twice this many names. */
const COUNTED_AT_ONCE = 512;
const NAMES: Range = { omitsValues: true };

export class StoredCollection implements Collection {
  readonly transaction: TransactionScope;
  readonly key: TouchedKey;
  readonly keyAddress: Buffer;
  readonly type: KeyType;
  /** The type's index in KEY_TYPES. */
  readonly code: number;
  readonly #wasThere: boolean;
  #isWritten = false;

  constructor(transaction: TransactionScope, key: TouchedKey, type: KeyType, wasThere: boolean) {
    this.transaction = transaction;
    this.key = key;
    this.keyAddress = key.address;
    this.type = type;
    this.code = KEY_TYPES.indexOf(type);
    this.#wasThere = wasThere;
  }

  get limits(): Limits {
    return this.transaction;
  }

  get certainSize(): number | undefined {
    const { summaries } = this.transaction;
    if (this.#isAbsent) return 0;
    const { mayExpire, reruns } = summaries.of(this.keyAddress);
    const isCertain = this.isAsStored && !this.transaction.isUncounted && !mayExpire && reruns.size === 0;
    return isCertain ? summaries.liveOf(this.keyAddress, this.code) : undefined;
  }

  /** Whether the collection does not exist. Elements may be stored all the same: hidden ones, or ahead of their header. */
  get #isAbsent(): boolean {
    return !this.#wasThere && (this.key.size ?? 0) === 0;
  }

  /** Whether it exists, and the transaction has neither deleted it nor looked at an element. Its summary then applies. */
  get isAsStored(): boolean {
    const { key, transaction } = this;
    if (transaction.isAtFallback) return false;
    return (
      !this.#isAbsent && key.elements.size === 0 && transaction.summaries.of(key.address).removed.equals(key.removed)
    );
  }

  get size(): number {
    const { key } = this;
    if (!key.size) key.entries = undefined;
    return (key.size ??= this.#wasThere ? this.#count() : 0);
  }

  /** How many entries a stream has. */
  get entryCount(): number {
    const { key, size } = this;
    if (size === 0) return 0;
    if (key.entries !== undefined) return key.entries;
    const { summaries } = this.transaction;
    const known = summaries.of(this.keyAddress);
    const isKnown = key.countsHidden && key.removed.equals(known.removed);
    let entries = 0;
    if (isKnown) {
      entries = summaries.entriesOf(this.keyAddress);
      for (const element of key.elements.values()) if (this.#isEntry(element)) entries += this.#newIn(element);
    } else for (const _ of this.elements({ until: Buffer.of(STREAM_ENTRY + 1) })) entries++;
    return (key.entries = entries);
  }

  #isEntry(element: Touched): boolean {
    return this.#isOwn(element) && element.address[this.keyAddress.length + 1] === STREAM_ENTRY;
  }

  #resize(element: Touched, by: number): void {
    const { key } = this;
    if (key.size === 0) key.entries = this.type === 'stream' ? 0 : undefined;
    key.size = (key.size as number) + by;
    if (key.entries !== undefined && this.#isEntry(element)) key.entries += by;
  }

  /**
   * The number of elements that readers see. For a large collection, `size` also counts elements added by a lost coordinator
   * until they are swept, so positions counted from the end would be off by that many.
   */
  get exactSize(): number {
    const { size } = this;
    if (!this.key.countsHidden || !this.transaction.summaries.of(this.keyAddress).mayHaveFirstRuns) return size;
    let exact = 0;
    for (const _ of this.elements(NAMES)) exact++;
    this.key.countsHidden = false;
    return (this.key.size = exact);
  }

  /** Counts the stored elements, adjusted for this transaction's changes. */
  #count(): number {
    const { summaries } = this.transaction;
    const { removed } = this.key;
    const known = summaries.of(this.keyAddress);
    const isSame = removed.equals(known.removed);
    // The summary counts expired elements, and those added by a lost coordinator, until they are swept. A small collection
    // is counted one by one instead. In a large one, the expired elements are subtracted.
    const isExact = known.stored > LARGE || (!known.mayExpire && !known.mayHaveFirstRuns);
    const { isUncounted, isAtFallback } = this.transaction;
    const isSure = !isUncounted && !isAtFallback;
    const isKnown = isSure && known.live !== undefined && isExact && (isSame || known.stored === 0);
    let size = 0;
    this.key.countsHidden = isKnown;
    if (isKnown) size = (summaries.liveOf(this.keyAddress, this.code) as number) - (this.#expired()?.count ?? 0);
    else if (isAtFallback) size = countHinted(this);
    else if (!isSure || !removed.includes(known.seen)) for (const _ of storedByName(this, NAMES)) size++;
    for (const element of this.key.elements.values()) if (this.#isOwn(element)) size += this.#newIn(element);
    return size;
  }

  #expired(): ExpiredFields | undefined {
    const { summaries, nowMs, mayRunAgain } = this.transaction;
    const mayExpire = this.type === 'hash' && summaries.of(this.keyAddress).mayExpire;
    return mayExpire ? summaries.expiredIn(this.keyAddress, nowMs, mayRunAgain) : undefined;
  }

  /** The key may have had another type before. */
  #isOwn({ address }: Touched): boolean {
    return address[this.keyAddress.length] === this.code;
  }

  /** How the element changes the stored count: -1, 0 or 1. */
  #newIn({ address, record, before }: Touched): number {
    const { key } = this;
    const { expired } = this.transaction.summaries.of(this.keyAddress);
    const wasCounted = key.countsHidden
      ? before !== undefined && isShown(before, key.removed) && !expired?.includes(address, before, key.removed)
      : key.valueIn(key.withoutLostRuns(address, before)) !== undefined;
    return Number(key.valueIn(record) !== undefined) - Number(wasCounted);
  }

  valueAt(name: Uint8Array): LiveValue | undefined {
    return this.#isAbsent ? undefined : this.key.valueIn(this.transaction.records.wholeRecord(this.#touch(name)));
  }

  /** Like `valueAt`, but the bytes of a large value may be empty. */
  outlineOf(name: Uint8Array): LiveValue | undefined {
    return this.#isAbsent ? undefined : this.key.valueIn(this.#touch(name).record);
  }

  get(name: Uint8Array): Uint8Array | undefined {
    return this.valueAt(name)?.bytes;
  }

  /** Like `valueAt`, with the values of all concurrent writes. */
  siblingsOf(name: Uint8Array): readonly LiveValue[] {
    const record = this.#isAbsent ? undefined : this.transaction.records.wholeRecord(this.#touch(name));
    const shown = record && visibleElement(record, this.key.removed);
    return shown === undefined ? [] : siblings(shown, this.transaction.nowMs);
  }

  #touch(name: Uint8Array): Touched {
    const { key } = this;
    const known = key.elements.size;
    const element = this.transaction.records.element(key, this.code, name);
    // Others may have the element, and this node may not.
    if (key.size !== undefined && element.index === known) this.#resize(element, this.#newIn(element));
    return element;
  }

  has(name: Uint8Array): boolean {
    return this.outlineOf(name) !== undefined;
  }

  /** Runs the operation on one element. Throws Refused. */
  change(name: Uint8Array, operation: SingleOperation, bound?: Bound): OperationResult {
    const { key, size } = this;
    const element = this.#touch(name);
    key.size ??= size;
    const before = Number(key.valueIn(element.record) !== undefined);
    const result = this.transaction.records.applyToElement(key, element, operation, bound);
    this.#resize(element, Number(key.valueIn(element.record) !== undefined) - before);
    if (result.applied) this.touch();
    return result;
  }

  /** Returns true if the element is new. `bound` lets a score replace only lower scores, or only higher ones. */
  put(name: Uint8Array, value: Uint8Array, bound?: Bound): boolean {
    return this.change(name, blindPut(value), bound).value === undefined;
  }

  remove(name: Uint8Array): boolean {
    if (!this.has(name)) return false;
    return this.change(name, DELETE_HELD).applied;
  }

  mayRemove(count: number): void {
    const isAll = count >= this.size && this.size <= GATHERED_MAX;
    if (!isAll) this.transaction.mayChange(Math.min(count, this.size) * REMOVED);
  }

  /**
   * Removes elements, which must be distinct and exist. If they are all elements of a large collection, one write does it.
   */
  removeAll(names: readonly Uint8Array[]): void {
    const isOne = names.length > LARGE && names.length >= this.size && this.transaction.mayDeleteEmptied(this.key);
    if (isOne) {
      this.transaction.records.applyToKey(this.key, DELETE_HELD);
      return;
    }
    this.transaction.mayChange(names.length * REMOVED);
    if (this.transaction.isLong(names.length)) this.transaction.defer(this.removeEach(names));
    else for (const name of names) this.remove(name);
  }

  *removeEach(names: readonly Uint8Array[]): Rest {
    for (const name of names) {
      this.remove(name);
      yield 1;
    }
  }

  strings(parts: ElementParts): readonly string[] | undefined {
    return this.#isAbsent || this.key.elements.size > 0 ? undefined : cachedStrings(this, parts);
  }

  watch(): void {
    this.transaction.watch(this.keyAddress);
  }

  *export(range?: Range): Generator<RdbElement> {
    for (const stored of this.elements(range)) {
      const element = { name: Buffer.from(stored.name), value: Buffer.from(stored.value) };
      const expiresAtMs = deadlineMsOf(stored);
      if (this.type === 'zset') yield { ...element, score: scoreOf(stored.value) };
      else yield expiresAtMs === undefined ? element : { ...element, expiresAtMs };
    }
  }

  /** Marks the collection as changed, even if no element is. */
  touch(): void {
    if (!this.#isWritten) this.transaction.wrote(this);
    this.#isWritten = true;
  }

  /** Writes the key's header, after the command has changed all its elements. */
  settle(): void {
    const { key, transaction } = this;
    // The header goes with the last element, unless other nodes may hold more.
    if (this.size > 0 || transaction.isAtFallback || (key.value !== undefined && !transaction.mayDeleteEmptied(key)))
      transaction.records.writeHeader(key, this.type);
    else if (key.value !== undefined) transaction.records.applyToKey(key, DELETE_HELD);
  }

  /** Yields the elements in name order. Changes made during the iteration may or may not be seen. */
  elements(range: Range = {}): Generator<StoredElement> {
    return this.#scan('names', range) as Generator<StoredElement>;
  }

  /** The members of a sorted set by score, and by name where scores are equal. The bounds are places in that order: see orderOfScore. */
  scored(range: Range = {}): Generator<ScoredMember> {
    return this.#scan('scores', range) as Generator<ScoredMember>;
  }

  #stored(kind: OrderKind, range: Range): Generator<Sorted> {
    if (this.transaction.isAtFallback) return hintedElements(this, kind, range);
    return kind === 'names' ? storedByName(this, range) : storedByScore(this, range);
  }

  *#scan(kind: OrderKind, range: Range): Generator<Sorted> {
    if (this.#isAbsent) return;
    const { elements } = this.key;
    const touchedCount = elements.size;
    if (touchedCount === 0) return yield* this.#stored(kind, range);
    const order = this.#touchedOrder(kind);
    const { untouched } = order;
    const { reverse = false } = range;
    // The next one is at the end.
    const own = reverse ? order.within(range) : order.within(range).reverse();
    const isNext = (stored: Buffer): boolean =>
      own.length > 0 && Buffer.compare(sortKeyOf(own.at(-1) as Sorted), stored) !== (reverse ? -1 : 1);
    const shown = (item: Sorted): Sorted => (range.omitsValues ? item : this.#withValue(item));
    let isAtEnd = (reverse ? range.until : range.from) === undefined;
    const rest = reverse ? { ...range, until: untouched.until } : { ...range, from: untouched.from };
    for (const each of this.#stored(kind, isAtEnd ? rest : range)) {
      const sortKey = sortKeyOf(each);
      if (isAtEnd && reverse) untouched.until = after(sortKey);
      else if (isAtEnd) untouched.from = sortKey;
      while (isNext(sortKey)) yield shown(own.pop() as Sorted);
      const touched = elements.get(subkeyOf(this.code, 'member' in each ? each.member : each.name));
      // An element that is first looked at during the scan is not in `own`.
      if (touched !== undefined && touched.index < touchedCount) continue;
      isAtEnd = false;
      yield each;
    }
    for (const item of own.reverse()) yield shown(item);
  }

  /** Reads the large value of an element that the transaction has only looked at. */
  #withValue(item: Sorted): Sorted {
    if ('member' in item || item.value !== OMITTED) return item;
    const touched = this.key.elements.get(subkeyOf(this.code, item.name)) as Touched;
    return { ...item, value: (this.key.valueIn(this.transaction.records.wholeRecord(touched)) as LiveValue).bytes };
  }

  #touchedOrder(kind: OrderKind): TouchedOrder {
    const { key } = this;
    const itemOf = (element: Touched, record: DottedRecord | undefined): Sorted | undefined => {
      const value = this.#isOwn(element) ? key.valueIn(record) : undefined;
      const name = element.address.subarray(key.address.length + 1);
      if (kind === 'names') return value && { name, value: bytesOrOmitted(value), deadlines: value.deadlines };
      return value && memberAt(orderOfScore(scoreOf(value.bytes), name));
    };
    const id = kind === 'scores' ? BY_SCORE : this.code;
    const known = key.orders?.get(id);
    const order = known?.removed.equals(key.removed) ? known : new TouchedOrder(key, itemOf);
    (key.orders ??= new Map()).set(id, order);
    order.update();
    return order;
  }

  /** The element at that rank in the order of names, from 0 on. */
  at(rank: number): StoredElement | undefined {
    for (const element of this.slice(rank, 1)) return element;
    return undefined;
  }

  /** Like `at`, without reading large values. */
  nameAt(rank: number): Buffer | undefined {
    for (const element of this.#slice('names', rank, 1, 'names')) return (element as StoredElement).name;
    return undefined;
  }

  /** Up to `count` elements from position `rank` on, in name order. */
  slice(rank: number, count: number): Iterable<StoredElement> {
    return this.#slice('names', rank, count) as Iterable<StoredElement>;
  }

  /** Like `slice`, for the members of a sorted set in score order. */
  byRank(rank: number, count: number): Iterable<ScoredMember> {
    return this.#slice('scores', rank, count) as Iterable<ScoredMember>;
  }

  /** Like `slice`, without the names. */
  *values(rank: number, count: number): Iterable<Uint8Array> {
    for (const element of this.#slice('names', rank, count, 'values')) yield (element as StoredElement).value;
  }

  #slice(kind: OrderKind, rank: number, count: number, parts: ElementParts = 'both'): Generator<Sorted> {
    const { from, pass = rank } = (rank < PASSED_MAX ? undefined : this.#order(kind)?.find(rank)) ?? {};
    this.transaction.passes(Math.min(pass, this.size));
    const isUntouched = !this.#isAbsent && this.key.elements.size === 0;
    return sliceOf(
      isUntouched && parts === 'values'
        ? storedByName(this, { from }, false)
        : this.#scan(kind, { from, omitsValues: parts === 'names' }),
      pass,
      count,
    );
  }

  /** How many elements stand before the name, or before the place of a member by score. */
  rankIn(kind: OrderKind, name: Buffer): number {
    const { transaction } = this;
    const isCacheable = kind === 'scores' && !transaction.hasSeveralCommands && !this.#isAbsent;
    const cached = isCacheable && this.key.reruns.size === 0 ? cachedScores(this, { until: name }) : undefined;
    if (cached !== undefined && !this.#isChanged) return cached.length;
    const before = this.#order(kind)?.before(name) ?? { from: undefined, count: 0 };
    let rank = before.count;
    for (const _ of this.#scan(kind, { from: before.from, until: name })) rank++;
    transaction.passes(rank - before.count);
    return rank;
  }

  get #isChanged(): boolean {
    return this.key.log.some((element) => element.record !== element.before && this.#isOwn(element));
  }

  /**
   * The name of a stored element shortly before the position, and that element's own position. Undefined if there is
   * none, or the transaction has deleted the stored elements.
   */
  near(rank: number): { readonly name: Buffer; readonly rank: number } | undefined {
    if (!this.key.removed.equals(this.transaction.summaries.of(this.keyAddress).removed)) return undefined;
    const found = this.#heldOrder('names', false, rank)?.find(rank);
    return found && { name: found.from, rank: rank - found.pass };
  }

  get hasRanks(): boolean {
    return this.#order('names') !== undefined;
  }

  /** The position index of a large collection, including this transaction's changes. */
  #order(kind: OrderKind): PositionIndex | undefined {
    if (this.size < PASSED_MAX || this.transaction.isAtFallback) return undefined;
    if (!this.#isChanged) return this.#heldOrder(kind, false);
    const touched = this.#touchedOrder(kind);
    const held = touched.positions ?? this.#heldOrder(kind, true);
    const order = touched.positions ?? (held && touched.track(held));
    // The transaction may have added many in one place.
    while (order?.uncounted !== undefined) order.count(firstNames(this.#scan(kind, { ...order.uncounted, ...NAMES })));
    return order;
  }

  /**
   * The order of the stored elements, counted at least up to `rank`. Undefined if they are not counted yet, or the
   * transaction has deleted them.
   */
  #heldOrder(kind: OrderKind, isChanged: boolean, rank = Infinity): PositionIndex | undefined {
    const { transaction, keyAddress } = this;
    const { summaries } = transaction;
    if (isChanged && !this.key.removed.equals(summaries.of(keyAddress).removed)) return undefined;
    const order = summaries.orders.positionsOf(keyAddress, kind === 'scores' ? BY_SCORE : this.code);
    let counted = 0;
    for (let next = order.uncounted; next !== undefined && !order.isCountedTo(rank); next = order.uncounted) {
      if (counted >= COUNTED_AT_ONCE && transaction.mayRunAgain) {
        order.isAwaited = true;
        throw new StillCounting();
      }
      // Scanning half of the elements is faster than counting all of them in one go.
      if (counted >= COUNTED_AT_ONCE && isChanged) return undefined;
      const names = firstNames(this.#stored(kind, { ...next, ...NAMES }));
      order.count(names);
      counted += names.length;
      if (transaction.isPipelined) transaction.passes(names.length);
    }
    if (counted > 0) order.isAwaited = false;
    return order;
  }
}

/** The sort keys of the first COUNTED_AT_ONCE elements. */
function firstNames(elements: Iterable<Sorted>): Buffer[] {
  const names: Buffer[] = [];
  for (const each of elements) {
    names.push(Buffer.from(sortKeyOf(each)));
    if (names.length === COUNTED_AT_ONCE) break;
  }
  return names;
}
