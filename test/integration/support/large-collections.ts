/** Commands on a hash, a set, a sorted set and a list that are large: most look far from where they begin, or at all of them. */
import type { CommandGenerator, Generated, Make, Word } from './command-generator.ts';

type G = CommandGenerator;

const PARTS_PER_COMMAND = 1000;
/** kvd refuses to put more than that together: docs/manual/reference/limits.md. */
const TOGETHER_MAX = 131_072;
const unordered = (words: Word[]): Generated => ({ words, comparison: 'members' });

/** What makes them; each has so many parts. */
export function largeCollections(parts: number): Word[][] {
  const commands: Word[][] = [];
  for (let from = 0; from < parts; from += PARTS_PER_COMMAND) {
    const numbers = Array.from({ length: Math.min(PARTS_PER_COMMAND, parts - from) }, (_, i) => from + i);
    commands.push(
      ['HSET', '{L}h', ...numbers.flatMap((i) => [`f${i}`, `${i * 7}`])],
      ['SADD', '{L}s', ...numbers.map((i) => `m${i}`)],
      ['ZADD', '{L}z', ...numbers.flatMap((i) => [`${(i * 7919) % 10_007}`, `m${i}`])],
      ['RPUSH', '{L}l', ...numbers.map((i) => `e${i % 5000}`)],
    );
  }
  return commands;
}

/** `parts`: as many as each was made with. */
export function onLargeCollections(parts: number): readonly Make[] {
  const at = (g: G): number => g.below(parts + 50) - (g.below(4) === 0 ? parts : 0);
  const few = (g: G): number => g.below(20);
  const window = (g: G): Word[] => {
    const from = at(g);
    return [`${from}`, `${from + few(g)}`];
  };
  const scores = (g: G): Word[] => {
    const from = g.below(10_007);
    return [`${from}`, `${from + few(g)}`];
  };
  const member = (g: G): Word => `m${g.below(parts + 50)}`;
  const field = (g: G): Word => `f${g.below(parts + 50)}`;
  const reads: readonly Make[] = [
    (g) => [g.pick(['HGET', 'HEXISTS', 'HSTRLEN']), '{L}h', field(g)],
    (g) => [g.pick(['HLEN', 'TYPE']), '{L}h'],
    (g) => ['SMISMEMBER', '{L}s', member(g), member(g)],
    (_g) => ['SCARD', '{L}s'],
    (g) => [g.pick(['ZRANGE', 'ZREVRANGE']), '{L}z', ...window(g), 'WITHSCORES'],
    (g) => [g.pick(['ZRANK', 'ZREVRANK', 'ZSCORE']), '{L}z', member(g)],
    (g) => ['ZRANGEBYSCORE', '{L}z', ...scores(g), 'LIMIT', `${few(g)}`, `${few(g)}`],
    (g) => ['ZCOUNT', '{L}z', ...scores(g)],
    (g) => ['ZRANGE', '{L}z', ...scores(g).reverse(), 'BYSCORE', 'REV'],
    (g) => ['LINDEX', '{L}l', `${at(g)}`],
    (g) => ['LRANGE', '{L}l', ...window(g)],
    (g) => ['LPOS', '{L}l', `e${g.below(5000)}`, 'RANK', g.pick(['1', '-1', '2'])],
  ];
  const writes: readonly Make[] = [
    (g) => ['HSET', '{L}h', field(g), g.value()],
    (g) => ['HDEL', '{L}h', field(g), field(g)],
    (g) => ['HINCRBY', '{L}h', `f${parts + g.below(50)}n`, '3'],
    (g) => [g.pick(['SADD', 'SREM']), '{L}s', member(g)],
    (g) => ['SMOVE', '{L}s', '{L}t', member(g)],
    (g) => ['ZADD', '{L}z', `${g.below(10_007)}`, member(g)],
    (g) => ['ZINCRBY', '{L}z', `${few(g)}`, member(g)],
    (g) => ['ZREM', '{L}z', member(g)],
    (g) => ['ZREMRANGEBYRANK', '{L}z', ...window(g)],
    (g) => [g.pick(['ZPOPMIN', 'ZPOPMAX']), '{L}z'],
    (g) => [g.pick(['LPUSH', 'RPUSH']), '{L}l', `e${g.below(5000)}`],
    (g) => [g.pick(['LPOP', 'RPOP']), '{L}l'],
    (g) => ['LSET', '{L}l', `${g.below(parts - 2000)}`, 'set'],
    (g) => ['LINSERT', '{L}l', g.pick(['BEFORE', 'AFTER']), `e${g.below(5000)}`, 'inserted'],
    (g) => ['LREM', '{L}l', g.pick(['1', '-1']), `e${g.below(5000)}`],
    (_g) => ['LMOVE', '{L}l', '{L}l', 'LEFT', 'RIGHT'],
  ];
  const ofAll: readonly Make[] = [
    () => unordered(['HGETALL', '{L}h']),
    () => unordered(['SMEMBERS', '{L}s']),
    () => ['ZRANGE', '{L}z', '0', '-1', 'WITHSCORES'],
    () => ['LRANGE', '{L}l', '0', '-1'],
    () => unordered(['SDIFF', '{L}s', '{L}t']),
    ...(2 * parts <= TOGETHER_MAX ? [() => ['ZINTERCARD', '2', '{L}z', '{L}s']] : []),
    () => ['SORT', '{L}l', 'ALPHA', 'LIMIT', '5000', '20'],
  ];
  const often = (commands: readonly Make[], times: number): Make[] =>
    Array.from({ length: times }, () => commands).flat();
  return [...often(reads, 60), ...often(writes, 40), ...ofAll];
}
