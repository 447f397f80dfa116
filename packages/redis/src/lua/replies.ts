/** Converts the replies of commands to Lua values, and the result of a script to a reply, by the rules of Redis. */
import { SHORT_BYTES } from '../resp/bytes.ts';
import { Buffer } from 'node:buffer';
import { formatDouble, type RespProtocol } from '../resp/encoder.ts';
import { isArray, type RespValue } from '../resp/value.ts';
import { BOOLEAN, NUMBER, STRING, TABLE } from './c-api.ts';
import { FORMAT_STEPS, formatShortest, toInt64 } from './numbers.ts';
import { Output } from './output.ts';
import { type Stack, VALUE_STEPS } from './stack.ts';

/** A table at this depth is answered with an error, which also ends cycles. */
const DEPTH_MAX = 1000;

/** The UTF-8 bytes of the text, with one character for each. */
function bytesAsText(text: string): string {
  return Buffer.byteLength(text) === text.length ? text : Buffer.from(text).toString('latin1');
}

/** `protocol`: the one that the script has chosen with `redis.setresp`. */
export function pushReply(stack: Stack, reply: RespValue, protocol: RespProtocol): number {
  stack.machine.spend(VALUE_STEPS / 4);
  if (reply instanceof Uint8Array) return stack.pushString(reply);
  if (typeof reply === 'string') return stack.pushString(bytesAsText(reply));
  if (typeof reply === 'number' || typeof reply === 'bigint') return stack.pushNumber(Number(reply));
  if (reply === null) return protocol === 3 ? stack.pushNil() : stack.pushBoolean(false);
  stack.reserve(6);
  if (isArray(reply)) {
    stack.pushTable(reply.length);
    for (let i = 0; i < reply.length; i++) {
      pushReply(stack, reply[i] as RespValue, protocol);
      stack.setItem(-2, i + 1);
    }
    return 1;
  }
  const is3 = protocol === 3;
  switch (reply.kind) {
    case 'simple':
      return pushTagged(stack, 'ok', bytesAsText(reply.text));
    case 'error':
      return pushTagged(stack, 'err', bytesAsText(reply.text));
    case 'null-array':
      return pushReply(stack, null, protocol);
    case 'double':
      if (!is3) return stack.pushString(reply.text ?? formatDouble(reply.value));
      stack.pushNumber(reply.value);
      return tag(stack, 'double');
    case 'map':
      return is3
        ? pushEntries(stack, 'map', reply.entries)
        : pushReply(stack, reply.isNested ? reply.entries : reply.entries.flat(), protocol);
    case 'set':
      return is3
        ? pushEntries(
            stack,
            'set',
            reply.items.map((item) => [item]),
          )
        : pushReply(stack, reply.items, protocol);
    case 'verbatim':
      if (!is3) return pushReply(stack, reply.text, protocol);
      pushTagged(stack, 'string', bytesAsText(reply.text));
      stack.pushString('txt');
      stack.setField(-2, 'format');
      return tag(stack, 'verbatim_string');
    case 'pairs':
      return pushReply(stack, is3 ? reply.pairs : reply.pairs.flat(), protocol);
    default:
      throw new Error(`a command has given a script a reply of the kind ${reply.kind}`);
  }
}

/** An entry without a value gets `true`. */
function pushEntries(stack: Stack, name: string, entries: readonly (readonly RespValue[])[]): number {
  stack.pushTable();
  for (const [key, value] of entries) {
    pushReply(stack, key as RespValue, 3);
    if (value === undefined) stack.pushBoolean(true);
    else pushReply(stack, value, 3);
    stack.setEntry();
  }
  return tag(stack, name);
}

/** Pushes `{ [name] = text }`. */
export function pushTagged(stack: Stack, name: string, text: string): number {
  stack.pushString(text);
  return tag(stack, name);
}

/** Replaces the value on top with `{ [name] = value }`. */
function tag(stack: Stack, name: string): number {
  stack.pushTable();
  stack.pushCopy(-2);
  stack.setField(-2, name);
  stack.replace(-2);
  return 1;
}

export function withoutOuterBreaks(text: string): string {
  const isBreak = (at: number): boolean => text[at] === '\r' || text[at] === '\n';
  let [start, end] = [0, text.length];
  while (isBreak(start)) start++;
  while (end > start && isBreak(end - 1)) end--;
  return text.slice(start, end);
}

/** A status or an error ends at a zero byte, and cannot hold a line break. */
export function lineOf(type: string, text: string): string {
  return `${type}${text.split('\0', 1)[0]?.replace(/[\r\n]/g, ' ')}\r\n`;
}

