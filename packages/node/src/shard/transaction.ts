/**
 * What the commands of one request see and change: keys of one slot, and the elements of their collections. Each command
 * sees the changes of the commands before it. All changes are written atomically.
 *
 * The record of a collection's key holds its header: the type and the expiry time. The header is rewritten with every
 * change of an element, so that a delete that has not seen the change does not remove the key. A collection without elements
 * does not exist.
 */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import {
  addressOfStorageKey,
  applyOperation,
  applyWrite,
  type Bound,
  type CoordinateRequest,
  databaseOfAddress,
  deadlineMsOf,
  decodeRecord,
  decodeSeen,
  decodeTrustedRecord,
  type DottedRecord,
  encodeAddress,
  encodeRecord,
  FAMILY,
  generationOfAddress,
  hashOfPart,
  type HybridTime,
  isForgotten,
  isPart,
  itemsOf,
  KEY_TYPES,
  keyAddressOf,
  type KeyType,
  type LiveValue,
  markBytes,
  murmur3,
  newestTimeOf,
  type OperationResult,
  partShown,
  prefixEnd,
  type Rerun,
  type Reruns,
  rerunsIn,
  type SeenKey,
  type SingleOperation,
  slotOfAddress,
  type Stamp,
  storageKey,
  stripExpired,
  typeOfValue,
  UNCLEAR,
  VersionVector,
  type WatchedState,
  winner,
  withoutFirstRuns,
  withoutFormerActors,
  withoutRemoved,
} from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import type { AgreedClock } from '../peers/agreed-clock.ts';
import type { RespValue } from '../resp/value.ts';
import type { HeldRecords } from './held-records.ts';
import type { LongRead } from './long-read.ts';
import { MemberRanks } from './member-ranks.ts';
import {
  hasMark,
  isOfCounter,
  type OrderKind,
  orderOfScore,
  type PartLedger,
  removedAt,
  removedIn,
  scoreOf,
} from './part-ledger.ts';
import type { PartOrder } from './part-order.ts';
import type { RecordRules } from './record-rules.ts';
import { type BudgetLimits, bytesIn, RequestBudget } from './request-budget.ts';
import { DELETE_HELD, noteChange, type Touched } from './touched-record.ts';
import { Collection } from './collection.ts';
import {
  CROSS_SLOT,
  GATHERED_MAX,
  LARGE,
  PASSED_IN_ALL,
  Refused,
  TOO_MANY_TO_GATHER,
  TOO_MANY_TO_PASS,
  TooMuch,
  tooMuch,
  UNSURE_OF_TYPE,
  WRONG_TYPE,
} from './transaction-limits.ts';

/** What a command does at the coordinator of its keys, on what the transaction shows. Throws Refused. */
export type Run = (transaction: Transaction, args: readonly Buffer[]) => RespValue | Pick<LongRead, 'goOn'>;

const NOTHING = Buffer.alloc(0);
const NAMED_AT_ONCE = 64;
/** Deleting a collection with more elements than this does not look for counters in it. */
const COUNTERS_MAX = 256;
/** What a record that was looked at takes in the heap, beside its bytes. */
const TOUCHED_BYTES = 1280;
const TWO_21 = 2 ** 21;
const TWO_53 = 2 ** 53;

/** What a command needs to read strings and whole keys. A transaction provides it, and so does a view of records. */
export interface KeyReader {
  readonly nowMs: number;
  /** The key's value, or the header of its collection. */
  valueOf(key: Buffer): LiveValue | undefined;
  /** Like `valueOf`, but a collection without elements does not exist. */
  find(key: Buffer): LiveValue | undefined;
  /** Throws Refused if the key holds a collection. */
  stringOf(key: Buffer): Uint8Array | undefined;
}

/** A `Run` that only needs a `KeyReader`. */
export type Read = (reader: KeyReader, args: readonly Buffer[]) => RespValue;

/** What a command needs to look elements up by name. A transaction provides it, and so does a view of records. */
export interface ElementReader {
  readonly nowMs: number;
  collection(key: Buffer, type: KeyType): Pick<Collection, 'get'>;
}

/** A `Run` that only needs an `ElementReader`. */
export type Lookup = (reader: ElementReader, args: readonly Buffer[]) => RespValue;

