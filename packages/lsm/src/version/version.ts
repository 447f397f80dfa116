/**
 * Which tables and blob files make up the data: an immutable value, replaced by each flush and compaction.
 *
 *   level 0   newest first, ranges overlap
 *   level 1…  sorted by key, disjoint: at most one table of a level holds a user key
 *
 * All entries of a user key in level n are newer than those in level n + 1. Range deletes count with all user keys that
 * they cover: they are within the range of their table.
 */
import { strict as assert } from 'node:assert';
import type { BlobMeta } from '../blob/blob-format.ts';
import { blobBytesOf } from '../blob/table-references.ts';
import { blobFileName, tableFileName } from '../file-system/file-names.ts';
import type { TableSalt } from '../compaction/job.ts';
import { compareInternalKeys, isEndOfRange, TRAILER_BYTES, userKeyOf } from '../encoding/internal-key.ts';
import { compareRanges } from '../encoding/key-order.ts';
import { PROPERTY_RANGE_DELETES } from '../sstable/properties.ts';

export const LEVELS = 7;

export interface TableMeta {
  readonly number: number;
  readonly sizeBytes: number;
  readonly salt: TableSalt;
  /** Internal keys. `largest` may be the end of a range delete, whose user key is not included (`isEndOfRange`). */
  readonly smallest: Buffer;
  readonly largest: Buffer;
  readonly smallestSequence: number;
  readonly largestSequence: number;
  /** Not 0: every entry of the table counts as written at this sequence (ingested tables). */
  readonly globalSequence: number;
  readonly entries: number;
  /** CRC-32 of the whole file. */
  readonly checksum: number;
  /** What later versions may want to know of a table; kept as it is by those that do not know it. */
  readonly properties: ReadonlyMap<string, Buffer>;
}

export interface TableChange {
  readonly level: number;
  readonly table: TableMeta;
}

export interface BlobSpace {
  /** The size of all records in blob files, and of those that no table refers to. */
  readonly recordBytes: number;
  readonly garbageBytes: number;
}

export class Version {
  static readonly empty = new Version(Array.from({ length: LEVELS }, () => []));

  readonly levels: readonly (readonly TableMeta[])[];
  /** Per level, the tables that hold range deletes, in the order of the level. */
  readonly rangeDeleteTables: readonly (readonly TableMeta[])[];
  readonly hasRangeDeletes: boolean;
  /** In the order of their ids. */
  readonly blobs: readonly BlobMeta[];
  /** Above all ids of this version and those that it was made from. */
  readonly nextBlobId: number;
  #blobSpace: BlobSpace | undefined;

  /** `before`: the version that most levels are from. All tables come through `apply`, which checks them. */
  private constructor(levels: readonly (readonly TableMeta[])[], before?: Version, blobs = before?.blobs ?? []) {
    this.blobs = blobs;
    this.nextBlobId = Math.max(before?.nextBlobId ?? 0, (blobs.at(-1)?.lastId ?? 0) + 1);
    this.levels = levels;
    this.rangeDeleteTables = levels.map((tables, level) => {
      const known = tables === before?.levels[level] ? before.rangeDeleteTables[level] : undefined;
      return known ?? tables.filter(hasRangeDeletes);
    });
    this.hasRangeDeletes = this.rangeDeleteTables.some((tables) => tables.length > 0);
  }

  level(number: number): readonly TableMeta[] {
    return this.levels[number] as readonly TableMeta[];
  }

  /**
   * The version after removing and adding tables. Asserts that those to be removed are there, and that those that are added
   * overlap nothing in their level. It looks at the keys of these and their neighbours alone: there may be ten thousand others.
   */
  apply(
    added: readonly TableChange[],
    removed: readonly { readonly level: number; readonly number: number }[],
  ): Version {
    const levels = this.levels.map((tables, level) => {
      const gone = removed.filter((change) => change.level === level);
      const come = added.filter((change) => change.level === level);
      if (gone.length + come.length === 0) return tables;
      const left = without(level, tables, gone);
      insert(level, left, come);
      return left;
    });
    return new Version(levels, this);
  }

  /** The version after removing and adding blob files. */
  withBlobs(added: readonly BlobMeta[] = [], removed: readonly number[] = []): Version {
    if (added.length + removed.length === 0) return this;
    const gone = new Set(removed);
    const blobs = this.blobs.filter(({ number }) => !gone.delete(number)).concat(added);
    for (const number of gone) assert.fail(`blob file ${number} is not in the version`);
    blobs.sort((a, b) => a.firstId - b.firstId);
    assert.ok(
      blobs.every((file, i) => file.firstId > (blobs[i - 1]?.lastId ?? 0)),
      'the ids of two blob files overlap',
    );
    return new Version(this.levels, this, blobs);
  }

