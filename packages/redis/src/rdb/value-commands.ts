/** The Redis commands that build a value chunk by chunk, for one that is too large for a single write. */
import type { RdbElement, ValueType } from './rdb-format.ts';
import { formatDouble } from '../resp/encoder.ts';
import { nonZeroParts } from '../strings/parts.ts';
import { itemOfElement, textOfId } from './stream-elements.ts';

type Command = readonly (string | Buffer)[];

/** kvd runs a longer command in steps of this many arguments anyway. */
const CHUNK_ELEMENTS = 500;
const CHUNK_BYTES = 256 * 1024;
/** XSETID cannot create a stream, and a group can. */
const SCRATCH_GROUP = 'kvd:loading';

export function* chunksOf(elements: Iterable<RdbElement>): Generator<RdbElement[]> {
  let chunk: RdbElement[] = [];
  let sizeBytes = 0;
  for (const element of elements) {
    if (chunk.length === CHUNK_ELEMENTS || sizeBytes >= CHUNK_BYTES) {
      yield chunk;
      [chunk, sizeBytes] = [[], 0];
    }
    chunk.push(element);
    sizeBytes += element.name.length + element.value.length;
  }
  if (chunk.length > 0) yield chunk;
}

/** The commands that build a string in a missing key, if it is too large for SET. The first gives it its length. */
export function* stringCommands(key: Buffer, value: Buffer, partBytes: number): Generator<Command> {
  yield ['SETRANGE', key, `${value.length - 1}`, value.subarray(-1)];
  for (const [offset, part] of nonZeroParts(value, partBytes)) yield ['SETRANGE', key, `${offset}`, part];
}

/** The commands that append a chunk to a key, or set its only value. */
export function commandsToAdd(key: Buffer, type: ValueType, chunk: readonly RdbElement[]): Command[] {
  switch (type) {
    case 'string':
      return chunk.map(({ value }) => ['SET', key, value]);
    case 'json':
      return chunk.map(({ value }) => ['JSON.SET', key, '$', value]);
    case 'list':
      return [['RPUSH', key, ...chunk.map(({ value }) => value)]];
    case 'set':
      return [['SADD', key, ...chunk.map(({ name }) => name)]];
    case 'zset':
      return [['ZADD', key, ...chunk.flatMap(({ name, score = 0 }) => [formatDouble(score), name])]];
    case 'stream':
      return chunk.flatMap((element) => commandsOfStream(key, element));
    case 'hash':
      return [['HSET', key, ...chunk.flatMap(({ name, value }) => [name, value])], ...fieldExpiries(key, chunk)];
  }
}

function fieldExpiries(key: Buffer, chunk: readonly RdbElement[]): Command[] {
  return chunk.flatMap(({ name, expiresAtMs }) =>
    expiresAtMs === undefined ? [] : [['HPEXPIREAT', key, String(expiresAtMs), 'FIELDS', '1', name]],
  );
}

/** The commands that append one element. They work on Redis 7 too. */
function commandsOfStream(key: Buffer, element: RdbElement): Command[] {
  const item = itemOfElement(element);
  switch (item.kind) {
    case 'group':
      return [
        ['XGROUP', 'CREATE', key, item.group, textOfId(item.lastId), 'MKSTREAM', 'ENTRIESREAD', `${item.entriesRead}`],
      ];
    case 'consumer':
      return [['XGROUP', 'CREATECONSUMER', key, item.group, item.consumer]];
    case 'pending': {
      // XCLAIM needs the entry, which may have been deleted. The stream is still empty, so a placeholder can stand in.
      const id = textOfId(item.id);
      const state = ['TIME', `${item.deliveredAtMs}`, 'RETRYCOUNT', `${item.deliveries}`, 'FORCE', 'JUSTID'];
      return [
        ['XADD', key, id, '', ''],
        ['XCLAIM', key, item.group, item.consumer, '0', id, ...state],
        ['XTRIM', key, 'MAXLEN', '0'],
        ['XSETID', key, '0-0'],
      ];
    }
    case 'entry':
      return [['XADD', key, textOfId(item.id), ...item.fields]];
    case 'counters': {
      const deleted = item.maxDeletedId > item.lastId ? [] : ['MAXDELETEDID', textOfId(item.maxDeletedId)];
      return [
        ['XGROUP', 'CREATE', key, SCRATCH_GROUP, '$', 'MKSTREAM'],
        ['XGROUP', 'DESTROY', key, SCRATCH_GROUP],
        ['XSETID', key, textOfId(item.lastId), 'ENTRIESADDED', `${item.added}`, ...deleted],
      ];
    }
  }
}
