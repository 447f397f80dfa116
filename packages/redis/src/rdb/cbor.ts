/** Converts between the CBOR of a Redis document and JSON text. An array of numbers may be a typed array of RFC 8746. */
import { Buffer } from 'node:buffer';
import { type Token, Tokenizer } from 'cborg';
import { JsonNode } from '../json/document.ts';
import { checkDepth, Meter, UnlimitedMeter } from '../json/limits.ts';
import { formatNumber, type JsonNumber } from '../json/numbers.ts';
import { CLOSE_ARRAY, CLOSE_OBJECT, COLON, COMMA, OPEN_ARRAY, OPEN_OBJECT, TextBuilder } from '../json/text.ts';
import { badRdb, StringTooLarge } from './rdb-format.ts';

interface ElementType {
  readonly bytes: number;
  read(view: DataView, at: number): JsonNumber;
}

const DOUBLES_TAG = 86;
const MAJOR = { unsigned: 0, negative: 1, bytes: 2, string: 3, array: 4, map: 5, tag: 6 } as const;
const SIMPLE = { false: 0xf4, true: 0xf5, null: 0xf6, double: 0xfb } as const;

/** By tag. All are little-endian. */
const ELEMENT_TYPES: Readonly<Record<number, ElementType>> = {
  64: { bytes: 1, read: (view, at) => BigInt(view.getUint8(at)) },
  69: { bytes: 2, read: (view, at) => BigInt(view.getUint16(at, true)) },
  70: { bytes: 4, read: (view, at) => BigInt(view.getUint32(at, true)) },
  71: { bytes: 8, read: (view, at) => view.getBigUint64(at, true) },
  72: { bytes: 1, read: (view, at) => BigInt(view.getInt8(at)) },
  77: { bytes: 2, read: (view, at) => BigInt(view.getInt16(at, true)) },
  78: { bytes: 4, read: (view, at) => BigInt(view.getInt32(at, true)) },
  79: { bytes: 8, read: (view, at) => view.getBigInt64(at, true) },
  84: halfFloats(10),
  85: { bytes: 4, read: (view, at) => shortest(view.getFloat32(at, true), 6, Math.fround) },
  [DOUBLES_TAG]: { bytes: 8, read: (view, at) => view.getFloat64(at, true) },
  // Redis's own tag, for bfloat16.
  65536: halfFloats(7),
};

function halfFloats(fractionBits: number): ElementType {
  const [unit, leastExponent] = [2 ** fractionBits, 2 - 2 ** (14 - fractionBits)];
  const round = (value: number): number => {
    const step = 2 ** Math.max(leastExponent, Math.floor(Math.log2(Math.abs(value)))) / unit;
    return Math.round(value / step) * step;
  };
  const read = (view: DataView, at: number): number => {
    const bits = view.getUint16(at, true);
    const [exponent, fraction] = [(bits & 0x7fff) >> fractionBits, (bits % unit) / unit];
    const size = (exponent === 0 ? fraction : (1 + fraction) * 2 ** (exponent - 1)) * 2 ** leastExponent;
    return (bits >> 15 ? -1 : 1) * (Number.isInteger(size) ? size : shortest(size, 1, round));
  };
  return { bytes: 2, read };
}

/** The number that Redis shows for a narrow float: the one with the fewest digits that rounds to it. */
function shortest(value: number, leastDigits: number, round: (value: number) => number): number {
  for (let digits = leastDigits; digits < 10 && value !== 0; digits++) {
    const candidate = Number(value.toPrecision(digits));
    if (round(candidate) === value) return candidate;
  }
  return value;
}

/** The caller must check the text. Throws FormatError NODE_BAD_RDB, StringTooLarge or Refused. */
export function jsonOfCbor(bytes: Buffer, bytesMax: number): Buffer {
  const converter = new Converter(bytes, bytesMax);
  converter.value(0);
  if (!converter.tokens.done()) throw corrupted();
  return converter.out.view;
}

function corrupted(): Error {
  return badRdb('its CBOR is invalid');
}

class Converter {
  readonly tokens: Tokenizer;
  readonly out: TextBuilder;
  readonly #bytesMax: number;

  constructor(bytes: Buffer, bytesMax: number) {
    this.tokens = new Tokenizer(bytes, { allowBigInt: true, allowIndefinite: false, rejectInvalidUtf8: true });
    this.out = new TextBuilder(new Meter(), bytes.length);
    this.#bytesMax = bytesMax;
  }

