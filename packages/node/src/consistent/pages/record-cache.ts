/**
 * The leader's view of the records. It is ahead of the engine, which gets only committed effects.
 *
 *   transaction ─► add ─► open batch ─► seal ─► log ─► engine ─► applied
 *                         └───────────── pinned ─────────────┘   evictable
 *
 * The large changes of a long transaction are not copied. They form a layer between the pinned and the evictable records.
 *
 * A record in this cache is never changed. A transaction works on copies (changes.ts).
 */
import type { Engine } from '@kvd/lsm';
import { NOT_LOADED, type ReadMode, TRANSIENT, TRANSIENT_TRY } from '@kvd/lsm/internal';
import { FAMILY_AT } from './addresses.ts';
import { type Binary, binaryOf, bufferOf } from './binary.ts';
import { CleanRecords } from './clean-records.ts';
import { type Change, type Effects, type EffectsPart, encodeEffects, pacedBy, type RawChange } from './page-effects.ts';
import { isLargeLeaf } from './page.ts';
import { decodePagedRecord, outlineOfLeaf } from './record-codec.ts';
import type { KeyRecord, Page, PagedRecord, PageOutline } from './records.ts';
import { isSpliced } from './splices.ts';

export interface EngineReader extends Pick<Engine, 'cursor'> {
  getSync(key: Buffer, mode?: ReadMode): Buffer | undefined;
}

interface CacheOptions {
  /** The engine has the addresses under this prefix. */
  readonly prefix?: Binary | undefined;
  readonly keepAlive?: () => void;
  /** In a batch with more changes than this, each is logged whole. */
  readonly splicedChangesMax?: number;
}

const FROZEN_CACHE_BYTES = 256 * 1024;
/** One change in this many is logged whole, so that a read has few splices to apply. */
const WHOLE_ONE_IN = 32;
/** Bases stay in memory until their batch is logged. */
const BASES_MAX = 2048;
const GOLDEN_RATIO = 0.618_033_988_75;

export class RecordCache {
  /** The memory of changes that are not applied yet. The caller must stop taking writes while it is too much. */
  pinnedBytes = 0;
  /** The part of it that is in the open batch. */
  openBytes = 0;
  /** The memory of the changes that were logged ahead. It is not part of `pinnedBytes`, so that nobody waits for them. */
  aheadBytes = 0;
  appliedBatches = 0;
  #ahead: Map<Binary, Change> | undefined;
  /** The batch that commits them, until it is applied. */
  #aheadBatch: Effects['changes'] | undefined;
  /** Of a frozen view: what its source has cached, as long as that is still the same. */
  #shared: ((address: Binary) => PagedRecord | null | undefined) | undefined;
  readonly #engine: EngineReader;
  readonly #prefix: Binary;
  readonly #splicedChangesMax: number;
  readonly #onRecord: () => void;
  readonly #clean: CleanRecords;
  /** The latest unapplied change of each address. */
  #pinned = new Map<Binary, Change>();
  #open = new Map<Binary, Change>();
  /** Records as they were before the open batch. */
  #bases: Map<Binary, Page | KeyRecord> | undefined;
  /** Runs through [0, 1) without a period, which a workload could share. */
  #phase = 0;
  #removedPrefixes: Binary[] = [];
  /** Oldest first. */
  readonly #sealed: Effects['changes'][] = [];

  /** A leader that steps down must drop this object, because its unapplied changes may never be committed. */
  constructor(
    engine: EngineReader,
    bytesMax: number,
    { prefix = '', keepAlive, splicedChangesMax = Infinity }: CacheOptions = {},
  ) {
    this.#splicedChangesMax = splicedChangesMax;
    this.#prefix = prefix;
    this.#onRecord = pacedBy(keepAlive);
    this.#engine = engine;
    this.#clean = new CleanRecords(bytesMax);
  }

  get(address: Binary): PagedRecord | undefined {
    const pinned = this.#pinned.get(address) ?? this.#ahead?.get(address);
    if (pinned !== undefined) return pinned.record;
    const kept = this.#clean.kept.get(address);
    const cached = kept === undefined ? this.#clean.passing(address) : kept;
    if (cached !== undefined) return cached ?? undefined;
    const shared = this.#shared?.(address);
    if (shared) return shared;
    return this.#keep(address, this.#engine.getSync(bufferOf(this.#prefix + address), TRANSIENT));
  }

  /** Brings the record into the cache, as one of several reads that overlap. Returns false if it is not loaded yet. */
  tryLoad(address: Binary): boolean {
    if (this.#pinned.has(address) || this.#ahead?.has(address) || this.#clean.get(address) !== undefined) return true;
    const bytes = this.#engine.getSync(bufferOf(this.#prefix + address), TRANSIENT_TRY);
    if (bytes !== NOT_LOADED) this.#keep(address, bytes);
    return bytes !== NOT_LOADED;
  }

  #keep(address: Binary, bytes: Buffer | undefined): PagedRecord | undefined {
    const record = bytes && decodePagedRecord(bytes);
    this.#clean.set(address, record ?? null);
    return record;
  }

