/**
 * The stack of the running Lua thread, as functions written in JavaScript see it. The methods follow Lua's C API. Text
 * has one character per byte.
 */
import { latin1Of, newBytes, partOf, SHORT_BYTES } from '../resp/bytes.ts';
import type { Buffer } from 'node:buffer';
import { type CApi, DEBUG_RECORD, NIL } from './c-api.ts';
import type { Machine } from './machine.ts';

/** A function that Lua can call. Its arguments are on the stack. It pushes its results and returns their number. */
export type HostFunction = (stack: Stack) => number;

export type Library = Readonly<Record<string, HostFunction>>;

/** A place in a script. `line` is -1 in a function that is not written in Lua. */
export interface Frame {
  readonly isLua: boolean;
  readonly source: string;
  readonly line: number;
}

const SCRATCH_BYTES = 16 * 1024;
/** What it costs to call a function that is written in JavaScript, and to pass one value to it or from it. */
const CALL_STEPS = 40;
export const VALUE_STEPS = 40;

export class Stack {
  readonly machine: Machine;
  readonly api: CApi;
  /** The `lua_State` of the running thread. */
  state: number;
  readonly #scratch: number;
  /** A word that the C API writes a length to. */
  readonly #length: number;

  constructor(machine: Machine) {
    this.machine = machine;
    this.api = machine.api;
    this.state = this.api.luaL_newstate();
    this.#scratch = this.api.malloc(SCRATCH_BYTES);
    this.#length = this.api.malloc(4);
  }

  get top(): number {
    return this.api.lua_gettop(this.state);
  }

  set top(top: number) {
    this.api.lua_settop(this.state, top);
  }

  pop(count = 1): void {
    this.api.lua_settop(this.state, -count - 1);
  }

  /** Makes room for that many values. False if the stack would be too large. */
  reserve(count: number): boolean {
    return this.api.lua_checkstack(this.state, count) !== 0;
  }

  /** Pops a value into the index. */
  replace(index: number): void {
    this.api.lua_replace(this.state, index);
  }

  type(index: number): number {
    return this.api.lua_type(this.state, index);
  }

  typeName(index: number): string {
    return this.#cString(this.api.lua_typename(this.state, this.type(index)));
  }

  isAbsent(index: number): boolean {
    return this.type(index) <= NIL;
  }

  /** True for a number, and for a string that spells one. */
  isNumeric(index: number): boolean {
    return this.api.lua_isnumber(this.state, index) !== 0;
  }

  /** True for a string or a number. */
  isText(index: number): boolean {
    return this.api.lua_isstring(this.state, index) !== 0;
  }

  boolean(index: number): boolean {
    return this.api.lua_toboolean(this.state, index) !== 0;
  }

  /** 0 if the value is not numeric. */
  number(index: number): number {
    return this.api.lua_tonumber(this.state, index);
  }

  /** The identity of a table. */
  pointer(index: number): number {
    return this.api.lua_topointer(this.state, index);
  }

