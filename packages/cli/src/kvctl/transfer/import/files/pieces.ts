/** What the readers of both export formats share. They throw SyntaxError for anything that no export contains. */
import { elementOfDocument } from '@kvd/node/internal';
import { type ByteSource, type RdbLibrary, type StreamId, streamId, type ValueType } from '@kvd/node/rdb';
import type { Element, KeyName, Sibling } from '../../key-data.ts';

/** A part of a key: one line, or one command with those that complete it. */
export interface Piece extends KeyName {
  /** The piece begins its key. */
  readonly isFirst?: boolean;
  /** Absent if the piece has no contents. */
  readonly type?: ValueType;
  readonly elements: readonly Element[];
  /** The place of a string's part. Absent: it follows the previous part. */
  readonly offset?: number;
  readonly expiresAtMs?: number | undefined;
  /** All values of a string, the oldest first. They take the place of its elements and expiry time. */
  readonly siblings?: readonly Sibling[];
  /** The first line of JSON has the function libraries of the export. */
  readonly libraries?: readonly RdbLibrary[];
}

/** The arguments of the ECHO commands that begin and end an export in RESP. They are stored in users' files. */
export const RESP_MARKS = { start: 'start of kvctl export', end: 'end of kvctl export' } as const;

/** Reads what is next at the cursor. Undefined if that has no data. */
export type ExportFormat = (cursor: ExportCursor) => Piece | RdbLibrary | undefined;

export const EMPTY: Buffer = Buffer.alloc(0);

export class ExportCursor {
  position = 0;
  /** The database of the last SELECT. */
  database = 0;
  /** The last mark that was read. Exports of kvd 0.6 and earlier have none. */
  mark: keyof typeof RESP_MARKS | undefined;
  /** Set once a mark has shown that the start or the end of an export is missing. */
  isTruncated = false;
  readonly #source: ByteSource;
  /** The bytes from `position` on that have been read. */
  #ahead = EMPTY;

  constructor(source: ByteSource) {
    this.#source = source;
  }

  get bytesLeft(): number {
    return this.#source.sizeBytes - this.position;
  }

  /** An independent cursor at the same position. */
  fork(): ExportCursor {
    const copy = new ExportCursor(this.#source);
    [copy.position, copy.database, copy.#ahead] = [this.position, this.database, this.#ahead];
    return copy;
  }

  /** A file may hold several exports, one after the other. A SELECT does not carry over to the next. */
  noteMark(mark: keyof typeof RESP_MARKS): void {
    if ((mark === 'start') === (this.mark === 'start')) this.isTruncated = true;
    this.mark = mark;
    if (mark === 'end') this.database = 0;
  }

  /** Returns fewer bytes at the end of the file. */
  peek(length: number): Buffer {
    const needed = Math.min(length, this.bytesLeft);
    if (needed > this.#ahead.length) this.#ahead = this.#source.read(this.position, needed);
    return this.#ahead.subarray(0, needed);
  }

  take(length: number): Buffer {
    if (length > this.bytesLeft) throw new SyntaxError('the file ends too early');
    const bytes = this.peek(length);
    this.#ahead = this.#ahead.subarray(length);
    this.position += length;
    return bytes;
  }

  /** Includes the line feed, which the last line may lack. */
  line(bytesMax: number): Buffer {
    for (let length = Math.min(1024, bytesMax); ; length = Math.min(4 * length, bytesMax)) {
      const end = this.peek(length).indexOf(0x0a);
      if (end >= 0 || length >= this.bytesLeft) return this.take(end >= 0 ? end + 1 : Math.max(1, this.bytesLeft));
      if (length === bytesMax) throw new SyntaxError('a line is too long');
    }
  }
}

export function invalid(what: string): never {
  throw new SyntaxError(`${what} is missing or invalid`);
}

export function naturalOf(value: unknown, what: string): number {
  const text = String(value);
  return /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : invalid(what);
}

/** A count of a stream, where -1 stands for an unknown one. */
export function countOf(value: unknown): bigint {
  return String(value) === '-1' ? -1n : BigInt(naturalOf(value, 'a count'));
}

export function scoreOf(value: unknown): number {
  const score = Number(String(value).replace(/inf$/, 'Infinity') || Number.NaN);
  return Number.isNaN(score) ? invalid('a score') : score;
}

export function streamIdOf(value: unknown): StreamId {
  const [ms, sequence] = (/^(\d{1,20})-(\d{1,20})$/.exec(String(value)) ?? []).slice(1).map(BigInt);
  const isValid = ms !== undefined && sequence !== undefined && (ms | sequence) < 2n ** 64n;
  return isValid ? streamId(ms, sequence) : invalid('a stream ID');
}

export function documentElement(text: Buffer): Element {
  try {
    return elementOfDocument(text);
  } catch {
    return invalid('a JSON document');
  }
}
