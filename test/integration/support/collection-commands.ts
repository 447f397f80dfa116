/**
 * Random commands on hashes, sets, sorted sets and lists, and transactions of them. Keys of one type are mostly used with its own commands. All of them
 * have one hash tag, since several may stand in one command.
 */
import type { CommandGenerator, Generated, Make, Word } from './command-generator.ts';

type G = CommandGenerator;

/** One key in so many is of another type. */
const WRONG_ONE_IN = 25;
const TYPES = ['h', 's', 'z', 'l'] as const;
type Type = (typeof TYPES)[number];

function key(g: G, type: Type): Word {
  const given = g.below(WRONG_ONE_IN) === 0 ? g.pick(TYPES) : type;
  return `{t}${given}${g.below(4)}`;
}

function keys(g: G, type: Type): Word[] {
  return Array.from({ length: 1 + g.below(3) }, () => key(g, type));
}

function numbered(g: G, type: Type): Word[] {
  const all = keys(g, type);
  return [g.below(30) === 0 ? g.pick(['0', '-1', 'x', '9']) : `${all.length}`, ...all];
}

function name(g: G): Word {
  return g.below(12) === 0 ? g.pick(['', 'a\0b', Buffer.from([255, 0, 1]), 'a\0']) : `m${g.below(14)}`;
}

function names(g: G): Word[] {
  return Array.from({ length: 1 + g.below(4) }, () => name(g));
}

function small(g: G): Word {
  return g.below(25) === 0 ? g.pick(['x', '', '1.5', '9223372036854775808']) : `${g.below(20) - 8}`;
}

/** Exact in binary, and so are the sums. */
function score(g: G): Word {
  if (g.below(15) === 0) return g.pick(['inf', '-inf', '+inf', 'x', '', 'nan', '1e3', '-0.5', '1e400x']);
  return `${(g.below(41) - 20) / 4}`;
}

function scoreBound(g: G): Word {
  const bound = `${g.pick(['', '', '('])}${score(g) as string}`;
  return g.below(6) === 0 ? g.pick(['-inf', '+inf', '(inf', '(', 'bad']) : bound;
}

function nameBound(g: G): Word {
  if (g.below(5) === 0) return g.pick(['-', '+', 'm1', '', '(', '[']);
  return `${g.pick(['[', '('])}m${g.below(14)}`;
}

function limit(g: G): Word[] {
  return g.below(3) === 0 ? ['LIMIT', `${g.below(4) - (g.below(12) === 0 ? 3 : 0)}`, `${g.below(6) - 1}`] : [];
}

const some = (g: G, words: readonly Word[]): Word[] => (g.below(2) === 0 ? [...words] : []);
const unordered = (words: Word[]): Generated => ({ words, comparison: 'members' });

const HASHES: readonly Make[] = [
  (g) => ['HSET', key(g, 'h'), ...names(g).flatMap((field) => [field, g.value()])],
  (g) => ['HSET', key(g, 'h'), ...names(g).flatMap((field) => [field, g.value()])],
  (g) => ['HMSET', key(g, 'h'), name(g), g.value()],
  (g) => ['HSETNX', key(g, 'h'), name(g), g.value()],
  (g) => ['HGET', key(g, 'h'), name(g)],
  (g) => ['HMGET', key(g, 'h'), ...names(g)],
  (g) => [g.pick(['HEXISTS', 'HSTRLEN']), key(g, 'h'), name(g)],
  (g) => ['HDEL', key(g, 'h'), ...names(g)],
  (g) => ['HLEN', key(g, 'h')],
  (g) => unordered([g.pick(['HGETALL', 'HKEYS', 'HVALS']), key(g, 'h')]),
  (g) => ['HINCRBY', key(g, 'h'), name(g), g.integer()],
  (g) => ['HINCRBYFLOAT', key(g, 'h'), 'float', g.float()],
  (g) => unordered(['HSCAN', key(g, 'h'), '0', 'COUNT', '100', ...some(g, ['MATCH', 'm1*'])]),
  (g) => unordered(['HRANDFIELD', key(g, 'h'), '100', ...some(g, ['WITHVALUES'])]),
];

