/** A field or member is part of a key of the engine, which has a limit. */
import { createClient } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import { ElasticCluster } from './support/elastic-cluster.ts';

test('a name that is too long is refused, not uncertain; reading it finds nothing, and no corruption', async () => {
  const cluster = await ElasticCluster.start(3);
  onTestFinished(() => cluster.stop());
  await cluster.until(1, 'status');
  // The absent owner gets hints, whose keys are longer: they have its name, and escape each zero.
  await cluster.kill(3);
  const client = await createClient({ socket: { port: cluster.portOf(1) }, RESP: 2 }).connect();
  onTestFinished(() => client.destroy());
  const ask = (...words) => client.sendCommand(words).catch(({ message }) => message);
  const writes = (name) => [
    ask('SADD', 's', 'short', name),
    ask('ZADD', 'z', '1', 'short', '2', name),
    ask('HSET', 'h', 'short', 'v', name, 'v'),
  ];
  for (const name of ['x'.repeat(200_000), 'x'.repeat(132 * 1024 - 14), '\0'.repeat(100_000)]) {
    expect(await Promise.all(writes(name))).toEqual(
      Array(3).fill(expect.stringMatching(/^ERR kvd: a field or member is too long/)),
    );
  }
  expect(await Promise.all(writes('x'.repeat(131 * 1024 - 1)))).toEqual([2, 2, 2]);
  const long = 'x'.repeat(200_000);
  const reads = [
    ['SISMEMBER', 's', long],
    ['SMISMEMBER', 's', long, 'short'],
    ['HGET', 'h', long],
    ['ZSCORE', 'z', long],
    ['SREM', 's', long],
  ];
  expect(await Promise.all(reads.map((words) => ask(...words)))).toEqual([0, [0, 1], null, null, 0]);
});
