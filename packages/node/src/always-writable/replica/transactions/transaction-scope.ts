/** What the collections of one transaction share: its records, its limits, its time and its random numbers. */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import type { DiskWait } from '@kvd/lsm/internal';
import { atOnce, bytesIn, type Fate, type Limits, type Rest } from '@kvd/redis';
import { databaseOfAddress, type HybridTime, type KeyType, VersionVector, type WatchedState } from '@kvd/replication';
import { tooMuch } from '../../../resources/error-reply.ts';
import { RequestBudget, TAKES_LONG, tooManyChanges } from '../../../resources/request-budget.ts';
import { isReadOnly, mayLackElements, type Planned } from '../../requests/stages.ts';
import type { Summaries } from '../collections/summaries.ts';
import type { TouchedKey } from './touched-record.ts';
import { GATHERED_MAX, PASSED_IN_ALL, TOO_MANY_TO_GATHER, TOO_MANY_TO_PASS } from './transaction-limits.ts';
import { type TransactionDependencies, WorkingSet } from './working-set.ts';

const TWO_21 = 2 ** 21;
const TWO_53 = 2 ** 53;

/** What a scan of stored elements needs to know of their collection. */
export interface ScannedCollection {
  readonly transaction: TransactionScope;
  readonly key: TouchedKey;
  readonly keyAddress: Buffer;
  readonly type: KeyType;
  readonly code: number;
}

export class TransactionScope implements Limits {
  readonly nowMs: number;
  /** Throws TooMuch above its limits. */
  readonly budget: RequestBudget;
  readonly records: WorkingSet;
  readonly engine: Engine;
  readonly diskWait: DiskWait;
  readonly summaries: Summaries;
  readonly valueBytesMax: number;
  readonly changesMax: number;
  readonly isUncounted: boolean;
  readonly watched: WatchedState[] = [];
  readonly #deps: TransactionDependencies;
  readonly request: Planned;
  /** The collections that the current command has changed. */
  #written: { settle(): void }[] = [];
  #gathered = 0;
  #passed = 0;
  #draws = 0;
  /** The bytes of the keys that the commands copy as a whole: see contents.ts. */
  copiedBytes = 0;
  /** What a command does about long work: it throws TAKES_LONG, or leaves it in `rest`. */
  onLongWork: 'throw' | 'defer' = 'throw';
  rest: Rest<unknown> | undefined = undefined;
  /** Made for the first function that it calls. */
  fate: Fate | undefined = undefined;

  constructor(dependencies: TransactionDependencies, request: Planned) {
    this.#deps = dependencies;
    this.request = request;
    this.nowMs = dependencies.nowMs;
    this.engine = dependencies.engine;
    this.diskWait = dependencies.diskWait;
    this.summaries = dependencies.summaries;
    this.valueBytesMax = dependencies.valueBytesMax;
    this.changesMax = dependencies.changesMax;
    this.isUncounted = dependencies.isUncounted;
    this.budget = new RequestBudget(dependencies.limits);
    this.records = new WorkingSet(dependencies, request, this.budget);
  }

  get trimPauses(): Limits['trimPauses'] {
    return this.summaries.trimPauses;
  }

  livesFromMs(): number {
    return this.#deps.clock.livesFromMs(this.nowMs);
  }

  /** Whether this node is the slot's in-sync first owner in its data centre. */
  get isFirstOwner(): boolean {
    return this.request.freshness === 'current';
  }

  get database(): number {
    return databaseOfAddress(this.request.address);
  }

  /** Whether the request is a single read-only command, whose reply may be built later. */
  get isLoneRead(): boolean {
    const { operation } = this.request;
    return operation.type === 'commands' && operation.isReadOnly && !this.hasSeveralCommands;
  }

  get hasSeveralCommands(): boolean {
    const { operation } = this.request;
    if (this.records.isFollower) return true;
    return operation.type === 'commands' && (operation.commands.length > 1 || this.records.hasScripts);
  }

  /** Whether the commands can also run separately, if they are too much together. */
  get isPipelined(): boolean {
    return this.#deps.isPipelined === true;
  }

  /** Whether the first command has changed nothing yet, so that it can cheaply be run again from the start. */
  get mayRunAgain(): boolean {
    return this.records.commands === 0 && !this.records.hasChanges && !this.records.isFollower;
  }

  /** Whether this node does not hold the slot, and sees only its hints. */
  get isAtFallback(): boolean {
    return this.request.scope.isAtFallback === true;
  }

