/**
 * Turns a document in the encoding of RedisJSON 1 into JSON text. Each field follows a module opcode.
 *
 *   node:  type | nothing for null; "1" or "0"; an integer; a double; a string; or a count, and as many nodes
 *
 * The nodes of an object have the type `member`, a name, and then the node of the value.
 */
import { type Buffer, isUtf8 } from 'node:buffer';
import { checkDepth, Meter } from '../json/limits.ts';
import { formatNumber } from '../json/numbers.ts';
import { CLOSE_ARRAY, CLOSE_OBJECT, COLON, COMMA, OPEN_ARRAY, OPEN_OBJECT, TextBuilder } from '../json/text.ts';
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb, MODULE_OPCODE, StringTooLarge } from './rdb-format.ts';

const NODE = { null: 1n, string: 2n, double: 4n, integer: 8n, boolean: 16n, object: 32n, array: 64n, member: 128n };

/** The caller must check the text. Throws FormatError NODE_BAD_RDB, StringTooLarge or Refused. */
export function jsonOfTree(cursor: RdbCursor): Buffer {
  const out = new TextBuilder(new Meter(), 0);
  const field = (kind: keyof typeof MODULE_OPCODE): RdbCursor =>
    cursor.length() === MODULE_OPCODE[kind] ? cursor : corrupted();
  const integer = (): bigint => field('unsigned').bigLength();
  const string = (): void => {
    const bytes = field('string').string();
    if (!isUtf8(bytes)) throw badRdb('a string is not valid UTF-8');
    out.write(JSON.stringify(String(bytes)));
  };
  const container = (isObject: boolean, depth: number): void => {
    checkDepth(depth);
    out.byte(isObject ? OPEN_OBJECT : OPEN_ARRAY);
    for (let i = 0n, count = integer(); i < count; i++) {
      if (i > 0n) out.byte(COMMA);
      if (isObject) {
        if (integer() !== NODE.member) corrupted();
        string();
        out.byte(COLON);
      }
      node(depth);
      if (out.length > cursor.stringBytesMax) throw new StringTooLarge(out.length, cursor.stringBytesMax);
    }
    out.byte(isObject ? CLOSE_OBJECT : CLOSE_ARRAY);
  };
  const node = (depth: number): void => {
    const type = integer();
    if (type === NODE.null) out.write('null');
    else if (type === NODE.boolean) out.write(String(String(field('string').string()) === '1'));
    else if (type === NODE.integer) out.write(String(BigInt.asIntN(64, integer())));
    else if (type === NODE.double) out.write(formatNumber(field('double').bytes(8).readDoubleLE()));
    else if (type === NODE.string) string();
    else if (type === NODE.object || type === NODE.array) container(type === NODE.object, depth + 1);
    else corrupted();
  };
  node(0);
  field('end');
  return out.view;
}

function corrupted(): never {
  throw badRdb('it is not valid in the encoding of RedisJSON 1');
}
