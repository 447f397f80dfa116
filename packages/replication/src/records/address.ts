/**
 * Where a record belongs, and the keys under which the engine keeps it and what goes with it. docs/internals/formats.md
 * "Keys".
 *
 *   engine key   slot u16 | keyspace u16 | generation u32 | family u8 | key escaped, terminated | subkey
 *   address      the same without the family byte: the record's canonical identity between nodes
 *
 * Integers are big-endian, so that memcmp orders by slot first: a slot is one run of keys. Within it, each family of
 * each keyspace's generation is one run too. In an escaped string 0x00 becomes 0x00 0xFF; 0x00 0x01 ends it: order is
 * kept, and no key is a prefix of another.
 *
 * Slot 0xFFFF is the node-local area. State of a whole slot has the keyspace 0xFFFF and the generation 0xFFFFFFFF.
 *
 *   family  contents                                          rest of the key
 *   1       records                                           escaped key, subkey
 *   2       incoming records of a transfer                    the same
 *   3       hints                                             escaped key, escaped subkey, target id
 *   4       leaves of data format 1: four u32 little-endian   group (N), u8
 *   5       slot state                                        ASCII name
 *   6       collection summary                                escaped key
 *   7       sorted-set index                                  escaped key, score (8 bytes), member
 *   16      node state                                        ASCII name
 */
import { Buffer } from 'node:buffer';
import { asBuffer, viewOf, writeUint32, scratchOf } from '../wire/encoding.ts';
import { ReplicationError } from '../errors.ts';

/**
 * The types of a key, by the byte that stands for each. The byte is on disk: in the mark of a collection, and before
 * the subkey of each of its elements.
 */
export const KEY_TYPES = ['string', 'hash', 'set', 'zset', 'list', 'stream', 'json'] as const;
export type KeyType = (typeof KEY_TYPES)[number];

/** The names of a stream's entries begin with this byte; on disk. Its other elements hold counters and groups. */
export const STREAM_ENTRY = 0;

/** What a key of the engine holds; on disk. */
export const FAMILY = {
  records: 1,
  incoming: 2,
  hints: 3,
  slotHashes: 4,
  slotState: 5,
  /** What is known of the elements of a collection, under the address of its key. */
  parts: 6,
  /** The members of a sorted set by their score, also under the address of its key. */
  scores: 7,
  /** Records of the node itself; they exist only under the pseudo-slot. */
  nodeState: 16,
} as const;
export type Family = (typeof FAMILY)[keyof typeof FAMILY];

export const SLOT_MAX = 16383;
/** Keys under this slot belong to the node, and are no part of the replicated data. */
export const LOCAL_SLOT = 0xffff;
/** Stands in keys of a slot that belong to no keyspace; no keyspace has this id. */
export const NO_KEYSPACE = 0xffff;
const NO_GENERATION = 0xffffffff;

/** Slot, keyspace, generation: the part of an address before the family byte goes in. */
const PLACE_BYTES = 8;
const ESCAPE = 0x00;
const ESCAPED_ZERO = 0xff;
const TERMINATOR = 0x01;

/** The keys of one family of one slot, keyspace and generation begin with this. */
export interface Place {
  readonly slot: number;
  readonly keyspace: number;
  readonly generation: number;
}

export interface RecordAddress extends Place {
  readonly key: Uint8Array;
  /** Empty for a string. */
  readonly subkey: Uint8Array;
}

/** The address's canonical bytes. Throws RangeError for a slot, keyspace or generation out of range. */
export function encodeAddress(address: RecordAddress): Buffer {
  if (!(address.slot <= SLOT_MAX)) throw new RangeError(`slot ${address.slot}`);
  if (!(address.keyspace < NO_KEYSPACE)) throw new RangeError(`keyspace ${address.keyspace}`);
  const { key, subkey } = address;
  const target = Buffer.allocUnsafe(PLACE_BYTES + escapedLength(key) + subkey.length);
  writePlace(target, address);
  const end = writeEscaped(target, PLACE_BYTES, key);
  if (subkey.length > 0) target.set(subkey, end);
  return target;
}