  get store(): TransactionDependencies['own'] {
    return this.#deps.own;
  }

  /** A time that no other write of this node has. */
  takeTime(): HybridTime {
    return this.#deps.stamp(0).hybridTime;
  }

  /** Whether the key may be deleted once no element of its collection is left here. */
  mayDeleteEmptied(key: TouchedKey): boolean {
    return this.mayEmpty && this.records.hasWritesOfAll(key);
  }

  /** Whether a collection in which no elements are found may be treated as empty. */
  get mayEmpty(): boolean {
    return !mayLackElements(this.request) && !isReadOnly(this.request.operation);
  }

  get sizes(): TransactionDependencies['sizes'] {
    return this.#deps.sizes;
  }

  /** A pipeline is split instead. A script cannot pause, and a repeated write must not wait for another failure. Hints are stored at once. */
  isLong(items: number): boolean {
    if (items <= this.#deps.sizes.longItems || this.rest !== undefined) return false;
    return !(
      this.isPipelined ||
      this.isAtFallback ||
      this.records.hasScripts ||
      this.records.isRepeated ||
      isReadOnly(this.request.operation)
    );
  }

  defer(rest: Rest<unknown>): null {
    if (this.onLongWork === 'throw') throw TAKES_LONG;
    this.rest = rest;
    return null;
  }

  /** Does the command's last work, on so many elements, now or in steps. */
  endWith(items: number, work: Rest): void {
    if (this.isLong(items)) this.defer(work);
    else atOnce(work);
  }

  /** Does a step of `rest`, as part of its command. */
  runRest(): IteratorResult<number, unknown> {
    const rest = this.rest as Rest<unknown>;
    return this.run(() => {
      let next = rest.next();
      for (let items = 0; !next.done && (items += next.value) < this.sizes.items;) next = rest.next();
      if (next.done) this.rest = undefined;
      return next;
    });
  }

  mayChange(records: number): void {
    if (records > this.changesMax) throw tooManyChanges(this.changesMax);
  }

  gather<Item>(elements: Iterable<Item>): Item[] {
    const all: Item[] = [];
    for (const element of elements) {
      if (++this.#gathered > GATHERED_MAX) throw tooMuch(TOO_MANY_TO_GATHER);
      this.budget.borrow(bytesIn(element));
      all.push(element);
    }
    this.passes(all.length);
    return all;
  }

  passes(elements: number): void {
    if (!this.hasSeveralCommands) return;
    this.#passed += elements;
    if (this.#passed > (this.#deps.passedMax ?? PASSED_IN_ALL)) throw tooMuch(TOO_MANY_TO_PASS);
  }

  /** Runs one command: what it throws undoes all that it has changed. If it leaves a `rest`, it stays open. */
  run<Result>(command: () => Result): Result {
    try {
      const result = command();
      if (this.rest !== undefined) return result;
      for (const collection of this.#written) collection.settle();
      this.#endCommand(true);
      return result;
    } catch (error) {
      this.#endCommand(false);
      throw error;
    }
  }

  #endCommand(hasSucceeded: boolean): void {
    this.rest = undefined;
    this.#written = [];
    this.#gathered = 0;
    this.records.endCommand(hasSucceeded);
    this.budget.endCommand();
  }

  /** Notes that the collection's header must be written at the end of the command. */
  wrote(collection: { settle(): void }): void {
    this.#written.push(collection);
  }

  /** A random integer in [0, count). Any node that runs the request again draws the same. */
  draw(count: number): number {
    const [high, low] = this.records.hashOfRequest(` ${this.#draws++}`);
    return Math.floor(((high * TWO_21 + (low >>> 11)) / TWO_53) * count);
  }

  /** Eight bytes that are unique to this write, and the same when it is run again. */
  mark(): Buffer {
    const bytes = Buffer.allocUnsafe(8);
    const [high, low] = this.records.hashOfRequest(` ${this.#draws++}`);
    bytes.writeUInt32BE(high, 0);
    bytes.writeUInt32BE((low | 1) >>> 0, 4);
    return bytes;
  }

  /** The reply depends on the whole key. Replicas report any write to it that this transaction has not seen. */
  watch(address: Uint8Array): void {
    const key = this.records.key(address);
    if (!key.isWatched) this.watched.push({ address, context: this.contextOf(address) });
    key.isWatched = true;
  }

  /** What a client has seen of the key under the address, encoded. */
  contextOf(address: Uint8Array): Buffer {
    return (this.records.key(address).own.record?.context ?? VersionVector.EMPTY).encode();
  }
}
