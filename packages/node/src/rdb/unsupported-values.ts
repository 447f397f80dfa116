/** Passes over the RDB values that kvd has no type for, so that the keys after them can be read. */
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb, TYPE } from './rdb-format.ts';

const STREAM_ID_BYTES = 16;
const TIME_BYTES = 8;
const MODULE_NAME_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const MODULE_OPCODE = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;

export function skipStream(cursor: RdbCursor, type: number): void {
  // The nodes, each an id and a listpack.
  cursor.repeat(() => {
    cursor.skipString();
    cursor.skipString();
  });
  // The length and the last id; later also the first id, the greatest deleted id and the count of all entries.
  cursor.skipLengths(type === TYPE.stream ? 3 : 8);
  cursor.repeat(() => skipConsumerGroup(cursor, type));
}

function skipConsumerGroup(cursor: RdbCursor, type: number): void {
  cursor.skipString();
  cursor.skipLengths(type === TYPE.stream ? 2 : 3);
  // The pending entries.
  cursor.repeat(() => {
    cursor.skip(STREAM_ID_BYTES + TIME_BYTES);
    cursor.length();
  });
  // The consumers, with the ids of their pending entries.
  cursor.repeat(() => {
    cursor.skipString();
    cursor.skip(type === TYPE.stream3 ? 2 * TIME_BYTES : TIME_BYTES);
    cursor.skip(cursor.length() * STREAM_ID_BYTES);
  });
}

/** Returns the name of the module's type: nine characters of six bits, at the top of its 64-bit id. */
export function skipModuleValue(cursor: RdbCursor): string {
  const idAt = cursor.fork();
  cursor.length();
  const id = cursor.position - idAt.position === 9 ? idAt.bytes(9).readBigUInt64BE(1) : 0n;
  for (let opcode = cursor.length(); opcode !== MODULE_OPCODE.end; opcode = cursor.length()) {
    if (opcode === MODULE_OPCODE.signed || opcode === MODULE_OPCODE.unsigned) cursor.length();
    else if (opcode === MODULE_OPCODE.float) cursor.skip(4);
    else if (opcode === MODULE_OPCODE.double) cursor.skip(8);
    else if (opcode === MODULE_OPCODE.string) cursor.skipString();
    else throw badRdb("a module's data is corrupted");
  }
  return Array.from({ length: 9 }, (_, i) => MODULE_NAME_ALPHABET[Number((id >> BigInt(58 - 6 * i)) & 63n)]).join('');
}
