/**
 * A reply before it is encoded. The commonest replies are plain JavaScript values, so that most cost no object:
 *
 *   number, bigint → integer    string, bytes → bulk string    null → null    array → array
 *
 * and all else says its kind. RESP3 has every kind; RESP2 gets the older spelling (resp/encoder.ts).
 */
import { Buffer } from 'node:buffer';
import { REPLY_BYTES_MAX } from './limits.ts';

export type RespValue =
  | number
  | bigint
  | string
  | Uint8Array
  | null
  | readonly RespValue[]
  | { readonly kind: 'simple'; readonly text: string }
  | { readonly kind: 'error'; readonly text: string }
  | { readonly kind: 'null-array' }
  /** `text`: how it is written, where that is not the shortest way. */
  | { readonly kind: 'double'; readonly value: number; readonly text?: string }
  | { readonly kind: 'verbatim'; readonly format: 'txt' | 'mkd'; readonly text: string }
  /** `isNested`: in RESP2, each entry is an array of two. Otherwise the map is one flat array there. */
  | { readonly kind: 'map'; readonly entries: readonly (readonly [RespValue, RespValue])[]; readonly isNested?: true }
  | { readonly kind: 'set'; readonly items: readonly RespValue[] }
  | { readonly kind: 'push'; readonly items: readonly RespValue[] }
  /** An array of two-element arrays in RESP3; one flat array in RESP2. */
  | { readonly kind: 'pairs'; readonly pairs: readonly (readonly [RespValue, RespValue])[] }
  /** A reply whose contents differ between the protocols. */
  | { readonly kind: 'by-protocol'; readonly resp2: RespValue; readonly resp3: RespValue }
  /** Bulk strings with one character for each byte. Only the reply to a lone read may have this form. */
  | {
      readonly kind: 'bulks';
      readonly shape: 'array' | 'set' | 'map';
      readonly strings: readonly string[];
      readonly encodedBytesMax: number;
    }
  /** A whole reply as it is to be sent, in the protocol of the connection: another node has made it. */
  | { readonly kind: 'encoded'; readonly bytes: Uint8Array }
  /** The first piece of such an encoded reply. */
  | { readonly kind: 'pieces'; readonly bytes: Uint8Array; readonly rest: RestOfReply };

/** The remaining pieces of a long reply. */
export interface RestOfReply {
  /** The last piece was given. */
  readonly isOver: boolean;
  /** Calls back once with the next piece, or with undefined if the rest is lost. Do not call it again before that. */
  next(done: (piece: Uint8Array | undefined) => void): void;
  /** Nobody wants the rest. */
  drop(): void;
}

export type ValueInPieces = Extract<RespValue, { readonly kind: 'pieces' }>;

export function isInPieces(value: RespValue): value is ValueInPieces {
  return typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'pieces';
}

export const TOO_LARGE_TO_COLLECT = failure(
  `ERR kvd: a command that combines sets or reads inside MULTI can load at most ${REPLY_BYTES_MAX / 2 ** 20} MB; nothing was done`,
);

/**
 * Collects all pieces into one reply; undefined if the rest was lost. `capacity` is used up by the pieces, and several
 * replies may share it. Without capacity, the rest is dropped and the reply is TOO_LARGE_TO_COLLECT.
 */
export function collectPieces(
  { bytes, rest }: ValueInPieces,
  done: (whole: RespValue | undefined) => void,
  capacity = { bytes: REPLY_BYTES_MAX },
): void {
  const pieces: Uint8Array[] = [];
  const take = (piece: Uint8Array | undefined): void => {
    if (piece === undefined) return done(undefined);
    capacity.bytes -= piece.length;
    if (capacity.bytes < 0) {
      if (!rest.isOver) rest.drop();
      return done(TOO_LARGE_TO_COLLECT);
    }
    pieces.push(piece);
    if (rest.isOver) done({ kind: 'encoded', bytes: Buffer.concat(pieces) });
    else rest.next(take);
  };
  take(bytes);
}

