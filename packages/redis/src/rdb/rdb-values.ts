/** The layout of each RDB value type: how to decode it, and how to pass over it without decoding. */
import type { Buffer } from 'node:buffer';
import { intsetEntries, listpackEntries, ziplistEntries, zipmapEntries } from './packed-encodings.ts';
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb, isValkey, type RdbElement, type RdbValue, TYPE, type ValueType } from './rdb-format.ts';
import { isDocumentAt, readDocument } from './rdb-json.ts';
import { decodeStream, skipStream } from './rdb-streams.ts';
import { NOTHING } from '../resp/value.ts';
import { skipArray, skipModuleValue } from './unsupported-values.ts';

interface Layout {
  readonly type: ValueType;
  decode(cursor: RdbCursor): Iterable<RdbElement>;
  skip(cursor: RdbCursor): void;
}

/** The parts of one element of a collection that is stored element by element. */
type Part = 'string' | 'length' | 'eightBytes' | 'textScore';
type Unpack = (bytes: Buffer) => Iterable<Buffer>;

const NODE_PLAIN = 1;
const NODE_PACKED = 2;
/** In place of the length of a score's text. */
const SPECIAL_SCORES: Readonly<Record<number, number>> = { 253: Number.NaN, 254: Infinity, 255: -Infinity };

/** Passes the value at the cursor, and returns it undecoded. Throws FormatError NODE_BAD_RDB. */
export function readValue(cursor: RdbCursor, type: number, version: number): RdbValue {
  if (type === TYPE.module && !isDocumentAt(cursor))
    return { type: 'unsupported', what: `a value of the module ${skipModuleValue(cursor)}` };
  if (type === TYPE.array && !isValkey(version)) {
    skipArray(cursor);
    return { type: 'unsupported', what: 'an array' };
  }
  const layout = isValkey(version) && type >= TYPE.hashWithExpiryEarly ? VALKEY_LAYOUTS[type] : LAYOUTS[type];
  if (layout === undefined) throw badRdb(`the value type ${type} is unknown`);
  const start = cursor.fork();
  layout.skip(cursor);
  return { type: layout.type, elements: () => layout.decode(start.fork()) };
}

function item(value: Buffer): RdbElement {
  return { name: NOTHING, value };
}

function member(name: Buffer): RdbElement {
  return { name, value: NOTHING };
}

function scored(name: Buffer, score: number): RdbElement {
  if (Number.isNaN(score)) throw badRdb('a score is not a number');
  return { name, value: NOTHING, score };
}

/** An expiry time of 0 means none. */
function field(name: Buffer, value: Buffer, expiresAtMs = 0): RdbElement {
  if (!Number.isInteger(expiresAtMs) || expiresAtMs < 0) throw badRdb('a field has an invalid expiry time');
  return expiresAtMs === 0 ? { name, value } : { name, value, expiresAtMs };
}

function numberOf(bytes: Buffer): number {
  if (bytes.length === 0 || bytes.length > 512) return Number.NaN;
  return Number(bytes.toString('latin1').replace(/inf$/, 'Infinity'));
}

function textScore(cursor: RdbCursor): number {
  const length = cursor.byte();
  return SPECIAL_SCORES[length] ?? numberOf(cursor.bytes(length));
}

function skipParts(cursor: RdbCursor, parts: readonly Part[]): void {
  cursor.repeat(() => {
    for (const part of parts) {
      if (part === 'string') cursor.skipString();
      else if (part === 'length') cursor.length();
      else if (part === 'eightBytes') cursor.skip(8);
      else textScore(cursor);
    }
  });
}

/** A count, and then each element. */
function plain(type: ValueType, parts: readonly Part[], read: (cursor: RdbCursor) => RdbElement): Layout {
  return {
    type,
    *decode(cursor) {
      for (let left = cursor.length(); left > 0; left--) yield read(cursor);
    },
    skip: (cursor) => skipParts(cursor, parts),
  };
}

/** One string, in which as many consecutive entries as `make` has parameters form an element. */
function packed(type: ValueType, unpack: Unpack, make: (...entries: Buffer[]) => RdbElement): Layout {
  return {
    type,
    *decode(cursor) {
      const entries: Buffer[] = [];
      for (const entry of unpack(cursor.string())) {
        if (entries.push(entry) === make.length) yield make(...entries.splice(0));
      }
      if (entries.length > 0) throw badRdb(`the last element of a ${type} is incomplete`);
    },
    skip: (cursor) => cursor.skipString(),
  };
}

const packedField = (name: Buffer, value: Buffer) => field(name, value);
const packedScore = (name: Buffer, score: Buffer) => scored(name, numberOf(score));
const packedExpiringField = (name: Buffer, value: Buffer, atMs: Buffer) => field(name, value, numberOf(atMs));

