/** Failures within the commit of a transaction across shards. Each node leads one shard, and shard 0 coordinates. */
import { expect, test, vi } from 'vitest';
import { groupOf } from '../../consistent/replicas.ts';
import { errorLike } from './database-scenario.ts';
import { range, start } from './sharded-scenario.ts';

const hasStep = ({ body }, ...kinds) =>
  body.requests?.some(({ request }) => kinds.includes(request.step?.kind)) === true;

async function startThree() {
  const all = await start({ shards: 3 });
  const { scenario, key, untilIdle, votersOf } = all;
  await untilIdle();
  const leaders = range(3).map((shard) => votersOf(shard)[0]);
  const appendTo = (shards, entry = leaders[0]) =>
    scenario.client(entry, (link) =>
      scenario.workload.append(
        link,
        shards.map((shard) => key(shard)),
      ),
    );
  const lengths = () => all.pipeline(range(3).map((shard) => ['LLEN', key(shard)]));
  return { ...all, leaders, appendTo, lengths };
}

test.each(range(3))('the leader of shard %i may crash at every message of a commit', async (shard) => {
  const { scenario, leaders, appendTo, lengths, untilIdle } = await startThree();
  const victim = leaders[shard];
  const counts = ({ from, to, type, body }) =>
    (from === victim || to === victim) &&
    (type === 'requests' || type === 'answers' || (from === victim && body.message?.body.entries?.length > 0));
  for (let step = 1, seen = 0; seen >= step - 1; step++) {
    seen = 0;
    scenario.drops = (delivery) => {
      if (counts(delivery) && ++seen === step) scenario.later(0, () => scenario.kill(victim));
      return false;
    };
    expect(await scenario.finish(appendTo([0, 1, 2], leaders[(shard + 1) % 3]))).toEqual([step, step, step]);
    await scenario.wait(300);
    scenario.drops = () => false;
    expect(await lengths()).toEqual([step, step, step]);
    await scenario.boot();
    await scenario.untilLeads(leaders[0]);
    await untilIdle();
  }
  expect((await lengths())[0]).toBeGreaterThan(8);
  await scenario.verify();
});

test('a prepared shard that hears nothing keeps its locks, and only those keys fail', async () => {
  const { scenario, leaders, appendTo, lengths, key, say } = await startThree();
  scenario.drops = (delivery) => hasStep(delivery, 'commit', 'inquire');
  expect(await scenario.finish(appendTo([0, 1]))).toEqual([1, 1]);
  const inDoubt = /^CLUSTERDOWN.* transaction \w+ has locked keys in shard 1 .* waits for shard 0/;
  expect([await say('LLEN', key(1)), await say('INCR', key(1, 'other'))]).toEqual([errorLike(inDoubt), 1]);
  expect(leaders[1].databases.host(1).status.shards.inDoubt).toEqual([expect.stringMatching(inDoubt)]);
  await scenario.verify();
  expect(await lengths()).toEqual([1, 1, 0]);
});

test('a coordinator locks and releases its own keys without a request', async () => {
  const { scenario, leaders, key, pipeline } = await startThree();
  const requests = vi.spyOn(groupOf(leaders[0], 0).forwarder, 'request');
  const commands = [['WATCH', key(1)], ['SET', key(1), '1'], ['MULTI'], ['INCR', key(0)], ['EXEC']];
  // The first watched key chooses the coordinator.
  expect((await pipeline([['WATCH', key(0)], ...commands], leaders[1])).at(-1)).toBeNull();
  const abortedMs = scenario.nowMs;
  expect(await pipeline([['INCR', key(0)]], leaders[1])).toEqual([1]);
  expect(scenario.nowMs - abortedMs).toBeLessThan(300);
  expect(requests).not.toHaveBeenCalled();
});

test('a decision stays until the last participant has it', async () => {
  const { scenario, appendTo, lengths } = await startThree();
  scenario.drops = (delivery) => delivery.shard === 2 && hasStep(delivery, 'commit');
  expect([await scenario.finish(appendTo([0, 1, 2])), await lengths()]).toEqual([
    [1, 1, 1],
    [1, 1, 1],
  ]);
});

