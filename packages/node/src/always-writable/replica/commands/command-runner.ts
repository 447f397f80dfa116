/**
 * Runs commands on the local replica, for reads and for writes. Before a run, it checks that the replica's data is fit
 * to be used. It commits nothing.
 */
import type { SharedRecords } from '../transactions/working-set.ts';
import { Buffer } from 'node:buffer';
import { WriteBatch } from '@kvd/lsm';
import { ColdRead, DiskWait, expectBytes, TRANSIENT } from '@kvd/lsm/internal';
import { Refused } from '@kvd/redis';
import {
  databaseOfAddress,
  buildsOnHeld,
  type CommandsOperation,
  decodeBundle,
  decodeRecord,
  decodeRecordContext,
  encodeBundle,
  encodeResults,
  type FailureCause,
  type FailureReason,
  type HybridTime,
  itemsOf,
  type OperationResult,
  type Receipt,
  restsOnHeld,
  type SequenceResult,
  type Stamp,
  VersionVector,
  type WatchedState,
  type WriteOperation,
} from '@kvd/replication';
import { WHY_OVERTAKEN } from '@kvd/replication/internal';
import { whyClosed } from '../../../cluster/databases/closed-databases.ts';
import { MOVE_FROM } from '../../../database/executor/internal-commands.ts';
import type { Job } from '../../../database/executor/long-work.ts';
import {
  checkDuration,
  TAKES_LONG,
  tooManyChanges,
  UNLIMITED,
  WORK_BYTES_MAX,
} from '../../../resources/request-budget.ts';
import { areRepeatable, isOfPipeline, lookedAt } from '../../requests/internal-operations.ts';
import { failed, NOT_IN_SYNC, type Refusal } from '../../requests/refusals.ts';
import { type Effect, hintTargets, isStrict, type Planned, type Received, requestIdOf } from '../../requests/stages.ts';
import type { ReceivedRun } from '../../retries/receipts.ts';
import type { ReplicaDependencies } from '../dependencies.ts';
import { type LongRun, runLong } from '../long-writes/long-run.ts';
import type { Application, LongWrites } from '../long-writes/long-writes.ts';
import { logBundle } from '../long-writes/unapplied-bundles.ts';
import { isCurrent } from '../records/known-address.ts';
import { recentBytes } from '../records/old-values.ts';
import type { RecordStore } from '../records/record-store.ts';
import { isKeepAliveDue, refusalOfError, type UnfinishedCommands } from '../replica-contract.ts';
import { ReplicatedStore } from '../store/replicated-store.ts';
import { changedSince, STILL_COMPARING, StillCounting } from '../transactions/transaction-limits.ts';
import type { Changed, TransactionDependencies } from '../transactions/working-set.ts';
import { prefetchCommands } from './command-prefetch.ts';
import { causeOfError } from '../../../database/failure-causes.ts';

/**
 * The most records that a group of pipelined writes may change. The group runs in one turn of the event loop and blocks
 * all other work.
 */
const PIPELINED_CHANGES_MAX = 1000;
/** The most elements that a group of pipelined writes may visit. A single command can visit more, in slices. */
const PIPELINED_PASSED_MAX = 5000;
/** The most work that a group of pipelined writes may do. It corresponds to a few milliseconds. */
const PIPELINED_WORK_BYTES_MAX = 32 * 1024 * 1024;

/** A request that the replica has not run, and will not. */
export interface Declined {
  readonly refused: Refusal;
}

export function declined(reason: FailureReason, detail: string, cause?: FailureCause): Declined {
  return { refused: failed(reason, detail, cause) };
}

const FLUSHED = declined('outdated', 'the database was emptied while the write was on its way; try again');
const CORRUPTED = declined('outdated', 'the key was found corrupt while the request was in flight; try again');
const MOVED = declined('outdated', 'the slot has other owners now; try again');
const REBUILDING = declined(
  'filling',
  'the coordinator is rebuilding its replica, and has not heard from an owner that is in sync',
);
const UNDECLARED = declined('outdated', 'the script keeps using new keys that it has not declared; pass them in KEYS');
const BEHIND = declined('outdated', 'others have written to the collection meanwhile; try again');
export const UNCOMPARED: Declined = declined('filling', NOT_IN_SYNC.detail);
const OUTRUN = declined('outdated', 'others may have written to the key while the request waited here; try again');

/** The outcome of commands that have no results: they must run again, are unfinished, or were declined. */
export type NotRun =
  | { readonly isToRunAgain: true; readonly diskWait: DiskWait }
  | { readonly unfinished: UnfinishedCommands; readonly context: Buffer }
  | Declined;

