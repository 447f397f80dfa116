/**
 * Random commands for the serial replay. Every command that a consistent database runs on keys has a template, which
 * commands.test.ts enforces.
 *
 * In a template, `a|b` is a choice, and a word in angle brackets is drawn: see PLACEHOLDERS. `<key>` is a key of the
 * template's family, and now and then one of another type.
 */
import { createHash } from 'node:crypto';
import type { RandomStream } from '../world/random.ts';

export type Command = readonly (string | Buffer)[];

const lines = (text: string): string[] => text.split(/[;\n]/).map((line) => line.trim());

export const ANY_TYPE =
  lines(`DEL|UNLINK|EXISTS|TOUCH <key> <key>; RENAME|RENAMENX|COPY <key> <key>; COPY <key> <key> REPLACE
  TYPE|DUMP|PERSIST|TTL|PTTL|EXPIRETIME|PEXPIRETIME <key>; OBJECT ENCODING|FREQ|IDLETIME|REFCOUNT <key>
  PEXPIRE <key> <ms> NX|XX|GT|LT; PEXPIREAT <key> <at-ms>; EXPIRE <key> <s>; EXPIREAT <key> <at-s>; MEMORY USAGE <key>
  RESTORE <key> <ms> <payload> REPLACE; DBSIZE; KEYS <glob>`);

