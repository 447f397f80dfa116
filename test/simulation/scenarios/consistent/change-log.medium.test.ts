/** The limits, errors and edges of the change log. The serial replay with `--changes` checks its order at random. */
import { expect, test } from 'vitest';
import { groupsOf } from '../../consistent/replicas.ts';
import { textOf } from '../../workloads/kind.ts';
import { errorLike } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

const ALONE = { nodes: 1, n: 1, r: 1, w: 1 };

async function withLog(settings, ...options: string[]) {
  const started = await start(settings);
  const { say } = started;
  const history = async (...more: string[]) => {
    const reply = await say('KVD.DATABASE', 'HISTORY', '1', ...more);
    return Object.fromEntries(range(reply.length / 2).map((i) => [textOf(reply[2 * i]), reply[2 * i + 1]]));
  };
  await history('KEEP', '3600000', ...options);
  /** The next position, and each entry as lines. */
  const read = async (position: string, ...more: string[]) => {
    const [next, entries] = await say('KVD.CHANGES', position, ...more);
    return [textOf(next), entries.map(([, , , changes]) => changes.map((change) => change.map(textOf).join(' ')))];
  };
  return { ...started, history, read };
}

test('a change is an effect, and an undone command or transaction leaves none', async () => {
  const { say, read, scenario } = await withLog({ ...ALONE, shards: 2 });
  await say('SADD', 's', 'a');
  await say('SPOP', 's');
  await say('SET', 'k', 'text', 'PX', '50');
  const deadlineMs = await say('PEXPIRETIME', 'k');
  await say('EVAL', "redis.pcall('incr', 'k') redis.call('rpush', 'l', 1, 2) return 1", '0');
  expect(await say('EVAL', "redis.call('set', 'lost', 1) while true do end", '0')).toEqual(errorLike(/steps/));
  await scenario.wait(500);
  expect((await read('0'))[1]).toEqual([
    ['write SADD s a'],
    ['write SREM s a'],
    [`write SET k text PXAT ${deadlineMs}`],
    ['write RPUSH l 1 2'],
    ['expired DEL k'],
  ]);
});

test('a list that LMOVE empties and fills keeps its deadline in the changes', async () => {
  const { say, read } = await withLog(ALONE);
  await say('RPUSH', 'l', 'x');
  await say('PEXPIREAT', 'l', '9000000000000');
  const [position] = await read('$');
  await say('LMOVE', 'l', 'l', 'LEFT', 'RIGHT');
  expect((await read(position))[1][0].at(-1)).toBe('write PEXPIREAT l 9000000000000');
});

test('an edit of a document is logged with its deadline', async () => {
  const { say, read } = await withLog(ALONE);
  await say('JSON.SET', 'j', '$', '[]');
  await say('PEXPIREAT', 'j', '9000000000000');
  const [position] = await read('$');
  await say('JSON.ARRAPPEND', 'j', '$', '1');
  expect((await read(position))[1]).toEqual([['write JSON.SET j $ [1]', 'write PEXPIREAT j 9000000000000']]);
});

