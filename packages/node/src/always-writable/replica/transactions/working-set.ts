/**
 * The records that a transaction has read or written. Each is read once, merged with what other owners were seen to hold,
 * and changed in memory. The changes of the current command can be undone.
 *
 * The record of a collection's key holds its header: the type and the expiry time. The header is rewritten with every
 * change of an element, so that a delete that has not seen the change does not remove the key.
 */
import { decodeRecordContext } from '@kvd/replication';
import type { SequenceOperation } from '@kvd/replication';
import { Buffer } from 'node:buffer';
import type { DiskWait } from '@kvd/lsm/internal';
import { isCollectionType, Refused, TooMuch } from '@kvd/redis';
import {
  applyOperation,
  applyWrite,
  type Bound,
  collectionHeaderBytes,
  type DottedRecord,
  deadlineMsOf,
  decodeRecord,
  elementAddress,
  encodeRecord,
  FAMILY,
  type Hash128,
  type HybridTime,
  hashOfElement,
  isElement,
  isForgotten,
  itemsOf,
  type Joint,
  KEY_TYPES,
  type KeyType,
  memberNumberOf,
  murmur3,
  newestTimeOf,
  type OperationResult,
  prefixEnd,
  type ReplicaItem,
  type RequestId,
  type Rerun,
  type SingleOperation,
  type Stamp,
  shownUntilMs,
  storageKey,
  stripExpired,
  type VersionVector,
  visibleElement,
  withoutFormerActors,
  withoutRemoved,
} from '@kvd/replication';
import {
  decodeOutline,
  hasLaterDeadline,
  hasOmitted,
  keptOrigin,
  needsNoValue,
  UNKNOWN_DEADLINE,
} from '@kvd/replication/internal';
import { fitted } from '../../../cluster/keyspaces/consistency.ts';
import { blindPut } from '../../../database/executor/key-operations.ts';
import { isRequestAddress } from '../../../key-formats/request-keys.ts';
import { tooMuch } from '../../../resources/error-reply.ts';
import { type BudgetLimits, type RequestBudget, tooManyChanges } from '../../../resources/request-budget.ts';
import { isReadOnly, mayLackElements, type Planned, requestIdOf } from '../../requests/stages.ts';
import { textOf } from '../collections/order-cache.ts';
import { cacheNameOf } from '../collections/summary-cache.ts';
import { hasHeader, isOfCounter, removedIn } from '../collections/visibility.ts';
import { timeOfValues } from '../joint-writes.ts';
import type { LongWriteSizes } from '../long-writes/step-sizes.ts';
import { fitsEngine } from '../records/known-address.ts';
import type { KnownRecords } from '../records/record-keeper.ts';
import type { RecordStore, RecordStoreDependencies } from '../records/record-store.ts';
import { outlineAt } from '../records/stored-outlines.ts';
import { StringDraft } from './string-draft.ts';
import type { Touched } from './touched-order.ts';
import { subkeyOf, TouchedKey } from './touched-record.ts';
import { changedSince, NAME_TOO_LONG, STILL_COMPARING } from './transaction-limits.ts';

const KEPT: OperationResult = { applied: true, value: undefined };
const NAMED_AT_ONCE = 64;
/** A run that has touched this many keys asks whether it may go on. */
const MANY_KEYS = 128;
/** Deleting a collection with more elements than this does not look for counters in it. */
const COUNTERS_MAX = 256;
/** What a record that was looked at takes in the heap, beside its bytes. */
const TOUCHED_BYTES = 1280;
/** Changing a record again adds nothing to the write, but takes as long as copying this many bytes. */
const REWRITE_WORK_BYTES = 8192;