const SETS: readonly Make[] = [
  (g) => ['SADD', key(g, 's'), ...names(g)],
  (g) => ['SADD', key(g, 's'), ...names(g)],
  (g) => ['SREM', key(g, 's'), ...names(g)],
  (g) => ['SISMEMBER', key(g, 's'), name(g)],
  (g) => ['SMISMEMBER', key(g, 's'), ...names(g)],
  (g) => ['SCARD', key(g, 's')],
  (g) => unordered(['SMEMBERS', key(g, 's')]),
  (g) => ['SMOVE', key(g, 's'), key(g, 's'), name(g)],
  (g) => unordered([g.pick(['SUNION', 'SINTER', 'SDIFF']), ...keys(g, 's')]),
  (g) => [g.pick(['SUNIONSTORE', 'SINTERSTORE', 'SDIFFSTORE']), key(g, 's'), ...keys(g, 's')],
  (g) => ['SINTERCARD', ...numbered(g, 's'), ...some(g, ['LIMIT', g.pick(['0', '1', '2', '-1', 'x'])])],
  (g) => unordered(['SRANDMEMBER', key(g, 's'), '100']),
  (g) => unordered(['SSCAN', key(g, 's'), '0', 'COUNT', '100', ...some(g, ['MATCH', 'm1*'])]),
  (g) => unordered(['SPOP', key(g, 's'), g.below(10) === 0 ? '100' : '0']),
];

const ZADD_OPTIONS = [[], [], [], ['NX'], ['XX'], ['GT'], ['LT'], ['CH'], ['XX', 'CH'], ['GT', 'CH'], ['NX', 'GT']];
const AGGREGATES = ['SUM', 'MIN', 'MAX', 'avg'];