/** The first template of `plain` creates a key. */
export const FAMILIES = {
  string: {
    plain:
      lines(`SET <key> <n> PX <ms>; SET <key> <n> NX|XX|GET|KEEPTTL; SET <key> <n> IFEQ|IFNE <n>; MGET <key> <key> <key>
      GET|GETDEL|INCR|DECR|STRLEN|BITCOUNT <key>; MSET|MSETNX <key> <n> <key> <n>; PSETEX <key> <ms> <n>
      APPEND|GETSET|SETNX|INCRBY|DECRBY|INCRBYFLOAT|DELIFEQ|GETBIT <key> <n>; SETEX <key> <s> <n>; GETEX <key> PX <ms>
      GETEX <key> PXAT <at-ms>; GETEX <key> PERSIST; SET <key> <n> PXAT <at-ms>; SET <key> <n>
      GETRANGE|SUBSTR <key> <n> <n>; SETRANGE <key> 0|3|3|200000 <n>; SETBIT <key> <n> 0|1; BITPOS <key> 0|1
      DIGEST|DELEX <key>; DELEX <key> IFEQ|IFNE <n>; MSETEX 2 <key> <n> <key> <n> NX|XX PX <ms>
      BITOP AND|OR|XOR|DIFF|DIFF1|ANDOR|ONE <key> <key> <key>; BITFIELD <key> INCRBY u8 <n> <n>; BITFIELD_RO <key> GET u8 <n>`),
  },
  text: { plain: lines('APPEND <short> <name>; LCS <short> <short>') },
  sketch: { plain: lines('PFADD <key> <name> <name>; PFCOUNT|PFMERGE <key> <key>; PFCOUNT|KVD.REGISTERS <key>') },
  hash: {
    plain: lines(`HSETEX <key> PX <ms> FIELDS 1 <name> <n>; HSET|HMSET <key> <pairs>; HGETALL|HKEYS|HVALS|HLEN <key>
      HSET|HSETNX|HINCRBY|HINCRBYFLOAT <key> <name> <n>; HGET|HEXISTS|HSTRLEN <key> <name>; HDEL|HMGET <key> <name> <name>
      HPEXPIRE <key> <ms> FIELDS 2 <name> <name>; HPEXPIREAT <key> <at-ms> FIELDS 1 <name>; HRANDFIELD <key> 2|-2
      HEXPIRE <key> <s> FIELDS 1 <name>; HEXPIREAT <key> <at-s> FIELDS 1 <name>; HGETEX <key> PX <ms> FIELDS 1 <name>
      HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME|HPERSIST|HGETDEL <key> FIELDS 1 <name>; HSCAN <key> 0 COUNT 5000`),
  },
  list: {
    plain: lines(`LPUSH|RPUSH <key> <name>; RPUSH <key> <pairs>; LPUSHX|RPUSHX|LPOS <key> <name>; LPOP|RPOP|LLEN <key>
      LRANGE|LTRIM <key> <n> <n>; LINDEX <key> <n>; LSET|LREM <key> <n> <name>; LINSERT <key> BEFORE|AFTER <name> <name>
      LMOVE <key> <key> LEFT|RIGHT LEFT; RPOPLPUSH <key> <key>; LMPOP 2 <key> <key> LEFT COUNT 2
      SORT <key> ALPHA STORE <key>; SORT_RO <key> ALPHA LIMIT 0 4 GET # GET <lookup>`),
    blocking: lines(`BLPOP|BRPOP <key> <key> <key> 0.2; BLPOP|BRPOP <key> <key> 0.2; BLMPOP 0.2 2 <key> <key> LEFT
      BLMOVE <key> <key> LEFT RIGHT 0.1; BRPOPLPUSH <key> <key> 0.1`),
  },
  set: {
    plain: lines(`SADD <key> <name> <name>; SADD <key> <pairs>; SREM|SISMEMBER|SMISMEMBER <key> <name>
      SCARD|SMEMBERS|SPOP <key>; SPOP|SRANDMEMBER <key> <n>; SMOVE <key> <key> <name>; SSCAN <key> 0 COUNT 5000
      SUNION|SINTER|SDIFF|SUNIONSTORE|SINTERSTORE|SDIFFSTORE <key> <key> <key>; SINTERCARD 2 <key> <key>`),
  },
  zset: {
    plain: lines(`ZADD|ZINCRBY <key> <n> <name>; ZADD <key> <pairs>; ZREM|ZSCORE|ZMSCORE|ZRANK|ZREVRANK <key> <name>
      ZCARD|ZPOPMIN|ZPOPMAX|ZRANDMEMBER <key>; ZRANGE|ZREVRANGE|ZRANGEBYSCORE|ZREVRANGEBYSCORE <key> <n> <n> WITHSCORES
      ZCOUNT|ZREMRANGEBYRANK|ZREMRANGEBYSCORE <key> <n> <n>; ZRANGEBYLEX|ZLEXCOUNT|ZREMRANGEBYLEX <key> - +
      ZREVRANGEBYLEX <key> + -; ZUNION|ZINTER|ZDIFF|ZINTERCARD 2 <key> <key>; ZMPOP 2 <key> <key> MIN|MAX
      ZUNIONSTORE|ZINTERSTORE <key> 2 <key> <key> AGGREGATE <how>; ZDIFFSTORE <key> 2 <key> <key>
      ZRANGESTORE <key> <key> <n> -1; ZSCAN <key> 0 COUNT 5000`),
    blocking: lines('BZPOPMIN|BZPOPMAX <key> <key> <key> 0.2; BZMPOP 0.2 2 <key> <key> MIN'),
  },
  json: {
    plain: lines(`JSON.SET <key> $ <document>; JSON.MSET <key> $ <document> <key> $.n <n>; JSON.MGET <key> <key> <path>
      JSON.GET|JSON.TYPE|JSON.STRLEN|JSON.ARRLEN|JSON.OBJLEN|JSON.OBJKEYS|JSON.RESP <key> <path>; JSON.DEBUG MEMORY <key>
      JSON.DEL|JSON.FORGET|JSON.CLEAR|JSON.TOGGLE|JSON.ARRPOP <key> <path>; JSON.STRAPPEND <key> <path> "x"
      JSON.NUMINCRBY|JSON.NUMMULTBY|JSON.NUMPOWBY|JSON.ARRAPPEND|JSON.ARRINDEX <key> <path> <n>
      JSON.ARRINSERT|JSON.ARRTRIM <key> <path> <n> <n>; JSON.SET|JSON.MERGE <key> <path> {"n":null}|[]`),
  },
  geo: {
    plain: lines(`GEOADD <key> <n> <n> <name>; GEODIST|GEOHASH|GEOPOS <key> <name> <name>
      GEORADIUS_RO <key> <n> <n> 300 km; GEORADIUS <key> <n> <n> 300 km STORE <key>
      GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO <key> <name> 300 km; GEOSEARCH <key> FROMLONLAT <n> <n> BYRADIUS 300 km
      GEOSEARCHSTORE <key> <key> FROMLONLAT <n> <n> BYBOX 500 500 km`),
  },
  stream: {
    plain: lines(`XADD <key> * <name> <n>; XADD <key> <id> <name> <n>; XGROUP CREATE <key> g 0 MKSTREAM; XLEN <key>
      XRANGE <key> - +; XREVRANGE <key> + -; XDEL|XSETID <key> <id>; XTRIM <key> MAXLEN <n>; XACK <key> g <id>
      XREAD STREAMS <key> <key> 0 +; XREADGROUP GROUP g <name> STREAMS <key> <key> > >|0; XPENDING <key> g - + 9
      XCLAIM|XAUTOCLAIM <key> g <name> <idle> <id>; XGROUP CREATECONSUMER|DELCONSUMER <key> g <name>
      XDELEX <key> KEEPREF|DELREF|ACKED IDS 1 <id>; XACKDEL <key> g DELREF|ACKED IDS 1 <id>; XTRIM <key> MAXLEN <n> DELREF|ACKED
      XGROUP SETID <key> g 0; XGROUP DESTROY <key> g; XINFO STREAM|GROUPS <key>; XINFO CONSUMERS <key> g`),
    blocking: lines('XREAD BLOCK 200 STREAMS <key> <key> $ $; XREADGROUP GROUP g c BLOCK 200 STREAMS <key> <key> > >'),
  },
};
export type Family = keyof typeof FAMILIES;

