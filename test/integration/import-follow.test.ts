/** `kvctl import --follow` from real Redis servers that are being written, into a three-node cluster. */
import { spawnSync } from 'node:child_process';
import { connect, createServer } from 'node:net';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import {
  connectTo,
  contentsOf,
  fillWithEveryEncoding,
  type Redis,
  range,
  SERVER_PROGRAMS,
  startRedis,
  startRedisCluster,
} from './support/migration.ts';
import { fromSources, Program } from './support/program.ts';
import { startWriting } from './support/redis-writer.ts';

const DISKLESS = ['--repl-diskless-sync', 'yes', '--repl-diskless-sync-delay', '0'];
const FROM_DISK = ['--repl-diskless-sync', 'no'];

let cluster: DevCluster;

beforeAll(async () => {
  cluster = await DevCluster.start(3, ['--restart-delay', '2s', ...PATIENT]);
});
beforeEach(() => expect.poll(() => askKvd('FLUSHALL')).toBe('OK'));
afterAll(() => cluster?.stop());

async function askKvd(command: string): Promise<unknown> {
  const channel = await connectTo(cluster.port + 2);
  return channel.send(command.split(' ')).finally(() => channel.close());
}

/** Resolves once the snapshot is loaded. */
async function follow({ url }: Redis, ...flags: readonly string[]) {
  const args = ['-p', `${cluster.port}`, 'import', '--json', '--from', url, '--follow', ...flags];
  const program = new Program([...fromSources.kvctl, ...args]);
  onTestFinished(() => void program.child.kill('SIGKILL'));
  await program.line('"following"');
  const result = async () => {
    const { code } = await program.ended;
    return {
      code,
      ...JSON.parse(program.lines.find((line) => /^\{"(?:ok|error)"/.test(line)) ?? program.lines.join()),
    };
  };
  const cutOver = () => {
    program.child.kill('SIGINT');
    return result();
  };
  /** Waits until the stream has brought this many more writes. */
  const receives = async (count: number) => {
    const received = async () => JSON.parse(await program.line('"lagMs"', program.lines.length)).received;
    const goal = (JSON.parse(program.lines.at(-1) as string).received ?? 0) + count;
    while ((await received()) < goal);
  };
  return { program, result, cutOver, receives };
}

/** Returns once all earlier writes of the connection are in kvd. */
async function applied(redis: Redis): Promise<void> {
  expect(await redis.say('WAIT 1 14000')).toBe(1);
}

for (const [i, { program, isInstalled }] of SERVER_PROGRAMS.entries()) {
  test.skipIf(!isInstalled)(`${program} under load is equal after the cut-over, and so is its export`, async () => {
    const redis = await startRedis(DISKLESS, program);
    await fillWithEveryEncoding(redis);
    const stopWriting = await startWriting(redis.port, i + 1);
    const following = await follow(redis, '--no-verify');
    await following.receives(1000);
    await redis.say('CLIENT KILL TYPE replica; SWAPDB 1 15; SELECT 2; FLUSHDB');
    await following.receives(2000);
    await stopWriting();
    const report = await following.cutOver();
    expect(report).toMatchObject({ code: 0, follow: { resumptions: 1 } });
    expect(report.follow.replayed).toBeGreaterThan(100);
    const expected = await contentsOf(redis.port);
    expect(await contentsOf(cluster.port + 1)).toEqual(expected);

    const fresh = await startRedis([], program);
    const exported = spawnSync(process.execPath, [...fromSources.kvctl, '-p', `${cluster.port}`, 'export'], {
      maxBuffer: 2 ** 28,
    });
    spawnSync('redis-cli', ['-p', `${fresh.port}`, '--pipe'], { input: exported.stdout });
    expect(await contentsOf(fresh.port)).toEqual(await contentsOf(cluster.port));
  });
}

test('writes to large collections are replayed, and copy nothing', async () => {
  const redis = await startRedis(FROM_DISK);
  const items = range(2000).map(String);
  await redis.channel.sendAll([
    ['RPUSH', 'queue', ...items],
    ['ZADD', 'scores', ...items.flatMap((i) => [i, i])],
  ]);
  const following = await follow(redis);
  for (const i of range(200))
    await redis.say(`RPUSH queue new${i}; LPOP queue; ZINCRBY scores 5 ${i}; EXPIRE queue 900`);
  expect(await following.cutOver()).toMatchObject({ code: 0, different: 0, follow: { replayed: 800, copied: 0 } });
});

test('a key that expires in kvd before its extension arrives is copied again', async () => {
  const redis = await startRedis(FROM_DISK);
  await redis.say('HSET session a 1; RPUSH list a');
  const following = await follow(redis, '--no-verify');
  await redis.say('PEXPIRE session 3000; PEXPIRE list 3000');
  await expect.poll(() => askKvd('PTTL list')).toBeGreaterThan(0);
  following.program.child.kill('SIGSTOP');
  await redis.say('HSET session b 2; EXPIRE session 900; PERSIST list');
  await expect.poll(() => askKvd('EXISTS session list')).toBe(0);
  following.program.child.kill('SIGCONT');
  expect(await following.cutOver()).toMatchObject({ code: 0 });
  expect(await askKvd('HLEN session')).toBe(2);
  expect(await contentsOf(cluster.port)).toEqual(await contentsOf(redis.port));
});

test('a key that cannot be imported stops counting once the source deletes it', async () => {
  const redis = await startRedis(FROM_DISK);
  await redis.say('SETRANGE old 9000000 x; SET turns 1');
  const following = await follow(redis);
  await redis.say('DEL old; SETRANGE turns 9000000 x');
  expect(await following.cutOver()).toMatchObject({ code: 1, failed: 1, failures: [{ key: 'turns' }], different: 1 });
  expect(await contentsOf(cluster.port)).toEqual({ '0:turns': { type: 'string', items: ['1'], expiry: -1 } });
});

test('the exit code is 1 if the source is still written, or kvd was', async () => {
  const redis = await startRedis(FROM_DISK);
  const first = await follow(redis);
  await redis.say('SET a 1');
  await applied(redis);
  await askKvd('SET early 2');
  expect(await first.cutOver()).toMatchObject({ code: 1, differences: [{ key: 'early' }] });
  await expect(follow(redis)).rejects.toThrow('needs an empty cluster');

  await askKvd('FLUSHALL');
  const second = await follow(redis, '--no-verify');
  const stopWriting = await startWriting(redis.port, 7);
  const report = await second.cutOver().finally(stopWriting);
  expect(report).toMatchObject({ code: 1, problems: [expect.stringContaining('still being written')] });
});

test('a client that only deletes counts as a writer', async () => {
  const redis = await startRedis(FROM_DISK);
  const following = await follow(redis);
  let isDone = false;
  const report = following.cutOver().finally(() => (isDone = true));
  while (!isDone) await redis.say('DEL key');
  expect(await report).toMatchObject({ code: 1, problems: [expect.stringContaining('still being written')] });
});

test('a stream that the source changed without replicating it is copied again', async () => {
  const redis = await startRedis(FROM_DISK);
  await redis.say('XADD s 1-1 a 1; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >');
  const following = await follow(redis);
  await redis.say('XREADGROUP GROUP g c STREAMS s 0');
  expect(await following.cutOver()).toMatchObject({ code: 0, copiedAgain: [{ key: 's' }] });
  expect(await contentsOf(cluster.port)).toEqual(await contentsOf(redis.port));
});

test('a replica is a good source only while it hears from its primary', async () => {
  const primary = await startRedis([...DISKLESS, '--repl-ping-replica-period', '1']);
  const replica = await startRedis([...DISKLESS, '--replicaof', '127.0.0.1', `${primary.port}`]);
  await primary.say('SET a 1');
  await applied(primary);
  expect(await (await follow(replica)).cutOver()).toMatchObject({ code: 0, written: 1 });

  await askKvd('FLUSHALL');
  await primary.say('CONFIG SET repl-ping-replica-period 3600');
  const following = await follow(replica);
  const report = following.cutOver();
  await following.program.line('waits until it hears from its primary');
  await primary.say('CONFIG SET requirepass changed; CLIENT KILL TYPE replica; SET late 1');
  const problem = expect.stringContaining('does not hear from its primary');
  expect(await report).toMatchObject({ code: 1, problems: [problem] });
  for (const flags of [[], ['--verify-only']])
    expect(await cluster.kvctl(1, 'import', '--from', replica.url, ...flags)).toMatchObject({
      code: 1,
      output: problem,
    });
});

test('a source with an encoding of the future is followed with ordinary commands', async () => {
  const redis = await startRedis(FROM_DISK);
  await redis.say('HSET future a 1; RPUSH list a');
  // Replaces the type of a small hash, in the snapshot and in DUMP.
  const proxy = createServer((client) => {
    const server = connect(redis.port, '127.0.0.1').on('error', () => {});
    client.on('error', () => {}).pipe(server);
    server.on('data', (chunk) => {
      client.write(
        chunk.toString('latin1').replace('\x10\x06future', 'c\x06future').replaceAll('\r\n\x10', '\r\nc'),
        'latin1',
      );
    });
  });
  await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void proxy.close());
  const following = await follow({ url: `redis://127.0.0.1:${proxy.address().port}` });
  await following.program.line('each key is read from the server');
  await redis.say('HINCRBY future a 1; RPUSH list b');
  expect(await following.cutOver()).toMatchObject({ code: 0, written: 2, copiedAgain: [] });
  expect(await contentsOf(cluster.port)).toEqual(await contentsOf(redis.port));
});