const SORTED_SETS: readonly Make[] = [
  (g) => ['ZADD', key(g, 'z'), ...g.pick(ZADD_OPTIONS), ...names(g).flatMap((member) => [score(g), member])],
  (g) => ['ZADD', key(g, 'z'), ...names(g).flatMap((member) => [score(g), member])],
  (g) => ['ZADD', key(g, 'z'), ...g.pick(ZADD_OPTIONS), 'INCR', score(g), name(g)],
  (g) => ['ZINCRBY', key(g, 'z'), score(g), name(g)],
  (g) => ['ZREM', key(g, 'z'), ...names(g)],
  (g) => [g.pick(['ZSCORE', 'ZRANK', 'ZREVRANK']), key(g, 'z'), name(g)],
  (g) => ['ZMSCORE', key(g, 'z'), ...names(g)],
  (g) => ['ZCARD', key(g, 'z')],
  (g) => ['ZCOUNT', key(g, 'z'), scoreBound(g), scoreBound(g)],
  (g) => [g.pick(['ZRANGE', 'ZREVRANGE']), key(g, 'z'), small(g), small(g), ...some(g, ['WITHSCORES'])],
  (g) => ['ZRANGE', key(g, 'z'), small(g), small(g), 'REV', ...some(g, ['WITHSCORES']), ...limit(g)],
  (g) => ['ZRANGE', key(g, 'z'), scoreBound(g), scoreBound(g), 'BYSCORE', ...some(g, ['REV']), ...limit(g)],
  (g) => [
    g.pick(['ZRANGEBYSCORE', 'ZREVRANGEBYSCORE']),
    ...[key(g, 'z'), scoreBound(g), scoreBound(g)],
    ...some(g, ['WITHSCORES']),
    ...limit(g),
  ],
  (g) => ['ZREMRANGEBYRANK', key(g, 'z'), small(g), small(g)],
  (g) => ['ZREMRANGEBYSCORE', key(g, 'z'), scoreBound(g), scoreBound(g)],
  (g) => [g.pick(['ZPOPMIN', 'ZPOPMAX']), key(g, 'z'), ...some(g, [g.pick(['1', '2', '0', '-1', 'x'])])],
  (g) => ['ZMPOP', ...numbered(g, 'z'), g.pick(['MIN', 'MAX', 'mid']), ...some(g, ['COUNT', g.pick(['1', '3', '0'])])],
  (g) => [
    g.pick(['ZUNION', 'ZINTER', 'ZDIFF']),
    ...numbered(g, g.pick(['z', 'z', 's'])),
    ...(g.below(4) === 0 ? ['AGGREGATE', g.pick(AGGREGATES)] : []),
    ...some(g, ['WITHSCORES']),
  ],
  (g) => ['ZUNIONSTORE', key(g, 'z'), '2', key(g, 'z'), key(g, 'z'), 'WEIGHTS', '2', score(g)],
  (g) => [g.pick(['ZINTERSTORE', 'ZDIFFSTORE']), key(g, 'z'), ...numbered(g, 'z')],
  (g) => ['ZINTERCARD', ...numbered(g, 'z'), ...some(g, ['LIMIT', '1'])],
  (g) => ['ZRANGESTORE', key(g, 'z'), key(g, 'z'), small(g), small(g), ...some(g, ['REV'])],
  (g) => unordered(['ZRANDMEMBER', key(g, 'z'), '100', ...some(g, ['WITHSCORES'])]),
  (g) => unordered(['ZSCAN', key(g, 'z'), '0', 'COUNT', '100']),
  // Redis 7 scans these small sets from one end, whatever their scores are. After a SORT its answer would be random,
  // because the set is a skip list then.
  (g) => ['ZUNIONSTORE', '{t}mixed', '1', key(g, 'z')],
  (g) => [g.pick(['ZRANGEBYLEX', 'ZREVRANGEBYLEX']), '{t}mixed', nameBound(g), nameBound(g)],
  (g) => [g.pick(['ZLEXCOUNT', 'ZREMRANGEBYLEX']), '{t}mixed', nameBound(g), nameBound(g)],
  // Of one score each.
  (g) => ['ZADD', '{t}lex', ...names(g).flatMap((member) => ['0', member])],
  (g) => [g.pick(['ZRANGEBYLEX', 'ZREVRANGEBYLEX']), '{t}lex', nameBound(g), nameBound(g), ...limit(g)],
  (g) => ['ZRANGE', '{t}lex', nameBound(g), nameBound(g), 'BYLEX', ...some(g, ['REV']), ...limit(g)],
  (g) => [g.pick(['ZLEXCOUNT', 'ZREMRANGEBYLEX']), '{t}lex', nameBound(g), nameBound(g)],
];

const SIDES = ['LEFT', 'RIGHT', 'left', 'up'];

const LISTS: readonly Make[] = [
  (g) => [g.pick(['LPUSH', 'RPUSH']), key(g, 'l'), ...names(g)],
  (g) => [g.pick(['LPUSH', 'RPUSH']), key(g, 'l'), ...names(g)],
  (g) => [g.pick(['LPUSHX', 'RPUSHX']), key(g, 'l'), name(g)],
  (g) => [g.pick(['LPOP', 'RPOP']), key(g, 'l'), ...some(g, [g.pick(['1', '2', '0', '-1', 'x'])])],
  (g) => ['LLEN', key(g, 'l')],
  (g) => ['LRANGE', key(g, 'l'), small(g), small(g)],
  (g) => ['LRANGE', key(g, 'l'), '0', '-1'],
  (g) => ['LINDEX', key(g, 'l'), small(g)],
  (g) => ['LSET', key(g, 'l'), small(g), name(g)],
  (g) => ['LINSERT', key(g, 'l'), g.pick(['BEFORE', 'AFTER', 'near']), name(g), name(g)],
  (g) => ['LREM', key(g, 'l'), `${g.below(5) - 2}`, name(g)],
  (g) => ['LTRIM', key(g, 'l'), `${g.below(4) - 1}`, `${g.below(12) - 3}`],
  (g) => [
    ...['LPOS', key(g, 'l'), name(g)],
    ...some(g, ['RANK', g.pick(['1', '2', '-1', '-2', '0'])]),
    ...some(g, ['COUNT', g.pick(['0', '1', '2', '-1'])]),
    ...some(g, ['MAXLEN', g.pick(['0', '3'])]),
  ],
  (g) => ['LMOVE', key(g, 'l'), key(g, 'l'), g.pick(SIDES), g.pick(SIDES)],
  (g) => ['RPOPLPUSH', key(g, 'l'), key(g, 'l')],
  (g) => ['LMPOP', ...numbered(g, 'l'), g.pick(SIDES), ...some(g, ['COUNT', '2'])],
];

