/** Passes over the RDB values that kvd has no type for, so that the keys after them can be read. */
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb } from './rdb-format.ts';

const MODULE_NAME_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const MODULE_OPCODE = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;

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
