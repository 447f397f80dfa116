/** Keys and values as callers give them: checked, and turned into bytes. */
import { Buffer } from 'node:buffer';
import { isBytes } from './encoding/encoding.ts';

/** A key or a value. A string stands for its UTF-8 bytes. */
export type Data = Uint8Array | string;

/** Room for a kvd key: 64 KiB, twice that when every byte must be escaped, and its prefix. */
export const KEY_BYTES_MAX = 132 * 1024;
/** Room for a record whose siblings have 64 MiB on each of four sides of a partition. */
export const VALUE_BYTES_MAX = 256 * 1024 * 1024 + 512 * 1024;

/** The bytes of `data`; not a copy, unless it is a string. Throws TypeError, with `name` as the subject. */
export function bytesOf(data: Data, name: string): Buffer {
  if (data instanceof Buffer) return data;
  if (isBytes(data)) return Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  if (typeof data !== 'string') throw new TypeError(`${name} must be a string, a Buffer or a Uint8Array`);
  // UTF-8 would store a replacement character, so two different keys would become one.
  if (!data.isWellFormed()) throw new TypeError(`${name} contains half of a surrogate pair; pass it as bytes instead`);
  return Buffer.from(data);
}

/** Throws TypeError, or RangeError if the key is empty or too long. */
export function keyBytesOf(key: Data): Buffer {
  const bytes = key instanceof Buffer ? key : bytesOf(key, 'a key');
  if (bytes.length === 0) throw new RangeError('a key must not be empty');
  if (bytes.length <= KEY_BYTES_MAX) return bytes;
  throw new RangeError(`a key of ${bytes.length} bytes is over the limit of ${KEY_BYTES_MAX}`);
}

/** Throws TypeError, or RangeError if the value is too long. */
export function valueBytesOf(value: Data): Buffer {
  const bytes = bytesOf(value, 'a value');
  if (bytes.length <= VALUE_BYTES_MAX) return bytes;
  throw new RangeError(`a value of ${bytes.length} bytes is over the limit of ${VALUE_BYTES_MAX}`);
}

/** One end of a range, which may be open. Throws TypeError. */
export function boundBytesOf(bound: Data | undefined): Buffer | undefined {
  return bound === undefined ? undefined : bytesOf(bound, 'a bound');
}

type Bounds = { [name in 'prefix' | 'gt' | 'gte' | 'lt' | 'lte']?: Data | undefined };

/** The same options with copies of their bounds, for a call that reads them after it has returned. */
export function withOwnBounds<Options extends Bounds>(options: Options): Options {
  const copies: Bounds = {};
  for (const name of ['prefix', 'gt', 'gte', 'lt', 'lte'] as const) {
    const bound = options?.[name];
    if (isBytes(bound)) copies[name] = Buffer.from(bound);
  }
  return Object.setPrototypeOf(copies, options);
}
