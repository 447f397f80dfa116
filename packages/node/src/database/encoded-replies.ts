/** Reads the replies that a coordinator has encoded, for commands whose entry node goes on working with them. */
import type { RespValue } from '@kvd/redis';
import { asBuffer } from '@kvd/replication/internal';

const LF = 0x0a;
const BULK = 0x24;
const DOUBLE = 0x2c;

/** The bytes of a reply that is `encoded`, or the first of its `pieces`. */
export function bytesOfReply(reply: RespValue): Buffer {
  const { bytes } = reply as { readonly bytes: Uint8Array };
  return asBuffer(bytes);
}

/** The number in the line at `at` (an integer, or a length), and the offset after that line. 0 if it has no number. */
export function numberAt(source: Buffer, at = 0): { readonly value: number; readonly end: number } {
  const end = source.indexOf(LF, at) + 1;
  return { value: Number(source.toString('latin1', at + 1, end - 2)) || 0, end };
}

/** Whether an encoded reply is null or the null array, in either protocol. */
export function isNothing(reply: RespValue): boolean {
  if (typeof reply !== 'object' || reply === null || !('kind' in reply) || reply.kind !== 'encoded') return false;
  return /^(_|[$*]-1)\r\n/.test(bytesOfReply(reply).toString('latin1', 0, 5));
}

/** The bulk strings of a reply in order, at any depth, with doubles as their text. It must have nothing else but arrays. */
export function bulkStrings(source: Buffer): readonly Buffer[] {
  const items: Buffer[] = [];
  for (let at = 0; at < source.length;) {
    const { value: length, end } = numberAt(source, at);
    if (source[at] === BULK) items.push(source.subarray(end, end + length));
    else if (source[at] === DOUBLE) items.push(source.subarray(at + 1, end - 2));
    at = source[at] === BULK ? end + length + 2 : end;
  }
  return items;
}

/** The items of an array of integers. */
export function integers(source: Buffer): readonly number[] {
  const items: number[] = [];
  for (let at = numberAt(source).end; at < source.length;) {
    const { value, end } = numberAt(source, at);
    items.push(value);
    at = end;
  }
  return items;
}

export function timeReply(nowMs: number): readonly string[] {
  return [`${Math.floor(nowMs / 1000)}`, `${(nowMs % 1000) * 1000}`];
}

export function encoded(bytes: Uint8Array): RespValue {
  return { kind: 'encoded', bytes };
}