interface CommandsRun {
  readonly result: OperationResult;
  readonly context: Buffer;
  readonly items: readonly Changed[];
  readonly watched: readonly WatchedState[];
}

/** The outcome of an operation on the local replica. If its `state` is undefined, there is nothing to write. */
export type Ran = LoggedEffect | NotRun;

export interface LoggedEffect extends Effect {
  /**
   * The records of a long write that remain to be stored. Set if the batch contains only the write's bundle, which
   * encodes all its changes as one value.
   */
  readonly unapplied?: Application<Changed>;
}

/**
 * Declines a late write: another node has written to the slot since the write was sent. Another coordinator may have
 * run the same write, and later writes may depend on that run. The entry node sends the write again.
 */
export const LATE: Ran = declined('late', 'another node has written to the slot since the write was sent; try again');

const CONFLICTED: Ran = declined('unclear', WHY_OVERTAKEN, 'conflict');

export class CommandRunner {
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  readonly #longWrites: LongWrites;
  /**
   * Receives the changes that a read makes to its slot's tenure. This batch is never committed. The slot's next write
   * saves those changes.
   */
  readonly #scratch = new WriteBatch();
  /** Maps each request that must run again to the object that tracks its wait for the disk. */
  readonly #diskWaits = new WeakMap<Received, DiskWait>();

  constructor(dependencies: ReplicaDependencies, store: RecordStore, longWrites: LongWrites) {
    this.#longWrites = longWrites;
    this.#deps = dependencies;
    this.#store = store;
  }