/** Makes a stream with small IDs, in which a group has read all entries and acknowledged most of them. */
const FILL_STREAM = `redis.call('DEL', KEYS[1]) redis.call('XGROUP', 'CREATE', KEYS[1], 'g', 0, 'MKSTREAM')
for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], i .. '-1', 'f', string.rep('v', 40)) end
redis.call('XREADGROUP', 'GROUP', 'g', 'm0', 'STREAMS', KEYS[1], '>')
for i = 1, ARGV[1] do if i % 50 ~= 1 then redis.call('XACK', KEYS[1], 'g', i .. '-1') end end`;

/** With a change log: commands that make keys of many pages, and change large parts of them with few arguments. */
const ON_LARGE_KEYS: Partial<Record<Family, string[]>> = {
  string: lines('SETRANGE <key> 300000 <n>; BITOP NOT <key> <key>; COPY <key> <key> REPLACE'),
  hash: lines('HSET <key> <many>; COPY <key> <key> REPLACE; HPEXPIRE <key> <ms> FIELDS 3000 <many>'),
  list: lines('RPUSH <key> <many>; LTRIM <key> <n> -700; LPOP|RPOP <key> 700; LREM <key> 0 <n>; RENAME <key> <key>'),
  set: lines('SADD <key> <many>; SPOP <key> 700; SUNIONSTORE|SDIFFSTORE <key> <key> <key>'),
  zset: lines('ZADD <key> <many>; ZREMRANGEBYSCORE <key> 1 <n>; ZREMRANGEBYRANK <key> <n> -300; ZPOPMAX <key> 700'),
  stream:
    lines(`EVAL <fill-stream> 1 <key> 6|6|400; XTRIM <key> MAXLEN <n> ACKED|ACKED|DELREF; XTRIM <key> MINID <id> ACKED
    XAUTOCLAIM <key> g <name> 0 0; XREADGROUP GROUP g m0 STREAMS <key> 0; XGROUP SETID <key> g <id> ENTRIESREAD <n>`),
};

/** Runs the commands in ARGV, each after its length. The order of KEYS differs between stores, so it is sorted. */
export const RUN_ALL = `local replies, at = { redis.call('time') }, 1
while ARGV[at] do
  local reply = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  if ARGV[at + 1] == 'KEYS' and not reply.err then table.sort(reply) end
  replies[#replies + 1], at = reply, at + ARGV[at] + 1
end
return replies`;
const RUN_ALL_DIGEST = createHash('sha1').update(RUN_ALL).digest('hex');
const LIBRARY = `#!lua name=replay
local function run(KEYS, ARGV) ${RUN_ALL} end
redis.register_function('run', run)
-- The last argument is unique. So only a discarded run of the same request can have left it in the local variable.
local begun = {}
redis.register_function('once', function(KEYS, ARGV)
  local id = table.remove(ARGV)
  if begun[id] then return 'a discarded run has left a trace' end
  begun[id] = true
  return run(KEYS, ARGV)
end)
redis.register_function{ function_name = 'read', callback = run, flags = { 'no-writes' } }`;
/** The commands that must run before any that is drawn. */
export const SETUP = [
  ['SCRIPT', 'LOAD', RUN_ALL],
  ['FUNCTION', 'LOAD', LIBRARY],
];
export const SCRIPT_CALLS = [
  ...Array(4).fill(['EVAL', RUN_ALL]),
  ['EVAL_RO', RUN_ALL],
  ['EVALSHA', RUN_ALL_DIGEST],
  ['EVALSHA_RO', RUN_ALL_DIGEST],
  ['FCALL', 'run'],
  ...Array(3).fill(['FCALL', 'once']),
  ['FCALL_RO', 'read'],
];

