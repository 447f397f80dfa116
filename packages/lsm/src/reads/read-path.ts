/**
 * Point reads and walks over a tree: memtables from new to old, then level 0 from new to old, then one table of each
 * deeper level. A read stops at the first entry that decides; one that cannot be read is an error, never "absent".
 */
import { type BlobReference, rangeWith } from '../blob/blob-format.ts';
import { blobBytesOf } from '../blob/table-references.ts';
import type { TableCache } from '../cache/table-cache.ts';
import type { RowCache } from '../cache/row-cache.ts';
import type { SeekBudget } from '../compaction/picking/seek-budget.ts';
import { filterHash } from '../encoding/bloom-filter.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import { DeadSpans } from '../iterator/dead-spans.ts';
import { LateIterator } from '../iterator/late-iterator.ts';
import { LevelIterator } from '../iterator/level-iterator.ts';
import { MergingIterator } from '../iterator/merging-iterator.ts';
import { type Bounds, type Resolve, VisibleIterator } from '../iterator/visible-iterator.ts';
import { Lookup } from './lookup.ts';
import { mergeOperator, mergeWith, isPatchOf } from '../merge-operator.ts';
import { LsmError } from '../errors.ts';
import { FragmentList } from '../range-delete/fragment-list.ts';
import { type CoverSource, LevelCover, SpanCover } from '../range-delete/span-cover.ts';
import type { Tree, TreeView } from './tree.ts';
import {
  compareEnd,
  compareToUserKey,
  hasRangeDeletes,
  LEVELS,
  type TableMeta,
  type Version,
} from '../version/version.ts';
import type { ResolvedOptions } from '../options.ts';
import { NOT_LOADED } from './cold-read.ts';
import type { PageLoader, ReadObserver } from './page-loader.ts';
import { PLAIN, type ReadMode } from './read-mode.ts';
import { retained } from '../encoding/copy-bytes.ts';
import { ValueHead, withHeadPatch } from '../encoding/head-patch.ts';

/** What the read path needs of an open table. */
export interface OpenTable {
  find(lookup: Lookup): boolean;
  iterator(options?: { readonly fillCache: boolean }): InternalIterator;
  offsetOf(userKey: Buffer): number;
  /** Undefined when it has none. */
  readonly rangeDeletes: FragmentList | undefined;
}

export type OpenTableOf = (table: TableMeta) => OpenTable;

export interface ReadPathDependencies {
  readonly tree: Tree;
  readonly tables: TableCache;
  readonly options: Pick<ResolvedOptions, 'mergeOperatorName' | 'blobHeadBytes'>;
  readonly rows: RowCache | undefined;
  readonly loader: PageLoader;
  readonly seeks: SeekBudget;
}

const [OFFSETS_MAX, OFFSET_KEY_BYTES_MAX] = [4096, 128];
const NEVER_WAITS: ReadObserver = { missed: () => true };

export class ReadPath {
  readonly #tree: Tree;
  readonly #tables: TableCache;
  readonly #rows: RowCache | undefined;
  readonly #loader: PageLoader;
  readonly #seeks: SeekBudget;
  readonly #headBytes: number;
  /** The positions of range ends in tables. Programs ask for the size of the same ranges again and again. */
  readonly #offsets = new Map<string, number>();
  /** The last read's lookup, without its values. */
  #spare: Lookup | undefined;
  readonly resolve: Resolve;
  readonly deadSpans: DeadSpans;

  constructor({ tree, tables, options, rows, loader, seeks }: ReadPathDependencies) {
    this.#seeks = seeks;
    this.#tree = tree;
    this.#rows = rows;
    this.#tables = tables;
    this.#loader = loader;
    this.#headBytes = options.blobHeadBytes;
    this.resolve = resolverOf(options.mergeOperatorName);
    this.deadSpans = new DeadSpans(() => tree.lastSequence);
  }

