/** The work of everyday reads, counted on three nodes whose messages take one turn each. */
import { applyWrite, decodeRecord, encodeRecord, itemsOf } from '@kvd/replication';
import { expect, test, vi } from 'vitest';
import { NODES, startCluster } from '../benchmarks/requests/work/cluster.ts';
import { ReadPath } from '../packages/lsm/src/reads/read-path.ts';
import { Outbox } from '../packages/node/src/always-writable/driver/outbox.ts';
import { CommandRunner } from '../packages/node/src/always-writable/replica/commands/command-runner.ts';
import { ReplicaMerge } from '../packages/node/src/always-writable/replica/replica-merge.ts';
import { connectIn } from './inline-client.ts';

const times = (length, make) => Array.from({ length }, (_, i) => make(i));
const world = await startCluster(NODES, {});

const connect = (node) => connectIn(world, node);

test.each([
  [['HSET h b 2 a 1'], 'HINCRBY h b 5', 'HGETALL h', '*4 a 1 b 7'],
  [['HSET e a 1 b 2', 'HEXPIRE e 100 FIELDS 1 a'], 'HPEXPIRE e 5 FIELDS 1 b', 'HGETALL e', '*2 a 1'],
  [['SADD s a b c'], 'SREM s b', 'SMEMBERS s', '*2 a c'],
  [['RPUSH l a b c'], 'LPUSH l z', 'LRANGE l 0 2', '*3 z a b'],
  [['ZADD z 1 a 2 b'], 'ZADD z 3 a', 'ZREVRANGE z 0 0 WITHSCORES', '*2 a 3'],
  [['XADD x 1-1 f v', 'XADD x 2-1 g w'], 'XDEL x 1-1', 'XRANGE x - +', '*1 *2 2-1 *2 g w'],
])('after %s and %s, a repeated %s opens no cursor', async (writes, change, read, reply) => {
  const send = connect(0);
  for (const line of [...writes, read, change]) await send(line);
  await world.wait(10);
  using walks = vi.spyOn(ReadPath.prototype, 'walk');
  const { read: run } = CommandRunner.prototype;
  const cursors = [];
  using _ = vi.spyOn(CommandRunner.prototype, 'read').mockImplementation(function (...args) {
    walks.mockClear();
    const ran = run.apply(this, args);
    cursors.push(walks.mock.calls.length);
    return ran;
  });
  expect([await send(read), cursors]).toEqual([reply, [0]]);
});

test.each([0, 1, 2])('a pipeline of 20 reads through node %i takes one round trip', async (node) => {
  const send = connect(node);
  const reads = times(20, (i) => `HGETALL user:${i}`);
  await send(...times(20, (i) => `HSET user:${i} f v`));
  await send(...reads);
  const requests = [];
  const { send: real } = Outbox.prototype;
  using _ = vi.spyOn(Outbox.prototype, 'send').mockImplementation(function (to, message) {
    if (message.kind === 'fetch' || message.kind === 'forward-batch') requests.push(world.nowMs);
    real.call(this, to, message);
  });
  expect(await send(...reads)).toBe(times(20, () => '*2 f v').join(' '));
  // Each peer gets the reads that it coordinates, and a pre-read for those of the entry node.
  expect(requests).toEqual(times(4, () => requests[0]));
});

test.each([0, 1, 2])('a read through node %i shows a delete that only the coordinator has missed', async (node) => {
  const [send, key] = [connect(node), `{missed}${node}`];
  using replicate = vi.spyOn(ReplicaMerge.prototype, 'replicate');
  await send(`HSET ${key} f v`);
  await world.wait(10);
  const [{ address, record }] = itemsOf(replicate.mock.calls[0][1].items[0]);
  const header = decodeRecord(record);
  const [{ dot, hybridTime }] = header.values;
  const foreign = { dot: { actor: `\0\x09${dot.actor.slice(2)}`, counter: 1 }, hybridTime: hybridTime + 1 };
  const deleted = applyWrite(header, { ...foreign, stable: 0, value: 'tombstone', supersedes: 'held' });
  for (const owner of replicate.mock.contexts) owner.merge([{ address, record: encodeRecord(deleted) }], () => {});
  expect(await send(`HGETALL ${key}`)).toBe('*0');
});

test.each([
  ['elements', 126, 5],
  ['bytes', 14, 1000],
])("a list is read whole while it crosses the cache's limit on %s", async (key, count, length) => {
  const send = connect(0);
  const list = times(count, (i) => `${i}`.padEnd(length, 'v'));
  await send(`RPUSH ${key} ${list.join(' ')}`);
  for (let step = 0; step < 11; step++) {
    expect(await send(`LRANGE ${key} 0 -1`)).toBe(`*${list.length} ${list.join(' ')}`);
    if (step < 5) list.push(`n${step}`.padEnd(length, 'v'));
    else list.shift();
    await send(step < 5 ? `RPUSH ${key} ${list.at(-1)}` : `LPOP ${key}`);
  }
});
