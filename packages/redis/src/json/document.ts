/**
 * Finds values in canonical JSON text (parser.ts), which is how a document is stored. Commands scan that text and splice
 * it, and build no tree. So they need little memory, and what they do not change keeps its bytes.
 */
import type { Buffer } from 'node:buffer';
import type { Meter } from './limits.ts';
import { type JsonNumber, readNumber } from './numbers.ts';
import { BACKSLASH, closes, COMMA, OPEN_ARRAY, OPEN_OBJECT, opens, QUOTE } from './text.ts';

export type Kind = 'null' | 'boolean' | 'number' | 'string' | 'array' | 'object';

const VISIT_STEPS = 12;
const DECODE_STEPS = 100;
const LETTER_N = 0x6e;
const LETTER_T = 0x74;
const LETTER_F = 0x66;

/** A value in a document: the bytes from `start` to `end`. Its calls throw what the meter does. */
export class JsonNode {
  readonly text: Buffer;
  readonly meter: Meter;
  /** Where the name of a member begins. For any other value, the same as `start`. */
  readonly nameStart: number;
  readonly start: number;
  /** The number of arrays and objects around it. */
  readonly depth: number;
  #end: number;

  constructor(text: Buffer, meter: Meter, nameStart = 0, start = 0, depth = 0) {
    this.text = text;
    this.meter = meter;
    this.nameStart = nameStart;
    this.start = start;
    this.depth = depth;
    this.#end = depth === 0 ? text.length : -1;
  }

  get end(): number {
    if (this.#end < 0) {
      this.#end = endOfValue(this.text, this.start);
      this.meter.spend(this.#end - this.start);
    }
    return this.#end;
  }

  get kind(): Kind {
    switch (this.text[this.start]) {
      case OPEN_OBJECT:
        return 'object';
      case OPEN_ARRAY:
        return 'array';
      case QUOTE:
        return 'string';
      case LETTER_N:
        return 'null';
      case LETTER_T:
      case LETTER_F:
        return 'boolean';
      default:
        return 'number';
    }
  }

  get bytes(): Buffer {
    return this.text.subarray(this.start, this.end);
  }

  get isTrue(): boolean {
    return this.text[this.start] === LETTER_T;
  }

  get number(): JsonNumber {
    return readNumber(this.#decode(this.start, this.end));
  }

  get string(): string {
    return JSON.parse(this.#decode(this.start, this.end)) as string;
  }

  /** Only for a member of an object. */
  get name(): string {
    return JSON.parse(this.#decode(this.nameStart, this.start - 1)) as string;
  }

  /** The first element or member. Undefined if there is none, or this is no array or object. */
  get first(): JsonNode | undefined {
    const { text, start } = this;
    if (!opens(text[start]) || closes(text[start + 1])) return undefined;
    return this.#nodeAt(start + 1, text[start] === OPEN_OBJECT, this.depth + 1);
  }

  /** The next element or member of the same parent. */
  get next(): JsonNode | undefined {
    const { end } = this;
    return this.text[end] === COMMA ? this.#nodeAt(end + 1, this.nameStart < this.start, this.depth) : undefined;
  }

  /** The number of elements or members. It takes a scan. */
  count(): number {
    let count = 0;
    for (let child = this.first; child !== undefined; child = child.next) count++;
    return count;
  }

  /** All elements or members. They count as matches. */
  children(): JsonNode[] {
    const all: JsonNode[] = [];
    for (let child = this.first; child !== undefined; child = child.next) {
      this.meter.countMatch();
      all.push(child);
    }
    return all;
  }

  /** The index must not be negative. */
  at(index: number): JsonNode | undefined {
    let child = this.first;
    for (let i = 0; i < index && child !== undefined; i++) child = child.next;
    return child;
  }

  /** `name` is canonical text, with its quotes. */
  member(name: Uint8Array): JsonNode | undefined {
    let child = this.text[this.start] === OPEN_OBJECT ? this.first : undefined;
    while (child !== undefined && !child.#hasName(name)) child = child.next;
    return child;
  }

  /** Visits this value and the arrays and objects within it, in the order of the text. */
  forEachContainer(visit: (node: JsonNode) => void): void {
    const { text, meter, end } = this;
    meter.spend(end - this.start);
    for (let at = this.start, depth = this.depth; at < end; at++) {
      if (text[at] === QUOTE) at = endOfString(text, at) - 1;
      else if (closes(text[at])) depth--;
      else if (opens(text[at])) visit(new JsonNode(text, meter, at, at, depth++));
    }
  }

  /** The order of members does not matter. An integer equals no double. */
  equals(other: JsonNode): boolean {
    const [{ kind }, length] = [this, this.end - this.start];
    if (kind !== other.kind || length !== other.end - other.start) return false;
    this.meter.spend(DECODE_STEPS + length / 8);
    if (this.text.compare(other.text, other.start, other.end, this.start, this.end) === 0) return true;
    // The texts are equally long, so the other has nothing more if it has all of these.
    for (let own = this.first, peer = other.first; own !== undefined; own = own.next, peer = peer?.next) {
      const counterpart = kind === 'array' ? peer : other.member(own.text.subarray(own.nameStart, own.start - 1));
      if (counterpart === undefined || !own.equals(counterpart)) return false;
    }
    return kind === 'array' || kind === 'object';
  }

  #hasName(name: Uint8Array): boolean {
    const { text, nameStart } = this;
    if (this.start - 1 - nameStart !== name.length) return false;
    for (let i = name.length - 2; i > 0; i--) if (text[nameStart + i] !== name[i]) return false;
    return true;
  }

  #nodeAt(at: number, hasName: boolean, depth: number): JsonNode {
    const start = hasName ? endOfString(this.text, at) + 1 : at;
    this.meter.spend(VISIT_STEPS + start - at);
    return new JsonNode(this.text, this.meter, at, start, depth);
  }

  #decode(start: number, end: number): string {
    this.meter.spend(DECODE_STEPS + end - start);
    return this.text.toString('utf8', start, end);
  }
}

export function endOfString(text: Uint8Array, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== QUOTE) at += text[at] === BACKSLASH ? 2 : 1;
  return at + 1;
}

/** The value must be inside an array or object. */
function endOfValue(text: Uint8Array, start: number): number {
  let at = start;
  for (let depth = 0; at < text.length; at++) {
    const byte = text[at];
    if (byte === QUOTE) at = endOfString(text, at) - 1;
    else if (opens(byte)) depth++;
    else if (closes(byte) ? depth-- === 0 : byte === COMMA && depth === 0) break;
  }
  return at;
}
