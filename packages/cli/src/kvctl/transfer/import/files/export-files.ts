/**
 * Checks and reads the files of `kvctl export` for an import. A key is a run of pieces. Its elements are read again
 * whenever they are needed, so no collection is in memory as a whole.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RdbLibrary, ValueType } from '@kvd/node/rdb';
import {
  badInput,
  type CheckedFile,
  type CheckOptions,
  ENTRIES_PER_TURN,
  type FileKey,
  hashOf,
  type ImportFile,
} from './import-file.ts';
import { type Element, idOf, type Sibling, STRING_BYTES_MAX } from '../../key-data.ts';
import { isCounters } from '../../streams.ts';
import { readJsonPiece } from './json-pieces.ts';
import { EMPTY, ExportCursor, type ExportFormat, invalid, type Piece } from './pieces.ts';
import { readRespPiece } from './resp-pieces.ts';

/** An append-only file has commands too, and usually begins like this. An export never does. */
const SELECT_0 = '*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n';

/** Undefined if the file is no export. */
export function exportFormatOf(file: ImportFile): ExportFormat | undefined {
  const start = file.read(0, 0).toString('latin1', 0, SELECT_0.length);
  if (start.startsWith('{')) return readJsonPiece;
  return start.startsWith('*') && start !== SELECT_0 && !file.name.endsWith('.aof') ? readRespPiece : undefined;
}

/** Throws CliError CLI_BAD_INPUT. `onRepeated` gets each further copy of a key, which replaces the earlier one. */
export async function checkExport(
  file: ImportFile,
  format: ExportFormat,
  { signal, allowsIncomplete }: CheckOptions,
  onRepeated?: (name: FileKey) => void,
): Promise<CheckedFile> {
  const libraries: RdbLibrary[] = [];
  const hashes: number[] = [];
  const visitAll = async (visit: (entry: ExportedKey | RdbLibrary) => void): Promise<ExportCursor> => {
    const cursor = new ExportCursor(file);
    let count = 0;
    for (const entry of entriesOf(file, format, cursor)) {
      visit(entry);
      if (++count % ENTRIES_PER_TURN === 0) await nextTurn();
      signal.throwIfAborted();
    }
    return cursor;
  };
  const { mark, isTruncated } = await visitAll((entry) =>
    'code' in entry ? libraries.push(entry) : hashes.push(hashOf(entry)),
  );
  if ((mark === 'start' || isTruncated) && !allowsIncomplete)
    throw badInput(
      `${file.name} is a truncated export: its ${mark === 'start' ? 'end' : 'start or end'} is missing, and nothing was imported. Export it again, or import what it has with --allow-incomplete`,
    );
  // A scan may return a key twice. Keys are loaded side by side, so only the last copy may be offered.
  const repeated = new Set(
    Float64Array.from(hashes)
      .sort()
      .filter((hash, i, all) => hash === all[i - 1]),
  );
  const [latest, replaced] = [new Map<string, number>(), new Set<number>()];
  if (repeated.size > 0)
    await visitAll((entry) => {
      if ('code' in entry || !repeated.has(hashOf(entry))) return;
      const earlier = latest.get(idOf(entry));
      if (earlier !== undefined) {
        onRepeated?.(entry);
        replaced.add(earlier);
      }
      latest.set(idOf(entry), entry.start.position);
    });
  function* keys(): Generator<FileKey> {
    for (const entry of entriesOf(file, format)) if ('key' in entry && !replaced.has(entry.start.position)) yield entry;
  }
  return { file, keyCount: hashes.length - replaced.size, libraries, extras: [], isUnmarked: mark === undefined, keys };
}

function* entriesOf(
  file: ImportFile,
  format: ExportFormat,
  cursor: ExportCursor = new ExportCursor(file),
): Generator<ExportedKey | RdbLibrary> {
  let start = cursor;
  let open: ExportedKey | undefined;
  try {
    while (cursor.bytesLeft > 0) {
      start = cursor.fork();
      const piece = format(cursor);
      if (piece === undefined) continue;
      if ('code' in piece) {
        yield piece;
        continue;
      }
      yield* piece.libraries ?? [];
      if (piece.isFirst) {
        if (open?.isComplete) yield open;
        open = new ExportedKey(piece, start, format);
      }
      if (open === undefined || idOf(open) !== idOf(piece)) throw new SyntaxError('the beginning of a key is missing');
      open.add(piece, cursor.position);
    }
    if (open?.isComplete) yield open;
    else if (open?.value.type === 'stream' && cursor.mark === undefined)
      throw new SyntaxError('the end of a stream is missing');
  } catch (cause) {
    if (!(cause instanceof SyntaxError)) throw cause;
    throw badInput(
      `${file.name} is not a valid file of kvctl export: at byte ${start.position}, ${cause.message}; export it again`,
      cause,
    );
  }
}

class ExportedKey implements FileKey {
  readonly database: number;
  readonly key: Buffer;
  readonly start: ExportCursor;
  expiresAtMs: number | undefined;
  siblings: readonly Sibling[] | undefined;
  readonly #format: ExportFormat;
  #end = 0;
  #type: ValueType | undefined;
  #last: Element | undefined;
  #stringBytes = 0;

  constructor({ database, key }: Piece, start: ExportCursor, format: ExportFormat) {
    this.database = database;
    // A report keeps the names of keys, and a view would keep the bytes around them.
    this.key = Buffer.from(key);
    this.start = start;
    this.#format = format;
  }

  get value(): FileKey['value'] {
    const type = this.#type as ValueType;
    return { type, elements: () => (type === 'string' ? this.#string() : this.#elements()) };
  }

  /** `end`: the position after the piece. Throws SyntaxError. */
  add({ type = this.#type, elements, offset = this.#stringBytes, expiresAtMs, siblings }: Piece, end: number): void {
    if (siblings !== undefined && (type !== 'string' || siblings.length === 0)) invalid('the list of siblings');
    this.siblings = siblings ?? this.siblings;
    this.#type ??= type;
    if (type !== this.#type) throw new SyntaxError('a key has two types');
    if (type === 'string') this.#stringBytes = Math.max(this.#stringBytes, offset + (elements[0]?.value.length ?? 0));
    if (this.#stringBytes > STRING_BYTES_MAX) throw new SyntaxError('a string is longer than 512 MB');
    this.#last = elements.at(-1) ?? this.#last;
    this.expiresAtMs = expiresAtMs ?? this.expiresAtMs;
    this.#end = end;
  }

  /** False for a collection that was deleted while the export read it. */
  get isComplete(): boolean {
    if (this.siblings !== undefined) return true;
    return this.#last !== undefined && (this.#type !== 'stream' || isCounters(this.#last));
  }

  *#pieces(): Generator<Piece> {
    for (const cursor = this.start.fork(); cursor.position < this.#end;) {
      const piece = this.#format(cursor);
      if (piece !== undefined && 'key' in piece) yield piece;
    }
  }

  *#elements(): Generator<Element> {
    for (const { elements } of this.#pieces()) yield* elements;
  }

  *#string(): Generator<Element> {
    if (this.#last?.value.length === this.#stringBytes) return yield this.#last;
    const whole = Buffer.alloc(this.#stringBytes);
    let end = 0;
    for (const { elements, offset = end } of this.#pieces())
      for (const { value } of elements) end = offset + value.copy(whole, offset);
    yield { name: EMPTY, value: whole };
  }
}
