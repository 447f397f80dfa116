/**
 * What the commands of one request see and change: keys of one slot, and the parts of their collections. Each command
 * sees the changes of the commands before it. All changes are written atomically.
 *
 * The record of a collection's key holds its mark: the type and the expiry time. The mark is rewritten with every
 * change of a part, so that a delete that has not seen the change does not remove the key. A collection without parts
 * does not exist.
 */
import { Buffer } from 'node:buffer';
import type { Cursor, Engine } from '@kvd/lsm';
import {
  addressOfStorageKey,
  applyOperation,
  applyWrite,
  type Bound,
  type CoordinateRequest,
  databaseOfAddress,
  deadlineMsOf,
  decodeRecord,
  decodeTrustedRecord,
  type DottedRecord,
  encodeAddress,
  encodeRecord,
  FAMILY,
  generationOfAddress,
  type HybridTime,
  isForgotten,
  hashOfPart,
  isPart,
  markBytes,
  type Rerun,
  type Reruns,
  rerunsIn,
  itemsOf,
  keyAddressOf,
  KEY_TYPES,
  type KeyType,
  type LiveValue,
  murmur3,
  newestTimeOf,
  type OperationResult,
  partAddress,
  partShown,
  plainValue,
  prefixEnd,
  type SeenKey,
  shownUntilMs,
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
  withoutFormerActors,
  withoutFirstRuns,
  withoutRemoved,
} from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import type { AgreedClock } from '../peers/agreed-clock.ts';
import type { RespValue } from '../resp/value.ts';
import type { HeldRecords } from './held-records.ts';
import type { LongRead } from './long-read.ts';
import { MemberRanks, placeIn } from './member-ranks.ts';
import { BY_SCORE } from './order-cache.ts';
import {
  dotOf,
  hasMark,
  isOfCounter,
  memberAt,
  namesWithin,
  type OrderKind,
  orderOfScore,
  type PartLedger,
  removedIn,
  type ScoredMember,
  scoreKey,
  scoreOf,
} from './part-ledger.ts';
import type { PartOrder } from './part-order.ts';
import type { RecordRules } from './record-rules.ts';
import { type BudgetLimits, bytesIn, RequestBudget } from './request-budget.ts';

/** Why a command was not run: the error for its client. */
export class Refused extends Error {
  readonly isUnclear: boolean;

  constructor(text: string, isUnclear = false) {
    super(text);
    this.isUnclear = isUnclear;
  }
}

/** The request is more than the node can do in one go. None of it takes effect, not even its earlier commands. */
export class TooMuch extends Refused {}

const tooMuch = (text: string): TooMuch => new TooMuch(text);

/** The command must count many parts before it can answer. Some are counted now; it is run again from the start. */
export class StillCounting extends Error {}

/** What a command does at the coordinator of its keys, on what the transaction shows. Throws Refused. */
export type Run = (transaction: Transaction, args: readonly Buffer[]) => RespValue | Pick<LongRead, 'goOn'>;

export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';
/** The error for a collection that has no parts left here, while other nodes may hold more. */
const UNSURE_OF_TYPE =
  'NOREPLICAS kvd: the key was a collection of another type, and its coordinator does not know yet whether that is empty; try again in a few seconds';
export const CROSS_SLOT =
  "CROSSSLOT Keys in request don't hash to the same slot; give them a common hash tag, as in {user:1}:name and {user:1}:mail";