test('a link that cannot be resumed ends the import, and kvd keeps its keys', async () => {
  const redis = await startRedis([...FROM_DISK, '--enable-debug-command', 'yes']);
  await redis.say('SET a 1');
  const following = await follow(redis);
  await redis.say('MULTI; CLIENT KILL TYPE replica; FLUSHALL; DEBUG CHANGE-REPL-ID; EXEC');
  expect(await following.result()).toMatchObject({ code: 1, error: { code: 'CLI_SOURCE_FAILED' } });
  expect(await askKvd('EXISTS a')).toBe(1);
});

test('a Redis cluster is followed while a slot migrates and one node is flushed', async () => {
  const nodes = await startRedisCluster();
  const [from, to, flushed] = nodes;
  // Each node accepts the keys of its own slots.
  const everywhere = (command: string) => Promise.allSettled(nodes.map((node) => node.say(command)));
  for (const i of range(100)) await everywhere(`RPUSH list:${i} a b`);
  await from.say('RPUSH {b}1 a; RPUSH {b}2 a');
  const following = await follow(to);
  const slot = await from.say('CLUSTER KEYSLOT b');
  const [fromId, toId] = [await from.say('CLUSTER MYID'), await to.say('CLUSTER MYID')];
  await to.say(`CLUSTER SETSLOT ${slot} IMPORTING ${fromId}`);
  await from.say(`CLUSTER SETSLOT ${slot} MIGRATING ${toId}; RPUSH {b}1 b; MIGRATE 127.0.0.1 ${to.port} {b}1 0 5000`);
  await to.say('ASKING; RPUSH {b}1 c');
  await applied(to);
  await from.say(`MIGRATE 127.0.0.1 ${to.port} {b}2 0 5000`);
  for (const node of [to, from, flushed]) await node.say(`CLUSTER SETSLOT ${slot} NODE ${toId}`);
  await flushed.say('FLUSHALL');
  await to.say('RPUSH {b}2 d');
  for (const i of range(50)) await everywhere(`RPUSH list:${i} c`);
  expect(await following.cutOver()).toMatchObject({ code: 0, different: 0 });
  const expected = Object.assign({}, ...(await Promise.all(nodes.map(({ port }) => contentsOf(port, [0])))));
  expect(await contentsOf(cluster.port)).toEqual(expected);

  await askKvd('FLUSHALL');
  expect(await cluster.kvctl(1, 'import', '--from', from.url, '--verify')).toMatchObject({ code: 0 });
  expect(await contentsOf(cluster.port)).toEqual(expected);
});

test('no write is lost or doubled when the node that kvctl talks to is killed', async () => {
  const redis = await startRedis(DISKLESS);
  const stopWriting = await startWriting(redis.port, 11);
  const following = await follow(redis);
  await following.receives(500);
  const printed = cluster.program.lines.length;
  const killed = cluster.pid(1);
  process.kill(killed, 'SIGKILL');
  await following.receives(2000);
  await cluster.program.line('node-1', printed);
  await expect.poll(async () => (await cluster.kvctl(1, 'status')).code, { timeout: 90_000 }).toBe(0);
  await stopWriting();
  expect(await following.cutOver()).toMatchObject({ code: 0, different: 0, uncertain: [] });
  expect(await contentsOf(cluster.port)).toEqual(await contentsOf(redis.port));
});
