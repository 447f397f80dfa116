/**
 * The local copy: takes operations, never get-then-put. `coordinate` reads the local record, issues a dot, merges and stores;
 * `replicate` merges the states of others; `fetch` answers reads.
 *
 * Invariants
 * - Between reading a record and its insertion in the memtable there is one synchronous section: no two writers build on the
 *   same base.
 * - An answer that says "stored" comes after everything that it stands for is as durable as was asked, also when the merge
 *   changed nothing (what is held may itself still be on its way to the disk).
 * - A record that cannot be read is never taken for absent, and ends the tenure of its slot.
 * - A batch that was not taken has changed nothing: not the leaf, not the tenure as it is stored.
 * - A write that comes to this node first is not run when another node has coordinated one in its slot since it was sent: it may have
 *   been given to that node too, and others may have built on it there. It is `late`, and is sent anew (write-router.ts).
 * - Nothing is kept, read or sent that is not of its database's present generation (known-address.ts). The generation rises
 *   between two events, never within the section in which an address was checked and is used.
 */
import { Buffer } from 'node:buffer';
import { type Durability, type Engine, WriteBatch } from '@kvd/lsm';
import {
  type Applied,
  applyOperation,
  buildsOnHeld,
  type CommandsOperation,
  type CoordinateRequest,
  datacenterOf,
  decodeBundle,
  decodeRecord,
  decodeRecordBeside,
  decodeTrustedRecord,
  type DottedRecord,
  encodeBundle,
  encodeRecord,
  encodeResults,
  encodeSeen,
  type FailureReason,
  type FetchReplyMessage,
  type HybridTime,
  isBundle,
  isForgotten,
  isPart,
  itemsOf,
  keyAddressOf,
  mergeRecords,
  type OperationResult,
  OVERTAKEN,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  ReplicationError,
  restsOnHeld,
  type ScanMessage,
  type ScanReplyMessage,
  seenByClient,
  seenByWriter,
  type SequenceResult,
  SLOT_MAX,
  slotOfAddress,
  type SlotsOfRun,
  type Stamp,
  VersionVector,
  type WatchedState,
  withoutFirstRuns,
  withoutFormerActors,
  withoutRemoved,
  type WriteOperation,
} from '@kvd/replication';
import { CHANGES_MAX } from '../settings/memory-shares.ts';
import { hasChanged, isConflict, type Writer } from './conflicts.ts';
import { LeaseUsedUp } from './dot-issuer.ts';
import { GroupedMerge } from './grouped-merge.ts';
import { HeldRecords } from './held-records.ts';
import { addressProblem, isCurrent } from './known-address.ts';
import { recentBytes } from './old-values.ts';
import type { KnownRecords } from './record-keeper.ts';
import { hasMark, removedIn } from './part-ledger.ts';
import { UNLIMITED, WORK_BYTES_MAX } from './request-budget.ts';
import { type ScanRange, scanRecords } from './record-scan.ts';
import { type Changed, Transaction } from './transaction.ts';
import { DELETE_HELD } from './touched-record.ts';
import { Refused, StillCounting } from './transaction-limits.ts';
import {
  type CoordinateCallbacks,
  detailOfError,
  isAboutSiblings,
  isDamage,
  isOfPipeline,
  reasonOfError,
  reasonOfRefusal,
  refusedFetch,
  refusedScan,
  type ReplicaDependencies,
  type UnfinishedCommands,
} from './replica-contract.ts';

/**
 * The most records that a group of pipelined writes may change. The group runs in one turn of the event loop and blocks
 * all other work.
 */
const PIPELINED_CHANGES_MAX = 1000;
/** The most parts that a group of pipelined writes may visit. A single command can visit more, in slices. */
const PIPELINED_PASSED_MAX = 5000;
/** The work that they may do together: some milliseconds. */
const PIPELINED_WORK_BYTES_MAX = 32 * 1024 * 1024;
/** The memory of a request grows with the records that it may write: 128 MiB by default. */
const MEMORY_BYTES_PER_CHANGE = 4096;
/** A command on the largest value must fit: it is read, changed, written and answered. */
const VALUES_IN_MEMORY = 5;

const NOTHING = Buffer.alloc(0);

/** An operation that was run here. `state` undefined: there is nothing to write. */
type Ran =
  | { readonly isToRunAgain: true }
  | { readonly unfinished: UnfinishedCommands; readonly context: Buffer }
  | { readonly state: Buffer | undefined; readonly context: Buffer; readonly result: OperationResult }
  | { readonly refused: FailureReason; readonly detail: string };

const LATE: Ran = {
  refused: 'late',
  detail: 'another node has written to the slot since the write was sent; try again',
};

const STILL_REBUILDING = 'the coordinator is rebuilding its replica, and has not heard from an owner that is in sync';

const NO_KEY: OperationResult = { applied: false, value: undefined };
/** DEL checks whether a collection is empty only if it has at most this many stored parts. */
const LOOKED_THROUGH_MAX = 1024;