/** Writes Lua values in RESP. It encodes them itself, because they may hold kinds and bytes that no command replies. */
export class ResultEncoder {
  readonly output: Output;
  readonly #stack: Stack;
  readonly #is3: boolean;
  readonly #hasBooleans: boolean;

  constructor(stack: Stack, protocols: { readonly client: RespProtocol; readonly script: RespProtocol }) {
    this.#stack = stack;
    this.#is3 = protocols.client === 3;
    this.#hasBooleans = protocols.script === 3;
    this.output = new Output(stack.machine);
  }

  /** Encodes the value on top, and pops it. */
  addValue(depth = 0): void {
    const stack = this.#stack;
    const { output } = this;
    const type = stack.type(-1);
    stack.machine.spend(VALUE_STEPS);
    if (type === STRING) this.#addBulk('$', stack.text(-1));
    else if (type === NUMBER) {
      const value = stack.number(-1);
      output.add(`:${Number.isSafeInteger(value) ? value : toInt64(value)}\r\n`);
    } else if (type === TABLE) this.#addTable(depth + 1);
    else if (type === BOOLEAN && this.#hasBooleans && this.#is3) output.add(stack.boolean(-1) ? '#t\r\n' : '#f\r\n');
    else if (type === BOOLEAN && (this.#hasBooleans || stack.boolean(-1)))
      output.add(`:${Number(stack.boolean(-1))}\r\n`);
    else output.add(this.#is3 ? '_\r\n' : '$-1\r\n');
    stack.pop();
  }

  #addBulk(type: string, text: string): void {
    if (text.length <= SHORT_BYTES) return this.output.add(`${type}${text.length}\r\n${text}\r\n`);
    this.output.add(`${type}${text.length}\r\n`);
    this.output.add(text);
    this.output.add('\r\n');
  }

  #addTable(depth: number): void {
    const stack = this.#stack;
    const { output } = this;
    if (depth > DEPTH_MAX || !stack.reserve(6)) return output.add('-ERR reached lua stack limit\r\n');
    const table = stack.top;
    const has = (name: string, type: number): boolean => {
      stack.top = table;
      return stack.getField(table, name) === type;
    };
    stack.machine.spend(4 * VALUE_STEPS);
    if (has('err', STRING)) output.add(lineOf('-', withoutOuterBreaks(stack.text(-1))));
    else if (has('ok', STRING)) output.add(lineOf('+', stack.text(-1)));
    else if (has('double', NUMBER)) {
      stack.machine.spend(FORMAT_STEPS);
      this.#addNumber(',', formatShortest(stack.number(-1)));
    } else if (has('big_number', STRING)) this.#addNumber('(', stack.text(-1).replace(/[\r\n]/g, ' '));
    else if (has('verbatim_string', TABLE) && this.#pushVerbatim()) {
      if (this.#is3) this.#addBulk('=', `${stack.text(-2).padEnd(3).slice(0, 3)}:${stack.text(-1)}`);
      else this.#addBulk('$', stack.text(-1));
    } else if (has('map', TABLE)) this.#addEntries(true, depth);
    else if (has('set', TABLE)) this.#addEntries(false, depth);
    else this.#addArray(table, depth);
    stack.top = table;
  }

  #addNumber(type: string, text: string): void {
    if (this.#is3) this.output.add(`${type}${text}\r\n`);
    else this.#addBulk('$', text);
  }

  #pushVerbatim(): boolean {
    return this.#stack.getField(-1, 'format') === STRING && this.#stack.getField(-2, 'string') === STRING;
  }

  #addEntries(isMap: boolean, depth: number): void {
    const stack = this.#stack;
    let count = 0;
    for (stack.pushNil(); stack.next(); stack.pop()) count++;
    if (this.#is3) this.output.add(`${isMap ? '%' : '~'}${count}\r\n`);
    else this.output.add(`*${isMap ? 2 * count : count}\r\n`);
    for (stack.pushNil(); stack.next();) {
      stack.pushCopy(-2);
      this.addValue(depth);
      if (isMap) this.addValue(depth);
      else stack.pop();
    }
  }

  /** An array ends before its first nil. */
  #addArray(table: number, depth: number): void {
    const stack = this.#stack;
    stack.top = table;
    const count = stack.countItems(table);
    this.output.add(`*${count}\r\n`);
    for (let position = 1; position <= count; position++) {
      stack.getItem(table, position);
      this.addValue(depth);
    }
  }
}