/** The address of a key's own record. The numbers must be in range. */
export function addressOfKey(slot: number, database: number, generation: number, key: Uint8Array): Buffer {
  const target = Buffer.allocUnsafe(PLACE_BYTES + escapedLength(key));
  writeEscaped(target, writeUint32(target, writeUint32(target, 0, (slot << 16) | database), generation), key);
  return target;
}

/** Key and subkey are views of `bytes` where nothing was escaped. Throws REPLICATION_BAD_ADDRESS. */
export function decodeAddress(bytes: Uint8Array): RecordAddress {
  const source = asBuffer(bytes);
  if (source.length < PLACE_BYTES) throw badAddress('is shorter than its fixed part');
  const { slot, keyspace, generation } = readPlace(source);
  const key = readEscaped(source, PLACE_BYTES);
  return { slot, keyspace, generation, key: key.text, subkey: viewOf(source, key.end, source.length) };
}

/** A quick check that a key's address has this key. It is false for a long key, and for one that needs escapes. */
export function hasShortKey(keyAddress: Uint8Array, key: Uint8Array): boolean {
  if (key.length > SHORT_KEY_BYTES || keyAddress.length !== PLACE_BYTES + key.length + 2) return false;
  for (let at = key.length - 1; at >= 0; at--)
    if (key[at] !== keyAddress[PLACE_BYTES + at] || key[at] === ESCAPE) return false;
  return true;
}

/** Whether `decodeAddress` accepts the bytes. Allocates nothing. */
export function isRecordAddress(source: Uint8Array): boolean {
  const isInRange = slotOfAddress(source) <= SLOT_MAX && databaseOfAddress(source) !== NO_KEYSPACE;
  return source.length >= PLACE_BYTES && isInRange && findEndOfEscaped(source, PLACE_BYTES) !== undefined;
}

/** Whether the address belongs to an element (a field, a member or a list item) and not to a key. */
export function isElement(address: Uint8Array): boolean {
  return endOfEscaped(address, PLACE_BYTES) < address.length;
}

/** The address of the key to which an element belongs; that of a key itself. A view. */
export function keyAddressOf(address: Uint8Array): Buffer {
  const source = asBuffer(address);
  const end = endOfEscaped(source, PLACE_BYTES);
  return end === source.length ? source : viewOf(source, 0, end);
}

/** `type`: as in KEY_TYPES. */
export function elementAddress(keyAddress: Uint8Array, type: number, name: Uint8Array): Buffer {
  const target = Buffer.allocUnsafe(keyAddress.length + 1 + name.length);
  target.set(keyAddress);
  target[keyAddress.length] = type;
  target.set(name, keyAddress.length + 1);
  return target;
}

/** The slot of an address, of an engine key, or of any prefix of one that has it. */
export function slotOfAddress(bytes: Uint8Array): number {
  return ((bytes[0] as number) << 8) | (bytes[1] as number);
}

/** The database of an address or an engine key, as SELECT names it, if it has one. */
export function databaseOfAddress(bytes: Uint8Array): number {
  return ((bytes[2] as number) << 8) | (bytes[3] as number);
}

/** The generation of an address or an engine key: how often the database had been emptied before. */
export function generationOfAddress(bytes: Uint8Array): number {
  const low = ((bytes[5] as number) << 16) | ((bytes[6] as number) << 8) | (bytes[7] as number);
  return (bytes[4] as number) * 0x1000000 + low;
}

/** The engine key of an address in a family; `suffix` is appended as it is. */
export function storageKey(address: Uint8Array, family: Family, suffix?: Uint8Array): Buffer {
  const length = address.length + 1;
  const target = Buffer.allocUnsafe(suffix === undefined ? length : length + suffix.length);
  insertFamily(target, address, family);
  if (suffix !== undefined) target.set(suffix, length);
  return target;
}

/** Like `storageKey`, in memory that the next call may overwrite. For a lookup, or for a batch, which copies it. */
export function transientKey(address: Uint8Array, family: Family): Buffer {
  const target = scratchOf(address.length + 1);
  insertFamily(target, address, family);
  return target;
}

function insertFamily(target: Buffer, address: Uint8Array, family: Family): void {
  // One call copies all, a byte too far. Then the place is moved back to make room for the family.
  target.set(address, 1);
  for (let at = 0; at < PLACE_BYTES; at++) target[at] = address[at] as number;
  target[PLACE_BYTES] = family;
}