export class Replica {
  readonly counters = {
    coordinated: 0,
    merges: 0,
    mergesWithoutChange: 0,
    fetches: 0,
    hintsStored: 0,
    hintsLost: 0,
    refused: 0,
    otherGeneration: 0,
    /** Writes that were refused since they would have left too many siblings, or too large ones. */
    siblingsRefused: 0,
  };
  /** Called for each key whose local record was changed by another node. */
  onForeign: (address: Uint8Array) => void = () => {};
  /**
   * Called for each key of which other nodes know, or may know, more than this one: a command noticed it, or a part of
   * the collection arrived late.
   */
  onBehind: (address: Uint8Array) => void = () => {};
  /** Called for a late hint whose target no longer holds the slot. */
  onMisplacedHint: () => void = () => {};
  /** Whether others may write in the slot without this node. */
  isApart: (slot: number) => boolean = () => false;
  readonly #deps: ReplicaDependencies;
  readonly #engine: Engine;
  readonly #own: HeldRecords;
  readonly #batch = new WriteBatch();
  /** Whether the item that was merged last conflicts with what was held: see conflicts.ts. */
  #isOvertaken = false;
  /** The coordinator of the incoming item. Undefined for an earlier write: a hint or a repair. */
  #writer: Writer | undefined;
  /** For each slot, the latest time of any value received here that another node coordinated. */
  readonly #othersWroteAt = new Float64Array(SLOT_MAX + 1);

  constructor(dependencies: ReplicaDependencies) {
    this.#deps = dependencies;
    this.#engine = dependencies.engine;
    this.#own = new HeldRecords(dependencies);
  }

  /** The time that deadlines go by, milliseconds since 1970: peers/agreed-clock.ts. */
  nowMs(): number {
    return this.#deps.clock.wallMs();
  }

