/**
 * Turns the arguments of `redis.call` into Buffers. It reads Lua's stack in place, because the C API would take three
 * calls for each argument.
 *
 * Scripts pass the same names of commands, keys and fields again and again. So the Buffers of short strings are kept, and
 * are passed again while they have the same bytes. No command changes its arguments.
 */
import type { Buffer } from 'node:buffer';
import { bytesOfLatin1, newBytes } from '../resp/bytes.ts';
import { NOTHING } from '../resp/value.ts';
import { NUMBER, STATE, STRING, STRING_HEADER, VALUE } from './c-api.ts';
import { BYTES_PER_STEP } from './machine.ts';
import { FORMAT_STEPS, formatShortest } from './numbers.ts';
import { type Stack, VALUE_STEPS } from './stack.ts';

/** A command takes some microseconds. */
const COMMAND_STEPS = 500;
const KEPT_BYTES_MAX = 96;
const SLOTS = 512;

/** By Lua's hash of the string. */
const kept = new Array<Buffer>(SLOTS).fill(NOTHING);
/** The number of the command that last got each of them. Commands tell their arguments apart by identity. */
const passedTo = new Int32Array(SLOTS);
let commandNumber = 0;

/**
 * Spends the steps of the command, and leaves its arguments on the stack. Undefined if one is neither a string nor a
 * number. Throws LimitExceeded.
 */
export function commandArguments(stack: Stack): Buffer[] | undefined {
  const { machine } = stack;
  const { words, bytes } = machine;
  const base = (words[(stack.state >> 2) + STATE.base] as number) >> 2;
  const count = (((words[(stack.state >> 2) + STATE.top] as number) >> 2) - base) / VALUE.words;
  const args = new Array<Buffer>(count);
  let steps = COMMAND_STEPS + count * VALUE_STEPS;
  let sizeBytes = 0;
  commandNumber = (commandNumber + 1) | 0;
  for (let i = 0; i < count; i++) {
    const type = words[base + i * VALUE.words + VALUE.type];
    if (type === NUMBER) {
      args[i] = numberArgument(stack, stack.number(i + 1));
      continue;
    }
    if (type !== STRING) return void machine.spend(steps);
    const string = (words[base + i * VALUE.words + VALUE.pointer] as number) >> 2;
    const length = words[string + STRING_HEADER.length] as number;
    sizeBytes += length;
    if (length > KEPT_BYTES_MAX) {
      machine.mayHold(sizeBytes);
      args[i] = stack.bytes(i + 1);
      continue;
    }
    const slot = (words[string + STRING_HEADER.hash] as number) & (SLOTS - 1);
    const start = 4 * (string + STRING_HEADER.words);
    let argument = kept[slot] as Buffer;
    let isSame = argument.length === length && passedTo[slot] !== commandNumber;
    for (let at = 0; isSame && at < length; at++) isSame = argument[at] === bytes[start + at];
    if (!isSame) {
      argument = kept[slot] = newBytes(length);
      for (let at = 0; at < length; at++) argument[at] = bytes[start + at] as number;
    }
    passedTo[slot] = commandNumber;
    args[i] = argument;
    steps += (length - (length % BYTES_PER_STEP)) / BYTES_PER_STEP;
  }
  machine.spend(steps);
  return args;
}

/** Lua's own conversion keeps only 14 digits. */
function numberArgument(stack: Stack, value: number): Buffer {
  if (Number.isSafeInteger(value)) return bytesOfLatin1(String(value));
  stack.machine.spend(FORMAT_STEPS);
  return bytesOfLatin1(formatShortest(value));
}