const any = (g: G): Word => key(g, g.pick(TYPES));

/** On keys of whichever type. */
const KEYS: readonly Make[] = [
  (g) => [g.pick(['TYPE', 'EXISTS', 'DEL', 'UNLINK', 'PERSIST', 'TTL', 'TYPE']), any(g)],
  (g) => ['EXPIRE', any(g), g.pick(['100000000', '0'])],
  (g) => [g.pick(['GET', 'INCR', 'STRLEN', 'GETDEL', 'GETEX']), any(g)],
  (g) => (g.below(8) === 0 ? ['SET', any(g), g.value()] : ['MGET', any(g), any(g)]),
  () => ['MULTI'],
  () => unordered(['EXEC']),
  () => unordered(['EXEC']),
  (g) => (g.below(4) === 0 ? ['DISCARD'] : unordered(['EXEC'])),
  // Not of sets: a member that is added again counts as a change, so that it outlives a remove that had not seen it.
  (g) => ['WATCH', `{t}${g.pick(['h', 'z', 'l'])}${g.below(4)}`],
  () => ['UNWATCH'],
];

const bitKey = (g: G): Word => (g.below(WRONG_ONE_IN) === 0 ? any(g) : `{t}b${g.below(3)}`);
const bitRange = (g: G): Word[] => [small(g), small(g), ...(g.below(3) === 0 ? [g.pick(['BIT', 'BYTE', 'x'])] : [])];
const fieldType = (g: G): Word => `${g.pick(['i', 'u'])}${g.pick(['1', '5', '8', '13', '63', '64'])}`;
const fieldPlace = (g: G): Word => `${g.pick(['', '#'])}${g.below(20)}`;

const BITS: readonly Make[] = [
  (g) => ['SETBIT', bitKey(g), `${g.below(90)}`, g.pick(['0', '1', '1', '2'])],
  (g) => ['GETBIT', bitKey(g), `${g.below(90)}`],
  (g) => ['BITCOUNT', bitKey(g), ...(g.below(3) === 0 ? [] : bitRange(g))],
  (g) => ['BITPOS', bitKey(g), g.pick(['0', '1']), ...(g.below(3) === 0 ? [] : bitRange(g))],
  (g) => ['BITOP', g.pick(['AND', 'OR', 'XOR']), bitKey(g), bitKey(g), bitKey(g)],
  (g) => ['BITOP', 'NOT', bitKey(g), bitKey(g)],
  (g) => [
    ...['BITFIELD', bitKey(g), 'SET', fieldType(g), fieldPlace(g), `${g.below(2000) - 1000}`],
    ...some(g, ['OVERFLOW', g.pick(['SAT', 'FAIL', 'WRAP', 'x'])]),
    ...['INCRBY', fieldType(g), fieldPlace(g), `${g.below(2000) - 1000}`, 'GET', fieldType(g), fieldPlace(g)],
  ],
  (g) => ['BITFIELD_RO', bitKey(g), 'GET', fieldType(g), fieldPlace(g)],
  (g) => ['GET', bitKey(g)],
];

const sketch = (g: G): Word => `{t}p${g.below(3)}`;

