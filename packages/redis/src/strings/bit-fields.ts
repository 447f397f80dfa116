/** SETBIT GETBIT BITFIELD BITFIELD_RO: commands on a few bits of a string. The first bit of a byte is its highest. */
import { Buffer } from 'node:buffer';
import { countOf, int64Of, optionName } from '../arguments/arguments.ts';
import type { Run } from '../command.ts';
import { Refused, SYNTAX } from '../errors.ts';
import { readInt64 } from '../resp/decimal.ts';
import type { RespValue } from '../resp/value.ts';
import type { Store, StringPart, StringView } from '../store.ts';
import { editString, sliceWithin, STRING_BYTES_MAX, stringView } from './parts.ts';

const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';
const BITS_MAX = 8 * STRING_BYTES_MAX;
/** A command's changes are collected in windows of this size. */
const WINDOW_BYTES = 64;

function offsetOf(argument: Buffer | undefined): number {
  const offset = countOf(argument, 0n, BAD_OFFSET);
  if (offset >= BITS_MAX) throw new Refused(BAD_OFFSET);
  return offset;
}

export function bitOf(view: StringView, at: number): number {
  return (byteOf(view, at) >> (7 - (at & 7))) & 1;
}

/** The byte that has this bit. */
function byteOf(view: StringView, at: number): number {
  return sliceWithin(view, at >>> 3, (at >>> 3) + 1)[0] ?? 0;
}

function withBit(byte: number, at: number, isSet: boolean): number {
  return isSet ? byte | (0x80 >> (at & 7)) : byte & ~(0x80 >> (at & 7));
}

export const setbit: Run = (store, args) => {
  const at = offsetOf(args[2]);
  const bit = String(args[3]);
  if (bit !== '0' && bit !== '1') throw new Refused('ERR bit is not an integer or out of range');
  const old = byteOf(stringView(store, args[1] as Buffer), at);
  editString(store, args[1] as Buffer, [[at >>> 3, Buffer.of(withBit(old, at, bit === '1'))]]);
  return (old >> (7 - (at & 7))) & 1;
};

export const getbit: Run = (store, args) => {
  const at = offsetOf(args[2]);
  return bitOf(stringView(store, args[1] as Buffer), at);
};

interface FieldType {
  readonly isSigned: boolean;
  readonly bits: number;
}

interface Field extends FieldType {
  readonly at: number;
  /** Undefined for GET. */
  readonly change?: { readonly isSet: boolean; readonly given: bigint; readonly overflow: string };
}

function fieldTypeOf(argument: Buffer | undefined): FieldType {
  const [, sign, digits] = /^([iu])(\d{1,2})$/.exec(String(argument)) ?? [];
  const bits = Number(digits);
  if (sign === undefined || bits < 1 || bits > (sign === 'i' ? 64 : 63))
    throw new Refused(
      'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
    );
  return { isSigned: sign === 'i', bits };
}

function fieldOffsetOf(argument: Buffer | undefined, { bits }: FieldType): number {
  const isCounted = argument?.[0] === 0x23;
  const offset = readInt64(isCounted ? (argument as Buffer).subarray(1) : (argument as Buffer));
  const at = offset === undefined ? -1n : offset * BigInt(isCounted ? bits : 1);
  if (at < 0n || at + BigInt(bits) > BITS_MAX) throw new Refused(BAD_OFFSET);
  return Number(at);
}

function fieldsOf(args: readonly Buffer[], isReadOnly: boolean): readonly Field[] {
  const fields: Field[] = [];
  let overflow = 'WRAP';
  for (let i = 2; i < args.length;) {
    const name = optionName(args[i]);
    if (name === 'OVERFLOW' && args[i + 1] !== undefined) {
      overflow = optionName(args[i + 1]);
      if (!['WRAP', 'SAT', 'FAIL'].includes(overflow)) throw new Refused('ERR Invalid OVERFLOW type specified');
      i += 2;
      continue;
    }
    const isGet = name === 'GET' && args[i + 2] !== undefined;
    if (!isGet && (!['SET', 'INCRBY'].includes(name) || args[i + 3] === undefined)) throw new Refused(SYNTAX);
    const type = fieldTypeOf(args[i + 1]);
    const field = { ...type, at: fieldOffsetOf(args[i + 2], type) };
    if (isGet) fields.push(field);
    else if (isReadOnly) throw new Refused('ERR BITFIELD_RO only supports the GET subcommand');
    else fields.push({ ...field, change: { isSet: name === 'SET', given: int64Of(args[i + 3]), overflow } });
    i += isGet ? 3 : 4;
  }
  return fields;
}

