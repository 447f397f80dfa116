/** Long work runs in steps. Other keys are served meanwhile, and nobody sees a part of it. */
import { expect, test } from 'vitest';
import { errorLike, memberOf } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

const MEMBERS = 3000;
const TRIM = [['MULTI'], ['ZREMRANGEBYSCORE', 'z', '0', '0'], ['INCR', 'runs'], ['EXEC']];

/** Starts a trim of every third member, and returns once some of its changes are in the log. */
async function duringTrim() {
  const { scenario, say } = await start({ tinySteps: true });
  await say('ZADD', 'z', ...range(MEMBERS).flatMap((i) => [`${i % 3}`, `member${i}`]));
  await scenario.settle();
  const [leader, entry] = scenario.voters;
  const { log } = memberOf(leader);
  const trim = scenario.client(entry, async (link) => (await link.send(TRIM)).at(-1));
  await scenario.eventually(() => log.lastIndex > log.appliedIndex + 2);
  return { scenario, leader, entry, log, trim, ask: (...args) => scenario.command(entry, ...args) };
}

test('other keys are written while a long write enters the log, and its own keys wait', async () => {
  const { scenario, log, trim, ask } = await duringTrim();
  const { appliedIndex } = log;
  expect([await ask('INCR', 'other'), log.appliedIndex]).toEqual([1, appliedIndex]);
  expect([await ask('ZCARD', 'z'), await scenario.finish(trim), await ask('DBSIZE')]).toEqual([2000, [1000, 1], 3]);
  await scenario.verify();
});

test('a long write runs once if its leader dies meanwhile, and the writes between its parts stay', async () => {
  const { scenario, leader, trim, ask } = await duringTrim();
  await ask('INCR', 'other');
  scenario.kill(leader);
  expect([await scenario.finish(trim), await ask('INCR', 'other')]).toEqual([[1000, 1], 2]);
  await scenario.verify();
});

test('nothing is left of a long write if all nodes die before its last part', async () => {
  const { scenario, ask } = await duringTrim();
  await ask('INCR', 'other');
  scenario.kill(...scenario.cluster.up);
  await scenario.verify();
  expect([await ask('ZREM', 'z', 'member0'), await ask('ZCARD', 'z'), await ask('DBSIZE')]).toEqual([1, 2999, 2]);
});

test('a long command that fails in a later step has no effect', async () => {
  const { say } = await start({});
  const pairs = range(300).flatMap((i) => [`k${i}`, 'v']);
  expect([await say('MSET', ...pairs, 'k'.repeat(70_000), 'v'), await say('DBSIZE')]).toEqual([errorLike(/key/), 0]);
});

test.each([1, 3])('long reads run on snapshots of %i shards', async (shards) => {
  const { scenario, cluster, say } = await start({ shards });
  await say('MSET', ...range(1500).flatMap((i) => [`k${i}`, 'v']));
  const commands = (i) => [
    ['KEYS', '*'],
    ['RENAME', `k${i}`, `renamed${i}`],
  ];
  const clients = range(6)
    .flatMap(commands)
    .map((args) => scenario.client(cluster.up[0], (link) => link.send([args])));
  const lists = (await scenario.finish(Promise.all(clients))).flat().filter(Array.isArray);
  expect(lists.map(({ length }) => length)).toEqual(range(6).map(() => 1500));
  expect(cluster.probes.get(shards === 1 ? 'long-read' : 'keys-listed')).toBeGreaterThanOrEqual(6);
});

test('searches, sorts and set algebra give the same replies in steps as at once', async () => {
  const numbers = range(300).map(String);
  const lines = [
    'SINTER s s',
    'SUNION s t',
    'SINTERCARD 2 s s',
    'ZDIFF 2 g t',
    'SORT s DESC STORE l',
    'LINSERT l AFTER 1 x',
    'LINSERT l AFTER y x',
    'SORT_RO l ALPHA',
    'GEOSEARCH g FROMLONLAT 0 0 BYRADIUS 900 km ASC',
    'MSETNX a 1 b 2',
    'MSETNX c 1 a 2',
  ];
  const runs = [];
  for (const tinySteps of [false, true]) {
    const { cluster, say } = await start({ tinySteps });
    await say('SADD', 's', ...numbers);
    await say('GEOADD', 'g', ...numbers.flatMap((i) => [`${i / 100}`, '0', i]));
    const [before, replies] = [cluster.probes.get('long-transaction'), []];
    for (const line of lines) replies.push(await say(...line.split(' ')));
    if (tinySteps) expect(cluster.probes.get('long-transaction') - before).toBe(lines.length);
    runs.push(replies);
  }
  expect(runs[1]).toEqual(runs[0]);
});
