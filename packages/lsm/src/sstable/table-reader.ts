/**
 * Reads one table. Opening the table checks its size, footer, format and salt, and keeps the index (or its top level),
 * the filter and the properties in memory. Other blocks are read and checked on demand. A reader never changes and
 * stays usable, because it reopens its file when needed (table-file.ts).
 *
 * If the footer, the index or the properties are corrupt, opening or reading fails with LSM_CORRUPTION. If the filter
 * is corrupt, the table is read without it. Corruption is never reported as an absent key.
 */
import { Buffer } from 'node:buffer';
import { decodeReference } from '../blob/blob-format.ts';
import { blobBytesAt } from '../blob/table-references.ts';
import type { BlockCache, TableBlocks } from '../cache/block-cache.ts';
import { LsmError } from '../errors.ts';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { FilterProbe } from '../encoding/bloom-filter.ts';
import { unlessLost } from '../file-system/io-error.ts';
import {
  KIND_BLOB_REFERENCE,
  KIND_SEEK,
  kindAt,
  makeInternalKey,
  SEQUENCE_MAX,
  TRAILER_BYTES,
  userKeyOf,
  writeTrailer,
} from '../encoding/internal-key.ts';
import { GlobalSequenceIterator } from '../iterator/global-sequence-iterator.ts';
import type { InternalIterator } from '../iterator/iterator.ts';
import type { Lookup } from '../reads/lookup.ts';
import { FragmentList } from '../range-delete/fragment-list.ts';
import { Block, corruptBlock, FIND_CONTINUES, FIND_ENDED, findInBlock } from './block.ts';
import { BlockIterator } from './block-iterator.ts';
import type { BlockHandle, Footer } from './format.ts';
import { decodeHandle } from './index-builder.ts';
import { IndexCursor } from './index-cursor.ts';
import { keyDirectoryOf, searchStart } from './key-directory.ts';
import * as properties from './properties.ts';
import { countSequences, decodeRangeDeletes } from './range-delete-block.ts';
import { TableFile, type TableFileDependencies } from './table-file.ts';
import { type BlockSource, TableIterator } from './table-iterator.ts';

export interface TableReaderDependencies extends TableFileDependencies {
  /**
   * If not 0, the sequence number that replaces the stored sequence number of every entry.
   * @default 0
   */
  readonly globalSequence?: number;
  /** Without a block cache, each block is read from the file every time. */
  readonly blockCache?: BlockCache;
  /** Called if the filter is unreadable. The table is read without it, and a rewrite of the table creates a new one. */
  readonly onCorruptFilter?: () => void;
}

/** The contents of the table's properties block. */
export interface TableProperties {
  readonly entries: number;
  readonly deletes: number;
  readonly merges: number;
  readonly rangeDeletes: number;
  readonly dataBlocks: number;
  /** The smallest and the largest internal key of the table. */
  readonly smallest: Buffer;
  readonly largest: Buffer;
  readonly smallestSequence: number;
  readonly largestSequence: number;
  readonly bag: properties.PropertyBag;
}

export interface TableIteratorOptions {
  /**
   * Put blocks that had to be read into the block cache.
   * @default true
   */
  readonly fillCache?: boolean;
}

/** The approximate memory of an open table's objects and descriptor. */
const READER_BYTES = 8 * 1024;

/** The buffer for the seek key of point reads. They are synchronous, so they never use it at the same time. */
let seekBuffer = Buffer.allocUnsafeSlow(1024);
let seekView = seekBuffer.subarray(0, TRAILER_BYTES);

export class TableReader implements BlockSource {
  readonly properties: TableProperties;
  readonly #dependencies: TableReaderDependencies;
  readonly #file: TableFile;
  readonly #filter: FilterProbe | undefined;
  /** The index block, or the top level of a partitioned index. Undefined in a table without entries. */
  readonly #index: Block | undefined;
  /** The table's range deletes, or undefined if it has none. */
  readonly rangeDeletes: FragmentList | undefined;
  readonly #indexLevels: 1 | 2;
  readonly #cached: TableBlocks | undefined;
  readonly #findCursor: IndexCursor;
  readonly #globalSequence: number;
  /** The approximate memory that the reader keeps for the table. */
  readonly memoryBytes: number;

