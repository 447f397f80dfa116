/** Bulk changes, and the shortcuts of reads, against a model in each kind of database. */
import { describe, expect, test, vi } from 'vitest';
import { startCluster } from '../benchmarks/requests/work/cluster.ts';
import { ReadPath } from '../packages/lsm/src/reads/read-path.ts';
import { Changes } from '../packages/node/src/consistent/pages/page-changes.ts';
import { connectIn } from './inline-client.ts';
import { SeedRandom } from './simulation/world/random.ts';

const times = (length, make) => Array.from({ length }, (_, i) => make(i));
const world = await startCluster(1, { consistentDatabases: '1' });
const listOf = (items) => [`*${items.length}`, ...items].join(' ');

describe.each([0, 1])('database %i', (database) => {
  const send = connectIn(world, 0);
  const random = new SeedRandom(7).stream('commands');
  const draw = (count) => random.uint32() % count;

  test('a sorted set keeps both orders and both ends', async () => {
    await send(`SELECT ${database}`);
    const scores = new Map();
    const sorted = () => [...scores].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1));
    for (let step = 0; step < 80; step++) {
      const { size } = scores;
      if (step % 4 === 3) {
        const first = [0, draw(size), size - 3][draw(3)];
        const gone = sorted().slice(first, first + 1 + draw(step % 8 === 3 ? 5 : size / 2));
        for (const [name] of gone) scores.delete(name);
        expect(await send(`ZREMRANGEBYRANK z ${first} ${first + gone.length - 1}`)).toBe(`:${gone.length}`);
      } else {
        const pairs = times(step % 20 === 0 ? 2500 : 1 + draw(200), () => [draw(1000) - 500, `m${draw(4000)}`]);
        for (const [score, name] of pairs) scores.set(name, score);
        expect(await send(`ZADD z ${pairs.flat().join(' ')}`)).toBe(`:${scores.size - size}`);
      }
      const [all, last] = [sorted(), 2 + draw(12)];
      expect(await send(`ZRANGE z 1 ${last} WITHSCORES`)).toBe(listOf(all.slice(1, last + 1).flat()));
      expect(await send(`ZREVRANGE z 0 ${last} WITHSCORES`)).toBe(
        listOf(
          all
            .reverse()
            .slice(0, last + 1)
            .flat(),
        ),
      );
    }
    await send('ZUNIONSTORE {z}copy 1 z');
    for (const key of ['z', '{z}copy']) {
      expect(await send(`ZRANGE ${key} 0 -1 WITHSCORES`)).toBe(listOf(sorted().flat()));
      expect(await send(`ZMSCORE ${key} ${[...scores.keys()].join(' ')}`)).toBe(listOf([...scores.values()]));
    }
  }, 30_000);

  test('a bulk HSET counts new fields once, and ends the deadlines of old ones', async () => {
    await send('HSET h f1 v f2 v kept v', 'HEXPIRE h 100 FIELDS 3 f1 f2 kept');
    expect(await send(`HSET h ${times(300, (i) => `f${i} v`).join(' ')} f2 last`)).toBe(':298');
    expect(await send('HTTL h FIELDS 3 f1 f2 kept', 'HGET h f2', 'HLEN h')).toBe('*3 :-1 :-1 :100 last :301');
    expect(await send(`SADD h ${times(300, String).join(' ')}`)).toMatch('-WRONGTYPE');
  });
});

test('a bulk SADD changes a page once for many members', async () => {
  const send = connectIn(world, 0);
  using edits = vi.spyOn(Changes.prototype, 'edit');
  expect(await send('SELECT 1', `SADD s ${times(2000, (i) => (i * 7) % 2000).join(' ')}`)).toBe('+OK :2000');
  expect(edits.mock.calls.length).toBeLessThan(400);
});

test.each(['ZREVRANGE top 0 9', 'XADD log * f v'])('a repeated %s on a large key opens no cursor', async (line) => {
  const send = connectIn(world, 0);
  await send(`ZADD top ${times(200, (i) => `${i} m${i}`).join(' ')}`, ...times(200, () => 'XADD log * f v'));
  using walks = vi.spyOn(ReadPath.prototype, 'walk');
  for (let i = 0; i < 50; i++) await send(line);
  // The first command and background work open a few.
  expect(walks.mock.calls.length).toBeLessThan(10);
});
