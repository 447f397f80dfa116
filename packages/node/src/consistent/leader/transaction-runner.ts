/**
 * Runs the leader's transactions on its cache, one at a time. It owns the database's time, and passes the changed keys
 * on to watches, blocked clients and tracking clients.
 */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import { ColdRead, type DiskWait, prepareCursor } from '@kvd/lsm/internal';
import { type Command, type RespProtocol, TooMuch, TrimPauses } from '@kvd/redis';
import { encoded, isNothing } from '../../database/encoded-replies.ts';
import { keysNamed } from '../../database/executor/internal-commands.ts';
import { causeOfError } from '../../database/failure-causes.ts';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { COMMAND, type List, PackedList } from '../../resources/packed-list.ts';
import { checkDuration, MemoryInUse, TAKES_LONG } from '../../resources/request-budget.ts';
import { ANSWER_BYTES_MAX } from '../../settings/transaction-sizes.ts';
import { type Execution, noSpace } from '../commands/leader-commands.ts';
import type { GroupContext } from '../context.ts';
import { Eviction } from '../eviction/leader-eviction.ts';
import { ChangeLog } from '../history/change-log.ts';
import type { Partition } from '../log/replica-storage.ts';
import { HEADER_ADDRESS, splitAddress } from '../pages/addresses.ts';
import { binaryOf } from '../pages/binary.ts';
import type { Records } from '../pages/page-changes.ts';
import type { KeyTable } from '../pages/key-table.ts';
import { RecordCache } from '../pages/record-cache.ts';
import type { Header } from '../pages/records.ts';
import { aborted, bytesOfAll, bytesOfCommands, CHANGED, type Result, type Transaction } from '../protocol.ts';
import { type StepSizes, stepSizesOf } from '../step-sizes.ts';
import { KEYS_AT_ONCE, removeSomeExpired, StillExpiring, sweep } from '../store/expiry.ts';
import { PagedStore } from '../store/paged-store.ts';
import { ELSEWHERE, INDIVISIBLE, STILL_SORTING, type TransactionOptions } from '../store/scope.ts';
import { Locked } from '../transactions/locks.ts';
import { HeldKeys } from './held-keys.ts';
import { LongReplies, LongReply } from './long-replies.ts';
import type { Task } from './sessions.ts';
import { Waiters } from './waiters.ts';

/**
 * The limit on a transaction's work, which is measured in bytes. The limit corresponds to some tens of seconds. If the
 * amount of work is known in advance, a transaction that exceeds the limit is refused before it begins.
 */
const WORK_BYTES_MAX = 10 * 1024 ** 3;
/**
 * How many times a written value is stored on disk: in a Raft log entry and in the data, and for each of the two also
 * in the engine's write-ahead log.
 */
const COPIES_ON_DISK = 4;
const LOOK_AHEAD_MS = 5000;

export interface RunnerHooks {
  /** Called with every exception that has aborted a transaction. */
  readonly onError: (error: unknown) => void;
  /** Called with the memory use of a task's transaction once the task counts as a large request. May throw TooMuch. */
  readonly onLarge: (task: Task, bytes: number) => void;
}

/**
 * In a database with several shards, only batches with at most this many changes use splices. A splice logs only the
 * changed part of a record. Computing splices takes time, and one turn may seal the batches of all shards.
 */
const SPLICED_CHANGES_PER_SHARD = 24;

export class TransactionRunner {
  readonly cache: RecordCache;
  readonly history: ChangeLog;
  readonly waiters = new Waiters();
  readonly longReplies: LongReplies;
  readonly eviction: Eviction;
  /**
   * The keyspace notifications of expiries that the leader has not added to a batch yet. `expiredKeys` counts the
   * expired keys.
   */
  readonly expiryMessages: Command[] = [];
  expiredKeys = 0;
  /** The voters' disk space for new data. */
  spareBytes = Infinity;
  readonly sizes: StepSizes;
  /** The locks of the long transaction that is running. */
  held: HeldKeys | undefined;
  /** The header record, which holds the key counts, as it was when the long transaction began. */
  #headerBefore: Header | undefined;
  readonly #engine: Engine;
  readonly #context: GroupContext;
  readonly #onError: (error: unknown) => void;
  readonly options: Omit<TransactionOptions, 'nowMs' | 'sweptUntilMs'> & { nowMs: number; sweptUntilMs: number };
  /**
   * No entry of the expiry index is due before this time. Most expiry sweeps check only this time, and open no cursor.
   */
  #dueMs = 0;
  #startedMs = 0;
  #running: Task | undefined;

