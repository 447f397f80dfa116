/**
 * The abstract-level classes over the engine. abstract-level checks arguments, encodes, defers calls while the database
 * opens, and closes iterators and snapshots. It then calls the methods whose names begin with an underscore.
 *
 * Each of them calls the engine before its first `await`, so operations take effect in the order of the calls.
 */
import { type Cursor, Engine, KEY_BYTES_MAX, type Snapshot, WriteBatch } from '@kvd/lsm';
import {
  type AbstractBatchOperation,
  type AbstractBatchOptions,
  AbstractChainedBatch,
  type AbstractChainedBatchWriteOptions,
  type AbstractDatabaseOptions,
  type AbstractDelOptions,
  type AbstractGetOptions,
  AbstractIterator,
  type AbstractIteratorOptions,
  AbstractLevel,
  type AbstractOpenOptions,
  type AbstractPutOptions,
  type AbstractSeekOptions,
  AbstractSnapshot,
  type Transcoder,
} from 'abstract-level';
import { checkDirectory, type DirectoryOptions } from './directory.ts';
import { LevelError, rethrow } from './level-error.ts';
import { engineOptionsOf, type OpenOptions, type WriteOptions, writeOptionsOf } from './options.ts';
import { RangeReader } from './range-reader.ts';
import {
  type Bounds,
  type Encoded,
  type Format,
  storedKey,
  type StoredRange,
  storedRange,
  storedValue,
  userKey,
  userValue,
} from './stored-keys.ts';
import { TimeSlice } from './time-slice.ts';

interface ReadOptions {
  readonly valueEncoding: Format;
  readonly snapshot?: AbstractSnapshot | null | undefined;
}

interface RangeOptions extends Bounds, Pick<ReadOptions, 'snapshot'> {
  readonly reverse: boolean;
  /** -1 is no limit. */
  readonly limit: number;
  readonly signal?: AbortSignal | undefined;
}

interface IteratorOptions extends RangeOptions, ReadOptions, ClassicIteratorOptions {
  readonly keyEncoding: Format;
  readonly keys: boolean;
  readonly values: boolean;
}

interface ClassicReadOptions {
  /** Ignored. */
  readonly fillCache?: boolean | undefined;
}

interface ClassicIteratorOptions extends ClassicReadOptions {
  /** `nextv` returns early once its entries exceed this size. Without it, only the count limits them. */
  readonly highWaterMarkBytes?: number | undefined;
}

type Entry = [key: Encoded | undefined, value: Encoded | undefined];
type Operation = { type: 'put'; key: Encoded; value: Encoded } | { type: 'del'; key: Encoded };

const MANIFEST = {
  encodings: { buffer: true, utf8: true, view: true },
  permanence: true,
  seek: true,
  has: true,
  getSync: true,
  implicitSnapshots: true,
  explicitSnapshots: true,
  createIfMissing: true,
  errorIfExists: true,
  signals: { iterators: true },
  additionalMethods: { approximateSize: true, compactRange: true },
};

/** The size of the batches in which `clear` deletes single keys. */
const CLEAR_BATCH_KEYS = 1000;

/** Adds the options of classic-level to the types of inherited methods. */
export interface LsmLevel<KDefault = string, VDefault = string> {
  open(options?: AbstractOpenOptions & OpenOptions): Promise<void>;
  get(key: KDefault): Promise<VDefault | undefined>;
  get<K = KDefault, V = VDefault>(
    key: K,
    options: AbstractGetOptions<K, V> & ClassicReadOptions,
  ): Promise<V | undefined>;
  put(key: KDefault, value: VDefault): Promise<void>;
  put<K = KDefault, V = VDefault>(key: K, value: V, options: AbstractPutOptions<K, V> & WriteOptions): Promise<void>;
  del(key: KDefault): Promise<void>;
  del<K = KDefault>(key: K, options: AbstractDelOptions<K> & WriteOptions): Promise<void>;
  batch(operations: AbstractBatchOperation<this, KDefault, VDefault>[]): Promise<void>;
  batch<K = KDefault, V = VDefault>(
    operations: AbstractBatchOperation<this, K, V>[],
    options: AbstractBatchOptions<K, V> & WriteOptions,
  ): Promise<void>;
  batch(): AbstractChainedBatch<this, KDefault, VDefault> & {
    write(options: AbstractChainedBatchWriteOptions & WriteOptions): Promise<void>;
  };
  iterator(): AbstractIterator<this, KDefault, VDefault>;
  iterator<K = KDefault, V = VDefault>(
    options: AbstractIteratorOptions<K, V> & ClassicIteratorOptions,
  ): AbstractIterator<this, K, V>;
}

