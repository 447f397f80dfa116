/**
 * Caches open tables and blob files by number, with limits on their count and their memory. Every open descriptor
 * belongs to an entry of the cache, so the count limit also applies to descriptors. If a reader is evicted while an
 * iterator still uses it, the reader reopens its file, which puts it back into the cache.
 */
import { type BlobMeta, type BlobReference, rangeWith } from '../blob/blob-format.ts';
import { BlobReader } from '../blob/blob-reader.ts';
import { LsmError } from '../errors.ts';
import type { ImmutableFileDependencies } from '../file-system/immutable-file.ts';
import type { TableSalt } from '../compaction/job.ts';
import { blobFileName, tableFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import type { ReadCounters } from '../sstable/read-counters.ts';
import { COLD_READ, NOT_LOADED } from '../reads/cold-read.ts';
import { PLAIN, type ReadMode } from '../reads/read-mode.ts';
import type { PageLoader } from '../reads/page-loader.ts';
import type { TableFileDependencies } from '../sstable/table-file.ts';
import { TableReader } from '../sstable/table-reader.ts';
import type { BlockCache } from './block-cache.ts';
import { ClockCache, CacheNode } from './clock-cache.ts';

/** The fields of a table's MANIFEST entry that are needed to open the table. */
export interface TableIdentity {
  readonly number: number;
  readonly sizeBytes: number;
  readonly salt: TableSalt;
  readonly globalSequence?: number;
}

export interface TableCacheDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly counters: ReadCounters;
  readonly loader?: PageLoader;
  readonly blockCache?: BlockCache;
  /** Called with the number of a table whose filter cannot be read. */
  readonly onCorruptFilter?: (tableNumber: number) => void;
}

class OpenTable extends CacheNode {
  readonly number: number;
  reader: TableReader | BlobReader | undefined;
  listed = false;
  readonly onEvicted: (table: OpenTable) => void;

  constructor(number: number, onEvicted: (table: OpenTable) => void) {
    super(0);
    this.onEvicted = onEvicted;
    this.number = number;
  }
}

/** The open files of one engine, or of several that share the limits. */
export type OpenTables = ClockCache<OpenTable>;

/** `bytesMax` limits the memory for indexes and filters. */
export function openTablesOf(countMax: number, bytesMax: number = Infinity): OpenTables {
  return new ClockCache<OpenTable>(bytesMax, (table) => table.onEvicted(table), countMax);
}

export class TableCache {
  readonly #dependencies: TableCacheDependencies;
  readonly #tables = new Map<number, OpenTable>();
  readonly #open: OpenTables;

  constructor(dependencies: TableCacheDependencies, open: OpenTables) {
    this.#dependencies = dependencies;
    this.#open = open;
  }

  /** Number of open descriptors. */
  get openCount(): number {
    return this.#tables.size;
  }

  /** The reader of a table, opened if need be. Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT, LSM_IO. */
  get(table: TableIdentity): TableReader {
    const known = this.#tables.get(table.number);
    if (known === undefined) return this.#openTable(table);
    known.isUsed = true;
    return known.reader as TableReader;
  }

  /** Returns the reader of a blob file. The caller must use it before the next call to the cache. */
  blobReader(file: BlobMeta): BlobReader {
    const known = this.#tables.get(file.number);
    if (known !== undefined) {
      known.isUsed = true;
      return known.reader as BlobReader;
    }
    const reader = new BlobReader(file, this.#immutableFile(file), this.#dependencies.blockCache);
    this.#opened(Object.assign(new OpenTable(file.number, this.#evicted), { reader, weight: reader.memoryBytes }));
    return reader;
  }

  /** Reads a value from the blob files of a version. Throws the same errors as `get`. */
  readBlob(files: readonly BlobMeta[], reference: BlobReference, fillCache = true, mode: ReadMode = PLAIN): Buffer {
    const file = rangeWith(files, reference.id);
    if (file === undefined)
      throw new LsmError('LSM_CORRUPTION', `no blob file has value ${reference.id}`, { kind: 'missing' });
    const value = this.blobReader(file).value(reference, fillCache, mode.memory);
    if (value === NOT_LOADED && !mode.isTry) throw COLD_READ;
    return value;
  }

  /** Closes a table that will not be read again, and gives up its cached blocks. */
  remove(number: number): void {
    const table = this.#tables.get(number);
    if (table !== undefined) this.#drop(table);
  }

  /** Closes all tables. */
  close(): void {
    for (const table of [...this.#tables.values()]) this.#drop(table);
  }

  #fileOf(table: TableIdentity): TableFileDependencies {
    return { ...this.#immutableFile(table), salt: table.salt };
  }

  #immutableFile(file: TableIdentity | BlobMeta): ImmutableFileDependencies {
    const [{ number, sizeBytes }, isBlobFile] = [file, 'firstId' in file];
    const name = isBlobFile ? blobFileName(number) : tableFileName(number);
    const { fileSystem, directory, counters, loader } = this.#dependencies;
    const observed = loader && { loader, table: { number, sizeBytes, isBlobFile } };
    return { fileSystem, path: `${directory}/${name}`, sizeBytes, counters, observed };
  }

  #openTable(identity: TableIdentity): TableReader {
    const { number, globalSequence = 0 } = identity;
    const { blockCache, onCorruptFilter } = this.#dependencies;
    const table = new OpenTable(number, this.#evicted);
    try {
      const reader = TableReader.openSync({
        ...this.#fileOf(identity),
        globalSequence,
        ...(blockCache === undefined ? {} : { blockCache }),
        onOpen: () => table.reader && this.#opened(table),
        ...(onCorruptFilter === undefined ? {} : { onCorruptFilter: () => onCorruptFilter(number) }),
      });
      table.reader = reader;
      table.weight = reader.memoryBytes;
      this.#opened(table);
      return reader;
    } catch (error) {
      this.#drop(table);
      throw error;
    }
  }

  #opened(table: OpenTable): void {
    if (table.listed) return;
    // The table has two readers if it was opened again after an eviction, and an iterator still uses the evicted one.
    const other = this.#tables.get(table.number);
    if (other !== undefined && other !== table) this.#drop(other);
    table.listed = true;
    this.#tables.set(table.number, table);
    this.#open.add(table);
  }

  readonly #evicted = (table: OpenTable): void => {
    table.listed = false;
    this.#drop(table);
  };

  #drop(table: OpenTable): void {
    if (this.#tables.get(table.number) === table) this.#tables.delete(table.number);
    if (table.listed) this.#open.remove(table);
    table.listed = false;
    table.reader?.close();
  }
}
