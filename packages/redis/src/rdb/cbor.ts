/** Turns the CBOR of a Redis document into JSON text. An array of numbers may be a typed array of RFC 8746. */
import type { Buffer } from 'node:buffer';
import { type Token, Tokenizer } from 'cborg';
import { checkDepth, Meter } from '../json/limits.ts';
import { formatNumber, type JsonNumber } from '../json/numbers.ts';
import { CLOSE_ARRAY, CLOSE_OBJECT, COLON, COMMA, OPEN_ARRAY, OPEN_OBJECT, TextBuilder } from '../json/text.ts';
import { badRdb, StringTooLarge } from './rdb-format.ts';

interface ElementType {
  readonly bytes: number;
  read(view: DataView, at: number): JsonNumber;
}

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
  86: { bytes: 8, read: (view, at) => view.getFloat64(at, true) },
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
  return badRdb('a JSON document has invalid CBOR');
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