/** An abstract-level database in the directory `location`. It opens by itself, as all abstract-level databases do. */
// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: AbstractLevel implements every method of the interface.
export class LsmLevel<KDefault = string, VDefault = string> extends AbstractLevel<Encoded, KDefault, VDefault> {
  readonly #location: string;
  readonly #slice = new TimeSlice();
  readonly #batch = new WriteBatch();
  /** Operations that use the engine in several steps. `close` waits for them. */
  readonly #running = new Set<Promise<unknown>>();
  /** Set by `_open`, which abstract-level calls before any operation. */
  #engine!: Engine;

  constructor(location: string, options?: AbstractDatabaseOptions<KDefault, VDefault> & OpenOptions) {
    if (typeof location !== 'string' || location === '') throw new TypeError('location must be a non-empty string');
    super(MANIFEST, options);
    this.#location = location;
  }

  get location(): string {
    return this.#location;
  }

  /** Bytes on disk for the keys from `start` up to `end`. Recent writes that are not yet in tables do not count. */
  async approximateSize<K = KDefault>(start: K, end: K, options?: AbstractSeekOptions<K>): Promise<number> {
    if (this.status === 'opening') return this.deferAsync(() => this.approximateSize(start, end, options));
    const [gte, lt] = this.#encodeBounds([start, end], options);
    const range = storedRange({ gte, lt });
    try {
      return this.#engine.approximateSize(range.gte, range.lt);
    } catch (error) {
      rethrow(error);
    }
  }

  /** Compacts the keys from `start` to `end`, both included, which frees the space of deleted and replaced values. */
  async compactRange<K = KDefault>(start: K, end: K, options?: AbstractSeekOptions<K>): Promise<void> {
    if (this.status === 'opening') return this.deferAsync(() => this.compactRange(start, end, options));
    const [gte, lte] = this.#encodeBounds([start, end], options);
    await this.#finishBeforeClose(this.#engine.compactRange(storedRange({ gte, lte })));
  }

