/** What applications send all day: many small keys of every type, with deadlines, in short pipelines and scripts. */
import { createHash } from 'node:crypto';

export type Words = readonly (string | number)[];

export interface EverydayRequest {
  /** Stores the data of key number `i`. */
  readonly load?: (i: number) => readonly Words[];
  /** One pipeline. Each call of `draw` gives the number of a key. */
  readonly send: (draw: () => number) => readonly Words[];
  /** Matches all its replies together. */
  readonly reply: RegExp;
}

const LIMITER = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 600) end return n";
const LIMITER_SHA = createHash('sha1').update(LIMITER).digest('hex');

let texts = 0;

/** Each differs from the last, because a store may skip a write that changes nothing. */
function text(length: number): string {
  return `${texts++}`.padEnd(length, 'v');
}

function times<Item>(count: number, make: (i: number) => Item): Item[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

function ofOneKey(commands: (i: number) => readonly Words[]): EverydayRequest['send'] {
  return (draw) => commands(draw());
}

const session = (i: number): Words[] => [['SET', `session:${i}`, text(300), 'EX', 3600]];
const user = (i: number): Words[] => [['HSET', `user:${i}`, ...times(10, (n) => [`field${n}`, text(20)]).flat()]];
const tags = (i: number): Words[] => [['SADD', `tags:${i}`, ...times(10, (n) => `tag${n}`)]];
const feed = (i: number, count = 20): Words[] => [
  ['LPUSH', `feed:${i}`, ...times(count, () => text(60))],
  ['LTRIM', `feed:${i}`, 0, 19],
];
const board = (i: number): Words[] => [
  ['ZADD', 'board', ...times(10, (n) => [(7919 * i + n) % 1000, `player${i}:${n}`]).flat()],
];

export const EVERYDAY = {
  'GET with TTL': { load: session, send: (draw) => [['GET', `session:${draw()}`]], reply: /^\$300\r\n/ },
  'MGET of 10': {
    load: session,
    send: (draw) => [['MGET', ...times(10, () => `session:${draw()}`)]],
    reply: /^\*10\r\n(\$300\s+\w+\s+){10}$/,
  },
  'SET EX': { load: session, send: ofOneKey(session), reply: /^\+OK/ },
  'GET + EXPIRE': {
    load: session,
    send: ofOneKey((i) => [
      ['GET', `session:${i}`],
      ['EXPIRE', `session:${i}`, 3600],
    ]),
    reply: /^\$300\s+\w+\s+:1/,
  },
  'HGETALL of 10': { load: user, send: (draw) => [['HGETALL', `user:${draw()}`]], reply: /^\*2[02]\r\n/ },
  '20 HGETALLs': {
    load: user,
    send: (draw) => times(20, () => ['HGETALL', `user:${draw()}`]),
    reply: /^(\*2[02]\r\n[^*-]+){20}$/,
  },
  'HSET of 10': { load: user, send: ofOneKey(user), reply: /^:0/ },
  HINCRBY: { load: user, send: (draw) => [['HINCRBY', `user:${draw()}`, 'visits', 1]], reply: /^:[1-9]/ },
  'SMEMBERS of 10': { load: tags, send: (draw) => [['SMEMBERS', `tags:${draw()}`]], reply: /^\*10\r\n/ },
  'LRANGE of 20': { load: feed, send: (draw) => [['LRANGE', `feed:${draw()}`, 0, 19]], reply: /^\*20\r\n/ },
  'LPUSH + LTRIM': { load: feed, send: (draw) => feed(draw(), 1), reply: /^:21\r\n\+OK/ },
  ZINCRBY: { load: board, send: (draw) => [['ZINCRBY', 'board', 5, `player${draw()}:0`]], reply: /^\$\d/ },
  'top 10': { load: board, send: () => [['ZREVRANGE', 'board', 0, 9, 'WITHSCORES']], reply: /^\*20\r\n/ },
  'MULTI of 2': {
    send: ofOneKey((i) => [['MULTI'], ['INCR', `hits:${i}`], ['EXPIRE', `hits:${i}`, 600], ['EXEC']]),
    reply: /\*2\r\n:\d+\r\n:1\r\n$/,
  },
  'limiter script': {
    load: () => [['SCRIPT', 'LOAD', LIMITER]],
    send: (draw) => [['EVALSHA', LIMITER_SHA, 1, `limit:${draw()}`]],
    reply: /^:[1-9]/,
  },
  'SET NX + DEL': {
    send: ofOneKey((i) => [
      ['SET', `lock:${i}`, text(16), 'NX', 'PX', 30_000],
      ['DEL', `lock:${i}`],
    ]),
    reply: /^\+OK\r\n:1/,
  },
  XADD: {
    send: (draw) => [['XADD', `events:${draw()}`, 'MAXLEN', 1000, '*', 'body', text(100)]],
    reply: /^\$\d+\r\n\d+-/,
  },
} as const satisfies Record<string, EverydayRequest>;