export const DELETE_HELD = { type: 'delete', supersedes: 'held', answer: 'presence' } as const;
const NOTHING = Buffer.alloc(0);
const ZERO = Buffer.alloc(1);
/** Parts that a command may have in memory. */
export const GATHERED_MAX = 131_072;
export const TOO_MANY_TO_GATHER = `ERR kvd: a command that sorts, or puts sets together, or reads inside MULTI, takes at most ${GATHERED_MAX} members, fields and elements; nothing was done`;
/** Parts that the commands of a transaction may go through, all together: about a second's work. */
export const PASSED_IN_ALL = 1_048_576;
export const TOO_MANY_TO_PASS = `ERR kvd: the commands of a transaction can go through ${PASSED_IN_ALL} members, fields and elements at most, all together; nothing was done`;
/** Removing an existing part costs as much as creating this many. */
export const REMOVED = 2;
/** A collection with more parts than this is not gone through part by part to learn its size. */
const LARGE = 1024;
/** In a collection with fewer parts than this, a position is found by a plain scan. */
const PASSED_MAX = 256;
/** One turn counts fewer than twice this many names. */
const COUNTED_AT_ONCE = 512;
/** Records of removed parts that a walk passes before it looks for a shorter way. */
const REMOVED_AT_ONCE = 512;
const NAMED_AT_ONCE = 64;
/** Deleting a collection with more parts than this does not look for counters in it. */
const COUNTERS_MAX = 256;
/** What a record that was looked at takes in the heap, beside its bytes. */
const TOUCHED_BYTES = 1280;
const TWO_21 = 2 ** 21;
const TWO_53 = 2 ** 53;
const NO_DEADLINES: LiveValue['deadlines'] = [];
const GONE: DottedRecord = { type: 0, context: VersionVector.EMPTY, values: [] };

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
  /** Parts that the commands may go through. Absent: as many as a client may ask for at once. */
  readonly passedMax?: number | undefined;
  /** Records that one request may write. */
  readonly changesMax: number;
  readonly limits: BudgetLimits;
  /** The slot's collection summaries may include parts lost to damage, or miss parts that have arrived since. */
  readonly isUncounted: boolean;
}

export interface Changed {
  readonly address: Buffer;
  readonly held: Buffer | undefined;
  readonly record: Buffer;
}

/** No live part has a name before `first` or after `last`. */
interface Ends {
  first?: Buffer | undefined;
  last?: Buffer | undefined;
  /** The collection was deleted, and nothing has come since. */
  readonly isEmpty?: boolean;
}

/** A record that was looked at. */
interface Touched {
  readonly address: Buffer;
  readonly held: Buffer | undefined;
  /** The record as it is stored here. */
  readonly before: DottedRecord | undefined;
  record: DottedRecord | undefined;
  /** For a part: the record of its key. */
  readonly key?: Touched | undefined;
  /** For a key: its parts, in the order in which they were looked at. */
  readonly parts: Touched[];
  /** For a key: a sorted copy of `parts`, as of the last time it was needed. */
  sorted: Touched[];
  /** For a key: the bounds of its parts' names. */
  ends: Ends;
  /** For a sorted set: the members that this transaction has looked at, by score. */
  ranks?: MemberRanks<Touched> | undefined;
  /** For a key that this transaction has changed: the current positions of its parts. Set on first use. */
  orders?: Map<OrderKind, PartOrder> | undefined;
  /** For a key: the number of parts in its collection. Set on first use. */
  size: number | undefined;
  /**
   * For a key: `size` started from a count that may include hidden parts that are not swept yet. They have expired, or
   * a lost coordinator added them.
   */
  countsHidden: boolean;
  /**
   * For a key: no part of its collection is known. If there really is none, the next part creates a new collection. If
   * there is one, living too long is the smaller harm.
   */
  isFoundEmpty?: boolean;
  /** The bytes of the values that this transaction has written here last. */
  writtenBytes?: number;
  /** For a key: its mark does not name the changed parts yet. */
  hasUnnamedParts?: boolean;
  /** For a key: the dots removed with its collection, cached for one state of the record. */
  removed?: { readonly of: DottedRecord; readonly vector: VersionVector };
}

export class Transaction {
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

  /** Addresses of keys of which others were seen to know more than this node: they may have parts that are not held here. */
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

