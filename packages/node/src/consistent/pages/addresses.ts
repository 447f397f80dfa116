/**
 * Where the records of a consistent database are in its engine. Numbers have 7 bytes (binary.ts).
 *
 *   h                                                 the header
 *   d | generation | k | hash of the key | key        a key; the hash is the cursor of SCAN
 *   d | generation | p | object id | tree | number    a page
 *   d | generation | x | time | key                   the key, or one of its fields, expires then
 *
 * Request keys have the hash 2^32, and no pages. They and their deadlines have a generation of their own, which no flush
 * removes.
 */
import { Buffer } from 'node:buffer';
import { LOADING_PREFIX } from '../../key-formats/loading-markers.ts';
import { isRequestKey, REQUEST_KEY_BYTES_MIN } from '../../key-formats/request-keys.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { type Binary, binaryOfNumber, NUMBER_BYTES, numberAt } from './binary.ts';

export const HEADER_ADDRESS = 'h';
/** All hashes of users' keys are below this one. */
export const REQUEST_HASH: number = 2 ** 32;
export const REQUEST_GENERATION: number = Number.MAX_SAFE_INTEGER;
export const FAMILY_AT: number = 1 + NUMBER_BYTES;
const NUMBER_AT = FAMILY_AT + 1;
const REST_AT = NUMBER_AT + NUMBER_BYTES;
/** A concatenated string has to be flattened for its first lookup. Building the bytes here costs less. */
const SCRATCH = Buffer.alloc(REST_AT + KEY_BYTES_MAX, 'd');
const SCRATCH_WORDS = new DataView(SCRATCH.buffer, SCRATCH.byteOffset);

interface RecentKey {
  hash: number;
  generation: number;
  address: Binary;
}

/** The addresses of the latest keys, by their hash. A Map finds a string faster if it has seen that very string before. */
const RECENT_KEYS = Array.from({ length: 256 }, (): RecentKey => ({ hash: 0, generation: 0, address: '' }));
const RECENT_KEY_BYTES_MAX = 256;

export function generationPrefix(generation: number): Binary {
  return `d${binaryOfNumber(generation)}`;
}

/** The inverse of `generationPrefix`; undefined for a longer prefix. */
export function generationOfPrefix(prefix: Binary): number | undefined {
  return prefix.length === 1 + NUMBER_BYTES ? numberAt(prefix, 1) : undefined;
}

/** A prefix without records. Its removal tells the replicas which FLUSHDB of several shards ends the generation. */
export function flushTagPrefix(generation: number, tag: number): Binary {
  return fromScratch(generation, 'f', tag, 0);
}

/** The inverse of `flushTagPrefix`; undefined for another prefix. */
export function flushTagOfPrefix(prefix: Binary): number | undefined {
  return prefix[FAMILY_AT] === 'f' ? numberAt(prefix, NUMBER_AT) : undefined;
}

export function addressIn(generation: number, family: 'k' | 'p' | 'x', number: number, rest: Binary = ''): Binary {
  return fromScratch(generation, family, number, 0) + rest;
}

export function pageAddress(generation: number, objectId: number, tree: number, number: number): Binary {
  SCRATCH[REST_AT] = tree;
  putNumber(REST_AT + 1, number);
  return fromScratch(generation, 'p', objectId, 1 + NUMBER_BYTES);
}

/** The key must not exceed KEY_BYTES_MAX. */
export function keyAddress(generation: number, key: Uint8Array): Binary {
  // FNV-1a. A collision only makes one page of SCAN longer.
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ (key[i] as number), 0x01000193);
  const recent = RECENT_KEYS[hash & (RECENT_KEYS.length - 1)] as RecentKey;
  let isSame =
    recent.hash === hash && recent.generation === generation && recent.address.length === REST_AT + key.length;
  for (let i = 0; isSame && i < key.length; i++) isSame = recent.address.charCodeAt(REST_AT + i) === key[i];
  if (isSame) return recent.address;
  SCRATCH.set(key, REST_AT);
  if (key.length >= REQUEST_KEY_BYTES_MIN && isRequestKey(key))
    return fromScratch(REQUEST_GENERATION, 'k', REQUEST_HASH, key.length);
  let address = fromScratch(generation, 'k', hash >>> 0, key.length);
  // The first page of a scan has all loading markers.
  if (address.startsWith(LOADING_PREFIX, REST_AT)) address = fromScratch(generation, 'k', 0, key.length);
  if (key.length > RECENT_KEY_BYTES_MAX) return address;
  recent.hash = hash;
  recent.generation = generation;
  return (recent.address = address);
}

function fromScratch(generation: number, family: string, number: number, restBytes: number): Binary {
  putNumber(1, generation);
  SCRATCH[FAMILY_AT] = family.charCodeAt(0);
  putNumber(NUMBER_AT, number);
  return Buffer.prototype.latin1Slice.call(SCRATCH, 0, REST_AT + restBytes);
}

function putNumber(at: number, value: number): void {
  const high = value < 2 ** 32 ? 0 : Math.floor(value / 2 ** 32);
  SCRATCH[at] = high >>> 16;
  SCRATCH_WORDS.setUint16(at + 1, high);
  SCRATCH_WORDS.setUint32(at + 3, value);
}

/** The hash or time, and the key, of an address in the families `k` and `x`. */
export function splitAddress(address: Binary): readonly [number: number, key: Binary] {
  return [numberAt(address, NUMBER_AT), address.slice(REST_AT)];
}

export function splitPageAddress(address: Binary): Record<'object' | 'tree' | 'number', number> {
  return {
    object: numberAt(address, NUMBER_AT),
    tree: address.charCodeAt(REST_AT),
    number: numberAt(address, REST_AT + 1),
  };
}

/** Undefined unless the address is of this generation, or of that of the request keys. */
export function familyIn(generation: number, address: Binary): string | undefined {
  const own = numberAt(address, 1);
  return own === generation || own === REQUEST_GENERATION ? address[FAMILY_AT] : undefined;
}

/** No shorter address is that of a request key. */
export const REQUEST_ADDRESS_BYTES_MIN: number = REST_AT + REQUEST_KEY_BYTES_MIN;

/** Whether an address in the family `k` is that of a request key. */
export function isOfRequest(address: Binary): boolean {
  return numberAt(address, NUMBER_AT) === REQUEST_HASH;
}

/** The key of an address in the families `k` and `x`. */
export function keyOfAddress(address: Binary): Binary {
  return address.slice(REST_AT);
}
