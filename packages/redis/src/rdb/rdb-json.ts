/**
 * JSON documents, which Redis stores as values of the module type ReJSON-RL.
 *
 *   value:  id, as a length: the name in 54 bits, the encoding in 10 | opcode 5 | string | … | opcode 0
 *
 * In the encodings 2 and 3 the string is JSON text, and in 4, from Redis 8.8 on, it is CBOR. kvd writes 3, which all load.
 */
import type { Buffer } from 'node:buffer';
import { Refused } from '../errors.ts';
import { Meter } from '../json/limits.ts';
import { parseJson } from '../json/parser.ts';
import { jsonOfCbor } from './cbor.ts';
import type { RdbBuilder } from './rdb-builder.ts';
import type { RdbCursor } from './rdb-cursor.ts';
import { badRdb, MODULE_OPCODE } from './rdb-format.ts';

const ID_WITHOUT_ENCODING = 0x45e2_5238_df91_2c00n;
const ENCODING = { textWithIndex: 2n, text: 3n, cbor: 4n } as const;

/** Whether the module's value at the cursor is a document in a known encoding. It does not move the cursor. */
export function isDocumentAt(cursor: RdbCursor): boolean {
  const encoding = cursor.fork().bigLength() - ID_WITHOUT_ENCODING;
  return encoding >= ENCODING.textWithIndex && encoding <= ENCODING.cbor;
}

/** Returns canonical text. Throws FormatError NODE_BAD_RDB, or StringTooLarge. */
export function readDocument(cursor: RdbCursor): Buffer {
  const isCbor = cursor.bigLength() - ID_WITHOUT_ENCODING === ENCODING.cbor;
  if (cursor.length() !== MODULE_OPCODE.string) throw badRdb('a JSON document has no contents');
  try {
    return canonicalJson(isCbor ? jsonOfCbor(cursor.string(), cursor.stringBytesMax) : cursor.string());
  } catch (error) {
    throw error instanceof Refused ? badRdb(`a JSON document is invalid: ${error.message}`) : error;
  }
}

/** Throws Refused. */
export function canonicalJson(text: Buffer): Buffer {
  return parseJson(text, new Meter()).text;
}

export function writeDocument(out: RdbBuilder, text: Buffer): void {
  out
    .length(ID_WITHOUT_ENCODING + ENCODING.text)
    .length(MODULE_OPCODE.string)
    .string(text)
    .length(MODULE_OPCODE.end);
}