/** Lists every key with its deadline and its value. */
export const READ_ALL = `local keys = redis.call('KEYS', '*') table.sort(keys)
for i, key in ipairs(keys) do
  keys[i] = { key, redis.call('PTTL', key), redis.sha1hex(redis.call('DUMP', key) or '') }
end
return { keys, redis.call('DBSIZE') }`;
/** These scripts find their keys as they go. The replies of SCAN and RANDOMKEY are reduced to what they promise. */
const SEARCHES = [
  READ_ALL,
  `local at, keys = '0', {}
  repeat
    local page = redis.call('SCAN', at, 'COUNT', 5)
    at = page[1] for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
  until at == '0'
  table.sort(keys) return keys`,
  `local key = redis.call('RANDOMKEY') return key and redis.call('EXISTS', key)`,
  // Each link is a round of its own, because a key that was not fetched ends the run.
  `for i = 1, 11 do if redis.call('SETNX', 'link' .. i, 1) == 1 then return i end end
  return { redis.call('TIME'), redis.call('PTTL', ARGV[1]), redis.call('DUMP', ARGV[1]) }`,
  `local now = redis.call('TIME')
  return { now, redis.call('SET', 'at' .. now[2], 1, 'NX', 'PX', 30), redis.call('PTTL', ARGV[1]) }`,
  // These loops end soon on the real data, but may never end on data that was not fetched.
  `redis.call('SET', 'stop30', 1, 'PX', 200)
  local i = 0 while redis.call('EXISTS', 'stop' .. i) == 0 do i = i + 1 end
  return { i, redis.call('SET', 'stop' .. (i * 7 + 5) % 30, 1, 'PX', 200) }`,
  `if redis.call('HLEN', ARGV[1]) < 500 then return 0 end
  local i = 901 while redis.call('HEXISTS', ARGV[1], i) == 0 do i = i + 1 end
  return { i, redis.call('HDEL', ARGV[1], i), redis.call('INCR', 'found') }`,
  `local goal = math.max(0, redis.call('LLEN', ARGV[1]) - 10)
  while redis.call('LLEN', ARGV[1]) > goal do redis.pcall('LMOVE', ARGV[1], 'moved', 'RIGHT', 'LEFT') end
  return { redis.call('LRANGE', 'moved', 0, -1), redis.call('DEL', 'moved') }`,
  `redis.call('MSET', 'next' .. #ARGV[1], ARGV[1], 'next0', 'next' .. #ARGV[1])
  local key, path = 'next0', {}
  while key and key:sub(1, 4) == 'next' do path[#path + 1], key = key, redis.call('GET', key) end
  return { path, key and redis.call('PTTL', key) }`,
];
const LINKS = ['MSET', ...Array.from({ length: 11 }, (_, i) => [`link${i + 1}`, '1']).flat()];

/** The DUMP of the string "10". */
const PAYLOAD = Buffer.from('00c00a0900be6d06895a28000a', 'hex');
const NAMES = Object.keys(FAMILIES);