/** Each field begins with its expiry time, stored as the distance from `baseMs`, or as 0 for none. */
function expiringFields(baseMs: number): Layout {
  return plain('hash', ['length', 'string', 'string'], (cursor) => {
    const stored = cursor.length();
    return field(cursor.string(), cursor.string(), stored === 0 ? 0 : baseMs + stored);
  });
}

/** The value begins with the earliest expiry time of its fields. */
function afterEarliestExpiry(layoutOf: (earliestMs: number) => Layout): Layout {
  return {
    type: 'hash',
    decode: (cursor) => layoutOf(cursor.timeMs()).decode(cursor),
    skip: (cursor) => layoutOf(cursor.timeMs()).skip(cursor),
  };
}

const QUICKLIST: Layout = {
  type: 'list',
  *decode(cursor) {
    for (let nodes = cursor.length(); nodes > 0; nodes--) {
      for (const entry of ziplistEntries(cursor.string())) yield item(entry);
    }
  },
  skip: (cursor) => skipParts(cursor, ['string']),
};

const QUICKLIST_2: Layout = {
  type: 'list',
  *decode(cursor) {
    for (let nodes = cursor.length(); nodes > 0; nodes--) {
      const container = cursor.length();
      if (container === NODE_PLAIN) yield item(cursor.string());
      else if (container !== NODE_PACKED) throw badRdb('a node of a list has an unknown encoding');
      else for (const entry of listpackEntries(cursor.string())) yield item(entry);
    }
  },
  skip: (cursor) => skipParts(cursor, ['length', 'string']),
};

function stream(type: number): Layout {
  return { type: 'stream', decode: (cursor) => decodeStream(cursor, type), skip: (cursor) => skipStream(cursor, type) };
}

const LAYOUTS: Readonly<Record<number, Layout>> = {
  [TYPE.string]: { type: 'string', decode: (cursor) => [item(cursor.string())], skip: (cursor) => cursor.skipString() },
  [TYPE.module]: { type: 'json', decode: (cursor) => [readDocument(cursor)], skip: skipModuleValue },
  [TYPE.list]: plain('list', ['string'], (cursor) => item(cursor.string())),
  [TYPE.listZiplist]: packed('list', ziplistEntries, item),
  [TYPE.listQuicklist]: QUICKLIST,
  [TYPE.listQuicklist2]: QUICKLIST_2,
  [TYPE.set]: plain('set', ['string'], (cursor) => member(cursor.string())),
  [TYPE.setIntset]: packed('set', intsetEntries, member),
  [TYPE.setListpack]: packed('set', listpackEntries, member),
  [TYPE.zset]: plain('zset', ['string', 'eightBytes'], (cursor) =>
    scored(cursor.string(), cursor.bytes(8).readDoubleLE()),
  ),
  [TYPE.zsetWithTextScores]: plain('zset', ['string', 'textScore'], (cursor) =>
    scored(cursor.string(), textScore(cursor)),
  ),
  [TYPE.zsetZiplist]: packed('zset', ziplistEntries, packedScore),
  [TYPE.zsetListpack]: packed('zset', listpackEntries, packedScore),
  [TYPE.hash]: plain('hash', ['string', 'string'], (cursor) => field(cursor.string(), cursor.string())),
  [TYPE.hashZipmap]: packed('hash', zipmapEntries, packedField),
  [TYPE.hashZiplist]: packed('hash', ziplistEntries, packedField),
  [TYPE.hashListpack]: packed('hash', listpackEntries, packedField),
  [TYPE.stream]: stream(TYPE.stream),
  [TYPE.stream2]: stream(TYPE.stream2),
  [TYPE.stream3]: stream(TYPE.stream3),
  [TYPE.stream4]: stream(TYPE.stream4),
  [TYPE.stream5]: stream(TYPE.stream5),
  [TYPE.hashWithExpiryEarly]: expiringFields(0),
  [TYPE.hashWithExpiry]: afterEarliestExpiry((earliestMs) => expiringFields(earliestMs - 1)),
  [TYPE.hashListpackWithExpiryEarly]: packed('hash', listpackEntries, packedExpiringField),
  [TYPE.hashListpackWithExpiry]: afterEarliestExpiry(() => packed('hash', listpackEntries, packedExpiringField)),
};

/** Valkey stores -1 for a field without an expiry time. */
const VALKEY_LAYOUTS: Readonly<Record<number, Layout>> = {
  [TYPE.hashWithExpiryEarly]: plain('hash', ['string', 'string', 'eightBytes'], (cursor) =>
    field(cursor.string(), cursor.string(), Math.max(0, cursor.timeMs())),
  ),
};
