/** Writes that replace keys of several slots have one winner. The checkers leave keys with `o` alone. */
import { expect, onTestFinished, test } from 'vitest';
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
  return { scenario, together, valuesOf };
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
