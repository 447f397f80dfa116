/** A long write to an always-writable database runs in steps. Other slots are served meanwhile, and nobody sees a part of it. */
import { slotOf } from '@kvd/ring';
import { expect, onTestFinished, test } from 'vitest';
import { entryOf } from '../../../../packages/node/src/always-writable/commands/key-requests.ts';
import { textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

const range = (length) => Array.from({ length }, (_, i) => i);
const TRIM = [['MULTI'], ['ZREMRANGEBYSCORE', 'u{z}', '0', '0'], ['HSET', 'u{z}log', 'trimmed', '1'], ['EXEC']];

async function start(nodes, tinySteps = true) {
  const quorum = Math.min(nodes, 2);
  const settings = { nodes, n: nodes, r: quorum, w: quorum, mode: 'sloppy', datacenters: undefined, tinySteps };
  const scenario = new Scenario(1, settings);
  onTestFinished(() => scenario.end());
  await scenario.boot();
  await scenario.wait(3000);
  const row = scenario
    .machine(0)
    .node.services.ring()
    .row(slotOf(Buffer.from('z')));
  const owners = row.map((owner) => scenario.cluster.machines.find(({ id }) => id === owner));
  const say = async (line, at = owners.at(-1)) => textOf(await scenario.send(at, ...line.split(' ')));
  await say(
    `ZADD u{z} ${range(450)
      .map((i) => `${i % 3} m${i}`)
      .join(' ')}`,
  );
  await scenario.wait(500);
  return { scenario, owners, say };
}

/** Returns once that owner has stored the first records of the trim. */
async function duringTrim(nodes, position, expiresLarge = false) {
  const started = await start(nodes);
  if (expiresLarge) await started.say(`SET u{z}large ${'v'.repeat(5000)}`);
  const socket = started.scenario.open(started.owners[0]);
  socket.send(...(expiresLarge ? TRIM.toSpliced(1, 0, ['EXPIRE', 'u{z}large', '1000']) : TRIM));
  await started.scenario.until(() => entryOf(started.owners[position].node.services).readLocal(Buffer.from('u{z}log')));
  return { ...started, socket };
}

test('other slots are read during a long write, and its own slot waits', async () => {
  const { scenario, owners, say, socket } = await duringTrim(1, 0);
  expect([await say('EXISTS uother'), socket.received.length]).toEqual(['0', 3]);
  const reads = [
    ['ZCARD', 'u{z}'],
    ['ZSCORE', 'u{z}', 'm99'],
    ['ZREM', 'u{z}', 'm96'],
  ].map((command) => {
    const reader = scenario.open(owners[0]);
    reader.send(command);
    return reader.received;
  });
  await scenario.wait(1000);
  expect([reads.flat(), socket.received[3]]).toEqual([
    [300, null, 0],
    [150, 1],
  ]);
});

test('an owner that has a part of a long write does not show it', async () => {
  const { scenario, owners } = await duringTrim(2, 1);
  const reader = scenario.open(owners[1]);
  reader.send(['KVD.WITH', 'R', '1', 'HEXISTS', 'u{z}log', 'trimmed']);
  await scenario.wait(1000);
  expect(reader.received).toEqual([1]);
});

test('DBSIZE does not count a part of a long write', async () => {
  const { scenario, owners, say } = await start(1);
  const socket = scenario.open(owners[0]);
  socket.send(['MULTI'], ...range(300).map((i) => ['SET', `u{z}${i}`, 'v']), ['EXEC']);
  await scenario.until(() => entryOf(owners[0].node.services).readLocal(Buffer.from('u{z}0')));
  expect([socket.received.length, await say('DBSIZE')]).toEqual([301, '301']);
});

test.each([
  [1, 0, false],
  [2, 1, false],
  [1, 0, true],
])(
  'of %i owners, number %i finishes a long write after a crash; with an outline: %s',
  async (nodes, position, expiresLarge) => {
    const { scenario, owners, say } = await duringTrim(nodes, position, expiresLarge);
    const { cluster } = scenario;
    // In these turns, the log reaches the operating system.
    for (let i = 0; i < 60; i++) await say('KVD.WITH R 1 EXISTS uother');
    for (const owner of owners) cluster.crash(owner, 'keep-all', false);
    cluster.start(owners[position]);
    await scenario.wait(8000);
    expect([await say('KVD.WITH R 1 ZCARD u{z}'), cluster.probes.get('long-write-replayed')]).toEqual(['300', 1]);
  },
);

test('commands give the same replies, events and data in steps as at once', async () => {
  const lines = [
    ...['ZUNIONSTORE u{z}a 1 u{z}', 'ZRANGESTORE u{z}b u{z}a 5 50', 'ZPOPMIN u{z}b 9', 'ZREMRANGEBYRANK u{z}b 3 20'],
    ...[
      'PEXPIREAT u{z}b 9000000000000',
      'RENAME u{z}b u{z}a',
      'COPY u{z}a u{z}c',
      'PEXPIRETIME u{z}c',
      'ZRANGE u{z}c 0 -1',
    ],
    ...['ZREMRANGEBYSCORE u{z}c 0 9', 'RPUSH u{z}l a b a c a d a e f g h i j k', 'LREM u{z}l 0 a', 'LTRIM u{z}l 2 -3'],
    ...['RPOP u{z}l 3', 'LPOP u{z}l 9', 'SADD u{z}s a b c d', 'SUNIONSTORE u{z}s u{z}s', 'SMEMBERS u{z}s', 'DBSIZE'],
  ];
  const runs = [];
  for (const tinySteps of [false, true]) {
    const { scenario, owners, say } = await start(3, tinySteps);
    await say('CONFIG SET notify-keyspace-events KA');
    const subscriber = scenario.open(owners[1]);
    subscriber.send(['PSUBSCRIBE', '*']);
    await scenario.wait(500);
    const replies = [];
    for (const line of lines) replies.push(await say(line));
    runs.push({ replies, events: subscriber.received.map(String) });
    expect(scenario.cluster.probes.has('long-write')).toBe(tinySteps);
    scenario.end();
  }
  expect(runs[0].events.length).toBeGreaterThan(15);
  expect(runs[1]).toEqual(runs[0]);
});

test('a long write ends although its first command searches a long list', async () => {
  const { scenario, owners, say } = await start(1, false);
  for (const from of [0, 600])
    await say(
      `RPUSH u{z}list ${range(600)
        .map((i) => from + i)
        .join(' ')}`,
    );
  const socket = scenario.open(owners[0]);
  const { probes } = scenario.cluster;
  socket.send(['MULTI'], ['LINSERT', 'u{z}list', 'AFTER', '1199', 'last'], ['COPY', 'u{z}list', 'u{z}copy'], ['EXEC']);
  // An endless loop would take no virtual time.
  let events = 0;
  await scenario.until(() => socket.received.length === 4 || ++events > 1000);
  expect([socket.received[3], probes.get('long-write')]).toEqual([[1201, 1], 1]);
});