  protected async _open(options: OpenOptions & DirectoryOptions): Promise<void> {
    try {
      checkDirectory(this.#location, options);
      this.#engine = await Engine.open(this.#location, engineOptionsOf(options));
    } catch (error) {
      rethrow(error);
    }
  }

  protected async _close(): Promise<void> {
    await Promise.allSettled(this.#running);
    // A close that fails still releases the engine, but abstract-level stays open until another close succeeds.
    if (this.#engine.state !== 'closed') await this.#engine.close().catch(rethrow);
  }

  protected _getSync(key: Encoded, options: ReadOptions): Encoded | undefined {
    try {
      return userValue(this.#engine.getSync(storedKey(key), { snapshot: snapshotOf(options) }), options.valueEncoding);
    } catch (error) {
      rethrow(error);
    }
  }

  protected async _get(key: Encoded, options: ReadOptions): Promise<Encoded | undefined> {
    const reading = this.#engine.get(storedKey(key), { snapshot: snapshotOf(options) });
    return userValue(await this.#finish(reading), options.valueEncoding);
  }

  protected async _getMany(keys: readonly Encoded[], options: ReadOptions): Promise<(Encoded | undefined)[]> {
    const reading = this.#engine.getMany(keys.map(storedKey), { snapshot: snapshotOf(options) });
    return (await this.#finishBeforeClose(reading)).map((value) => userValue(value, options.valueEncoding));
  }

  protected async _has(key: Encoded, options: ReadOptions): Promise<boolean> {
    return this.#finish(this.#engine.has(storedKey(key), { snapshot: snapshotOf(options) }));
  }

  protected async _hasMany(keys: readonly Encoded[], options: ReadOptions): Promise<boolean[]> {
    const snapshot = snapshotOf(options);
    // abstract-level gives up its own reference as soon as this method returns its promise.
    options.snapshot?.ref();
    try {
      return await this.#finishBeforeClose(this.#hasEach(keys.map(storedKey), snapshot));
    } finally {
      options.snapshot?.unref();
    }
  }

  protected _put(key: Encoded, value: Encoded, options: WriteOptions): Promise<void> {
    return this.#finish(this.#engine.put(storedKey(key), storedValue(value), writeOptionsOf(options)));
  }

  protected _del(key: Encoded, options: WriteOptions): Promise<void> {
    return this.#finish(this.#engine.delete(storedKey(key), writeOptionsOf(options)));
  }

  protected _batch(operations: readonly Operation[], options: WriteOptions): Promise<void> {
    const batch = this.#batch.clear();
    for (const operation of operations) {
      if (operation.type === 'put') batch.put(storedKey(operation.key), storedValue(operation.value));
      else batch.delete(storedKey(operation.key));
    }
    const writing = this.#write(batch, options);
    batch.clear();
    return writing;
  }

  protected _chainedBatch(): AbstractChainedBatch<this, KDefault, VDefault> {
    return new LsmChainedBatch(this, (batch, options) => this.#write(batch, options));
  }

  protected _clear(options: RangeOptions & WriteOptions): Promise<void> {
    const range = storedRange(options);
    // A range delete cannot count keys or spare those written after a snapshot, and its bounds must be valid keys.
    const isWholeRange = options.limit === -1 && snapshotOf(options) === undefined;
    if (isWholeRange && Math.max(range.gte.length, range.lt.length) <= KEY_BYTES_MAX)
      return this.#finish(this.#engine.deleteRange(range.gte, range.lt, writeOptionsOf(options)));
    return this.#finishBeforeClose(this.#deleteEach(range, options));
  }

  protected _iterator(options: IteratorOptions): AbstractIterator<this, KDefault, VDefault> {
    const { keys, values, keyEncoding, valueEncoding } = options;
    const entryOf = (cursor: Cursor): Entry => [
      keys ? userKey(cursor.key, keyEncoding) : undefined,
      values ? (valueEncoding === 'utf8' ? cursor.valueView.toString() : cursor.value) : undefined,
    ];
    return new LsmIterator(this, options, this.#reader(storedRange(options), options, entryOf));
  }

  protected _snapshot(options: object): AbstractSnapshot {
    try {
      return new LsmSnapshot(options, this.#engine.snapshot());
    } catch (error) {
      rethrow(error);
    }
  }

  #write(batch: WriteBatch, options: WriteOptions): Promise<void> {
    return this.#finish(this.#engine.write(batch, writeOptionsOf(options)));
  }

  #reader<T>(range: StoredRange, options: RangeOptions, itemOf: (cursor: Cursor) => T): RangeReader<T> {
    const openCursor = () => this.#engine.cursor({ ...range, reverse: options.reverse, snapshot: snapshotOf(options) });
    return new RangeReader({ range, openCursor, itemOf, slice: this.#slice, signal: options.signal });
  }

  async #hasEach(keys: readonly Uint8Array[], given: Snapshot | undefined): Promise<boolean[]> {
    using own = given === undefined ? this.#engine.snapshot() : undefined;
    const found: boolean[] = [];
    for (const key of keys) found.push(await this.#finish(this.#engine.has(key, { snapshot: given ?? own })));
    return found;
  }

  async #deleteEach(range: StoredRange, options: RangeOptions & WriteOptions): Promise<void> {
    using reader = this.#reader(range, options, (cursor) => cursor.key);
    const batch = new WriteBatch();
    for (let left = options.limit === -1 ? Number.POSITIVE_INFINITY : options.limit; left > 0; left -= batch.count) {
      batch.clear();
      for (const key of await reader.read(Math.min(left, CLEAR_BATCH_KEYS))) batch.delete(key);
      if (batch.count === 0) return;
      await this.#write(batch, options);
    }
  }

  /** Translates the error of an engine call, and lets the event loop turn if the time slice is used up. */
  async #finish<T>(operation: Promise<T>): Promise<T> {
    try {
      const result = await operation;
      if (this.#slice.isUsedUp()) await this.#slice.next();
      return result;
    } catch (error) {
      rethrow(error);
    }
  }

  #finishBeforeClose<T>(operation: Promise<T>): Promise<T> {
    this.#running.add(operation);
    return this.#finish(operation).finally(() => this.#running.delete(operation));
  }

  /** The checks and the encoding that abstract-level does for its own methods. */
  #encodeBounds<K>(bounds: readonly K[], options: AbstractSeekOptions<K> | undefined): Encoded[] {
    if (bounds.includes(undefined as K)) throw new TypeError('start and end are required');
    if (this.status !== 'open') throw new LevelError('LEVEL_DATABASE_NOT_OPEN', 'the database is not open');
    const encoding = this.keyEncoding(options?.keyEncoding as Transcoder.MixedEncoding<K, Encoded, unknown>);
    return bounds.map((bound) => encoding.encode(bound));
  }
}

class LsmIterator<TDatabase, K, V> extends AbstractIterator<TDatabase, K, V> {
  readonly #reader: RangeReader<Entry>;
  readonly #bytesMax: number | undefined;

  constructor(db: TDatabase, options: IteratorOptions, reader: RangeReader<Entry>) {
    super(db, options as AbstractIteratorOptions<K, V>);
    this.#reader = reader;
    // A read with a negative or invalid limit would return nothing, which means the end.
    const { highWaterMarkBytes = -1 } = options;
    this.#bytesMax = highWaterMarkBytes >= 0 ? highWaterMarkBytes : undefined;
  }

  async _next(): Promise<Entry | undefined> {
    return (await this.#reader.read(1))[0];
  }

  _nextv(size: number): Promise<Entry[]> {
    return this.#reader.read(size, this.#bytesMax);
  }

  _all(): Promise<Entry[]> {
    return this.#reader.read(this.limit - this.count);
  }

  _seek(target: Encoded): void {
    this.#reader.seek(storedKey(target));
  }

  async _close(): Promise<void> {
    this.#reader.close();
  }
}

/** Copies each key and value when it is added, as classic-level does, so that the caller may reuse its buffers. */
class LsmChainedBatch<TDatabase, K, V> extends AbstractChainedBatch<TDatabase, K, V> {
  readonly #batch = new WriteBatch();
  readonly #write: (batch: WriteBatch, options: WriteOptions) => Promise<void>;

  constructor(db: TDatabase, write: (batch: WriteBatch, options: WriteOptions) => Promise<void>) {
    super(db);
    this.#write = write;
  }

  _put(key: Encoded, value: Encoded): void {
    this.#batch.put(storedKey(key), storedValue(value));
  }

  _del(key: Encoded): void {
    this.#batch.delete(storedKey(key));
  }

  _clear(): void {
    this.#batch.clear();
  }

  _write(options: WriteOptions): Promise<void> {
    return this.#write(this.#batch, options);
  }
}

/** The declarations of abstract-level leave out the constructor's argument. */
const SnapshotBase: new (options: object) => AbstractSnapshot = AbstractSnapshot;

class LsmSnapshot extends SnapshotBase {
  readonly engineSnapshot: Snapshot;

  constructor(options: object, engineSnapshot: Snapshot) {
    super(options);
    this.engineSnapshot = engineSnapshot;
  }

  async _close(): Promise<void> {
    this.engineSnapshot.release();
  }
}

function snapshotOf({ snapshot }: Pick<ReadOptions, 'snapshot'>): Snapshot | undefined {
  if (snapshot === undefined || snapshot === null) return undefined;
  if (snapshot instanceof LsmSnapshot) return snapshot.engineSnapshot;
  throw new TypeError('the snapshot must belong to this database');
}
