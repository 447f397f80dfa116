/**
 * Frames → messages. Messages of several parts are put together per stream; different streams may interleave. A part's
 * index and the message's length determine everything about the part except its bytes, so a part that is lost,
 * repeated, out of order or of another message throws NODE_BAD_FRAME, and never ends up in a wrong message.
 */
import { Buffer } from 'node:buffer';
import { uncompressed } from './compression.ts';
import {
  badFrame,
  CHUNK_BYTES,
  CONTROL_STREAM,
  CONTROL_TYPE_FIRST,
  FLAG_COMPRESSED,
  FLAG_MORE,
  FLAG_PART,
  MESSAGE_BYTES_MAX,
  PART_HEADER_BYTES,
  partBytes,
  partCount,
} from './frame.ts';
import type { FrameSink } from './frame-decoder.ts';

export interface MessageSink {
  /** `payload` belongs to the receiver. */
  message(type: number, payload: Buffer): void;
  /** A frame of the connection itself. `payload` is valid only during the call. */
  control(type: number, payload: Buffer): void;
}

/** A sender keeps 5 at most (outgoing-queue.ts). */
const OPEN_STREAMS_MAX = 64;
/** The limit on all parts held on one connection: twice the largest message. */
const HELD_BYTES_MAX = 2 * MESSAGE_BYTES_MAX;

interface OpenMessage {
  readonly type: number;
  readonly totalBytes: number;
  /** Parts received so far. */
  parts: number;
  bytes: Buffer;
  filledBytes: number;
}

/** The buffer grows with the bytes received. The declared length is allocated only once an eighth of it has arrived. */
function add(message: OpenMessage, part: Buffer): void {
  const needed = message.filledBytes + part.length;
  if (needed > message.bytes.length) {
    const larger = Buffer.allocUnsafeSlow(needed * 8 >= message.totalBytes ? message.totalBytes : needed * 2);
    message.bytes.copy(larger, 0, 0, message.filledBytes);
    message.bytes = larger;
  }
  part.copy(message.bytes, message.filledBytes);
  message.filledBytes = needed;
  message.parts++;
}

const NOTHING = Buffer.alloc(0);

export class MessageAssembly implements FrameSink {
  readonly #sink: MessageSink;
  readonly #heldBytesMax: number;
  readonly #open = new Map<number, OpenMessage>();
  #heldBytes = 0;

  constructor(sink: MessageSink, heldBytesMax = HELD_BYTES_MAX) {
    this.#sink = sink;
    this.#heldBytesMax = heldBytesMax;
  }

  frame(type: number, flags: number, stream: number, payload: Buffer): void {
    if (type >= CONTROL_TYPE_FIRST) {
      if (flags !== 0 || stream !== CONTROL_STREAM) badFrame(`of type ${type} has flags ${flags} and stream ${stream}`);
      this.#sink.control(type, payload);
    } else {
      if (stream === CONTROL_STREAM) badFrame(`of type ${type} is on stream 0`);
      if (flags & FLAG_PART) this.#part(type, flags, stream, payload);
      else this.#whole(type, flags, stream, payload);
    }
  }

  #whole(type: number, flags: number, stream: number, payload: Buffer): void {
    if (flags & FLAG_MORE) badFrame('has the flag "more" but is not a part');
    if (payload.length > CHUNK_BYTES) badFrame(`carries ${payload.length} bytes of a message at once`);
    if (this.#open.has(stream)) badFrame(`begins a message on stream ${stream}, which is in the middle of one`);
    // A view would be overwritten by what arrives next.
    this.#sink.message(type, flags & FLAG_COMPRESSED ? uncompressed(payload) : Buffer.from(payload));
  }

  #part(type: number, flags: number, stream: number, payload: Buffer): void {
    if (payload.length < PART_HEADER_BYTES) badFrame('is a part without index and length');
    const index = payload.readUInt32BE(0);
    const totalBytes = payload.readUInt32BE(4);
    checkPart(index, totalBytes, flags, payload.length - PART_HEADER_BYTES);
    const message = index === 0 ? this.#begin(type, stream, totalBytes) : this.#open.get(stream);
    if (!message) badFrame(`is part ${index} on stream ${stream}, where no message was begun`);
    if (message.type !== type || message.totalBytes !== totalBytes || message.parts !== index) {
      badFrame(`is part ${index} on stream ${stream}, where part ${message.parts} of another length or type was due`);
    }
    add(message, payload.subarray(PART_HEADER_BYTES));
    this.#heldBytes += payload.length - PART_HEADER_BYTES;
    const bytesMax = this.#heldBytesMax;
    if (this.#heldBytes > bytesMax) badFrame(`makes parts of unfinished messages exceed ${bytesMax} bytes`);
    if (!(flags & FLAG_MORE)) this.#finish(stream, message, (flags & FLAG_COMPRESSED) !== 0);
  }

  #begin(type: number, stream: number, totalBytes: number): OpenMessage {
    if (this.#open.has(stream)) badFrame(`begins a message on stream ${stream}, which is in the middle of one`);
    if (this.#open.size >= OPEN_STREAMS_MAX) badFrame(`begins more than ${OPEN_STREAMS_MAX} messages at a time`);
    const message: OpenMessage = { type, totalBytes, parts: 0, bytes: NOTHING, filledBytes: 0 };
    this.#open.set(stream, message);
    return message;
  }

  #finish(stream: number, message: OpenMessage, isCompressed: boolean): void {
    this.#open.delete(stream);
    this.#heldBytes -= message.totalBytes;
    this.#sink.message(message.type, isCompressed ? uncompressed(message.bytes) : message.bytes);
  }
}

function checkPart(index: number, totalBytes: number, flags: number, bytes: number): void {
  if (totalBytes <= CHUNK_BYTES || totalBytes > MESSAGE_BYTES_MAX)
    badFrame(`is a part of a message of ${totalBytes} bytes`);
  const parts = partCount(totalBytes);
  if (index >= parts) badFrame(`is part ${index} of ${parts}`);
  if (bytes !== partBytes(totalBytes, index)) badFrame(`is part ${index} of ${totalBytes} bytes and carries ${bytes}`);
  if (((flags & FLAG_MORE) !== 0) !== index < parts - 1) badFrame(`is part ${index} of ${parts} and says otherwise`);
}