/** Chooses among the forms of a reply that has one for each protocol. */
export function inProtocol(value: RespValue, protocol: 2 | 3): RespValue {
  if (typeof value !== 'object' || value === null || !('resp3' in value)) return value;
  return protocol === 3 ? value.resp3 : value.resp2;
}

export function isArray(value: RespValue): value is readonly RespValue[] {
  return Array.isArray(value);
}

/** A status such as `OK`: one line without a length. */
export function simple(text: string): RespValue {
  return { kind: 'simple', text };
}

/** An error reply; `text` begins with its prefix (`ERR`, `NOREPLICAS`, …). Line breaks in it become spaces on the wire. */
export function failure(text: string): RespValue {
  return { kind: 'error', text };
}

/** A map in RESP3, a flat array in RESP2. */
export function mapOf(entries: readonly (readonly [RespValue, RespValue])[]): RespValue {
  return { kind: 'map', entries };
}

/** A map with fixed names, which must not be integers. Undefined fields are left out. */
export function fieldMap(fields: Readonly<Record<string, RespValue | undefined>>): RespValue {
  return mapOf(Object.entries(fields).filter((entry): entry is [string, RespValue] => entry[1] !== undefined));
}

export function setOf(items: readonly RespValue[]): RespValue {
  return { kind: 'set', items };
}

/** The sign, the nine digits of the longest string's length, and two line ends. */
const BULK_FRAME_BYTES_MAX = 14;

/** Each string has one character for each byte. A map has its names and values in turn. */
export function bulksOf(shape: 'array' | 'set' | 'map', strings: readonly string[]): RespValue {
  let encodedBytesMax = 0;
  for (let i = 0; i < strings.length; i++) encodedBytesMax += (strings[i] as string).length + BULK_FRAME_BYTES_MAX;
  return { kind: 'bulks', shape, strings, encodedBytesMax };
}

/** Long text for people: verbatim in RESP3, a bulk string in RESP2. */
export function verbatim(text: string): RespValue {
  return { kind: 'verbatim', format: 'txt', text };
}

export const OK = simple('OK');
export const NO_ARRAY: RespValue = { kind: 'null-array' };
/** The empty string. */
export const NOTHING = Buffer.alloc(0);

export function isFailure(value: RespValue): value is { readonly kind: 'error'; readonly text: string } {
  return typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'error';
}

/** The text of an error reply in any form; undefined if the reply is not an error. */
export function errorOf(value: RespValue): string | undefined {
  if (isFailure(value)) return value.text;
  const isEncoded = typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'encoded';
  if (!isEncoded || value.bytes[0] !== MINUS) return undefined;
  return Buffer.prototype.latin1Slice.call(value.bytes, 1, value.bytes.length - 2);
}

/** The first byte of an error reply. */
const MINUS = 0x2d;

/** About how many bytes the reply takes: exact for long values, which are what counts for limits. */
export function weightOf(value: RespValue): number {
  if (typeof value === 'number' || typeof value === 'bigint' || value === null) return 16;
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 16;
  if (!('kind' in value)) return weightOfAll(value);
  switch (value.kind) {
    case 'simple':
    case 'error':
    case 'verbatim':
      return value.text.length + 16;
    case 'bulks':
      return value.encodedBytesMax + 16;
    case 'map':
      return value.entries.reduce((sum, [key, item]) => sum + weightOf(key) + weightOf(item), 16);
    case 'set':
    case 'push':
      return weightOfAll(value.items);
    case 'pairs':
      return value.pairs.reduce((sum, [key, item]) => sum + weightOf(key) + weightOf(item), 16);
    case 'by-protocol':
      return Math.max(weightOf(value.resp2), weightOf(value.resp3));
    case 'encoded':
    case 'pieces':
      return value.bytes.length;
    default:
      return 32;
  }
}

function weightOfAll(items: readonly RespValue[]): number {
  let weight = 16;
  for (const item of items) weight += weightOf(item);
  return weight;
}
