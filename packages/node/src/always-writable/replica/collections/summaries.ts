/**
 * A summary of each collection's elements that needs no scan: how many there are, and which stored ones are removed. It is
 * local to this node: replicas agree only on records, and each computes the same numbers by itself.
 *
 * Deleting a collection changes only its header, however many elements it has. From then on `removed` covers the elements, and
 * readers do not see them. A background task deletes them in small steps (maintenance/expiry/tombstones-and-expiry.ts).
 *
 * A key's summary is read once and then cached. After a refused batch it is read again (`forget`).
 */
import { Buffer } from 'node:buffer';
import type { Engine, WriteBatch } from '@kvd/lsm';
import type { ReadMode } from '@kvd/lsm/internal';
import {
  decodeTrustedRecord,
  type DottedRecord,
  FAMILY,
  FOREVER_MS,
  keyAddressOf,
  KEY_TYPES,
  prefixEnd,
  type Reruns,
  rerunsIn,
  storageKey,
  STREAM_ENTRY,
  VersionVector,
  winner,
} from '@kvd/replication';
import { after as nameAfter, TrimPauses } from '@kvd/redis';
import type { MemoryPlan } from '../../../resources/memory-plan.ts';
import type { ExpiryIndex } from '../records/expiry-index.ts';
import { LARGE, StillCounting } from '../transactions/transaction-limits.ts';
import { ENTRIES_AT_ONCE, ExpiredFields } from './expired-fields.ts';
import { ElementCache } from './element-cache.ts';
import { ListSearches } from './list-search.ts';
import { setName } from './live-names.ts';
import { moveEnds, splitGap } from './live-ranges.ts';
import { OrderCache } from './order-cache.ts';
import { ALL_TYPES, countOfType, isShown, storedTypes } from './element-types.ts';
import { SCORED, updateScoreIndex } from './score-index.ts';
import { cacheNameOf, SummaryCache } from './summary-cache.ts';
import {
  decodeSummary,
  encodeSummary,
  type Gap,
  STREAM,
  type Summary,
  type Upcoming,
  STREAM_COUNTERS,
} from './summary.ts';
import {
  type ElementState,
  elementValue,
  isOfCollection,
  isOfCounter,
  mayBeShown,
  removedIn,
  shownOf,
} from './visibility.ts';
import { transientKey, viewOf, decodeOutline, hasOmitted } from '@kvd/replication/internal';
import { storedOutline, outlineAt } from '../records/stored-outlines.ts';

const HASHED = KEY_TYPES.indexOf('hash');
const LISTED = KEY_TYPES.indexOf('list');
/** The due time of entries in the `gone` index: they are due at once, whatever the clock says. */
export const AT_ONCE = 1;

/** What the commands on streams need to know of the cluster. */
export interface ClusterFacts {
  /** Every owner holds all that was written before this time. */
  stableMs(): number;
  /** Whether this node is the slot's first owner, and no other node can believe that of itself. */
  isOnlyFirst(slot: number): boolean;
}

export interface SummariesDependencies {
  readonly engine: Engine;
  /** The index of records that will expire. */
  readonly expiry: ExpiryIndex;
  /** Keys with elements that are to be taken away. */
  readonly gone: ExpiryIndex;
  /** Keys whose header may have outlived their last element (maintenance/expiry/emptied-collections.ts). */
  readonly emptied: ExpiryIndex;
  readonly cluster: ClusterFacts;
  readonly memory: Pick<MemoryPlan, 'summariesBytes' | 'elementsBytes'>;
}

/** The live elements that a sweep has passed. Writes to them keep the number exact between its steps. */
export interface SweepTally {
  live: number;
  /** The address of the last element that it has passed. */
  last: Uint8Array | undefined;
}

/** How elements may be ordered: by their names, or the members of a sorted set by score and name. */
export type OrderKind = 'names' | 'scores';

export class Summaries {
  readonly trimPauses: TrimPauses = new TrimPauses();
  readonly orders: OrderCache = new OrderCache();
  readonly elements: ElementCache;
  readonly searches: ListSearches = new ListSearches();
  /** Called when a key is added to the index `emptied`, before the batch is committed. */
  onEmptied: () => void = () => {};
  readonly #deps: SummariesDependencies;
  readonly #cache: SummaryCache;
  /** By key, for the sweeps that are under way. */
  readonly #tallies = new Map<string, SweepTally>();
  /** Summaries to write once for a batch that changes many elements. If undefined, each change is written separately. */
  #gathered: Map<string, { readonly keyAddress: Uint8Array; readonly known: Summary }> | undefined;