  /**
   * The value of a key at a sequence, as a copy; `undefined` when absent. Without a view, it reads the present tree.
   * Only a mode that asks for heads gives a ValueHead.
   */
  get(userKey: Buffer, sequence: number, view?: TreeView, mode: ReadMode = PLAIN): Buffer | ValueHead | undefined {
    const hash = filterHash(userKey);
    // The row cache holds only the newest state.
    const rows = view === undefined && sequence === this.#tree.lastSequence ? this.#rows : undefined;
    const cached = rows?.get(hash, userKey);
    if (cached !== undefined) return cached;
    const lookup = this.#spare?.reset(userKey, sequence, hash, mode.copy) ?? new Lookup(userKey, sequence, hash);
    this.#spare = undefined;
    lookup.headBytes = mode.isHead ? this.#headBytes : 0;
    let isInMemtable = view === undefined && this.#tree.active.find(lookup);
    if (!isInMemtable)
      isInMemtable = mode.mayWait ? this.#findBelow(lookup, view, mode) : this.#findCached(lookup, view, mode);
    if (lookup.head !== undefined)
      return ValueHead.of(lookup.head, lookup.operands) ?? this.get(userKey, sequence, view);
    const value =
      lookup.operands === undefined
        ? lookup.value
        : this.resolve(lookup.value && retained(lookup.value), lookup.operands);
    // A memtable finds a value as quickly as the row cache does.
    if (value !== undefined && value !== NOT_LOADED && !(isInMemtable && lookup.operands === undefined))
      rows?.add(hash, userKey, value);
    lookup.value = lookup.reference = lookup.operands = undefined;
    this.#spare = lookup;
    return value;
  }

