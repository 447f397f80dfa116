/** Reads and changes parts of a string, whether its storage keeps it in pages or as one value. */
import { Buffer } from 'node:buffer';
import { refuse, Refused, resultTooLarge, WRONG_TYPE } from '../errors.ts';
import { NOTHING } from '../resp/value.ts';
import type { Store, StringPart, StringView } from '../store.ts';

/** The longest string of Redis (proto-max-bulk-len). */
export const STRING_BYTES_MAX: number = 512 * 1024 * 1024;
/** `nonZeroParts` looks for zeros at both ends of blocks of this size. */
export const STRING_BLOCK_BYTES = 4096;
/** Fewer zeros than this cost less than a separate part. */
export const GAP_BYTES_MIN = 64;
const ZEROS = Buffer.alloc(STRING_BLOCK_BYTES);

export function viewOfBytes(value: Uint8Array): StringView {
  const slice = (from: number, until: number): Buffer =>
    Buffer.from(value.buffer, value.byteOffset + from, until - from);
  return { length: value.length, slice, parts: (from, until) => [[from, slice(from, until)]] };
}

export const EMPTY_STRING: StringView = viewOfBytes(NOTHING);

/** A missing key is an empty string. Throws Refused if the key has another type. */
export function stringView(store: Store, key: Buffer): StringView {
  if (store.strings !== undefined) return store.strings.view(key) ?? EMPTY_STRING;
  const value = store.typeOf(key) && (store.draftOf?.(key) ?? store.peek(key));
  if (value === null) throw new Refused(WRONG_TYPE);
  return viewOfBytes(value ?? NOTHING);
}

/** The bytes of the range that the string has. */
export function sliceWithin(view: StringView, from: number, until: number): Buffer {
  return from < view.length ? view.slice(from, Math.min(until, view.length)) : NOTHING;
}

/** Like `StringParts.edit`. The key keeps its deadline. */
export function editString(store: Store, key: Buffer, parts: readonly StringPart[]): void {
  if (store.strings !== undefined) return void store.strings.edit(key, parts);
  if (endOfParts(parts) > store.valueBytesMax) refuse(resultTooLarge(store.valueBytesMax));
  for (const [offset, part] of parts) store.write.setRange(key, offset, part);
}

/** Replaces a key of any type with the string that has these parts. */
export function replaceString(store: Store, key: Buffer, parts: readonly StringPart[]): void {
  store.write.set(key, store.strings === undefined ? withParts(NOTHING, parts) : NOTHING);
  store.strings?.edit(key, parts);
}

export function endOfParts(parts: readonly StringPart[]): number {
  return parts.reduce((end, [offset, { length }]) => Math.max(end, offset + length), 0);
}

/** A copy of the bytes, extended with zeros, with the parts written over it. */
export function withParts(bytes: Buffer, parts: readonly StringPart[]): Buffer {
  const result = Buffer.concat([bytes], Math.max(bytes.length, endOfParts(parts)));
  for (const [offset, part] of parts) result.set(part, offset);
  return result;
}

/** Cuts the bytes into parts of up to `bytesMax`, at least a block, and leaves out runs of zeros. */
export function* nonZeroParts(bytes: Buffer, bytesMax: number): Generator<StringPart> {
  let [from, until] = [0, 0];
  for (let block = 0; block < bytes.length; block += STRING_BLOCK_BYTES) {
    let [start, end] = [block, Math.min(bytes.length, block + STRING_BLOCK_BYTES)];
    if (bytes[start] === 0 && ZEROS.compare(bytes, start, end, 0, end - start) === 0) continue;
    while (bytes[start] === 0) start++;
    while (bytes[end - 1] === 0) end--;
    if (until === 0 || start - until >= GAP_BYTES_MIN || end - from > bytesMax) {
      if (until > 0) yield [from, bytes.subarray(from, until)];
      from = start;
    }
    until = end;
  }
  if (until > 0) yield [from, bytes.subarray(from, until)];
}