/** A string with the changes of one command so far. */
class EditedBits {
  readonly #view: StringView;
  /** By offset: copies of the bytes that were used, and how many of them are to be written. */
  readonly #windows = new Map<number, { readonly bytes: Buffer; written: number }>();

  constructor(view: StringView) {
    this.#view = view;
  }

  get changes(): readonly StringPart[] {
    const changed = [...this.#windows].filter(([, { written }]) => written > 0);
    return changed.map(([offset, { bytes, written }]) => [offset, bytes.subarray(0, written)]);
  }

  read({ at: first, bits, isSigned }: Field): bigint {
    let value = 0n;
    for (let at = first; at < first + bits; at++) {
      const byte = this.#windowOf(at).bytes[(at >>> 3) % WINDOW_BYTES] as number;
      value = (value << 1n) | BigInt((byte >> (7 - (at & 7))) & 1);
    }
    return isSigned ? BigInt.asIntN(bits, value) : value;
  }

  write({ at: first, bits }: Field, value: bigint): void {
    for (let at = first + bits - 1, rest = value; at >= first; at--, rest >>= 1n) {
      const [window, index] = [this.#windowOf(at), (at >>> 3) % WINDOW_BYTES];
      window.bytes[index] = withBit(window.bytes[index] as number, at, (rest & 1n) === 1n);
      window.written = Math.max(window.written, index + 1);
    }
  }

  #windowOf(at: number): { readonly bytes: Buffer; written: number } {
    const offset = (at >>> 3) - ((at >>> 3) % WINDOW_BYTES);
    let window = this.#windows.get(offset);
    if (window === undefined) {
      const stored = sliceWithin(this.#view, offset, offset + WINDOW_BYTES);
      window = { bytes: Buffer.concat([stored], WINDOW_BYTES), written: 0 };
      this.#windows.set(offset, window);
    }
    return window;
  }
}

/** What is stored for a value that may be out of range; undefined: nothing is (OVERFLOW FAIL). */
function fitted(value: bigint, { isSigned, bits }: FieldType, overflow: string): bigint | undefined {
  const max = isSigned ? 2n ** BigInt(bits - 1) - 1n : 2n ** BigInt(bits) - 1n;
  const min = isSigned ? -max - 1n : 0n;
  if (value >= min && value <= max) return value;
  if (overflow === 'FAIL') return undefined;
  if (overflow === 'SAT') return value > max ? max : min;
  return isSigned ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
}

function runField(string: EditedBits, field: Field): RespValue {
  const old = string.read(field);
  if (field.change === undefined) return numberOf(old);
  const { isSet, given, overflow } = field.change;
  // As in Redis, a value for an unsigned field is read as unsigned, so -1 is too large and not too small.
  const set = field.isSigned ? given : BigInt.asUintN(64, given);
  const value = fitted(isSet ? set : old + given, field, overflow);
  // A value that does not fit makes the string grow, too.
  string.write(field, value ?? old);
  return value === undefined ? null : numberOf(isSet ? old : value);
}

export function bitfield(isReadOnly: boolean): Run {
  return (store, args) => {
    const fields = fieldsOf(args, isReadOnly);
    const string = new EditedBits(stringView(store, args[1] as Buffer));
    const replies = fields.map((field) => runField(string, field));
    const { changes } = string;
    if (changes.length > 0) editString(store, args[1] as Buffer, changes);
    return replies;
  };
}

function numberOf(value: bigint): RespValue {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** All that this SETBIT or BITFIELD may change, as text to compare before and after it. Throws Refused. */
export function bytesChangedBy(store: Store, args: readonly Buffer[]): string {
  const view = stringView(store, args[1] as Buffer);
  if (optionName(args[0]) === 'SETBIT') return `${view.length} ${bitOf(view, offsetOf(args[2]))}`;
  const string = new EditedBits(view);
  return `${view.length} ${fieldsOf(args, false).map((field) => string.read(field))}`;
}