export interface TransactionDependencies {
  readonly engine: Engine;
  readonly own: Pick<HeldRecords, 'held' | 'decode'>;
  readonly parts: PartLedger;
  readonly rules: RecordRules;
  /** The slot's next dot. */
  readonly stamp: (after: HybridTime) => Stamp;
  readonly nowMs: number;
  readonly clock: Pick<AgreedClock, 'livesFromMs'>;
  readonly stable: HybridTime;
  readonly valueBytesMax: number;
  /** Elements that the commands may go through. Absent: as many as a client may ask for at once. */
  readonly passedMax?: number | undefined;
  /** Records that one request may write. */
  readonly changesMax: number;
  readonly limits: BudgetLimits;
  /** The slot's collection summaries may include elements lost to damage, or miss elements that have arrived since. */
  readonly isUncounted: boolean;
}

export interface Changed {
  readonly address: Buffer;
  readonly held: Buffer | undefined;
  readonly record: Buffer;
}

export class Transaction implements KeyReader, ElementReader {
  readonly nowMs: number;
  /** Throws TooMuch above its limits. */
  readonly budget: RequestBudget;
  readonly #deps: TransactionDependencies;
  readonly #request: CoordinateRequest;
  readonly #seen = new Map<string, Uint8Array[]>();
  /** The keys whose records were read from other nodes. */
  readonly #seenKeys: Uint8Array[] = [];
  readonly #touched = new Map<string, Touched>();
  readonly #watched = new Map<string, WatchedState>();
  /** The last two lookups, matched by the identity of the address object. */
  readonly #latest: { address: Uint8Array; touched: Touched }[] = [];
  /** The previous state of each record that the current command has changed. */
  #undo: { readonly touched: Touched; readonly record: DottedRecord | undefined }[] = [];
  #written = new Set<Collection>();
  #commands = 0;
  #gathered = 0;
  #passed = 0;
  #draws = 0;
  /** The bytes of the keys that the commands copy as a whole: see contents.ts. */
  copiedBytes = 0;

  constructor(dependencies: TransactionDependencies, request: CoordinateRequest) {
    this.#deps = dependencies;
    this.#request = request;
    this.nowMs = dependencies.nowMs;
    this.budget = new RequestBudget(dependencies.limits, tooMuch);
    for (const record of request.seen) {
      for (const item of itemsOf({ address: request.address, record })) {
        const name = nameOf(item.address);
        if (!isPart(item.address)) this.#seenKeys.push(item.address);
        this.#seen.set(name, [...(this.#seen.get(name) ?? []), item.record]);
      }
    }
  }

  /** The time from which a TTL counts. */
  livesFromMs(): number {
    return this.#deps.clock.livesFromMs(this.nowMs);
  }