/** The inverse of `storageKey` without suffix. Throws REPLICATION_BAD_ADDRESS when the key is not of that family. */
export function addressOfStorageKey(key: Uint8Array, family: Family): Buffer {
  if (key.length <= PLACE_BYTES || key[PLACE_BYTES] !== family) throw badAddress(`is not of family ${family}`);
  const address = Buffer.allocUnsafe(key.length - 1);
  // Keys are short, so a loop costs less than two calls of `copy`.
  if (key.length > SHORT_KEY_BYTES) address.set(key.subarray(1));
  else for (let at = PLACE_BYTES; at < address.length; at++) address[at] = key[at + 1] as number;
  for (let at = 0; at < PLACE_BYTES; at++) address[at] = key[at] as number;
  return address;
}

/**
 * The engine key of a hint: the address with its subkey escaped and terminated too, then the target's id. Hints thus
 * lie by slot and record, so that a record's hints for all targets are found by a scan.
 */
export function hintKey(address: Uint8Array, target: string): Buffer {
  const keyEnd = endOfEscaped(address, PLACE_BYTES);
  const subkey = keyEnd === address.length ? NO_SUBKEY : address.subarray(keyEnd);
  const result = Buffer.allocUnsafe(keyEnd + 1 + escapedLength(subkey) + target.length);
  insertFamily(result, address, FAMILY.hints);
  const targetAt = writeEscaped(result, keyEnd + 1, subkey);
  for (let at = 0; at < target.length; at++) result[targetAt + at] = target.charCodeAt(at);
  return result;
}

const NO_SUBKEY = new Uint8Array(0);

/** Throws REPLICATION_BAD_ADDRESS when the key is no hint's. */
export function parseHintKey(key: Uint8Array): { readonly address: Buffer; readonly target: string } {
  const whole = addressOfStorageKey(key, FAMILY.hints);
  const keyEnd = endOfEscaped(whole, PLACE_BYTES);
  const subkey = readEscaped(whole, keyEnd);
  whole.set(subkey.text, keyEnd);
  const address = viewOf(whole, 0, keyEnd + subkey.text.length);
  return { address, target: whole.toString('latin1', subkey.end) };
}

/** The keys of all hints for the target end with this, and no others: an id has no zero byte. */
export function hintKeyEnd(target: string): Buffer {
  return Buffer.concat([Buffer.from([ESCAPE, TERMINATOR]), Buffer.from(target, 'latin1')]);
}

/** All hints of one record begin with this. */
export function hintPrefix(address: Uint8Array): Buffer {
  return hintKey(address, '');
}

/** All keys of one family in one slot, keyspace and generation begin with this. */
export function familyPrefix(place: Place, family: Family): Buffer {
  const target = Buffer.allocUnsafe(PLACE_BYTES + 1);
  writePlace(target, place);
  target[PLACE_BYTES] = family;
  return target;
}

/** All keys of a slot begin with this. */
export function slotPrefix(slot: number): Buffer {
  const target = Buffer.allocUnsafe(2);
  target.writeUInt16BE(slot, 0);
  return target;
}

/**
 * The first key behind all that begin with `prefix`, or undefined when nothing can be behind them (all bytes are 0xFF).
 */
export function prefixEnd(prefix: Uint8Array): Buffer | undefined {
  for (let length = prefix.length; length > 0; length--) {
    if (prefix[length - 1] === 0xff) continue;
    const end = Buffer.from(prefix.subarray(0, length));
    end[length - 1] = (end[length - 1] as number) + 1;
    return end;
  }
  return undefined;
}

/**
 * The leaf of one replica group (its N) in a slot, for one keyspace's generation; the slot's leaf is their sum. Kept
 * apart so that dropping a generation drops its part of the leaf by the same range.
 */
export function slotHashKey(place: Place, group: number): Buffer {
  const target = Buffer.allocUnsafe(PLACE_BYTES + 2);
  writePlace(target, place);
  target[PLACE_BYTES] = FAMILY.slotHashes;
  target.writeUInt8(group, PLACE_BYTES + 1);
  return target;
}

