/** Commands that need no value neither read, write nor send a large one. Counted on three nodes. */
import { Engine } from '@kvd/lsm';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { NODES, startCluster } from '../benchmarks/work/cluster.ts';
import { TableCache } from '../packages/lsm/src/cache/table-cache.ts';
import { ReadLatency } from '../packages/lsm/src/reads/read-latency.ts';
import { RecordCache } from '../packages/node/src/consistent/pages/record-cache.ts';
import { memoryOf } from '../packages/node/src/consistent/pages/records.ts';
import { Overlay } from '../packages/node/src/consistent/transactions/overlay.ts';
import { connectIn } from './inline-client.ts';

const BYTES = 60_000;
const VALUE = 'v'.repeat(BYTES);
const opens = vi.spyOn(Engine, 'open');
const world = await startCluster(NODES, { consistentDatabases: '1' });
expect(await connectIn(world, 0)('KVD.DATABASE SET 2 CONSISTENT SHARDS 4')).toBe('+OK');
await world.wait(10_000);
const engines = await Promise.all(opens.mock.results.map(({ value }) => value));
afterAll(() => vi.restoreAllMocks());

async function onAllEngines(work) {
  // Followers apply a write with the next heartbeat.
  await world.wait(350);
  let done = 0;
  for (const engine of engines) void work(engine).then(() => done++);
  await world.run(() => done === engines.length);
}

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** How often the work has touched a large value: in blob files, in a leader's cache, and in commits. */
async function valuesTouchedBy(work) {
  const loaded = () => sum(engines.map((engine) => engine.stats().reads.blobsRead));
  const [before, { commit }, committed] = [loaded(), Engine.prototype, []];
  using blobs = vi.spyOn(TableCache.prototype, 'readBlob');
  using cached = vi.spyOn(RecordCache.prototype, 'get');
  using _ = vi.spyOn(Engine.prototype, 'commit').mockImplementation(function (batch, ...rest) {
    committed.push(batch.byteLength);
    commit.call(this, batch, ...rest);
  });
  await work();
  await world.wait(20);
  const sizes = [...cached.mock.results.map(({ value }) => memoryOf(value)), ...committed];
  return loaded() - before + blobs.mock.calls.length + sizes.filter((bytes) => bytes > BYTES / 20).length;
}

const KEYS = ['{t}a', '{t}b', 'c'];
const CASES = [
  [['EXISTS c'], ':1'],
  [['EXISTS {t}a {t}b c none'], ':3'],
  [['TOUCH c'], ':1'],
  [['TYPE c'], '+string'],
  [['STRLEN c'], `:${BYTES}`],
  [['TTL c'], ':1000'],
  [['TTL {t}a', 'STRLEN {t}b'], `:1000 :${BYTES}`],
  [['EXPIRE c 50'], ':1'],
  [['PERSIST c', 'EXPIRE c 70', 'TTL c'], ':1 :1 :70'],
  [['WATCH c', 'MULTI', 'EXPIRE c 9', 'STRLEN c', 'EXEC'], `+OK +OK +QUEUED +QUEUED *2 :1 :${BYTES}`],
  [[`EVAL "redis.call('EXPIRE',KEYS[1],9) return redis.call('TTL',KEYS[1])" 1 c`], ':9'],
  [['SET c other NX'], '$-1'],
  [['KEYS c'], '*1 c'],
  [['SCAN 0 MATCH c TYPE hash COUNT 100000'], /\*0$/],
  [['SET c small'], '+OK', 'small'],
  [['DEL c'], ':1', '$-1'],
  [['UNLINK {t}a {t}b c'], ':3', '$-1'],
];

describe.each([
  ['always writable', 0, false],
  ['always writable, on a slow disk', 0, true],
  ['consistent', 1, false],
  ['with shards', 2, false],
])('%s', (_, database, isSlow) => {
  let node = 0;
  test.each(CASES.map(([lines, reply, left = VALUE]) => [lines, reply, left]))('%s', async (lines, reply, left) => {
    const send = connectIn(world, node++ % NODES);
    await send(`SELECT ${database}`, ...KEYS.map((key) => `SET ${key} ${VALUE} EX 1000`));
    await onAllEngines((engine) => engine.flush());
    // What a script needs is not known in advance, so its keys are prefetched whole.
    using _slow = vi
      .spyOn(ReadLatency.prototype, 'isSlow', 'get')
      .mockReturnValue(isSlow && !lines[0].startsWith('EVAL'));
    expect(await valuesTouchedBy(async () => expect(await send(...lines)).toMatch(reply))).toBe(0);
    expect((await send('GET c')) === left).toBe(true);
  });
});

test('a key whose deadline is renewed all the time is seldom rewritten, and survives compactions', async () => {
  const send = connectIn(world, 0);
  await send(`SET hot ${VALUE}`);
  const touched = await valuesTouchedBy(async () => {
    for (let i = 1; i <= 200; i++) await send(`EXPIRE hot ${100 * i}`);
  });
  expect(touched).toBeLessThan(0.05 * 200 * NODES);
  await onAllEngines((engine) => engine.compactRange());
  expect(await send('KVD.WITH R 3 TTL hot', 'KVD.WITH R 3 GET hot')).toBe(`:20000 ${VALUE}`);
});

test('an MGET across shards fetches all large values in one round', async () => {
  const [send, keys] = [connectIn(world, 0), Array.from({ length: 12 }, (_, i) => `k${i}`)];
  await send('SELECT 2', ...keys.map((key) => `SET ${key} ${key.padEnd(9000, '.')}`));
  using runs = vi.spyOn(Overlay.prototype, 'readAhead');
  expect((await send(`MGET ${keys.join(' ')}`)).replaceAll('.', '')).toBe(`*12 ${keys.join(' ')}`);
  expect(runs.mock.calls.length).toBeLessThanOrEqual(2);
});
