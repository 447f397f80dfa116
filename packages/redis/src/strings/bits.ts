/** The commands on strings as arrays of bits. BITCOUNT, BITPOS and BITOP are here, and the others in bit-fields.ts. */
import { Buffer } from 'node:buffer';
import { Refused, SYNTAX } from '../errors.ts';
import { readInt64 } from '../resp/decimal.ts';
import { NOTHING } from '../resp/value.ts';
import { type DataCommand, type KeyFlag, noElements, type Run, runFamily } from '../command.ts';
import type { StringPart, StringView } from '../store.ts';
import { integerOf, optionName } from '../arguments/arguments.ts';
import { ranksOf } from '../collections/ranks.ts';
import { bitfield, bitOf, getbit, setbit } from './bit-fields.ts';
import { GAP_BYTES_MIN, replaceString, sliceWithin, stringView } from './parts.ts';

function unitOf(argument: Buffer): 'BIT' | 'BYTE' {
  const unit = optionName(argument);
  if (unit !== 'BYTE' && unit !== 'BIT') throw new Refused(SYNTAX);
  return unit;
}

/** Converts `start end [BYTE | BIT]` to a range of bits, both ends included. The range may be empty. */
function bitsOf(string: StringView, args: readonly Buffer[], at: number): ReturnType<typeof ranksOf> {
  const [from, to] = [integerOf(args[at]), args[at + 1] === undefined ? -1 : integerOf(args[at + 1])];
  const unit = args[at + 2] === undefined ? 'BYTE' : unitOf(args[at + 2] as Buffer);
  if (args.length > at + 3) throw new Refused(SYNTAX);
  const scale = unit === 'BIT' ? 1 : 8;
  // Unlike in a list, an end before the start of the string means its first position.
  const size = (string.length * 8) / scale;
  const { first, count } = ranksOf(size, from, to < 0 ? Math.max(0, size + to) : to);
  return { first: first * scale, count: count * scale };
}

/** The string as 32-bit words, padded with zeros to `length` bytes. */
function wordsOf(bytes: Buffer, length: number): Int32Array {
  const words = new Int32Array(Math.ceil(length / 4));
  new Uint8Array(words.buffer).set(bytes);
  return words;
}

