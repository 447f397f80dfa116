/** Turns the commands of `kvctl export` back into elements: the inverse of `commandsToAdd`. No command is run. */
import { libraryOfCode } from '@kvd/node/internal';
import { elementOfItem, type RdbLibrary, type StreamItem } from '@kvd/node/rdb';
import { shown } from '../../../../byte-text.ts';
import { type Element, type Sibling, STRING_BYTES_MAX } from '../../key-data.ts';
import {
  documentElement,
  countOf,
  EMPTY,
  type ExportCursor,
  invalid,
  naturalOf,
  type Piece,
  RESP_MARKS,
  scoreOf,
  streamIdOf,
} from './pieces.ts';

/** A command without its name. */
type Arguments = readonly [Buffer, ...Buffer[]];
type Contents = Omit<Piece, 'database' | 'key'>;

const HEADER_BYTES_MAX = 32;
/** The commands of an export, with the least and the most arguments. */
const ARITIES: ReadonlyMap<string, readonly [number, number]> = new Map([
  ['ECHO', [1, 1]],
  ['SELECT', [1, 1]],
  ['FUNCTION', [3, 3]],
  ['DEL', [1, 1]],
  ['PEXPIREAT', [2, 2]],
  ['SET', [2, 2]],
  ['JSON.SET', [3, 3]],
  ['KVD.LOAD', [5, Infinity]],
  ['SETRANGE', [3, 3]],
  ['RPUSH', [2, Infinity]],
  ['SADD', [2, Infinity]],
  ['ZADD', [3, Infinity]],
  ['HSET', [3, Infinity]],
  ['HPEXPIREAT', [5, 5]],
  ['XADD', [4, Infinity]],
  ['XGROUP', [3, 7]],
  ['XCLAIM', [11, 11]],
  ['XTRIM', [3, 3]],
  ['XSETID', [2, 6]],
]);

export function readRespPiece(cursor: ExportCursor): Piece | RdbLibrary | undefined {
  const [name, args] = readCommand(cursor);
  if (name === 'FUNCTION' && String(args[0]) === 'LOAD') return libraryOfCode(args[2] as Buffer);
  if (name === 'ECHO') {
    cursor.noteMark((['start', 'end'] as const).find((mark) => RESP_MARKS[mark] === String(args[0])) ?? foreign(name));
    return undefined;
  }
  if (name === 'SELECT') {
    cursor.database = naturalOf(args[0], 'a database');
    return undefined;
  }
  const key = args[name === 'XGROUP' || name === 'KVD.LOAD' ? 1 : 0] as Buffer;
  return { database: cursor.database, key, ...contentsOf(cursor, name, args) };
}

function contentsOf(cursor: ExportCursor, name: string, args: Arguments): Contents {
  const rest = args.slice(1);
  switch (name) {
    case 'DEL':
      return { isFirst: true, elements: [] };
    case 'PEXPIREAT':
      return { elements: [], expiresAtMs: naturalOf(rest[0], 'an expiry time') };
    case 'SET':
      return { isFirst: true, type: 'string', elements: rest.map(unnamed) };
    case 'SETRANGE':
      return { type: 'string', offset: naturalOf(rest[0], 'an offset'), elements: rest.slice(1).map(unnamed) };
    case 'KVD.LOAD':
      return `${args[0]} ${args[2]}` === 'SIBLINGS REPLACE'
        ? { type: 'string', elements: [], siblings: pairsOf(args.slice(3)).map(siblingOf) }
        : foreign(name);
    case 'JSON.SET':
      return String(rest[0]) === '$'
        ? { isFirst: true, type: 'json', elements: [documentElement(rest[1] as Buffer)] }
        : foreign(name);
    case 'RPUSH':
      return { type: 'list', elements: rest.map(unnamed) };
    case 'SADD':
      return { type: 'set', elements: rest.map((name) => ({ name, value: EMPTY })) };
    case 'ZADD':
      return {
        type: 'zset',
        elements: pairsOf(rest).map(([score, name]) => ({ name, value: EMPTY, score: scoreOf(score) })),
      };
    case 'HSET':
      return { type: 'hash', elements: readFields(cursor, args) };
    case 'XADD':
      return { type: 'stream', elements: [elementOfItem(readEntry(cursor, args))] };
    case 'XGROUP':
      return { type: 'stream', elements: [elementOfItem(readGroupItem(cursor, args))] };
    default:
      return foreign(name);
  }
}

