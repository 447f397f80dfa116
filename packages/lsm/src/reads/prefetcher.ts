/**
 * Loads what reads will need into the caches, off the main thread.
 *
 *   key ─► search the caches ─► a table or block is missing ─► load it ─► search again … ─► done
 *
 * No answer depends on it. After any problem it gives the key up, and the synchronous read that follows meets the
 * problem and reports it. A request holds a view, so no compaction removes a table under it.
 */
import type { Buffer } from 'node:buffer';
import { type BlobReference, rangeWith } from '../blob/blob-format.ts';
import { type Extent, type PageLoader, WINDOW_BYTES } from './page-loader.ts';
import type { TableCache } from '../cache/table-cache.ts';
import { filterHash } from '../encoding/bloom-filter.ts';
import type { Loaded } from '../sstable/table-file.ts';
import type { KeyRange } from './key-range.ts';
import type { TableMeta } from '../version/version.ts';
import { Lookup } from './lookup.ts';
import type { ReadLatency } from './read-latency.ts';
import { tablesFor } from './read-path.ts';
import type { Tree, TreeView } from './tree.ts';

/** Each load holds a buffer, and may hold a descriptor. */
export const LOADS_MAX = 32;
/** In a small cache, the loads of one key could evict each other for ever. */
const LOADS_PER_KEY_MAX = 16;
/** For a longer range, the kernel's read-ahead takes over. */
const RANGE_BLOCKS = 8;
const BLOB_BYTES_MAX = 1024 * 1024;

interface Request {
  readonly tree: Tree;
  readonly view: TreeView;
  readonly done: (view: TreeView) => void;
  searchesLeft: number;
}

interface Search {
  readonly request: Request;
  readonly missing: Missing;
  loads: number;
}

type Load = (done: Loaded) => void;
/** Returns the first thing that a read would take from the disk. */
type Missing = () => Load | undefined;

export interface PrefetcherDependencies {
  readonly tables: TableCache;
  readonly latency: ReadLatency;
  readonly loader: PageLoader;
}

export class Prefetcher {
  readonly #loader: PageLoader;
  readonly #tables: TableCache;
  readonly #latency: ReadLatency;
  readonly #loadsMax: number;
  readonly #requests = new Set<Request>();
  /** A queue of two stacks: searches enter the first and leave the second. */
  #arrived: Search[] = [];
  #next: Search[] = [];
  #loads = 0;

  constructor({ tables, latency, loader }: PrefetcherDependencies, openTablesMax: number) {
    this.#loader = loader;
    this.#latency = latency;
    this.#tables = tables;
    this.#loadsMax = Math.min(LOADS_MAX, Math.ceil(openTablesMax / 4));
  }