  /** Runs one write here; see CoordinateRequest. */
  coordinate(request: CoordinateRequest, callbacks: CoordinateCallbacks): void {
    const { epoch } = this.#deps.placement.ring;
    let hasWaited = false;
    this.#deps.dots.whenReady((error) => {
      if (hasWaited) this.#coordinateLater(error, epoch, request, callbacks);
      else if (error !== undefined) callbacks.failed(reasonOfRefusal(error), error.message);
      else this.#coordinateNow(request, callbacks);
    });
    hasWaited = true;
  }

  /**
   * Runs a write that has waited here since the ring of `epoch`. The local copy may have been a sufficient base then,
   * but not now. The client may have given up and written again. `error` says why no dots are available.
   */
  #coordinateLater(
    error: Error | undefined,
    epoch: number,
    request: CoordinateRequest,
    callbacks: CoordinateCallbacks,
  ): void {
    const slot = slotOfAddress(request.address);
    const mayLack = (request.isApart === false && this.isApart(slot)) || this.#deps.placement.isOutdated(slot, epoch);
    const { operation } = request;
    // A late read is harmless, and leaves less to count for the next request.
    const isRead = operation.type === 'commands' && operation.isReadOnly;
    if (error !== undefined) this.#refuse(request, callbacks, reasonOfRefusal(error), error.message);
    else if (!isRead && this.#deps.clock.monotonicMs() >= request.deadline) {
      this.#refuse(request, callbacks, 'quorum', 'the time of the write was over while it waited at its coordinator');
    } else if (mayLack && buildsOnHeld(operation)) {
      const detail = 'others may have written to the key while the write waited here; try again';
      this.#refuse(request, callbacks, 'outdated', detail);
    } else this.#coordinateNow(request, callbacks);
  }

  /** Fails the write. Its commands may have waited for parts to be counted; that count may now be dropped. */
  #refuse(
    { address, operation }: CoordinateRequest,
    callbacks: CoordinateCallbacks,
    reason: FailureReason,
    detail: string,
  ): void {
    if (operation.type === 'commands') this.#deps.parts.endWait(address);
    callbacks.failed(reason, detail);
  }

  /**
   * Merges what another node sends. Calls `done` once all of it is as durable as asked, with the refused items and the
   * reason for one of them ('' if none was refused). Items that were stored but OVERTAKEN are reported too.
   */
  replicate(
    from: string,
    message: ReplicateMessage,
    done: (reason: string, refused: readonly RefusedItem[]) => void,
  ): void {
    const { purpose, hintFor, header } = message;
    const memberNumber = this.#deps.placement.ring.member(from)?.number;
    const competesWith = (number: number): boolean =>
      number !== memberNumber && !this.#deps.placement.isElsewhere(number);
    const writer = purpose === 'write' ? { competesWith, settled: this.#deps.settled() } : undefined;
    const put = (batch: WriteBatch, { address, record }: ReplicaItem): string => {
      const problem = addressProblem(address, this.#deps.generations);
      if (problem !== '') return problem;
      // The sender's ring is outdated: storing the write here would count towards a quorum of the wrong owners.
      const isOutdated =
        purpose === 'write' && this.#deps.placement.isOutdated(slotOfAddress(address), header.ringEpoch);
      if (isOutdated) return 'epoch';
      this.#isOvertaken = false;
      this.#writer = writer;
      const refusal = this.#putItem(batch, address, record, hintFor);
      if (this.#isOvertaken) overtaken.push(address);
      return refusal;
    };
    const overtaken: Uint8Array[] = [];
    this.#mergeAll(message.items, message.durability, put, (refused) => {
      for (const { reason } of refused) this.#countRefusal(reason);
      const late = overtaken.map((address) => ({
        item: message.items.findIndex((item) => item.address === address),
        reason: OVERTAKEN,
      }));
      done(refused.at(-1)?.reason ?? '', late.length === 0 ? refused : [...late, ...refused]);
    });
  }

  /** Calls back when all that this node has shown so far is as durable as asked, or never will be. */
  settled(durability: Durability, done: (error?: Error) => void): void {
    this.#engine.commit(this.#batch.clear(), durability, done);
  }

  /**
   * Returns records to a read coordinator: from the store, or from hints if this node is a fallback. `ringEpoch` is the
   * epoch of the coordinator's ring; if absent, this node's ring applies.
   */
  fetch(
    addresses: readonly Uint8Array[],
    ringEpoch: number = Number.POSITIVE_INFINITY,
  ): Omit<FetchReplyMessage, 'kind' | 'stream'> {
    this.counters.fetches++;
    try {
      const problem = this.#problemOf(addresses);
      if (problem !== '') return refusedFetch(problem);
      const slot = addresses[0] === undefined ? 0 : slotOfAddress(addresses[0]);
      const { copies, placement } = this.#deps;
      if (placement.isOutdated(slot, ringEpoch)) return refusedFetch('epoch');
      const owner = placement.near.isOwner(slot, placement.self);
      const holder = placement.holds(slot);
      // A future or previous owner answers like any fallback: with what it has.
      if (owner && !copies.answer(slot)) return refusedFetch('filling');
      const doubtedBefore = this.doubtedBefore(slot);
      const records = addresses.map((address) => recentBytes(this.#own.held(address, holder), doubtedBefore));
      if (!holder && records.some((record) => record !== undefined)) this.#deps.probe('read-from-hints');
      return {
        status: 'ok',
        reason: '',
        role: owner ? 'owner' : 'fallback',
        doubt: holder && !copies.areWhole(slot),
        records,
      };
    } catch {
      this.counters.refused++;
      return refusedFetch('corrupt');
    }
  }

  /** Values of the slot from before this time may have been deleted since (old-values.ts). 0: there are none. */
  doubtedBefore(slot: number): HybridTime {
    return this.#deps.copies.isUnconfirmed(slot) ? this.#deps.stable() : 0;
  }

  /** Returns and counts the first problem with any of the addresses. */
  #problemOf(addresses: readonly Uint8Array[]): string {
    for (const address of addresses) {
      const problem = addressProblem(address, this.#deps.generations);
      if (problem !== '') {
        this.#countRefusal(problem);
        return problem;
      }
    }
    return '';
  }

  #countRefusal(reason: string): void {
    if (reason === 'generation') this.counters.otherGeneration++;
    else this.counters.refused++;
  }

  /** A page for a reading coordinator; refused when this node cannot vouch for all of the range, or cannot read it. */
  scan(range: ScanRange): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const page = this.scanHeld(range);
    return page.status === 'refused' || this.#deps.copies.answer(range.fromSlot, range.toSlot) ? page : refusedScan('');
  }

  /** A page of what is held here of a range of slots, whole or not. */
  scanHeld(range: ScanRange): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { seed } = this.#deps;
    const { fromSlot, toSlot, database, generation } = range;
    const isSound = fromSlot <= toSlot && toSlot <= SLOT_MAX;
    if (generation !== this.#deps.generations.generationOf(database)) {
      this.counters.otherGeneration++;
      return refusedScan('generation');
    }
    try {
      if (isSound && this.#own.ownsAll(fromSlot, toSlot)) {
        const { budget, parts, isUncounted } = this.#deps;
        const isEmptied = (address: Buffer, type: number): boolean =>
          !isUncounted(slotOfAddress(address)) && parts.isEmptied(address, type, this.nowMs());
        const page = scanRecords({ engine: this.#engine, seed, budget, isEmptied }, range, this.nowMs());
        return { status: 'ok', reason: '', doubt: !this.#deps.copies.areWhole(fromSlot, toSlot), ...page };
      }
    } catch (error) {
      this.#deps.unreadable(error);
      this.counters.refused++;
      if (isDamage(error)) return refusedScan('corrupt');
    }
    return refusedScan('');
  }

  /** How many keys of a database this node holds in runs of slots; refused when it cannot vouch for all of them. */
  countKeys(
    { database, generation }: ScanMessage,
    runs: readonly SlotsOfRun[],
  ): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    if (generation !== this.#deps.generations.generationOf(database)) {
      this.counters.otherGeneration++;
      return refusedScan('generation');
    }
    if (this.#deps.isRebuildingCounts()) return refusedScan('');
    try {
      const { copies } = this.#deps;
      const canTell = ({ from, to }: SlotsOfRun): boolean => this.#own.ownsAll(from, to) && copies.answer(from, to);
      if (runs.every((run) => run.from <= run.to && run.to <= SLOT_MAX && canTell(run))) {
        const { keys } = this.#deps.keeper.keys(database, runs, this.nowMs());
        return { status: 'ok', reason: '', doubt: false, records: [], covered: NOTHING, count: keys };
      }
    } catch {
      this.counters.refused++;
    }
    return refusedScan('');
  }

  /** The record held here as an owner. Throws what the engine throws. */
  read(address: Uint8Array): Buffer | undefined {
    return this.#own.read(address);
  }

  /** Merges items into this node's own records. `done` once all are durable; an error: nothing may be assumed. */
  merge(items: readonly ReplicaItem[], done: (error?: Error) => void): void {
    const put = (batch: WriteBatch, { address, record }: ReplicaItem): string => {
      const problem = addressProblem(address, this.#deps.generations);
      this.#writer = undefined;
      if (problem === '') this.#mergeInto(batch, address, record);
      return problem;
    };
    this.#mergeAll(items, 'sync', put, ([refused]) => {
      done(refused && new ReplicationError('REPLICATION_BAD_RECORD', `a record was not taken: ${refused.reason}`));
    });
  }

  #mergeAll(
    items: readonly ReplicaItem[],
    durability: Durability,
    put: (batch: WriteBatch, item: ReplicaItem) => string,
    done: (refused: readonly RefusedItem[]) => void,
  ): void {
    const undo = (slot: number): void => this.#undo(slot);
    const parts = { engine: this.#engine, batch: this.#batch, budget: this.#deps.budget, put, undo };
    new GroupedMerge(parts, items, durability, done).run();
  }

  /** Keeps a hint for an owner that has not acknowledged. */
  keepHint(target: string, address: Uint8Array, record: Uint8Array, done: (error?: Error) => void): void {
    // No hint is needed for a write from before a FLUSH that this node has since heard of.
    if (!isCurrent(address, this.#deps.generations)) return done();
    const batch = this.#batch.clear();
    try {
      for (const item of itemsOf({ address, record })) this.#putHint(batch, target, item.address, item.record);
    } catch (error) {
      done(error as Error);
      return;
    }
    this.#engine.commit(batch, 'sync', (error) => {
      if (error !== undefined) this.#deps.databases.unsaved();
      done(error);
    });
  }

  #coordinateNow(request: CoordinateRequest, callbacks: CoordinateCallbacks): void {
    // After damage a sorted set would seem to have fewer members than it has.
    if (request.operation.type === 'commands') this.#deps.countNow(slotOfAddress(request.address));
    const batch = this.#batch.clear().waitForRoom();
    const slot = slotOfAddress(request.address);
    if (!isCurrent(request.address, this.#deps.generations)) {
      this.counters.otherGeneration++;
      const detail = 'the database was emptied while the write was on its way; try again';
      this.#refuse(request, callbacks, 'outdated', detail);
      return;
    }
    if (request.isLacking === false && this.#deps.copies.isMissing(slot)) {
      // Lost data would look deleted, and the delete would spread to the nodes that still have it.
      const detail = 'data of the key were damaged while the request was on its way; try again';
      this.#refuse(request, callbacks, 'outdated', detail);
      return;
    }
    const { operation } = request;
    const { epoch } = this.#deps.placement.ring;
    if (operation.type === 'commands' && !this.#deps.placement.holds(slot)) {
      // It waited here for dots or for a count, and the slot moved away meanwhile.
      this.#refuse(request, callbacks, 'outdated', 'the slot has other owners now; try again');
      return;
    }
    let ran: Ran;
    try {
      if (this.#mayBuildOnDeleted(request)) return this.#refuse(request, callbacks, 'filling', STILL_REBUILDING);
      ran = operation.type === 'commands' ? this.#runCommands(request, operation, batch) : this.#run(request, batch);
    } catch (error) {
      this.#undo(slot);
      if (error instanceof LeaseUsedUp)
        return this.#deps.dots.leaseMore((failure) => this.#coordinateLater(failure, epoch, request, callbacks));
      if (isAboutSiblings(error)) this.counters.siblingsRefused++;
      this.#refuse(request, callbacks, reasonOfError(error), detailOfError(error));
      return;
    }
    if ('isToRunAgain' in ran || 'unfinished' in ran) {
      // The batch is not committed: what it says of the slot's tenure goes into the next one.
      this.#deps.dots.unsaved(slot);
      if ('unfinished' in ran) return this.#tellLater(ran, callbacks);
      return this.#deps.budget.later(() => this.#coordinateLater(undefined, epoch, request, callbacks));
    }
    if ('refused' in ran || ran.state === undefined) return this.#nothingWritten(slot, ran, request, callbacks);
    const { state, context, result } = ran;
    const merged = () => callbacks.merged(state, context, result);
    this.#commitCoordinated(batch, slot, request.durability, callbacks, merged);
  }

  /** Whether the operation would read a value that may have been deleted since. A plain SET reads none. */
  #mayBuildOnDeleted({ address, operation }: CoordinateRequest): boolean {
    const doubtedBefore = this.doubtedBefore(slotOfAddress(address));
    if (doubtedBefore === 0 || isPlainSet(operation)) return false;
    if (operation.type === 'commands') return true;
    const held = this.#own.held(address, true);
    return recentBytes(held, doubtedBefore) !== held;
  }

  #run(request: CoordinateRequest, batch: WriteBatch): Ran {
    const isHolder = this.#deps.placement.holds(slotOfAddress(request.address));
    const held = this.#own.held(request.address, isHolder);
    const mine = held === undefined ? undefined : this.#own.decode(request.address, held);
    const found = this.#baseOf(request, mine, batch);
    const base = this.#withoutEmptied(request, found, batch);
    if (this.#isLate(request)) return LATE;
    const applied = this.#apply(request, base, batch);
    if ('rejected' in applied) return { refused: applied.unclear ? 'unclear' : 'rejected', detail: applied.rejected };
    const result = this.#findsNoKey(request, found, batch) ? NO_KEY : applied.result;
    if (base !== undefined && applied.record === base) this.#deps.probe('request-found-by-id');
    const record = applied.record && this.#deps.rules.reduce(request.address, applied.record);
    const now = record ?? found;
    const context =
      now === undefined ? VersionVector.EMPTY.encode() : encodeSeen(seenByWriter(request.operation, base, now));
    if (isHolder && base !== undefined && record !== undefined && this.#endsCounters(request.address, base, record)) {
      // It is already decided whether the write may be run again.
      const { sending: _, ...once } = request;
      const items = this.#transactionOf(once, batch).replace(request.address, record);
      return { state: this.#putChanges(batch, request, items), context, result };
    }
    const state = record === undefined ? newlySeen(request, held, found) : encodeRecord(record);
    if (state !== undefined && isHolder) this.#storeAsOwner(batch, request, held, state, { before: mine, state: now });
    else if (state !== undefined) this.#storeAsFallback(batch, request, state);
    return { state, context, result };
  }

  /** A collection whose last part has expired no longer exists: string operations find no key there. */
  #withoutEmptied(
    request: CoordinateRequest,
    base: DottedRecord | undefined,
    batch: WriteBatch,
  ): DottedRecord | undefined {
    const { address, operation, isPartial } = request;
    if (!hasMark(base) || isPartial !== false || isDel(operation) || operation.type === 'merge') return base;
    if (!this.#transactionOf(request, batch).hasNoParts(Buffer.from(address))) return base;
    const emptied = this.#apply({ ...request, operation: DELETE_HELD }, base, batch);
    return 'record' in emptied ? (emptied.record ?? base) : base;
  }

  /** Whether DEL hits an emptied collection. It then removes the record, and replies that there was no key. */
  #findsNoKey(request: CoordinateRequest, found: DottedRecord | undefined, batch: WriteBatch): boolean {
    const { address, operation, isPartial, sending } = request;
    if (!isDel(operation) || !hasMark(found) || isPartial !== false || sending?.repeated === true) return false;
    const { mayExpire, stored } = this.#deps.parts.of(address);
    // In a large collection, looking for a remaining part would take too long.
    if (!mayExpire || stored > LOOKED_THROUGH_MAX) return false;
    return this.#transactionOf(request, batch).hasNoParts(Buffer.from(address));
  }

  #transactionOf(request: CoordinateRequest, batch: WriteBatch): Transaction {
    const {
      dots,
      engine,
      parts,
      rules,
      maxValueBytes: valueBytesMax = Infinity,
      changesMax = CHANGES_MAX,
    } = this.#deps;
    const slot = slotOfAddress(request.address);
    const { operation } = request;
    const isJoined = operation.type === 'commands' && isOfPipeline(operation);
    const atOnceMax = isJoined ? PIPELINED_CHANGES_MAX : Infinity;
    const passedMax = isJoined ? PIPELINED_PASSED_MAX : undefined;
    let changes = 0;
    const stamp = (after: HybridTime): Stamp => {
      transaction.mayChange(++changes > atOnceMax ? Infinity : changes);
      return dots.issue(slot, batch, after);
    };
    const { clock } = this.#deps;
    const [stable, nowMs] = [this.#deps.stable(), clock.wallMs()];
    const known = { engine, parts, rules, stamp, own: this.#own, stable, clock, nowMs };
    const isUncounted = this.#deps.isUncounted(slot);
    const memoryBytes = Math.max(changesMax * MEMORY_BYTES_PER_CHANGE, VALUES_IN_MEMORY * valueBytesMax);
    const workBytes = isJoined ? PIPELINED_WORK_BYTES_MAX : WORK_BYTES_MAX;
    const limits = operation.type === 'commands' ? { memoryBytes, workBytes } : UNLIMITED;
    const most = { valueBytesMax, changesMax, passedMax, limits };
    const transaction = new Transaction({ ...known, ...most, isUncounted }, request);
    return transaction;
  }

  /** Commands on keys that this node owns, and on the parts of their collections. */
  #runCommands(request: CoordinateRequest, operation: CommandsOperation, batch: WriteBatch): Ran {
    this.#observeSeen(request, batch);
    if (!operation.isReadOnly && this.#isLate(request)) return LATE;
    const { commands } = this.#deps;
    const transaction = this.#transactionOf(request, batch);
    const mayWrite = !operation.isReadOnly || request.strict === true;
    // If a key's record from other nodes were stored here, its parts would wrongly seem to be known here too.
    let results: readonly SequenceResult[] | UnfinishedCommands | undefined;
    let items: readonly Changed[] = [];
    try {
      const behind = request.isWhole || mayWrite ? transaction.behind() : [];
      for (const address of behind) this.onBehind(address);
      if (request.isWhole && behind.length > 0) {
        return { refused: 'outdated', detail: 'others have written to the collection meanwhile; try again' };
      }
      for (const { address } of operation.watched) transaction.watch(address);
      if (transaction.areUnchanged(operation.watched)) results = commands(transaction, operation);
      if (mayWrite && !(results !== undefined && 'goOn' in results)) items = transaction.changes();
    } catch (error) {
      if (error instanceof StillCounting) return { isToRunAgain: true };
      if (error instanceof Refused) return { refused: error.isUnclear ? 'unclear' : 'rejected', detail: error.message };
      throw error;
    }
    const context = transaction.contextOf(request.address);
    if (results !== undefined && 'goOn' in results) return { unfinished: results, context };
    const result = { applied: items.length > 0, value: results && encodeResults(results) };
    return { state: this.#putChanges(batch, request, items, transaction.watched), context, result };
  }

  /** Returns the state to send to the other owners; undefined if nothing changed. */
  #putChanges(
    batch: WriteBatch,
    request: CoordinateRequest,
    items: readonly Changed[],
    watched: readonly WatchedState[] = [],
  ): Buffer | undefined {
    const { keeper } = this.#deps;
    const putAll = (): void => {
      for (const { address, held, record } of items) {
        for (const target of request.hintFor) this.#putHint(batch, target, address, record);
        keeper.put(batch, address, held, record);
        if (held !== undefined && record.length < held.length) batch.countAsDeletes();
      }
    };
    if (items.length > 1) keeper.together(batch, putAll);
    else putAll();
    const [first] = items;
    if (first === undefined) return undefined;
    const isAlone = items.length === 1 && watched.length === 0 && first.address.equals(request.address);
    return isAlone ? first.record : encodeBundle(items, watched);
  }

  /** Whether the change deletes a collection that may contain counters. */
  #endsCounters(address: Uint8Array, before: DottedRecord, after: DottedRecord): boolean {
    return hasMark(before) && !hasMark(after) && this.#deps.parts.of(address).mayCount;
  }

  /** Builds a long reply, as much per turn as the budget allows. */
  #tellLater(
    { unfinished, context }: { readonly unfinished: UnfinishedCommands; readonly context: Buffer },
    callbacks: CoordinateCallbacks,
  ): void {
    const { budget } = this.#deps;
    let results: readonly SequenceResult[] | undefined;
    try {
      do results = unfinished.goOn();
      while (results === undefined && !budget.isSpent);
    } catch (error) {
      return callbacks.failed(reasonOfError(error), detailOfError(error));
    }
    if (results === undefined) return budget.later(() => this.#tellLater({ unfinished, context }, callbacks));
    callbacks.unchanged(context, { applied: false, value: encodeResults(results) });
  }

  /** Checks the records that other nodes hold for the commands' keys. */
  #observeSeen({ address, seen }: CoordinateRequest, batch: WriteBatch): void {
    for (const record of seen) {
      for (const item of itemsOf({ address, record })) {
        const theirs = decodeRecord(item.record);
        if (this.#isForgotten(theirs)) continue;
        const slot = slotOfAddress(address);
        const held = this.#own.held(item.address, true);
        const mine = held === undefined ? undefined : this.#own.decode(item.address, held);
        this.#noteOthers(slot, theirs);
        this.#checkTenure(batch, slot, mine, theirs);
      }
    }
  }

  #isLate({ address, sending }: CoordinateRequest): boolean {
    if (sending === undefined || sending.repeated) return false;
    const latest = this.#othersWroteAt[slotOfAddress(address)] as number;
    return latest >= sending.since && !this.#isOfWrongClocks(latest);
  }

  /** Whether the time is far ahead of this node's clock, which means that the clocks were ahead and were set back. */
  #isOfWrongClocks(time: HybridTime): boolean {
    const { hybrid } = this.#deps.dots;
    return time > hybrid.highWater && !hybrid.believes(time, this.nowMs());
  }

  #noteOthers(slot: number, record: DottedRecord): void {
    const latest = this.#deps.dots.latestOfOthers(record);
    const known = this.#othersWroteAt[slot] as number;
    if (latest > known ? !this.#isOfWrongClocks(latest) : this.#isOfWrongClocks(known))
      this.#othersWroteAt[slot] = latest;
  }

  /**
   * The engine may call back synchronously. Then `stored` is delayed until `merged` has been called. If the engine
   * refused the batch, neither is called, because nothing is stored here.
   */
  #commitCoordinated(
    batch: WriteBatch,
    slot: number,
    durability: Durability,
    callbacks: CoordinateCallbacks,
    merged: () => void,
  ): void {
    let told = false;
    let early: { readonly error: Error | undefined } | undefined;
    this.#commit(batch, slot, durability, (error) => {
      if (told) callbacks.stored(error);
      else early = { error };
    });
    if (early?.error !== undefined) {
      callbacks.failed(reasonOfRefusal(early.error), early.error.message);
      return;
    }
    this.counters.coordinated++;
    told = true;
    merged();
    if (early !== undefined) callbacks.stored();
  }

  #commit(batch: WriteBatch, slot: number, durability: Durability, done: (error?: Error) => void): void {
    this.#engine.commit(batch, durability, (error) => {
      if (error !== undefined) this.#undo(slot);
      done(error);
    });
  }

  /** Called when a batch was refused: resets the slot's in-memory state to what the engine holds. */
  #undo(slot: number): void {
    this.#deps.keeper.forget(slot);
    this.#deps.dots.unsaved(slot);
  }

  /** What is held here and what others were seen to hold. */
  #baseOf(
    { address, seen }: CoordinateRequest,
    mine: DottedRecord | undefined,
    batch: WriteBatch,
  ): DottedRecord | undefined {
    const { rules } = this.#deps;
    let base = mine === undefined ? undefined : this.#present(rules.reduce(address, mine));
    if (base !== undefined && this.#mayForget(address, base)) base = undefined;
    for (const bytes of seen) {
      const record = this.#notRemoved(address, this.#present(decodeRecord(bytes)));
      if (record === undefined || this.#isForgotten(record)) continue;
      this.#noteOthers(slotOfAddress(address), record);
      this.#checkTenure(batch, slotOfAddress(address), base, record);
      base = rules.merge(address, base, record);
    }
    return base;
  }

  #apply(
    { address, operation, requestId, sending, isApart, unanswered }: CoordinateRequest,
    base: DottedRecord | undefined,
    batch: WriteBatch,
  ): Applied {
    const { dots, rules, maxValueBytes = Number.POSITIVE_INFINITY } = this.#deps;
    const slot = slotOfAddress(address);
    const seen = seenByClient(operation);
    if (seen !== undefined) dots.observeClient(slot, seen.vector, base?.context, batch);
    return applyOperation(base, rules.fitted(address, operation, base), {
      stamp: () => dots.issue(slot, batch, rules.timeBefore(address, base)),
      nowMs: this.nowMs(),
      requestId,
      sending,
      isApart,
      unanswered,
      stable: this.#deps.stable(),
      valueBytesMax: maxValueBytes,
    });
  }

  /**
   * The batch is not committed: what it says of the slot's tenure goes into the next one. What the client is told of the record rests
   * on writes that may still be on their way to the disk: an empty batch waits for them.
   */
  #nothingWritten(
    slot: number,
    ran: Exclude<Ran, { readonly unfinished: unknown } | { readonly isToRunAgain: true }>,
    request: CoordinateRequest,
    callbacks: CoordinateCallbacks,
  ): void {
    this.#deps.dots.unsaved(slot);
    if ('refused' in ran) return this.#refuse(request, callbacks, ran.refused, ran.detail);
    this.settled(request.durability, (error) => {
      if (error === undefined) callbacks.unchanged(ran.context, ran.result);
      else callbacks.failed(reasonOfRefusal(error), error.message);
    });
  }

  #storeAsOwner(
    batch: WriteBatch,
    request: CoordinateRequest,
    held: Buffer | undefined,
    state: Buffer,
    known: KnownRecords,
  ): void {
    for (const target of request.hintFor) this.#putHint(batch, target, request.address, state);
    if (!held?.equals(state)) this.#deps.keeper.put(batch, request.address, held, state, known);
    if (held !== undefined && state.length < held.length) batch.countAsDeletes();
  }

  #storeAsFallback(batch: WriteBatch, { address, hintFor }: CoordinateRequest, state: Buffer): void {
    this.#deps.probe('coordinate-as-fallback');
    // A hint for another data centre does not keep the write for any owner in this one.
    const isForOwner = hintFor.some((target) => datacenterOf(target) === undefined);
    const [first = ''] = this.#deps.placement.near.row(slotOfAddress(address));
    for (const target of isForOwner ? hintFor : [first, ...hintFor]) this.#putHint(batch, target, address, state);
  }

  /**
   * Puts an incoming record into the batch: as an owner's record, as a hint for an owner, or both. Returns the reason
   * for a refusal, or ''.
   */
  #putItem(batch: WriteBatch, address: Uint8Array, record: Uint8Array, hintFor: string | undefined): string {
    if (isBundle(record)) return this.#putBundle(batch, { address, record }, hintFor);
    const slot = slotOfAddress(address);
    const { placement } = this.#deps;
    const isHolder = placement.holds(slot);
    if (hintFor === undefined ? !isHolder : !placement.isHolder(slot, hintFor)) return 'not-owner';
    if (isHolder) this.#mergeInto(batch, address, record);
    else this.#checkHint(batch, address, record);
    if (hintFor !== undefined) this.#putHint(batch, hintFor, address, record);
    return '';
  }

  /** Puts all records of the bundle or none: the batch is rolled back if one is refused. */
  #putBundle(batch: WriteBatch, bundle: ReplicaItem, hintFor: string | undefined): string {
    const { items, watched } = decodeBundle(bundle.record);
    if (watched.some((key) => this.#hasChanged(key))) this.#isOvertaken = true;
    return this.#deps.keeper.together(batch, () => {
      for (const { address, record } of items) {
        const isSound = !isBundle(record) && slotOfAddress(address) === slotOfAddress(bundle.address);
        const problem = isSound ? addressProblem(address, this.#deps.generations) : 'corrupt';
        const refusal = problem === '' ? this.#putItem(batch, address, record, hintFor) : problem;
        if (refusal !== '') return refusal;
      }
      return '';
    });
  }

  /** Whether another coordinator has changed a key that the incoming transaction has watched. */
  #hasChanged({ address, context }: WatchedState): boolean {
    const writer = this.#writer;
    const held = writer && this.#own.held(address, true);
    if (writer === undefined || held === undefined) return false;
    return hasChanged(this.#own.decode(address, held), VersionVector.decode(context), writer);
  }

  /** Checks that an incoming hint is a valid record, and whether it shows own writes that this node has lost. */
  #checkHint(batch: WriteBatch, address: Uint8Array, record: Uint8Array): void {
    const theirs = decodeRecord(record);
    if (!this.#deps.dots.isNamedIn(theirs.context)) return;
    const held = this.#own.held(address, false);
    const mine = held === undefined ? undefined : this.#own.decode(address, held);
    this.#checkTenure(batch, slotOfAddress(address), mine, theirs);
  }

  /** Puts the merge of what is held and what came into the batch; leaves it empty when nothing changes. */
  #mergeInto(batch: WriteBatch, address: Uint8Array, incoming: Uint8Array): void {
    this.counters.merges++;
    const held = this.#own.held(address, true);
    if (held?.equals(incoming)) {
      this.counters.mergesWithoutChange++;
      return;
    }
    const mine = held === undefined ? undefined : this.#own.decode(address, held);
    const known = mine === undefined || this.#mayForget(address, mine) ? undefined : this.#present(mine);
    const came = mine === undefined ? decodeRecord(incoming) : decodeRecordBeside(mine, incoming);
    const theirs = this.#notRemoved(address, mine === undefined ? came : this.#present(came));
    const bytes = theirs === undefined || theirs === came ? incoming : encodeRecord(theirs);
    if (theirs === undefined || (known === undefined && this.#isForgotten(theirs))) {
      this.counters.mergesWithoutChange++;
      return;
    }
    this.#noteOthers(slotOfAddress(address), theirs);
    this.#checkTenure(batch, slotOfAddress(address), mine, theirs);
    const writer = this.#writer;
    if (known !== undefined && writer !== undefined && isConflict(theirs, known, writer)) this.#isOvertaken = true;
    if (!isPart(address)) this.onForeign(address);
    else if (writer === undefined && this.#deps.copies.areWhole(slotOfAddress(address)))
      this.onBehind(keyAddressOf(address));
    const state = this.#deps.rules.mergeBytes(address, known, theirs, { bytes, nowMs: this.#deps.clock.passedMs() });
    if (held?.equals(state)) this.counters.mergesWithoutChange++;
    else
      this.#deps.keeper.put(batch, address, held, state, {
        before: mine,
        state: state === incoming ? came : undefined,
      });
    if (known?.values.some(isExpiredMark) && this.#isBack(address, known)) this.onBehind(address);
    if (held !== undefined && state.length < held.length) batch.countAsDeletes();
  }

  /**
   * Whether the collection had expired here, but another node had extended its life first. Its parts may have been
   * swept already.
   */
  #isBack(address: Uint8Array, before: DottedRecord): boolean {
    return !this.#deps.parts.of(address).removed.includes(removedIn(before));
  }

  /** For a part: what was not removed with its collection; undefined if all of it was. */
  #notRemoved(address: Uint8Array, record: DottedRecord): DottedRecord | undefined {
    if (!isPart(address)) return record;
    const keyAddress = keyAddressOf(address);
    const { removed, reruns } = this.#deps.parts.of(keyAddress);
    const own = withoutFirstRuns(record, reruns, address.subarray(keyAddress.length));
    return own && withoutRemoved(own, removed);
  }

  /** `record` must be the locally stored record. */
  #mayForget(address: Uint8Array, record: DottedRecord): boolean {
    return this.#isForgotten(record) && !this.#deps.parts.needsKey(address, record);
  }

  #isForgotten(record: DottedRecord): boolean {
    return isForgotten(record, this.#deps.stable(), this.nowMs());
  }

  /** The record without former actors, as other nodes may already have it: see `withoutFormerActors`. */
  #present(record: DottedRecord): DottedRecord {
    return withoutFormerActors(record, this.#deps.stable());
  }

  /** A state that names a dot of this node's own which is not held here means that something was lost: the tenure ends. */
  #checkTenure(batch: WriteBatch, slot: number, mine: DottedRecord | undefined, theirs: DottedRecord): void {
    if (this.#deps.dots.observe(slot, theirs.context, mine?.context, batch)) this.#deps.probe('tenure-lost');
  }

  /** An owner stores a reference. Any other node stores the state, merged with its existing hint for that target. */
  #putHint(batch: WriteBatch, target: string, address: Uint8Array, record: Uint8Array): void {
    this.counters.hintsStored++;
    const { hints, placement } = this.#deps;
    const slot = slotOfAddress(address);
    if (!placement.isHolder(slot, target)) this.onMisplacedHint();
    const kept = hints.record(address, target);
    // A hint that this node stored before it became an owner may be the only copy.
    const isByReference = kept === undefined && placement.holds(slot);
    const state =
      kept === undefined ? record : encodeRecord(mergeRecords(decodeTrustedRecord(kept), decodeTrustedRecord(record)));
    hints.put(batch, target, address, isByReference ? NOTHING : state);
  }
}

