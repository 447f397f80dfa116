/**
 * Tracks corrupt tables, and decides how compaction works around them (decision 0013). Compaction never reads a corrupt
 * table, and the table stays in its level. Newer data within its key range must stay above it, so that every read
 * either returns the correct result or reports the corruption.
 *
 *   above    [a ········ f ·· k ········ z]     is split at f and after k:
 *   level        [corrupt: f ·· k]             a…f and k…z go down, f…k stays above
 *
 * A table that lies entirely within the key range of a corrupt table is *settled*: none of its data can move down. In
 * level 0, a settled table must also overlap no other table. Overlapping tables are repeatedly merged into one, as if
 * level 0 were the last level, so that the amount of their data bounds their number.
 *
 * The MANIFEST records the corruption as a property of the table, so that the next open knows of it (decision 0013).
 *
 * A corrupt blob file hinders no compaction. It is only left out of garbage collection.
 */
import { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import { numberOfFile, tableFileName } from '../file-system/file-names.ts';
import { PROPERTY_CORRUPTION } from '../sstable/properties.ts';
import type { VersionEdit } from '../version/version-edit.ts';
import type { TableMeta, Version } from '../version/version.ts';
import { isSpanWithin, type KeySpan, spanOf, spansOverlap } from './key-span.ts';

export interface Descent {
  readonly level: number;
  /** The input tables from `level`, in the order in which the version lists them. */
  readonly upper: readonly TableMeta[];
  readonly outputLevel: number;
}

export class Quarantine {
  /** Corrupt blob files by number, with the error message. */
  readonly blobs = new Map<number, string>();
  readonly #tables = new Map<number, LsmError>();
  /** True if nothing has changed since the corruption was last recorded in the MANIFEST. */
  #isRecorded = true;

  /** Corrupt tables by number, with the error. */
  get tables(): ReadonlyMap<number, LsmError> {
    return this.#tables;
  }

  /**
   * Quarantines the file that a corruption error names. Returns false if the error names no file, or if the file is
   * already quarantined.
   */
  add(error: unknown): boolean {
    if (!(error instanceof LsmError) || error.code !== 'LSM_CORRUPTION') return false;
    const [table, blob] = [numberOfFile('table', error.file), numberOfFile('blob', error.file)];
    if (table !== undefined && !this.#tables.has(table)) this.#tables.set(table, error);
    else if (blob !== undefined && !this.blobs.has(blob)) this.blobs.set(blob, error.message);
    else return false;
    this.#isRecorded = false;
    return true;
  }

  /** Quarantines the tables and blob files that the MANIFEST records as corrupt. */
  recall(version: Version): void {
    for (const { number, corruption } of version.blobs)
      if (corruption !== undefined) this.blobs.set(number, corruption);
    for (const { number, properties } of version.tables()) {
      const damage = properties.get(PROPERTY_CORRUPTION);
      if (damage !== undefined) this.#tables.set(number, decodeCorruption(damage, tableFileName(number)));
    }
  }

  /** Releases a file from quarantine after all of it could be read. Returns true if the file was quarantined. */
  lift(number: number): boolean {
    if (!this.#tables.delete(number) && !this.blobs.delete(number)) return false;
    this.#isRecorded = false;
    return true;
  }

  /** Returns an edit with the quarantine changes that the MANIFEST lacks, or undefined if there are none. */
  unrecorded(version: Version): VersionEdit | undefined {
    if (this.#isRecorded) return undefined;
    const changed = version.levels.flatMap((tables, level) =>
      tables
        .filter((table) => this.has(table) !== table.properties.has(PROPERTY_CORRUPTION))
        .map((table) => ({ level, table: withCorruption(table, this.#tables.get(table.number)) })),
    );
    const blobsAdded = version.blobs
      .filter(({ number, corruption }) => corruption !== this.blobs.get(number))
      .map((file) => ({ ...file, corruption: this.blobs.get(file.number) }));
    if (changed.length + blobsAdded.length === 0) {
      this.#isRecorded = true;
      return undefined;
    }
    const removed = changed.map(({ level, table }) => ({ level, number: table.number }));
    return { removed, added: changed, blobsRemoved: blobsAdded.map(({ number }) => number), blobsAdded };
  }

  has({ number }: TableMeta): boolean {
    return this.#tables.has(number);
  }

  /** Removes the files that are no longer in `version` from the quarantine. */
  keepOnly(version: Version): void {
    if (this.#tables.size + this.blobs.size === 0) return;
    const left = new Set(version.files().map(({ number }) => number));
    for (const files of [this.#tables, this.blobs])
      for (const number of files.keys()) if (!left.has(number)) files.delete(number);
  }

  /** Returns the tables of a level that a compaction can act on. Only these count towards the level's limit. */
  pressing(version: Version, level: number): readonly TableMeta[] {
    if (this.#tables.size === 0) return version.level(level);
    if (level === 0) return this.#groups(version).flat();
    const below = this.#damaged(version, level + 1).map(spanOf);
    return version.level(level).filter((table) => !this.has(table) && !isWithinAny(spanOf(table), below));
  }

  /**
   * Returns the tables of a level that a compaction may move down now, in the level's order. They are a subset of the
   * result of `pressing`. In level 0, the returned tables move together.
   */
  movable(version: Version, level: number): readonly TableMeta[] {
    if (this.#tables.size === 0 || level > 0) return this.pressing(version, level);
    // In level 0, the tables that are older than a corrupt table must move down before the newer ones. Otherwise a read
    // would find older data first.
    return this.#groups(version).find((group) => group.length > 0) ?? [];
  }

  /** Returns the corrupt tables of the output level that block the compaction. No data may move into their ranges. */
  blockers(version: Version, { level, upper, outputLevel }: Descent): readonly TableMeta[] {
    if (this.#tables.size === 0 || outputLevel === level) return [];
    // A corrupt table that lies between two input tables also blocks, because no output table may span it.
    const all = hullOf(upper.map(spanOf));
    return this.#damaged(version, outputLevel).filter((table) => spansOverlap(all, spanOf(table)));
  }

  /**
   * Returns the corrupt tables of level 0 that lie below tables of `upper`. The upper tables are split at the bounds of
   * the corrupt tables before anything moves down, because the level-1 data that they would be merged with is older
   * than the corrupt tables.
   */
  splits(version: Version, { level, upper, outputLevel }: Descent): readonly TableMeta[] {
    if (this.#tables.size === 0 || level > 0 || outputLevel === 0) return [];
    const tables = version.level(0);
    const oldest = Math.max(...upper.map((table) => tables.indexOf(table)));
    const spans = upper.map(spanOf);
    const isBelow = (span: KeySpan) => spans.some((other) => spansOverlap(other, span));
    return tables.slice(oldest + 1).filter((table) => this.has(table) && isBelow(spanOf(table)));
  }

  /**
   * Returns true if level 0 should be compacted without waiting for more tables. That is the case if level 0 has a
   * corrupt table, and its movable tables have already been split or lie below the corrupt table.
   */
  isUrgent(version: Version): boolean {
    if (this.#tables.size === 0 || this.#damaged(version, 0).length === 0) return false;
    const upper = this.movable(version, 0);
    return upper.length > 0 && this.splits(version, { level: 0, upper, outputLevel: 1 }).length === 0;
  }

  /**
   * Returns the tables of level 0 that compaction can still act on (those not settled, see the top of this file). The
   * corrupt tables separate them into groups, and the oldest group comes first.
   */
  #groups(version: Version): TableMeta[][] {
    const below = this.#damaged(version, 1).map(spanOf);
    const groups: TableMeta[][] = [[]];
    const settle = () => groups.push(unsettled(groups.pop() as TableMeta[], below));
    for (const table of version.level(0).toReversed()) {
      if (!this.has(table)) groups.at(-1)?.unshift(table);
      else {
        settle();
        below.push(spanOf(table));
        groups.push([]);
      }
    }
    settle();
    return groups;
  }

  #damaged(version: Version, level: number): TableMeta[] {
    return (version.levels[level] ?? []).filter((table) => this.has(table));
  }
}

function withCorruption(table: TableMeta, error: LsmError | undefined): TableMeta {
  const properties = new Map(table.properties);
  properties.delete(PROPERTY_CORRUPTION);
  if (error !== undefined)
    properties.set(PROPERTY_CORRUPTION, Buffer.from(`${error.kind ?? 'table'} ${error.message}`));
  return { ...table, properties };
}

function decodeCorruption(bytes: Buffer, file: string): LsmError {
  const [kind = '', ...message] = bytes.toString().split(' ');
  return new LsmError('LSM_CORRUPTION', message.join(' '), { file, kind });
}

function unsettled(tables: readonly TableMeta[], damaged: readonly KeySpan[]): TableMeta[] {
  const spans = tables.map(spanOf);
  const isAlone = (span: KeySpan) => spans.every((other) => other === span || !spansOverlap(other, span));
  return tables.filter((_, i) => {
    const span = spans[i] as KeySpan;
    return !(isWithinAny(span, damaged) && isAlone(span));
  });
}

function hullOf(spans: readonly KeySpan[]): KeySpan {
  return spans.reduce((all, { start, end }) => ({
    start: start.compare(all.start) < 0 ? start : all.start,
    end: end.compare(all.end) > 0 ? end : all.end,
  }));
}

function isWithinAny(span: KeySpan, outer: readonly KeySpan[]): boolean {
  return outer.some((other) => isSpanWithin(span, other));
}
