/**
 * Requests out of bytes: arrays of bulk strings, and inline commands. Fed chunks of any size, it answers with whole commands;
 * the same bytes give the same commands however they are cut (docs/internals/protocol.md "RESP").
 *
 *   push(chunk) ─► held bytes [start, end) ─► next() ─► arguments: views of held bytes, never written to again
 *
 * Invariants: memory follows the bytes received, never a declared length; each byte is looked at a bounded number of times;
 * after a protocol error nothing more is decoded; the only thing thrown is FormatError NODE_BAD_RESP, its text the one that
 * Redis gives where Redis has one.
 */
import { partOf } from './bytes.ts';
import { Buffer } from 'node:buffer';
import { FormatError } from '../errors.ts';
import { ARGUMENT_OVERHEAD_BYTES, REQUEST_LIMITS, type RequestLimits } from './limits.ts';
import { readDecimal } from './decimal.ts';
import { splitInline } from './inline.ts';
import { NOTHING } from './value.ts';

const STAR = 0x2a;
const DOLLAR = 0x24;
const ZERO = 0x30;
const NINE = 0x39;
const SHORT_DIGITS = 6;
const CR = 0x0d;
const LF = 0x0a;
/** Most lines are short and declare a length. They are searched byte by byte, to avoid allocating a view. */
const SHORT_LINE_BYTES = 16;
/** An array for up to this many arguments is allocated at once. A larger one grows as they arrive. */
const ARGUMENTS_EXPECTED_MAX = 64;
/** First byte of a TLS handshake. */
const TLS_HANDSHAKE = 0x16;

const SLAB_BYTES = 8192;
const NAME_BYTES_MAX = 16;

/** The short chunks of all decoders lie in it, which saves a Buffer for each. */
let slab: { readonly bytes: Buffer; used: number } = { bytes: NOTHING, used: 0 };
/** The latest names of commands, by a hash. */
const names = new Array<Buffer>(1024).fill(NOTHING);

export type Command = readonly Buffer[];

export class RespDecoder {
  /** May be replaced between two commands. */
  limits: RequestLimits = REQUEST_LIMITS;
  /** The size of the last command that `next` returned, overhead included, so that callers need not add it up again. */
  commandBytes = 0;
  #held: Buffer = NOTHING;
  #start = 0;
  #end = 0;
  /** Where this decoder's part of `#held` ends. */
  #capacity = 0;
  /** No line end stands before this place: a line that arrives byte by byte is not searched again and again. */
  #searched = 0;
  /** The arguments of the command that is being read; undefined between commands. */
  #arguments: Buffer[] | undefined;
  #argumentCount = 0;
  #argumentsLeft = 0;
  #argumentBytes = 0;
  /** Length of the bulk string that is being read; -1: its header has not been read. */
  #bulkLength = -1;
  #failed: FormatError | undefined;

  /** There are bytes that `next` has not made a command of. */
  get isWithinCommand(): boolean {
    return this.#arguments !== undefined || this.#end > this.#start;
  }

  /** Bytes of incomplete commands, and of commands that `next` has not returned yet. */
  get waitingBytes(): number {
    return this.#end - this.#start + this.#argumentBytes - Math.max(this.#bulkLength, 0);
  }

  /** The same with the rest of the bulk string that is being read. */
  get declaredBytes(): number {
    return this.#argumentBytes + (this.#bulkLength < 0 ? this.#end - this.#start : 0);
  }

