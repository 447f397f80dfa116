/**
 * What waits to go to one peer, bounded, as the bytes of the next write. Messages keep their order, except that long ones go
 * part by part between the others, so that a value of 64 MiB holds nobody up; and frames of the connection itself go first.
 * Bulk messages have a lane of their own, from which the connection takes one frame at a time.
 * A message that has waited past its deadline is dropped, unless a part of it is out.
 */
import { Buffer } from 'node:buffer';
import {
  CHUNK_BYTES,
  FRAME_HEADER_BYTES,
  PART_HEADER_BYTES,
  partBytes,
  partCount,
  writePart,
  writeWhole,
} from './frame.ts';
import type { MessageBytes } from './scattered-bytes.ts';

/** Long messages that are under way at a time. */
const LONG_OPEN_MAX = 4;
/** Pings and answers to pings; in good order there are two per heartbeat. */
const CONTROL_FRAMES_MAX = 64;
/** Bytes of short messages that go into one write. */
const WRITE_BYTES = 256 * 1024;

interface QueuedMessage {
  readonly type: number;
  /** The flags of all of its frames. */
  readonly flags: number;
  readonly stream: number;
  readonly payload: MessageBytes;
  readonly deadline: number;
  /** Parts sent so far; only long messages have parts. */
  partsSent: number;
}

export class OutgoingQueue {
  /** Messages that were dropped because their deadline had passed. */
  expired = 0;
  readonly #bytesMax: number;
  readonly #control: Buffer[] = [];
  #short: QueuedMessage[] = [];
  /** Entries of `#short` before this one are gone. */
  #shortHead = 0;
  readonly #long: QueuedMessage[] = [];
  readonly #bulk: QueuedMessage[] = [];
  hasBulk = false;
  /** Payload bytes that wait. */
  bytes = 0;
  #lastStream = 0;
  readonly #picked: QueuedMessage[] = [];

  constructor(options: { readonly bytesMax: number }) {
    this.#bytesMax = options.bytesMax;
  }