export interface TransactionDependencies
  extends Pick<RecordStoreDependencies, 'engine' | 'summaries' | 'rules' | 'clock' | 'placement'> {
  /** The same for each run of the request. */
  readonly diskWait: DiskWait;
  readonly own: Pick<RecordStore, 'held' | 'hintedElements' | 'decode' | 'withValue' | 'events' | 'jointWrites'>;
  readonly sendsOutline: (request: Planned) => boolean;
  readonly hasDeadlineOrigins: () => boolean;
  /** The slot's next dot. */
  readonly stamp: (after: HybridTime) => Stamp;
  readonly nowMs: number;
  readonly stable: HybridTime;
  readonly valueBytesMax: number;
  /** Elements that the commands may go through. Absent: as many as a client may ask for at once. */
  readonly passedMax?: number | undefined;
  /** The commands can also run separately, if they are too much together. */
  readonly isPipelined?: boolean;
  readonly shared?: SharedRecords | undefined;
  /** Records that one request may write. */
  readonly changesMax: number;
  readonly limits: BudgetLimits;
  readonly sizes: LongWriteSizes;
  /** The slot's collection summaries may include elements lost to corruption, or miss elements that have arrived since. */
  readonly isUncounted: boolean;
  /** For a repeated write: whether it may run although the key has changed since it was first sent. */
  readonly mayRepeatOn?: ((keyAddress: Uint8Array) => boolean) | undefined;
}

export interface Changed {
  readonly address: Buffer;
  readonly held: Buffer | undefined;
  readonly record: Buffer;
  readonly known: KnownRecords;
}

/** The records of the requests that make one decision. Each request has a working set of its own on them. */
export interface SharedRecords {
  readonly keys: Map<string, TouchedKey>;
  readonly nowMs: number;
  /** Whether a request that has ended has changed any. */
  hasChanges: boolean;
  /** The working set of the latest request. */
  last: WorkingSet | undefined;
}

interface EarlierState {
  readonly key: TouchedKey;
  readonly touched: Touched;
  readonly record: DottedRecord | undefined;
}

/** The request must be the first of its decision. */
const SEEN_MORE = new TooMuch('TRYAGAIN kvd: other nodes hold more than an earlier request has seen');

export class WorkingSet {
  /** Whether earlier requests have changed the shared records. */
  readonly isFollower: boolean;
  readonly #isAfterOthers: boolean;
  /** With shared records: the state of each before this request first changed it, and the keys that it has read first. */
  #earlier: { readonly states: EarlierState[]; readonly names: string[] } | undefined;
  /** The number of commands that have ended. */
  commands = 0;
  /** Set before the first command. The request then runs more commands than it lists. */
  hasScripts = false;
  /** A repeated write goes on although one of its keys has changed since it was first sent. */
  hasChangedKeys = false;
  /** Set if the commands are a part of a joint write. */
  #joint: Joint | undefined;
  /** A repeated write has met a deadline that its first run may have set. */
  #mayRepeatDeadline = false;
  readonly #deps: TransactionDependencies;
  readonly #request: Planned;
  readonly #budget: RequestBudget;
  /** Whether this is a repeated write. Read-only commands may safely run any number of times. */
  readonly isRepeated: boolean;
  /** What other nodes hold, by address. */
  readonly #seen: Map<string, ReplicaItem[]> | undefined;
  readonly #keys = new Map<string, TouchedKey>();
  writtenRecords = 0;
  /** After `changesInSteps`: the first deadline that a changed or watched record had before the commands. */
  firstDeadlineMs = Infinity;
  /** The previous state of each record that the current command has changed. */
  #undo: EarlierState[] = [];