  /** Goes on below the active memtable, and reads the value from its blob file. Returns true if no table was needed. */
  #findBelow(lookup: Lookup, view: TreeView | undefined, mode: ReadMode): boolean {
    for (const { memtable } of view?.memtables ?? this.#tree.sealed) if (memtable.find(lookup)) return true;
    const version = view?.version ?? this.#tree.versions.current;
    this.#findInTables(version, lookup);
    // A merge operator may change its base.
    if (lookup.reference !== undefined && lookup.head === undefined)
      lookup.value = this.#tables.readBlob(
        version.blobs,
        lookup.reference,
        true,
        lookup.operands === undefined ? mode : PLAIN,
      );
    return false;
  }

  #findCached(lookup: Lookup, view: TreeView | undefined, mode: ReadMode): boolean {
    const { observer } = this.#loader;
    this.#loader.observer = NEVER_WAITS;
    try {
      return this.#findBelow(lookup, view, mode);
    } finally {
      this.#loader.observer = observer;
    }
  }

  /** Reads from the files what `get` would read, and copies no value. Without `values`, a value's head is enough. Returns false if the value is not loaded. */
  touch(userKey: Buffer, values: boolean): boolean {
    const lookup = new Lookup(userKey, this.#tree.lastSequence, filterHash(userKey), false);
    lookup.headBytes = values ? 0 : 1;
    this.#find(lookup, undefined);
    const { reference, head } = lookup;
    const file = reference && head === undefined && rangeWith(this.#tree.versions.current.blobs, reference.id);
    return !file || this.#tables.blobReader(file).touch(reference);
  }

  /** True when `get` would give a value. Nothing is copied or merged. */
  has(userKey: Buffer, sequence: number, view?: TreeView): boolean {
    const lookup = new Lookup(userKey, sequence, filterHash(userKey), false);
    this.#find(lookup, view);
    return (lookup.value ?? lookup.reference ?? lookup.operands) !== undefined;
  }

  /** The blob value that a read of the key would use, if there is one. */
  referenceOf(userKey: Buffer, sequence: number): BlobReference | undefined {
    const lookup = new Lookup(userKey, sequence, filterHash(userKey), false);
    this.#find(lookup, undefined);
    return lookup.reference;
  }

  /** Bytes that tables and blob files use for the keys from `gte` up to `lt`, to within a block at each end of each. */
  approximateSize(gte: Buffer, lt: Buffer): number {
    let bytes = 0;
    for (const table of this.#tree.versions.current.tables()) {
      const isBeyond = compareEnd(table.largest, gte) < 0 || compareToUserKey(table.smallest, lt) >= 0;
      if (isBeyond) continue;
      const to = compareEnd(table.largest, lt) < 0 ? table.sizeBytes + blobBytesOf([table]) : this.#offsetOf(table, lt);
      const from = compareToUserKey(table.smallest, gte) >= 0 ? 0 : this.#offsetOf(table, gte);
      bytes += Math.max(0, to - from);
    }
    return bytes;
  }

  #offsetOf(table: TableMeta, userKey: Buffer): number {
    if (this.#offsets.size >= OFFSETS_MAX) this.#offsets.clear();
    const name = `${table.number} ${userKey.toString('latin1')}`;
    const offset = this.#offsets.get(name) ?? this.#tables.get(table).offsetOf(userKey);
    if (userKey.length <= OFFSET_KEY_BYTES_MAX) this.#offsets.set(name, offset);
    return offset;
  }

  /** All entries and range deletes of the view, the hidden ones too. */
  entries(
    view: TreeView,
    fillCache = true,
  ): { readonly source: MergingIterator; readonly covers: SpanCover | undefined } {
    return { source: new MergingIterator(this.#sources(view, fillCache)), covers: this.#covers(view) };
  }

  /** A walk over what `view` holds. */
  walk(view: TreeView, bounds: Bounds, fillCache = true): VisibleIterator {
    if (fillCache) this.#seeks.noteCursor(view.version);
    const { source, covers } = this.entries(view, fillCache);
    const { resolve, deadSpans } = this;
    const { gte, gt, lte, lt } = bounds;
    const { sequence, version } = view;
    const readBlob = (reference: BlobReference): Buffer => this.#tables.readBlob(version.blobs, reference, fillCache);
    return new VisibleIterator(source, { gte, gt, lte, lt, sequence, resolve, readBlob, covers, deadSpans });
  }

  #find(lookup: Lookup, view: TreeView | undefined): void {
    const tree = this.#tree;
    if (view === undefined && tree.active.find(lookup)) return;
    for (const { memtable } of view?.memtables ?? tree.sealed) if (memtable.find(lookup)) return;
    this.#findInTables(view?.version ?? tree.versions.current, lookup);
  }

  #findInTables(version: Version, lookup: Lookup): void {
    for (const table of version.level(0)) {
      if (covers(table, lookup.userKey) && this.#tables.get(table).find(lookup)) return;
    }
    for (let level = 1; level < LEVELS; level++) {
      if (version.levels[level]?.length === 0) continue;
      const table = version.tableFor(level, lookup.userKey);
      if (table !== undefined && this.#tables.get(table).find(lookup)) return;
    }
  }

  #sources(view: TreeView, fillCache: boolean): InternalIterator[] {
    const iteratorOf = (table: TableMeta): InternalIterator => this.#iteratorOf(table, fillCache);
    const sources: InternalIterator[] = [];
    for (const { memtable } of view.memtables) sources.push(memtable.iterator());
    for (const table of view.version.level(0)) sources.push(iteratorOf(table));
    for (let level = 1; level < LEVELS; level++) {
      const tables = view.version.level(level);
      if (tables.length > 0) sources.push(new LevelIterator(tables, iteratorOf));
    }
    return sources;
  }

  /** With range deletes a table may begin before its first entry. */
  #iteratorOf(table: TableMeta, fillCache: boolean): InternalIterator {
    const iterator = this.#tables.get(table).iterator({ fillCache });
    return hasRangeDeletes(table) ? iterator : new LateIterator(iterator, table.smallest);
  }

  /** The range deletes of the same sources, with the same ages. */
  #covers({ memtables, version, sequence }: TreeView): SpanCover | undefined {
    const covers: CoverSource[] = [];
    for (const [age, { memtable }] of memtables.entries()) {
      if (memtable.fragments !== undefined) covers.push(coverSource(age, memtable.fragments));
    }
    if (version.hasRangeDeletes) this.#tableCovers(version, memtables.length, covers);
    return covers.length === 0 ? undefined : new SpanCover(covers, sequence);
  }

  #tableCovers(version: Version, firstAge: number, covers: CoverSource[]): void {
    const open = (table: TableMeta) => this.#tables.get(table).rangeDeletes ?? NO_RANGE_DELETES;
    let age = firstAge;
    for (const table of version.level(0)) {
      if (hasRangeDeletes(table)) covers.push(coverSource(age, open(table)));
      age++;
    }
    for (let level = 1; level < LEVELS; level++) {
      const tables = version.rangeDeleteTables[level] as readonly TableMeta[];
      if (tables.length > 0) covers.push(new LevelCover(age, tables, open));
      if (version.level(level).length > 0) age++;
    }
  }
}

const NO_RANGE_DELETES = new FragmentList();

function coverSource(age: number, fragments: FragmentList): CoverSource {
  return { age, spanAt: (key, keyLength, sequence, span) => fragments.spanAt(key, keyLength, sequence, span) };
}

function covers(table: TableMeta, userKey: Buffer): boolean {
  return compareToUserKey(table.smallest, userKey) <= 0 && compareEnd(table.largest, userKey) >= 0;
}

export function resolverOf(name: string): Resolve {
  const operator = mergeOperator(name);
  return (base, operandsNewestFirst) => {
    if (operator === undefined)
      throw new LsmError('LSM_OPTIONS', 'the directory holds merges: open it with mergeOperatorName');
    const newest = operandsNewestFirst[0] as Buffer;
    if (isPatchOf(operator, newest)) return withHeadPatch(base, newest);
    return mergeWith(operator, base, operandsNewestFirst.toReversed());
  };
}
