/**
 * Replies as bytes, in RESP2 and RESP3 (docs/internals/protocol.md "RESP"). One writer serves all connections of a
 * server: it appends to a chunk, and `take` hands out what was written since the last `take`. A socket may still hold
 * those bytes, so they are not written again unless the caller releases them. A chunk that is used up is replaced.
 */
import { Buffer } from 'node:buffer';
import { isArray, NOTHING, type RespValue } from './value.ts';

export type RespProtocol = 2 | 3;

const CHUNK_BYTES = 64 * 1024;
/** A loop copies a shorter string faster than a call of `write` does. */
const LOOP_BYTES_MAX = 32;
const LINE_BREAKS = /[\r\n]/g;
const DOLLAR = 0x24;
const CR = 0x0d;
const LF = 0x0a;

export class RespWriter {
  #chunk: Buffer = NOTHING;
  #start = 0;
  #end = 0;
  /** It begins at `#start`, and serves again for a reply of the same length. */
  #released: Buffer | undefined;
  #releasedChunk: Buffer = NOTHING;

  /** Bytes written and not yet taken. */
  get lengthBytes(): number {
    return this.#end - this.#start;
  }

  /** What was written since the last time. It stays unchanged until `release`. */
  take(): Buffer {
    const isAsBefore = this.#released?.length === this.#end - this.#start && this.#releasedChunk === this.#chunk;
    const taken = isAsBefore ? (this.#released as Buffer) : this.#chunk.subarray(this.#start, this.#end);
    this.#released = undefined;
    this.#start = this.#end;
    // One long reply must not keep its memory once it has been sent.
    if (this.#chunk.length > CHUNK_BYTES) {
      this.#chunk = NOTHING;
      this.#start = this.#end = 0;
    }
    return taken;
  }

  /** Reuses the memory of the last `take`, which nobody holds any more. That saves allocations and cache misses. */
  release(taken: Buffer): void {
    if (taken.byteOffset + taken.length !== this.#end || taken.buffer !== this.#chunk.buffer) return;
    this.#start = this.#end = taken.byteOffset;
    this.#released = taken;
    this.#releasedChunk = this.#chunk;
  }

  /** Writes only the header. The caller sends the bytes and then calls `endBulk`, so a large value is not copied. */
  beginBulk(length: number): void {
    this.#header('$', length);
  }

  endBulk(): void {
    this.#ascii('\r\n');
  }

  /** Writes the header of an array of `length` items. */
  beginArray(length: number): void {
    this.#header('*', length);
  }

  /** Writes the header of a push of `length` items. */
  beginPush(length: number, protocol: RespProtocol): void {
    this.#header(protocol === 3 ? '>' : '*', length);
  }

  write(value: RespValue, protocol: RespProtocol): void {
    if (typeof value === 'number' || typeof value === 'bigint') return this.#header(':', value);
    if (typeof value === 'string') return this.#text('$', value);
    if (value === null) return this.#ascii(protocol === 3 ? '_\r\n' : '$-1\r\n');
    if (value instanceof Uint8Array) return this.#bulk(value);
    if (!('kind' in value)) return this.#items('*', value, protocol);
    this.#tagged(value, protocol);
  }

  #tagged(value: Extract<RespValue, { readonly kind: string }>, protocol: RespProtocol): void {
    const is3 = protocol === 3;
    switch (value.kind) {
      case 'simple':
        return value.text === 'OK' ? this.#ascii('+OK\r\n') : this.#line('+', value.text);
      case 'error':
        return this.#line('-', value.text);
      case 'null-array':
        return this.#ascii(is3 ? '_\r\n' : '*-1\r\n');
      case 'double':
        return this.#double(value.text ?? formatDouble(value.value), is3);
      case 'verbatim':
        return is3 ? this.#text('=', `${value.format}:${value.text}`) : this.#text('$', value.text);
      case 'map':
        return value.isNested && !is3 ? this.#items('*', value.entries, protocol) : this.#map(value.entries, protocol);
      case 'set':
        return this.#items(is3 ? '~' : '*', value.items, protocol);
      case 'push':
        return this.#items(is3 ? '>' : '*', value.items, protocol);
      case 'pairs':
        return is3 ? this.#items('*', value.pairs, protocol) : this.#map(value.pairs, protocol);
      case 'by-protocol':
        return this.write(is3 ? value.resp3 : value.resp2, protocol);
      case 'bulks':
        if (is3 && value.shape === 'map') this.#header('%', value.strings.length / 2);
        else this.#header(is3 && value.shape === 'set' ? '~' : '*', value.strings.length);
        return this.#bulks(value.strings, value.encodedBytesMax);
      case 'encoded':
        this.#reserve(value.bytes.length);
        this.#chunk.set(value.bytes, this.#end);
        this.#end += value.bytes.length;
    }
  }

  #double(text: string, is3: boolean): void {
    if (is3) this.#ascii(`,${text}\r\n`);
    else this.#text('$', text);
  }

