/**
 * Finds the keys in a command that is given as words, so that a client's `keyPrefix` reaches all of them. node-redis
 * knows the keys only of commands that are called as methods. A test compares this table with the server's.
 */
import type { CommandParser, RedisArgument } from './redis-client.ts';

type Words = readonly RedisArgument[];
/** Returns the positions of the keys. Position 0 is the command's name. */
type KeyFinder = (words: Words) => readonly number[];

/** The positions from `from` up to but not including `to`. */
function span(from: number, to: number, step = 1): number[] {
  return Array.from({ length: Math.ceil((to - from) / step) }, (_, i) => from + i * step);
}

/** The keys that follow their count, which is at position `at`. */
function counted(words: Words, at: number, step = 1): number[] {
  return span(at + 1, Math.min(words.length, at + 1 + Number(words[at]) * step), step);
}

function nameAt(words: Words, at: number): string {
  return String(words[at]).toUpperCase();
}

/** The arguments of the named options, from position `from` on. */
function after(words: Words, from: number, names: readonly string[]): number[] {
  const positions: number[] = [];
  for (let at = from; at < words.length - 1; at++) if (names.includes(nameAt(words, at))) positions.push(++at);
  return positions;
}

/** The patterns of BY and GET name other keys too. `GET #` stands for the element itself. */
function ofSort(words: Words): number[] {
  const isElement = (at: number): boolean => nameAt(words, at - 1) === 'GET' && nameAt(words, at) === '#';
  return [1, ...after(words, 2, ['BY', 'GET', 'STORE']).filter((at) => !isElement(at))];
}

/** The first half of the arguments after STREAMS. A group or a consumer may be named "streams" too. */
function ofStreamRead(words: Words): number[] {
  let at = 1;
  while (at < words.length && nameAt(words, at) !== 'STREAMS') at += nameAt(words, at) === 'GROUP' ? 3 : 1;
  return span(at + 1, at + 1 + (words.length - at - 1) / 2);
}

/** The keys of a command that another one wraps, from position `from` on. */
function wrapped(words: Words, from: number): number[] {
  return keyPositions(words.slice(from)).map((at) => at + from);
}

function ofWith(words: Words): number[] {
  for (let at = 1; ;) {
    const name = nameAt(words, at);
    if (/^(?:STRICT|SLOPPY)$/.test(name)) at += 1;
    else if (/^(?:N|R|W|PR|PW|DW|TIMEOUT|DURABILITY|DATACENTERS|DECISIONS|REQUEST)$/.test(name)) at += 2;
    else return wrapped(words, at);
  }
}

/** Any other command has one key, which is its first argument. */
const FINDERS: ReadonlyMap<string, KeyFinder> = new Map(
  Object.entries<KeyFinder>({
    'SCAN KEYS FLUSHDB FLUSHALL PUBLISH SPUBLISH PING ECHO WAIT WAITAOF': () => [],
    'DEL UNLINK EXISTS TOUCH WATCH MGET PFCOUNT PFMERGE': (words) => span(1, words.length),
    'SINTER SUNION SDIFF SINTERSTORE SUNIONSTORE SDIFFSTORE': (words) => span(1, words.length),
    'RENAME RENAMENX COPY LCS SMOVE LMOVE BLMOVE RPOPLPUSH BRPOPLPUSH ZRANGESTORE GEOSEARCHSTORE': () => [1, 2],
    'BLPOP BRPOP BZPOPMIN BZPOPMAX JSON.MGET': (words) => span(1, words.length - 1),
    'MSET MSETNX': (words) => span(1, words.length, 2),
    MSETEX: (words) => counted(words, 1, 2),
    'JSON.MSET': (words) => span(1, words.length, 3),
    BITOP: (words) => span(2, words.length),
    'OBJECT MEMORY XINFO XGROUP JSON.DEBUG': () => [2],
    'SINTERCARD ZINTER ZUNION ZDIFF ZINTERCARD LMPOP ZMPOP': (words) => counted(words, 1),
    'BLMPOP BZMPOP EVAL EVALSHA EVAL_RO EVALSHA_RO FCALL FCALL_RO': (words) => counted(words, 2),
    'ZINTERSTORE ZUNIONSTORE ZDIFFSTORE': (words) => [1, ...counted(words, 2)],
    GEORADIUS: (words) => [1, ...after(words, 6, ['STORE', 'STOREDIST'])],
    GEORADIUSBYMEMBER: (words) => [1, ...after(words, 5, ['STORE', 'STOREDIST'])],
    'SORT SORT_RO': ofSort,
    'XREAD XREADGROUP': ofStreamRead,
    'KVD.LOCAL KVD.EXPLAIN': (words) => wrapped(words, 1),
    'KVD.WITH': ofWith,
  }).flatMap(([names, finder]) => names.split(' ').map((name) => [name, finder] as const)),
);

function keyPositions(words: Words): readonly number[] {
  return FINDERS.get(nameAt(words, 0))?.(words) ?? [1];
}

export function pushCommand(parser: CommandParser, words: Words): void {
  const keys = new Set(keyPositions(words));
  for (const [at, word] of words.entries()) {
    if (keys.has(at)) parser.pushKey(word);
    else parser.push(word);
  }
}