function siblingOf([deadline, value]: readonly [Buffer, Buffer]): Sibling {
  const expiresAtMs = naturalOf(deadline, 'an expiry time');
  return expiresAtMs === 0 ? { value } : { value, expiresAtMs };
}

function readFields(cursor: ExportCursor, [key, ...rest]: Arguments): readonly Element[] {
  const fields = new Map<string, Element>(
    pairsOf(rest).map(([name, value]) => [name.toString('latin1'), { name, value }]),
  );
  while (isNext(cursor, 'HPEXPIREAT')) {
    const [ofKey, time, , , name = EMPTY] = readNamed(cursor, 'HPEXPIREAT');
    const field = (ofKey.equals(key) && fields.get(name.toString('latin1'))) || foreign('HPEXPIREAT');
    fields.set(name.toString('latin1'), { ...field, expiresAtMs: naturalOf(time, 'an expiry time') });
  }
  return [...fields.values()];
}

/** An entry that is claimed and trimmed at once is the placeholder of a pending entry. */
function readEntry(cursor: ExportCursor, [, text, ...fields]: Arguments): StreamItem {
  const id = streamIdOf(text);
  if (!isNext(cursor, 'XCLAIM')) return { kind: 'entry', id, fields: pairsOf(fields).flat() };
  const [, group = EMPTY, consumer = EMPTY, , , , time, , count] = readNamed(cursor, 'XCLAIM');
  readNamed(cursor, 'XTRIM');
  readNamed(cursor, 'XSETID');
  return { kind: 'pending', group, id, consumer, deliveredAtMs: naturalOf(time, 'a time'), deliveries: countOf(count) };
}

/** A group at `$` only creates the stream for its counters, and is destroyed at once. */
function readGroupItem(cursor: ExportCursor, [action, , group = EMPTY, detail, , , read]: Arguments): StreamItem {
  if (String(action) === 'CREATECONSUMER' && detail !== undefined)
    return { kind: 'consumer', group, consumer: detail, seenAtMs: Date.now() };
  if (String(action) !== 'CREATE') return foreign('XGROUP');
  if (String(detail) !== '$') return { kind: 'group', group, lastId: streamIdOf(detail), entriesRead: countOf(read) };
  readNamed(cursor, 'XGROUP');
  const [, lastId, , added, , deleted = '0-0'] = readNamed(cursor, 'XSETID');
  return { kind: 'counters', lastId: streamIdOf(lastId), added: countOf(added), maxDeletedId: streamIdOf(deleted) };
}

function readCommand(cursor: ExportCursor): readonly [name: string, args: Arguments] {
  const count = readLength(cursor, '*') - 1;
  const name = shown(readString(cursor).subarray(0, HEADER_BYTES_MAX));
  const [least, most] = ARITIES.get(name) ?? foreign(name);
  if (count < least || count > most) foreign(name);
  const args: [Buffer, ...Buffer[]] = [readString(cursor)];
  while (args.length < count) args.push(readString(cursor));
  return [name, args];
}

function readNamed(cursor: ExportCursor, expected: string): Arguments {
  const [name, args] = readCommand(cursor);
  return name === expected ? args : foreign(name);
}

function isNext(cursor: ExportCursor, name: string): boolean {
  return cursor.peek(HEADER_BYTES_MAX).toString('latin1').split('\r\n')[2] === name;
}

function readString(cursor: ExportCursor): Buffer {
  const length = readLength(cursor, '$');
  const bytes = cursor.take(length + 2);
  return bytes.toString('latin1', length) === '\r\n' ? bytes.subarray(0, length) : invalid('the end of a string');
}

function readLength(cursor: ExportCursor, prefix: string): number {
  const [, found, digits] = /^(.)(\d+)\r\n$/.exec(cursor.line(HEADER_BYTES_MAX).toString('latin1')) ?? [];
  return found === prefix && Number(digits) <= STRING_BYTES_MAX ? Number(digits) : invalid('a length');
}

function pairsOf(items: readonly Buffer[]): readonly (readonly [Buffer, Buffer])[] {
  return items.flatMap((item, i) => (i % 2 === 0 ? [[item, items[i + 1] ?? invalid('a value')] as const] : []));
}

function unnamed(value: Buffer): Element {
  return { name: EMPTY, value };
}

function foreign(name: string): never {
  throw new SyntaxError(`an export has no such ${name} command ("redis-cli --pipe" runs any commands)`);
}
