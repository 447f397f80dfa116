/**
 * The tables that one job writes: opened under the numbers that the job was given, cut between user keys, synced, and
 * deleted again when the job fails. Where one is cut, the range delete across the cut is split.
 */
import { Buffer } from 'node:buffer';
import type { BlobMeta } from '../blob/blob-format.ts';
import { ValueSeparator } from '../blob/value-separator.ts';
import { LsmError } from '../errors.ts';
import { KIND_MERGE, kindAt } from '../encoding/internal-key.ts';
import { tableFileName, unfinishedName } from '../file-system/file-names.ts';
import { createUnfinished, nameFinished } from '../file-system/unfinished-files.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { ioError } from '../file-system/io-error.ts';
import { compareUserKeys, type Fragment } from '../range-delete/fragment.ts';
import { TableWriter } from '../sstable/table-writer.ts';
import type { OutputOptions, TableOutput, WritingJob } from './job.ts';
import { compareRanges } from '../encoding/key-order.ts';
import { OutputLimits, type Pace } from './output-limits.ts';

interface OpenOutput {
  readonly number: number;
  readonly salt: TableOutput['salt'];
  readonly path: string;
  readonly file: File;
  readonly writer: TableWriter;
}

export class JobOutputs {
  readonly tables: TableOutput[] = [];
  readonly #job: WritingJob;
  readonly #fileSystem: FileSystem;
  #current: OpenOutput | undefined;
  /** Sorted and disjoint; those before `#nextFragment` are in tables, or are `#last`. */
  #fragments: readonly Fragment[] = [];
  #nextFragment = 0;
  /** The fragment that has begun. It goes into the current table, or the next one, as far as that table reaches. */
  #last: Fragment | undefined;
  readonly #limits: OutputLimits;
  readonly #separator: ValueSeparator | undefined;
  /** The kind of the previous entry, if it has the same key. */
  #lastKind: number | undefined;
  #superseded = 0;
  readonly #cutKeys: readonly Buffer[];
  #nextCut = 0;
  /** A flush writes one table. */
  readonly #ends: TableEnds | undefined;
  /** The file that the last call was about: an error names it. */
  #path: string;

  constructor(job: WritingJob, fileSystem: FileSystem, pace?: Pace) {
    this.#limits = new OutputLimits(job, fileSystem, pace);
    const { separation } = job;
    this.#separator = separation && new ValueSeparator({ fileSystem, directory: job.directory }, separation);
    this.#job = job;
    this.#ends = job.type === 'compact' ? new TableEnds(job.output) : undefined;
    this.#fileSystem = fileSystem;
    this.#path = job.directory;
    this.#cutKeys = job.type === 'compact' ? job.cutKeys.map((key) => Buffer.from(key)) : [];
  }

  get blobs(): readonly BlobMeta[] {
    return this.#separator?.writer.files ?? [];
  }