const SKETCHES: readonly Make[] = [
  (g) => ['PFADD', sketch(g), ...Array.from({ length: g.below(9) }, () => `e${g.below(100_000)}`)],
  (g) => ['PFADD', sketch(g), ...names(g)],
  (g) => ['PFCOUNT', sketch(g), ...some(g, [sketch(g)])],
  (g) => ['PFMERGE', sketch(g), sketch(g), ...some(g, [sketch(g)])],
];

const place = (g: G): Word[] => [`${(g.below(36_000) - 18_000) / 100}`, `${(g.below(16_000) - 8000) / 100}`];
const near = (g: G): Word[] => [`${13 + g.below(300) / 100}`, `${37 + g.below(200) / 100}`];
const distance = (g: G): Word[] => [`${g.below(400)}`, g.pick(['km', 'mi', 'km', 'KM', 'miles'])];

const PLACES: readonly Make[] = [
  (g) => ['GEOADD', '{t}g', ...near(g), name(g), ...near(g), name(g)],
  (g) => ['GEOADD', '{t}g', ...g.pick([[], ['NX'], ['XX', 'CH']]), ...place(g), name(g)],
  (g) => [g.pick(['GEOPOS', 'GEOHASH']), '{t}g', ...names(g)],
  (g) => ['GEODIST', '{t}g', name(g), name(g), ...some(g, [g.pick(['m', 'km', 'ft', 'mi', 'x'])])],
  (g) =>
    unordered([
      ...['GEOSEARCH', '{t}g', 'FROMLONLAT', ...near(g), 'BYRADIUS', ...distance(g)],
      ...some(g, ['WITHCOORD']),
      ...some(g, ['WITHDIST']),
      ...some(g, ['WITHHASH']),
    ]),
  (g) => unordered(['GEOSEARCH', '{t}g', 'FROMMEMBER', name(g), 'BYBOX', `${g.below(500)}`, `${g.below(500)}`, 'km']),
  (g) => [
    'GEOSEARCH',
    '{t}g',
    'FROMLONLAT',
    ...near(g),
    'BYRADIUS',
    '900',
    'km',
    g.pick(['ASC', 'DESC']),
    'COUNT',
    '3',
  ],
  (g) => ['GEOSEARCHSTORE', '{t}g2', '{t}g', 'FROMLONLAT', ...near(g), 'BYRADIUS', '100', 'km'],
  (g) => unordered(['GEORADIUS', '{t}g', ...near(g), ...distance(g), ...some(g, ['WITHDIST'])]),
];

const WHOLE_KEYS: readonly Make[] = [
  (g) => [g.pick(['RENAME', 'RENAMENX']), any(g), any(g)],
  (g) => ['COPY', any(g), any(g), ...some(g, ['REPLACE'])],
  // Redis takes a text for equal to what it has before a NUL.
  (g) => unordered(['SORT', key(g, g.pick(['l', 's', 'z'])), 'ALPHA', ...some(g, ['DESC'])]),
  (g) => ['SORT', '{t}n', ...some(g, ['DESC']), ...some(g, ['LIMIT', '1', '3']), ...some(g, ['GET', '#'])],
  (_g) => ['SORT', '{t}n', 'BY', '{t}w*', 'GET', '{t}w*', 'GET', '{t}h*->m1', 'GET', '#'],
  (g) => ['SORT', '{t}n', 'STORE', key(g, 'l')],
  (g) => ['RPUSH', '{t}n', `${g.below(9)}`],
  (g) => ['LTRIM', '{t}n', '0', `${g.below(9)}`],
  (g) => ['SET', `{t}w${g.below(9)}`, `${g.below(9)}`],
];

export const COLLECTION_COMMANDS: readonly Make[] = [
  ...HASHES,
  ...SETS,
  ...SORTED_SETS,
  ...SORTED_SETS,
  ...LISTS,
  ...LISTS,
  ...KEYS,
  ...BITS,
  ...SKETCHES,
  ...PLACES,
  ...WHOLE_KEYS,
];