test('a prepared lock outlasts a failover and a snapshot', async () => {
  const { scenario, leaders, appendTo, key, say } = await startThree();
  scenario.drops = (delivery) =>
    hasStep(delivery, 'commit', 'inquire') ||
    (delivery.shard === 1 && delivery.from === leaders[0] && /vote$/.test(delivery.type));
  await scenario.finish(appendTo([0, 1]));
  for (const _ of range(40)) await say('INCR', key(1, 'filler'));
  await scenario.restart(leaders[1], 'empty');
  await scenario.eventually(() => groupOf(leaders[1], 1)?.leadership !== undefined);
  expect(await scenario.read(leaders[1], key(1))).toEqual(errorLike(/has locked keys/));
  await scenario.verify();
});

test('a shard that was only read confirms its leader', async () => {
  const { scenario, leaders, key, pipeline } = await startThree();
  let isHeld = true;
  scenario.drops = (delivery) => isHeld && delivery.shard === 2 && hasStep(delivery, 'lock');
  const read = scenario.client(leaders[0], (link) =>
    link.send([['MULTI'], ['MGET', key(0), key(1), key(2)], ['EXEC']]),
  );
  await scenario.wait(50);
  scenario.kill(leaders[1]);
  expect(
    await pipeline(
      [
        ['INCR', key(1)],
        ['INCR', key(2)],
      ],
      leaders[2],
    ),
  ).toEqual([1, 1]);
  isHeld = false;
  expect((await scenario.finish(read))[2][0].map(Number)).toEqual([0, 1, 1]);
});

test('a late commit does not hit a later attempt', async () => {
  const { scenario, leaders, appendTo, lengths } = await startThree();
  let late = null;
  scenario.drops = (delivery) => hasStep(delivery, 'commit') && Boolean((late ??= delivery));
  await scenario.finish(appendTo([0, 1]));
  expect(await lengths()).toEqual([1, 1, 0]);
  scenario.drops = (delivery) => delivery.shard === 2 && hasStep(delivery, 'prepare');
  const second = appendTo([0, 1, 2]);
  await scenario.wait(200);
  late.repeat();
  await scenario.wait(200);
  scenario.kill(leaders[0]);
  await scenario.finish(second);
  await scenario.verify();
  expect(await lengths()).toEqual([1, 1, 0]);
});

test('a key that only a discarded run has named does not fail a script, although its lock is in doubt', async () => {
  const { scenario, leaders, appendTo, key, pipeline, say } = await startThree();
  await say('SET', key(2, 'done'), '1');
  scenario.drops = (delivery) => hasStep(delivery, 'commit', 'inquire');
  await scenario.finish(appendTo([0, 1]));
  expect(await scenario.read(leaders[1], key(1))).toEqual(errorLike(/has locked keys/));
  const script = "if redis.call('get', ARGV[1]) then return 7 end return redis.call('llen', ARGV[2])";
  expect(await pipeline([['EVAL', script, '1', key(0, 'free'), key(2, 'done'), key(1)]])).toEqual([7]);
});

test('a script does not wait for a shard that only a discarded run has needed', async () => {
  const { scenario, cluster, key, say } = await startThree();
  await say('SET', key(2, 'done'), '1');
  scenario.drops = ({ shard }) => shard === 1;
  const script = "if redis.call('get', ARGV[1]) then return 7 end return redis.call('llen', ARGV[2])";
  const call = ['EVAL', script, '1', key(0, 'free'), key(2, 'done'), key(1)];
  // At first the shard still seems to serve.
  for (const _ of cluster.up) expect(await say(...call)).toBe(7);
  expect(await say('LLEN', key(1))).toEqual(errorLike(/^CLUSTERDOWN/));
});

test('a script logs nothing that it has computed from data that was not fetched', async () => {
  const { cluster, key, say } = await startThree();
  await say('SET', key(1), 'real');
  await say('EVAL', "redis.log(redis.LOG_WARNING, tostring(redis.call('get', ARGV[1])))", '1', key(0), key(1));
  const lines = cluster.up.flatMap(({ runtime }) => runtime.logged.filter((line) => line.includes('script-log')));
  expect(lines).toEqual([expect.stringContaining('text=real')]);
});
