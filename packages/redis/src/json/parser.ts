/**
 * Checks JSON text and makes it canonical: without white space, needless escapes or repeated names, and with the numbers of
 * numbers.ts. Members keep their order. `JSON.parse` would round large integers, and move names such as "2" to the front.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import { Refused } from '../errors.ts';
import { JsonNode } from './document.ts';
import { checkDepth, type Meter } from './limits.ts';
import { formatNumber, readNumber } from './numbers.ts';
import {
  BACKSLASH,
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
  TextBuilder,
} from './text.ts';

const [TAB, LINE_FEED, RETURN, SPACE, PLUS, MINUS, POINT, ZERO, NINE] = [9, 10, 13, 32, 43, 45, 46, 48, 57];
const [LETTER_E, CAPITAL_E] = [0x65, 0x45];
const WORDS = new Map(['true', 'false', 'null'].map((word) => [word.charCodeAt(0), Buffer.from(word)]));
/** A double keeps this many digits, and an integer of as many has 64 bits. */
const EXACT_DIGITS = 15;
const STEPS = { perByte: 3, conversion: 100 } as const;
/** The names of a larger object are sorted to find repeated ones. */
const FEW_MEMBERS = 32;

export interface ParsedJson {
  readonly text: Buffer;
  /** The levels of arrays and objects. */
  readonly depth: number;
}

/** `onConverted` gets each number that is long, has an exponent or is not canonical. Throws Refused. */
export function parseJson(input: Buffer, meter: Meter, onConverted?: (number: string) => void): ParsedJson {
  meter.allowFor(input);
  meter.spend(STEPS.perByte * input.length);
  if (!isUtf8(input)) throw new Refused('ERR the JSON text is not valid UTF-8');
  return new Parser(input, meter, onConverted).parse();
}

class Parser {
  readonly #input: Buffer;
  readonly #meter: Meter;
  readonly #out: TextBuilder;
  readonly #onConverted: ((number: string) => void) | undefined;
  #at = 0;
  /** The input from here to `#at` is canonical, and has not been written yet. */
  #unwritten = 0;
  #deepest = 0;

  constructor(input: Buffer, meter: Meter, onConverted: ((number: string) => void) | undefined) {
    this.#onConverted = onConverted;
    this.#input = input;
    this.#meter = meter;
    this.#out = new TextBuilder(meter, input.length);
  }