  get blobSpace(): BlobSpace {
    if (this.#blobSpace !== undefined) return this.#blobSpace;
    const recordBytes = this.blobs.reduce((sum, file) => sum + file.recordBytes, 0);
    this.#blobSpace = { recordBytes, garbageBytes: recordBytes - blobBytesOf(this.tables()) };
    return this.#blobSpace;
  }

  files(): (TableMeta | BlobMeta)[] {
    return [...this.tables(), ...this.blobs];
  }

  tables(): TableMeta[] {
    return this.levels.flat();
  }

  levelSizeBytes(level: number): number {
    return this.level(level).reduce((sum, table) => sum + table.sizeBytes, 0);
  }

  /**
   * Tables of `level` that may hold user keys from `smallest` to `largest`, both included. `tables`: some of the level's tables, in their order, where only
   * these are asked for.
   */
  overlapping(level: number, smallest: Buffer, largest: Buffer, tables = this.level(level)): TableMeta[] {
    const beginsBefore = (table: TableMeta) => compareToUserKey(table.smallest, largest) <= 0;
    if (level === 0) return tables.filter((table) => compareEnd(table.largest, smallest) >= 0 && beginsBefore(table));
    const first = firstEndingAtOrAfter(tables, smallest);
    let end = first;
    while (end < tables.length && beginsBefore(tables[end] as TableMeta)) end++;
    return tables.slice(first, end);
  }

  /** The one table of a level below 0 whose range holds the user key. */
  tableFor(level: number, userKey: Buffer): TableMeta | undefined {
    const tables = this.level(level);
    const at = firstEndingAtOrAfter(tables, userKey);
    const table = tables[at];
    return table !== undefined && compareToUserKey(table.smallest, userKey) <= 0 ? table : undefined;
  }
}

export function isBlobFile(file: TableMeta | BlobMeta): file is BlobMeta {
  return 'firstId' in file;
}

export function fileNameOf(file: TableMeta | BlobMeta): string {
  return isBlobFile(file) ? blobFileName(file.number) : tableFileName(file.number);
}

/** Index of the first table that does not end before `userKey`. */
export function firstEndingAtOrAfter(tables: readonly TableMeta[], userKey: Buffer): number {
  let low = 0;
  let high = tables.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareEnd((tables[middle] as TableMeta).largest, userKey) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Order of an internal key's user key against a user key. */
export function compareToUserKey(internalKey: Buffer, userKey: Buffer): number {
  return compareRanges(internalKey, 0, internalKey.length - TRAILER_BYTES, userKey, 0, userKey.length);
}

/** As `compareToUserKey`, of a table's largest key: one that ends a range delete is before its own user key. */
export function compareEnd(largest: Buffer, userKey: Buffer): number {
  const order = compareToUserKey(largest, userKey);
  return order === 0 && isEndOfRange(largest) ? -1 : order;
}

export function hasRangeDeletes(table: TableMeta): boolean {
  return table.properties.has(PROPERTY_RANGE_DELETES);
}

function newestFirst(a: TableMeta, b: TableMeta): number {
  return b.largestSequence - a.largestSequence || b.number - a.number;
}

function byKey(a: TableMeta, b: TableMeta): number {
  return compareInternalKeys(a.smallest, b.smallest);
}

function without(level: number, tables: readonly TableMeta[], removed: readonly { readonly number: number }[]) {
  const numbers = new Set(removed.map(({ number }) => number));
  assert.equal(numbers.size, removed.length, `a table is removed twice from level ${level}`);
  const left = tables.filter(({ number }) => !numbers.delete(number));
  for (const number of numbers) assert.fail(`table ${number} is not in level ${level}`);
  return left;
}

function insert(level: number, tables: TableMeta[], added: readonly TableChange[]): void {
  const order = level === 0 ? newestFirst : byKey;
  // Sorted first, so that the tables of a whole level are appended one after another.
  for (const table of added.map((change) => change.table).sort(order)) {
    let low = 0;
    let high = tables.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (order(tables[middle] as TableMeta, table) < 0) low = middle + 1;
      else high = middle;
    }
    if (level > 0) {
      assert.ok(compareInternalKeys(table.smallest, table.largest) <= 0, `table ${table.number} ends before it begins`);
      if (low > 0) assertDisjoint(level, tables[low - 1] as TableMeta, table);
      if (low < tables.length) assertDisjoint(level, table, tables[low] as TableMeta);
    }
    tables.splice(low, 0, table);
  }
}

function assertDisjoint(level: number, table: TableMeta, next: TableMeta): void {
  const isApart = compareEnd(table.largest, userKeyOf(next.smallest)) < 0;
  assert.ok(isApart, `level ${level}: tables ${table.number} and ${next.number} overlap`);
}
