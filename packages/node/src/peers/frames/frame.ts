/**
 * The bytes of a frame: docs/internals/protocol.md "Frames". All integers are big-endian.
 *
 *     0        4       6      7       8          12       16       20
 *     | crc32  | magic | type | flags | length   | stream | credit | payload …
 *              '------- the checksum covers this and the payload ------------'
 *
 * The checksum comes first so that what it covers is one piece: one call per frame.
 *
 * A message longer than CHUNK_BYTES travels as several frames of one stream, its parts; each part's payload begins with its
 * index and the length of the whole message, so that a lost, repeated or foreign part is detected at once.
 *
 * Each message gets the next stream number of its connection, wrapping from 2^32 − 1 to 1. This number is unrelated to
 * the stream inside a message.
 *
 * Compression needs capability 2, and is used between data centres when it saves an eighth. All frames of the message
 * have the flag. Together they hold the original length (u32, 256 bytes to 2 MiB) and one zstd frame.
 *
 * A ping has 8 arbitrary bytes, which the pong echoes. With capability 1, the pong adds two f64 values in Unix
 * milliseconds: the sender's wall clock, and its agreed cluster time or 0. A node also pings when the connection opens
 * and when its clock jumps ahead. A ping of eight zero bytes announces work that blocks the sender until its next
 * reply, and needs no pong.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '@kvd/lsm/internal';
import { NodeError } from '../../errors.ts';
import type { MessageBytes } from './scattered-bytes.ts';
import { viewOf, writeUint32 } from '@kvd/replication/internal';

/** 'kv'. */
export const FRAME_MAGIC = 0x6b76;
export const FRAME_HEADER_BYTES = 20;
/** The most that one frame carries of a message: a big message holds up a small one for no longer than this takes. */
export const CHUNK_BYTES = 256 * 1024;
/** Index u32, length of the message u32. */
export const PART_HEADER_BYTES = 8;
export const FRAME_PAYLOAD_BYTES_MAX = CHUNK_BYTES + PART_HEADER_BYTES;
/**
 * The largest record that the engine stores, plus the rest of its message. That is four times the limit for siblings,
 * because a partition may have left that much on each side.
 */
export const MESSAGE_BYTES_MAX = 257 * 1024 * 1024;

export const FLAG_MORE = 1;
/**
 * Set on all frames of a compressed message (compression.ts). A peer that sends it without having negotiated it is
 * closed.
 */
export const FLAG_COMPRESSED = 2;
export const FLAG_PART = 4;

/** Types from here on belong to the connection; those below, from 1, are messages (message-codec.ts). */
export const CONTROL_TYPE_FIRST = 0xf0;
export const TYPE_HELLO = 0xf0;
export const TYPE_REFUSAL = 0xf1;
export const TYPE_PING = 0xf2;
export const TYPE_PONG = 0xf3;
export const TYPE_PROOF = 0xf4;

/** Stream of the frames of the connection itself. */
export const CONTROL_STREAM = 0;

/** Offsets in a frame. */
export const FRAME = { crc: 0, magic: 4, type: 6, flags: 7, length: 8, stream: 12, credit: 16 } as const;

/** A frame of the connection itself, ready to write. */
export function controlFrame(type: number, payload: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length);
  frame.set(payload, FRAME_HEADER_BYTES);
  sealFrame(frame, 0, { type, flags: 0, stream: CONTROL_STREAM, payloadBytes: payload.length });
  return frame;
}

/** Writes a message of at most CHUNK_BYTES as one frame; returns the offset behind it. */
export function writeWhole(
  target: Buffer,
  at: number,
  type: number,
  stream: number,
  payload: MessageBytes,
  flags = 0,
): number {
  if (payload instanceof Uint8Array) target.set(payload, at + FRAME_HEADER_BYTES);
  else payload.read(target.subarray(at + FRAME_HEADER_BYTES).subarray(0, payload.length));
  return sealFrame(target, at, { type, flags, stream, payloadBytes: payload.length });
}

/** Number of parts of a message that is longer than CHUNK_BYTES. */
export function partCount(messageBytes: number): number {
  return Math.ceil(messageBytes / CHUNK_BYTES);
}

/** Bytes of the message that part `index` carries. */
export function partBytes(messageBytes: number, index: number): number {
  return Math.min(CHUNK_BYTES, messageBytes - index * CHUNK_BYTES);
}

/** Writes part `index` of a message; returns the offset behind the frame. */
export function writePart(
  target: Buffer,
  at: number,
  part: { type: number; flags?: number; stream: number; payload: MessageBytes; index: number },
): number {
  const { type, flags: ofAll = 0, stream, payload, index } = part;
  const start = index * CHUNK_BYTES;
  const bytes = partBytes(payload.length, index);
  const body = at + FRAME_HEADER_BYTES;
  writeUint32(target, body, index);
  writeUint32(target, body + 4, payload.length);
  const into = target.subarray(body + PART_HEADER_BYTES, body + PART_HEADER_BYTES + bytes);
  if (payload instanceof Uint8Array) into.set(payload.subarray(start, start + bytes));
  else payload.read(into);
  const flags = ofAll | (start + bytes < payload.length ? FLAG_PART | FLAG_MORE : FLAG_PART);
  return sealFrame(target, at, { type, flags, stream, payloadBytes: PART_HEADER_BYTES + bytes });
}

/** Writes the header of a frame whose payload is in place. */
function sealFrame(
  target: Buffer,
  at: number,
  header: { type: number; flags: number; stream: number; payloadBytes: number },
): number {
  const end = at + FRAME_HEADER_BYTES + header.payloadBytes;
  writeUint32(target, at + FRAME.magic, (FRAME_MAGIC << 16) | (header.type << 8) | header.flags);
  writeUint32(target, at + FRAME.length, header.payloadBytes);
  writeUint32(target, at + FRAME.stream, header.stream);
  writeUint32(target, at + FRAME.credit, 0);
  writeUint32(target, at + FRAME.crc, checksum(target, at + FRAME.magic, end));
  return end;
}

/**
 * CRC-32 (polynomial 0xEDB88320) of `bytes` from `start` to `end`. Frames are seldom under 100 bytes, and from that size
 * on zlib is at least as fast as JavaScript, so there is no JavaScript version.
 */
export function checksum(bytes: Buffer, start: number, end: number): number {
  return crc32(viewOf(bytes, start, end));
}

export function badFrame(what: string): never {
  throw new NodeError('NODE_BAD_FRAME', `a frame ${what}`);
}