  parse(): ParsedJson {
    this.#value(0);
    if (this.#peek() !== undefined) this.#fail('trailing characters');
    this.#dropFrom(this.#at);
    return { text: this.#out.view, depth: this.#deepest };
  }

  #value(depth: number): void {
    const byte = this.#peek();
    if (byte === QUOTE) this.#string();
    else if (byte === OPEN_OBJECT) this.#object(depth + 1);
    else if (byte === OPEN_ARRAY) this.#array(depth + 1);
    else if (byte === MINUS || isDigit(byte)) this.#number();
    else this.#word();
  }

  #array(depth: number): void {
    this.#open(depth);
    if (this.#takes(CLOSE_ARRAY)) return;
    do this.#value(depth);
    while (this.#takes(COMMA));
    if (!this.#takes(CLOSE_ARRAY)) this.#fail('expected `,` or `]`');
  }

  #object(depth: number): void {
    const start = this.#out.length + this.#at - this.#unwritten;
    this.#open(depth);
    if (this.#takes(CLOSE_OBJECT)) return;
    const hashes: number[] = [];
    do {
      hashes.push(this.#name());
      if (!this.#takes(COLON)) this.#fail('expected `:`');
      this.#value(depth);
    } while (this.#takes(COMMA));
    if (!this.#takes(CLOSE_OBJECT)) this.#fail('expected `,` or `}`');
    const repeated = repeatedAmong(hashes);
    if (repeated !== undefined) this.#rewriteObject(start, repeated);
  }

  #open(depth: number): void {
    checkDepth(depth);
    this.#deepest = Math.max(this.#deepest, depth);
    this.#at++;
  }

  /** Returns the hash of the canonical name. */
  #name(): number {
    if (this.#peek() !== QUOTE) this.#fail('key must be a string');
    const start = this.#at;
    const rewritten = this.#string();
    return rewritten === undefined ? hashOf(this.#input, start, this.#at) : hashOf(Buffer.from(rewritten));
  }

  /** A repeated name keeps its first place and its last value. Only names with one of the hashes can be repeated. */
  #rewriteObject(start: number, hashes: ReadonlySet<number>): void {
    const out = this.#dropFrom(this.#at);
    const object = new JsonNode(Buffer.from(out.view.subarray(start)), this.#meter);
    const isSuspect = (member: JsonNode): boolean =>
      hashes.has(hashOf(member.text, member.nameStart, member.start - 1));
    const latest = new Map<string, JsonNode>();
    for (let member = object.first; member !== undefined; member = member.next) {
      if (!isSuspect(member)) continue;
      this.#meter.countMatch();
      latest.set(member.name, member);
    }
    out.length = start;
    for (let member = object.first; member !== undefined; member = member.next) {
      const kept = isSuspect(member) ? latest.get(member.name) : member;
      if (kept === undefined) continue;
      if (isSuspect(member)) latest.delete(member.name);
      out.byte(out.length === start ? OPEN_OBJECT : COMMA);
      out.copy(kept.text, kept.nameStart, kept.end);
    }
    out.byte(CLOSE_OBJECT);
  }

  /** Returns the canonical text if the string has escapes. */
  #string(): string | undefined {
    const input = this.#input;
    const start = this.#at;
    let at = start + 1;
    let hasEscapes = false;
    for (; at < input.length && input[at] !== QUOTE && (input[at] as number) >= SPACE; at++) {
      if (input[at] !== BACKSLASH) continue;
      hasEscapes = true;
      at++;
    }
    this.#at = at;
    if (input[at] !== QUOTE) this.#fail(at < input.length ? 'control character in a string' : 'expected `"`');
    this.#at++;
    if (!hasEscapes) return undefined;
    this.#meter.spend(STEPS.conversion);
    const text = JSON.stringify(
      unescaped(input.toString('utf8', start, at + 1)) ?? this.#fail('invalid escape', start),
    );
    this.#dropFrom(start).write(text);
    return text;
  }

  #number(): void {
    const input = this.#input;
    const start = this.#at;
    const first = input[start] === MINUS ? ++this.#at : start;
    const isBelowOne = input[first] === ZERO;
    if (this.#digits() > 1 && isBelowOne) this.#fail('invalid number', start);
    // Most numbers are canonical already. The others are converted.
    let isCanonical = !isBelowOne || first === start;
    if (input[this.#at] === POINT) {
      this.#at++;
      isCanonical =
        this.#digits() === 1 || (input[this.#at - 1] !== ZERO && !(isBelowOne && input[first + 2] === ZERO));
    }
    if (input[this.#at] === LETTER_E || input[this.#at] === CAPITAL_E) {
      this.#at += input[this.#at + 1] === PLUS || input[this.#at + 1] === MINUS ? 2 : 1;
      this.#digits();
    } else if (isCanonical && this.#at - first <= EXACT_DIGITS) return;
    this.#meter.spend(STEPS.conversion);
    const text = input.toString('latin1', start, this.#at);
    const value = readNumber(text);
    if (!Number.isFinite(Number(value))) this.#fail('number out of range', start);
    this.#onConverted?.(text);
    this.#dropFrom(start).write(formatNumber(value));
  }

  #digits(): number {
    const start = this.#at;
    while (isDigit(this.#input[this.#at])) this.#at++;
    return this.#at > start ? this.#at - start : this.#fail('invalid number');
  }

  #word(): void {
    const word = WORDS.get(this.#input[this.#at] ?? 0);
    if (word?.every((byte, i) => this.#input[this.#at + i] === byte)) this.#at += word.length;
    else this.#fail('expected value', this.#at, this.#at === 0 ? '; a JSON string needs double quotes' : '');
  }

  /** The next byte after any white space. */
  #peek(): number | undefined {
    const start = this.#at;
    let byte = this.#input[start];
    while (byte === SPACE || byte === LINE_FEED || byte === TAB || byte === RETURN) byte = this.#input[++this.#at];
    if (this.#at > start) this.#dropFrom(start);
    return byte;
  }

  #takes(byte: number): boolean {
    if (this.#peek() !== byte) return false;
    this.#at++;
    return true;
  }

  /** Writes the input before `start`, and leaves out what has been read since. */
  #dropFrom(start: number): TextBuilder {
    this.#out.copy(this.#input, this.#unwritten, start);
    this.#unwritten = this.#at;
    return this.#out;
  }

  #fail(problem: string, at = this.#at, advice = ''): never {
    const before = this.#input.subarray(0, at);
    const line = before.reduce((count, byte) => count + Number(byte === LINE_FEED), 1);
    throw new Refused(`ERR ${problem} at line ${line} column ${at - before.lastIndexOf(LINE_FEED)}${advice}`);
  }
}

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= ZERO && byte <= NINE;
}

/** Undefined if an escape is invalid, or is half of a surrogate pair. */
function unescaped(literal: string): string | undefined {
  try {
    const string = JSON.parse(literal) as string;
    return string.isWellFormed() ? string : undefined;
  } catch {
    return undefined;
  }
}

/** FNV-1a. */
function hashOf(bytes: Uint8Array, start = 0, end = bytes.length): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash;
}

function repeatedAmong(hashes: readonly number[]): ReadonlySet<number> | undefined {
  if (hashes.length <= FEW_MEMBERS && hashes.every((hash, i) => hashes.indexOf(hash) === i)) return undefined;
  const repeated = new Int32Array(hashes).sort().filter((hash, i, sorted) => hash === sorted[i + 1]);
  return repeated.length === 0 ? undefined : new Set(repeated);
}