function onesIn(word: number): number {
  const inPairs = word - ((word >>> 1) & 0x55555555);
  const inFours = (inPairs & 0x33333333) + ((inPairs >>> 2) & 0x33333333);
  return Math.imul((inFours + (inFours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

const bitcount: Run = (store, args) => {
  const string = stringView(store, args[1] as Buffer);
  if (store.typeOf(args[1] as Buffer) === undefined) return 0;
  if (args.length === 3 || args.length > 5) throw new Refused(SYNTAX);
  const [from, to] = args.slice(2, 4).map(readInt64);
  // Redis checks this before it looks at the unit.
  if (from !== undefined && to !== undefined && from < 0n && to < 0n && from > to) return 0;
  let { first, count } = args.length === 2 ? { first: 0, count: string.length * 8 } : bitsOf(string, args, 2);
  let ones = 0;
  for (; count > 0 && first % 8 !== 0; first++, count--) ones += bitOf(string, first);
  for (; count % 8 !== 0; count--) ones += bitOf(string, first + count - 1);
  for (const [, bytes] of count === 0 ? [] : string.parts(first / 8, (first + count) / 8)) {
    store.budget.work(2 * bytes.length);
    const words = wordsOf(bytes, bytes.length);
    for (let i = 0; i < words.length; i++) ones += onesIn(words[i] as number);
  }
  return ones;
};

const ALIKE_BYTES = 4096;
const ALIKE = [Buffer.alloc(ALIKE_BYTES, 0xff), Buffer.alloc(ALIKE_BYTES)] as const;

/** The index of the first byte from `from` on that contains this bit; `until` if there is none. */
function byteWith(bit: 0 | 1, string: StringView, from: number, until: number): number {
  const without = ALIKE[bit];
  let passed = from;
  for (const [offset, bytes] of string.parts(from, until)) {
    if (bit === 0 && offset > passed) break;
    let at = 0;
    while (bytes.subarray(at, at + ALIKE_BYTES).equals(without)) at += ALIKE_BYTES;
    while (at < bytes.length && bytes[at] === without[0]) at++;
    passed = offset + at;
    if (at < bytes.length) return passed;
  }
  return bit === 0 ? passed : until;
}

const bitpos: Run = (store, args) => {
  const bit = integerOf(args[2]);
  if (bit !== 0 && bit !== 1) throw new Refused('ERR The bit argument must be 1 or 0.');
  const string = stringView(store, args[1] as Buffer);
  if (store.typeOf(args[1] as Buffer) === undefined) return bit === 1 ? -1 : 0;
  if (args.length > 6) throw new Refused(SYNTAX);
  // Redis checks the unit after the start and before the end.
  if (args[5] !== undefined && readInt64(args[3] as Buffer) !== undefined) unitOf(args[5]);
  const { first, count } = args.length === 3 ? { first: 0, count: string.length * 8 } : bitsOf(string, args, 3);
  const end = first + count;
  // Comparing is faster than copying.
  store.budget.work(count / 8 / 4);
  for (let at = first; at < end; at++) {
    if (at % 8 === 0) at = 8 * byteWith(bit, string, at / 8, Math.floor(end / 8));
    if (at < end && bitOf(string, at) === bit) return at;
  }
  // If no end was given, the string counts as followed by zeros.
  return bit === 0 && args.length < 5 && count > 0 ? first + count : -1;
};

/** Changes the words of the first source into the result. The other sources are read one at a time. */
type BitOperation = (first: Int32Array, others: Iterable<Int32Array>) => Int32Array;

// Each operation has its own loop: a call per word would cost more than the operation.
const and: BitOperation = (words, others) => {
  for (const other of others)
    for (let i = 0; i < words.length; i++) words[i] = (words[i] as number) & (other[i] as number);
  return words;
};
const or: BitOperation = (words, others) => {
  for (const other of others)
    for (let i = 0; i < words.length; i++) words[i] = (words[i] as number) | (other[i] as number);
  return words;
};
const xor: BitOperation = (words, others) => {
  for (const other of others)
    for (let i = 0; i < words.length; i++) words[i] = (words[i] as number) ^ (other[i] as number);
  return words;
};
function not(words: Int32Array): Int32Array {
  for (let i = 0; i < words.length; i++) words[i] = ~(words[i] as number);
  return words;
}
const andOr: BitOperation = (words, others) => and(words, [or(new Int32Array(words.length), others)]);
const inExactlyOne: BitOperation = (inAny, others) => {
  const inSeveral = new Int32Array(inAny.length);
  for (const other of others) {
    or(inSeveral, [and(inAny.slice(), [other])]);
    or(inAny, [other]);
  }
  return xor(inAny, [inSeveral]);
};

const OPERATIONS: Readonly<Record<string, BitOperation>> = {
  AND: and,
  OR: or,
  XOR: xor,
  NOT: not,
  DIFF: (words, others) => not(or(not(words), others)),
  DIFF1: (words, others) => andOr(not(words), others),
  ANDOR: andOr,
  ONE: inExactlyOne,
};

/** BITOP operation target key … */
const bitop: Run = (store, args) => {
  const name = optionName(args[1]);
  const operation = OPERATIONS[name];
  if (operation === undefined) throw new Refused(SYNTAX);
  if (name === 'NOT' && args.length !== 4) throw new Refused('ERR BITOP NOT must be called with a single source key.');
  if (['DIFF', 'DIFF1', 'ANDOR'].includes(name) && args.length === 4)
    throw new Refused(`ERR BITOP ${name} must be called with at least two source keys.`);
  const sources = args.slice(3).map((key) => stringView(store, key));
  const length = sources.reduce((most, each) => Math.max(most, each.length), 0);
  const target = args[2] as Buffer;
  if (length === 0) {
    store.delete(target);
    return 0;
  }
  const [first, ...others] = sources as [StringView, ...StringView[]];
  const spans: readonly Span[] = name === 'NOT' ? [[0, length]] : joined(store.gather(spansOf(sources)));
  const parts = spans.map(([from, until]): StringPart => {
    store.budget.work(2 * (until - from) * sources.length);
    store.budget.borrow(until - from);
    const wordsIn = (source: StringView): Int32Array => wordsOf(sliceWithin(source, from, until), until - from);
    function* wordsOfOthers(): Generator<Int32Array> {
      for (const other of others) yield wordsIn(other);
    }
    const result = operation(wordsIn(first), wordsOfOthers());
    return [from, Buffer.from(result.buffer, 0, until - from)];
  });
  replaceString(store, target, [[length, NOTHING], ...parts]);
  return length;
};

type Span = [from: number, until: number];

/** Where any of the strings may have a bit set. */
function* spansOf(strings: readonly StringView[]): Generator<Span> {
  for (const string of strings)
    for (const [offset, { length }] of string.parts(0, string.length)) yield [offset, offset + length];
}

function joined(spans: Span[]): readonly Span[] {
  const all: Span[] = [];
  for (const span of spans.sort((a, b) => a[0] - b[0])) {
    const last = all.at(-1);
    if (last === undefined || span[0] - last[1] >= GAP_BYTES_MIN) all.push(span);
    else last[1] = Math.max(last[1], span[1]);
  }
  return all;
}

function keyFlagsOfBitfield(args: readonly Buffer[]): readonly KeyFlag[] {
  const isWriting = args.slice(2).some((argument) => ['SET', 'INCRBY'].includes(optionName(argument)));
  return isWriting ? ['RW', 'access', 'update'] : ['RO', 'access'];
}

const BITMAP = { group: 'bitmap', elementsOf: noElements } as const;
const reads = runFamily({ ...BITMAP, flags: ['readonly'], keyFlags: ['RO', 'access'] });
const writes = runFamily({ ...BITMAP, flags: ['write', 'denyoom'], keyFlags: ['RW', 'access', 'update'] });

export const BIT_COMMANDS: readonly DataCommand[] = [
  writes('setbit', 4, setbit),
  reads('getbit', 3, getbit, { flags: ['readonly', 'fast'] }),
  reads('bitcount', -2, bitcount),
  reads('bitpos', -3, bitpos),
  writes('bitop', -4, bitop, { firstKey: 2, lastKey: -1 }),
  writes('bitfield', -2, bitfield(false), { keyFlagsOf: keyFlagsOfBitfield }),
  reads('bitfield_ro', -2, bitfield(true), { flags: ['readonly', 'fast'] }),
];
