import { Buffer } from 'node:buffer';

/** Longer runs are copied by the runtime. Below this size, the call costs more than the copy. */
const LOOP_BYTES_MAX = 32;

/** Copies `length` bytes of `source` from `from` to `target` at `at`. The room is the caller's to check. */
export function copyBytes(source: Buffer, from: number, target: Buffer, at: number, length: number): void {
  if (length > LOOP_BYTES_MAX) source.copy(target, at, from, from + length);
  else for (let i = 0; i < length; i++) target[at + i] = source[from + i] as number;
}

/** A copy of `length` bytes of `source`. */
export function copyRange(source: Buffer, from: number, length: number): Buffer {
  const copy = Buffer.allocUnsafe(length);
  copyBytes(source, from, copy, 0, length);
  return copy;
}

/** Copies a view, because a source reuses the memory of what it returns. */
export function copyOf(view: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafe(view.length);
  copy.set(view);
  return copy;
}

/** By length. */
const transient = new Array<Buffer | undefined>(512).fill(undefined);

/** Like `copyRange`. A short copy is in memory that the next call may overwrite. */
export function transientRange(source: Buffer, from: number, length: number): Buffer {
  if (length >= transient.length) return copyRange(source, from, length);
  const copy = (transient[length] ??= Buffer.alloc(length));
  copyBytes(source, from, copy, 0, length);
  return copy;
}

const TRANSIENT_BYTES_MAX = 64 * 1024;
/** For long values, and the last view of it that was handed out. */
let long: { readonly memory: Buffer; last: Buffer | undefined } | undefined;

/** Memory for a value from a blob file, which the next call may overwrite. */
export function transientBytes(length: number): Buffer {
  if (length > TRANSIENT_BYTES_MAX) return Buffer.allocUnsafe(length);
  long ??= { memory: Buffer.allocUnsafeSlow(TRANSIENT_BYTES_MAX), last: undefined };
  return long.memory.subarray(0, length);
}

/** Marks a view of `transientBytes` as the result of a read. */
export function asTransient(value: Buffer): Buffer {
  if (long !== undefined && value.length <= TRANSIENT_BYTES_MAX) long.last = value;
  return value;
}

/** The result of a transient read, in memory that stays valid. */
export function retained(bytes: Buffer): Buffer {
  return transient[bytes.length] === bytes || long?.last === bytes ? copyOf(bytes) : bytes;
}
