/** Reads an RDB file entry by entry. Memory is bounded by the longest string, whatever the size of a collection. */
import { Buffer } from 'node:buffer';
import { FormatError } from '../errors.ts';
import { Crc64 } from './crc64.ts';
import { type ByteSource, RdbCursor } from './rdb-cursor.ts';
import {
  BadDocument,
  badRdb,
  CHECKSUM_BYTES,
  isKnownVersion,
  isValkey,
  OPCODE,
  type RdbValue,
  REDIS_VERSION_MAX,
  StringTooLarge,
  VALKEY_VERSION,
} from './rdb-format.ts';
import { readValue } from './rdb-values.ts';
import { skipKeyMetadata, skipModuleValue } from './unsupported-values.ts';

export interface RdbLibrary {
  readonly name: string;
  /** For FUNCTION LOAD. */
  readonly code: Buffer;
}

export type RdbEntry =
  | {
      readonly kind: 'key';
      readonly database: number;
      readonly key: Buffer;
      readonly expiresAtMs: number | undefined;
      readonly value: RdbValue;
    }
  /** Data that belongs to no key. */
  | { readonly kind: 'extra'; readonly what: string; readonly library?: RdbLibrary }
  | { readonly kind: 'aux'; readonly name: string; readonly value: string }
  /** `checksum` is undefined if the writer computed none. It covers the first `checkedBytes`. */
  | {
      readonly kind: 'end';
      readonly checksum: Buffer | undefined;
      readonly checkedBytes: number;
      readonly trailingBytes: number;
    };

export interface RdbSummary {
  readonly keys: number;
  readonly hasFieldExpiry: boolean;
  /** The file is the base of an append-only file, so later writes are not in its RDB data. */
  readonly isAofBase: boolean;
  /** The data that belongs to no key, in words. */
  readonly extras: readonly string[];
  /** The function libraries among `extras`, by their text there. Absent if there are none. */
  readonly libraries?: ReadonlyMap<string, RdbLibrary>;
}

const HEADER_BYTES = 9;
const FIRST_VERSION_WITH_CHECKSUM = 5;
const CHECKED_AT_ONCE_BYTES = 1024 * 1024;
/** `checkRdb` yields after this many keys and elements. */
const CHECKED_AT_ONCE = 16_384;

/**
 * A new version adds types and opcodes, and keeps the old ones. So a newer file is read unless it uses one of them.
 * Does not compare the checksum: see `checkRdb`. Throws FormatError NODE_BAD_RDB.
 */
export function* readRdb(source: ByteSource, stringBytesMax: number): Generator<RdbEntry> {
  const cursor = new RdbCursor(source, stringBytesMax);
  const version = readVersion(cursor);
  try {
    yield* readEntries(cursor, version);
    const checkedBytes = cursor.position;
    const stored = version < FIRST_VERSION_WITH_CHECKSUM ? undefined : cursor.bytes(CHECKSUM_BYTES);
    const checksum = stored?.some((byte) => byte !== 0) ? stored : undefined;
    yield { kind: 'end', checksum, checkedBytes, trailingBytes: cursor.bytesLeft };
  } catch (error) {
    const known = `up to ${REDIS_VERSION_MAX} (Redis 8.8) and ${VALKEY_VERSION} (Valkey 9)`;
    const newer = isKnownVersion(version) ? '' : ` (it has RDB version ${version}, and kvd knows versions ${known})`;
    throw located(error, `near byte ${cursor.position} of ${source.sizeBytes}${newer}`);
  }
}

function readVersion(cursor: RdbCursor): number {
  const header = cursor.bytes(Math.min(HEADER_BYTES, cursor.bytesLeft)).toString('latin1');
  const digits = /^(?:REDIS0|VALKEY)(\d{3})$/.exec(header)?.[1];
  if (digits === undefined) throw badRdb('it does not begin with REDIS or VALKEY and a version');
  return Number(digits);
}