/** What the node keeps about a slot as a whole, by an ASCII name. */
export function slotStateKey(slot: number, name: string): Buffer {
  return namedKey(
    { slot, keyspace: NO_KEYSPACE, generation: NO_GENERATION },
    FAMILY.slotState,
    Buffer.from(name, 'latin1'),
  );
}

/** What the node keeps about itself. */
export function localKey(family: Family, name: Uint8Array): Buffer {
  return namedKey({ slot: LOCAL_SLOT, keyspace: 0, generation: 0 }, family, name);
}

function namedKey(place: Place, family: Family, name: Uint8Array): Buffer {
  return Buffer.concat([familyPrefix(place, family), name]);
}

function writePlace(target: Buffer, { slot, keyspace, generation }: Place): void {
  if (Math.min(slot, keyspace, generation) < 0 || Math.max(slot, keyspace) > 0xffff || generation > NO_GENERATION)
    throw new RangeError(`slot ${slot}, keyspace ${keyspace}, generation ${generation}`);
  writeUint32(target, writeUint32(target, 0, (slot << 16) | keyspace), generation);
}

function readPlace(source: Buffer): Place {
  const slot = slotOfAddress(source);
  const keyspace = databaseOfAddress(source);
  if (slot > SLOT_MAX) throw badAddress(`names slot ${slot}`);
  if (keyspace === NO_KEYSPACE) throw badAddress('names no keyspace');
  return { slot, keyspace, generation: generationOfAddress(source) };
}

function escapedLength(text: Uint8Array): number {
  let length = text.length + 2;
  for (let at = nextEscape(text, 0); at >= 0; at = nextEscape(text, at + 1)) length++;
  return length;
}

/** Returns the offset behind the terminator. */
function writeEscaped(target: Buffer, at: number, text: Uint8Array): number {
  let from = 0;
  for (let zero = nextEscape(text, 0); zero >= 0; zero = nextEscape(text, from)) {
    target.set(text.subarray(from, zero + 1), at);
    at += zero + 1 - from;
    target[at++] = ESCAPED_ZERO;
    from = zero + 1;
  }
  target.set(from === 0 ? text : text.subarray(from), at);
  at += text.length - from;
  target[at] = ESCAPE;
  target[at + 1] = TERMINATOR;
  return at + 2;
}

/** The offset behind the terminator of the escaped string that begins at `from`. */
function endOfEscaped(source: Uint8Array, from: number): number {
  const zero = nextEscape(source, from);
  const end = source[zero + 1] === TERMINATOR && zero >= 0 ? zero + 2 : findEndOfEscaped(source, from);
  if (end === undefined) throw badAddress('has a key that is not escaped or not terminated');
  return end;
}

function findEndOfEscaped(source: Uint8Array, from: number): number | undefined {
  for (let zero = nextEscape(source, from); zero >= 0; zero = nextEscape(source, zero + 2)) {
    const next = source[zero + 1];
    if (next === TERMINATOR) return zero + 2;
    if (next !== ESCAPED_ZERO) break;
  }
  return undefined;
}

/** Most keys end within this many bytes, and to look at these costs less than a call of `indexOf`. */
const SHORT_KEY_BYTES = 48;

function nextEscape(source: Uint8Array, from: number): number {
  const { length } = source;
  const end = Math.min(length, from + SHORT_KEY_BYTES);
  for (let at = from; at < end; at++) if (source[at] === ESCAPE) return at;
  return end === length ? -1 : source.indexOf(ESCAPE, end);
}

function readEscaped(source: Buffer, from: number): { readonly text: Buffer; readonly end: number } {
  const end = endOfEscaped(source, from);
  const escaped = viewOf(source, from, end - 2);
  return { text: nextEscape(escaped, 0) >= 0 ? withoutEscapes(escaped) : escaped, end };
}

function withoutEscapes(escaped: Buffer): Buffer {
  const text = Buffer.allocUnsafe(escaped.length);
  let length = 0;
  for (let at = 0; at < escaped.length; at++) {
    const byte = escaped[at] as number;
    text[length++] = byte;
    if (byte === ESCAPE) at++;
  }
  return text.subarray(0, length);
}

function badAddress(what: string): ReplicationError {
  return new ReplicationError('REPLICATION_BAD_ADDRESS', `address ${what}`);
}
