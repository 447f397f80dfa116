/** A hash, set, sorted set or list as a transaction sees it: the stored elements, and the changes made so far. */
import { Buffer } from 'node:buffer';
import type { Cursor } from '@kvd/lsm';
import {
  type Bound,
  decodeTrustedRecord,
  type DottedRecord,
  FAMILY,
  KEY_TYPES,
  type KeyType,
  type LiveValue,
  type OperationResult,
  partAddress,
  partShown,
  plainValue,
  prefixEnd,
  shownUntilMs,
  type SingleOperation,
  storageKey,
  VersionVector,
  winner,
  withoutFirstRuns,
} from '@kvd/replication';
import { MemberRanks, placeIn } from './member-ranks.ts';
import { BY_SCORE } from './order-cache.ts';
import {
  dotOf,
  memberAt,
  namesWithin,
  type OrderKind,
  orderOfScore,
  type ScoredMember,
  scoreKey,
  scoreOf,
} from './part-ledger.ts';
import type { PartOrder } from './part-order.ts';
import { DELETE_HELD, type Touched } from './touched-record.ts';
import { GATHERED_MAX, LARGE, REMOVED, StillCounting } from './transaction-limits.ts';
import type { Transaction } from './transaction.ts';

const NOTHING = Buffer.alloc(0);
/** In a collection with fewer elements than this, a position is found by a plain scan. */
const PASSED_MAX = 256;
/** One turn counts fewer than twice this many names. */
const COUNTED_AT_ONCE = 512;
/** Records of removed elements that a walk passes before it looks for a shorter way. */
const REMOVED_AT_ONCE = 512;
const NO_DEADLINES: LiveValue['deadlines'] = [];
const GONE: DottedRecord = { type: 0, context: VersionVector.EMPTY, values: [] };
const ZERO = Buffer.alloc(1);

/** A field, a member or an element. */
export interface Element {
  readonly name: Buffer;
  readonly value: Pick<LiveValue, 'bytes' | 'deadlines'>;
}

export interface ElementRange {
  /** The first name, inclusive; absent: from the first there is. */
  readonly from?: Uint8Array | undefined;
  /** Exclusive. */
  readonly until?: Uint8Array | undefined;
  readonly reverse?: boolean;
}

/** The elements of one key. */
export class Collection {
  readonly transaction: Transaction;
  readonly keyAddress: Buffer;
  readonly type: KeyType;
  readonly #code: number;
  readonly #wasThere: boolean;
  readonly #key: Touched;

  constructor(transaction: Transaction, key: Touched, type: KeyType, wasThere: boolean) {
    this.transaction = transaction;
    this.#key = key;
    this.keyAddress = key.address;
    this.type = type;
    this.#code = KEY_TYPES.indexOf(type);
    this.#wasThere = wasThere;
  }

  /** Whether a reply about the collection may be sent in slices. */
  get mayBeLong(): boolean {
    return this.transaction.isLoneRead;
  }