/**
 * Returns the record to store and replicate for an operation that changed nothing; undefined if none is needed.
 *
 * Such an operation still tells its client something about the key: SET NX says that a value exists, for example. If
 * only other nodes hold that value (usually a fallback's hint), a read of the owners could say the opposite until the
 * hint is delivered. So the state that was seen is stored here and replicated like a write, under its existing dots,
 * before the client is answered. Strict mode does this for everything that an answer relies on, because a value held by
 * only one owner may still be lost.
 */
function newlySeen(
  { seen, strict }: CoordinateRequest,
  held: Uint8Array | undefined,
  base: DottedRecord | undefined,
): Buffer | undefined {
  if (base === undefined || (seen.length === 0 && strict !== true)) return undefined;
  const state = encodeRecord(base);
  const isHeld = strict !== true && held !== undefined && state.equals(held);
  return isHeld ? undefined : state;
}

function isPlainSet(operation: WriteOperation): boolean {
  const isPut = operation.type === 'put' && operation.supersedes === 'held' && operation.deadline !== 'keep';
  return isPut && !restsOnHeld(operation);
}

/** Whether the operation deletes a key of any type. */
function isDel(operation: WriteOperation): boolean {
  return operation.type === 'delete' && operation.answer === 'presence';
}

function isExpiredMark({ collection, bytes }: DottedRecord['values'][number]): boolean {
  return collection === 'mark' && bytes === undefined;
}
