/** Removals and pops that are too large for one atomic write. Here the limit is 100 records. */
import { beforeEach, expect, test } from 'vitest';
import { LocalEntry, type Reply, series } from '../../../commands/local-entry.ts';

const SIZE = 400;
const NAMES = Array.from({ length: SIZE }, (_, i) => `m${1000 + i}`);
let entry: LocalEntry;
beforeEach(async () => {
  entry = await LocalEntry.start({ changesMax: 100 });
});

function fill(command: string, item: (i: number) => string = (i) => NAMES[i] as string): void {
  for (let at = 0; at < SIZE; at += 80) entry.say(`${command} ${series(80, (i) => item(at + i))}`);
}

const without = (from: number, until: number): readonly string[] => NAMES.toSpliced(from, until - from);

test.each([
  ['ZREMRANGEBYSCORE k 10 (310', 1, without(10, 310)],
  ['ZREMRANGEBYSCORE k -inf +inf', 0, []],
  ['ZREMRANGEBYRANK k 10 -11', 1, without(10, 390)],
  ['ZREMRANGEBYLEX k (m1009 +', 0, without(10, SIZE)],
])('%s', (command, rise, left) => {
  fill('ZADD k', (i) => `${i * rise} ${NAMES[i]}`);
  expect(entry.say(command)).toBe(SIZE - left.length);
  expect(entry.say('ZRANGE k 0 -1')).toEqual(left);
});

test.each([
  ['LTRIM k 100 -101', NAMES.slice(100, 300)],
  ['LTRIM k 0 199', NAMES.slice(0, 200)],
  ['LTRIM k -150 9999', NAMES.slice(250)],
])('%s', (command, left) => {
  fill('RPUSH k');
  expect(entry.say(command)).toBe('OK');
  expect(entry.say('LRANGE k 0 -1')).toEqual(left);
});

test.each([
  [0, () => true],
  [150, (i: number) => i < 300],
  [-150, (i: number) => i >= 100],
])('LREM k %i', (count, isRemoved) => {
  const element = (i: number): string => (i % 2 === 0 ? 'x' : String(i));
  fill('RPUSH k', element);
  expect(entry.say(`LREM k ${count} x`)).toBe(Math.abs(count) || 200);
  const left = NAMES.flatMap((_, i) => (i % 2 === 0 && isRemoved(i) ? [] : [element(i)]));
  expect(entry.say('LRANGE k 0 -1')).toEqual(left);
});

const scored = NAMES.map((name, i) => [name, String(i)]);

test.each<[string, string, Reply]>([
  ['RPUSH', 'LPOP {t}k 300', NAMES.slice(0, 300)],
  ['RPUSH', 'RPOP {t}k 9999', NAMES.toReversed()],
  ['RPUSH', 'LMPOP 3 {t}none {t}k {t}other LEFT COUNT 9999', ['{t}k', NAMES]],
  ['ZADD', 'ZPOPMIN {t}k 300', scored.slice(0, 300).flat()],
  ['ZADD', 'ZMPOP 1 {t}k MAX COUNT 300', ['{t}k', scored.slice(100).reverse()]],
])('after %s, %s', (add, pop, reply) => {
  fill(`${add} {t}k`, (i) => (add === 'ZADD' ? `${i} ${NAMES[i]}` : (NAMES[i] as string)));
  entry.say('RPUSH {t}other x');
  expect(entry.say(pop)).toEqual(reply);
});

test('SPOP returns what it removes', () => {
  fill('SADD k');
  const popped = entry.say('SPOP k 300') as string[];
  expect([popped.length, [...popped, ...(entry.say('SMEMBERS k') as string[])].sort()]).toEqual([300, NAMES]);
});

test('a pop whose later step fails returns what it has popped', () => {
  fill('RPUSH k');
  let requests = 0;
  entry.intercept = () => (++requests === 7 ? { status: 'failed', reason: 'engine', detail: 'broken' } : undefined);
  const popped = entry.say('LPOP k 300') as string[];
  expect(popped.length).toBeLessThan(300);
  expect([...popped, ...(entry.say('LRANGE k 0 -1') as string[])]).toEqual(NAMES);
});

test('later commands of a pipeline wait for the last step', () => {
  fill('ZADD k', (i) => `${i} ${NAMES[i]}`);
  const replies = entry.pipeline('ZREM k none', 'ZREMRANGEBYSCORE k 0 300', 'ZADD k 299.5 new', 'ZREM k m1300');
  expect([...replies, entry.say('ZRANGE k 0 1')]).toEqual([0, 301, 1, 0, ['new', 'm1301']]);
});

test('two clients that trim a list at the same time cut off no more than one does', () => {
  fill('RPUSH k');
  let requests = 0;
  entry.intercept = () => {
    if (++requests === 4) new LocalEntry(entry.node).say('LTRIM k 0 149');
    return undefined;
  };
  entry.say('LTRIM k 0 149');
  expect(entry.say('LRANGE k 0 -1')).toEqual(NAMES.slice(0, 150));
});

test('in a transaction a removal stays atomic, and is refused', () => {
  fill('RPUSH k');
  expect(entry.pipeline('MULTI', 'LPOP k 300', 'EXEC').at(-1)).toMatch(/nothing was done$/);
  expect(entry.say('LLEN k')).toBe(SIZE);
});

test.each([1024, 1500, 1501, 2100])(
  'a range of %i members is counted over several turns, and removed',
  async (count) => {
    entry = await LocalEntry.start({ changesMax: 3000 });
    entry.say(`ZADD k ${series(2200, (i) => `${i} m${i}`)}`);
    expect(entry.say(`ZREMRANGEBYSCORE k 1 ${count}`)).toBe(count);
    expect(entry.say('ZRANGE k 0 1')).toEqual(['m0', `m${count + 1}`]);
  },
);
