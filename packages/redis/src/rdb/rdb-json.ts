/**
 * JSON documents, which Redis stores as values of the module type ReJSON-RL.
 *
 *   value:  id, as a length: the name in 54 bits, the encoding in 10 | opcode 5 | string | … | opcode 0
 *
 * In the encodings 2 and 3 the string is JSON text, and in 4, from Redis 8.8 on, it is CBOR. The encoding 0 has a tree in
 * place of the string (json-tree.ts). kvd writes 3, which all servers load, or 4, which keeps every bit of a double.
 */
import type { Buffer } from 'node:buffer';
import { FormatError, Refused } from '../errors.ts';
import { Meter, UnlimitedMeter } from '../json/limits.ts';
import { isHardToParse, isRounded } from '../json/numbers.ts';
import { parseJson } from '../json/parser.ts';
import { NOTHING } from '../resp/value.ts';
import { cborOfJson, jsonOfCbor } from './cbor.ts';
import { jsonOfTree } from './json-tree.ts';
import type { RdbBuilder } from './writing/rdb-builder.ts';
import type { RdbCursor } from './rdb-cursor.ts';
import { BadDocument, badRdb, MODULE_OPCODE, type RdbElement } from './rdb-format.ts';

const ID_WITHOUT_ENCODING = 0x45e2_5238_df91_2c00n;
const ENCODING = { tree: 0n, textWithIndex: 2n, text: 3n, cbor: 4n } as const;

export interface DocumentElement extends RdbElement {
  /** The first number of the source whose digits `value` does not keep. */
  readonly roundedNumber?: string;
}

/** Whether the module's value at the cursor is a document in a known encoding. It does not move the cursor. */
export function isDocumentAt(cursor: RdbCursor): boolean {
  return Object.values<bigint>(ENCODING).includes(cursor.fork().bigLength() - ID_WITHOUT_ENCODING);
}

/** Throws BadDocument or StringTooLarge. */
export function readDocument(cursor: RdbCursor): DocumentElement {
  return orBadDocument(() => elementOfDocument(readText(cursor)));
}

function readText(cursor: RdbCursor): Buffer {
  const encoding = cursor.bigLength() - ID_WITHOUT_ENCODING;
  if (encoding === ENCODING.tree) return jsonOfTree(cursor);
  if (cursor.length() !== MODULE_OPCODE.string) throw badRdb('it has no contents');
  return encoding === ENCODING.cbor ? jsonOfCbor(cursor.string(), cursor.stringBytesMax) : cursor.string();
}

/** The canonical form of another server's text. Throws BadDocument. */
export function elementOfDocument(text: Buffer): DocumentElement {
  let roundedNumber: string | undefined;
  const onConverted = (number: string): void => {
    if (roundedNumber === undefined && isRounded(number)) roundedNumber = number;
  };
  const value = orBadDocument(() => parseJson(text, new Meter(), onConverted).text);
  return roundedNumber === undefined ? { name: NOTHING, value } : { name: NOTHING, value, roundedNumber };
}

function orBadDocument<Result>(decode: () => Result): Result {
  try {
    return decode();
  } catch (error) {
    if (!(error instanceof Refused || error instanceof FormatError)) throw error;
    throw new BadDocument(error.message.replace(/^ERR (?:kvd: )?/, ''));
  }
}

/** Throws Refused. */
export function canonicalJson(text: Buffer): Buffer {
  return parseJson(text, new Meter()).text;
}

/** Whether Redis may change the last digit of a double when it loads this canonical text. */
export function mayChangeAsText(text: Buffer): boolean {
  let mayChange = false;
  parseJson(text, new UnlimitedMeter(), (number) => void (mayChange ||= isHardToParse(number)));
  return mayChange;
}

export function writeDocument(out: RdbBuilder, text: Buffer, encoding: 'text' | 'cbor'): void {
  out
    .length(ID_WITHOUT_ENCODING + ENCODING[encoding])
    .length(MODULE_OPCODE.string)
    .string(encoding === 'cbor' ? cborOfJson(text) : text)
    .length(MODULE_OPCODE.end);
}