  /** Collects the parts in memory. Throws TooMuch if one command collects too many. */
  gather<Item>(parts: Iterable<Item>): Item[] {
    const all: Item[] = [];
    for (const part of parts) {
      if (++this.#gathered > GATHERED_MAX) throw new TooMuch(TOO_MANY_TO_GATHER);
      this.budget.borrow(bytesIn(part));
      all.push(part);
    }
    this.passes(all.length);
    return all;
  }

  /** Counts visited parts against the limit, because a transaction blocks all other clients. Throws TooMuch. */
  passes(parts: number): void {
    if (!this.hasSeveralCommands) return;
    this.#passed += parts;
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

  /** The value that the key has, its mark if it is a collection. */
  valueOf(key: Uint8Array): LiveValue | undefined {
    const { record } = this.#touch(this.#addressOf(key));
    return record && winner(record, this.nowMs);
  }

  /** All that is held of the key. */
  recordOf(key: Uint8Array): DottedRecord | undefined {
    return this.#touch(this.#addressOf(key)).record;
  }

  /** What a client has seen of the key under the address, encoded. */
  contextOf(address: Uint8Array): Buffer {
    return (this.#touch(address).record?.context ?? VersionVector.EMPTY).encode();
  }

  contextOfKey(key: Uint8Array): Buffer {
    return this.contextOf(this.#addressOf(key));
  }

  /** A collection without parts has no type. Its record may still exist after its last part has expired. */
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
    // A collection whose last part has expired must not block the operation.
    const type = this.#typeAt(address);
    if (type !== undefined) this.#isEmptied(address, type);
    return this.apply(address, operation);
  }

  /** False: there was no such key. */
  delete(key: Uint8Array): boolean {
    return this.change(key, DELETE_HELD).applied;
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
   * Deletes the key and returns true if its last part has expired, or was removed by a node that could not know that it
   * was the last.
   */
  #isEmptied(address: Buffer, type: KeyType): boolean {
    if (type === 'string' || !this.mayEmpty) return false;
    if (this.#sizeOf(address, type) > 0) return false;
    this.apply(address, DELETE_HELD);
    return true;
  }

  /** Whether a collection in which no parts are found may be treated as empty. */
  get mayEmpty(): boolean {
    const { isPartial, operation } = this.#request;
    return isPartial !== true && !(operation.type === 'commands' && operation.isReadOnly);
  }

  /** The records that were changed, those of keys first, and what is held of each. */
  changes(): readonly Changed[] {
    for (const touched of this.#touched.values()) {
      const type = touched.hasUnnamedParts ? this.#typeAt(touched.address) : undefined;
      if (type !== undefined && type !== 'string') this.writeMark(touched.address, type, true, true);
    }
    const items = [...this.#touched.values()].flatMap(({ address, held, record, before }) => {
      // What was removed with its collection is taken away by each node in its own time.
      const left = record === undefined || record === before ? undefined : this.#notRemoved(address, record);
      return left === undefined ? [] : [{ address, held, record: encodeRecord(left) }];
    });
    const isNew = items.filter(({ held, record }) => !held?.equals(record));
    return [...isNew.filter(({ address }) => !isPart(address)), ...isNew.filter(({ address }) => isPart(address))];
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
    const part = { address: Buffer.from(address), held, before, record, key };
    const touched: Touched = { ...part, parts: [], sorted: [], ends: {}, size: undefined, countsHidden: false };
    this.#touched.set(name, touched);
    if (key !== undefined) {
      key.parts.push(touched);
      noteChange(key, touched);
      this.#reorder(touched, before);
    } else if (this.#isRepeated && record !== undefined && newestTimeOf(record) >= this.#since) {
      // Another coordinator may have run the commands, and others have written since.
      throw new Refused((UNCLEAR as { readonly rejected: string }).rejected, true);
    }
    return touched;
  }

  /** For a part: what was not removed with its collection. */
  #notRemoved(address: Uint8Array, record: DottedRecord | undefined): DottedRecord | undefined {
    const left = this.notRunAgain(address, record);
    if (left === undefined || !isPart(address)) return left;
    return withoutRemoved(left, this.removedOf(keyAddressOf(address)));
  }

  /** For a part: the record without the first run of any write that another coordinator has run again. */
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
    if (key.removed?.of !== record) {
      // An expired key no longer exists, whether or not expiry has processed it.
      const vector = removedIn(stripExpired(record, this.nowMs));
      // Of two concurrent headers the later one decides, even if only the earlier one is still live.
      const hasEnded = record.values.length > 1 && winner(record, this.nowMs) === undefined;
      key.removed = { of: record, vector: hasEnded ? vector.join(record.context) : vector };
    }
    return key.removed.vector;
  }

  /** The part as readers see it. */
  part(address: Uint8Array): DottedRecord | undefined {
    const { record, key } = this.#touch(address);
    return record && partShown(record, this.#removedWith(key as Touched));
  }

  apply(address: Uint8Array, operation: SingleOperation, bound?: Bound): OperationResult {
    const { rules, stamp, stable, valueBytesMax } = this.#deps;
    const touched = this.#touch(address);
    const ofPart = touched.key !== undefined;
    const base = ofPart ? this.#baseOfPart(touched) : touched.record;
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
        isPart: ofPart,
        bound,
      },
    );
    if ('rejected' in applied) throw new Refused(applied.rejected, applied.unclear);
    if (applied.record !== undefined) this.#replace(touched, rules.reduce(address, applied.record));
    const isCollection = hasMark(touched.record);
    const isDeleted = operation.type === 'delete' && applied.result.applied;
    // Start afresh after a delete: otherwise each part that the transaction has looked at would slow down later scans.
    if (!ofPart) [touched.ends, touched.ranks] = isDeleted ? [{ isEmpty: true }, new MemberRanks([])] : [{}, undefined];
    if (!ofPart) touched.orders = undefined;
    if (!ofPart && !isCollection) touched.size = isDeleted ? 0 : undefined;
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
    for (const part of this.#countersOf(touched)) {
      const base = part.record && baseOfPart(part.record, removed);
      if (base === undefined || !base.values.some(isOfCounter)) continue;
      const { dot } = this.#deps.stamp(0);
      const { stable } = this.#deps;
      // A part that was already deleted keeps its time, so that it is not forgotten later than before.
      const wasDeleted = base.values.every(({ tombstone }) => tombstone);
      const hybridTime = wasDeleted ? Math.min(newestTimeOf(base), latest) : latest;
      this.#set(part, applyWrite(base, { dot, hybridTime, stable, value: 'tombstone', supersedes: 'held' }));
    }
  }

