/** Writes that replace keys of several slots have one winner. The checkers leave keys with `o` alone. */
import { hybridTimeOf } from '@kvd/replication';
import { expect, onTestFinished, test } from 'vitest';
import { entryOf } from '../../../../packages/node/src/always-writable/commands/key-requests.ts';
import { blindPut } from '../../../../packages/node/src/database/executor/key-operations.ts';
import { type Reply, textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

type Write = (keys: readonly string[], value: string) => string[][];

const mset: Write = (keys, value) => [['MSET', ...keys.flatMap((key) => [key, value])]];
const WRITES: readonly (readonly [name: string, read: string, write: Write])[] = [
  ['MSET', 'GET', mset],
  [
    'MSETEX',
    'GET',
    (keys, value) => [['MSETEX', `${keys.length}`, ...keys.flatMap((key) => [key, value]), 'EX', '900']],
  ],
  ['JSON.MSET', 'JSON.GET', (keys, value) => [['JSON.MSET', ...keys.flatMap((key) => [key, '$', value])]]],
  [
    'MULTI',
    'GET',
    (keys, value) => [['MULTI'], ...keys.map((key) => ['SET', key, value]), ['EXPIRE', keys[0], '900'], ['EXEC']],
  ],
];

const keysOf = (round: number): string[] => [...'abcde'].map((name) => `o${name}${round}`).concat(`o{oa${round}}`);

async function start(settings = {}) {
  const scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', ...settings });
  onTestFinished(() => scenario.end());
  await scenario.boot();
  await scenario.wait(3000);
  /** Each client is a machine's index and its commands. */
  const together = async (clients: readonly (readonly [number, string[][]])[]): Promise<void> => {
    const replies: Reply[] = [];
    for (const [index, commands] of clients) {
      const call = scenario.connection(scenario.machine(index));
      const next = (at: number): void =>
        call(commands[at], (reply) => (at + 1 < commands.length ? next(at + 1) : replies.push(reply)));
      next(0);
    }
    await scenario.until(() => replies.length === clients.length);
    expect(JSON.stringify(replies)).not.toContain('kvd:');
  };
  const valuesOf = async (read: string, keys: readonly string[]): Promise<string[]> => {
    const values = new Set<string>();
    for (const key of keys) values.add(textOf(await scenario.send(scenario.machine(0), read, key)));
    return [...values];
  };
  /** Writes one key of an MSET that has these times. */
  const part = async (index: number, key: string, value: string, time: number, firstTime = time): Promise<void> => {
    const { services } = scenario.machine(index).node;
    const put = { ...blindPut(Buffer.from(value)), joint: { time, firstTime } };
    let outcome: { status: string } | undefined;
    entryOf(services).write(Buffer.from(key), put, services.consistency({}), (done) => (outcome = done));
    await scenario.until(() => outcome !== undefined);
    expect(outcome.status).toBe('ok');
  };
  const now = (): number => scenario.machine(0).node.services.mark();
  return { scenario, together, valuesOf, part, now };
}

test.each(WRITES)('of three %s at once, one wins on all keys, and a later one replaces it', async (_, read, write) => {
  const { together, valuesOf } = await start();
  for (let round = 0; round < 8; round++) {
    const keys = keysOf(round);
    await together([0, 1, 2].map((index) => [index, write(keys, `${index}`)]));
    expect(await valuesOf(read, keys)).toEqual([expect.stringMatching(/^[012]$/)]);
    await together([[round % 3, write(keys, '7')]]);
    expect(await valuesOf(read, keys)).toEqual(['7']);
  }
});

test('an MSET replaces an earlier one that had a later time', async () => {
  const { scenario, together, valuesOf } = await start();
  const keys = keysOf(0);
  const { services } = scenario.machine(0).node;
  const { mark } = services;
  Object.assign(services, { mark: () => mark() + 2 ** 30 });
  await together([[0, mset(keys.slice(0, 2), 'ahead')]]);
  await together([[1, mset(keys, 'next')]]);
  expect(await valuesOf('GET', keys)).toEqual(['next']);
});

test('MSETs on both sides of a partition have one winner when it has healed', async () => {
  const { scenario, together, valuesOf } = await start({ r: 1, w: 1, gossipIntervalMs: 1000 });
  scenario.cut([scenario.machine(0)], [scenario.machine(1), scenario.machine(2)]);
  await scenario.wait(8000);
  const rounds = [0, 1, 2, 3, 4, 5].map(keysOf);
  for (const keys of rounds) await together([0, 1].map((index) => [index, mset(keys, `${index}`)]));
  await scenario.heal();
  for (const keys of rounds) expect(await valuesOf('GET', keys)).toHaveLength(1);
});

test('an MSET that is slow to reach some coordinators has one winner with an MSET of another data centre', async () => {
  const { scenario, together, valuesOf } = await start({ nodes: 6, datacenters: 2, distanceMs: 1 });
  const rounds = [0, 1, 2, 3, 4, 5].map(keysOf);
  for (const keys of rounds) {
    scenario.cut([scenario.machine(1)], [scenario.machine(3)]);
    scenario.later(3, () => scenario.call(scenario.machine(0), mset(keys, '0')[0], () => {}));
    scenario.later(20, () => scenario.network.mendAll());
    await together([[1, mset(keys, '1')]]);
    await scenario.wait(500);
  }
  for (const keys of rounds) expect(await valuesOf('GET', keys)).toHaveLength(1);
});

test('a second round wins on a key that its first round has written twice', async () => {
  const { scenario, valuesOf, part, now } = await start();
  const first = now();
  for (const key of ['oa', 'ob', 'ob']) await part(0, key, 'winner', first);
  await scenario.wait(100);
  const [lost, second] = [now(), now()];
  for (const key of ['oa', 'ob']) await part(0, key, 'winner', second, first);
  for (const key of ['oa', 'ob']) await part(1, key, 'loser', lost, first - 1);
  expect(await valuesOf('GET', ['oa', 'ob'])).toEqual(['winner']);
});

test('an MSET that has lost does not replace what a client has written on top of the winner', async () => {
  const { scenario, valuesOf, part, now } = await start();
  const first = now();
  await part(0, 'oa', 'winner', first);
  await scenario.send(scenario.machine(0), 'SET', 'oa', 'on top');
  await scenario.wait(100);
  const [lost, second] = [now(), now()];
  for (const index of [0, 1]) await part(index, 'oa', 'winner', second, first);
  await part(1, 'oa', 'loser', lost, first - 1);
  expect(await valuesOf('GET', ['oa'])).toEqual(['on top']);
});

test('the later MSET wins although the earlier one has taken longer than its timeout', async () => {
  const { scenario, valuesOf, part, now } = await start();
  const slow = now();
  await scenario.wait(20_000);
  const quick = now();
  await part(0, 'oa', 'slow', slow);
  await part(1, 'oa', 'quick', quick);
  await part(1, 'ob', 'quick', quick);
  await part(0, 'ob', 'slow', slow);
  expect(await valuesOf('GET', ['oa', 'ob'])).toEqual(['quick']);
});

test.each(['siblings', 'lww'])('slow MSETs on both sides of a partition have one winner (%s)', async (rule) => {
  const { scenario, valuesOf, part, now } = await start({ r: 1, w: 1, gossipIntervalMs: 1000 });
  expect(await scenario.send(scenario.machine(0), 'KVD.KEYSPACE', 'SET', 'PREFIX', 'o', 'RULE', rule)).toMatchObject({
    kind: 'map',
  });
  scenario.cut([scenario.machine(0)], [scenario.machine(1), scenario.machine(2)]);
  const earlier = now();
  const later = earlier + hybridTimeOf(1);
  await scenario.wait(20_000);
  await part(0, 'oa', 'earlier', earlier);
  await part(1, 'oa', 'later', later);
  await part(1, 'ob', 'later', later);
  await part(0, 'ob', 'earlier', earlier);
  await scenario.heal();
  expect(await valuesOf('GET', ['oa', 'ob'])).toEqual(['later']);
});