  /** Runs read-only commands. They need no dot, no commit and no sync. */
  read(request: Planned): CommandsRun | NotRun {
    try {
      const notRun = this.refusalOf(request) ?? this.observeSeen(request, this.#scratch);
      if (notRun !== undefined) return notRun;
      return this.run(request, request.operation as CommandsOperation, this.#scratch);
    } catch (error) {
      return { refused: refusalOfError(error) };
    } finally {
      if (this.#scratch.count > 0) {
        this.#deps.dots.unsaved(request.slot);
        this.#scratch.clear();
      }
    }
  }

  /** Puts the changes of the commands into the batch. Throws LeaseUsedUp, TAKES_LONG, and what the engine throws. */
  write(request: Planned, operation: CommandsOperation, batch: WriteBatch, long?: LongRun): Ran {
    const notRun = this.refusalOf(request) ?? this.observeSeen(request, batch, long);
    if (notRun !== undefined) return notRun;
    const firstRun = request.sending?.repeated ? this.#store.receipts.find(requestIdOf(request.received)) : undefined;
    if (firstRun !== undefined) return this.#resumeRun(request, firstRun, batch);
    if (!operation.isReadOnly && this.#store.isLate(request)) return LATE;
    const ran = this.run(request, operation, batch, long);
    if (!('items' in ran)) return ran;
    const { result, context, items, watched } = ran;
    const receipt =
      result.applied && result.value ? this.#store.receipts.issue(request.received, result.value) : undefined;
    const logged = long && this.#logChanges(batch, request, items, watched, receipt);
    const state = logged ?? this.putChanges(batch, request, items, watched, receipt);
    if (receipt !== undefined && state !== undefined) this.#store.receipts.ran(receipt, state);
    if (logged === undefined) return { state, context, result };
    return {
      state,
      context,
      result,
      unapplied: { address: request.address, items, put: this.#putLater.bind(this, request) },
    };
  }

  /** Runs commands that have thrown TAKES_LONG, in steps. Pass the result to `write`. */
  *runInSteps(request: Planned): Job<LongRun> {
    const long = yield* runLong(this.#deps, (nowMs) => this.transactionOf(request, new WriteBatch(), nowMs));
    // The transaction above may have changed the slot's tenure, but its batch is never committed. So the slot's next
    // commit must save the tenure.
    this.#deps.dots.unsaved(request.slot);
    return long;
  }

  /**
   * Handles a request that another coordinator has already run. This replica has the records of that run, and
   * replicates them again.
   */
  #resumeRun(request: Planned, { bundle, isOvertaken }: ReceivedRun, batch: WriteBatch): Ran {
    if (isOvertaken) return CONFLICTED;
    const { items, receipt } = decodeBundle(bundle);
    for (const item of items)
      for (const target of hintTargets(request)) this.#store.putHint(batch, target, item.address, item.record);
    this.#deps.probe('request-found-by-receipt');
    const own = items.find((item) => Buffer.compare(item.address, request.address) === 0);
    const context = (own === undefined ? VersionVector.EMPTY : decodeRecordContext(own.record)).encode();
    return { state: bundle, context, result: { applied: true, value: receipt?.reply } };
  }

  /**
   * Encodes all changes of a long write as one value, called a bundle. Puts the bundle into the batch instead of the
   * records, and returns it. Returns undefined if the caller must write the records individually.
   */
  #logChanges(
    batch: WriteBatch,
    request: Planned,
    ...[items, watched, receipt]: Parameters<typeof encodeBundle>
  ): Buffer | undefined {
    this.#deps.dots.saveAgain(request.slot, batch);
    const bytes = items.reduce((sum, { address, record }) => sum + address.length + record.length, 0);
    if (items.length <= this.#deps.longWriteSizes.items || !this.#longWrites.mayLog(bytes)) return undefined;
    const bundle = encodeBundle(items, watched, receipt);
    logBundle(this.#deps.databases, batch, { address: request.address, record: bundle });
    return bundle;
  }

  #putLater(request: Planned, batch: WriteBatch, item: Changed): void {
    const { address, held, record, known } = item;
    for (const target of hintTargets(request)) this.#store.putHint(batch, target, address, record);
    // A record that was absent when the write read it may have been added by an ingestion since then. In that case the
    // two are merged. An ingestion never replaces an existing record, so only absent records need the check.
    if (held !== undefined || this.#store.held(address, true, TRANSIENT) === undefined)
      this.#deps.keeper.put(batch, address, held, record, known);
    else this.#longWrites.mergeRecord(batch, item);
  }

  /**
   * Puts the changed records into `batch`. Returns the encoded changes to send to the other owners, or undefined if
   * nothing changed.
   */
  putChanges(
    batch: WriteBatch,
    request: Planned,
    items: readonly Changed[],
    watched: readonly WatchedState[] = [],
    receipt?: Receipt,
  ): Buffer | undefined {
    const { keeper } = this.#deps;
    const putAll = (): void => {
      let count = 0;
      for (const { address, held, record, known } of items) {
        if (isKeepAliveDue(++count, record)) this.#deps.scheduler.keepAlive();
        if (request.scope.isAtFallback) this.#store.putAsFallback(batch, hintTargets(request), address, record);
        else {
          for (const target of hintTargets(request)) this.#store.putHint(batch, target, address, record);
          keeper.put(batch, address, held, record, known);
        }
      }
    };
    expectBytes(
      batch,
      items.reduce((sum, { address, record }) => sum + address.length + record.length, 0),
    );
    if (items.length > 1) keeper.together(batch, putAll);
    else putAll();
    const [first] = items;
    if (first === undefined) return undefined;
    const isAlone = items.length === 1 && watched.length === 0 && first.address.equals(request.address);
    return isAlone && receipt === undefined ? first.record : encodeBundle(items, watched, receipt);
  }

  /**
   * Runs the operation's commands in a transaction. If `shared` is given, the changes are kept in `shared`, and the
   * result has no `items`.
   */
  run(
    request: Planned,
    operation: CommandsOperation,
    batch: WriteBatch,
    long?: LongRun,
    shared?: SharedRecords,
  ): CommandsRun | NotRun {
    const { commands } = this.#deps;
    const transaction = long?.transaction ?? this.transactionOf(request, batch, shared?.nowMs, shared);
    const { diskWait } = transaction;
    const mayWrite = !operation.isReadOnly || isStrict(request);
    const isWhole = request.scope.collections !== undefined;
    // The key records that were read from other nodes are not stored on this node. If they were, this node would
    // wrongly seem to have the elements of those keys too.
    let results: readonly SequenceResult[] | UnfinishedCommands | undefined;
    let items: readonly Changed[] = [];
    try {
      if (long !== undefined) {
        ({ results, items } = long.outcome());
        // Check that no ingestion has added one of the keys during the long run. An ingestion is the only change that
        // does not wait until the slot is free.
        if (!transaction.records.areKeysAsRead()) return BEHIND;
      } else {
        const ran = diskWait.run(() => {
          const behind = (isWhole || mayWrite) && !request.scope.isAtFallback ? transaction.records.behind() : [];
          for (const address of behind) this.#store.events.onBehind(address);
          if (isWhole && behind.length > 0) return BEHIND;
          for (const { address } of operation.watched) transaction.watch(address);
          if (transaction.areUnchanged(operation.watched)) return commands(transaction, operation);
          // Refuse a repeated MOVE whose source key has changed. MOVE would react by deleting its target key, although
          // the change may be the first coordinator's deletion of the source.
          if (transaction.records.isRepeated && String(operation.commands[0]?.[0]) === MOVE_FROM) throw changedSince();
          return undefined;
        });
        if (ran === BEHIND) return BEHIND;
        results = ran as typeof results;
      }
      if (request.scope.acceptsKeys?.(transaction.records.keyAddresses()) === false) return UNDECLARED;
      // Do not read a whole collection while a write that this replica missed is partly stored. The write's first
      // elements may have arrived after the collection was compared with the other owners.
      if (isWhole && transaction.records.keyAddresses().some(this.#store.events.isArriving)) return BEHIND;
      if (shared !== undefined) transaction.records.finishDrafts();
      else if (long === undefined && mayWrite && !(results !== undefined && 'goOn' in results))
        items = transaction.records.changes();
    } catch (error) {
      if (error instanceof StillCounting || error instanceof ColdRead) return this.toRunAgain(request, diskWait);
      if (error === STILL_COMPARING) return UNCOMPARED;
      if (error instanceof Refused && error !== TAKES_LONG)
        return declined(error.isUnclear ? 'unclear' : 'rejected', error.message, causeOfError(error));
      throw error;
    }
    if (transaction.fate !== undefined) transaction.fate.isKept = true;
    if (items.length > 0) transaction.records.noteJointWrite();
    const context = transaction.contextOf(request.address);
    if (results !== undefined && 'goOn' in results) return { unfinished: results, context };
    const result = {
      applied: shared === undefined ? items.length > 0 : transaction.records.writtenRecords > 0,
      value: results && encodeResults(results),
    };
    return { result, context, items, watched: transaction.watched };
  }

  /** The request's next transaction gets the same `diskWait`, which bounds the interruptions. */
  toRunAgain({ received, address, operation }: Planned, diskWait: DiskWait): NotRun {
    const { engine, commandTable } = this.#deps;
    if (operation.type === 'commands')
      diskWait.prefetchFirst((done) =>
        prefetchCommands(engine, address, lookedAt(commandTable, operation, address), done),
      );
    this.#diskWaits.set(received, diskWait);
    return { isToRunAgain: true, diskWait };
  }

  /**
   * Declines a request that has waited here since the ring of `epoch`, if the request depends on stored data and the
   * local replica may have missed writes.
   */
  refusalAfterWait({ slot, operation, freshness }: Planned, epoch: number): Declined | undefined {
    const mayLack =
      (freshness === 'current' && this.#store.events.isApart(slot)) || this.#deps.placement.isOutdated(slot, epoch);
    return mayLack && buildsOnHeld(operation) ? OUTRUN : undefined;
  }

  refusalOf(write: Planned): Declined | undefined {
    const { generations, copies, placement } = this.#deps;
    const { slot } = write;
    const isCommands = write.operation.type === 'commands';
    // If the slot lost records to corruption, recount it first. With the old counts, a sorted set would seem to have
    // fewer members than it has.
    if (isCommands) this.#deps.countNow(slot);
    if (!isCurrent(write.address, generations)) {
      this.#store.counters.otherGeneration++;
      return FLUSHED;
    }
    const closer = this.#deps.closers[databaseOfAddress(write.address)];
    if (closer !== undefined && !(write.operation.type === 'commands' && write.operation.isReadOnly))
      return declined('outdated', `${whyClosed(closer)}; try again`);
    // Decline the write if the replica has lost data since the write was planned. The write would treat the lost data
    // as deleted, and the delete would spread to the nodes that still have the data.
    if (copies.isMissing(slot) && write.freshness !== 'incomplete' && write.freshness !== 'rebuilding')
      return CORRUPTED;
    // Decline if this node has gained or lost the slot since the request was planned. That can happen while the request
    // waits for dots, or for elements to be counted.
    if (isCommands && placement.holds(slot) === (write.scope.isAtFallback === true)) return MOVED;
    return this.#mayBuildOnDeleted(write) ? REBUILDING : undefined;
  }

  /**
   * Whether the operation would read a locally stored value that other owners may have deleted. A plain SET reads no
   * value.
   */
  #mayBuildOnDeleted({ slot, address, operation }: Planned): boolean {
    const doubtedBefore = this.#store.doubtedBefore(slot);
    if (doubtedBefore === 0 || isPlainSet(operation)) return false;
    if (operation.type === 'commands') return true;
    const held = this.#store.held(address, true);
    return recentBytes(held, doubtedBefore) !== held;
  }

  /**
   * Whether the write may be replicated as an outline, which is a record without its large value. A traced write may
   * not, because a trace shows complete records.
   */
  readonly sendsOutline = ({ batch, scope }: Planned): boolean =>
    this.#deps.sendsOutlines() && !batch?.request.header.traceId && scope.needsValues !== true;

  transactionOf(
    request: Planned,
    batch: WriteBatch,
    nowMs: number = this.#deps.clock.wallMs(),
    shared?: SharedRecords,
  ): ReplicatedStore {
    const { dots, engine, summaries, rules, clock, placement, maxValueBytes: valueBytesMax, changesMax } = this.#deps;
    const { slot, operation, received } = request;
    const isPipelined = operation.type === 'commands' && isOfPipeline(operation);
    // A request that shares its run with other requests has lower limits on its work. If it exceeds them, it runs again
    // on its own.
    const isJoined = isPipelined || shared?.hasChanges === true;
    const atOnceMax = isJoined ? PIPELINED_CHANGES_MAX : Infinity;
    const passedMax = isJoined ? PIPELINED_PASSED_MAX : undefined;
    let changes = 0;
    const stamp = (after: HybridTime): Stamp => {
      if (++changes > atOnceMax) throw tooManyChanges(changesMax);
      return dots.issue(slot, batch, after);
    };
    const stable = this.#deps.stable();
    const isUncounted = this.#deps.isUncounted(slot);
    const memoryBytes = this.#deps.transactionBytes;
    const workBytes = isJoined ? PIPELINED_WORK_BYTES_MAX : WORK_BYTES_MAX;
    let startedMs: number | undefined;
    const keepAlive = (): void => {
      this.#deps.scheduler.keepAlive();
      this.#deps.scheduler.times.noteLongWork();
      checkDuration(clock.monotonicMs() - (startedMs ??= clock.monotonicMs()));
    };
    const { memory, checkWritten } = this.#deps;
    const onLarge = (bytes: number): void => memory.check(received, bytes, memoryBytes);
    const limits =
      operation.type === 'commands' ? { memoryBytes, workBytes, checkWritten, keepAlive, onLarge } : UNLIMITED;
    const own = this.#store;
    return new ReplicatedStore(
      {
        engine,
        diskWait: this.#diskWaits.get(received) ?? new DiskWait(engine),
        summaries,
        rules,
        stamp,
        own,
        stable,
        clock,
        placement,
        nowMs,
        valueBytesMax,
        changesMax,
        passedMax,
        isPipelined,
        shared,
        sizes: this.#deps.longWriteSizes,
        limits,
        isUncounted,
        sendsOutline: this.sendsOutline,
        hasDeadlineOrigins: this.#deps.hasDeadlineOrigins,
        mayRepeatOn: this.#mayRepeatOn(request),
      },
      request,
    );
  }

  #mayRepeatOn({ operation, sending }: Planned): TransactionDependencies['mayRepeatOn'] {
    if (
      sending?.repeated !== true ||
      operation.type !== 'commands' ||
      !areRepeatable(this.#deps.commandTable, operation)
    )
      return undefined;
    return (keyAddress) => this.#store.receipts.isUnseen(keyAddress, sending.since);
  }

  /**
   * Inspects the records that other nodes hold for the commands' keys, without storing them. If one has a dot of this
   * node that the local record lacks, this node has lost data, and the slot's tenure ends. Returns an outcome if
   * the request must wait for the disk first. One that has run in steps cannot.
   */
  observeSeen(request: Planned, batch: WriteBatch, long?: LongRun): NotRun | undefined {
    if (request.seen.length === 0) return undefined;
    const diskWait = this.#diskWaits.get(request.received) ?? new DiskWait(this.#deps.engine);
    try {
      const observe = this.#observe.bind(this, request, batch);
      return long === undefined ? diskWait.run(observe) : observe();
    } catch (error) {
      if (error instanceof ColdRead) return this.toRunAgain(request, diskWait);
      throw error;
    }
  }

  #observe({ slot, address, seen, scope }: Planned, batch: WriteBatch): undefined {
    for (const record of seen) {
      for (const item of itemsOf({ address, record })) {
        const theirs = decodeRecord(item.record);
        if (this.#store.isForgotten(theirs)) continue;
        const held = this.#store.held(item.address, !scope.isAtFallback, undefined, 'outline');
        const mine = held === undefined ? undefined : this.#store.decode(item.address, held);
        this.#store.noteOthers(slot, theirs);
        this.#store.checkTenure(batch, slot, mine, theirs);
      }
    }
  }
}

export function isPlainSet(operation: WriteOperation): boolean {
  const isPut = operation.type === 'put' && operation.supersedes === 'held' && operation.deadline !== 'keep';
  return isPut && !restsOnHeld(operation);
}