  /** The key's parts that are counters. */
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
    return key.parts.filter(({ record }) => record?.values.some(isOfCounter));
  }

  /** The base for a write to the part, without what was removed. */
  #baseOfPart({ key, record }: Touched): DottedRecord | undefined {
    return record && baseOfPart(record, this.#removedWith(key as Touched));
  }

  /** Writes the mark of the collection, or takes it away with the last of its parts. `isLast`: nothing more is changed. */
  writeMark(keyAddress: Buffer, type: KeyType, isThere: boolean, isLast = false): void {
    const touched = this.#touch(keyAddress);
    const before = touched.record && winner(touched.record, this.nowMs);
    if (!isThere && (before === undefined || this.mayEmpty)) {
      if (before !== undefined) this.apply(keyAddress, DELETE_HELD);
      return;
    }
    const isNew = before?.collection !== 'mark';
    // Naming all changed parts after every command would take quadratic time.
    const namesLater = this.#isRepeated && !isLast && touched.parts.length > NAMED_AT_ONCE;
    touched.hasUnnamedParts = namesLater;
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
    const changed = this.#touch(keyAddress).parts.filter(({ record, before }) => record !== before);
    const parts = new Set(changed.map(({ address }) => hashOfPart(address.subarray(keyAddress.length))));
    return { sentAt: this.#since, ranAt: hybridTime, actor: dot.actor, request: this.#requestHash, parts };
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

  #reorder(part: Touched, before: DottedRecord | undefined): void {
    const orders = part.key?.orders;
    if (orders === undefined || part.record === before) return;
    for (const [kind, order] of orders) this.move(order, kind, part, before);
  }

  /** Moves the part within the order. `before` is the part's record when it was last placed. */
  move(order: PartOrder, kind: OrderKind, part: Touched, before: DottedRecord | undefined): void {
    const from = this.#placeOf(kind, part, before);
    const to = this.#placeOf(kind, part, part.record);
    if (from !== undefined && to?.equals(from)) return;
    if (from !== undefined) order.changed(from, -1);
    if (to !== undefined) order.changed(to, 1);
  }

  /** The part's sort key, given this record; undefined if the part is not in the collection. */
  #placeOf(kind: OrderKind, { address, key }: Touched, record: DottedRecord | undefined): Buffer | undefined {
    const shown = record && partShown(record, this.#removedWith(key as Touched));
    const value = shown && winner(shown, this.nowMs);
    if (value === undefined) return undefined;
    const name = address.subarray((key as Touched).address.length + 1);
    return kind === 'names' ? name : orderOfScore(scoreOf(value.bytes), name);
  }

  /** Notes that the collection's mark must be written at the end of the command. */
  wrote(collection: Collection): void {
    this.#written.add(collection);
  }
}