  constructor(dependencies: SummariesDependencies) {
    this.#deps = dependencies;
    this.#cache = new SummaryCache(dependencies.memory.summariesBytes);
    this.elements = new ElementCache(dependencies.memory.elementsBytes);
  }

  get cluster(): ClusterFacts {
    return this.#deps.cluster;
  }

  /** The summary of the collection under the key. Throws what the engine throws. */
  readonly of: (keyAddress: Uint8Array, mode?: ReadMode) => Readonly<Summary> = this.#of;

  /** Like `of`, but it loads nothing. */
  inMemory(keyAddress: Uint8Array): Readonly<Summary> | undefined {
    return this.#cache.get(cacheNameOf(keyAddress));
  }

  /** The number of live elements of one type; undefined: they are to be counted. Throws what the engine throws. */
  liveOf(keyAddress: Uint8Array, code: number): number | undefined {
    const known = this.#of(keyAddress);
    const { live, removed } = known;
    if (live === undefined || live === 0) return live;
    if (known.ofType?.code === code) return known.ofType.live;
    const { engine } = this.#deps;
    if (known.types !== 1 << code) known.types &= storedTypes(engine, keyAddress);
    if (known.types === 1 << code) return live;
    known.ofType = { code, live: countOfType(engine, keyAddress, code, { live, removed }) };
    return known.ofType.live;
  }

  /** The number of live entries of a stream. Throws what the engine throws. */
  entriesOf(keyAddress: Uint8Array): number {
    const known = this.#of(keyAddress);
    if (known.entries !== undefined) return known.entries;
    const prefix = storageKey(keyAddress, FAMILY.records, Buffer.from([STREAM, STREAM_ENTRY]));
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    let entries = 0;
    while (cursor.next()) entries += Number(isShown(decodeOutline(outlineAt(cursor)), known.removed));
    return (known.entries = entries);
  }

  setWriters(known: Summary, actors: readonly string[]): void {
    known.writers = actors;
  }

  setGaps(known: Summary, gaps: readonly Gap[]): void {
    known.gaps = gaps;
  }

  /**
   * The fields that `liveOf` counts although they have expired. If `mayRunAgain`, it throws StillCounting after some
   * milliseconds, and the next call continues. Throws what the engine throws.
   */
  expiredIn(keyAddress: Uint8Array, nowMs: number, mayRunAgain: boolean): ExpiredFields {
    const known = this.#of(keyAddress);
    const hash = { ...this.#deps, keyAddress, removed: known.removed };
    const expired = (known.expired ??= new ExpiredFields());
    if (!expired.advance(hash, nowMs, mayRunAgain ? ENTRIES_AT_ONCE : Infinity)) throw new StillCounting();
    return expired;
  }

  /**
   * Whether the collection certainly has no element of this type that a reader sees now. Throws StillCounting, and what
   * the engine throws.
   */
  isEmptied(keyAddress: Uint8Array, code: number, nowMs: number): boolean {
    const live = this.liveOf(keyAddress, code);
    if (live === 0) return true;
    const { mayExpire, stored, removed } = this.#of(keyAddress);
    if (!mayExpire || code !== HASHED) return false;
    if (stored > LARGE) return live === this.expiredIn(keyAddress, nowMs, true).count;
    // Expiry may not have processed the last elements yet.
    const prefix = storageKey(keyAddress, FAMILY.records, Buffer.from([code]));
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    while (cursor.next()) if (elementValue(decodeOutline(outlineAt(cursor)), removed, nowMs)) return false;
    return true;
  }

  /**
   * The keys with a live header and no live element. Such a header stays while one of its owners is absent.
   * `expiring` are keys with an expired field. Throws StillCounting, and what the engine throws.
   */
  emptiedKeys(
    database: number,
    { nowMs, limit }: { readonly nowMs: number; readonly limit: number },
    expiring: readonly Uint8Array[],
  ): { address: Uint8Array; header: DottedRecord }[] {
    const noted = this.#deps.emptied.due(database, FOREVER_MS, limit).map(({ address }) => address);
    const addresses = new Map([...noted, ...expiring].map((address) => [cacheNameOf(address), address]));
    return [...addresses.values()].flatMap((address) => {
      const held = this.#deps.engine.getSync(storageKey(address, FAMILY.records));
      const header = held && decodeTrustedRecord(held);
      const value = header && winner(header, nowMs);
      if (header === undefined || value?.collection !== 'mark') return [];
      return this.isEmptied(address, value.bytes[0] as number, nowMs) ? [{ address, header }] : [];
    });
  }

  #mayBeEmptied(batch: WriteBatch, keyAddress: Uint8Array): void {
    this.#deps.emptied.put(batch, { address: keyAddress, atMs: AT_ONCE, endsKey: false });
    this.onEmptied();
  }