  #map(entries: readonly (readonly [RespValue, RespValue])[], protocol: RespProtocol): void {
    if (protocol === 3) this.#header('%', entries.length);
    else this.#header('*', entries.length * 2);
    for (const [key, value] of entries) {
      this.write(key, protocol);
      this.write(value, protocol);
    }
  }

  #items(type: string, items: readonly RespValue[], protocol: RespProtocol): void {
    this.#header(type, items.length);
    for (const item of items) this.write(item, protocol);
  }

  #bulk(bytes: Uint8Array): void {
    this.#header('$', bytes.length, bytes.length + 2);
    this.#chunk.set(bytes, this.#end);
    this.#end += bytes.length;
    this.#lineEnd();
  }

  /** The strings have one character for each byte. */
  #bulks(strings: readonly string[], bytesMax: number): void {
    this.#reserve(bytesMax);
    const chunk = this.#chunk;
    let at = this.#end;
    for (let next = 0; next < strings.length; next++) {
      const text = strings[next] as string;
      const { length } = text;
      const digits = `${length}`;
      chunk[at++] = DOLLAR;
      for (let i = 0; i < digits.length; i++) chunk[at++] = digits.charCodeAt(i);
      chunk[at++] = CR;
      chunk[at++] = LF;
      if (length > LOOP_BYTES_MAX) at += chunk.write(text, at, length, 'latin1');
      else for (let i = 0; i < length; i++) chunk[at++] = text.charCodeAt(i);
      chunk[at++] = CR;
      chunk[at++] = LF;
    }
    this.#end = at;
  }

  #text(type: string, text: string): void {
    const length = Buffer.byteLength(text);
    this.#header(type, length, length + 2);
    this.#end += this.#chunk.write(text, this.#end, length, 'utf8');
    this.#lineEnd();
  }

  /** A status or an error cannot hold a line break: it would be the start of another reply. */
  #line(type: string, text: string): void {
    const line = text.replace(LINE_BREAKS, ' ');
    const length = Buffer.byteLength(line);
    this.#reserve(length + 3);
    this.#chunk[this.#end++] = type.charCodeAt(0);
    this.#end += this.#chunk.write(line, this.#end, length, 'utf8');
    this.#lineEnd();
  }

  /** Also makes room for the `bodyBytes` that follow. */
  #header(type: string, count: number | bigint, bodyBytes = 0): void {
    const digits = String(count);
    this.#reserve(digits.length + 3 + bodyBytes);
    this.#chunk[this.#end++] = type.charCodeAt(0);
    for (let i = 0; i < digits.length; i++) this.#chunk[this.#end++] = digits.charCodeAt(i);
    this.#lineEnd();
  }

  /** These texts are short, so a loop costs less than a call of `write`. */
  #ascii(text: string): void {
    this.#reserve(text.length);
    for (let i = 0; i < text.length; i++) this.#chunk[this.#end++] = text.charCodeAt(i);
  }

  #lineEnd(): void {
    this.#chunk[this.#end++] = CR;
    this.#chunk[this.#end++] = LF;
  }

  /** Makes room for `bytes` more in one piece with what was written and not yet taken. */
  #reserve(bytes: number): void {
    if (this.#chunk.length - this.#end >= bytes) return;
    const held = this.#end - this.#start;
    const size = held + bytes <= CHUNK_BYTES / 2 ? CHUNK_BYTES : Math.max(CHUNK_BYTES, 2 * held + bytes);
    const chunk = Buffer.allocUnsafeSlow(size);
    this.#chunk.copy(chunk, 0, this.#start, this.#end);
    this.#chunk = chunk;
    this.#start = 0;
    this.#end = held;
  }
}

/** How many items of a long reply are written between two calls of `isEnough`. */
const ITEMS_AT_ONCE = 64;

/** An array of many items, or one that holds such arrays, on its way to the client: written a part at a time. */
export class LongReply {
  readonly #protocol: RespProtocol;
  /** From the outermost array inwards, how far each has been written. */
  readonly #open: { readonly items: readonly RespValue[]; next: number }[] = [];
  readonly #value: readonly RespValue[];

  constructor(value: readonly RespValue[], protocol: RespProtocol) {
    this.#value = value;
    this.#protocol = protocol;
  }

  /** True when all has been written. Otherwise call it again. */
  writeOn(writer: RespWriter, isEnough: () => boolean): boolean {
    if (this.#open.length === 0) this.#begin(writer, this.#value);
    for (let written = 1; ; written++) {
      const array = this.#open.at(-1);
      if (array === undefined) return true;
      const item = array.items[array.next++];
      if (item === undefined) this.#open.pop();
      else if (isArray(item)) this.#begin(writer, item);
      else writer.write(item, this.#protocol);
      if ((written % ITEMS_AT_ONCE === 0 || writer.lengthBytes >= CHUNK_BYTES) && isEnough())
        return this.#open.length === 0;
    }
  }

  #begin(writer: RespWriter, items: readonly RespValue[]): void {
    writer.beginArray(items.length);
    this.#open.push({ items, next: 0 });
  }
}

/** As Redis prints them: the shortest text that reads back as the same number. */
export function formatDouble(value: number): string {
  if (Number.isNaN(value)) return 'nan';
  if (value === Infinity) return 'inf';
  return value === -Infinity ? '-inf' : String(value);
}

/** One reply by itself: for tests, and where there is no server. */
export function encodeReply(value: RespValue, protocol: RespProtocol): Buffer {
  // A call that has thrown may have left bytes.
  if (SHARED_WRITER.lengthBytes > 0) SHARED_WRITER.take();
  SHARED_WRITER.write(value, protocol);
  const taken = SHARED_WRITER.take();
  if (taken.length > CHUNK_BYTES) return taken;
  // A small reply that is kept must not keep a whole chunk.
  const reply = Buffer.from(taken);
  SHARED_WRITER.release(taken);
  return reply;
}

const SHARED_WRITER = new RespWriter();