  constructor(
    context: GroupContext,
    partition: Partition & { readonly epoch: number },
    lastMs: number,
    { onError, onLarge }: RunnerHooks,
  ) {
    const { config, runtime, keepAlive, shards } = context;
    const { engine, prefix, epoch } = partition;
    const { cacheBytes, transactionBytes } = context.shares();
    this.#context = context;
    this.#onError = onError;
    const splicedChangesMax = context.shards === 1 ? Infinity : SPLICED_CHANGES_PER_SHARD;
    this.cache = new RecordCache(engine, cacheBytes, { prefix, keepAlive, splicedChangesMax });
    this.history = new ChangeLog(partition, { epoch, shards });
    this.eviction = new Eviction(this.cache, context, (work) => this.#transact(work));
    this.longReplies = new LongReplies(runtime);
    this.#engine = engine;
    this.sizes = stepSizesOf(runtime);
    this.options = {
      nowMs: lastMs,
      sweptUntilMs: 0,
      memoryBytes: transactionBytes,
      workBytes: WORK_BYTES_MAX,
      valueBytesMax: config.maxValueBytes,
      sizes: this.sizes,
      prepareCursor: () => prepareCursor(engine),
      guard: undefined,
      history: this.history.state,
      trimPauses: new TrimPauses(),
      draw: (count) => runtime.random.uint32() % count,
      onLarge: (bytes) => this.#running && onLarge(this.#running, bytes),
      keepAlive: () => {
        keepAlive();
        context.scheduler.times.noteLongWork();
        checkDuration(this.elapsedMs);
      },
    };
  }

  get nowMs(): number {
    return this.options.nowMs;
  }

  /** The time since the last call of `readClock`. */
  get elapsedMs(): number {
    return this.#context.runtime.clock.monotonicMs() - this.#startedMs;
  }

  /**
   * Advances the database's time to the node's clock, and resets `elapsedMs`. Call it before each run of transactions.
   */
  readClock(monotonicMs: number): void {
    this.#startedMs = monotonicMs;
    this.options.nowMs = Math.max(this.nowMs, Math.floor(this.#context.nowMs()));
  }

  adoptTime(nowMs: number): void {
    this.options.nowMs = Math.max(this.nowMs, nowMs);
  }

  /**
   * Runs the transaction, and records its effects and messages in the task. May throw MemoryInUse, ColdRead,
   * StillExpiring, Locked or ELSEWHERE, and also TAKES_LONG if `mayTakeSteps` is set. In these cases the transaction
   * has had no effect.
   */
  run(
    task: Task,
    transaction: Transaction,
    protocol: RespProtocol,
    diskWait?: DiskWait,
    mayTakeSteps = false,
  ): Result | LongReply {
    const { commands, watched, takesPieces = false } = transaction;
    const execution = this.executionOf(task, commands, protocol);
    const { isWrite } = execution;
    let store: PagedStore | undefined;
    let replies: List<Buffer>;
    try {
      if (watched.length > 0 && watched.some((each) => this.hasChanged(each))) return CHANGED;
      store = this.#begin();
      store.takesPieces = takesPieces;
      if (!isWrite) store.access = task.preparesBefore === undefined ? 'read' : 'scan';
      store.mayRunAgain = diskWait !== undefined;
      if (mayTakeSteps) store.onLongWork = 'throw';
      this.#running = task;
      const run = (): List<Buffer> => this.#context.commands.run(store as PagedStore, execution);
      replies = diskWait === undefined ? run() : diskWait.run(run);
      if (store.unfinished !== undefined) this.#admitRest(store, commands.at(0) as Command);
      if (store.budget.keptBytes > SMALL_REQUEST_BYTES) this.checkSpace(store, execution);
    } catch (error) {
      store?.unfinished?.close();
      return this.failed(error);
    } finally {
      this.#running = undefined;
    }
    if (this.commit(store, task) && isWrite) task.hasEffects = true;
    if (store.unfinished === undefined) return this.conclude(task, execution, replies);
    execution.counts?.commit();
    return new LongReply(this.#engine, store, diskWait as DiskWait);
  }

  executionOf(task: Task, commands: List<Command>, protocol: RespProtocol): Execution {
    const isWrite = task.kind !== 'read';
    return {
      database: this.#context.database,
      protocol,
      commands,
      isWrite,
      outputBytesMax: this.#outputBytesMax(task),
      isDiskFull: isWrite && !this.hasSpaceFor(bytesOfCommands(commands)),
      addsData: false,
      messages: undefined,
      counts: undefined,
    };
  }

  /**
   * Throws TooMuch if the disk has no space for the transaction's changes. The check runs after the commands, because
   * the arguments do not show how much a script or a COPY writes.
   */
  checkSpace({ budget: { keptBytes } }: PagedStore, { addsData }: Execution): void {
    if (addsData && keptBytes > SMALL_REQUEST_BYTES && !this.hasSpaceFor(keptBytes))
      throw new TooMuch(noSpace(this.#context.runtime));
  }

  /**
   * Returns the result of a transaction that has thrown `error`. Rethrows the error if the transaction should be
   * retried.
   */
  failed(error: unknown): Result {
    if (error instanceof StillExpiring) return this.#expireSome(error);
    if (isInterruption(error)) throw error;
    return this.aborted(error);
  }

  /**
   * Calls `step` with `task` set as the running request, so that the step's memory use is attributed to that request.
   */
  runFor<Value>(task: Task, step: () => Value): Value {
    this.#running = task;
    try {
      return step();
    } finally {
      this.#running = undefined;
    }
  }

  /** Creates the lock set of a long transaction. */
  holdKeys(): HeldKeys {
    return (this.options.guard = this.held = new HeldKeys(this.options.guard));
  }

  /** Releases the locks of the long transaction, if it still holds them. */
  release(): void {
    if (this.held === undefined) return;
    this.options.guard = this.held.outer;
    this.held = undefined;
    // Move the expiry sweep's position back, because sweeps have skipped the keys that were locked.
    this.options.sweptUntilMs = Math.min(this.options.sweptUntilMs, this.#dueMs);
  }

  /**
   * Creates the store of a long transaction. Other transactions keep changing the header record, which holds the key
   * counts. So the store sees that record as it is now, and `commitLong` adds the store's changes to the counts.
   */
  beginLong({ own }: HeldKeys): PagedStore {
    const [{ cache }, { header }] = [this, this.#begin().keys];
    const store = this.#begin({
      get: (address) => (address === HEADER_ADDRESS ? header : cache.get(address)),
      addresses: (...range) => cache.addresses(...range),
      frozen: (snapshot) => cache.frozen(snapshot),
    });
    this.#headerBefore = header;
    // Mark all keys as changed, so that a lock-free read with a later timestamp fails its validation instead of missing
    // this transaction's writes.
    this.#context.versions?.changeAll();
    [store.guard, store.onLongWork, store.mayRunAgain] = [own, 'defer', true];
    // Always record changed and expired keys, because clients may begin to watch or track keys before the transaction
    // ends.
    [store.keys.changed, store.keys.expiries] = [new Set(), []];
    store.keys.reserveObjectId = () =>
      this.#transact(({ keys }) => {
        const id = keys.newObjectId();
        keys.changes.charge();
        return id;
      });
    return store;
  }

  /**
   * Commits a long transaction, like `commit`. The caller must remove the header record from the store's changes, and
   * pass it as `header`.
   */
  commitLong(store: PagedStore, { task, header, isAhead }: { task: Task; header: Header; isAhead: boolean }): boolean {
    const before = this.#headerBefore as Header;
    if (header !== before) this.#transact(({ keys }) => keys.addCounts({ before, after: header }));
    if (
      this.#context.watches.isEmpty &&
      this.waiters.isEmpty &&
      !this.#context.invalidations().isWanted &&
      !store.cache
    )
      store.keys.changed = undefined;
    return this.commit(store, task, isAhead);
  }

  #outputBytesMax({ kind, session, replyBytes }: Task): number {
    return kind === 'read' && session.node === this.#context.self ? Infinity : ANSWER_BYTES_MAX - replyBytes;
  }

  /**
   * Checks the command's keys against the locks, and turns off further lock checks in the store. The check cannot wait,
   * because the rest of a long reply is read later, but from the state that the keys have now.
   */
  #admitRest(store: PagedStore, command: Command): void {
    for (const key of keysNamed(this.#context.commandTable, command)) store.guard?.admit(key, store.access);
    store.guard = undefined;
  }

  /**
   * Whether the command would return something that ends a blocked client's wait. The check changes no data. Throws
   * Locked if a key is locked.
   */
  wouldServe(command: Command, protocol: RespProtocol): boolean {
    const { database, commands: handlers } = this.#context;
    const limits = { isWrite: true, outputBytesMax: ANSWER_BYTES_MAX, isDiskFull: false };
    const execution = {
      database,
      protocol,
      commands: [command],
      ...limits,
      addsData: false,
      messages: undefined,
      counts: undefined,
    };
    try {
      return !isNothing(encoded(handlers.run(this.#begin(), execution).at(0) as Buffer));
    } catch (error) {
      if (error instanceof Locked) throw error;
      return true;
    }
  }

  /**
   * Finishes a transaction: records its statistics, adds its messages to the task, and returns its result. Call it once
   * the changes are committed.
   */
  conclude(task: Task, execution: Execution, replies: List<Buffer>): Result {
    execution.counts?.commit();
    if (execution.messages !== undefined) addMessages(task, execution.messages, this.#context.keepAlive);
    if (execution.keyToWatch === undefined) return { status: 'ok', replies };
    return { status: 'ok', replies: [...replies, ...this.watch([execution.keyToWatch]).replies] };
  }

  /**
   * Watches the keys that have no entry in `versions` yet, and appends their versions. Throws Locked at a locked key. A
   * retry with the same `versions` continues at that key instead of starting over, because there may never be a moment
   * at which all keys are unlocked.
   */
  watch(keys: readonly Buffer[], versions: Buffer[] = []): Result {
    try {
      while (versions.length < keys.length) {
        const key = keys[versions.length] as Buffer;
        versions.push(this.addWatch(key, this.#exists(key)));
      }
      return { status: 'ok', replies: versions };
    } catch (error) {
      if (error instanceof Locked) throw error;
      return this.aborted(error);
    } finally {
      this.#context.watches.dropOldest();
    }
  }

  /**
   * Watches the key and returns its version. The key may be locked, but then the lock holder's write counts as a
   * change.
   */
  addWatch(key: Buffer, exists = true): Buffer {
    return Buffer.from(this.#context.watches.add(binaryOf(key), this.#context.shard, exists));
  }

  /** Whether expiry or eviction may have work for `sweep`. Also trims the change log. */
  needsSweep(): boolean {
    if (this.history.state.segments.length > 0) this.history.trim(this.nowMs);
    if (this.#isStandby) return false;
    try {
      if (this.eviction.isNeeded(this.#context.caches[this.#context.database]) || this.#dueMs <= this.nowMs)
        return true;
      this.options.sweptUntilMs = this.nowMs + 1;
    } catch (error) {
      this.aborted(error);
    }
    return false;
  }

  /**
   * Removes some expired keys, and evicts some keys if the database exceeds its size limit. Returns true if work
   * remains.
   */
  sweep(): boolean {
    if (this.#isStandby) return false;
    try {
      if (!prepareCursor(this.#engine)) return true;
      this.#sweep();
      const { caches, database } = this.#context;
      return this.eviction.step(caches[database], this.held === undefined) || this.options.sweptUntilMs <= this.nowMs;
    } catch (error) {
      this.aborted(error);
      return false;
    }
  }

  /** Removes some expired keys. Returns true if no expired key is left, or if the keys cannot be read. */
  removeExpired(): boolean {
    if (this.#isStandby) return true;
    try {
      this.#sweep();
      return this.options.sweptUntilMs > this.nowMs;
    } catch (error) {
      this.aborted(error);
      return true;
    }
  }

  /**
   * Whether the database is a standby, which copies a source database. The keys of a standby expire or are evicted only
   * through the changes that come from its source.
   */
  get #isStandby(): boolean {
    return this.history.state.settings.role !== 'primary';
  }

  /** When the next key, field or logged change may expire; 0 if that cannot be read. */
  nextDueMs(): number {
    if (this.#isStandby) return this.history.dueMs;
    try {
      if (this.#dueMs <= this.nowMs + LOOK_AHEAD_MS) this.#findDue(Infinity);
      return Math.min(this.#dueMs, this.history.dueMs);
    } catch (error) {
      this.#onError(error);
      return 0;
    }
  }

  #findDue(untilMs: number): void {
    const [first] = this.#begin().keys.listAllDue(this.#dueMs, Math.min(untilMs, Number.MAX_SAFE_INTEGER));
    this.#dueMs = first?.[0] ?? untilMs;
  }

  #sweep(): void {
    const fromMs = this.#dueMs;
    const { nowMs } = this;
    if (fromMs > nowMs) return void (this.options.sweptUntilMs = nowMs + 1);
    this.options.sweptUntilMs = this.#transact((store) => sweep(store, { fromMs, most: KEYS_AT_ONCE }));
    // If no key has a deadline, the first search of a term looks ahead without limit, so that it can be the only one.
    // Each search opens a cursor, which makes the engine sort its memtable.
    const hasNoDeadlines = fromMs === 0 && this.#begin().keys.header.expiringCount === 0;
    this.#findDue(hasNoDeadlines ? Infinity : nowMs + LOOK_AHEAD_MS);
  }

  /**
   * Removes some of the expired data that a transaction waits for, and rethrows `waiting` so that the transaction is
   * retried. If the removal fails, returns an aborted result instead.
   */
  #expireSome(waiting: StillExpiring): Result {
    const { address } = waiting;
    try {
      if (address === undefined) this.#sweep();
      else this.#transact((store) => removeSomeExpired(store, address));
    } catch (error) {
      return this.aborted(error);
    }
    throw waiting;
  }

  hasSpaceFor(bytes: number): boolean {
    return COPIES_ON_DISK * (this.cache.pinnedBytes + this.cache.aheadBytes + bytes) < this.spareBytes;
  }

  hasChanged({ key, version }: Transaction['watched'][number], by?: 'locked'): boolean {
    this.#exists(key, by);
    return this.#context.watches.versionOf(binaryOf(key)) !== version;
  }

  /** Whether the key exists. If the key has expired, this method removes it, which counts as a change. */
  #exists(key: Buffer, by?: 'locked'): boolean {
    const store = by === 'locked' ? this.beginLocked(0) : this.#begin();
    store.access = 'read';
    const exists = store.keys.run(() => store.typeOf(key)) !== undefined;
    this.commit(store);
    return exists;
  }

  /** Returns a store that reads locked keys at `nowMs` instead of the shard's time. Never commit this store. */
  viewAt(nowMs: number): PagedStore {
    return new PagedStore(this.cache, { ...this.options, nowMs, sweptUntilMs: this.#dueMs, guard: undefined });
  }

  /** Creates a store for a transaction across shards, which already holds its locks and has chosen its time. */
  beginLocked(nowMs: number): PagedStore {
    this.adoptTime(nowMs);
    const store = this.#begin();
    store.guard = undefined;
    return store;
  }

  #begin(records: Records = this.cache): PagedStore {
    const store = new PagedStore(records, this.options);
    const isTracked = this.#context.invalidations().isWanted;
    store.cache = this.#context.caches[this.#context.database];
    if (!this.#context.watches.isEmpty || !this.waiters.isEmpty || isTracked || store.cache)
      store.keys.changed = new Set();
    if (isTracked || this.#context.events().isOn) store.keys.expiries = [];
    return store;
  }

  #transact<Value>(work: (store: PagedStore) => Value): Value {
    const store = this.#begin();
    const value = work(store);
    this.commit(store);
    return value;
  }

  /**
   * Adds the changes to the open batch, and returns whether there are any. A store that is never committed has no
   * effect.
   */
  commit(store: PagedStore, task?: Pick<Task, 'name'>, isAhead = false): boolean {
    store.keep();
    if (store.progress !== undefined) this.history.setProgress(store.progress);
    if (store.keys.changes.changes.size === 0) return store.progress !== undefined;
    if (store.log !== undefined && store.log.changes.length > 0) this.history.add(store.log.changes, store.nowMs);
    if (isAhead) this.cache.addAhead(store.keys.changes.changes, store.budget.keptBytes);
    else this.cache.add(store.keys.changes);
    if (store.keys.earliestDueMs !== undefined) {
      this.#dueMs = Math.min(this.#dueMs, store.keys.earliestDueMs);
      // A standby may store a deadline that has already passed, so move the sweep's position back to that deadline.
      this.options.sweptUntilMs = Math.min(this.options.sweptUntilMs, store.keys.earliestDueMs);
    }
    this.noteExpired(store.keys);
    const limited = this.#context.caches[this.#context.database];
    if (limited !== undefined) this.eviction.committed(limited, store.keys);
    this.#context.versions?.committed(store.keys);
    this.#signal(store);
    this.#notify(store, task);
    return true;
  }

  noteExpired({ expiredKeys, expiries }: KeyTable): void {
    this.expiredKeys += expiredKeys;
    if (expiries === undefined) return;
    for (const event of expiries)
      this.expiryMessages.push(...this.#context.events().messagesOf(this.#context.database, event));
  }

  #signal({ keys }: PagedStore): void {
    if (keys.changed === undefined) return;
    for (const address of keys.changed) {
      const [, key] = splitAddress(address);
      this.#context.watches.changed(key);
      this.waiters.wake(key);
    }
    if (!keys.isCleared) return;
    this.#context.watches.flushed(this.#context.shard);
    this.waiters.wakeAll();
  }

  /**
   * Sends invalidations to the clients that use CLIENT TRACKING. An invalidation may be sent before the commit, because
   * any read that a client makes in response waits for the commit.
   */
  #notify({ keys: { expiries, changed, isCleared } }: PagedStore, task: Pick<Task, 'name'> | undefined): void {
    if (expiries === undefined) return;
    const { database } = this.#context;
    const invalidations = this.#context.invalidations();
    if (!invalidations.isWanted) return;
    if (isCleared) return invalidations.invalidateAll();
    // The tag names the request that made the change. Omit it if a key has expired, because an expiry is not the
    // client's own change.
    const tag = expiries.length === 0 ? (task?.name ?? '') : '';
    for (const address of changed ?? []) invalidations.add({ database, key: splitAddress(address)[1], tag });
  }

  aborted(error: unknown): Result {
    this.#onError(error);
    return aborted(this.#context.commands.replyOfError(error), causeOfError(error));
  }
}

/**
 * Whether the error only interrupts a transaction, so that the transaction should be retried later or in another way.
 */
export function isInterruption(error: unknown): boolean {
  if (error === ELSEWHERE || error === TAKES_LONG || error === INDIVISIBLE || error === STILL_SORTING) return true;
  return [Locked, ColdRead, MemoryInUse, StillExpiring].some((kind) => error instanceof kind);
}

function addMessages(task: Task, messages: List<Command>, keepAlive: () => void): void {
  const all = task.messages instanceof PackedList ? task.messages : new PackedList(COMMAND);
  for (const message of messages) {
    if (all.push(message)) keepAlive();
    task.messageBytes += bytesOfAll(message, 8);
  }
  [task.messages, task.hasEffects] = [all, true];
}