  /** The constructor is private. Use `openSync` to open a table. */
  private constructor(dependencies: TableReaderDependencies, file: TableFile, footer: Footer) {
    this.#dependencies = dependencies;
    this.#file = file;
    this.#globalSequence = dependencies.globalSequence ?? 0;
    this.#indexLevels = footer.indexLevels;
    this.#index =
      footer.index.length === 0 ? undefined : this.#parse(file.readBlock(footer.index), footer.index.offset);
    this.#filter = this.#openFilter(footer.filter);
    this.properties = readProperties(file.readBlock(footer.properties), file.path);
    this.#cached = dependencies.blockCache?.table(dependencies.sizeBytes, this.properties.dataBlocks);
    this.memoryBytes =
      READER_BYTES + (this.#index?.bytes.length ?? 0) + footer.filter.length + footer.properties.length;
    this.rangeDeletes = footer.hasRangeDeletes ? this.#openRangeDeletes() : undefined;
    this.#findCursor = this.indexCursor();
  }

  /**
   * Opens a table and checks all that it keeps in memory.
   * Throws LSM_CORRUPTION (kind `missing`, `size`, `footer`, `salt`, …), LSM_INCOMPATIBLE_FORMAT, LSM_IO.
   */
  static openSync(dependencies: TableReaderDependencies): TableReader {
    const file = new TableFile(dependencies);
    try {
      return new TableReader(dependencies, file, file.readFooter());
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /**
   * Passes the visible entries of the sought key to `lookup`, newest first. Returns true if the lookup needs no older
   * entry. Throws LSM_CORRUPTION, LSM_IO.
   */
  find(lookup: Lookup): boolean {
    // A table with a global sequence has one entry for each user key, so the stored sequences do not matter.
    if (lookup.sequence < this.#globalSequence) return false;
    if (this.rangeDeletes !== undefined) return this.#findUnderRanges(this.rangeDeletes, lookup);
    return this.#findEntries(lookup);
  }

  /**
   * Like `find`, for a table with range deletes. A range delete that covers the key hides its older entries, in this
   * table and in all tables below it, so the lookup ends here.
   */
  #findUnderRanges(rangeDeletes: FragmentList, lookup: Lookup): boolean {
    lookup.cover = rangeDeletes.coverAt(lookup.userKey, lookup.userKey.length, lookup.sequence);
    return this.#findEntries(lookup) || lookup.cover > 0;
  }

  #findEntries(lookup: Lookup): boolean {
    const filter = this.#filter;
    if (filter !== undefined && !this.#mayContain(filter, lookup)) return false;
    const seekKey = seekKeyOf(lookup);
    const cursor = this.#findCursor;
    const { counters } = this.#dependencies;
    counters.indexSteps += this.#indexLevels;
    for (cursor.seek(seekKey); cursor.valid; cursor.next()) {
      const result = this.#findAt(cursor, seekKey, lookup);
      counters.bytesCopied += lookup.value?.length ?? 0;
      if (result !== FIND_CONTINUES) return result !== FIND_ENDED;
    }
    return false;
  }

  #findAt(cursor: IndexCursor, seekKey: Buffer, lookup: Lookup): number {
    if (cursor.isLone && !userKeyOf(cursor.key).equals(lookup.userKey)) return FIND_ENDED;
    const block = this.#blockToSearch(cursor);
    try {
      return findInBlock(block, searchStart(block, seekKey), seekKey, lookup);
    } catch (error) {
      throw this.#located(error, cursor.offset);
    }
  }

  #mayContain(filter: FilterProbe, lookup: Lookup): boolean {
    const counters = this.#dependencies.counters;
    counters.filterProbes++;
    if (filter.mayContain(lookup.filterHash)) return true;
    counters.filterNegatives++;
    return false;
  }

  /** Walks all entries of the table. */
  iterator(options: TableIteratorOptions = {}): InternalIterator {
    const stored = new TableIterator(this, options.fillCache ?? true);
    return this.#globalSequence === 0 ? stored : new GlobalSequenceIterator(stored, this.#globalSequence);
  }

  indexCursor(): IndexCursor {
    return new IndexCursor(
      this.#index,
      this.#indexLevels === 1 ? undefined : (handle) => this.block(handle, this.#cached !== undefined),
    );
  }

  /** A block by its handle, from the cache or the file. Throws LSM_CORRUPTION, LSM_IO. */
  block(handle: BlockHandle, fillCache: boolean): Block {
    return this.#cachedBlock(handle) ?? this.#readBlock(handle, fillCache);
  }

  /** Returns a block for a point read. An uncached block may be valid only until the next read. */
  #blockToSearch(handle: BlockHandle): Block {
    const cached = this.#cachedBlock(handle);
    if (cached !== undefined) return cached;
    if (this.#cached?.admits(handle.offset, handle.length)) return this.#readBlock(handle, true);
    return this.#parse(this.#file.borrowBlock(handle), handle.offset);
  }

  #cachedBlock({ offset }: BlockHandle): Block | undefined {
    const { counters, observed } = this.#dependencies;
    observed?.loader.observer?.used?.(observed.table, offset);
    const cached = this.#cached?.get(offset);
    if (cached === undefined) counters.cacheMisses++;
    else counters.cacheHits++;
    return cached;
  }