  /** Of a leaf with one large element that is not in memory. Otherwise undefined, and the caller must `get` the page. */
  outline(address: Binary): PageOutline | undefined {
    if (this.#pinned.has(address) || this.#ahead?.has(address) || this.#clean.get(address) !== undefined)
      return undefined;
    const key = bufferOf(this.#prefix + address);
    // Unlike a point read, a cursor gives the head of a value in a snapshot too.
    using cursor = this.#engine.cursor({ gte: key, lte: key });
    const found = cursor.next() ? outlineOfLeaf(cursor.isValueLoaded ? cursor.valueView : cursor.valueHead) : undefined;
    return found !== undefined && isLargeLeaf(found) ? found : undefined;
  }

  #isOneIn(count: number): boolean {
    this.#phase = (this.#phase + GOLDEN_RATIO) % 1;
    return this.#phase < 1 / count;
  }

  /** The addresses in the range that have a record once `own` is applied, in order. It costs O(unapplied changes). */
  *addresses(from: Binary, until: Binary, own: Effects['changes']): Generator<Binary> {
    const exists = new Map<Binary, boolean>();
    for (const changes of [this.#ahead ?? [], this.#pinned, own])
      for (const [address, { record }] of changes)
        if (address >= from && address < until) exists.set(address, record !== undefined);
    const written = [...exists.keys()].filter((address) => exists.get(address)).sort();
    using cursor = this.#engine.cursor({ gte: bufferOf(this.#prefix + from), lt: bufferOf(this.#prefix + until) });
    let next = 0;
    while (cursor.next()) {
      const address = binaryOf(cursor.key).slice(this.#prefix.length);
      while (next < written.length && (written[next] as Binary) < address) yield written[next++] as Binary;
      if (!exists.has(address)) yield address;
    }
    yield* written.slice(next);
  }

  /** The present state, which later changes do not reach. `snapshot` must be the engine's present state. */
  frozen(snapshot: EngineReader): RecordCache {
    const copy = new RecordCache(snapshot, FROZEN_CACHE_BYTES, { prefix: this.#prefix });
    for (const [address, change] of this.#pinned) copy.#pinned.set(address, change);
    copy.#ahead = this.#ahead && new Map(this.#ahead);
    const batches = this.appliedBatches;
    copy.#shared = (address) => (this.appliedBatches === batches ? this.#clean.get(address) : undefined);
    return copy;
  }

  /** With those that are applied. */
  get sealedBatches(): number {
    return this.appliedBatches + this.#sealed.length;
  }

  get isAheadApplied(): boolean {
    return this.#aheadBatch === undefined;
  }

  /** Takes over changes that the open batch commits. That batch has none of their addresses, and `aheadBytes` is 0. */
  addAhead(changes: Map<Binary, Change>, bytes: number): void {
    for (const address of this.#pinned.keys()) if (changes.has(address)) this.#pinned.delete(address);
    [this.#ahead, this.#aheadBatch, this.aheadBytes] = [changes, this.#open, bytes];
  }

  /** Makes up to `most` of them evictable, once they are applied. Returns true if none is left. */
  unpinAhead(most: number): boolean {
    let left = most;
    for (const [address, { record }] of this.#ahead ?? []) {
      if (left-- === 0) return false;
      this.#ahead?.delete(address);
      this.#keepClean(address, record);
    }
    [this.#ahead, this.aheadBytes] = [undefined, 0];
    return true;
  }

  /** Adds a finished transaction to the open batch. */
  add({ changes, removedPrefixes }: Effects): void {
    changes.forEach(this.#pin, this);
    for (let i = 0; i < removedPrefixes.length; i++) this.#removedPrefixes.push(removedPrefixes[i] as Binary);
  }

  #pin(change: Change, address: Binary): void {
    this.#onRecord();
    const earlier = this.#open.get(address);
    if (earlier === undefined && this.#open.size < this.#splicedChangesMax && isSpliced(change.record))
      this.#noteBase(address);
    const more = change.bytes - (earlier?.bytes ?? 0);
    this.pinnedBytes += more;
    this.openBytes += more;
    this.#open.set(address, change);
    this.#pinned.set(address, change);
  }

  #noteBase(address: Binary): void {
    if (this.#isOneIn(WHOLE_ONE_IN) || this.#bases?.size === BASES_MAX) return;
    const pinned = this.#pinned.get(address) ?? this.#ahead?.get(address);
    const base = pinned === undefined ? this.#clean.get(address) : pinned.record;
    if (isSpliced(base)) (this.#bases ??= new Map()).set(address, base);
  }

  /** Ends the open batch, and returns its effects. Undefined if it has changed nothing; otherwise `applied` must follow. */
  seal(raw: readonly RawChange[] = [], removedPrefixes?: readonly Binary[]): Iterable<EffectsPart> | undefined {
    if (this.#open.size + raw.length === 0) return undefined;
    if (removedPrefixes !== undefined) this.#removedPrefixes.push(...removedPrefixes);
    const bases = this.#open.size <= this.#splicedChangesMax ? this.#bases : undefined;
    const effects = encodeEffects(
      { changes: this.#open, removedPrefixes: this.#removedPrefixes, bases },
      raw,
      this.openBytes,
    );
    this.#bases = undefined;
    this.openBytes = 0;
    this.#sealed.push(this.#open);
    this.#open = new Map();
    this.#removedPrefixes = [];
    return effects;
  }

  /** Nobody looks up an entry of the expiry index or a deleted page, so these would only evict useful records. */
  #keepClean(address: Binary, record: PagedRecord | undefined): void {
    if (record === undefined ? address[FAMILY_AT] === 'k' : record.kind !== 'index')
      this.#clean.set(address, record ?? null);
    else this.#clean.delete(address);
  }

  /** The engine has the effects of the oldest sealed batch. */
  applied(): void {
    const batch = this.#sealed.shift();
    if (batch === this.#aheadBatch) this.#aheadBatch = undefined;
    this.appliedBatches++;
    batch?.forEach((change, address) => {
      this.#onRecord();
      this.pinnedBytes -= change.bytes;
      if (this.#pinned.get(address) !== change) return;
      this.#ahead?.delete(address);
      if (this.#sealed.length > 0) this.#pinned.delete(address);
      this.#keepClean(address, change.record);
    });
    // An old Map with many deletions keeps its former values alive until a major garbage collection.
    if (this.#sealed.length === 0) this.#pinned = new Map(this.#open);
  }
}
