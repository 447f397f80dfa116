/**
 * Tables that were found damaged, and how compaction goes on around them (decision 0013). A damaged table is never
 * read and stays in its level; what is newer and lies within its keys must stay above it, so that every read finds what
 * it would have found, or the damage.
 *
 *   above    [a ········ f ·· k ········ z]     is cut at f and behind k:
 *   level        [damaged: f ·· k]             a…f and k…z go down, f…k stays above
 *
 * A table that lies wholly within a damaged one's keys is *settled*: nothing of it can go down. In level 0 it must also
 * overlap no other; those that do are merged into one again and again, as if the level ended there, so that their number
 * stays bounded by what is in them.
 *
 * The MANIFEST keeps the damage as a property of the table, so that the next open knows of it (decision 0013).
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
  /** Tables of `level`, in the order of the version. */
  readonly upper: readonly TableMeta[];
  readonly outputLevel: number;
}

export class Quarantine {
  /** Corrupt blob files by number, with the error message. */
  readonly blobs = new Map<number, string>();
  readonly #tables = new Map<number, LsmError>();
  /** True if nothing has changed since the damage was last recorded in the MANIFEST. */
  #isRecorded = true;

  /** Damaged tables by number, with what was wrong. */
  get tables(): ReadonlyMap<number, LsmError> {
    return this.#tables;
  }

  /** Takes in the file that the error names; false when it names none, or one that is in already. */
  add(error: unknown): boolean {
    if (!(error instanceof LsmError) || error.code !== 'LSM_CORRUPTION') return false;
    const [table, blob] = [numberOfFile('table', error.file), numberOfFile('blob', error.file)];
    if (table !== undefined && !this.#tables.has(table)) this.#tables.set(table, error);
    else if (blob !== undefined && !this.blobs.has(blob)) this.blobs.set(blob, error.message);
    else return false;
    this.#isRecorded = false;
    return true;
  }

  /** Takes in the tables that were found damaged before this open. */
  recall(version: Version): void {
    for (const { number, corruption } of version.blobs)
      if (corruption !== undefined) this.blobs.set(number, corruption);
    for (const { number, properties } of version.tables()) {
      const damage = properties.get(PROPERTY_CORRUPTION);
      if (damage !== undefined) this.#tables.set(number, decodeCorruption(damage, tableFileName(number)));
    }
  }

  /** Lifts the quarantine because the whole file could be read. True if it was in quarantine. */
  lift(number: number): boolean {
    if (!this.#tables.delete(number) && !this.blobs.delete(number)) return false;
    this.#isRecorded = false;
    return true;
  }

  /** Damage that is not recorded in the MANIFEST yet. */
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

  /** Forgets files that are gone. */
  keepOnly(version: Version): void {
    if (this.#tables.size + this.blobs.size === 0) return;
    const left = new Set(version.files().map(({ number }) => number));
    for (const files of [this.#tables, this.blobs])
      for (const number of files.keys()) if (!left.has(number)) files.delete(number);
  }

  /** Tables of a level that a compaction could do something about: they count against the bound of the level. */
  pressing(version: Version, level: number): readonly TableMeta[] {
    if (this.#tables.size === 0) return version.level(level);
    if (level === 0) return this.#groups(version).flat();
    const below = this.#damaged(version, level + 1).map(spanOf);
    return version.level(level).filter((table) => !this.has(table) && !isWithinAny(spanOf(table), below));
  }

  /** The pressing tables that may go down now, in the order of the level. Those of level 0 go together. */
  movable(version: Version, level: number): readonly TableMeta[] {
    if (this.#tables.size === 0 || level > 0) return this.pressing(version, level);
    // What lies above a damaged table of level 0 comes after what lies below it, or older data would be found first.
    return this.#groups(version).find((group) => group.length > 0) ?? [];
  }

  /** Damaged tables of the output level within whose keys nothing of the upper tables may go down. */
  blockers(version: Version, { level, upper, outputLevel }: Descent): readonly TableMeta[] {
    if (this.#tables.size === 0 || outputLevel === level) return [];
    // A damaged table that lies between two upper tables also counts: no output may reach across it.
    const all = hullOf(upper.map(spanOf));
    return this.#damaged(version, outputLevel).filter((table) => spansOverlap(all, spanOf(table)));
  }

  /**
   * The damaged tables of level 0 that have other level-0 tables above them. Those are split at the damaged tables'
   * edges before anything goes down, because the level-1 data that they would be merged with is older than the damaged
   * tables.
   */
  splits(version: Version, { level, upper, outputLevel }: Descent): readonly TableMeta[] {
    if (this.#tables.size === 0 || level > 0 || outputLevel === 0) return [];
    const tables = version.level(0);
    const oldest = Math.max(...upper.map((table) => tables.indexOf(table)));
    const spans = upper.map(spanOf);
    const isBelow = (span: KeySpan) => spans.some((other) => spansOverlap(other, span));
    return tables.slice(oldest + 1).filter((table) => this.has(table) && isBelow(spanOf(table)));
  }

  /** True when tables of level 0 have been split, or lie below a damaged one: they wait for no others to go down. */
  isUrgent(version: Version): boolean {
    if (this.#tables.size === 0 || this.#damaged(version, 0).length === 0) return false;
    const upper = this.movable(version, 0);
    return upper.length > 0 && this.splits(version, { level: 0, upper, outputLevel: 1 }).length === 0;
  }

  /** Tables of level 0 that are not settled, parted by the damaged ones among them, oldest group first. */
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