/** A field, a member or an element. */
export interface Part {
  readonly name: Buffer;
  readonly value: Pick<LiveValue, 'bytes' | 'deadlines'>;
}

export interface PartRange {
  /** The first name, inclusive; absent: from the first there is. */
  readonly from?: Uint8Array | undefined;
  /** Exclusive. */
  readonly until?: Uint8Array | undefined;
  readonly reverse?: boolean;
}

/** The parts of one key. */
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

  /** How many parts there are, where no two ways to count them could differ; undefined: they are to be counted. */
  get certainSize(): number | undefined {
    const { ledger } = this.transaction;
    if (this.#isAbsent) return 0;
    if (this.#key.parts.length > 0) return undefined;
    const known = ledger.of(this.keyAddress);
    const isCertain =
      !this.transaction.isUncounted &&
      !known.mayExpire &&
      known.reruns.size === 0 &&
      known.removed.equals(this.transaction.removedOf(this.keyAddress));
    return isCertain ? ledger.liveOf(this.keyAddress, this.#code) : undefined;
  }

  /** Whether the collection does not exist. Parts may be stored all the same: hidden ones, or ahead of their header. */
  get #isAbsent(): boolean {
    return !this.#wasThere && (this.#key.size ?? 0) === 0;
  }

  /** The parts of this type that the transaction has looked at. */
  get #touched(): readonly Touched[] {
    return this.#key.parts.filter(({ address }) => address[this.keyAddress.length] === this.#code);
  }

  /** How many parts there are. */
  get size(): number {
    return (this.#key.size ??= this.#wasThere ? this.#count() : 0);
  }

  /**
   * The number of parts that readers see. For a large collection, `size` also counts parts added by a lost coordinator
   * until they are swept, so positions counted from the end would be off by that many.
   */
  get exactSize(): number {
    const { size } = this;
    if (!this.#key.countsHidden || !this.transaction.ledger.of(this.keyAddress).mayHaveFirstRuns) return size;
    let exact = 0;
    for (const _ of this.parts()) exact++;
    this.#key.countsHidden = false;
    return (this.#key.size = exact);
  }

  /** Counts the stored parts, adjusted for this transaction's changes. */
  #count(): number {
    const { ledger } = this.transaction;
    const removed = this.transaction.removedOf(this.keyAddress);
    const known = ledger.of(this.keyAddress);
    const isSame = removed.equals(known.removed);
    // The ledger counts expired parts, and those added by a lost coordinator, until they are swept. A small collection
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

  /** How the part changes the stored count: -1, 0 or 1. */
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
    const { parts: touched } = this.#key;
    const { length } = touched;
    const record = this.transaction.part(address);
    const first = touched[length];
    // Others may have the part, and this node may not.
    if (this.#key.size !== undefined && first !== undefined) this.#key.size += this.#newIn(first);
    return record && winner(record, this.transaction.nowMs);
  }

  has(name: Uint8Array): boolean {
    return this.get(name) !== undefined;
  }

  /** Runs the operation on one part. Throws Refused. */
  change(name: Uint8Array, operation: SingleOperation, bound?: Bound): OperationResult {
    const { size } = this;
    const address = partAddress(this.keyAddress, this.#code, name);
    const wasThere = this.#at(address) !== undefined;
    const result = this.transaction.apply(address, operation, bound);
    this.#key.size = (this.#key.size ?? size) + Number(this.#at(address) !== undefined) - Number(wasThere);
    if (result.applied) this.transaction.wrote(this);
    return result;
  }

  /** Returns true if the part is new. `bound` lets a score replace only lower scores, or only higher ones. */
  put(name: Uint8Array, value: Uint8Array, bound?: Bound): boolean {
    return this.change(name, { type: 'put', value, supersedes: 'held', answer: 'presence' }, bound).value === undefined;
  }

  /** Returns true if the part existed. */
  remove(name: Uint8Array): boolean {
    if (!this.has(name)) return false;
    return this.change(name, DELETE_HELD).applied;
  }

  /** Lets a command refuse a removal before it reads the parts. Throws TooMuch. */
  mayRemove(count: number): void {
    const isAll = count >= this.size && this.size <= GATHERED_MAX;
    if (!isAll) this.transaction.mayChange(Math.min(count, this.size) * REMOVED);
  }

  /**
   * Removes parts, which must be distinct and exist. If they are all parts of a large collection, one write does it.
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

  /** Marks the collection as changed, although no part is. */
  touch(): void {
    this.transaction.wrote(this);
  }

  /** Writes the key's mark, after the command has changed all its parts. */
  settle(): void {
    this.transaction.writeMark(this.keyAddress, this.type, this.size > 0);
  }

  /** Yields the parts in name order. Changes made during the iteration may or may not be seen. */
  *parts(range: PartRange = {}): Generator<Part> {
    if (this.#isAbsent) return;
    const isOpen = (range.reverse ? range.until : range.from) === undefined;
    if (!isOpen || this.#key.parts.length === 0) return yield* this.#parts(range);
    // Do not skip again and again over what this transaction has popped from an end.
    const { first, last, isEmpty } = this.#key.ends;
    if (isEmpty) return;
    const until = last && Buffer.concat([last, ZERO]);
    let isFirst = true;
    for (const part of this.#parts(range.reverse ? { ...range, until } : { ...range, from: first })) {
      if (isFirst) this.#key.ends[range.reverse ? 'last' : 'first'] = Buffer.from(part.name);
      isFirst = false;
      yield part;
    }
  }

  *#parts(range: PartRange): Generator<Part> {
    const touched = this.#touchedIn(range);
    if (touched.length === 0) return yield* this.#held(range);
    if (range.reverse) touched.reverse();
    const order = range.reverse ? -1 : 1;
    let next = 0;
    let isTouched = false;
    const before = (name: Buffer | undefined): Part | undefined => {
      for (; next < touched.length; next++) {
        const { address } = touched[next] as Touched;
        const own = address.subarray(this.keyAddress.length + 1);
        const place = name === undefined ? -1 : order * Buffer.compare(own, name);
        if (place > 0) return undefined;
        isTouched ||= place === 0;
        const record = this.transaction.part(address);
        const value = record && winner(record, this.transaction.nowMs);
        if (value === undefined) continue;
        next++;
        return { name: own, value };
      }
      return undefined;
    };
    for (const part of this.#held(range)) {
      isTouched = false;
      for (let own = before(part.name); own !== undefined; own = before(part.name)) yield own;
      if (!isTouched) yield part;
    }
    for (let own = before(undefined); own !== undefined; own = before(undefined)) yield own;
  }

  /** Parts that the transaction has looked at, in their order. */
  #touchedIn({ from, until }: PartRange): Touched[] {
    const { parts } = this.#key;
    const more = parts.slice(this.#key.sorted.length);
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

  /** The part at that place in the order of names, from 0 on. */
  at(place: number): Part | undefined {
    for (const part of this.slice(place, 1)) return part;
    return undefined;
  }

  /** Up to `count` parts from position `place` on, in name order. */
  slice(place: number, count: number): Iterable<Part> {
    const { from, pass } = this.#startOf('names', place);
    this.transaction.passes(Math.min(pass, this.size));
    return sliceOf(this.parts({ from }), pass, count);
  }

  /** Like `slice`, for the members of a sorted set in score order. */
  scoredSlice(place: number, count: number): Iterable<ScoredMember> {
    const { from, pass } = this.#startOf('scores', place);
    this.transaction.passes(Math.min(pass, this.size));
    return sliceOf(this.scored({ from }), pass, count);
  }

  /** How many parts stand before the name, or before the place of a member by score. */
  placeOf(kind: OrderKind, name: Buffer): number {
    const { transaction, keyAddress } = this;
    const isAsStored =
      kind === 'scores' &&
      !transaction.hasSeveralCommands &&
      !this.#isAbsent &&
      transaction.rerunsOf(keyAddress).size === 0;
    const cached = isAsStored ? this.#cachedScores({ until: name }, transaction.removedOf(keyAddress)) : undefined;
    if (cached !== undefined && this.#key.parts.every(({ record, before }) => record === before)) return cached.length;
    const before = this.#order(kind)?.before(name) ?? { from: undefined, count: 0 };
    let place = before.count;
    const range = { from: before.from, until: name };
    for (const _ of kind === 'names' ? this.parts(range) : this.scored(range)) place++;
    transaction.passes(place - before.count);
    return place;
  }

  #startOf(kind: OrderKind, place: number): { readonly from?: Buffer | undefined; readonly pass: number } {
    return (place < PASSED_MAX ? undefined : this.#order(kind)?.find(place)) ?? { pass: place };
  }

  /**
   * The name of a stored part shortly before the position, and that part's own position. Undefined if there is
   * none, or the transaction has deleted the stored parts.
   */
  near(place: number): { readonly name: Buffer; readonly place: number } | undefined {
    const { transaction, keyAddress } = this;
    if (!transaction.removedOf(keyAddress).equals(transaction.ledger.of(keyAddress).removed)) return undefined;
    const found = this.#heldOrder('names', false, place)?.find(place);
    return found && { name: found.from, place: place - found.pass };
  }

  /** Whether a part can be found by its place without passing all before it. */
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
      order.count(firstNames(kind === 'names' ? this.parts(next) : this.scored(next)));
    return order;
  }

  /** If the transaction has changed parts, this returns a copy, which later changes update. */
  #orderNow(kind: OrderKind): PartOrder | undefined {
    const changed = this.#touched.filter(({ record, before }) => record !== before);
    const held = this.#heldOrder(kind, changed.length > 0);
    if (held === undefined || changed.length === 0) return held;
    const order = held.copy();
    for (const part of changed) this.transaction.move(order, kind, part, part.before);
    this.#key.orders ??= new Map();
    this.#key.orders.set(kind, order);
    return order;
  }

  /**
   * The order of the stored parts, counted at least up to `place`. Undefined if they are not counted yet, or the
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
      // Scanning half of the parts is faster than counting all of them in one go.
      if (counted >= COUNTED_AT_ONCE && isChanged) return undefined;
      const names = firstNames(kind === 'names' ? this.#held(next) : this.#heldScores(next));
      order.count(names);
      counted += names.length;
    }
    if (counted > 0) order.isAwaited = false;
    return order;
  }

  /** Yields the stored parts, without this transaction's changes. */
  *#held({ from, until, reverse = false }: PartRange): Generator<Part> {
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
      const part = decodeTrustedRecord(cursor.value);
      const own = reruns.size === 0 ? part : withoutFirstRuns(part, reruns, cursor.key.subarray(typeAt));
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
   * Called when a scan has skipped many removed parts; `name` is the last. `end` is set if the scan began at that end
   * and found no live part. A command that can be run again restarts and does not skip them twice; any other continues.
   */
  #shorten(end: 'first' | 'last' | undefined, name: Buffer): void {
    const { ledger, mayRunAgain, isUncounted } = this.transaction;
    if (isUncounted || (end !== undefined && !mayRunAgain)) return;
    if (end !== undefined) ledger.endsAt(this.keyAddress, end, name);
    else if (!ledger.findNames(this.keyAddress)) return;
    if (mayRunAgain) throw new StillCounting();
  }

  /** The members of a sorted set by score, and by name where scores are equal. The bounds are places in that order: see orderOfScore. */
  *scored(range: PartRange = {}): Generator<ScoredMember> {
    if (this.#isAbsent) return;
    const order = range.reverse ? -1 : 1;
    if (this.#key.parts.length === 0) return yield* this.#heldScores(range);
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
    const ranks = (this.#key.ranks ??= new MemberRanks(this.#key.parts));
    ranks.update(({ address }) => {
      // The key may have been a set before.
      if (address[this.keyAddress.length] !== this.#code) return undefined;
      const member = address.subarray(this.keyAddress.length + 1);
      const record = this.transaction.part(address);
      const value = record && winner(record, this.transaction.nowMs);
      return { member, order: value && orderOfScore(scoreOf(value.bytes), member) };
    });
    return ranks;
  }

  *#heldScores({ from = NOTHING, until, reverse = false }: PartRange): Generator<ScoredMember> {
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
  #cachedScores({ from = NOTHING, until }: PartRange, removed: VersionVector): string[] | undefined {
    const { ledger, isUncounted } = this.transaction;
    const known = ledger.of(this.keyAddress);
    if (!known.isVolatile || isUncounted || known.live === undefined || !known.removed.equals(removed))
      return undefined;
    const texts = ledger.orders.scoresWithin(this.keyAddress, { from, until }, () => this.#indexedScores({}, removed));
    if (texts === undefined) ledger.resetVolatility(this.keyAddress);
    return texts;
  }

  *#indexedScores({ from = NOTHING, until, reverse = false }: PartRange, removed: VersionVector): Generator<Buffer> {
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

/** The record without what was removed. Its context is kept if it has seen more than what was removed. */
function baseOfPart(record: DottedRecord, removed: VersionVector): DottedRecord | undefined {
  return partShown(record, removed) ?? (removed.includes(record.context) ? undefined : record);
}

/** Called when the part has changed, or is looked at for the first time. */
function noteChange(key: Touched, part: Touched): void {
  key.ranks?.note(part);
  const { first, last, isEmpty } = key.ends;
  if (first === undefined && last === undefined && !isEmpty) return;
  const name = part.address.subarray(key.address.length + 1);
  if (isEmpty) key.ends = { first: name, last: name };
  if (first !== undefined && Buffer.compare(name, first) < 0) key.ends.first = name;
  if (last !== undefined && Buffer.compare(name, last) > 0) key.ends.last = name;
}

/** The sort keys of the first COUNTED_AT_ONCE parts. */
function firstNames(parts: Iterable<Part | ScoredMember>): Buffer[] {
  const names: Buffer[] = [];
  for (const each of parts) {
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

function nameOf(bytes: Uint8Array): string {
  return Buffer.prototype.latin1Slice.call(bytes);
}
