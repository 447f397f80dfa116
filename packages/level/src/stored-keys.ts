/**
 * How keys are stored. abstract-level allows the empty key and the engine does not, so every key gets one prefix byte:
 *
 *   'L' | key
 *
 * The prefix keeps the order, and gives a range delete a bound above all keys.
 */
import { Buffer } from 'node:buffer';

/** A key or a value after abstract-level has encoded it. */
export type Encoded = string | Buffer | Uint8Array;
export type Format = 'utf8' | 'buffer' | 'view';

export interface Bounds {
  readonly gte?: Encoded | undefined;
  readonly gt?: Encoded | undefined;
  readonly lte?: Encoded | undefined;
  readonly lt?: Encoded | undefined;
}

/** Stored keys from `gte` up to `lt`, `lt` not included. `gte` is never above `lt`. */
export interface StoredRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
}

/** On disk: see "Stored keys" in the README. */
const PREFIX = 'L';
const FIRST_KEY = Buffer.from(PREFIX);
const AFTER_ALL_KEYS = Buffer.of(PREFIX.charCodeAt(0) + 1);
const ZERO = Buffer.of(0);

export function storedKey(key: Encoded): Buffer {
  return typeof key === 'string' ? Buffer.from(PREFIX + key) : Buffer.concat([FIRST_KEY, key]);
}

export function userKey(stored: Buffer, format: Format): Encoded {
  return format === 'utf8' ? stored.toString('utf8', PREFIX.length) : stored.subarray(PREFIX.length);
}

export function storedValue(value: Encoded): Uint8Array {
  return typeof value === 'string' ? Buffer.from(value) : value;
}

export function userValue(stored: Buffer | undefined, format: Format): Encoded | undefined {
  return format === 'utf8' ? stored?.toString() : stored;
}

/** In abstract-level, `gte` overrides `gt` and `lte` overrides `lt`. The engine would take the narrower bound. */
export function storedRange({ gte, gt, lte, lt }: Bounds): StoredRange {
  const start = gte !== undefined ? storedKey(gte) : gt !== undefined ? successorOf(gt) : FIRST_KEY;
  const end = lte !== undefined ? successorOf(lte) : lt !== undefined ? storedKey(lt) : AFTER_ALL_KEYS;
  return { gte: start, lt: start.compare(end) > 0 ? start : end };
}

/** The smallest stored key above `key`. */
function successorOf(key: Encoded): Buffer {
  return Buffer.concat([storedKey(key), ZERO]);
}