  value(depth: number): void {
    checkDepth(depth);
    const { type, value } = this.#next();
    switch (type.name) {
      case 'array':
        return this.#list(OPEN_ARRAY, value, () => this.value(depth + 1));
      case 'map':
        return this.#list(OPEN_OBJECT, value, () => this.#member(depth + 1));
      case 'tag':
        return this.#typedArray(ELEMENT_TYPES[value], this.#next().value);
      case 'string':
        return this.out.write(JSON.stringify(value));
      case 'float':
        return this.out.write(formatNumber(value));
      case 'bytes':
        throw corrupted();
      default:
        return this.out.write(String(value));
    }
  }

  #member(depth: number): void {
    this.value(depth);
    this.out.byte(COLON);
    this.value(depth);
  }

  #typedArray(type: ElementType | undefined, bytes: unknown): void {
    if (type === undefined || !(bytes instanceof Uint8Array) || bytes.length % type.bytes !== 0) throw corrupted();
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#list(OPEN_ARRAY, bytes.length / type.bytes, (i) =>
      this.out.write(formatNumber(type.read(view, i * type.bytes))),
    );
  }

  #list(opener: number, count: number, writeItem: (index: number) => void): void {
    const { out } = this;
    out.byte(opener);
    for (let i = 0; i < count; i++) {
      if (i > 0) out.byte(COMMA);
      writeItem(i);
      if (out.length > this.#bytesMax) throw new StringTooLarge(out.length, this.#bytesMax);
    }
    out.byte(opener === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT);
  }

  #next(): Token {
    try {
      return this.tokens.next();
    } catch {
      throw corrupted();
    }
  }
}

/** The text must be canonical. cborg's encoder would write `1.0` as an integer, and needs the whole document as a tree. */
export function cborOfJson(text: Buffer): Buffer {
  const meter = new UnlimitedMeter();
  const out = new TextBuilder(meter, text.length);
  writeValue(out, new JsonNode(text, meter));
  return out.view;
}

function writeValue(out: TextBuilder, node: JsonNode): void {
  const { kind } = node;
  if (kind === 'null') out.byte(SIMPLE.null);
  else if (kind === 'boolean') out.byte(node.isTrue ? SIMPLE.true : SIMPLE.false);
  else if (kind === 'string') writeString(out, node.string);
  else if (kind === 'number') writeNumber(out, node.number);
  else if (kind === 'array' && hasOnlyDoubles(node)) writeDoubles(out, node);
  else {
    writeHead(out, kind === 'array' ? MAJOR.array : MAJOR.map, node.count());
    for (let child = node.first; child !== undefined; child = child.next) {
      if (kind === 'object') writeString(out, child.name);
      writeValue(out, child);
    }
  }
}

function hasOnlyDoubles(array: JsonNode): boolean {
  for (let child = array.first; child !== undefined; child = child.next)
    if (child.kind !== 'number' || typeof child.number === 'bigint') return false;
  return array.first !== undefined;
}

/** Redis would store a plain array in the narrowest type that holds its values, and then show fewer digits. */
function writeDoubles(out: TextBuilder, array: JsonNode): void {
  const bytes = Buffer.allocUnsafe(8 * array.count());
  for (let child = array.first, at = 0; child !== undefined; child = child.next)
    at = bytes.writeDoubleLE(Number(child.number), at);
  writeHead(out, MAJOR.tag, DOUBLES_TAG);
  writeHead(out, MAJOR.bytes, bytes.length);
  out.copy(bytes);
}

function writeNumber(out: TextBuilder, value: JsonNumber): void {
  if (typeof value === 'bigint')
    return value < 0n ? writeHead(out, MAJOR.negative, -1n - value) : writeHead(out, MAJOR.unsigned, value);
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleBE(value);
  out.byte(SIMPLE.double);
  out.copy(bytes);
}

function writeString(out: TextBuilder, string: string): void {
  writeHead(out, MAJOR.string, Buffer.byteLength(string));
  out.write(string);
}

/** An argument from 24 on follows the first byte, in 1, 2, 4 or 8 bytes. */
function writeHead(out: TextBuilder, major: number, argument: number | bigint): void {
  if (argument < 24) return out.byte((major << 5) | Number(argument));
  const width = argument < 2 ** 8 ? 0 : argument < 2 ** 16 ? 1 : argument < 2 ** 32 ? 2 : 3;
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigUInt64BE(BigInt(argument));
  out.byte((major << 5) | (24 + width));
  out.copy(bytes, 8 - 2 ** width);
}