  /** Arguments live as long as their command, so the chunk is copied. */
  push(chunk: Buffer): void {
    if (this.#failed !== undefined) return;
    if (this.#capacity - this.#end < chunk.length) this.#move(this.#end - this.#start, chunk.length);
    this.#held.set(chunk, this.#end);
    this.#end += chunk.length;
  }

  /**
   * The next whole command, or `undefined` if more bytes are needed. After it has thrown NODE_BAD_RESP once, it always
   * does.
   */
  next(): Command | undefined {
    if (this.#failed !== undefined) throw this.#failed;
    let command: Command | undefined;
    do {
      if (this.#start === this.#end) return undefined;
      command = this.#arguments === undefined ? this.#begin() : this.#continue(this.#arguments);
      // Between two requests a connection holds no memory.
      if (this.#start === this.#end) this.#drop();
    } while (command?.length === 0);
    return command;
  }

  #drop(): void {
    this.#held = NOTHING;
    this.#start = this.#searched = this.#end = this.#capacity = 0;
  }

  /** Replaces the memory: what has been handed out stays where it is. Doubling keeps the copying linear. */
  #move(left: number, more: number): void {
    // An argument keeps its whole buffer alive, so that ends soon after it.
    const neededBytes = left < this.#bulkLength ? this.#bulkLength + 2 + more : Infinity;
    const size = Math.max(left + more, Math.min(2 * left, neededBytes));
    const isShort = size <= SLAB_BYTES / 4;
    if (isShort && slab.used + size > slab.bytes.length) slab = { bytes: Buffer.allocUnsafeSlow(SLAB_BYTES), used: 0 };
    const held = isShort ? slab.bytes : Buffer.allocUnsafe(size);
    const start = isShort ? (slab.used += size) - size : 0;
    if (left > 0) this.#held.copy(held, start, this.#start, this.#end);
    this.#searched += start - this.#start;
    this.#held = held;
    this.#start = start;
    this.#end = start + left;
    this.#capacity = start + size;
  }

  /** An empty command stands for "nothing to do here, go on". */
  #begin(): Command | undefined {
    const first = this.#held[this.#start];
    if (first === TLS_HANDSHAKE) this.#fail('this looks like TLS, and this port speaks plain RESP');
    if (first !== STAR) return this.#inline();
    const count = this.#length('too big mbulk count string');
    if (count === undefined) return undefined;
    if (Number.isNaN(count) || count > REQUEST_LIMITS.argumentsMax) this.#fail('invalid multibulk length');
    if (count > this.limits.argumentsMax) this.#fail(`${this.limits.adjective} multibulk length`);
    if (count <= 0) return [];
    // An array that begins empty grows to 17 slots with the first argument.
    this.#arguments = count > ARGUMENTS_EXPECTED_MAX ? [] : new Array<Buffer>(count);
    this.#argumentCount = count;
    this.#argumentsLeft = count;
    return this.#continue(this.#arguments);
  }

  #continue(args: Buffer[]): Command | undefined {
    while (this.#argumentsLeft > 0) {
      if (this.#bulkLength < 0 && !this.#readBulkHeader()) return undefined;
      const after = this.#start + this.#bulkLength;
      if (this.#end < after + 2) return undefined;
      const index = this.#argumentCount - this.#argumentsLeft;
      args[index] = index === 0 ? sharedName(this.#held, this.#start, after) : partOf(this.#held, this.#start, after);
      // Like Redis, do not check the two bytes after a bulk string.
      this.#start = after + 2;
      this.#bulkLength = -1;
      this.#argumentsLeft--;
    }
    this.#arguments = undefined;
    this.commandBytes = this.#argumentBytes;
    this.#argumentBytes = 0;
    return args;
  }

  #readBulkHeader(): boolean {
    const length = this.#length('too big bulk count string', DOLLAR);
    if (length === undefined) return false;
    const { bulkBytesMax, requestBytesMax, adjective } = this.limits;
    if (Number.isNaN(length) || length < 0 || length > REQUEST_LIMITS.bulkBytesMax) this.#fail('invalid bulk length');
    if (length > bulkBytesMax) this.#fail(`${adjective} bulk length`);
    this.#argumentBytes += length + ARGUMENT_OVERHEAD_BYTES;
    if (this.#argumentBytes > requestBytesMax) this.#checkLargeRequest();
    this.#bulkLength = length;
    return true;
  }

  #checkLargeRequest(): void {
    const { requestBytesMax, memoryBytesMax } = this.limits;
    const overheadBytes = ARGUMENT_OVERHEAD_BYTES * (this.#argumentCount - this.#argumentsLeft + 1);
    if (this.#argumentBytes - overheadBytes > requestBytesMax)
      this.#fail(`the request exceeds ${requestBytesMax} bytes`);
    if (this.#argumentBytes <= memoryBytesMax) return;
    this.#fail(
      `the request exceeds ${memoryBytesMax} bytes, counting ${ARGUMENT_OVERHEAD_BYTES} more for each argument; send it in smaller parts, or raise max-memory-bytes`,
    );
  }

  /** Reads a line of a type byte and a number; NaN when it is no number, `undefined` when the line is not complete. */
  #length(tooLong: string, type?: number): number | undefined {
    const held = this.#held;
    const first = held[this.#start] as number;
    // Nearly all counts and lengths have a few digits, and need no search.
    const digitsEnd = Math.min(this.#start + 1 + SHORT_DIGITS, this.#end - 2);
    let at = this.#start + 1;
    let short = 0;
    for (; at < digitsEnd && (held[at] as number) >= ZERO && (held[at] as number) <= NINE; at++)
      short = 10 * short + (held[at] as number) - ZERO;
    const digits = at - this.#start - 1;
    const isCanonical = digits === 1 || (digits > 1 && held[this.#start + 1] !== ZERO);
    if (isCanonical && held[at] === CR && first === (type ?? first)) {
      this.#start = at + 2;
      return short;
    }
    const lineEnd = this.#find(CR, tooLong);
    if (lineEnd === -1) return undefined;
    if (type !== undefined && first !== type) {
      this.#fail(`expected '${String.fromCharCode(type)}', got '${printable(first)}'`);
    }
    if (this.#end < lineEnd + 2) return undefined;
    const value = readDecimal(this.#held, this.#start + 1, lineEnd);
    this.#start = lineEnd + 2;
    return value;
  }

  #inline(): Command | undefined {
    const lineEnd = this.#find(LF, 'too big inline request');
    if (lineEnd === -1) return undefined;
    const hasReturn = lineEnd > this.#start && this.#held[lineEnd - 1] === CR;
    const args = splitInline(this.#held.subarray(this.#start, hasReturn ? lineEnd - 1 : lineEnd));
    if (args === undefined) this.#fail('unbalanced quotes in request');
    this.#start = lineEnd + 1;
    this.commandBytes = args.reduce((sum, { length }) => sum + length + ARGUMENT_OVERHEAD_BYTES, 0);
    return args;
  }

  /** Where the line ends, -1 when that has not arrived. */
  #find(ending: number, tooLong: string): number {
    let at = Math.max(this.#searched, this.#start);
    const near = Math.min(at + SHORT_LINE_BYTES, this.#end);
    while (at < near && this.#held[at] !== ending) at++;
    if (at === near && near < this.#end) {
      const found = this.#held.subarray(near, this.#end).indexOf(ending);
      at = found === -1 ? this.#end : near + found;
    }
    if (at - this.#start > this.limits.lineBytesMax) this.#fail(tooLong);
    this.#searched = at;
    return at === this.#end ? -1 : at;
  }

  #fail(what: string): never {
    this.#failed = new FormatError('NODE_BAD_RESP', `Protocol error: ${what}`);
    this.#drop();
    this.#argumentBytes = 0;
    this.#bulkLength = -1;
    this.#arguments = undefined;
    throw this.#failed;
  }
}

/** Clients use few names, so commands share their Buffers. */
function sharedName(bytes: Buffer, start: number, end: number): Buffer {
  if (end - start > NAME_BYTES_MAX) return bytes.subarray(start, end);
  let hash = 0;
  for (let at = start; at < end; at++) hash = (hash * 37 + (bytes[at] as number)) % names.length;
  const known = names[hash] as Buffer;
  let isKnown = known.length === end - start;
  for (let at = start; isKnown && at < end; at++) isKnown = known[at - start] === bytes[at];
  return isKnown ? known : (names[hash] = Buffer.alloc(end - start, bytes.subarray(start, end)));
}

function printable(byte: number): string {
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : byte < 0x20 ? ' ' : '?';
}