  #readBlock(handle: BlockHandle, fillCache: boolean): Block {
    if (!fillCache) return this.#parse(this.#file.readPassingBlock(handle), handle.offset);
    const block = this.#parse(this.#file.readBlock(handle), handle.offset);
    this.#keep(block, handle);
    return block;
  }

  #keep(block: Block, handle: BlockHandle): void {
    if (this.#cached === undefined) return;
    try {
      block.directory = keyDirectoryOf(block);
    } catch (error) {
      throw this.#located(error, handle.offset);
    }
    this.#cached.put(handle.offset, block);
  }

  /**
   * Estimates a key's position in the data, in bytes: the offset of its block, plus the size of the blob values before
   * the key.
   */
  offsetOf(userKey: Buffer): number {
    const cursor = this.indexCursor();
    cursor.seek(makeInternalKey(userKey, SEQUENCE_MAX, KIND_SEEK));
    const offset = cursor.valid ? cursor.offset : this.#dependencies.sizeBytes;
    const { bag } = this.properties;
    if (!bag.has(properties.PROPERTY_REFERENCES)) return offset;
    const { before, within } = blobBytesAt(bag, offset);
    const block = within > 0 && !cursor.isLone ? unlessLost(() => this.block(cursor, true)) : undefined;
    return offset + before + blobBytesInBlock(block, userKey);
  }

  get isOpen(): boolean {
    return this.#file.isOpen;
  }

  /** Releases the file descriptor and the cached blocks. A later read opens the file again. */
  close(): void {
    this.#cached?.clear();
    this.#file.close();
  }

  #openRangeDeletes(): FragmentList {
    const { bag } = this.properties;
    const handle = decodeHandle(properties.bytesProperty(bag, properties.PROPERTY_RANGE_DELETE_BLOCK));
    try {
      const fragments = decodeRangeDeletes(new Block(this.#file.readBlock(handle)));
      if (countSequences(fragments) === this.properties.rangeDeletes) return new FragmentList(fragments);
      throw corruptBlock(`holds ${countSequences(fragments)} range deletes, not ${this.properties.rangeDeletes}`);
    } catch (error) {
      throw this.#located(error, handle.offset);
    }
  }

  #openFilter(handle: BlockHandle): FilterProbe | undefined {
    if (handle.length === 0) return undefined;
    // Without its filter, the table may hold any key.
    const probe = unlessLost(() => FilterProbe.open(this.#file.readBlock(handle)));
    if (probe !== undefined) return probe;
    this.#dependencies.counters.filtersDamaged++;
    this.#dependencies.onCorruptFilter?.();
    return undefined;
  }

  #parse(bytes: Buffer, offset: number): Block {
    try {
      return new Block(bytes);
    } catch (error) {
      throw this.#located(error, offset);
    }
  }

  /** Adds the file and the block's offset to an LsmError that names no file. */
  #located(error: unknown, offset: number): unknown {
    if (!(error instanceof LsmError) || error.file !== undefined) return error;
    const { path } = this.#dependencies;
    const kind = error.kind ?? 'block';
    return new LsmError(error.code, `${path}: ${error.message} (block at ${offset})`, {
      cause: error,
      file: path,
      offset,
      kind,
    });
  }
}

function blobBytesInBlock(block: Block | undefined, until: Buffer): number {
  const entries = new BlockIterator();
  let bytes = 0;
  entries.reset(block);
  for (entries.seekToFirst(); entries.valid() && userKeyOf(entries.key()).compare(until) < 0; entries.next()) {
    const key = entries.key();
    if (kindAt(key, key.length) === KIND_BLOB_REFERENCE) bytes += decodeReference(entries.value()).recordBytes;
  }
  return bytes;
}

function seekKeyOf(lookup: Lookup): Buffer {
  const userKey = lookup.userKey;
  const length = userKey.length + TRAILER_BYTES;
  if (length > seekBuffer.length) seekBuffer = Buffer.allocUnsafeSlow(length * 2);
  if (length !== seekView.length) seekView = seekBuffer.subarray(0, length);
  copyBytes(userKey, 0, seekView, 0, userKey.length);
  writeTrailer(seekView, userKey.length, lookup.sequence, KIND_SEEK);
  return seekView;
}

function readProperties(bytes: Buffer, file: string): TableProperties {
  try {
    const bag = properties.decodeProperties(bytes);
    return {
      entries: properties.numberProperty(bag, properties.PROPERTY_ENTRIES),
      deletes: properties.numberProperty(bag, properties.PROPERTY_DELETES),
      merges: properties.numberProperty(bag, properties.PROPERTY_MERGES),
      rangeDeletes: bag.has(properties.PROPERTY_RANGE_DELETES)
        ? properties.numberProperty(bag, properties.PROPERTY_RANGE_DELETES)
        : 0,
      dataBlocks: properties.numberProperty(bag, properties.PROPERTY_DATA_BLOCKS),
      smallest: properties.bytesProperty(bag, properties.PROPERTY_SMALLEST),
      largest: properties.bytesProperty(bag, properties.PROPERTY_LARGEST),
      smallestSequence: properties.numberProperty(bag, properties.PROPERTY_SMALLEST_SEQUENCE),
      largestSequence: properties.numberProperty(bag, properties.PROPERTY_LARGEST_SEQUENCE),
      bag,
    };
  } catch (cause) {
    throw new LsmError('LSM_CORRUPTION', `${file}: properties cannot be decoded`, { cause, file, kind: 'properties' });
  }
}