  /** Entries of all tables, the unfinished one included. */
  get entries(): number {
    const finished = this.tables.reduce((sum, table) => sum + table.entries, 0);
    return finished + (this.#current?.writer.entries ?? 0);
  }

  /** Sets the range deletes to write among the entries. Call it before the first entry. */
  setRangeDeletes(fragments: readonly Fragment[]): void {
    this.#fragments = fragments;
  }

  /** Throws LSM_COMPACTION when the job has no more file numbers, LSM_IO, LSM_NO_SPACE. */
  add(key: Buffer, value: Buffer): void {
    try {
      this.#limits.take(key.length + value.length);
      if (this.#separator === undefined) this.#writer().add(key, value);
      else this.#separator.add(this.#writer(), key, value);
      if (this.#lastKind !== undefined && this.#lastKind !== KIND_MERGE) this.#superseded++;
      this.#lastKind = kindAt(key, key.length);
    } catch (error) {
      throw ioError(error, 'write', this.#path);
    }
  }

  /** To be called before each user key: it starts a new table if this one is large enough. Throws as `add`. */
  betweenKeys(userKey: Buffer): void {
    this.#lastKind = undefined;
    if (this.#nextFragment < this.#fragments.length || this.#nextCut < this.#cutKeys.length) this.#advance(userKey);
    this.#cutIfDue(userKey);
  }

  /** Finishes the last table and makes all names durable. */
  finish(): void {
    this.#separator?.writer.finish();
    this.#advance(undefined);
    this.#finishTable();
    if (this.tables.length === 0) return;
    this.#path = this.#job.directory;
    this.#guard('sync', () => this.#fileSystem.syncDirectory(this.#job.directory));
  }

  /** Takes the range deletes that begin, and makes the cuts that must be, up to a user key or to the end. */
  #advance(userKey: Buffer | undefined): void {
    for (;;) {
      const fragment = this.#fragments[this.#nextFragment];
      const cut = this.#cutKeys[this.#nextCut];
      if (cut !== undefined && isUpTo(cut, userKey) && (fragment === undefined || isUpTo(cut, fragment.start))) {
        this.#nextCut++;
        this.#cut(cut);
      } else if (fragment !== undefined && isUpTo(fragment.start, userKey)) {
        this.#nextFragment++;
        this.#cutIfDue(fragment.start);
        this.#begin(fragment);
      } else return;
    }
  }

  #begin(fragment: Fragment): void {
    const last = this.#last;
    if (last !== undefined) this.#guard('write', () => this.#writer().addRangeDeletes(last));
    this.#last = fragment;
  }

  #cutIfDue(userKey: Buffer): void {
    if (this.#ends?.endsBefore(userKey, this.#current?.writer.sizeBytesEstimate ?? 0)) this.#cut(userKey);
  }

  /** Ends the table before the user key. A range delete across it goes on in the next one. */
  #cut(userKey: Buffer): void {
    const last = this.#last;
    const goesOn = last !== undefined && compareUserKeys(last.end, userKey) > 0;
    if (goesOn) this.#last = compareUserKeys(last.start, userKey) < 0 ? { ...last, end: userKey } : undefined;
    this.#finishTable();
    if (goesOn) this.#last = compareUserKeys(last.start, userKey) < 0 ? { ...last, start: Buffer.from(userKey) } : last;
  }

  /** Deletes the tables. What cannot be deleted is an orphan, which the next open finds. */
  abandon(): void {
    this.#separator?.writer.abandon();
    quietly(() => this.#current?.file.close());
    const names = this.tables.map(({ fileNumber }) => tableFileName(fileNumber));
    if (this.#current !== undefined) names.push(unfinishedName(tableFileName(this.#current.number)));
    for (const name of names) quietly(() => this.#fileSystem.unlink(`${this.#job.directory}/${name}`));
  }

  #writer(): TableWriter {
    this.#current ??= this.#open();
    return this.#current.writer;
  }

  #open(): OpenOutput {
    const output = this.#job.outputs[this.tables.length];
    if (output === undefined) {
      throw new LsmError(
        'LSM_COMPACTION',
        `job ${this.#job.id} needs more than its ${this.tables.length} output tables`,
      );
    }
    const name = tableFileName(output.fileNumber);
    const path = `${this.#job.directory}/${name}`;
    this.#path = path;
    const file = createUnfinished(this.#fileSystem, this.#job.directory, name);
    const writer = new TableWriter(file, { ...this.#job.output, salt: output.salt });
    return { number: output.fileNumber, salt: output.salt, path, file, writer };
  }

  #finishTable(): void {
    this.#guard('write', () => {
      if (this.#last !== undefined) this.#writer().addRangeDeletes(this.#last);
      this.#last = undefined;
      const output = this.#current;
      if (output === undefined) return;
      const summary = output.writer.finish();
      output.file.close();
      nameFinished(this.#fileSystem, this.#job.directory, tableFileName(output.number));
      this.#current = undefined;
      this.tables.push({ fileNumber: output.number, salt: output.salt, superseded: this.#superseded, ...summary });
      this.#superseded = 0;
    });
  }

  #guard(action: string, run: () => void): void {
    try {
      run();
    } catch (error) {
      throw ioError(error, action, this.#path);
    }
  }
}

/** An absent end lies behind every key. */
function isUpTo(userKey: Buffer, limit: Buffer | undefined): boolean {
  return limit === undefined || compareUserKeys(userKey, limit) <= 0;
}

/** For clean-up after a failure: the first error is the one that counts. */
function quietly(action: () => void): void {
  try {
    action();
  } catch {
    // Left behind on purpose: the engine's next open moves files that no version names to the trash.
  }
}

const NEARLY_FULL = 3 / 4;

/**
 * Decides where the tables of a compaction end. With `tablePrefixBytes`, a table that is nearly full ends with its
 * prefix. So does the table with the rest of a prefix that has been split.
 */
class TableEnds {
  readonly #sizeBytes: number;
  readonly #prefixBytes: number;
  #prefix: Buffer = Buffer.alloc(0);
  #isPrefixSplit = false;

  constructor({ tableSizeBytes, tablePrefixBytes = 0 }: OutputOptions) {
    this.#sizeBytes = tableSizeBytes;
    this.#prefixBytes = tablePrefixBytes;
  }

  /** Call it for each user key in order, with the size of the table so far. */
  endsBefore(userKey: Buffer, sizeBytes: number): boolean {
    const isFull = sizeBytes >= this.#sizeBytes;
    if (this.#prefixBytes === 0) return isFull;
    const length = Math.min(this.#prefixBytes, userKey.length);
    if (compareRanges(userKey, 0, length, this.#prefix, 0, this.#prefix.length) === 0) {
      this.#isPrefixSplit ||= isFull;
      return isFull;
    }
    const ends = sizeBytes > (this.#isPrefixSplit ? 0 : this.#sizeBytes * NEARLY_FULL);
    this.#prefix = Buffer.from(userKey.subarray(0, length));
    this.#isPrefixSplit = false;
    return ends;
  }
}
