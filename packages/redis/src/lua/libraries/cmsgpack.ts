/** The `cmsgpack` library. Like that of Redis, it knows neither the binary nor the extension types of MessagePack. */
import { Buffer } from 'node:buffer';
import { BOOLEAN, NUMBER, STRING, TABLE } from '../c-api.ts';
import { Output } from '../output.ts';
import { type Library, type Stack, VALUE_STEPS } from '../stack.ts';

/** A table at this depth is packed as nil, which also ends cycles. */
const DEPTH_MAX = 16;

function pack(stack: Stack): number {
  const { top } = stack;
  if (top === 0) stack.failArgument(0, 'MessagePack pack needs input.');
  if (!stack.reserve(4 * DEPTH_MAX)) stack.failArgument(0, 'Too many arguments for MessagePack pack.');
  const output = new Output(stack.machine);
  for (let index = 1; index <= top; index++) {
    stack.pushCopy(index);
    packValue(stack, output, 0);
  }
  return stack.pushString(output.bytes);
}

/** Pops the value. */
function packValue(stack: Stack, output: Output, depth: number): void {
  const type = stack.type(-1);
  stack.machine.spend(VALUE_STEPS);
  if (type === STRING) {
    const text = stack.text(-1);
    const { length } = text;
    output.add(length >= 32 && length < 256 ? tagged(0xd9, length, 1) : header(length, 0xa0, 32, 0xda));
    output.add(text);
  } else if (type === NUMBER) output.add(packedNumber(stack.number(-1)));
  else if (type === BOOLEAN) output.add(stack.boolean(-1) ? '\xc3' : '\xc2');
  else if (type === TABLE && depth < DEPTH_MAX) packTable(stack, output, depth + 1);
  else output.add('\xc0');
  stack.pop();
}

/** A table is an array if its keys are exactly 1 to n. */
function packTable(stack: Stack, output: Output, depth: number): void {
  let [count, last] = [0, 0];
  for (stack.pushNil(); stack.next(); stack.pop()) {
    const key = stack.type(-2) === NUMBER ? stack.number(-2) : 0;
    last = Math.max(last, key >= 1 && Number.isInteger(key) ? key : Infinity);
    count++;
  }
  if (last === count) {
    output.add(header(count, 0x90, 16, 0xdc));
    for (let position = 1; position <= count; position++) {
      stack.getItem(-1, position);
      packValue(stack, output, depth);
    }
    return;
  }
  output.add(header(count, 0x80, 16, 0xde));
  for (stack.pushNil(); stack.next(); packValue(stack, output, depth)) {
    stack.pushCopy(-2);
    packValue(stack, output, depth);
  }
}

/** A count below `shortLimit` is added to `shortTag`. Others follow `tag` in 16 bits, or the next tag in 32. */
function header(count: number, shortTag: number, shortLimit: number, tag: number): string | Buffer {
  if (count < shortLimit) return String.fromCharCode(shortTag + count);
  return count < 2 ** 16 ? tagged(tag, count, 2) : tagged(tag + 1, count, 4);
}

function packedNumber(value: number): string | Buffer {
  if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) return packedFloat(value);
  if (value >= -32 && value < 128) return String.fromCharCode(value & 0xff);
  const magnitude = value < 0 ? -2 * value - 1 : value;
  const order = magnitude < 2 ** 8 ? 0 : magnitude < 2 ** 16 ? 1 : magnitude < 2 ** 32 ? 2 : 3;
  return tagged((value < 0 ? 0xd0 : 0xcc) + order, value, 2 ** order);
}

function tagged(tag: number, integer: number, size: number): Buffer {
  const bytes = Buffer.allocUnsafe(1 + size);
  bytes[0] = tag;
  if (size === 8) bytes.writeBigInt64BE(BigInt(integer), 1);
  else if (integer < 0) bytes.writeIntBE(integer, 1, size);
  else bytes.writeUIntBE(integer, 1, size);
  return bytes;
}

function packedFloat(value: number): Buffer {
  const isSingle = Math.fround(value) === value;
  const bytes = Buffer.allocUnsafe(isSingle ? 5 : 9);
  bytes[0] = isSingle ? 0xca : 0xcb;
  if (isSingle) bytes.writeFloatBE(value, 1);
  else bytes.writeDoubleBE(value, 1);
  return bytes;
}

class Unpacker {
  at: number;
  readonly #stack: Stack;
  readonly #input: Buffer;

