/** Runs commands on the local replica, for reads and for writes. It checks the copy first, and stores nothing. */
import type { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import { ColdRead, DiskWait } from '@kvd/lsm/internal';
import {
  buildsOnHeld,
  type CommandsOperation,
  decodeRecord,
  encodeResults,
  type HybridTime,
  itemsOf,
  type SequenceResult,
  type Stamp,
  type FailureReason,
  type OperationResult,
  restsOnHeld,
  type WatchedState,
  type WriteOperation,
} from '@kvd/replication';
import { Refused } from '@kvd/redis';
import { isOfPipeline, MOVE_FROM } from '../requests/internal-operations.ts';
import { NOT_IN_SYNC } from '../requests/refusals.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import type { LongRun } from './long-writes/long-run.ts';
import { isCurrent } from './records/known-address.ts';
import { recentBytes } from './records/old-values.ts';
import { checkDuration, TAKES_LONG, UNLIMITED, WORK_BYTES_MAX } from '../../resources/request-budget.ts';
import type { Changed, TransactionDependencies } from './transactions/working-set.ts';
import { changedSince, STILL_COMPARING, StillCounting } from './transactions/transaction-limits.ts';
import { tooManyChanges } from '../../resources/request-budget.ts';
import type { UnfinishedCommands } from './replica-contract.ts';
import type { RecordStore } from './records/record-store.ts';
import { ReplicatedStore } from './store/replicated-store.ts';
import { isStrict, type Planned } from '../requests/stages.ts';

/**
 * The most records that a group of pipelined writes may change. The group runs in one turn of the event loop and blocks
 * all other work.
 */
const PIPELINED_CHANGES_MAX = 1000;
/** The most elements that a group of pipelined writes may visit. A single command can visit more, in slices. */
const PIPELINED_PASSED_MAX = 5000;
/** The work that they may do together: some milliseconds. */
const PIPELINED_WORK_BYTES_MAX = 32 * 1024 * 1024;

export interface Refusal {
  readonly refused: FailureReason;
  readonly detail: string;
}

const refusal = (refused: FailureReason, detail: string): Refusal => ({ refused, detail });
const FLUSHED = refusal('outdated', 'the database was emptied while the write was on its way; try again');
const CORRUPTED = refusal('outdated', 'the key was found corrupt while the request was in flight; try again');
const MOVED = refusal('outdated', 'the slot has other owners now; try again');
const REBUILDING = refusal(
  'filling',
  'the coordinator is rebuilding its replica, and has not heard from an owner that is in sync',
);
const UNDECLARED = refusal('outdated', 'the script keeps using new keys that it has not declared; pass them in KEYS');
const BEHIND = refusal('outdated', 'others have written to the collection meanwhile; try again');
export const UNCOMPARED: Refusal = refusal('filling', NOT_IN_SYNC.detail);
const OUTRUN = refusal('outdated', 'others may have written to the key while the request waited here; try again');

/** Commands that have no results yet, or never will. */
export type NotRun =
  | { readonly isToRunAgain: true; readonly diskWait: DiskWait }
  | { readonly unfinished: UnfinishedCommands; readonly context: Buffer }
  | Refusal;

export interface CommandsRun {
  readonly result: OperationResult;
  readonly context: Buffer;
  readonly items: readonly Changed[];
  readonly watched: readonly WatchedState[];
}

export class CommandRunner {
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  /** Of the requests that are to run again. */
  readonly #diskWaits = new WeakMap<Planned, DiskWait>();

  constructor(dependencies: ReplicaDependencies, store: RecordStore) {
    this.#deps = dependencies;
    this.#store = store;
  }

  /** Call `refusalOf` and `observeSeen` first. Throws LeaseUsedUp, TAKES_LONG, and what the engine throws. */
  run(request: Planned, operation: CommandsOperation, batch: WriteBatch, long?: LongRun): CommandsRun | NotRun {
    const { commands } = this.#deps;
    const transaction = long?.transaction ?? this.transactionOf(request, batch);
    const { diskWait } = transaction;
    const mayWrite = !operation.isReadOnly || isStrict(request);
    const isWhole = request.scope.collections !== undefined;
    // If a key's record from other nodes were stored here, its elements would wrongly seem to be known here too.
    let results: readonly SequenceResult[] | UnfinishedCommands | undefined;
    let items: readonly Changed[] = [];
    try {
      if (long !== undefined) {
        ({ results, items } = long.outcome());
        // An ingestion is the only change that does not wait for the slot.
        if (!transaction.records.areKeysAsRead()) return BEHIND;
      } else {
        const behind = isWhole || mayWrite ? transaction.records.behind() : [];
        for (const address of behind) this.#store.events.onBehind(address);
        if (isWhole && behind.length > 0) return BEHIND;
        for (const { address } of operation.watched) transaction.watch(address);
        if (transaction.areUnchanged(operation.watched))
          results = diskWait.run(
            () => commands(transaction, operation),
            () => transaction.mayWaitForDisk,
          );
        // MOVE would delete its target, although a first coordinator may have deleted its source.
        else if (transaction.records.isRepeated && String(operation.commands[0]?.[0]) === MOVE_FROM)
          throw changedSince();
      }
      if (request.scope.acceptsKeys?.(transaction.records.keyAddresses()) === false) return UNDECLARED;
      // The first elements of a missed write may have arrived since the comparison.
      if (isWhole && transaction.records.keyAddresses().some(this.#store.events.isArriving)) return BEHIND;
      if (long === undefined && mayWrite && !(results !== undefined && 'goOn' in results))
        items = transaction.records.changes();
    } catch (error) {
      if (error instanceof StillCounting || error instanceof ColdRead) {
        this.#diskWaits.set(request, diskWait);
        return { isToRunAgain: true, diskWait };
      }
      if (error === STILL_COMPARING) return UNCOMPARED;
      if (error instanceof Refused && error !== TAKES_LONG)
        return { refused: error.isUnclear ? 'unclear' : 'rejected', detail: error.message };
      throw error;
    }
    if (transaction.fate !== undefined) transaction.fate.isKept = true;
    const context = transaction.contextOf(request.address);
    if (results !== undefined && 'goOn' in results) return { unfinished: results, context };
    const result = { applied: items.length > 0, value: results && encodeResults(results) };
    return { result, context, items, watched: transaction.watched };
  }

  /** For a request that has waited here since the ring of `epoch`: the local copy may no longer be a sufficient base. */
  refusalAfterWait({ slot, operation, freshness }: Planned, epoch: number): Refusal | undefined {
    const mayLack =
      (freshness === 'current' && this.#store.events.isApart(slot)) || this.#deps.placement.isOutdated(slot, epoch);
    return mayLack && buildsOnHeld(operation) ? OUTRUN : undefined;
  }

  refusalOf(write: Planned, slot: number): Refusal | undefined {
    const { generations, copies, placement } = this.#deps;
    const isCommands = write.operation.type === 'commands';
    // After corruption, a sorted set would seem to have fewer members than it has.
    if (isCommands) this.#deps.countNow(slot);
    if (!isCurrent(write.address, generations)) {
      this.#store.counters.otherGeneration++;
      return FLUSHED;
    }
    // Lost data would look deleted, and the delete would spread to the nodes that still have it.
    if (copies.isMissing(slot) && write.freshness !== 'incomplete' && write.freshness !== 'rebuilding')
      return CORRUPTED;
    // It waited here for dots or for a count, and the slot moved away meanwhile.
    if (isCommands && !placement.holds(slot)) return MOVED;
    return this.#mayBuildOnDeleted(write) ? REBUILDING : undefined;
  }

  /** Whether the operation would read a value that may have been deleted since. A plain SET reads none. */
  #mayBuildOnDeleted({ slot, address, operation }: Planned): boolean {
    const doubtedBefore = this.#store.doubtedBefore(slot);
    if (doubtedBefore === 0 || isPlainSet(operation)) return false;
    if (operation.type === 'commands') return true;
    const held = this.#store.held(address, true);
    return recentBytes(held, doubtedBefore) !== held;
  }

  /** A trace shows whole records. */
  readonly sendsOutline = ({ batch }: Planned): boolean => this.#deps.sendsOutlines() && !batch?.request.header.traceId;

  transactionOf(request: Planned, batch: WriteBatch, nowMs: number = this.#deps.clock.wallMs()): ReplicatedStore {
    const { dots, engine, summaries, rules, clock, placement, maxValueBytes: valueBytesMax, changesMax } = this.#deps;
    const { slot, operation, received } = request;
    const isJoined = operation.type === 'commands' && isOfPipeline(operation);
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
        diskWait: this.#diskWaits.get(request) ?? new DiskWait(engine),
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
        sizes: this.#deps.longWriteSizes,
        limits,
        isUncounted,
        sendsOutline: this.sendsOutline,
        mayRepeatOn: this.#mayRepeatOn(request),
      },
      request,
    );
  }

  #mayRepeatOn({ operation, sending }: Planned): TransactionDependencies['mayRepeatOn'] {
    if (sending?.repeated !== true || operation.type !== 'commands' || !this.#deps.areRepeatable(operation))
      return undefined;
    return (keyAddress) => this.#store.receipts.isUnseen(keyAddress, sending.since);
  }

  /** Checks the records that other nodes hold for the commands' keys. */
  observeSeen({ slot, address, seen }: Planned, batch: WriteBatch): void {
    for (const record of seen) {
      for (const item of itemsOf({ address, record })) {
        const theirs = decodeRecord(item.record);
        if (this.#store.isForgotten(theirs)) continue;
        const held = this.#store.held(item.address, true, undefined, 'outline');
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