test('a trim that passes a pending entry is logged as a trim, which leaves the highest deleted ID', async () => {
  const { pipeline, say, read } = await withLog(ALONE);
  const entries = [1, 2, 3].map((i) => `XADD s ${i}-1 f v`);
  const lines = [...entries, 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g c STREAMS s >', 'XACK s g 2-1'];
  await pipeline(lines.map((line) => line.split(' ')));
  const [position] = await read('$');
  await say('XTRIM', 's', 'MAXLEN', '0', 'ACKED');
  expect((await read(position))[1]).toEqual([['write XTRIM s MAXLEN 2 ACKED']]);
});

test('the counts of a stream stop at the most that a command can set', async () => {
  const { pipeline, read } = await withLog(ALONE);
  const send = (...lines) => pipeline(lines.map((line) => line.split(' ')));
  const most = `${2n ** 63n - 1n}`;
  await send('XADD s 1-1 f v', `XSETID s 1-1 ENTRIESADDED ${most}`, `XGROUP CREATE s g 1-1 ENTRIESREAD ${most}`);
  await send('XADD s 2-1 f v', `XCLAIM s g c 0 1-1 FORCE RETRYCOUNT ${most}`);
  const [position] = await read('$');
  await send('XREADGROUP GROUP g c STREAMS s >', 'XCLAIM s g c 0 1-1', 'XSETID s 3-1');
  expect((await read(position))[1].join().match(/\d{19}/g)).toEqual([most, most, most]);
});

test('a standby resets the highest deleted ID as a log of 0.6.0 says, and a client cannot', async () => {
  const { pipeline, say } = await start(ALONE);
  const trim = (id) => [
    ['XDEL', 's', id],
    ['XSETID', 's', '3-1', 'MAXDELETEDID', '0-0'],
  ];
  const deletedId = async () => textOf(await say('XINFO', 'STREAM', 's')).match(/max-deleted-entry-id\W+(\d+-\d+)/)[1];
  await pipeline([...[1, 2, 3].map((i) => ['XADD', 's', `${i}-1`, 'f', 'v']), ...trim('2-1')]);
  expect(await deletedId()).toBe('2-1');
  await say('KVD.DATABASE', 'ROLE', '1', 'STANDBY');
  await pipeline([['MULTI'], ['KVD.ADVANCE', '', 'a', '1'], ...trim('3-1'), ['EXEC']]);
  expect(await deletedId()).toBe('0-0');
});

test('writes stay in the order of their acknowledgements when a leader hands over', async () => {
  const { say, read, key, cluster, scenario } = await withLog({ shards: 4 });
  const keys = range(60).map((i) => key(i % 4, `k${i}`));
  for (const [i, each] of keys.entries()) {
    if (i === 10) cluster.up[1].databases.handOver();
    await say('SET', each, '');
    await scenario.wait(10);
  }
  expect(groupsOf(cluster.up[0]).map(({ status }) => status.leader)).not.toContain(cluster.up[1].id);
  expect((await read('0'))[1].flat()).toEqual(keys.map((each) => `write SET ${each} `));
});

test('blocked clients get UNBLOCKED when their database becomes a standby', async () => {
  const { say, key, cluster, scenario } = await start({ shards: 4 });
  const commands = [
    ['BLPOP', key(1), '0'],
    ['BLPOP', key(2), key(3), '0'],
    ['XREAD', 'BLOCK', '0', 'STREAMS', 's', '$'],
  ];
  const blocked = commands.map((command, i) => scenario.client(cluster.up[i], (link) => link.send([command])));
  await scenario.wait(500);
  await say('KVD.DATABASE', 'ROLE', '1', 'STANDBY');
  expect((await scenario.finish(Promise.all(blocked))).flat()).toEqual(Array(3).fill(errorLike(/^UNBLOCKED/)));
});

test('a blocked reader gets the next matching change, and its position passes the others', async () => {
  const { say, read, scenario, cluster } = await withLog({ shards: 4 });
  const [first] = await read('$');
  await say('SET', 'other', '1');
  const [passed, none] = await read(first, 'MATCH', 'user:*');
  expect([passed === first, none]).toEqual([false, []]);
  const blocked = scenario.client(cluster.up[1], (link) =>
    link.send([['KVD.CHANGES', passed, 'BLOCK', '0', 'MATCH', 'user:*']]),
  );
  await scenario.wait(3000);
  await say('MSET', 'other', '2', 'user:1', 'a');
  const writtenMs = scenario.nowMs;
  const [[, [[, , isLast, changes]]]] = await scenario.finish(blocked);
  expect([isLast, changes.map((change) => change.map(textOf))]).toEqual([1, [['write', 'SET', 'user:1', 'a']]]);
  expect(scenario.nowMs - writtenMs).toBeLessThan(200);
});

test('a large transaction comes in pieces, of which only the last says that it ends', async () => {
  const { say } = await withLog(ALONE);
  await say('RPUSH', 'l', ...range(3000).map((i) => `${i}`.padEnd(200, '.')));
  const [ends, elements] = [[], []];
  for (let position = '0', entries = [0]; entries.length > 0;) {
    [position, entries] = await say('KVD.CHANGES', textOf(position), 'COUNT', '3');
    for (const [, , isLast, changes] of entries) {
      ends.push(isLast);
      elements.push(...changes.flatMap((change) => change.slice(3).map((each) => Number.parseInt(textOf(each), 10))));
    }
  }
  expect(ends.length).toBeGreaterThan(10);
  expect([ends.indexOf(1), elements]).toEqual([ends.length - 1, range(3000)]);
});

test('the log stays within its size under churn, and a trimmed position is refused', async () => {
  const { say, pipeline, read, history, cluster } = await withLog({ ...ALONE, shards: 2 }, 'MAXBYTES', '1mb');
  const [first] = await read('$');
  for (let round = 0; round < 40; round++) {
    await pipeline(range(20).map((i) => ['SET', `k${i}`, `${round}`.padEnd(5000, '.')]));
    expect((await history()).bytes).toBeLessThanOrEqual(2 ** 20);
  }
  const stored = groupsOf(cluster.up[0]).flatMap(({ replica }) => {
    const { engine, prefix } = replica.member.log.partition;
    using cursor = engine.cursor({ gte: Buffer.from(`${prefix}g`, 'latin1'), lt: Buffer.from(`${prefix}h`, 'latin1') });
    return cursor.nextMany(1e6).map(([, value]) => value.length);
  });
  expect(stored.reduce((sum, each) => sum + each) / 2 ** 20).toBeCloseTo(0.9, 0.7);
  expect(await say('KVD.CHANGES', first)).toEqual(errorLike(/^GONE .* no longer kept/));
  expect((await read('0', 'COUNT', '1'))[1]).toHaveLength(1);
});

test('an idle database trims old changes, and then writes nothing; an idle reader keeps its place', async () => {
  const { say, read, history, scenario, cluster, untilIdle } = await withLog({ shards: 4 }, 'KEEP', '20000');
  const [first] = await read('$');
  await say('SET', 'k', 'v');
  const [last] = await read(first);
  const written = () =>
    cluster.up.flatMap(groupsOf).reduce((sum, { replica }) => sum + replica.member.log.lastIndex, 0);
  await untilIdle();
  const before = written();
  await scenario.wait(5000);
  expect(written()).toBe(before);
  await scenario.wait(20_000);
  const trimmed = written();
  expect(trimmed).toBeGreaterThan(before);
  await scenario.wait(30_000);
  expect([written(), (await history()).bytes]).toEqual([trimmed, 0]);
  expect(await say('KVD.CHANGES', first)).toEqual(errorLike(/^GONE/));
  expect(await read(last)).toEqual([last, []]);
});

test('a position is refused once the log has been off, and so are bad arguments', async () => {
  const { say, read, history } = await withLog(ALONE);
  const [first] = await read('$');
  expect(await say('KVD.CHANGES', 'yesterday')).toEqual(errorLike(/the position must be/));
  expect(await say('KVD.DATABASE', 'HISTORY', '0', 'KEEP', '5000')).toEqual(errorLike(/always writable/));
  await history('KEEP', '0');
  expect(await say('KVD.CHANGES', first)).toEqual(errorLike(/keeps no changes/));
  await say('SET', 'unlogged', '1');
  await history('KEEP', '5000');
  expect(await say('KVD.CHANGES', first)).toEqual(errorLike(/^GONE .* not of this change log/));
});

test('a reader needs the right to read each key that it gets', async () => {
  const { say, pipeline } = await withLog(ALONE);
  await say('ACL', 'SETUSER', 'app', 'on', '>p', '~app:*', '+@all');
  await say('MSET', 'app:1', 'a', 'secret', 'b');
  const [, all, own] = await pipeline([
    ['AUTH', 'app', 'p'],
    ['KVD.CHANGES', '0'],
    ['KVD.CHANGES', '0', 'MATCH', 'app:*'],
  ]);
  expect(all).toEqual(errorLike(/^NOPERM/));
  expect(own[1][0][3].map((change) => textOf(change[2]))).toEqual(['app:1']);
});

test.each([1, 4])(
  'a standby with %d shards applies a transaction once or not at all, and expires nothing',
  async (shards) => {
    const { say, pipeline, scenario } = await start({ ...ALONE, shards });
    const apply = async (from, to, ...commands) =>
      (await pipeline([['MULTI'], ['KVD.ADVANCE', from, to, '1'], ...commands, ['EXEC']])).at(-1);
    expect(await apply('', 'a', ['SET', 'k', '1'])).toEqual(errorLike(/not a standby/));
    await say('KVD.DATABASE', 'ROLE', '1', 'STANDBY');
    expect(await apply('', 'a', ['SET', 'k', '1', 'PXAT', '5'], ['RPUSH', 'l', 'x'])).toHaveLength(3);
    expect(await apply('', 'a', ['RPUSH', 'l', 'x'])).toEqual(errorLike(/^MOVEDON .* 'a'/));
    expect(await apply('a', 'b', ['RPUSH', 'l', 'y'], ['INCR', 'l'])).toEqual(errorLike(/^WRONGTYPE/));
    expect(await say('EVAL', "return redis.pcall('del', 'l')", '0')).toEqual(errorLike(/^READONLY/));
    await scenario.wait(1000);
    expect([await say('DBSIZE'), await say('LLEN', 'l'), textOf(await say('GET', 'k'))]).toEqual([2, 1, '1']);
    await say('KVD.DATABASE', 'ROLE', '1', 'PRIMARY');
    expect(await say('DBSIZE')).toBe(1);
    await say('KVD.DATABASE', 'ROLE', '1', 'STANDBY');
    expect(await apply('a', 'b', ['RPUSH', 'l', 'y'])).toEqual(errorLike(/^MOVEDON .* ''/));
  },
);

test('a database that is loading refuses all clients, and keeps its position when it becomes a standby', async () => {
  const { say, pipeline } = await start({ ...ALONE, shards: 2 });
  const role = async (...words) => {
    const reply = (await say('KVD.DATABASE', 'ROLE', '1', ...words)).map(textOf);
    return ['role', 'position'].map((name) => reply[reply.indexOf(name) + 1]);
  };
  await say('SET', 'k', 'v');
  expect(await say('KVD.DATABASE', 'ROLE', '1', 'LOADING')).toEqual(errorLike(/has keys/));
  await say('DEL', 'k');
  await role('LOADING');
  await pipeline([['MULTI'], ['KVD.ADVANCE', '', 'a', '1'], ['MSET', 'k', '1', 'l', '2'], ['EXEC']]);
  for (const command of [['GET', 'k'], ['MGET', 'k', 'l'], ['SCAN', '0'], ['DBSIZE'], ['KEYS', '*'], ['DEL', 'k']])
    expect(await say(...command), command[0]).toEqual(errorLike(/^LOADING/));
  expect(await role('STANDBY', 'FROM', 'LOADING')).toEqual(['standby', 'a']);
  expect(await role('LOADING', 'FROM', 'STANDBY')).toEqual(['loading', 'a']);
  await role('PRIMARY');
  // A tool that has missed the promotion must not undo it.
  expect((await role('STANDBY', 'FROM', 'LOADING'))[0]).toBe('primary');
  expect(textOf(await say('GET', 'k'))).toBe('1');
});