  /** How many elements there are, where no two ways to count them could differ; undefined: they are to be counted. */
  get certainSize(): number | undefined {
    const { ledger } = this.transaction;
    if (this.#isAbsent) return 0;
    if (this.#key.elements.length > 0) return undefined;
    const known = ledger.of(this.keyAddress);
    const isCertain =
      !this.transaction.isUncounted &&
      !known.mayExpire &&
      known.reruns.size === 0 &&
      known.removed.equals(this.transaction.removedOf(this.keyAddress));
    return isCertain ? ledger.liveOf(this.keyAddress, this.#code) : undefined;
  }

  /** Whether the collection does not exist. Elements may be stored all the same: hidden ones, or ahead of their header. */
  get #isAbsent(): boolean {
    return !this.#wasThere && (this.#key.size ?? 0) === 0;
  }

  /** The elements of this type that the transaction has looked at. */
  get #touched(): readonly Touched[] {
    return this.#key.elements.filter(({ address }) => address[this.keyAddress.length] === this.#code);
  }

  /** How many elements there are. */
  get size(): number {
    return (this.#key.size ??= this.#wasThere ? this.#count() : 0);
  }

  /**
   * The number of elements that readers see. For a large collection, `size` also counts elements added by a lost coordinator
   * until they are swept, so positions counted from the end would be off by that many.
   */
  get exactSize(): number {
    const { size } = this;
    if (!this.#key.countsHidden || !this.transaction.ledger.of(this.keyAddress).mayHaveFirstRuns) return size;
    let exact = 0;
    for (const _ of this.elements()) exact++;
    this.#key.countsHidden = false;
    return (this.#key.size = exact);
  }

  /** Counts the stored elements, adjusted for this transaction's changes. */
  #count(): number {
    const { ledger } = this.transaction;
    const removed = this.transaction.removedOf(this.keyAddress);
    const known = ledger.of(this.keyAddress);
    const isSame = removed.equals(known.removed);
    // The ledger counts expired elements, and those added by a lost coordinator, until they are swept. A small collection
    // is counted exactly instead.
    const isExact = known.stored > LARGE || (!known.mayExpire && !known.mayHaveFirstRuns);
    const isSure = !this.transaction.isUncounted;
    const isKnown = isSure && known.live !== undefined && isExact && (isSame || known.stored === 0);
    let size = 0;
    this.#key.countsHidden = isKnown;
    if (isKnown) size = ledger.liveOf(this.keyAddress, this.#code) as number;
    else if (!isSure || !removed.includes(known.seen)) for (const _ of this.#held({})) size++;
    for (const touched of this.#touched) size += this.#newIn(touched);
    return size;
  }

  /** How the element changes the stored count: -1, 0 or 1. */
  #newIn({ address, record, before }: Touched): number {
    const removed = this.transaction.removedOf(this.keyAddress);
    const { nowMs } = this.transaction;
    const wasCounted = this.#key.countsHidden
      ? before !== undefined && shownUntilMs(partShown(before, removed) ?? GONE) > 0
      : isLive(this.transaction.notRunAgain(address, before), removed, nowMs);
    return Number(isLive(record, removed, nowMs)) - Number(wasCounted);
  }

  get(name: Uint8Array): LiveValue | undefined {
    if (this.#isAbsent) return undefined;
    return this.#at(partAddress(this.keyAddress, this.#code, name));
  }

  #at(address: Buffer): LiveValue | undefined {
    const { elements: touched } = this.#key;
    const { length } = touched;
    const record = this.transaction.element(address);
    const first = touched[length];
    // Others may have the element, and this node may not.
    if (this.#key.size !== undefined && first !== undefined) this.#key.size += this.#newIn(first);
    return record && winner(record, this.transaction.nowMs);
  }

  has(name: Uint8Array): boolean {
    return this.get(name) !== undefined;
  }

  /** Runs the operation on one element. Throws Refused. */
  change(name: Uint8Array, operation: SingleOperation, bound?: Bound): OperationResult {
    const { size } = this;
    const address = partAddress(this.keyAddress, this.#code, name);
    const wasThere = this.#at(address) !== undefined;
    const result = this.transaction.apply(address, operation, bound);
    this.#key.size = (this.#key.size ?? size) + Number(this.#at(address) !== undefined) - Number(wasThere);
    if (result.applied) this.transaction.wrote(this);
    return result;
  }

  /** Returns true if the element is new. `bound` lets a score replace only lower scores, or only higher ones. */
  put(name: Uint8Array, value: Uint8Array, bound?: Bound): boolean {
    return this.change(name, { type: 'put', value, supersedes: 'held', answer: 'presence' }, bound).value === undefined;
  }

  /** Returns true if the element existed. */
  remove(name: Uint8Array): boolean {
    if (!this.has(name)) return false;
    return this.change(name, DELETE_HELD).applied;
  }

  /** Lets a command refuse a removal before it reads the elements. Throws TooMuch. */
  mayRemove(count: number): void {
    const isAll = count >= this.size && this.size <= GATHERED_MAX;
    if (!isAll) this.transaction.mayChange(Math.min(count, this.size) * REMOVED);
  }

  /**
   * Removes elements, which must be distinct and exist. If they are all elements of a large collection, one write does it.
   */
  removeAll(names: readonly Uint8Array[]): void {
    const isOne = names.length > LARGE && names.length >= this.size && this.transaction.mayEmpty;
    if (isOne) {
      this.transaction.apply(this.keyAddress, DELETE_HELD);
      return;
    }
    this.transaction.mayChange(names.length * REMOVED);
    for (const name of names) this.remove(name);
  }

  /** Marks the collection as changed, although no element is. */
  touch(): void {
    this.transaction.wrote(this);
  }

  /** Writes the key's header, after the command has changed all its elements. */
  settle(): void {
    this.transaction.writeHeader(this.keyAddress, this.type, this.size > 0);
  }

  /** Yields the elements in name order. Changes made during the iteration may or may not be seen. */
  *elements(range: ElementRange = {}): Generator<Element> {
    if (this.#isAbsent) return;
    const isOpen = (range.reverse ? range.until : range.from) === undefined;
    if (!isOpen || this.#key.elements.length === 0) return yield* this.#elements(range);
    // Do not skip again and again over what this transaction has popped from an end.
    const { first, last, isEmpty } = this.#key.ends;
    if (isEmpty) return;
    const until = last && Buffer.concat([last, ZERO]);
    let isFirst = true;
    for (const element of this.#elements(range.reverse ? { ...range, until } : { ...range, from: first })) {
      if (isFirst) this.#key.ends[range.reverse ? 'last' : 'first'] = Buffer.from(element.name);
      isFirst = false;
      yield element;
    }
  }

  *#elements(range: ElementRange): Generator<Element> {
    const touched = this.#touchedIn(range);
    if (touched.length === 0) return yield* this.#held(range);
    if (range.reverse) touched.reverse();
    const order = range.reverse ? -1 : 1;
    let next = 0;
    let isTouched = false;
    const before = (name: Buffer | undefined): Element | undefined => {
      for (; next < touched.length; next++) {
        const { address } = touched[next] as Touched;
        const own = address.subarray(this.keyAddress.length + 1);
        const place = name === undefined ? -1 : order * Buffer.compare(own, name);
        if (place > 0) return undefined;
        isTouched ||= place === 0;
        const record = this.transaction.element(address);
        const value = record && winner(record, this.transaction.nowMs);
        if (value === undefined) continue;
        next++;
        return { name: own, value };
      }
      return undefined;
    };
    for (const element of this.#held(range)) {
      isTouched = false;
      for (let own = before(element.name); own !== undefined; own = before(element.name)) yield own;
      if (!isTouched) yield element;
    }
    for (let own = before(undefined); own !== undefined; own = before(undefined)) yield own;
  }

  /** Elements that the transaction has looked at, in their order. */
  #touchedIn({ from, until }: ElementRange): Touched[] {
    const { elements } = this.#key;
    const more = elements.slice(this.#key.sorted.length);
    if (more.length > 16) this.#key.sorted = [...this.#key.sorted, ...more].sort(byAddress);
    else for (const each of more) this.#key.sorted.splice(placeIn(this.#key.sorted, each.address, addressOf), 0, each);
    const { sorted } = this.#key;
    const bound = (name: Uint8Array): number =>
      placeIn(sorted, partAddress(this.keyAddress, this.#code, name), addressOf);
    const end =
      until === undefined
        ? placeIn(sorted, partAddress(this.keyAddress, this.#code + 1, NOTHING), addressOf)
        : bound(until);
    return sorted.slice(bound(from ?? NOTHING), end);
  }

  /** The element at that place in the order of names, from 0 on. */
  at(place: number): Element | undefined {
    for (const element of this.slice(place, 1)) return element;
    return undefined;
  }

  /** Up to `count` elements from position `place` on, in name order. */
  slice(place: number, count: number): Iterable<Element> {
    const { from, pass } = this.#startOf('names', place);
    this.transaction.passes(Math.min(pass, this.size));
    return sliceOf(this.elements({ from }), pass, count);
  }

  /** Like `slice`, for the members of a sorted set in score order. */
  scoredSlice(place: number, count: number): Iterable<ScoredMember> {
    const { from, pass } = this.#startOf('scores', place);
    this.transaction.passes(Math.min(pass, this.size));
    return sliceOf(this.scored({ from }), pass, count);
  }

  /** How many elements stand before the name, or before the place of a member by score. */
  placeOf(kind: OrderKind, name: Buffer): number {
    const { transaction, keyAddress } = this;
    const isAsStored =
      kind === 'scores' &&
      !transaction.hasSeveralCommands &&
      !this.#isAbsent &&
      transaction.rerunsOf(keyAddress).size === 0;
    const cached = isAsStored ? this.#cachedScores({ until: name }, transaction.removedOf(keyAddress)) : undefined;
    if (cached !== undefined && this.#key.elements.every(({ record, before }) => record === before))
      return cached.length;
    const before = this.#order(kind)?.before(name) ?? { from: undefined, count: 0 };
    let place = before.count;
    const range = { from: before.from, until: name };
    for (const _ of kind === 'names' ? this.elements(range) : this.scored(range)) place++;
    transaction.passes(place - before.count);
    return place;
  }

  #startOf(kind: OrderKind, place: number): { readonly from?: Buffer | undefined; readonly pass: number } {
    return (place < PASSED_MAX ? undefined : this.#order(kind)?.find(place)) ?? { pass: place };
  }

  /**
   * The name of a stored element shortly before the position, and that element's own position. Undefined if there is
   * none, or the transaction has deleted the stored elements.
   */
  near(place: number): { readonly name: Buffer; readonly place: number } | undefined {
    const { transaction, keyAddress } = this;
    if (!transaction.removedOf(keyAddress).equals(transaction.ledger.of(keyAddress).removed)) return undefined;
    const found = this.#heldOrder('names', false, place)?.find(place);
    return found && { name: found.from, place: place - found.pass };
  }

  /** Whether an element can be found by its place without passing all before it. */
  get hasPlaces(): boolean {
    return this.#order('names') !== undefined;
  }

  /** The position index of a large collection, including this transaction's changes. */
  #order(kind: OrderKind): PartOrder | undefined {
    if (this.size < PASSED_MAX) return undefined;
    const order = this.#key.orders?.get(kind) ?? this.#orderNow(kind);
    if (order === undefined) return undefined;
    // The transaction may have added many in one place.
    for (let next = order.uncounted; next !== undefined; next = order.uncounted)
      order.count(firstNames(kind === 'names' ? this.elements(next) : this.scored(next)));
    return order;
  }

  /** If the transaction has changed elements, this returns a copy, which later changes update. */
  #orderNow(kind: OrderKind): PartOrder | undefined {
    const changed = this.#touched.filter(({ record, before }) => record !== before);
    const held = this.#heldOrder(kind, changed.length > 0);
    if (held === undefined || changed.length === 0) return held;
    const order = held.copy();
    for (const element of changed) this.transaction.move(order, kind, element, element.before);
    this.#key.orders ??= new Map();
    this.#key.orders.set(kind, order);
    return order;
  }

  /**
   * The order of the stored elements, counted at least up to `place`. Undefined if they are not counted yet, or the
   * transaction has deleted them.
   */
  #heldOrder(kind: OrderKind, isChanged: boolean, place = Infinity): PartOrder | undefined {
    const { transaction, keyAddress } = this;
    const { ledger } = transaction;
    if (isChanged && !transaction.removedOf(keyAddress).equals(ledger.of(keyAddress).removed)) return undefined;
    const order = ledger.orders.positionsOf(keyAddress, kind === 'scores' ? BY_SCORE : this.#code);
    let counted = 0;
    for (let next = order.uncounted; next !== undefined && !order.isCountedTo(place); next = order.uncounted) {
      if (counted >= COUNTED_AT_ONCE && transaction.mayRunAgain) {
        order.isAwaited = true;
        throw new StillCounting();
      }
      // Scanning half of the elements is faster than counting all of them in one go.
      if (counted >= COUNTED_AT_ONCE && isChanged) return undefined;
      const names = firstNames(kind === 'names' ? this.#held(next) : this.#heldScores(next));
      order.count(names);
      counted += names.length;
      if (transaction.isPipelined) transaction.passes(names.length);
    }
    if (counted > 0) order.isAwaited = false;
    return order;
  }

  /** Yields the stored elements, without this transaction's changes. */
  *#held({ from, until, reverse = false }: ElementRange): Generator<Element> {
    const { engine, ledger, nowMs } = this.transaction;
    const removed = this.transaction.removedOf(this.keyAddress);
    const known = ledger.of(this.keyAddress);
    const isSure = !this.transaction.isUncounted;
    // All that is still there was deleted, and is yet to be taken away.
    if (!removed.isEmpty && isSure && removed.includes(known.seen)) return;
    const prefix = storageKey(this.keyAddress, FAMILY.records, Buffer.from([this.#code]));
    // Elements popped from a list stay as tombstones for a while. Start past them.
    const end = this.type !== 'list' || (reverse ? until : from) !== undefined ? undefined : reverse ? 'last' : 'first';
    const start = end === 'first' ? known.first : from;
    const stop = end === 'last' && known.last !== undefined ? Buffer.concat([known.last, ZERO]) : until;
    const gte = start === undefined ? prefix : Buffer.concat([prefix, start]);
    const lt = stop === undefined ? prefixEnd(prefix) : Buffer.concat([prefix, stop]);
    const reruns = this.transaction.rerunsOf(this.keyAddress);
    const typeAt = prefix.length - 1;
    // Where nearly all records are tombstones, the others are sought one by one.
    const isNamed = known.names !== undefined && isSure && removed.includes(known.removed);
    const names = isNamed ? namesWithin(known, gte.subarray(typeAt), lt?.subarray(typeAt)) : undefined;
    if (!reverse) names?.reverse();
    using cursor = engine.cursor({ gte, lt, reverse });
    const next = (): boolean =>
      names === undefined ? cursor.next() : seekLast(cursor, prefix.subarray(0, typeAt), names);
    const isPlain = removed.isEmpty && reruns.size === 0;
    let passed = 0;
    const budget = this.transaction.hasSeveralCommands ? this.transaction.budget : undefined;
    for (let isFirst = end !== undefined; next(); ) {
      budget?.work(cursor.valueView.length);
      const bytes = isPlain && !isFirst ? plainValue(cursor.valueView, 'part') : undefined;
      if (bytes !== undefined) {
        yield {
          name: cursor.key.subarray(prefix.length),
          value: { bytes: Buffer.from(bytes), deadlines: NO_DEADLINES },
        };
        continue;
      }
      const element = decodeTrustedRecord(cursor.value);
      const own = reruns.size === 0 ? element : withoutFirstRuns(element, reruns, cursor.key.subarray(typeAt));
      const shown = own && partShown(own, removed);
      const value = shown && winner(shown, nowMs);
      if (value === undefined) {
        if (++passed % REMOVED_AT_ONCE === 0)
          this.#shorten(isFirst ? end : undefined, cursor.key.subarray(prefix.length));
        continue;
      }
      const name = cursor.key.subarray(prefix.length);
      if (isFirst) ledger.endsAt(this.keyAddress, end as 'first', name);
      isFirst = false;
      yield { name, value };
    }
  }

  /**
   * Called when a scan has skipped many removed elements; `name` is the last. `end` is set if the scan began at that end
   * and found no live element. A command that can be run again restarts and does not skip them twice; any other continues.
   */
  #shorten(end: 'first' | 'last' | undefined, name: Buffer): void {
    const { ledger, mayRunAgain, isUncounted } = this.transaction;
    if (isUncounted || (end !== undefined && !mayRunAgain)) return;
    if (end !== undefined) ledger.endsAt(this.keyAddress, end, name);
    else if (!ledger.findNames(this.keyAddress)) return;
    if (mayRunAgain) throw new StillCounting();
  }

  /** The members of a sorted set by score, and by name where scores are equal. The bounds are places in that order: see orderOfScore. */
  *scored(range: ElementRange = {}): Generator<ScoredMember> {
    if (this.#isAbsent) return;
    const order = range.reverse ? -1 : 1;
    if (this.#key.elements.length === 0) return yield* this.#heldScores(range);
    const ranks = this.#ranks();
    const own = ranks.within(range);
    let next = range.reverse ? own.length - 1 : 0;
    for (const each of this.#heldScores(range)) {
      for (; own[next] !== undefined; next += order) {
        const before = own[next] as Buffer;
        if (order * Buffer.compare(before, each.order) >= 0) break;
        yield memberAt(before);
      }
      if (!ranks.has(each.member)) yield each;
    }
    for (; own[next] !== undefined; next += order) yield memberAt(own[next] as Buffer);
  }

  /** The live members among those that this transaction has looked at. */
  #ranks(): MemberRanks<Touched> {
    const ranks = (this.#key.ranks ??= new MemberRanks(this.#key.elements));
    ranks.update(({ address }) => {
      // The key may have been a set before.
      if (address[this.keyAddress.length] !== this.#code) return undefined;
      const member = address.subarray(this.keyAddress.length + 1);
      const record = this.transaction.element(address);
      const value = record && winner(record, this.transaction.nowMs);
      return { member, order: value && orderOfScore(scoreOf(value.bytes), member) };
    });
    return ranks;
  }

  *#heldScores({ from = NOTHING, until, reverse = false }: ElementRange): Generator<ScoredMember> {
    const removed = this.transaction.removedOf(this.keyAddress);
    const known = removed.isEmpty ? undefined : this.transaction.ledger.of(this.keyAddress);
    // Until the removed members are swept, the score index may have a member at a stale position. A small set is sorted
    // here instead.
    if (known !== undefined && known.live === undefined && known.stored <= LARGE) {
      const orders = [...this.#held({})].map(({ name, value }) => orderOfScore(scoreOf(value.bytes), name));
      orders.sort(Buffer.compare);
      if (reverse) orders.reverse();
      const isWithin = (order: Buffer): boolean =>
        Buffer.compare(order, from) >= 0 && (until === undefined || Buffer.compare(order, until) < 0);
      return yield* orders.filter(isWithin).map(memberAt);
    }
    const reruns = this.transaction.rerunsOf(this.keyAddress);
    const range = { from, until, reverse };
    const cached = this.#cachedScores(range, removed);
    const orders = cached && bytesOfEach(reverse ? cached.reverse() : cached);
    for (const order of orders ?? this.#indexedScores(range, removed)) {
      const found = memberAt(order);
      if (reruns.size === 0 || this.has(found.member)) yield found;
    }
  }

  /** The sort keys in the range, ascending, if the set's score order is worth keeping in memory. */
  #cachedScores({ from = NOTHING, until }: ElementRange, removed: VersionVector): string[] | undefined {
    const { ledger, isUncounted } = this.transaction;
    const known = ledger.of(this.keyAddress);
    if (!known.isVolatile || isUncounted || known.live === undefined || !known.removed.equals(removed))
      return undefined;
    const texts = ledger.orders.scoresWithin(this.keyAddress, { from, until }, () => this.#indexedScores({}, removed));
    if (texts === undefined) ledger.resetVolatility(this.keyAddress);
    return texts;
  }

  *#indexedScores({ from = NOTHING, until, reverse = false }: ElementRange, removed: VersionVector): Generator<Buffer> {
    const prefix = storageKey(this.keyAddress, FAMILY.scores);
    const lt = until === undefined ? prefixEnd(prefix) : scoreKey(this.keyAddress, until);
    using cursor = this.transaction.engine.cursor({ gte: scoreKey(this.keyAddress, from), lt, reverse });
    while (cursor.next())
      if (removed.isEmpty || !removed.covers(dotOf(cursor.valueView))) yield cursor.key.subarray(prefix.length);
  }
}

function* bytesOfEach(texts: readonly string[]): Generator<Buffer> {
  for (const text of texts) yield Buffer.from(text, 'latin1');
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

/** The sort keys of the first COUNTED_AT_ONCE elements. */
function firstNames(elements: Iterable<Element | ScoredMember>): Buffer[] {
  const names: Buffer[] = [];
  for (const each of elements) {
    names.push(Buffer.from('order' in each ? each.order : each.name));
    if (names.length === COUNTED_AT_ONCE) break;
  }
  return names;
}

const addressOf = ({ address }: Touched): Buffer => address;

function byAddress(left: Touched, right: Touched): number {
  return Buffer.compare(left.address, right.address);
}

function isLive(record: DottedRecord | undefined, removed: VersionVector, nowMs: number): boolean {
  const shown = record && partShown(record, removed);
  return shown !== undefined && winner(shown, nowMs) !== undefined;
}

/** Skips `pass` items, then yields up to `count`. */
export function* sliceOf<Item>(items: Iterable<Item>, pass: number, count: number): Generator<Item> {
  let place = 0;
  if (count <= 0) return;
  for (const item of items) {
    if (place++ < pass) continue;
    yield item;
    if (place === pass + count) return;
  }
}