  /** Called when the set has turned out to be too large for its scores to be cached. */
  resetVolatility(keyAddress: Uint8Array): void {
    const known = this.#of(keyAddress);
    Object.assign(known, { isVolatile: false, scoreChanges: 0, tooLargeAt: known.live });
  }

  /**
   * Whether the key's record must stay because removed elements are still stored. Without it, the next collection under
   * the key would show them.
   */
  needsKey(keyAddress: Uint8Array, record: DottedRecord): boolean {
    return isOfCollection(record) && this.#of(keyAddress).stored > 0;
  }

  #of(keyAddress: Uint8Array, mode?: ReadMode): Summary {
    const name = cacheNameOf(keyAddress);
    return (
      this.#cache.get(name) ?? this.#gathered?.get(name)?.known ?? this.#cache.set(name, this.#load(keyAddress, mode))
    );
  }

  #load(keyAddress: Uint8Array, mode?: ReadMode): Summary {
    const stored = this.#deps.engine.getSync(storageKey(keyAddress, FAMILY.parts), mode);
    const known = this.#emptySummary(keyAddress, mode);
    if (stored === undefined) return known;
    known.mayHaveFirstRuns = known.reruns.size > 0 && this.#deps.gone.has(keyAddress, AT_ONCE);
    return Object.assign(known, decodeSummary(stored));
  }

  #emptySummary(keyAddress: Uint8Array, mode?: ReadMode): Summary {
    const held = storedOutline(this.#deps.engine, storageKey(keyAddress, FAMILY.records), mode);
    const record = held && decodeOutline(held);
    const removed = record === undefined ? VersionVector.EMPTY : removedIn(record);
    const reruns = rerunsIn(record?.values ?? []);
    const seen = VersionVector.EMPTY;
    const flags = { types: 0, mayExpire: false, mayCount: false, isVolatile: false };
    return { live: 0, entries: 0, stored: 0, seen, removed, reruns, cached: undefined, ...flags };
  }

  /** Notes the first or last live element, found by skipping removed elements. The next reader starts there. */
  endsAt(keyAddress: Uint8Array, isRight: boolean, name: Buffer): void {
    if (isRight) this.#of(keyAddress).until = nameAfter(name);
    else this.#of(keyAddress).from = name;
  }

  expectPops(keyAddress: Uint8Array, upcoming: Upcoming): void {
    this.#of(keyAddress).upcoming = upcoming;
  }

  /** Resets the summary before all elements are reported again. It is unknown which of them must still be swept. */
  countAnew(batch: WriteBatch, keyAddress: Uint8Array): void {
    const known = this.#emptySummary(keyAddress);
    this.#cache.set(cacheNameOf(keyAddress), known);
    if (!known.removed.isEmpty) this.#deps.gone.put(batch, { address: keyAddress, atMs: AT_ONCE, endsKey: false });
  }

  /**
   * Called when a command stops waiting for the key's elements to be counted or searched. Any other waiting command
   * registers again in its next turn.
   */
  endWait(keyAddress: Uint8Array): void {
    this.searches.endAll(keyAddress);
    this.orders.endWait(keyAddress);
  }

  /** Called when the record changes of a key that is, was or becomes a collection. */
  keyChanged(batch: WriteBatch, keyAddress: Uint8Array, before: DottedRecord | undefined, after: DottedRecord): void {
    if (!isOfCollection(after) && (before === undefined || !isOfCollection(before))) return;
    const known = this.#of(keyAddress);
    this.#runAgain(batch, keyAddress, known, rerunsIn(after.values));
    const removed = removedIn(after);
    if (removed.equals(known.removed)) return;
    known.removed = removed;
    known.cached = undefined;
    known.tooLargeAt = undefined;
    known.from = undefined;
    known.until = undefined;
    known.upcoming = undefined;
    known.names = undefined;
    known.ofType = undefined;
    known.expired = undefined;
    known.gaps = undefined;
    known.writers = undefined;
    known.writes = (known.writes ?? 0) + 1;
    this.orders.forget(keyAddress);
    this.searches.endAll(keyAddress);
    if (known.stored > 0) {
      known.live = removed.includes(known.seen) ? 0 : undefined;
      known.entries = known.live;
      known.types = ALL_TYPES;
      // A concurrent delete may have removed all elements, but not the header.
      if (winner(after)?.collection === 'mark') this.#mayBeEmptied(batch, keyAddress);
      this.#deps.gone.put(batch, { address: keyAddress, atMs: AT_ONCE, endsKey: false });
      this.#save(batch, keyAddress, known);
    }
  }

  #runAgain(batch: WriteBatch, keyAddress: Uint8Array, known: Summary, reruns: Reruns): void {
    const isNew = [...reruns].some(([sentAt, { actor }]) => known.reruns.get(sentAt)?.actor !== actor);
    known.reruns = reruns;
    if (!isNew || known.stored === 0) return;
    known.mayHaveFirstRuns = true;
    this.searches.endAll(keyAddress);
    this.#deps.gone.put(batch, { address: keyAddress, atMs: AT_ONCE, endsKey: false });
  }

  /** Whether a background job has yet to sweep the collection, or to check its header. */
  hasPendingWork(keyAddress: Uint8Array): boolean {
    return this.#deps.gone.has(keyAddress, AT_ONCE) || this.#deps.emptied.has(keyAddress, AT_ONCE);
  }

  /** Called when a key without records has been ingested together with its summary. */
  forgetEmpty(keyAddress: Uint8Array): void {
    this.keyDropped(keyAddress);
    this.orders.forget(keyAddress);
    this.searches.endAll(keyAddress);
  }

  /** The key's record was dropped. */
  keyDropped(keyAddress: Uint8Array): void {
    this.#cache.deleteIfEmpty(cacheNameOf(keyAddress));
  }

  elementChanged(batch: WriteBatch, address: Uint8Array, before: ElementState | undefined, after: ElementState): void {
    const held = before?.record;
    const keyAddress = keyAddressOf(address);
    const known = this.#of(keyAddress);
    const old = before && shownOf(before, known.removed);
    const shown = shownOf(after, known.removed);
    const wasLive = old !== undefined;
    const isLive = shown !== undefined;
    const code = address[keyAddress.length] as number;
    if (known.live === 0) [known.types, known.ofType] = [0, undefined];
    if (isLive) known.types |= 1 << code;
    if (known.live !== undefined) known.live += Number(isLive) - Number(wasLive);
    const tally = this.#tallies.size === 0 ? undefined : this.#tallies.get(cacheNameOf(keyAddress));
    if (tally?.last !== undefined && Buffer.compare(address, tally.last) <= 0)
      tally.live += Number(isLive) - Number(wasLive);
    if (known.ofType?.code === code) known.ofType.live += Number(isLive) - Number(wasLive);
    const isCountOfType = known.live !== undefined && known.types === 1 << code;
    // An owner that was away may get an element only after it has ended.
    const hasEnded = !isLive && (wasLive || (held === undefined && after.record !== undefined && known.live === 0));
    if (hasEnded && (known.live === 0 || !isCountOfType)) this.#mayBeEmptied(batch, keyAddress);
    const { expired, removed } = known;
    if (wasLive && expired?.includes(address, held, removed)) expired.count--;
    if (isLive && expired?.includes(address, after.record, removed)) expired.count++;
    const name = viewOf(address, keyAddress.length + 1, address.length);
    if (isLive !== wasLive) this.orders.changed(keyAddress, code, name, isLive ? 1 : -1);
    // Searches and cached elements depend on the value.
    if (shown !== undefined && hasOmitted(shown)) {
      this.searches.endAll(keyAddress);
      known.cached = undefined;
    }
    if (code === LISTED)
      this.searches.changed(keyAddress, viewOf(address, keyAddress.length, address.length), shown, known.reruns);
    if (code === LISTED) moveEnds(known, name, isLive);
    if (code === STREAM) {
      if (name[0] === STREAM_COUNTERS && !(wasLive && isLive)) known.writers = undefined;
      if (name[0] === STREAM_ENTRY && known.entries !== undefined) known.entries += Number(isLive) - Number(wasLive);
      // Both records are undefined if the element is not counted yet; it may still exist.
      if (mayBeShown(after.record, known.removed) || (held ?? after.record) === undefined) splitGap(known, name);
    }
    known.stored += Number(after.record !== undefined) - Number(held !== undefined);
    if (held !== undefined && after.record === undefined) known.dropped = (known.dropped ?? 0) + 1;
    for (const value of after.record?.values ?? []) {
      if (!value.tombstone) known.seen = known.seen.with(value.dot);
      if (value.deadlines.length > 0) known.mayExpire = true;
      if (isOfCounter(value)) known.mayCount = true;
    }
    if (known.names !== undefined) {
      // Both records are undefined if the element is not counted yet; it may still exist.
      if (held === undefined && after.record === undefined) known.names = undefined;
      else setName(known, address.subarray(keyAddress.length), mayBeShown(after.record, known.removed));
    }
    if (held === undefined && after.record === undefined) known.cached = undefined;
    if (known.cached !== undefined)
      this.elements.changed(keyAddress, known, viewOf(address, keyAddress.length, address.length), shown);
    if (code === SCORED) updateScoreIndex(batch, this.orders, keyAddress, name, known, { held, old, shown });
    this.#save(batch, keyAddress, known);
  }

  #save(batch: WriteBatch, keyAddress: Uint8Array, known: Summary): void {
    if (known.stored === 0) {
      known.seen = VersionVector.EMPTY;
      known.live = 0;
      known.entries = 0;
      known.mayExpire = false;
      known.mayCount = false;
      known.isVolatile = false;
      known.cached = undefined;
    }
    if (this.#gathered !== undefined) this.#gathered.set(cacheNameOf(keyAddress), { keyAddress, known });
    else if (known.stored > 0) batch.put(transientKey(keyAddress, FAMILY.parts), encodeSummary(known));
    else batch.delete(storageKey(keyAddress, FAMILY.parts));
  }

  /** Buffers the following changes until `write`. */
  gather(): void {
    this.#gathered = new Map();
  }

  /** Puts what was gathered into the batch, or drops it. */
  write(batch: WriteBatch | undefined): void {
    const gathered = this.#gathered;
    this.#gathered = undefined;
    if (batch !== undefined)
      for (const { keyAddress, known } of gathered?.values() ?? []) this.#save(batch, keyAddress, known);
  }

  /** The count of a sweep of the collection. `isNew`: the sweep begins. */
  tallyOf(keyAddress: Uint8Array, isNew: boolean): SweepTally {
    const name = cacheNameOf(keyAddress);
    const tally = (isNew ? undefined : this.#tallies.get(name)) ?? { live: 0, last: undefined };
    this.#tallies.set(name, tally);
    return tally;
  }

  /** Called when all removed elements have been deleted, with the number of the others. */
  swept(batch: WriteBatch, keyAddress: Uint8Array, live: number): void {
    this.#tallies.delete(cacheNameOf(keyAddress));
    this.#deps.gone.remove(batch, keyAddress, AT_ONCE);
    const known = this.#of(keyAddress);
    known.mayHaveFirstRuns = false;
    // Members may have had another place while a part of their score was yet to be taken away.
    this.orders.forget(keyAddress);
    if (known.live !== undefined) return;
    known.live = live;
    this.#save(batch, keyAddress, known);
  }

  /** Drops the cache after a batch that changed the slot was refused, or the whole slot was dropped. */
  forget(slot: number): void {
    this.#forgetWhere((name) => ((name.charCodeAt(0) << 8) | name.charCodeAt(1)) === slot);
  }

  #forgetWhere(isStale: (name: string) => boolean): void {
    this.orders.forgetWhere(isStale);
    this.#cache.deleteWhere(isStale);
    for (const name of this.#tallies.keys()) if (isStale(name)) this.#tallies.delete(name);
    this.searches.endWhere(isStale);
  }

  /** Deletes the entries of older generations, in the batch. */
  drop(database: number, olderThan: number, batch: WriteBatch): void {
    for (const index of [this.#deps.gone, this.#deps.emptied]) index.drop(database, olderThan, batch);
  }

  /** Called when the database has a new generation: the cached summaries are of keys that no longer exist. */
  raised(database: number): void {
    for (const index of [this.#deps.gone, this.#deps.emptied]) index.raised(database);
    this.#forgetWhere((name) => ((name.charCodeAt(2) << 8) | name.charCodeAt(3)) === database);
  }
}
