/**
 * An embedded ordered key-value store in one directory. This file is the public API: it checks arguments and wraps
 * callbacks in promises. The work is done in write-path.ts, read-path.ts and background.ts.
 *
 * A write is visible to every read as soon as the call returns. It has the requested durability once its promise is
 * fulfilled. If a write or sync of the log fails, the engine's state becomes `failed`. Reads then continue, and writes
 * fail with LSM_DURABILITY_LOST.
 */
import { Buffer } from 'node:buffer';
import { bytesOf, type Data, KEY_BYTES_MAX, keyBytesOf, withOwnBounds } from './arguments.ts';
import { Cursor, type RangeOptions, sequenceOf } from './reads/cursor.ts';
import { halfOpen, type KeyBounds } from './reads/key-range.ts';
import { type EngineDependencies, type EngineParts, openParts } from './engine-parts.ts';
import { makeCheckpoint } from './checkpoint.ts';
import { RangeCompaction } from './compaction/range-compaction.ts';
import type { LostRange } from './compaction/job.ts';
import type { TableWork } from './compaction/picking/work-picker.ts';
import type { EventHub } from './event-hub.ts';
import { loadExtensions } from './extensions.ts';
import { ingestTables } from './writes/ingestion.ts';
import { lostRanges, mend } from './checks/mending.ts';
import { GARBAGE_SHARE_MAX } from './blob/collector.ts';
import { IdleReclaimer } from './blob/idle-reclaimer.ts';
import { verifyAll, type VerifyOptions, type VerifyReport } from './checks/verification.ts';
import { featuresOf } from './version/features.ts';
import type { Version } from './version/version.ts';
import { engineStats, type EngineStats } from './engine-stats.ts';
import { isBytes } from './encoding/encoding.ts';
import { engineClosed, LsmError } from './errors.ts';
import type { Done } from './file-system/file-system.ts';
import { lastingPath, NodeFileSystem } from './file-system/node-file-system.ts';
import type { EngineStatus, FailureListener } from './health.ts';
import { errorCode } from './file-system/file-error.ts';
import { typed } from './file-system/io-error.ts';
import { memoryLimitBytes } from './runtime/node-cgroups.ts';
import { NodeRandom } from './runtime/node-random.ts';
import { nodeTimers } from './runtime/node-timers.ts';
import {
  checkCallOptions,
  checkDurability,
  checkOptionsType,
  checkPath,
  type Durability,
  type EngineOptions,
  resolveOptions,
} from './options.ts';
import { called, problemOf, releaseAll } from './promises.ts';
import type { RecoveryReport } from './recovery/recovery.ts';
import type { Snapshot } from './reads/snapshot.ts';
import type { TreeView } from './reads/tree.ts';
import { WorkerRunner } from './task-runner/worker-runner.ts';
import { WriteBatch } from './writes/write-batch.ts';
import { copyOf } from './encoding/copy-bytes.ts';
import { NOT_LOADED } from './reads/cold-read.ts';
import { prefetchOf } from './reads/prefetch.ts';
import type { IndependentReads } from './reads/overlapped-reads.ts';
import { PLAIN, ReadMode, TRY } from './reads/read-mode.ts';

export interface ReadOptions {
  /** The snapshot to read from. @default the newest state */
  readonly snapshot?: Snapshot | undefined;
}

/** Makes a read return strings instead of Buffers. */
export interface TextOptions {
  readonly encoding: 'utf8';
}

export interface WriteOptions {
  /** How durable the write must be before it completes. @default the engine's `durability` option */
  readonly durability?: Durability | undefined;
}

export interface IterateOptions extends RangeOptions {
  /** If false, the iteration returns an empty key for each entry. @default true */
  readonly keys?: boolean;
  /** If false, the iteration returns an empty value for each entry. @default true */
  readonly values?: boolean;
}

/** An iteration yields to the event loop after this many entries, or this many bytes of values. */
const ENTRIES_PER_TURN = 1000;
const BYTES_PER_TURN = 1024 * 1024;
const EMPTY = Buffer.alloc(0);