  /**
   * Queues a message, to be sent by `deadline` (monotonic ms). Returns false if the queue has already reached its
   * bound, not counting its longest message. So short messages cannot keep a long one out, nor one long message the
   * others. `payload` must not change. `flags` are set on all its frames.
   */
  push(type: number, payload: MessageBytes, deadline: number, flags = 0, isBulk = false): boolean {
    if (this.bytes >= this.#bytesMax && this.bytes - this.#longestBytes() >= this.#bytesMax) return false;
    this.bytes += payload.length;
    const entry: QueuedMessage = { type, flags, stream: this.#nextStream(), payload, deadline, partsSent: 0 };
    this.hasBulk ||= isBulk;
    if (isBulk) this.#bulk.push(entry);
    else if (payload.length > CHUNK_BYTES) this.#long.push(entry);
    else this.#short.push(entry);
    return true;
  }

  /** Queues a finished control frame. Drops it if too many wait, which means that the other end does not read. */
  pushControl(frame: Buffer): void {
    if (this.#control.length < CONTROL_FRAMES_MAX) this.#control.push(frame);
  }

  /**
   * The bytes of the next write, or `undefined` if nothing waits. `room`: the approximate limit on the bytes of short
   * messages, and on those of long ones. With 0, only control frames are sent.
   */
  next(now: number, room = Number.POSITIVE_INFINITY): Buffer | undefined {
    if (this.#control.length + this.#short.length + this.#long.length === 0) return undefined;
    const controlBytes = this.#control.reduce((sum, frame) => sum + frame.length, 0);
    const shortBytes = this.#pickShort(now, Math.min(room, WRITE_BYTES));
    const shorts = this.#picked.length;
    const longBytes = this.#pickLong(now, room);
    const bytes = controlBytes + shortBytes + longBytes;
    if (bytes === 0) return undefined;
    const target = Buffer.allocUnsafe(bytes);
    this.#write(target, shorts);
    empty(this.#picked);
    return target;
  }

  /** The next frame of the bulk messages, or `undefined` if none waits. */
  nextBulk(now: number): Buffer | undefined {
    while (this.#bulk[0]?.partsSent === 0 && this.#late(this.#bulk[0], now))
      this.bytes -= (this.#bulk.shift() as QueuedMessage).payload.length;
    const entry = this.#bulk[0];
    this.hasBulk = entry !== undefined;
    if (entry === undefined) return undefined;
    const { type, flags, stream, payload, partsSent: index } = entry;
    const [isLong, bytes] = [payload.length > CHUNK_BYTES, partBytes(payload.length, index)];
    const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + (isLong ? PART_HEADER_BYTES : 0) + bytes);
    if (isLong) writePart(frame, 0, { type, flags, stream, payload, index });
    else writeWhole(frame, 0, type, stream, payload, flags);
    this.bytes -= bytes;
    if (++entry.partsSent >= partCount(payload.length)) this.#bulk.shift();
    return frame;
  }

  #longestBytes(): number {
    return [...this.#long, ...this.#bulk].reduce(
      (most, { payload, partsSent }) => Math.max(most, payload.length - partsSent * CHUNK_BYTES),
      0,
    );
  }

  #nextStream(): number {
    this.#lastStream = this.#lastStream === 0xffffffff ? 1 : this.#lastStream + 1;
    return this.#lastStream;
  }

  #pickShort(now: number, room: number): number {
    let bytes = 0;
    while (this.#shortHead < this.#short.length && bytes < room) {
      const entry = this.#short[this.#shortHead++] as QueuedMessage;
      this.bytes -= entry.payload.length;
      if (this.#late(entry, now)) continue;
      this.#picked.push(entry);
      bytes += FRAME_HEADER_BYTES + entry.payload.length;
    }
    this.#trimShort();
    return bytes;
  }

  #trimShort(): void {
    if (this.#shortHead === this.#short.length) {
      empty(this.#short);
      this.#shortHead = 0;
    } else if (this.#shortHead > 1024 && this.#shortHead * 2 > this.#short.length) {
      this.#short = this.#short.slice(this.#shortHead);
      this.#shortHead = 0;
    }
  }

  /** One part of each long message that is under way. */
  #pickLong(now: number, room: number): number {
    let bytes = 0;
    let at = 0;
    while (at < this.#long.length && at < LONG_OPEN_MAX && bytes < room) {
      const entry = this.#long[at] as QueuedMessage;
      if (entry.partsSent === 0 && this.#late(entry, now)) {
        this.bytes -= entry.payload.length;
        this.#long.splice(at, 1);
        continue;
      }
      this.#picked.push(entry);
      bytes += FRAME_HEADER_BYTES + PART_HEADER_BYTES + partBytes(entry.payload.length, entry.partsSent);
      at++;
    }
    return bytes;
  }

  #late(entry: QueuedMessage, now: number): boolean {
    if (now <= entry.deadline) return false;
    this.expired++;
    return true;
  }

  #write(target: Buffer, shorts: number): void {
    let at = 0;
    for (const frame of this.#control) at += frame.copy(target, at);
    this.#control.length = 0;
    for (let i = 0; i < this.#picked.length; i++) {
      const entry = this.#picked[i] as QueuedMessage;
      if (i < shorts) at = writeWhole(target, at, entry.type, entry.stream, entry.payload, entry.flags);
      else at = this.#writeNextPart(target, at, entry);
    }
  }

  #writeNextPart(target: Buffer, at: number, entry: QueuedMessage): number {
    const { type, flags, stream, payload, partsSent: index } = entry;
    entry.partsSent++;
    this.bytes -= partBytes(payload.length, index);
    this.#long.splice(this.#long.indexOf(entry), 1);
    // Move it behind the other long messages in progress: there may not have been room for a part of each.
    if (entry.partsSent < partCount(payload.length)) this.#long.splice(LONG_OPEN_MAX - 1, 0, entry);
    return writePart(target, at, { type, flags, stream, payload, index });
  }
}

/** Setting the length to 0 would give up the array's memory, which the next message needs again. */
function empty(messages: QueuedMessage[]): void {
  while (messages.length > 0) messages.pop();
}
