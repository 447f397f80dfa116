/**
 * Messages to another data centre are compressed if that saves space. The format is the original length, then a zstd
 * frame.
 */
import { Buffer } from 'node:buffer';
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { NodeError } from '../../errors.ts';
import type { MessageBytes } from './scattered-bytes.ts';

const LENGTH_BYTES = 4;
/** Smaller messages gain nothing; larger ones would hold up the event loop. */
const BYTES_MIN = 256;
const BYTES_MAX = 2 * 1024 * 1024;
/** Compression must save at least an eighth. */
const SAVING_SHIFT = 3;
const OPTIONS = { params: { [constants.ZSTD_c_compressionLevel]: 1 } };

/** Returns undefined if the payload is better sent uncompressed. */
export function compressed(payload: MessageBytes): Buffer | undefined {
  if (!(payload instanceof Uint8Array) || payload.length < BYTES_MIN || payload.length > BYTES_MAX) return undefined;
  const frame = zstdCompressSync(payload, OPTIONS);
  if (LENGTH_BYTES + frame.length > payload.length - (payload.length >>> SAVING_SHIFT)) return undefined;
  const bytes = Buffer.allocUnsafe(LENGTH_BYTES + frame.length);
  frame.copy(bytes, bytes.writeUInt32BE(payload.length));
  return bytes;
}

/** Takes no more memory than the length says. Throws NODE_BAD_FRAME. */
export function uncompressed(bytes: Buffer): Buffer {
  const length = bytes.length < LENGTH_BYTES ? 0 : bytes.readUInt32BE();
  if (length < BYTES_MIN || length > BYTES_MAX) throw bad(`claims ${length} bytes`);
  try {
    const payload = zstdDecompressSync(bytes.subarray(LENGTH_BYTES), { maxOutputLength: length });
    if (payload.length === length) return payload;
  } catch (cause) {
    throw bad('cannot be decoded', cause);
  }
  throw bad(`does not hold the ${length} bytes that it claims`);
}

function bad(what: string, cause?: unknown): NodeError {
  return new NodeError('NODE_BAD_FRAME', `a compressed message ${what}`, { cause });
}