const PLACEHOLDERS: Record<string, (draw: CommandDraw) => unknown> = {
  '<key>': (draw) => draw.key(),
  // LCS takes too long on the other strings.
  '<short>': (draw) => `short${draw.random.below(3)}`,
  '<n>': ({ random }) => random.below(6),
  '<name>': ({ random }) => `m${random.below(4)}`,
  '<id>': ({ random }) => `${random.below(6)}-1`,
  '<ms>': (draw) => draw.shortMs(),
  '<idle>': (draw) => draw.shortMs(),
  '<s>': ({ random }) => random.below(2),
  '<glob>': ({ random }) => random.pick(['*', '*1', 's*']),
  '<how>': ({ random }) => random.pick(['SUM', 'MIN', 'MAX']),
  '<lookup>': () => 'hash*->m1',
  '<at-ms>': (draw) => draw.nowMs() + draw.shortMs(),
  '<at-s>': (draw) => Math.ceil(draw.nowMs() / 1000),
  '<path>': ({ random }) => random.pick(['$', '$.*', '$..n', '.list', '$.list[?@>1]']),
  '<document>': ({ random }) => `{"n":2,"list":[1,2,3],"on":true,"text":"${'x'.repeat(random.pick([1, 1, 70_000]))}"}`,
  '<payload>': () => PAYLOAD,
  '<fill-stream>': () => FILL_STREAM,
  '<many>': () => Array.from({ length: 1500 }, (_, i) => [i % 6, `${i}`.padEnd(40, '.')]).flat(),
  // The long list takes several pages.
  '<pairs>': ({ random }) => Array.from({ length: random.pick([4, 4, 4, 1200]) }, (_, i) => i),
};

export class CommandDraw {
  readonly random: RandomStream;
  family: Family;
  readonly nowMs: () => number;
  hasLargeKeys = false;

  constructor(random: RandomStream, family: Family, nowMs: () => number) {
    this.random = random;
    this.family = family;
    this.nowMs = nowMs;
  }

  /** Two keys of each family share a shard. */
  key(): string {
    const family = this.random.chance(0.04) ? this.random.pick(NAMES) : this.family;
    return this.random.pick([`${family}0`, `${family}1`, `${family}2`, `{${family}0}3`]);
  }

  /** About as long as a few requests take. */
  shortMs(): number {
    return 1 + this.random.below(this.random.pick([10, 40, 150]));
  }

  plain(): Command {
    const [{ random }, { plain }] = [this, FAMILIES[this.family]];
    const large = this.hasLargeKeys ? ON_LARGE_KEYS[this.family] : undefined;
    if (large !== undefined && random.chance(this.family === 'stream' ? 0.3 : 0.06))
      return this.fill(random.pick(large));
    if (random.chance(0.003)) return ['FLUSHDB'];
    if (random.chance(0.01)) return LINKS;
    if (random.chance(0.2)) return this.creating();
    if (random.chance(0.12)) return this.fill('PEXPIRE <key> <ms>');
    return this.fill(random.pick(random.chance(0.25) ? ANY_TYPE : plain));
  }

  creating(): Command {
    return this.fill(FAMILIES[this.family].plain[0]);
  }

  /** Undefined if the family has no such command. */
  blocking(): Command | undefined {
    const { blocking } = FAMILIES[this.family];
    return blocking && this.fill(this.random.pick(blocking));
  }

  /** The keys that a script declares need not be those that it uses. */
  script(): Command {
    const { random } = this;
    if (random.chance(0.45)) return ['EVAL', random.pick(SEARCHES), '0', this.key()];
    const keys = Array.from({ length: random.below(3) }, () => this.key());
    const commands = Array.from({ length: 1 + random.below(4) }, () => this.plain());
    return this.scriptCall(random.pick(SCRIPT_CALLS), keys, commands);
  }

  /** `call` is one of SCRIPT_CALLS. */
  scriptCall(call: Command, keys: readonly string[], commands: readonly Command[]): Command {
    const args = commands.flatMap((command) => [`${command.length}`, ...command]);
    const id = call[1] === 'once' ? [`${this.random.uint32()}.${this.random.uint32()}`] : [];
    return [...call, `${keys.length}`, ...keys, ...args, ...id];
  }

  fill(template: string): Command {
    return template
      .split(' ')
      .flatMap((word) => this.drawWord(word))
      .map((word) => (Buffer.isBuffer(word) ? word : String(word)));
  }

  /** Returns the argument, or the list of arguments, that stands for one word of a template. */
  drawWord(word: string): unknown {
    return PLACEHOLDERS[word]?.(this) ?? this.random.pick(word.split('|'));
  }
}
