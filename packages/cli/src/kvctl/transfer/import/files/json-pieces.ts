/** Reads the lines of `kvctl export --format ndjson` (docs/manual/migrating.md "Exporting"). */
import { constants, isUtf8 } from 'node:buffer';
import { libraryOfCode } from '@kvd/node/internal';
import { elementOfItem, type StreamItem, UNKNOWN_COUNT, type ValueType } from '@kvd/node/rdb';
import { DELETED_SIBLING, type Element, type Sibling } from '../../key-data.ts';
import {
  documentElement,
  countOf,
  EMPTY,
  type ExportCursor,
  invalid,
  naturalOf,
  type Piece,
  scoreOf,
  streamIdOf,
} from './pieces.ts';

type Json = Readonly<Record<string, unknown>>;

const ELEMENTS: Readonly<Record<ValueType, (json: Json) => Element>> = {
  string: (json) => ({ name: EMPTY, value: bytesIn(json, 'value') }),
  json: (json) => documentElement(bytesIn(json, 'value')),
  list: (json) => ({ name: EMPTY, value: bytesIn(json, 'value') }),
  set: (json) => ({ name: bytesIn(json, 'member'), value: EMPTY }),
  zset: (json) => ({ name: bytesIn(json, 'member'), value: EMPTY, score: scoreOf(json['score']) }),
  hash: (json) => ({ name: bytesIn(json, 'field'), value: bytesIn(json, 'value'), ...expiryIn(json) }),
  stream: (json) => elementOfItem(itemOf(json)),
};

export function readJsonPiece(cursor: ExportCursor): Piece | undefined {
  const line = cursor.line(constants.MAX_STRING_LENGTH);
  if (!isUtf8(line)) throw new SyntaxError('a line is not UTF-8');
  const text = line.toString().trim();
  if (text === '') return undefined;
  const json: Json = Object(JSON.parse(text));
  if (json['first'] === true) cursor.noteMark('start');
  if (json['last'] === true) cursor.noteMark('end');
  const type = (Object.keys(ELEMENTS) as ValueType[]).find((each) => each === json['type']) ?? invalid('"type"');
  return {
    database: naturalOf(json['database'], '"database"'),
    key: bytesIn(json, 'key'),
    isFirst: json['continued'] !== true,
    type,
    ...('siblings' in json
      ? { elements: [], siblings: listIn(json, 'siblings').map(siblingOf) }
      : { elements: (type === 'string' || type === 'json' ? [json] : listIn(json, 'elements')).map(ELEMENTS[type]) }),
    ...expiryIn(json),
    ...('libraries' in json && {
      libraries: listIn(json, 'libraries').map((each) => libraryOfCode(bytesIn(each, 'code'))),
    }),
  };
}

function siblingOf(json: Json): Sibling {
  return json['deleted'] === true ? DELETED_SIBLING : { value: bytesIn(json, 'value'), ...expiryIn(json) };
}

function itemOf(json: Json): StreamItem {
  const { kind } = json;
  const id = (name: string): bigint => streamIdOf(json[name]);
  const owner = () => ({ group: bytesIn(json, 'group'), consumer: bytesIn(json, 'consumer') });
  switch (kind) {
    case 'group': {
      const entriesRead = countOf(json['entriesRead'] ?? UNKNOWN_COUNT);
      return { kind, group: bytesIn(json, 'group'), lastId: id('lastId'), entriesRead };
    }
    case 'consumer':
      return { kind, ...owner(), seenAtMs: Date.now() };
    case 'pending': {
      const deliveredAtMs = naturalOf(json['deliveredAtMs'], '"deliveredAtMs"');
      return { kind, ...owner(), id: id('id'), deliveredAtMs, deliveries: countOf(json['deliveries']) };
    }
    case 'entry': {
      const fields = listIn(json, 'fields').flatMap((each) => [bytesIn(each, 'field'), bytesIn(each, 'value')]);
      return { kind, id: id('id'), fields };
    }
    case 'counters':
      return { kind, lastId: id('lastId'), added: countOf(json['entriesAdded']), maxDeletedId: id('maxDeletedId') };
    default:
      return invalid('"kind"');
  }
}

function bytesIn(json: Json, name: string): Buffer {
  const [text, base64] = [json[name], json[`${name}Base64`]];
  if (typeof text === 'string') return Buffer.from(text);
  return typeof base64 === 'string' && !/[^A-Za-z\d+/=]/.test(base64)
    ? Buffer.from(base64, 'base64')
    : invalid(`"${name}"`);
}

function listIn(json: Json, name: string): readonly Json[] {
  const list = json[name];
  return Array.isArray(list) ? list.map(Object) : invalid(`"${name}"`);
}

function expiryIn({ expiresAtMs }: Json): { readonly expiresAtMs?: number } {
  return expiresAtMs === undefined ? {} : { expiresAtMs: naturalOf(expiresAtMs, '"expiresAtMs"') };
}
