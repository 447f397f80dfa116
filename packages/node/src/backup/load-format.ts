/**
 * The keys of one KVD.LOAD: their encodings back to back, in the order of slot, database and key.
 * docs/internals/protocol.md "Bulk loads".
 */
import { Buffer } from 'node:buffer';
import type { RdbElement, ValueType } from '@kvd/redis';
import { ByteReader, ByteWriter } from '@kvd/replication/internal';

/** The limits of a page. Its owners write the index entries and announce the keys in one turn. */
export const PAGE_MAX = { bytes: 4 * 1024 * 1024, elements: 65_536, entries: 8192 } as const;
/** The elements of one key are sorted in one step. */
export const KEY_ELEMENTS_MAX = 8000;

/** On the wire. */
const TYPES: readonly ValueType[] = ['string', 'hash', 'set', 'zset', 'list'];
const DATABASE_MAX = 15;
const SCORE = Buffer.alloc(8);

export interface LoadedKey {
  readonly database: number;
  readonly key: Buffer;
  readonly type: ValueType;
  readonly expiresAtMs: number | undefined;
  readonly elements: readonly RdbElement[];
}

/** The reply of KVD.LOAD PLAN. */
export interface LoadPlan {
  /** Set if all keys of the database are in one slot. */
  readonly slot?: number | undefined;
  /** The last slot of each run that has the same owners. A page must stay within a run. */
  readonly runEnds: readonly number[];
}

export function isLoadable(type: ValueType): boolean {
  return TYPES.includes(type);
}

/** What the key counts towards `PAGE_MAX.entries`. */
export function entriesOf({ type, elements }: LoadedKey): number {
  if (type === 'zset') return 1 + elements.length;
  return elements.reduce((sum, { expiresAtMs }) => sum + Number(expiresAtMs !== undefined), 1);
}

export function encodeLoadedKey({ database, key, type, expiresAtMs, elements }: LoadedKey): Buffer {
  const writer = new ByteWriter(
    elements.reduce((sum, { name, value }) => sum + name.length + value.length + 16, key.length + 16),
  );
  writer.uint8(database);
  writer.sized(key);
  writer.uint8(TYPES.indexOf(type));
  writer.varint(expiresAtMs ?? 0);
  writer.varint(elements.length);
  for (const element of elements) {
    writer.sized(element.name);
    writer.sized(element.value);
    if (type === 'hash') writer.varint(element.expiresAtMs ?? 0);
    if (type !== 'zset') continue;
    SCORE.writeDoubleBE(element.score ?? 0);
    writer.raw(SCORE);
  }
  return writer.finish();
}

/** The keys refer to the page's bytes. Throws ReplicationError. */
export function* decodeLoadedKeys(page: Uint8Array): Generator<LoadedKey> {
  const reader = new ByteReader(page, 'REPLICATION_BAD_RECORD');
  while (reader.remaining > 0) {
    const [database, key] = [reader.uint8(), reader.sized()];
    const type = TYPES[reader.uint8()] ?? reader.fail('unknown type');
    const [expiresAtMs, count] = [reader.varint() || undefined, reader.count(2)];
    if (database > DATABASE_MAX) reader.fail('unknown database');
    if (count === 0 || count > (type === 'string' ? 1 : KEY_ELEMENTS_MAX)) reader.fail('wrong number of elements');
    const elements: RdbElement[] = [];
    while (elements.length < count) elements.push(readElement(reader, type));
    yield { database, key, type, expiresAtMs, elements };
  }
}

function readElement(reader: ByteReader, type: ValueType): RdbElement {
  const [name, value] = [reader.sized(), reader.sized()];
  if (type === 'zset') return { name, value, score: reader.view(SCORE.length).readDoubleBE() };
  const expiresAtMs = type === 'hash' ? reader.varint() : 0;
  return expiresAtMs === 0 ? { name, value } : { name, value, expiresAtMs };
}