  /** A number on the stack is turned into a string. '' for other types. */
  text(index: number): string {
    const start = this.api.lua_tolstring(this.state, index, this.#length);
    return latin1Of(this.machine.bytes, start, start + this.#lastLength());
  }

  /** Like `text`. The bytes are a copy. */
  bytes(index: number): Buffer {
    const start = this.api.lua_tolstring(this.state, index, this.#length);
    const copy = newBytes(this.#lastLength());
    const { bytes } = this.machine;
    if (copy.length > SHORT_BYTES) copy.set(partOf(bytes, start, start + copy.length));
    else for (let i = 0; i < copy.length; i++) copy[i] = bytes[start + i] as number;
    return copy;
  }

  #lastLength(): number {
    const length = this.machine.words[this.#length >> 2] as number;
    this.machine.spendOnBytes(length);
    return length;
  }

  #cString(start: number): string {
    const { bytes } = this.machine;
    return bytes.toString('latin1', start, bytes.indexOf(0, start));
  }

  /** The `check` methods raise Lua's usual error if the argument has another type. */
  checkNumber(index: number): number {
    return this.api.luaL_checknumber(this.state, index);
  }

  checkInteger(index: number, fallback?: number): number {
    return fallback !== undefined && this.isAbsent(index) ? fallback : Math.trunc(this.checkNumber(index));
  }

  checkText(index: number): string {
    this.api.luaL_checklstring(this.state, index, 0);
    return this.text(index);
  }

  checkBytes(index: number): Buffer {
    this.api.luaL_checklstring(this.state, index, 0);
    return this.bytes(index);
  }

  checkType(index: number, type: number): void {
    this.api.luaL_checktype(this.state, index, type);
  }

  /** The `push` methods return 1, the number of results of a function that ends with them. */
  pushNil(): 1 {
    this.api.lua_pushnil(this.state);
    return 1;
  }

  pushBoolean(value: boolean): 1 {
    this.api.lua_pushboolean(this.state, Number(value));
    return 1;
  }

  pushNumber(value: number): 1 {
    this.api.lua_pushnumber(this.state, value);
    return 1;
  }

  pushCopy(index: number): 1 {
    this.api.lua_pushvalue(this.state, index);
    return 1;
  }

  pushTable(items = 0): 1 {
    this.api.lua_createtable(this.state, items, 0);
    return 1;
  }

  pushString(value: string | Uint8Array): 1 {
    const { length } = value;
    const start = length > SCRATCH_BYTES ? this.api.malloc(length) : this.#scratch;
    const { bytes } = this.machine;
    if (typeof value !== 'string') bytes.set(value, start);
    else if (length > SHORT_BYTES) bytes.write(value, start, 'latin1');
    else for (let i = 0; i < length; i++) bytes[start + i] = value.charCodeAt(i);
    this.api.lua_pushlstring(this.state, start, length);
    if (start !== this.#scratch) this.api.free(start);
    return 1;
  }

  /** Pushes the bytes from `from` up to `until` as a string. */
  pushPart(source: Uint8Array, from: number, until: number): 1 {
    if (until - from > SHORT_BYTES) return this.pushString(partOf(source, from, until));
    const { bytes } = this.machine;
    for (let at = from; at < until; at++) bytes[this.#scratch + at - from] = source[at] as number;
    this.api.lua_pushlstring(this.state, this.#scratch, until - from);
    return 1;
  }

  /** Pushes one table. */
  pushStrings(items: readonly Uint8Array[]): 1 {
    this.pushTable(items.length);
    for (let i = 0; i < items.length; i++) {
      this.pushString(items[i] as Uint8Array);
      this.api.lua_rawseti(this.state, -2, i + 1);
    }
    return 1;
  }

  /** Gives the function a C pointer, for `pushClosure`. It stays valid as long as the machine. */
  register(action: HostFunction): number {
    return this.machine.pointerTo((state) => {
      const outer = this.state;
      this.state = state;
      try {
        this.machine.spend(CALL_STEPS);
        return action(this);
      } finally {
        this.state = outer;
      }
    });
  }

  /** Pops the upvalues. */
  pushClosure(pointer: number, upvalues = 0): 1 {
    this.api.lua_pushcclosure(this.state, pointer, upvalues);
    return 1;
  }

  /** Sets the functions in the table on top. */
  setFunctions(library: Library): void {
    for (const [name, action] of Object.entries(library)) {
      this.pushClosure(this.register(action));
      this.setField(-2, name);
    }
  }

  /** Replaces a C function without upvalues in the table on top. The replacement may call the original. */
  wrap(name: string, replacement: (stack: Stack, original: () => number) => number): void {
    this.getField(-1, name);
    const action = this.machine.functionAt(this.api.lua_tocfunction(this.state, -1));
    const original = (): number => action(this.state);
    this.pop();
    this.setFunctions({ [name]: (stack) => replacement(stack, original) });
  }

  /** Pushes a field, and returns its type. Like the three methods below, it ignores metatables. */
  getField(table: number, name: string): number {
    this.pushString(name);
    this.api.lua_rawget(this.state, below(table));
    return this.api.lua_type(this.state, -1);
  }

  getItem(table: number, position: number): number {
    this.api.lua_rawgeti(this.state, table, position);
    return this.api.lua_type(this.state, -1);
  }

  /** The number of items before the first nil. `table` must count from the bottom of the stack. */
  countItems(table: number): number {
    for (let count = 0; ; count++) {
      this.api.lua_rawgeti(this.state, table, count + 1);
      const type = this.api.lua_type(this.state, -1);
      this.api.lua_settop(this.state, -2);
      if (type === NIL) return count;
    }
  }

  /** Pops the value. */
  setField(table: number, name: string): void {
    this.pushString(name);
    this.api.lua_insert(this.state, -2);
    this.api.lua_rawset(this.state, below(table));
  }

  setItem(table: number, position: number): void {
    this.api.lua_rawseti(this.state, table, position);
  }

  /** Pops a value and its key into the table below them. */
  setEntry(): void {
    this.api.lua_rawset(this.state, -3);
  }

  /** Pops a key of the table below it, and pushes the next key and its value. False, with nothing pushed, at the end. */
  next(): boolean {
    this.machine.spend(VALUE_STEPS);
    return this.api.lua_next(this.state, -2) !== 0;
  }

  /** Pushes the compiled function and returns true, or pushes the error. Bytecode is an error: it is not verified. */
  compile(source: Uint8Array, name: string): boolean {
    if (source[0] === 0x1b) return !this.pushString('attempt to load a binary chunk');
    const start = this.api.malloc(source.length + name.length + 1);
    this.machine.bytes.set(source, start);
    this.machine.bytes.write(`${name}\0`, start + source.length, 'latin1');
    const status = this.api.luaL_loadbuffer(this.state, start, source.length, start + source.length);
    this.api.free(start);
    return status === 0;
  }

  /** Level 0 is the running function, and level 1 its caller. */
  frame(level: number): Frame | undefined {
    const [record, options] = [this.#scratch, this.#scratch + DEBUG_RECORD.bytes];
    if (this.api.lua_getstack(this.state, level, record) === 0) return undefined;
    this.machine.bytes.write('Sl\0', options, 'latin1');
    this.api.lua_getinfo(this.state, options, record);
    const field = (offset: number): number => this.machine.words[(record + offset) >> 2] as number;
    return {
      isLua: this.#cString(field(DEBUG_RECORD.what)) !== 'C',
      source: this.#cString(field(DEBUG_RECORD.source)),
      line: field(DEBUG_RECORD.line),
    };
  }

  /** Raises the value on top as a Lua error. */
  raise(): never {
    return this.api.lua_error(this.state) as never;
  }

  /** Raises the message, after the place of the caller. */
  fail(message: string): never {
    this.top = 0;
    this.api.luaL_where(this.state, 1);
    this.pushString(message);
    this.api.lua_concat(this.state, 2);
    return this.raise();
  }

  failArgument(index: number, message: string): never {
    this.top = 0;
    this.pushString(message);
    return this.api.luaL_argerror(this.state, index, this.api.lua_tolstring(this.state, -1, 0)) as never;
  }
}

/** Indexes at or below this one name the registry, the globals and upvalues. */
const PSEUDO_INDEX_MAX = -10000;

/** The same place after one more value was pushed. */
function below(index: number): number {
  return index < 0 && index > PSEUDO_INDEX_MAX ? index - 1 : index;
}
