/** The values that the seeded test of the tools writes, and how they must read back. It uses none of the tools' code. */
import { hash } from 'node:crypto';
import type { Channel, Command } from '../../../packages/cli/src/kvctl/transfer/channel.ts';
import type { RandomStream } from '../../simulation/world/random.ts';
import { range } from '../support/migration.ts';

/** A summary of each value, by `database:key`. */
export type Contents = Map<string, string>;

export interface Drawn {
  readonly commands: readonly Command[];
  /** What is left of the value after `soonMs`. */
  readonly summary: string | undefined;
}

/** Elements and their size: one chunk, several chunks, and more than one RESTORE takes. */
const SHAPES = [...Array(14).fill([3, 8]), ...Array(5).fill([620, 8]), ...Array(6).fill([12, 50_000]), [9, 2 ** 20]];
const READS = {
  list: ['LRANGE', '0', '-1'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  hash: ['HGETALL'],
  'ReJSON-RL': ['JSON.GET'],
  stream: ['XRANGE', '-', '+'],
};

function summaryOf(type: string, items: readonly string[], deadlineMs: number): string {
  const pairs = type === 'hash' ? range(items.length / 2).map((i) => `${items[2 * i]}=${items[2 * i + 1]}`) : items;
  const text = (type === 'hash' || type === 'set' ? pairs.toSorted() : pairs).join();
  return `${type} of ${pairs.length} until ${deadlineMs}: ${type === 'string' ? text : hash('md5', text)}`;
}

export function drawValue(random: RandomStream, key: string, soonMs: number, hasSiblings: boolean): Drawn {
  const tag = random.uint32().toString(36);
  if (hasSiblings && random.chance(0.3)) {
    const older = range(1 + random.below(3)).map((i) => ({ value: `${tag}-${i}`, expires: random.chance(0.5) }));
    const puts = older.map(({ value, expires }, i) =>
      i === 0
        ? ['SET', key, value, ...(expires ? ['PXAT', `${soonMs}`] : [])]
        : ['KVD.PUT', key, value, ...(expires ? ['PX', '1'] : [])],
    );
    const left = older.flatMap(({ value, expires }) => (expires ? [] : value));
    return { commands: [...puts, ['KVD.PUT', key, tag]], summary: summaryOf('string', [tag, ...left], -1) };
  }
  const type = random.pick(['string', ...Object.keys(READS)]);
  const [count, bytes] = random.pick(SHAPES);
  const name = (i: number): string => `${tag}-${i}`;
  const value = (i: number): string => name(i).padEnd(bytes, '.');
  const elements = range(count).map(
    (i) =>
      ({
        list: [value(i)],
        set: [name(i)],
        zset: [name(i), `${i}`],
        hash: [name(i), value(i)],
        stream: [`1-${i}`, 'f', value(i)],
      })[type] ?? [],
  );
  const items = { string: [tag], 'ReJSON-RL': [`{"2":1.0,"1":"${value(0)}"}`] }[type] ?? elements.flat();
  const add = { string: 'SET', list: 'RPUSH', set: 'SADD', zset: 'ZADD', hash: 'HSET', stream: 'XADD' }[type];
  const batches = type === 'stream' ? elements : [type === 'zset' ? items.toReversed() : items];
  const deadlineMs = random.pick([-1, -1, -1, soonMs + 86_400_000, soonMs]);
  return {
    commands: [
      ['DEL', key],
      ...batches.map((batch) => (add ? [add, key, ...batch] : ['JSON.SET', key, '$', ...batch])),
      ...(deadlineMs < 0 ? [] : [['PEXPIREAT', key, `${deadlineMs}`]]),
    ],
    summary: deadlineMs === soonMs ? undefined : summaryOf(type, items, deadlineMs),
  };
}

/** A string is its value, followed by its other siblings. */
export async function readValue(channel: Channel, key: string, hasSiblings: boolean): Promise<string> {
  const [type, deadlineMs] = await channel.sendAll([
    ['TYPE', key],
    ['PEXPIRETIME', key],
  ]);
  const [command, ...rest] = READS[type] ?? ['GET'];
  const items = [await channel.send([command, key, ...rest])].flat(3).map(String);
  const siblings = type === 'string' && hasSiblings ? (await channel.send(['KVD.GET', key]))[1].map(String) : [];
  return summaryOf(type, [...items, ...siblings.filter((each) => each !== items[0]).sort()], deadlineMs);
}
