/** Passes over the RDB values that kvd has no type for, so that the keys after them can be read. */
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb, MODULE_OPCODE } from './rdb-format.ts';

const MODULE_NAME_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const ARRAY_TAG = { string: 0, integer: 1, double: 2, shortString: 3 } as const;

/** Returns the name of the module's type: nine characters of six bits, at the top of its 64-bit id. */
export function skipModuleValue(cursor: RdbCursor): string {
  const idAt = cursor.fork();
  cursor.length();
  const id = cursor.position - idAt.position === 9 ? idAt.bytes(9).readBigUInt64BE(1) : 0n;
  skipModuleData(cursor);
  return Array.from({ length: 9 }, (_, i) => MODULE_NAME_ALPHABET[Number((id >> BigInt(58 - 6 * i)) & 63n)]).join('');
}

/** What modules have attached to the next key: for each, its class in four bytes and its data. */
export function skipKeyMetadata(cursor: RdbCursor): void {
  cursor.repeat(() => {
    cursor.skip(4);
    skipModuleData(cursor);
  });
}

function skipModuleData(cursor: RdbCursor): void {
  for (let opcode = cursor.length(); opcode !== MODULE_OPCODE.end; opcode = cursor.length()) {
    if (opcode === MODULE_OPCODE.signed || opcode === MODULE_OPCODE.unsigned) cursor.length();
    else if (opcode === MODULE_OPCODE.float) cursor.skip(4);
    else if (opcode === MODULE_OPCODE.double) cursor.skip(8);
    else if (opcode === MODULE_OPCODE.string) cursor.skipString();
    else throw badRdb("a module's data is corrupted");
  }
}

/** count | 0, or 1 and the index of the last insert | per element: index, tag, value */
export function skipArray(cursor: RdbCursor): void {
  const count = cursor.length();
  if (cursor.length() !== 0) cursor.length();
  for (let left = count; left > 0; left--) {
    cursor.length();
    const tag = cursor.length();
    if (tag === ARRAY_TAG.string || tag === ARRAY_TAG.shortString) cursor.skipString();
    else if (tag === ARRAY_TAG.integer || tag === ARRAY_TAG.double) cursor.skip(8);
    else throw badRdb('an element of an array has an unknown encoding');
  }
}
