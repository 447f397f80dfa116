/** DUMP and RESTORE between kvd and real servers, in both directions. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Channel } from '../../packages/cli/src/kvctl/transfer/channel.ts';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import {
  connectTo,
  contentsOf,
  fillWithEveryEncoding,
  range,
  SERVER_PROGRAMS,
  startRedis,
} from './support/migration.ts';

let cluster: DevCluster;
let kvd: Channel;

beforeAll(async () => {
  cluster = await DevCluster.start(3, PATIENT);
  kvd = await connectTo(cluster.port);
  // A step of a large RESTORE takes seconds on a busy machine.
  await kvd.send(['KVD.KEYSPACE', 'SET', 'DEFAULT', 'TIMEOUT', '30000']);
});
afterAll(async () => {
  kvd.close();
  await cluster.stop();
});

async function copyAll(from, to) {
  await to.send(['FLUSHALL']);
  for (const key of await from.send(['KEYS', '*'])) {
    const [payload, atMs] = await from.sendAll([
      ['DUMP', key],
      ['PEXPIRETIME', key],
    ]);
    expect(await to.send(['RESTORE', key, `${Math.max(0, atMs)}`, payload, 'ABSTTL']).catch(String), `${key}`).toBe(
      'OK',
    );
  }
}

async function expectRoundTrip(redis) {
  const contents = await contentsOf(redis.port, [0]);
  await copyAll(redis.channel, kvd);
  expect(await contentsOf(cluster.port, [0])).toEqual(contents);
  await copyAll(kvd, redis.channel);
  expect(await contentsOf(redis.port, [0])).toEqual(contents);
}

test.each(SERVER_PROGRAMS.filter(({ isInstalled }) => isInstalled))(
  'every type goes to kvd and back to $program',
  async ({ program }) => {
    const redis = await startRedis(['--sanitize-dump-payload', 'yes'], program);
    // Valkey cannot read Redis's encoding of fields that expire.
    await fillWithEveryEncoding({ ...redis, hasFieldExpiry: redis.hasFieldExpiry && !program.includes('valkey') });
    const boundary = await redis.say('DUMP stream:boundary');
    await kvd.send(['RESTORE', 'copy', '0', boundary, 'REPLACE']);
    const restored = redis.channel.send(['RESTORE', 'copy', '0', await kvd.send(['DUMP', 'copy'])]);
    // A server that may misread it must refuse it by its version.
    expect(await restored.catch(String)).toMatch(/^OK$|payload version/);
    await redis.say('DEL copy stream:boundary');
    await expectRoundTrip(redis);
  },
);

test('collections beyond the limit of one write go to kvd and back', async () => {
  const redis = await startRedis(['--sanitize-dump-payload', 'yes']);
  const numbers = range(40_000).map(String);
  await redis.channel.sendAll([
    ['RPUSH', 'list', ...numbers],
    ...numbers.map((n) => ['XADD', 'stream', `${n}-1`, 'n', n]),
  ]);
  await redis.say('EXPIRE list 3600; XGROUP CREATE stream g 0; XREADGROUP GROUP g c COUNT 3 STREAMS stream >');
  await expectRoundTrip(redis);
  const payload = await redis.say('DUMP list');
  await expect(kvd.send(['RESTORE', 'list', '0', payload])).rejects.toThrow('BUSYKEY');
  expect(
    await kvd.sendAll([
      ['RESTORE', 'list', '1', payload, 'REPLACE', 'ABSTTL'],
      ['EXISTS', 'list'],
    ]),
  ).toEqual(['OK', 0]);

  const other = await connectTo(cluster.port + 1);
  onTestFinished(() => other.close());
  const disturbed = kvd.send(['RESTORE', 'list', '0', payload]).catch(String);
  await other.send(['BLPOP', 'list', '0']);
  expect(await disturbed).toMatch(/another client wrote the key/);
  expect(await kvd.sendAll([['LLEN', 'list'], ['DBSIZE']])).toEqual([numbers.length - 1, 2]);
});