  /** `done` gets the state at the time of this call. It runs within the call if nothing is missing. */
  prefetch(
    tree: Tree,
    sequence: number,
    keys: readonly (Buffer | KeyRange)[],
    done: Request['done'],
    values = true,
  ): void {
    this.#latency.notePrefetch(keys.length);
    const view = tree.view(sequence);
    const searches = keys.flatMap((key) => this.#searchesFor(view, key, values)).filter((missing) => quietly(missing));
    const request: Request = { tree, view, done, searchesLeft: searches.length };
    this.#requests.add(request);
    if (searches.length === 0) return this.#finish(request);
    for (const missing of searches) this.#arrived.push({ request, missing, loads: 0 });
    this.#startLoads();
  }

  /** Calls all requests back now, without waiting for their loads. */
  finishAll(): void {
    for (const request of this.#requests) this.#finish(request);
  }

  #startLoads(): void {
    while (this.#loads < this.#loadsMax) {
      if (this.#next.length === 0) [this.#next, this.#arrived] = [this.#arrived.reverse(), this.#next];
      const search = this.#next.pop();
      if (search === undefined) return;
      this.#advance(search);
    }
  }

  #advance(search: Search): void {
    const { request, missing } = search;
    if (!this.#requests.has(request)) return;
    const load = search.loads++ < LOADS_PER_KEY_MAX ? quietly(missing) : undefined;
    if (load === undefined) return this.#endSearch(request);
    this.#loads++;
    try {
      load((keep) => this.#loaded(search, keep));
    } catch {
      this.#loads--;
      this.#endSearch(request);
    }
  }

  #loaded(search: Search, keep: Parameters<Loaded>[0]): void {
    let isKept = false;
    try {
      isKept = this.#requests.has(search.request) && keep();
    } catch {
      // The read reports it.
    }
    this.#loads--;
    if (isKept) this.#advance(search);
    else this.#endSearch(search.request);
    this.#startLoads();
  }

  /** A cursor starts in one table of each sorted run. */
  #searchesFor(view: TreeView, wanted: Buffer | KeyRange, values: boolean): readonly Missing[] {
    if (!('gte' in wanted)) return [() => this.#loadForKey(view, wanted, values)];
    const { version } = view;
    return version.levels
      .flatMap((_, level) => version.overlapping(level, wanted.gte, wanted.lt).slice(0, level === 0 ? undefined : 1))
      .map((table) => () => this.#loadForRange(table, wanted));
  }

  #loadForKey(view: TreeView, key: Buffer, values: boolean): Load | undefined {
    const lookup = new Lookup(key, view.sequence, filterHash(key), false);
    lookup.headBytes = values ? 0 : 1;
    if (view.memtables.some(({ memtable }) => memtable.find(lookup))) return undefined;
    for (const table of tablesFor(view.version, key)) {
      const reader = this.#tables.getIfOpen(table);
      if (reader === undefined) return (done) => this.#tables.load(table, done);
      const found = reader.findCached(lookup);
      if (found === true)
        return lookup.head ? undefined : lookup.reference && this.#loadForBlob(view, lookup.reference);
      if (found !== false) return (done) => reader.load(found, done);
    }
    return undefined;
  }

  /** The file's index and a value that fills a window go to the page cache. A smaller value is read alone, like a block. */
  #loadForBlob({ version }: TreeView, reference: BlobReference): Load | undefined {
    const file = rangeWith(version.blobs, reference.id);
    if (file === undefined) return undefined;
    const table = { number: file.number, sizeBytes: file.sizeBytes, isBlobFile: true };
    const reader = this.#tables.blobReader(file);
    if (reader.isCached(reference)) return undefined;
    for (const { offset, length } of reader.indexPartsFor(reference)) {
      const load = this.#loadForPages({ table, from: offset, until: offset + length });
      if (load !== undefined) return load;
    }
    if (reference.recordBytes < WINDOW_BYTES) return (done) => reader.load(reference, done);
    const from = reader.offsetOf(reference);
    return this.#loadForPages({ table, from, until: from + Math.min(reference.recordBytes, BLOB_BYTES_MAX) });
  }

  #loadForPages(extent: Extent): Load | undefined {
    return this.#loader.isLoaded(extent) ? undefined : (done) => this.#loader.load([extent], () => done(() => true));
  }

  #loadForRange(table: TableMeta, { gte, lt }: KeyRange): Load | undefined {
    const reader = this.#tables.getIfOpen(table);
    if (reader === undefined) return (done) => this.#tables.load(table, done);
    const block = reader.firstUncached(gte, lt, RANGE_BLOCKS);
    return block && ((done) => reader.load(block, done));
  }

  #endSearch(request: Request): void {
    if (--request.searchesLeft === 0) this.#finish(request);
  }

  #finish(request: Request): void {
    if (!this.#requests.delete(request)) return;
    try {
      request.done(request.view);
    } finally {
      request.tree.release(request.view);
    }
  }
}

function quietly(missing: Missing): Load | undefined {
  try {
    return missing();
  } catch {
    // The read reports it.
    return undefined;
  }
}