  constructor(dependencies: TransactionDependencies, request: Planned, budget: RequestBudget) {
    const { address, seen, sending, operation } = request;
    this.#deps = dependencies;
    this.#request = request;
    this.#budget = budget;
    this.isRepeated = sending?.repeated === true && !(operation.type === 'commands' && operation.isReadOnly);
    const { shared } = dependencies;
    this.#isAfterOthers = shared !== undefined && shared.keys.size > 0;
    this.isFollower = shared?.hasChanges === true;
    if (shared !== undefined) [shared.last, this.#earlier] = [this, { states: [], names: [] }];
    if (seen.length === 0) return;
    const items = seen.flatMap((record) => itemsOf({ address, record }));
    this.#seen = Map.groupBy(items, (item) => textOf(item.address));
  }

  /** Addresses of keys of which others were seen to know more than this node: they may have elements that are not held here. */
  behind(): readonly Uint8Array[] {
    if (this.#seen === undefined) return [];
    const addresses = [...this.#seen.values()].map(([first]) => (first as ReplicaItem).address);
    return addresses.filter((address) => !isElement(address) && this.key(address).isBehind);
  }

  /**
   * Whether the local copy has every acknowledged element of the key's collection. If the planner has not compared the
   * collection, this starts a comparison, and throws STILL_COMPARING until there is a result.
   *
   * A read deletes nothing, so the replicas that it has compared are enough for it.
   */
  hasAllElements({ address, isBehind }: TouchedKey): boolean {
    const { slot, scope, operation, received } = this.#request;
    const { placement, own: store } = this.#deps;
    if (!mayLackElements(this.#request)) return true;
    if (!placement.holds(slot)) return false;
    if (scope.collections === 'partial') return isReadOnly(operation);
    if (isBehind) store.events.onBehind(address);
    const { n, r, w } = fitted(received.consistency, placement.near.row(slot).length);
    const copies = store.events.inSyncCopies(address, r);
    if (copies === undefined) throw STILL_COMPARING;
    // Any N - W + 1 in-sync copies together hold every write that W nodes have acknowledged.
    return copies >= n - w + 1 || isReadOnly(operation);
  }

  /**
   * Whether this node has the elements of every write that the key's header has seen, so that it may delete a collection
   * that it finds empty. Enough copies do not prove that: a write with a lower W, or to fallbacks, may be on none of them.
   * Another data centre's header can overtake its earlier elements, so only the stable time vouches for those.
   */
  hasWritesOfAll({ address, found }: TouchedKey): boolean {
    const { placement, stable, own: store } = this.#deps;
    const context = found?.removed === undefined ? found?.context : found.context.without(found.removed);
    for (let i = 0; context !== undefined && i < context.size; i++) {
      const number = memberNumberOf(context.actorAt(i));
      const writer = placement.ring.memberByNumber(number)?.id;
      if (writer === undefined || writer === placement.self) continue;
      const hasWrites = placement.isElsewhere(number)
        ? newestTimeOf(found as DottedRecord) < stable
        : store.events.hasWritesOf(address, writer);
      if (!hasWrites) return false;
    }
    return true;
  }

  /**
   * Whether the key may have been written without this node. While a node catches up after an outage, read repair may
   * deliver another node's header without its elements.
   */
  mayHaveMissed({ isBehind, found }: TouchedKey): boolean {
    const { freshness, slot } = this.#request;
    if (isBehind || freshness === 'current') return isBehind;
    const isCatchingUp = freshness !== 'possibly-stale' || this.#deps.placement.isFirst(slot);
    return isCatchingUp && found?.values.some((value) => !this.#isFromHere(value)) === true;
  }

  #isFromHere({ dot }: DottedRecord['values'][number]): boolean {
    const { ring, self } = this.#deps.placement;
    return memberNumberOf(dot.actor) === ring.member(self)?.number;
  }

  keepsSiblings({ address }: TouchedKey): boolean {
    return !this.#deps.rules.isLww(address);
  }

  keyAddresses(): readonly Uint8Array[] {
    return Array.from(this.#keys.values(), (key) => key.address);
  }

  /** False if an ingestion has added one of the keys since it was read. */
  areKeysAsRead(): boolean {
    return [...this.#keys.values()].every(
      ({ own }) => own.held !== undefined || this.#deps.own.held(own.address, true) === undefined,
    );
  }

  key(address: Uint8Array): TouchedKey {
    const name = cacheNameOf(address);
    const known = this.#keys.get(name);
    if (known !== undefined) return known;
    const key = this.#sharedKey(name) ?? this.#readKey(address, name);
    this.#keys.set(name, key);
    if (this.isRepeated) this.#checkKey(key.own);
    if (this.#keys.size === MANY_KEYS && this.#request.scope.acceptsKeys?.(this.keyAddresses(), true) === false)
      throw new TooMuch('ERR kvd: the script uses many keys that it has not declared; pass them in KEYS');
    return key;
  }

  #readKey(address: Uint8Array, name: string): TouchedKey {
    const key = new TouchedKey(this.#read(Buffer.isBuffer(address) ? address : Buffer.from(address)), this.#deps.nowMs);
    this.#deps.shared?.keys.set(name, key);
    this.#earlier?.names.push(name);
    return key;
  }

  #sharedKey(name: string): TouchedKey | undefined {
    const key = this.#deps.shared?.keys.get(name);
    if (key !== undefined) this.#checkSeen(key.own);
    return key;
  }

  /** An earlier request may have read the record without what this request's pre-read has found. Throws TooMuch. */
  #checkSeen({ address, record }: Touched): void {
    for (const item of this.#seen?.get(textOf(address)) ?? [])
      if (record?.context.includes(decodeRecordContext(item.record)) !== true) throw SEEN_MORE;
  }

  /** Call it before `endRequest`. Throws Refused. */
  finishDrafts(): void {
    for (const key of this.#keys.values()) this.withoutDraft(key);
  }

  /** With shared records: leaves the request's changes to the next one, or undoes them. */
  endRequest(isKept: boolean): void {
    const earlier = this.#earlier;
    const shared = this.#deps.shared as SharedRecords;
    if (earlier === undefined) return;
    for (const key of this.#keys.values()) key.draft = undefined;
    this.#earlier = undefined;
    for (const { touched } of earlier.states) {
      touched.isWritten = false;
      touched.writtenBytes = 0;
    }
    if (isKept) return void (shared.hasChanges ||= earlier.states.length > 0);
    restore(earlier.states);
    for (const name of earlier.names) shared.keys.delete(name);
  }

  /** Another coordinator may have run the commands, and the key's later writes may rest on that run. Throws Refused. */
  #checkKey({ address, before, record }: Touched): void {
    if (record === undefined || newestTimeOf(record) < this.#since) return;
    const knowsAll = record.context === before?.context;
    if (!knowsAll || this.#deps.mayRepeatOn?.(address) !== true) throw changedSince();
    this.hasChangedKeys = true;
  }

  /** A first run has not seen an element that was written later, or here, and would have acted otherwise. Throws Refused. */
  #checkElement(key: TouchedKey, { record }: Touched): void {
    if (record === undefined || key.valueIn(record) === undefined) return;
    const isFromHere = record.values.some((value) => this.#isFromHere(value));
    if (isFromHere || newestTimeOf(record) >= this.#since) throw changedSince();
  }

  get #since(): HybridTime {
    return this.#request.sending?.since ?? 0;
  }

  element(key: TouchedKey, code: number, name: Uint8Array): Touched {
    const subkey = subkeyOf(code, name);
    const known = key.elements.get(subkey);
    if (known !== undefined && this.#seen !== undefined && this.#isAfterOthers) this.#checkSeen(known);
    if (known !== undefined) return known;
    const element = this.#read(elementAddress(key.address, code, name), key);
    if (this.hasChangedKeys) this.#checkElement(key, element);
    key.elements.set(subkey, element);
    key.log.push(element);
    return element;
  }

  /** `key` is given for an element. */
  #read(address: Buffer, key?: TouchedKey): Touched {
    const { own, rules, summaries } = this.#deps;
    const held = own.held(address, !this.#request.scope.isAtFallback, undefined, 'outline');
    this.#budget.keep(TOUCHED_BYTES + address.length + (held?.length ?? 0));
    const decoded = held && own.decode(address, held);
    const mine = decoded && rules.reduce(address, decoded);
    const before = mine && (this.#present(mine) ?? (summaries.needsKey(address, mine) ? mine : undefined));
    let record = key === undefined ? before : key.withoutLostRuns(address, before);
    for (const item of this.#seen?.get(textOf(address)) ?? []) {
      if (held?.equals(item.record) && mine === decoded) continue;
      const present = this.#present(decodeRecord(item.record));
      const other = key === undefined ? present : notRemoved(key, address, present);
      if (other !== undefined) record = rules.merge(address, record, other);
    }
    const index = key?.elements.size ?? 0;
    const touched = { address, held, decoded, before, record, isWritten: false, writtenBytes: 0, index };
    // Readers compare the bytes of siblings, and add counters to them.
    if (this.#seen !== undefined && (record?.values.length ?? 0) > 1) this.wholeRecord(touched);
    return touched;
  }

  /** The record without former actors, as other nodes may already have it; undefined if it is over and forgotten. */
  #present(record: DottedRecord): DottedRecord | undefined {
    const { stable, nowMs } = this.#deps;
    return isForgotten(record, stable, nowMs) ? undefined : withoutFormerActors(record, stable);
  }

  /** Whether the current command has changed anything. */
  get hasChanges(): boolean {
    return this.#undo.length > 0;
  }

  endCommand(hasSucceeded: boolean): void {
    if (!hasSucceeded) restore(this.#undo);
    this.#undo = [];
    this.commands++;
  }

  /** Makes the next commands on the key a part of the joint write. Returns what its entry node must know. */
  join(key: TouchedKey, joint: Joint): Buffer {
    const { isKept, rival } = this.#deps.own.jointWrites.judge(joint, key.address, key.own.record);
    this.#joint = joint;
    // The write that has won must be as safe as this one.
    if (isKept) key.isKept = key.mustReplicate = true;
    return rival;
  }

  /** Call it once the changes are certain to be committed. */
  noteJointWrite(): void {
    if (this.#joint === undefined) return;
    for (const key of this.#keys.values())
      if (!key.isKept && key.hasNewValue) this.#deps.own.jointWrites.note(key.address, this.#joint);
  }

  /** Throws Refused. */
  applyToKey(key: TouchedKey, operation: SingleOperation): OperationResult {
    if (key.isKept) return KEPT;
    if (this.isRepeated && operation.type === 'expire' && key.found?.values.some(hasLaterDeadline))
      this.#mayRepeatDeadline = true;
    if (!needsNoValue(operation)) this.withValue(key);
    if (operation.type === 'append' || operation.type === 'set-range') return this.#edit(key, operation);
    if (operation.type !== 'expire' || operation.answer !== 'presence') this.withoutDraft(key);
    return this.#applyToRecord(key, operation);
  }

  /** Like `applyToKey`, for the only operation of a request. */
  operate(key: TouchedKey, operation: SingleOperation | SequenceOperation): OperationResult {
    if (!needsNoValue(operation)) this.withValue(key);
    return this.#applyToRecord(key, operation);
  }

  /** The first change is an ordinary write, which checks the type and replaces siblings. */
  #edit(key: TouchedKey, operation: SingleOperation & { readonly type: 'append' | 'set-range' }): OperationResult {
    const [{ draft }, { value }] = [key, operation];
    const offset = operation.type === 'append' ? (draft?.bytes.length ?? 0) : operation.offset;
    if (draft !== undefined && value.length > 0 && offset + value.length <= this.#deps.valueBytesMax) {
      this.#budget.work(REWRITE_WORK_BYTES);
      draft.write(offset, value);
      return { applied: true, value: Buffer.from(String(draft.bytes.length)) };
    }
    const result = this.#applyToRecord(this.withoutDraft(key), operation);
    if (result.applied) key.draft = key.value && new StringDraft(key.value, this.#budget);
    return result;
  }

  withValue(key: TouchedKey): TouchedKey {
    this.wholeRecord(key.own);
    return key;
  }

  /** A record with a large value is first read as its outline. This reads the value's bytes, which is no change. */
  wholeRecord(touched: Touched): DottedRecord | undefined {
    const { address, record, decoded } = touched;
    if (record === undefined || !hasOmitted(record)) return record;
    const whole = this.#deps.own.withValue(address, record);
    this.#budget.keep(decoded?.values[0]?.lengthBytes ?? 0);
    if (record === touched.before) touched.before = whole;
    return (touched.record = whole);
  }

  /** Writes the draft into the key's record. A failure of the current command does not undo that. */
  withoutDraft(key: TouchedKey): TouchedKey {
    const bytes = key.draft?.finish();
    key.draft = undefined;
    if (bytes === undefined) return key;
    const { length } = this.#undo;
    this.#applyToRecord(key, { ...blindPut(bytes), deadline: 'keep' });
    this.#undo.length = length;
    return key;
  }

  #applyToRecord(key: TouchedKey, operation: SingleOperation | SequenceOperation): OperationResult {
    const { result, record } = this.#apply(key.address, key.own.record, operation, false);
    // A retried increment changes nothing, but its first run may have reached too few nodes.
    if (record !== undefined && record === key.own.record) key.mustReplicate = true;
    if (record !== undefined) this.replace(key, this.#deps.rules.reduce(key.address, record));
    const isDeleted = operation.type === 'delete' && result.applied;
    // Start afresh after a delete: otherwise each element that the transaction has looked at would slow down later scans.
    if (isDeleted) [key.orders, key.logStart] = [undefined, key.log.length];
    if (!hasHeader(key.own.record)) key.size = isDeleted ? 0 : undefined;
    return result;
  }

  /** Throws Refused. */
  applyToElement(key: TouchedKey, element: Touched, operation: SingleOperation, bound?: Bound): OperationResult {
    if (element.held === undefined && !fitsEngine(element.address)) throw tooMuch(NAME_TOO_LONG);
    if (!needsNoValue(operation)) this.wholeRecord(element);
    const base = element.record && baseOfElement(element.record, key.removed);
    const { result, record } = this.#apply(element.address, base, operation, true, bound);
    if (record !== undefined) this.#set(key, element, this.#deps.rules.reduce(element.address, record));
    return result;
  }

  #apply(
    address: Buffer,
    base: DottedRecord | undefined,
    operation: SingleOperation | SequenceOperation,
    isElement: boolean,
    bound?: Bound,
  ): { readonly record: DottedRecord | undefined; readonly result: OperationResult } {
    const { rules, stamp, stable, valueBytesMax, nowMs } = this.#deps;
    const { sending, freshness, batch, received } = this.#request;
    const isAddition = operation.type === 'add' || operation.type === 'add-float';
    const applied = applyOperation(base, isAddition && this.isRepeated ? { ...operation, repeated: true } : operation, {
      stamp: () => stamp(rules.timeBefore(address, base)),
      nowMs,
      requestId: this.#idOfCommand(),
      sending: sending?.repeated ? { since: sending.since, repeated: false } : sending,
      joint: this.#joint && timeOfValues(this.#joint, this.#request),
      isApart: freshness !== 'current',
      unanswered: isAddition ? batch?.idsToRemember(received) : undefined,
      stable,
      valueBytesMax,
      hasDeadlineOrigins: !isElement && this.#deps.hasDeadlineOrigins(),
      isPart: isElement,
      bound,
    });
    if ('rejected' in applied) throw new Refused(applied.rejected, applied.unclear);
    return applied;
  }

  /**
   * Counters recognize an addition by it. The entry node has reserved one number for each command that it has sent. The
   * numbers after those belong to other requests, so the commands of scripts are told apart by the name instead.
   */
  #idOfCommand(): RequestId {
    const requestId = requestIdOf(this.#request.received);
    if (this.commands === 0) return requestId;
    if (this.hasScripts) return { ...requestId, entry: `${requestId.entry} ${this.commands}` };
    return { ...requestId, n: requestId.n + this.commands };
  }

  /**
   * Replaces the key's record. A node that has not heard of a collection's deletion may keep adding to a counter in it.
   * Its next delta holds the sum of the whole run, but only what the delete had not seen must count. So each counter
   * leaves a tombstone that records how much was seen.
   */
  replace(key: TouchedKey, record: DottedRecord): void {
    const { stamp, stable, nowMs } = this.#deps;
    const before = key.own.record;
    this.#set(key, key.own, record);
    if (before === undefined || !hasHeader(before) || hasHeader(record)) return;
    const removed = removedIn(stripExpired(before, nowMs));
    const latest = newestTimeOf(record) - 1;
    this.#touchCounters(key);
    for (const element of key.elements.values()) {
      const base = element.record?.values.some(isOfCounter) ? baseOfElement(element.record, removed) : undefined;
      if (base === undefined || !base.values.some(isOfCounter)) continue;
      const { dot } = stamp(0);
      // An element that was already deleted keeps its time, so that it is not forgotten later than before.
      const wasDeleted = base.values.every(({ tombstone }) => tombstone);
      const hybridTime = wasDeleted ? Math.min(newestTimeOf(base), latest) : latest;
      this.#set(key, element, applyWrite(base, { dot, hybridTime, stable, value: 'tombstone', supersedes: 'held' }));
    }
  }

  #touchCounters(key: TouchedKey): void {
    const { mayCount, stored } = this.#deps.summaries.of(key.address);
    if (!mayCount || stored > COUNTERS_MAX) return;
    const prefix = storageKey(key.address, FAMILY.records);
    using cursor = this.#deps.engine.cursor({ gt: prefix, lt: prefixEnd(prefix) });
    while (cursor.next()) {
      if (!decodeOutline(outlineAt(cursor)).values.some(isOfCounter)) continue;
      this.element(key, cursor.key[prefix.length] as number, cursor.key.subarray(prefix.length + 1));
    }
  }

  /** Writes the header of the collection. `isLast`: nothing more is changed. */
  writeHeader(key: TouchedKey, type: KeyType, isLast = false): void {
    const { rules, stable } = this.#deps;
    const { value: before, own } = key;
    const isNew = before?.collection !== 'mark';
    // Naming all changed elements after every command would take quadratic time.
    const namesLater = this.isRepeated && !isLast && key.elements.size > NAMED_AT_ONCE;
    key.hasUnnamedElements = namesLater;
    const kept = isNew || key.isFoundEmpty ? undefined : before;
    key.isFoundEmpty = false;
    const stamp = this.#deps.stamp(rules.timeBefore(key.address, own.record));
    const header = applyWrite(own.record, {
      dot: stamp.dot,
      hybridTime: stamp.hybridTime,
      stable,
      value: collectionHeaderBytes(KEY_TYPES.indexOf(type), this.hashOfRequest()[0]),
      collection: 'mark',
      supersedes: 'held',
      deadlineMs: kept && deadlineMsOf(kept),
      deadlineOrigin:
        isNew && this.#request.scope.isAtFallback ? UNKNOWN_DEADLINE : kept?.extensions && keptOrigin(kept),
      isNew,
      rerun: this.isRepeated && !namesLater ? this.#rerun(key, stamp) : undefined,
    });
    this.#set(key, own, header);
  }

  #rerun(key: TouchedKey, { dot, hybridTime: ranAt }: Stamp): Rerun {
    const changed = [...key.elements.values()].filter(({ record, before }) => record !== before);
    const parts = new Set(changed.map(({ address }) => hashOfElement(address.subarray(key.address.length))));
    return { sentAt: this.#since, ranAt, actor: dot.actor, request: this.hashOfRequest()[0], parts };
  }

  /** Any node that runs the request again gets the same hash. */
  hashOfRequest(suffix = ''): Hash128 {
    const { entry, incarnation, n } = requestIdOf(this.#request.received);
    const name = Buffer.from(`${entry} ${incarnation} ${n}${suffix}`);
    return murmur3(name, name.length, 0);
  }

  #set(key: TouchedKey, touched: Touched, record: DottedRecord): void {
    const { changesMax } = this.#deps;
    if (touched.isWritten) this.#budget.work(REWRITE_WORK_BYTES);
    else if (++this.writtenRecords > changesMax) throw tooManyChanges(changesMax);
    if (!touched.isWritten) this.#earlier?.states.push({ key, touched, record: touched.record });
    touched.isWritten = true;
    let bytes = 0;
    for (const value of record.values) bytes += value.bytes === undefined ? 0 : value.lengthBytes;
    this.#budget.write(bytes - touched.writtenBytes);
    // A new value was copied and summed.
    if (record.values.at(-1)?.bytes !== touched.record?.values.at(-1)?.bytes) this.#budget.work(2 * bytes);
    touched.writtenBytes = bytes;
    this.#undo.push({ key, touched, record: touched.record });
    touched.record = record;
    if (touched !== key.own) key.log.push(touched);
  }

  /** The records that were changed, those of keys first. Throws Refused. */
  changes(): readonly Changed[] {
    // A deadline has no time, so `#checkKey` finds a first run only by the values that it has written.
    if (this.#mayRepeatDeadline && ![...this.#keys.values()].some(({ hasNewValue }) => hasNewValue))
      throw changedSince();
    const changes: Changed[] = [];
    const keys = this.#deps.shared?.keys ?? this.#keys;
    for (const key of keys.values()) this.#addKey(changes, key);
    for (const key of keys.values())
      for (const element of key.elements.values()) this.#addElement(changes, key, element);
    return withRequestKeysLast(changes);
  }

  *changesInSteps(recordsPerStep: number): Generator<undefined, readonly Changed[]> {
    const changes: Changed[] = [];
    let seen = 0;
    for (const key of this.#keys.values()) {
      this.#addKey(changes, key);
      this.#noteDeadline(key.own, key.isWatched);
      if (++seen % recordsPerStep === 0) yield;
    }
    for (const key of this.#keys.values())
      for (const element of key.elements.values()) {
        this.#addElement(changes, key, element);
        this.#noteDeadline(element);
        if (++seen % recordsPerStep === 0) yield;
      }
    return withRequestKeysLast(changes);
  }

  #noteDeadline({ before, record }: Touched, isWatched = false): void {
    const untilMs = before === undefined || (before === record && !isWatched) ? 0 : shownUntilMs(before);
    if (untilMs > this.#deps.nowMs) this.firstDeadlineMs = Math.min(this.firstDeadlineMs, untilMs);
  }

  #addKey(changes: Changed[], key: TouchedKey): void {
    const { own, mustReplicate, type } = this.withoutDraft(key);
    if (key.hasUnnamedElements && isCollectionType(type)) this.writeHeader(key, type, true);
    if (own.record === own.before && !mustReplicate) return;
    add(changes, own, this.#toSend(own), mustReplicate);
  }

  /** What was removed with its collection is taken away by each node in its own time. */
  #addElement(changes: Changed[], key: TouchedKey, element: Touched): void {
    if (element.record !== element.before)
      add(changes, element, notRemoved(key, element.address, this.#toSend(element)), false);
  }

  #toSend(touched: Touched): DottedRecord | undefined {
    const { record } = touched;
    if (record === undefined || !hasOmitted(record)) return record;
    return record.values.length === 1 && this.#deps.sendsOutline(this.#request) ? record : this.wholeRecord(touched);
  }
}

/** The first record of a bundle must tell the generation of its data. Request keys come before data in a transaction. */
function withRequestKeysLast(changes: readonly Changed[]): readonly Changed[] {
  if (changes.length < 2 || !isOfRequest(changes[0] as Changed)) return changes;
  return [...changes.filter((each) => !isOfRequest(each)), ...changes.filter(isOfRequest)];
}

function isOfRequest({ address }: Changed): boolean {
  return isRequestAddress(address);
}

function restore(states: EarlierState[]): void {
  for (const { key, touched, record } of states.reverse()) {
    touched.record = record;
    key.size = key.orders = key.lastPush = key.lastPop = undefined;
    key.logStart = 0;
  }
}

function add(changes: Changed[], touched: Touched, state: DottedRecord | undefined, isForced: boolean): void {
  const { address, held, decoded } = touched;
  const record = state && encodeRecord(state);
  if (record !== undefined && (isForced || !held?.equals(record)))
    changes.push({ address, held, record, known: { before: decoded, state } });
}

/** What was not removed of an element with its collection. */
function notRemoved(key: TouchedKey, address: Buffer, record: DottedRecord | undefined): DottedRecord | undefined {
  const left = key.withoutLostRuns(address, record);
  return left && withoutRemoved(left, key.removed);
}

/** The record without what was removed. Its context is kept if it has seen more than what was removed. */
function baseOfElement(record: DottedRecord, removed: VersionVector): DottedRecord | undefined {
  return visibleElement(record, removed) ?? (removed.includes(record.context) ? undefined : { ...record, values: [] });
}