  /** Addresses of keys of which others were seen to know more than this node: they may have elements that are not held here. */
  behind(): readonly Uint8Array[] {
    return this.#seenKeys.filter((address) => {
      const { record, before } = this.#touch(address);
      return record !== before && record?.context !== before?.context;
    });
  }

  get engine(): Engine {
    return this.#deps.engine;
  }

  /** Whether the request is a single read-only command, whose reply may be built later. */
  get isLoneRead(): boolean {
    const { operation } = this.#request;
    return operation.type === 'commands' && operation.isReadOnly && operation.commands.length === 1;
  }

  get hasSeveralCommands(): boolean {
    const { operation } = this.#request;
    return operation.type === 'commands' && operation.commands.length > 1;
  }

  /** Whether the commands can also run separately, if they are too much together. */
  get isPipelined(): boolean {
    return this.#deps.passedMax !== undefined;
  }

  /** Whether the first command has changed nothing yet, so that it can cheaply be run again from the start. */
  get mayRunAgain(): boolean {
    return this.#commands === 0 && this.#undo.length === 0 && this.#request.operation.type === 'commands';
  }

  get valueBytesMax(): number {
    return this.#deps.valueBytesMax;
  }

  get isUncounted(): boolean {
    return this.#deps.isUncounted;
  }

  get ledger(): PartLedger {
    return this.#deps.parts;
  }

  /** Lets a command check the limit before it starts, if it knows how many records it will write. Throws TooMuch. */
  mayChange(records: number): void {
    const { changesMax } = this;
    if (records <= changesMax) return;
    const what = 'one for each key, field, member and element';
    throw new TooMuch(
      `ERR kvd: a command, or a transaction, can write at most ${changesMax} records here, ${what}; nothing was done`,
    );
  }

  get changesMax(): number {
    return this.#deps.changesMax;
  }

  /** Collects the elements in memory. Throws TooMuch if one command collects too many. */
  gather<Item>(elements: Iterable<Item>): Item[] {
    const all: Item[] = [];
    for (const element of elements) {
      if (++this.#gathered > GATHERED_MAX) throw new TooMuch(TOO_MANY_TO_GATHER);
      this.budget.borrow(bytesIn(element));
      all.push(element);
    }
    this.passes(all.length);
    return all;
  }

  /** Counts visited elements against the limit, because a transaction blocks all other clients. Throws TooMuch. */
  passes(elements: number): void {
    if (!this.hasSeveralCommands) return;
    this.#passed += elements;
    if (this.#passed > (this.#deps.passedMax ?? PASSED_IN_ALL)) throw new TooMuch(TOO_MANY_TO_PASS);
  }

  /** Runs one command: what it throws undoes all that it has changed. */
  run<Result>(command: () => Result): Result {
    this.#undo = [];
    this.#gathered = 0;
    try {
      const result = command();
      for (const collection of this.#written) collection.settle();
      return result;
    } catch (error) {
      for (const { touched, record } of this.#undo.reverse()) {
        touched.record = record;
        const key = touched.key ?? touched;
        [key.size, key.ends, key.ranks, key.orders] = [undefined, {}, undefined, undefined];
      }
      throw error;
    } finally {
      this.#written = new Set();
      this.#commands++;
      this.budget.endCommand();
    }
  }

  /** A random integer in [0, count). Any node that runs the request again draws the same. */
  draw(count: number): number {
    const [high, low] = this.#words();
    return Math.floor(((high * TWO_21 + (low >>> 11)) / TWO_53) * count);
  }

  /** Eight bytes that are unique to this write, and the same when it is run again. */
  mark(): Buffer {
    const bytes = Buffer.allocUnsafe(8);
    const [high, low] = this.#words();
    bytes.writeUInt32BE(high, 0);
    bytes.writeUInt32BE((low | 1) >>> 0, 4);
    return bytes;
  }

  #words(): readonly [number, number] {
    const { entry, incarnation, n } = this.#request.requestId;
    const words = Buffer.from(`${entry} ${incarnation} ${n} ${this.#draws++}`);
    const [high, low] = murmur3(words, words.length, 0);
    return [high, low];
  }

  /** The reply depends on the whole key. Replicas report any write to it that this transaction has not seen. */
  watch(address: Uint8Array): void {
    const name = nameOf(address);
    if (!this.#watched.has(name)) this.#watched.set(name, { address, context: this.contextOf(address) });
  }

  get watched(): readonly WatchedState[] {
    return [...this.#watched.values()];
  }

  /** Whether these keys have not been written to since they were seen. */
  areUnchanged(keys: readonly SeenKey[]): boolean {
    return keys.every(({ address, context }) => {
      const record = this.#touch(address).record;
      if (record === undefined) return true;
      return context !== undefined && VersionVector.decode(context).includes(record.context);
    });
  }

  valueOf(key: Uint8Array): LiveValue | undefined {
    const { record } = this.#touch(this.#addressOf(key));
    return record && winner(record, this.nowMs);
  }

  find(key: Uint8Array): LiveValue | undefined {
    const type = this.typeOf(key);
    // Elements may be missing here, unless the collection was just compared with the other owners.
    const { isPartial, isWhole } = this.#request;
    const isEmpty =
      type !== undefined && type !== 'string' && isPartial && isWhole && this.collection(key, type).size === 0;
    return type === undefined || isEmpty ? undefined : this.valueOf(key);
  }

  stringOf(key: Uint8Array): Uint8Array | undefined {
    const value = this.find(key);
    if (value?.collection === 'mark') throw new Refused(WRONG_TYPE);
    this.budget.borrow(value?.bytes.length ?? 0);
    return value?.bytes;
  }

  /** All that is held of the key. */
  recordOf(key: Uint8Array): DottedRecord | undefined {
    return this.#touch(this.#addressOf(key)).record;
  }

  /** The key's encoded record, for the entry node. A strict request also replicates it, so that later reads see it. */
  exportRecord(key: Uint8Array): Buffer | undefined {
    const touched = this.#touch(this.#addressOf(key));
    touched.mustReplicate = this.#request.strict === true && !hasMark(touched.record);
    const bytes = touched.record && encodeRecord(touched.record);
    this.budget.borrow(bytes?.length ?? 0);
    return bytes;
  }

  /** Notes that a read of R replicas has found a live value with this encoded context. */
  noteSeenLive(key: Uint8Array, context: Uint8Array): void {
    this.#touch(this.#addressOf(key)).seenLive = context;
  }

  /** What a client has seen of the key under the address, encoded. */
  contextOf(address: Uint8Array): Buffer {
    return (this.#touch(address).record?.context ?? VersionVector.EMPTY).encode();
  }

  /** A collection without elements has no type. Its record may still exist after its last element has expired. */
  typeOf(key: Uint8Array): KeyType | undefined {
    const address = this.#addressOf(key);
    return this.#request.isPartial !== true && this.hasNoParts(address) ? undefined : this.#typeAt(address);
  }

  #typeAt(address: Uint8Array): KeyType | undefined {
    const { record } = this.#touch(address);
    const value = record && winner(record, this.nowMs);
    return value && typeOfValue(value);
  }

  /** The key under the address is a collection, and nothing is in it. */
  hasNoParts(address: Buffer): boolean {
    const type = this.#typeAt(address);
    return type !== undefined && type !== 'string' && this.#sizeOf(address, type) === 0;
  }

  /** Runs the operation on the key's own record. Throws Refused. */
  change(key: Uint8Array, operation: SingleOperation): OperationResult {
    const address = this.#addressOf(key);
    // A collection whose last element has expired must not block the operation.
    const type = this.#typeAt(address);
    if (type !== undefined) this.#isEmptied(address, type);
    return this.apply(address, operation);
  }

  /** False: there was no such key. */
  delete(key: Uint8Array): boolean {
    if (this.change(key, DELETE_HELD).applied) return true;
    const { record, seenLive } = this.#touch(this.#addressOf(key));
    if (seenLive === undefined || record?.context.includes(decodeSeen(seenLive).vector)) return false;
    return this.change(key, { ...DELETE_HELD, supersedes: seenLive }).applied;
  }

  /** The collection under the key, whether it exists or not. Throws Refused if the key has another type. */
  collection(key: Uint8Array, type: KeyType): Collection {
    const address = this.#addressOf(key);
    const found = this.#typeAt(address);
    const isThere = found !== undefined && !this.#isEmptied(address, found);
    // A large collection is not counted just for this check.
    if (found === type && this.#request.isPartial && this.ledger.of(address).stored <= LARGE)
      this.#touch(address).isFoundEmpty = this.hasNoParts(address);
    if (!isThere || found === type) return new Collection(this, this.#touch(address), type, isThere);
    if (found === 'string' || this.#sizeOf(address, found) > 0) throw new Refused(WRONG_TYPE);
    if (this.#request.isPartial) throw new Refused(UNSURE_OF_TYPE);
    return new Collection(this, this.#touch(address), type, false);
  }

  #sizeOf(address: Buffer, type: KeyType): number {
    return new Collection(this, this.#touch(address), type, true).size;
  }

  /**
   * Deletes the key and returns true if its last element has expired, or was removed by a node that could not know that it
   * was the last.
   */
  #isEmptied(address: Buffer, type: KeyType): boolean {
    if (type === 'string' || !this.mayEmpty) return false;
    if (this.#sizeOf(address, type) > 0) return false;
    this.apply(address, DELETE_HELD);
    return true;
  }

  /** Whether a collection in which no elements are found may be treated as empty. */
  get mayEmpty(): boolean {
    const { isPartial, operation } = this.#request;
    return isPartial !== true && !(operation.type === 'commands' && operation.isReadOnly);
  }

  /** The records that were changed, those of keys first, and what is held of each. */
  changes(): readonly Changed[] {
    for (const touched of this.#touched.values()) {
      const type = touched.hasUnnamedElements ? this.#typeAt(touched.address) : undefined;
      if (type !== undefined && type !== 'string') this.writeHeader(touched.address, type, true, true);
    }
    const keys: Changed[] = [];
    const elements: Changed[] = [];
    for (const { address, held, record, before, key, mustReplicate } of this.#touched.values()) {
      // What was removed with its collection is taken away by each node in its own time.
      const left = record === before && !mustReplicate ? undefined : this.#notRemoved(address, record);
      const bytes = left && encodeRecord(left);
      if (bytes === undefined || (!mustReplicate && held?.equals(bytes))) continue;
      (key === undefined ? keys : elements).push({ address, held, record: bytes });
    }
    return keys.concat(elements);
  }

  #addressOf(key: Uint8Array): Buffer {
    const { address } = this.#request;
    const slot = slotOfAddress(address);
    if (slotOf(key) !== slot) throw new Refused(CROSS_SLOT);
    const place = { slot, keyspace: databaseOfAddress(address), generation: generationOfAddress(address) };
    return encodeAddress({ ...place, key, subkey: NOTHING });
  }

  #touch(address: Uint8Array): Touched {
    for (const latest of this.#latest) if (latest.address === address) return latest.touched;
    const name = nameOf(address);
    const touched = this.#touched.get(name) ?? this.#look(address, name);
    if (this.#latest.unshift({ address, touched }) > 2) this.#latest.pop();
    return touched;
  }

  #look(address: Uint8Array, name: string): Touched {
    const { own, rules } = this.#deps;
    const key = isPart(address) ? this.#touch(keyAddressOf(address)) : undefined;
    const held = own.held(address, true);
    this.budget.keep(TOUCHED_BYTES + address.length + (held?.length ?? 0));
    const mine = held && rules.reduce(address, own.decode(address, held));
    const before = mine && (this.#present(mine) ?? (this.ledger.needsKey(address, mine) ? mine : undefined));
    let record = this.notRunAgain(address, before);
    for (const bytes of this.#seen.get(name) ?? []) {
      const other = this.#notRemoved(address, this.#present(decodeRecord(bytes)));
      if (other !== undefined) record = rules.merge(address, record, other);
    }
    const element = { address: Buffer.from(address), held, before, record, key };
    const touched: Touched = { ...element, elements: [], sorted: [], ends: {}, size: undefined, countsHidden: false };
    this.#touched.set(name, touched);
    if (key !== undefined) {
      key.elements.push(touched);
      noteChange(key, touched);
      this.#reorder(touched, before);
    } else if (this.#isRepeated && record !== undefined && newestTimeOf(record) >= this.#since) {
      // Another coordinator may have run the commands, and others have written since.
      throw new Refused((UNCLEAR as { readonly rejected: string }).rejected, true);
    }
    return touched;
  }

  /** For an element: what was not removed with its collection. */
  #notRemoved(address: Uint8Array, record: DottedRecord | undefined): DottedRecord | undefined {
    const left = this.notRunAgain(address, record);
    if (left === undefined || !isPart(address)) return left;
    return withoutRemoved(left, this.removedOf(keyAddressOf(address)));
  }

  /** For an element: the record without the first run of any write that another coordinator has run again. */
  notRunAgain(address: Uint8Array, record: DottedRecord | undefined): DottedRecord | undefined {
    if (record === undefined || !isPart(address)) return record;
    const keyAddress = keyAddressOf(address);
    return withoutFirstRuns(record, this.rerunsOf(keyAddress), address.subarray(keyAddress.length));
  }

  /** Writes to the collection that two coordinators may have run. */
  rerunsOf(keyAddress: Uint8Array): Reruns {
    return rerunsIn(this.#touch(keyAddress).record?.values ?? []);
  }

  /** The record without former actors, as other nodes may already have it; undefined if it is over and forgotten. */
  #present(record: DottedRecord): DottedRecord | undefined {
    const { stable } = this.#deps;
    return isForgotten(record, stable, this.nowMs) ? undefined : withoutFormerActors(record, stable);
  }

  /** Whether this is a repeated write. Read-only commands may safely run any number of times. */
  get #isRepeated(): boolean {
    const { sending, operation } = this.#request;
    return sending?.repeated === true && !(operation.type === 'commands' && operation.isReadOnly);
  }

  get #since(): HybridTime {
    return this.#request.sending?.since ?? 0;
  }

  /** What was removed with the collection under the key. */
  removedOf(keyAddress: Uint8Array): VersionVector {
    return this.#removedWith(this.#touch(keyAddress));
  }

  #removedWith(key: Touched): VersionVector {
    const { record } = key;
    if (record === undefined) return VersionVector.EMPTY;
    if (key.removed?.of !== record) key.removed = { of: record, vector: removedAt(record, this.nowMs) };
    return key.removed.vector;
  }

  /** The element as readers see it. */
  element(address: Uint8Array): DottedRecord | undefined {
    const { record, key } = this.#touch(address);
    return record && partShown(record, this.#removedWith(key as Touched));
  }

  apply(address: Uint8Array, operation: SingleOperation, bound?: Bound): OperationResult {
    const { rules, stamp, stable, valueBytesMax } = this.#deps;
    const touched = this.#touch(address);
    const ofElement = touched.key !== undefined;
    const base = ofElement ? this.#baseOfElement(touched) : touched.record;
    const { requestId, sending, isApart, unanswered } = this.#request;
    const isAddition = operation.type === 'add' || operation.type === 'add-float';
    const applied = applyOperation(
      base,
      isAddition && this.#isRepeated ? { ...operation, repeated: true } : operation,
      {
        stamp: () => stamp(rules.timeBefore(address, base)),
        nowMs: this.nowMs,
        requestId: { ...requestId, n: requestId.n + this.#commands },
        sending: sending && { since: sending.since, repeated: false },
        isApart,
        unanswered,
        stable,
        valueBytesMax,
        isPart: ofElement,
        bound,
      },
    );
    if ('rejected' in applied) throw new Refused(applied.rejected, applied.unclear);
    if (applied.record !== undefined) this.#replace(touched, rules.reduce(address, applied.record));
    const isCollection = hasMark(touched.record);
    const isDeleted = operation.type === 'delete' && applied.result.applied;
    // Start afresh after a delete: otherwise each element that the transaction has looked at would slow down later scans.
    if (!ofElement)
      [touched.ends, touched.ranks] = isDeleted ? [{ isEmpty: true }, new MemberRanks([])] : [{}, undefined];
    if (!ofElement) touched.orders = undefined;
    if (!ofElement && !isCollection) touched.size = isDeleted ? 0 : undefined;
    return applied.result;
  }

  /** Replaces the key's record, and returns all records that must be written. */
  replace(address: Uint8Array, record: DottedRecord): readonly Changed[] {
    this.#replace(this.#touch(address), record);
    return this.changes();
  }

  /**
   * A node that has not heard of a collection's deletion may keep adding to a counter in it. Its next delta holds the
   * sum of the whole run, but only what the delete had not seen must count. So each counter leaves a tombstone that
   * records how much was seen.
   */
  #replace(touched: Touched, record: DottedRecord): void {
    const before = touched.record;
    this.#set(touched, record);
    if (before === undefined || !hasMark(before) || hasMark(record)) return;
    const removed = removedIn(stripExpired(before, this.nowMs));
    const latest = newestTimeOf(record) - 1;
    for (const element of this.#countersOf(touched)) {
      const base = element.record && baseOfElement(element.record, removed);
      if (base === undefined || !base.values.some(isOfCounter)) continue;
      const { dot } = this.#deps.stamp(0);
      const { stable } = this.#deps;
      // An element that was already deleted keeps its time, so that it is not forgotten later than before.
      const wasDeleted = base.values.every(({ tombstone }) => tombstone);
      const hybridTime = wasDeleted ? Math.min(newestTimeOf(base), latest) : latest;
      this.#set(element, applyWrite(base, { dot, hybridTime, stable, value: 'tombstone', supersedes: 'held' }));
    }
  }

  /** The key's elements that are counters. */
  #countersOf(key: Touched): readonly Touched[] {
    const { mayCount, stored } = this.ledger.of(key.address);
    if (mayCount && stored <= COUNTERS_MAX) {
      const prefix = storageKey(key.address, FAMILY.records);
      using cursor = this.engine.cursor({ gt: prefix, lt: prefixEnd(prefix) });
      while (cursor.next()) {
        if (!decodeTrustedRecord(cursor.valueView).values.some(isOfCounter)) continue;
        this.#touch(addressOfStorageKey(cursor.key, FAMILY.records));
      }
    }
    return key.elements.filter(({ record }) => record?.values.some(isOfCounter));
  }

  /** The base for a write to the element, without what was removed. */
  #baseOfElement({ key, record }: Touched): DottedRecord | undefined {
    return record && baseOfElement(record, this.#removedWith(key as Touched));
  }

  /** Writes the header of the collection, or takes it away with the last of its elements. `isLast`: nothing more is changed. */
  writeHeader(keyAddress: Buffer, type: KeyType, isThere: boolean, isLast = false): void {
    const touched = this.#touch(keyAddress);
    const before = touched.record && winner(touched.record, this.nowMs);
    if (!isThere && (before === undefined || this.mayEmpty)) {
      if (before !== undefined) this.apply(keyAddress, DELETE_HELD);
      return;
    }
    const isNew = before?.collection !== 'mark';
    // Naming all changed elements after every command would take quadratic time.
    const namesLater = this.#isRepeated && !isLast && touched.elements.length > NAMED_AT_ONCE;
    touched.hasUnnamedElements = namesLater;
    const deadlineMs = isNew || touched.isFoundEmpty ? undefined : deadlineMsOf(before);
    touched.isFoundEmpty = false;
    const stamp = this.#deps.stamp(this.#deps.rules.timeBefore(keyAddress, touched.record));
    const written = {
      ...stamp,
      stable: this.#deps.stable,
      value: markBytes(KEY_TYPES.indexOf(type), this.#requestHash),
      collection: 'mark',
      supersedes: 'held',
      isNew,
      rerun: this.#isRepeated && !namesLater ? this.#rerun(keyAddress, stamp) : undefined,
    } as const;
    this.#set(touched, applyWrite(touched.record, deadlineMs === undefined ? written : { ...written, deadlineMs }));
  }

  #rerun(keyAddress: Buffer, { dot, hybridTime }: Stamp): Rerun {
    const changed = this.#touch(keyAddress).elements.filter(({ record, before }) => record !== before);
    const elements = new Set(changed.map(({ address }) => hashOfPart(address.subarray(keyAddress.length))));
    return { sentAt: this.#since, ranAt: hybridTime, actor: dot.actor, request: this.#requestHash, parts: elements };
  }

  get #requestHash(): number {
    const { entry, incarnation, n } = this.#request.requestId;
    const name = Buffer.from(`${entry} ${incarnation} ${n}`);
    return murmur3(name, name.length, 0)[0] >>> 0;
  }

  #set(touched: Touched, record: DottedRecord): void {
    const before = touched.record;
    const bytes = record.values.reduce((sum, value) => sum + (value.bytes?.length ?? 0), 0);
    this.budget.keep(bytes - (touched.writtenBytes ?? 0));
    // The value was copied and summed.
    this.budget.work(2 * bytes);
    touched.writtenBytes = bytes;
    this.#undo.push({ touched, record: before });
    touched.record = record;
    if (touched.key === undefined) return;
    noteChange(touched.key, touched);
    this.#reorder(touched, before);
  }

  #reorder(element: Touched, before: DottedRecord | undefined): void {
    const orders = element.key?.orders;
    if (orders === undefined || element.record === before) return;
    for (const [kind, order] of orders) this.move(order, kind, element, before);
  }

  /** Moves the element within the order. `before` is the element's record when it was last placed. */
  move(order: PartOrder, kind: OrderKind, element: Touched, before: DottedRecord | undefined): void {
    const from = this.#placeOf(kind, element, before);
    const to = this.#placeOf(kind, element, element.record);
    if (from !== undefined && to?.equals(from)) return;
    if (from !== undefined) order.changed(from, -1);
    if (to !== undefined) order.changed(to, 1);
  }

  /** The element's sort key, given this record; undefined if the element is not in the collection. */
  #placeOf(kind: OrderKind, { address, key }: Touched, record: DottedRecord | undefined): Buffer | undefined {
    const shown = record && partShown(record, this.#removedWith(key as Touched));
    const value = shown && winner(shown, this.nowMs);
    if (value === undefined) return undefined;
    const name = address.subarray((key as Touched).address.length + 1);
    return kind === 'names' ? name : orderOfScore(scoreOf(value.bytes), name);
  }

  /** Notes that the collection's header must be written at the end of the command. */
  wrote(collection: Collection): void {
    this.#written.add(collection);
  }
}

/** The record without what was removed. Its context is kept if it has seen more than what was removed. */
function baseOfElement(record: DottedRecord, removed: VersionVector): DottedRecord | undefined {
  return partShown(record, removed) ?? (removed.includes(record.context) ? undefined : record);
}

function nameOf(bytes: Uint8Array): string {
  return Buffer.prototype.latin1Slice.call(bytes);
}