function* readEntries(cursor: RdbCursor, version: number): Generator<RdbEntry> {
  let database = 0;
  let expiresAtMs: number | undefined;
  const text = (): string => cursor.string().toString('utf8', 0, 256);
  for (let code = cursor.byte(); code !== OPCODE.end; code = cursor.byte()) {
    if (code === OPCODE.selectDatabase) database = cursor.length();
    else if (code === OPCODE.expireMs) expiresAtMs = cursor.timeMs();
    else if (code === OPCODE.expireSeconds) expiresAtMs = cursor.integer(4) * 1000;
    else if (code === OPCODE.aux) yield { kind: 'aux', name: text(), value: text() };
    else if (code === OPCODE.moduleAux)
      yield { kind: 'extra', what: `the data of the module ${skipModuleValue(cursor)}` };
    else if (code === OPCODE.function) yield libraryEntry(Buffer.from(cursor.string()));
    else if (code === OPCODE.keyMetadata && !isValkey(version)) {
      skipKeyMetadata(cursor);
      yield { kind: 'extra', what: 'the metadata that a module keeps with keys' };
    } else if (!skipHint(cursor, code)) {
      yield { kind: 'key', database, key: cursor.string(), expiresAtMs, value: readValue(cursor, code, version) };
      expiresAtMs = undefined;
    }
  }
}

export function libraryOfCode(code: Buffer): RdbLibrary {
  const name = /name=["']?(\w+)/i.exec(code.toString('latin1', 0, 4096))?.[1] ?? 'without a name';
  return { name, code };
}

function libraryEntry(code: Buffer): RdbEntry {
  const library = libraryOfCode(code);
  return { kind: 'extra', what: `the function library ${library.name}`, library };
}

/** Passes what only matters to the server that loads the file. Returns false if the code is no such opcode. */
function skipHint(cursor: RdbCursor, code: number): boolean {
  if (code === OPCODE.resizeDatabase) cursor.skipLengths(2);
  else if (code === OPCODE.slotInfo) cursor.skipLengths(3);
  else if (code === OPCODE.idle) cursor.skipLengths(1);
  else if (code === OPCODE.frequency) cursor.skip(1);
  else if (code === OPCODE.slotImport) {
    cursor.skipString();
    cursor.repeat(() => cursor.skipLengths(2));
  } else return false;
  return true;
}

/**
 * Decodes every value and compares the checksum. Yields now and then, so that the caller can attend to other work.
 * Throws FormatError NODE_BAD_RDB.
 */
export function* checkRdb(source: ByteSource, stringBytesMax: number): Generator<void, RdbSummary> {
  const summary = { keys: 0, hasFieldExpiry: false, isAofBase: false, extras: [] as string[] };
  const libraries = new Map<string, RdbLibrary>();
  let steps = 0;
  for (const entry of readRdb(source, stringBytesMax)) {
    if (entry.kind === 'aux') {
      if (/^aof-(?:base|preamble)$/.test(entry.name) && entry.value === '1') summary.isAofBase = true;
    } else if (entry.kind === 'extra') {
      if (!summary.extras.includes(entry.what)) summary.extras.push(entry.what);
      if (entry.library !== undefined) libraries.set(entry.what, entry.library);
    } else if (entry.kind === 'end') {
      if (entry.checksum !== undefined) yield* compareChecksum(source, entry.checkedBytes, entry.checksum);
      if (entry.trailingBytes > 0 && !summary.isAofBase) throw badRdb(`${entry.trailingBytes} bytes follow its end`);
    } else if (entry.kind === 'key') {
      summary.keys++;
      try {
        for (const { expiresAtMs } of entry.value.type === 'unsupported' ? [] : entry.value.elements()) {
          if (expiresAtMs !== undefined) summary.hasFieldExpiry = true;
          if (++steps % CHECKED_AT_ONCE === 0) yield;
        }
      } catch (error) {
        // An oversized value or a bad document fails only its own key, when that is imported.
        const where = `in the key ${JSON.stringify(entry.key.toString('utf8', 0, 100))}`;
        if (!(error instanceof StringTooLarge || error instanceof BadDocument)) throw located(error, where);
      }
    }
  }
  return libraries.size === 0 ? summary : { ...summary, libraries };
}

function* compareChecksum(source: ByteSource, sizeBytes: number, stored: Buffer): Generator<void> {
  const crc = new Crc64();
  for (let position = 0; position < sizeBytes; position += CHECKED_AT_ONCE_BYTES) {
    const length = Math.min(CHECKED_AT_ONCE_BYTES, sizeBytes - position);
    crc.update(source.read(position, length).subarray(0, length));
    yield;
  }
  const found = crc.digest();
  if (found.equals(stored)) return;
  throw badRdb(`its checksum is ${stored.toString('hex')}, but its contents have ${found.toString('hex')}`);
}

function located(error: unknown, where: string): unknown {
  return error instanceof FormatError || error instanceof StringTooLarge ? badRdb(`${error.message}, ${where}`) : error;
}