  constructor(stack: Stack, input: Buffer, at: number) {
    this.#stack = stack;
    this.#input = input;
    this.at = at;
  }

  pushValue(): number {
    const stack = this.#stack;
    const input = this.#input;
    const tag = input[this.#take(1)] as number;
    stack.machine.spend(VALUE_STEPS);
    if (tag < 0x80 || tag >= 0xe0) return stack.pushNumber((tag << 24) >> 24);
    if (tag < 0x90) return this.#pushMap(tag - 0x80);
    if (tag < 0xa0) return this.#pushArray(tag - 0x90);
    if (tag < 0xc0) return this.#pushString(tag - 0xa0);
    if (tag === 0xc0) return stack.pushNil();
    if (tag === 0xc2 || tag === 0xc3) return stack.pushBoolean(tag === 0xc3);
    if (tag === 0xca) return stack.pushNumber(input.readFloatBE(this.#take(4)));
    if (tag === 0xcb) return stack.pushNumber(input.readDoubleBE(this.#take(8)));
    // Redis reads an unsigned 64-bit integer as a signed one.
    if (tag === 0xcf || tag === 0xd3) return stack.pushNumber(Number(input.readBigInt64BE(this.#take(8))));
    if (tag >= 0xcc && tag <= 0xce) return stack.pushNumber(this.#unsigned(2 ** (tag - 0xcc)));
    if (tag >= 0xd0 && tag <= 0xd2) return stack.pushNumber(this.#signed(2 ** (tag - 0xd0)));
    if (tag >= 0xd9 && tag <= 0xdb) return this.#pushString(this.#unsigned(2 ** (tag - 0xd9)));
    if (tag === 0xdc || tag === 0xdd) return this.#pushArray(this.#unsigned(tag === 0xdc ? 2 : 4));
    if (tag === 0xde || tag === 0xdf) return this.#pushMap(this.#unsigned(tag === 0xde ? 2 : 4));
    return stack.fail('Bad data format in input.');
  }

  /** Returns the offset of the bytes. */
  #take(size: number): number {
    if (this.at + size > this.#input.length) this.#stack.fail('Missing bytes in input.');
    this.at += size;
    return this.at - size;
  }

  #unsigned(size: number): number {
    let value = 0;
    for (let at = this.#take(size); at < this.at; at++) value = value * 256 + (this.#input[at] as number);
    return value;
  }

  #signed(size: number): number {
    return this.#input.readIntBE(this.#take(size), size);
  }

  #pushString(length: number): number {
    return this.#stack.pushPart(this.#input, this.#take(length), this.at);
  }

  #pushArray(count: number): number {
    reserve(this.#stack, 3);
    this.#stack.pushTable();
    for (let position = 1; position <= count; position++) {
      this.pushValue();
      this.#stack.setItem(-2, position);
    }
    return 1;
  }

  #pushMap(count: number): number {
    reserve(this.#stack, 4);
    this.#stack.pushTable();
    for (let left = count; left > 0; left--) {
      this.pushValue();
      this.pushValue();
      this.#stack.setEntry();
    }
    return 1;
  }
}

function reserve(stack: Stack, values: number): void {
  if (!stack.reserve(values))
    stack.fail('stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)');
}

/** With a limit or an offset, the first result is the offset of the rest, or -1 if nothing is left. */
function unpackSome(stack: Stack, limit: number, offset: number): number {
  const input = stack.checkBytes(1);
  const { length } = input;
  if (!(offset >= 0 && limit >= 0))
    stack.fail(`Invalid request to unpack with offset of ${offset} and limit of ${length}.`);
  if (offset > length) stack.fail(`Start offset ${offset} greater than input length ${length}.`);
  const isAll = limit === 0 && offset === 0;
  const unpacker = new Unpacker(stack, input, offset);
  stack.top = 1;
  let count = 0;
  while (unpacker.at < length && (isAll || count < limit)) {
    reserve(stack, 2);
    count += unpacker.pushValue();
  }
  if (isAll) return count;
  stack.pushNumber(unpacker.at === length ? -1 : unpacker.at);
  stack.replace(1);
  return count + 1;
}

export const CMSGPACK: Library = {
  pack,
  unpack: (stack) => unpackSome(stack, 0, 0),
  unpack_one: (stack) => unpackSome(stack, 1, stack.checkInteger(2, 0)),
  unpack_limit: (stack) => unpackSome(stack, stack.checkInteger(2), stack.checkInteger(3, 0)),
};
