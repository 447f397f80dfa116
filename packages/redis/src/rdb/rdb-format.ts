/**
 * Redis's RDB format, which its snapshots, full synchronizations and DUMP payloads share. The numbers are those of
 * Redis's rdb.h.
 *
 *   file:     'REDIS' version, 4 digits | opcodes and keys | EOF | CRC-64, from version 5 on
 *   key:      type u8 | name | value
 *   payload:  type u8 | value | version u16 | CRC-64
 */
import { FormatError } from '../errors.ts';

/** Redis 8.8. */
export const REDIS_VERSION_MAX = 14;
/** Valkey 9, whose files begin with 'VALKEY' and three digits. Earlier releases write Redis's version 11. */
export const VALKEY_VERSION = 80;

export const TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zsetWithTextScores: 3,
  hash: 4,
  zset: 5,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  setIntset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  listQuicklist: 14,
  stream: 15,
  hashListpack: 16,
  zsetListpack: 17,
  listQuicklist2: 18,
  stream2: 19,
  setListpack: 20,
  stream3: 21,
  /** Release candidates of Redis 7.4 and Valkey 9 use this number for different layouts. */
  hashWithExpiryEarly: 22,
  hashListpackWithExpiryEarly: 23,
  hashWithExpiry: 24,
  hashListpackWithExpiry: 25,
  stream4: 26,
  stream5: 27,
  array: 28,
} as const;

export const OPCODE = {
  /** Only in Valkey. */
  slotImport: 243,
  /** Only in Redis. */
  keyMetadata: 243,
  slotInfo: 244,
  function: 245,
  moduleAux: 247,
  idle: 248,
  frequency: 249,
  aux: 250,
  resizeDatabase: 251,
  expireMs: 252,
  expireSeconds: 253,
  selectDatabase: 254,
  end: 255,
} as const;

export const MODULE_OPCODE = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;

export const CHECKSUM_BYTES = 8;

export type ValueType = 'string' | 'hash' | 'set' | 'zset' | 'list' | 'stream' | 'json';

const JSON_TYPE_NAME = 'ReJSON-RL';

/** The name that TYPE gives. */
export function nameOfType(type: ValueType): string {
  return type === 'json' ? JSON_TYPE_NAME : type;
}

/** The inverse of `nameOfType`, in any case. Other names stay as they are. */
export function typeOfName(name: string): string {
  return name.toLowerCase() === JSON_TYPE_NAME.toLowerCase() ? 'json' : name;
}

/** False for a key with one value, and for a missing key. */
export function isCollectionType(type: ValueType | undefined): type is CollectionType {
  return type !== undefined && type !== 'string' && type !== 'json';
}

export type CollectionType = Exclude<ValueType, 'string' | 'json'>;

/**
 * A string, a JSON document and a list use `value`, a set `name`, a sorted set `name` and `score`, and a hash `name` and `value`. For a
 * stream, see stream-elements.ts.
 */
export interface RdbElement {
  readonly name: Buffer;
  readonly value: Buffer;
  readonly score?: number;
  /** Only for a field of a hash. */
  readonly expiresAtMs?: number;
}

export type RdbValue =
  | {
      readonly type: ValueType;
      /** Decodes the value, anew on each call. Throws FormatError NODE_BAD_RDB, or StringTooLarge. */
      elements(): Iterable<RdbElement>;
    }
  | { readonly type: 'unsupported' /** Such as `a value of the module MBbloom--`. */; readonly what: string };

/** A string is well formed, but longer than the reader may hold in memory. */
export class StringTooLarge extends RangeError {
  readonly sizeBytes: number;

  constructor(sizeBytes: number, sizeBytesMax: number) {
    super(`a value of ${sizeBytes} bytes exceeds the limit of ${sizeBytesMax}`);
    this.sizeBytes = sizeBytes;
  }
}

/** A JSON document cannot be decoded or stored, but the data after it can be read. */
export class BadDocument extends FormatError {
  constructor(problem: string) {
    super('NODE_BAD_RDB', problem);
  }
}

export function badRdb(problem: string): FormatError {
  return new FormatError('NODE_BAD_RDB', problem);
}

export function isKnownVersion(version: number): boolean {
  return (version >= 1 && version <= REDIS_VERSION_MAX) || version === VALKEY_VERSION;
}

/** From the type 22 and the opcode 243 on, Valkey and Redis use the same numbers for different things. */
export function isValkey(version: number): boolean {
  return version >= VALKEY_VERSION;
}