/** Returns the private components of an engine. It exists for the internal functions in transfer/. */
export let partsOf: (engine: Engine) => EngineParts;

export class Engine implements AsyncDisposable {
  static {
    partsOf = (engine) => engine.#parts;
  }

  /** The engine's components. They are replaced at most once: when the disk was full at open and later has space. */
  #parts: EngineParts;
  /** Set if the engine created its own task runner, which it must then close. */
  readonly #ownTasks: WorkerRunner | undefined;
  readonly #cursors = new Set<Cursor>();
  readonly #batch = new WriteBatch();
  readonly #reclaimer: IdleReclaimer;
  #closing: Promise<void> | undefined;

  private constructor(parts: EngineParts, ownTasks: WorkerRunner | undefined) {
    this.#parts = parts;
    this.#ownTasks = ownTasks;
    this.#reclaimer = new IdleReclaimer({
      parts: () => this.#parts,
      flush: () => this.flush(),
      compactRange: (range) => this.compactRange(range),
    });
    parts.resumption?.start((whole) => void (this.#parts = whole));
    parts.lock.watch?.(() => this.checkDirectory());
  }

  /**
   * Opens and recovers the directory, and creates it if it is missing, unless `createIfMissing` is false.
   * On a full disk, the engine's state is `full`: it serves reads, and accepts writes once there is space. A new
   * directory is refused on a full disk.
   * Rejects with LSM_OPTIONS, LSM_LOCKED, LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT, LSM_IO, LSM_NO_SPACE.
   */
  static async open(
    path: string,
    options: EngineOptions = {},
    dependencies: Partial<EngineDependencies> = {},
  ): Promise<Engine> {
    checkPath(path);
    if (options?.extensionModules !== undefined) await loadExtensions(options.extensionModules);
    const resolved = resolveOptions(options, dependencies.memoryLimitBytes ?? memoryLimitBytes());
    const ownTasks = dependencies.tasks === undefined ? new WorkerRunner() : undefined;
    const timers = dependencies.timers ?? nodeTimers;
    const all: EngineDependencies = {
      fileSystem: dependencies.fileSystem ?? new NodeFileSystem(),
      timers,
      random: dependencies.random ?? new NodeRandom(),
      tasks: dependencies.tasks ?? (ownTasks as WorkerRunner),
      log: dependencies.log,
      caches: dependencies.caches,
    };
    try {
      const parts = await openParts(lastingPath(path, all.fileSystem), resolved, all, featuresOf(options));
      const engine = new Engine(parts, ownTasks);
      engine.events.subscribe((event) => event.type === 'flush' && engine.#lookForLeaks());
      return engine;
    } catch (error) {
      await ownTasks?.close();
      throw typed(error, 'open', path);
    }
  }

  /** The report of the recovery that ran when the engine last opened its directory. */
  get recovery(): RecoveryReport {
    return this.#parts.recovery;
  }

  get state(): EngineStatus {
    return this.#parts.health.status;
  }

  /**
   * Registers a listener that is called once, with LSM_DURABILITY_LOST, when the engine fails. If the engine has
   * already failed, the listener is called at once.
   */
  onFailure(listener: FailureListener): void {
    this.#parts.health.onFailure(listener);
  }

  /**
   * Calls `done` when `getSync` of these keys is unlikely to wait for the disk. If nothing has to be loaded, `done` runs
   * before this call returns. For a range, loads the first blocks that a cursor would read. Read errors are left for the
   * later reads to report. With `values: false`, skips each value whose head is stored in the tables (`blobHeadBytes`).
   * `done` must not throw.
   */
  prefetch(
    keys: readonly (Data | { readonly gte: Data; readonly lt: Data })[],
    done: () => void,
    options?: { readonly values?: boolean },
  ): void {
    if (!Array.isArray(keys)) throw new TypeError('keys must be a list');
    if (typeof done !== 'function') throw new TypeError('done must be a function');
    const wanted = keys.map((key) =>
      key instanceof Object && 'gte' in key ? { gte: keyBytesOf(key.gte), lt: keyBytesOf(key.lt) } : keyBytesOf(key),
    );
    this.#parts.overlapped.run(prefetchOf(this.#parts, wanted, options?.values ?? true, () => done()));
  }

  /**
   * Returns the value of `key` at the time of the call, or `undefined` if the key is absent. The event loop goes on while
   * the disk is read. Rejects with LSM_CLOSED, LSM_IO, LSM_CORRUPTION.
   */
  get(key: Data, options: ReadOptions & TextOptions): Promise<string | undefined>;
  get(key: Data, options?: ReadOptions): Promise<Buffer | undefined>;
  async get(key: Data, options?: ReadOptions): Promise<Buffer | string | undefined> {
    const value = this.#parts.overlapped.tryOne(() => this.#read(keyBytesOf(key), options, TRY));
    // Use `then`, because an `await` in this function would also slow down the reads that need no disk access.
    return value === NOT_LOADED ? this.#getEach([key], options, true).then(([loaded]) => loaded) : value;
  }

  /** Like `get`, but synchronous. Reads the disk if it must. */
  getSync(key: Data, options: ReadOptions & TextOptions): string | undefined;
  getSync(key: Data, options?: ReadOptions): Buffer | undefined;
  getSync(key: Data, options?: ReadOptions): Buffer | string | undefined {
    const userKey = keyBytesOf(key);
    if (options !== undefined && !(options instanceof ReadMode)) return this.#read(userKey, options, PLAIN);
    const { health, reads, tree } = this.#parts;
    health.assertReadable();
    // Only `readHead` asks for the head of a large value, and it declares its own return type.
    return reads.get(userKey, tree.lastSequence, undefined, options) as Buffer | undefined;
  }

  #read(userKey: Buffer, options: ReadOptions | undefined, mode: ReadMode): Buffer | string | undefined {
    const { health, reads } = this.#parts;
    checkCallOptions('read', options);
    health.assertReadable();
    const value = reads.get(userKey, sequenceOf(options?.snapshot, this.#parts), undefined, mode) as Buffer | undefined;
    return options !== undefined && wantsText(options) && value !== NOT_LOADED ? value?.toString() : value;
  }

  /** Whether `key` has a value. Cheaper than `get`: nothing is copied. Rejects as `get`. */
  async has(key: Data, options?: ReadOptions): Promise<boolean> {
    const { reads } = this.#parts;
    const [isThere] = await this.#readEach([key], options, (own, sequence, view) => reads.has(own, sequence, view));
    return isThere === true;
  }

  /** Returns the values of `keys` in order, all from the same state. Rejects like `get`, without a partial result. */
  getMany(keys: readonly Data[], options: ReadOptions & TextOptions): Promise<(string | undefined)[]>;
  getMany(keys: readonly Data[], options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  async getMany(keys: readonly Data[], options?: ReadOptions): Promise<(Buffer | string | undefined)[]> {
    if (!Array.isArray(keys)) throw new TypeError('keys must be a list');
    using own = options?.snapshot === undefined && keys.length > ENTRIES_PER_TURN ? this.snapshot() : undefined;
    const read = own === undefined ? options : { ...options, snapshot: own };
    const values: (Buffer | string | undefined)[] = [];
    for (let at = 0, count = keys.length; at < Math.min(count, keys.length); at = values.length) {
      values.push(...(await this.#getEach(keys.slice(at, at + ENTRIES_PER_TURN), read)));
      if (values.length % ENTRIES_PER_TURN === 0) await this.#turn();
    }
    return values;
  }

  #getEach(
    keys: readonly Data[],
    options: ReadOptions | undefined,
    isTried = false,
  ): Promise<(Buffer | string | undefined)[]> {
    const { reads } = this.#parts;
    const isText = wantsText(options ?? null);
    const read = (key: Buffer, sequence: number, view: TreeView | undefined): Buffer | string | undefined => {
      const value = reads.get(key, sequence, view, TRY) as Buffer | undefined;
      return isText && value !== NOT_LOADED ? value?.toString() : value;
    };
    return this.#readEach(keys, options, read, isTried);
  }

  /**
   * Reads the keys from one state, with overlapping waits for the disk. During a wait, the caller may change its key
   * buffers, release its snapshot or close the engine.
   */
  #readEach<T>(
    keys: readonly Data[],
    options: ReadOptions | undefined,
    read: (key: Buffer, sequence: number, view: TreeView | undefined) => T,
    isTried = false,
  ): Promise<T[]> {
    const { health, tree, overlapped } = this.#parts;
    let userKeys = Array.from(keys, keyBytesOf);
    checkCallOptions('read', options);
    health.assertReadable();
    const sequence = sequenceOf(options?.snapshot, this.#parts);
    const results = new Array<T>(userKeys.length);
    const { promise, resolve, reject } = Promise.withResolvers<T[]>();
    let view: TreeView | undefined;
    const reads: IndependentReads = {
      count: userKeys.length,
      read: (index) => (results[index] = read(userKeys[index] as Buffer, sequence, view)) !== NOT_LOADED,
      done: (error) => {
        if (view !== undefined) tree.release(view);
        if (error === undefined) resolve(results);
        else reject(error);
      },
    };
    if (!overlapped.run(reads, isTried)) [view, userKeys] = [tree.view(sequence), userKeys.map(copyOf)];
    return promise;
  }

  /**
   * Like `getSync`, but passes the value or the error to `done`. Currently, `done` always runs before the call returns.
   */
  lookup(key: Data, done: (error: Error | undefined, value: Buffer | undefined) => void): void {
    let value: Buffer | undefined;
    try {
      value = this.getSync(key);
    } catch (error) {
      done(error as Error, undefined);
      return;
    }
    done(undefined, value);
  }

  /**
   * Sets `key`. Rejects with LSM_DURABILITY_LOST, LSM_CLOSED or LSM_NO_SPACE. Rejects with LSM_COMPACTION if memory is
   * full and no flush succeeds. Rejects with LSM_IO if the process cannot open more files. In that case nothing was
   * written, and the engine accepts later writes.
   */
  put(key: Data, value: Data, options?: WriteOptions): Promise<void> {
    return this.#write(() => this.#batch.clear().put(key, value), options);
  }

  delete(key: Data, options?: WriteOptions): Promise<void> {
    return this.#write(() => this.#batch.clear().delete(key), options);
  }

  /**
   * Removes all keys from `gte` up to but not including `lt`, in one write. The cost of the write, and its cost for
   * later reads, do not grow with the number of keys.
   *
   * An object selects the keys as it does for `iterate`, and may leave either end open: `{ prefix: 'a/' }`,
   * `{ gte: 'm' }`, or `{}` for all keys.
   */
  deleteRange(gte: Data, lt: Data, options?: WriteOptions): Promise<void>;
  deleteRange(range: KeyBounds, options?: WriteOptions): Promise<void>;
  deleteRange(first: Data | KeyBounds, second?: Data | WriteOptions, options?: WriteOptions): Promise<void> {
    if ([first, second].some((each) => typeof each === 'string' || isBytes(each)))
      return this.#write(() => this.#batch.clear().deleteRange(first as Data, second as Data), options);
    return this.#write(() => this.#deletionOf(first as KeyBounds), second as WriteOptions | undefined);
  }

  /** A stored range delete has an end, so an open range ends at the last key that exists now. */
  #deletionOf(range: KeyBounds): WriteBatch {
    if (range?.constructor !== Object) throw new TypeError('deleteRange needs two keys, or an object with bounds');
    checkCallOptions('bounds', range);
    // An unset variable must not widen the range to all keys.
    for (const [name, bound] of Object.entries(range)) bytesOf(bound as Data, name);
    const { gte = EMPTY, lt } = halfOpen(range);
    const batch = this.#batch.clear();
    if (lt !== undefined) return gte.compare(lt) < 0 ? batch.deleteRange(gte, lt) : batch;
    if (this.#parts.patientWrites.waiting > 0) {
      // A cursor does not see a write that is held back, which may have any key.
      const largest = Buffer.alloc(KEY_BYTES_MAX, 0xff);
      return batch.deleteRange(gte, largest).delete(largest);
    }
    using cursor = this.cursor({ gte, reverse: true, fillCache: false });
    return cursor.next() ? batch.deleteRange(gte, cursor.key).delete(cursor.key) : batch;
  }

  /**
   * Writes `operand` for the merge operator to combine with the value of `key`. Rejects with LSM_OPTIONS if the engine
   * has no merge operator.
   */
  merge(key: Data, operand: Data, options?: WriteOptions): Promise<void> {
    return this.#write(() => this.#batch.clear().merge(key, operand), options);
  }

  /** Applies the batch atomically. The caller may change the batch as soon as the call returns. */
  write(batch: WriteBatch, options?: WriteOptions): Promise<void> {
    return this.#write(() => batch, options);
  }

  /**
   * Like `write`, but with a callback. `done` runs once and must not throw. It receives no error on success, LSM_CLOSED
   * or LSM_BUSY if certainly nothing was written, LSM_IO as for `put`, or LSM_DURABILITY_LOST. With durability
   * `memory`, `done` may run before this call returns. `WriteBatch.waitForRoom` makes the write wait instead of failing
   * with LSM_BUSY.
   */
  commit(batch: WriteBatch, durability: Durability, done: Done): void {
    this.#checkBatch(batch);
    checkDurability(durability);
    if (typeof done !== 'function') throw new TypeError('done must be a function');
    this.#parts.patientWrites.commit(batch, durability, done);
  }

  /**
   * Iterates over the entries in key order, as they were when the first entry was requested. Reads synchronously, and
   * yields to the event loop at intervals.
   */
  iterate(options: IterateOptions & TextOptions): AsyncIterable<[string, string]>;
  iterate(options?: IterateOptions): AsyncIterable<[Buffer, Buffer]>;
  iterate(options: IterateOptions = {}): AsyncIterable<[Buffer, Buffer] | [string, string]> {
    checkOptionsType('iterate', options);
    return this.#entries(withOwnBounds(options));
  }

  async *#entries(options: IterateOptions): AsyncIterable<[Buffer, Buffer] | [string, string]> {
    const { keys = true, values = true } = options;
    const isText = wantsText(options);
    using cursor = this.#cursor('iterate', options);
    let entries = 0;
    let bytes = 0;
    for (let found = cursor.step(); found !== false; found = cursor.step()) {
      if (found) {
        const value = values ? cursor.value : EMPTY;
        entries++;
        bytes += value.length;
        const key = keys ? cursor.key : EMPTY;
        yield isText ? [key.toString(), value.toString()] : [key, value];
      }
      if (found && entries < ENTRIES_PER_TURN && bytes < BYTES_PER_TURN) continue;
      // Yield to the event loop. Awaiting only promises would starve timers and sockets.
      await this.#turn();
      entries = 0;
      bytes = 0;
    }
  }

  /** Returns a synchronous cursor, which the caller must close. Throws LSM_CLOSED. */
  cursor(options: RangeOptions = {}): Cursor {
    return this.#cursor('range', options);
  }

  #cursor(call: 'range' | 'iterate', options: RangeOptions): Cursor {
    checkCallOptions(call, options);
    const { health, reads, tree, snapshots, dependencies } = this.#parts;
    health.assertReadable();
    const onClosed = (closed: Cursor) => this.#cursors.delete(closed);
    const openedAtMs = dependencies.timers.monotonicMs();
    const cursor = new Cursor(options, { health, reads, tree, snapshots, onClosed, openedAtMs });
    this.#cursors.add(cursor);
    return cursor;
  }

  /** Returns a snapshot, which keeps the current state readable until the snapshot is released. */
  snapshot(): Snapshot {
    const { health, snapshots, tree, dependencies } = this.#parts;
    health.assertReadable();
    return snapshots.take(tree.lastSequence, dependencies.timers.monotonicMs());
  }

  /** Writes what is in memory to tables. Rejects with LSM_COMPACTION, LSM_DURABILITY_LOST, LSM_CLOSED. */
  async flush(): Promise<void> {
    const { health, writes, background } = this.#parts;
    if (health.refusal !== undefined) throw health.refusal;
    const problem = writes.seal();
    if (problem !== undefined) throw problem;
    await called((done) => background.whenFlushed(done));
  }

  /** Waits until no flush or compaction is left to do. Rejects with LSM_COMPACTION if those jobs keep failing. */
  async settled(): Promise<void> {
    const { health, background } = this.#parts;
    if (health.refusal !== undefined) throw health.refusal;
    await called((done) => background.whenSettled(done));
  }

  /**
   * Flushes, and then compacts all tables in the range down to the deepest level that holds any of its keys.
   * Afterwards, deletes and the values that they hide are gone unless a snapshot needs them, and the compaction filter
   * has seen the range. If two keys are given, they are `gte` and `lt`, as in `deleteRange`. Entire tables are
   * compacted, so keys near the range may be rewritten too. A blob file is rewritten if a fifth of it is garbage.
   * Without a range, it is rewritten if it holds any garbage.
   */
  compactRange(gte: Data | undefined, lt: Data | undefined): Promise<void>;
  compactRange(range?: KeyBounds): Promise<void>;
  async compactRange(first?: Data | RangeOptions, second?: Data): Promise<void> {
    const hasKeys = typeof first === 'string' || isBytes(first) || second !== undefined;
    const range: RangeOptions = hasKeys ? { gte: first as Data | undefined, lt: second } : (first ?? {});
    checkCallOptions('range', range);
    const limits = halfOpen(range);
    await this.flush();
    const { background, versions, options } = this.#parts;
    const rewritesAll = options.compactionFilterName !== '';
    const bytesMax = (): number => background.compactionBytesMax();
    const context = { options, rewritesAll, quarantine: background.damaged, bytesMax };
    const compaction = new RangeCompaction(versions.current, limits, context);
    const pick = (version: Version): TableWork | undefined => {
      const plan = compaction.pick(version);
      return plan && { type: 'compact', plan, installed: () => compaction.installed() };
    };
    await called((done) => background.ask({ pick, done }));
    const isAll = limits.gte === undefined && limits.lt === undefined;
    await background.collect({ fileShare: isAll ? 0 : GARBAGE_SHARE_MAX, totalShare: 0 });
  }

  /** Bytes that files use for the keys from `gte` up to `lt`; what is only in memory is not counted. */
  approximateSize(gte: Data, lt: Data): number {
    const [from, to] = [bytesOf(gte, 'gte'), bytesOf(lt, 'lt')];
    this.#parts.health.assertReadable();
    return from.compare(to) >= 0 ? 0 : this.#parts.reads.approximateSize(from, to);
  }

  /**
   * Copies the current state into `directory`, which can then be opened as a separate engine. The directory must be
   * missing or empty, and on the same file system. Tables are linked, not copied. Rejects with LSM_OPTIONS, LSM_IO,
   * LSM_NO_SPACE.
   */
  async checkpoint(directory: string): Promise<void> {
    checkPath(directory);
    const target = lastingPath(directory, this.#parts.dependencies.fileSystem);
    await this.flush();
    const { versions, tree, dependencies } = this.#parts;
    const { state } = versions;
    versions.retain(state.version);
    try {
      const source = { fileSystem: dependencies.fileSystem, directory: this.#parts.directory, state };
      const turn = () => this.#turn();
      await makeCheckpoint({ ...source, lastSequence: tree.lastSequence, turn }, target);
    } finally {
      versions.release(state.version);
    }
  }

  /**
   * Atomically adds tables that `TableBuilder` wrote. First reads each table completely, a piece at a time. The tables'
   * entries count as newer than any write made during that reading. The files are hard-linked, so they must be on the
   * same file system, and the caller may remove them afterwards. Rejects with LSM_OPTIONS if the tables overlap or were
   * not written by `TableBuilder`. Also rejects with LSM_CORRUPTION, LSM_IO, LSM_CLOSED.
   */
  async ingest(paths: readonly string[]): Promise<void> {
    const { health } = this.#parts;
    if (health.refusal !== undefined) throw health.refusal;
    await ingestTables(this.#parts, paths);
  }

  /** Reads everything on the disk and reports corruption. A corrupt table is excluded from compactions. */
  async verify(options: VerifyOptions = {}): Promise<VerifyReport> {
    checkCallOptions('verify', options);
    this.#parts.health.assertReadable();
    await this.#parts.resumption?.idle();
    return verifyAll(() => this.#parts, options);
  }

  /**
   * Reports an error that a read has thrown. A corrupt table is excluded from compactions, and a `corruption` event is
   * sent. A table that the file system has failed to read is read again after ten seconds. Data that is still
   * unreadable then counts as corrupt. Any other error is ignored.
   */
  report(error: unknown): void {
    if (this.#parts.health.refusal === undefined) this.#parts.background.quarantine(error);
  }

  /**
   * Rewrites corrupt tables and blob files without their unreadable parts. Use it if the lost data can be fetched from
   * elsewhere. Before an old table is removed, `lost` is called with the affected ranges of user keys. It must record
   * them before its promise is fulfilled, because older values and deleted keys may reappear in these ranges. If `lost`
   * writes to this engine, it should use the reserve.
   * Rejects with LSM_COMPACTION, LSM_CLOSED. A table whose losses could not be recorded stays unchanged.
   */
  async mend(lost: (ranges: readonly LostRange[]) => Promise<void>): Promise<void> {
    if (typeof lost !== 'function')
      throw new TypeError('mend needs a function, which gets the ranges of the lost keys');
    const { health } = this.#parts;
    if (health.refusal !== undefined) throw health.refusal;
    const note = async (ranges: readonly LostRange[]): Promise<void> => lost(ranges);
    await mend(this.#parts, (ranges, done) => void note(ranges).then(() => done(), done));
  }

  /**
   * Returns the ranges of user keys that cannot be read from the tables that are known to be corrupt. The tables stay
   * unchanged. Use it if there is no other copy of the data.
   */
  async lostRanges(): Promise<readonly LostRange[]> {
    this.#parts.health.assertReadable();
    return lostRanges(this.#parts);
  }

  /**
   * Checks that the directory still exists and belongs to this process. If not, the engine rejects further writes with
   * LSM_DURABILITY_LOST, because they would be lost when it closes its files. The check reads one small file, which
   * takes microseconds.
   */
  checkDirectory(): void {
    const { health, lock } = this.#parts;
    if (health.refusal !== undefined) return;
    try {
      lock.check();
    } catch (error) {
      // Fail the engine only on EBUSY, which means that the lock is lost. Another read error may be temporary, and does
      // not mean that the disk was replaced.
      if (errorCode(error) === 'EBUSY')
        health.fail(error, `${this.#parts.directory} was removed, or another process has it`);
    }
  }

  /** Events of the background work, sent as they happen. */
  get events(): Pick<EventHub, 'subscribe'> {
    return this.#parts.events;
  }

  stats(): EngineStats {
    return engineStats(this.#parts, this.#cursors.size);
  }

  /**
   * Rejects further calls, waits for the running job, marks the log as closed, and releases the directory. All earlier
   * commits are durable when the promise is fulfilled. It is safe to close twice. Rejects with LSM_DURABILITY_LOST if
   * the last sync fails, but still releases all resources.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Closes the engine at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    const { health, resumption } = this.#parts;
    const hadFailed = health.failure !== undefined;
    const wasFull = health.status === 'full';
    this.#parts.patientWrites.refuse(engineClosed());
    health.close();
    this.#reclaimer.stop();
    this.#parts.overlapped.finishAll();
    if (resumption !== undefined) await resumption.stop();
    const { background, logs, stall, versions, tables, lock, remover } = this.#parts;
    this.#parts.space.close();
    this.#parts.leaks.atClose(this.#cursors.size, this.#parts.snapshots.size);
    for (const cursor of [...this.#cursors]) cursor.close();
    await called((done) => background.stop(done)).catch(() => undefined);
    // Mark the log as cleanly closed, unless the engine has failed or the disk was full. On a full disk the caller
    // could not record the tail doubt, so the next open must report it again.
    if (!hadFailed && !wasFull) await called((done) => logs.finish(done)).catch(() => undefined);
    // Record the end of the last log in the MANIFEST, because no later log records it. The next open can then
    // distinguish corruption in that log from a write that a crash has cut short.
    const untold =
      health.failure === undefined ? await problemOf(() => called((done) => this.#tellLogs(done))) : undefined;
    stall.release();
    const problems = await releaseAll([
      () => logs.close(),
      () => versions.close(),
      () => tables.close(),
      () => this.#ownTasks?.close(),
      () => called((done) => remover.whenIdle(done)),
      () => lock.release(),
    ]);
    const problem = hadFailed ? problems[0] : (health.failure ?? untold ?? problems[0]);
    if (problem !== undefined) throw typed(problem, 'close', 'the engine');
  }

  #tellLogs(done: Done): void {
    const { versions, logs, tree, options, background } = this.#parts;
    if (options.readOnly) {
      done();
      return;
    }
    const live = logs.liveLogs(tree.sealed.at(-1)?.logNumber ?? tree.activeLogNumber);
    versions.apply({ ...background.damaged.unrecorded(versions.current), logs: live }, done);
  }

  /**
   * Writes the batch that `fill` returns. Errors from `fill` and invalid arguments reject the promise, like all other
   * errors, instead of being thrown.
   */
  #write(fill: () => WriteBatch, options: WriteOptions | undefined): Promise<void> {
    return called((done) => {
      const batch = fill();
      this.#checkBatch(batch);
      checkCallOptions('write', options);
      const durability = options?.durability ?? this.#parts.options.durability;
      checkDurability(durability);
      this.#parts.patientWrites.write(batch, durability, done);
    });
  }

  #checkBatch(batch: WriteBatch): void {
    if (!(batch instanceof WriteBatch)) throw new TypeError('batch must be a WriteBatch');
    if (!batch.hasMerges || this.#parts.options.mergeOperatorName !== '') return;
    throw new LsmError('LSM_OPTIONS', 'merge needs the option mergeOperatorName');
  }

  #lookForLeaks(): void {
    const { leaks, snapshots, dependencies } = this.#parts;
    const nowMs = dependencies.timers.monotonicMs();
    leaks.look('snapshot', snapshots.openedAtMs, nowMs);
    leaks.look(
      'cursor',
      [...this.#cursors].map((cursor) => [cursor, cursor.openedAtMs] as const),
      nowMs,
    );
  }

  #turn(): Promise<void> {
    return new Promise((resolve) => this.#parts.dependencies.timers.defer(resolve));
  }
}

/** Returns whether the options ask for strings instead of Buffers. Throws LSM_OPTIONS for an unknown encoding. */
function wantsText(options: object | null): boolean {
  const encoding = (options as Partial<TextOptions> | null)?.encoding;
  if (encoding === undefined || encoding === 'utf8') return encoding !== undefined;
  throw new LsmError('LSM_OPTIONS', `option encoding must be utf8, or absent for Buffers; found ${String(encoding)}`);
}
