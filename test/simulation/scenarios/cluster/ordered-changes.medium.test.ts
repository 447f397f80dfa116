/** Goal: changes of one user through different nodes have one order, so none that has succeeded is missing in the end. */
import { afterEach, expect, test } from 'vitest';
import { isOk, textOf } from '../../workloads/kind.ts';
import { SeedRandom } from '../../world/random.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

async function boot(seed: number, nodes: number) {
  scenario = new Scenario(seed, { nodes, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
  await scenario.boot();
  await scenario.wait(2000);
  const replies = new Map<string, string>();
  let count = 0;
  /** Gives the user one more key pattern. */
  const add = (machine): void => {
    const pattern = `~p${count++}.`;
    scenario.call(machine, ['ACL', 'SETUSER', 'app', pattern], (reply) =>
      replies.set(pattern, isOk(reply) ? 'OK' : textOf(reply)),
    );
  };
  return { machines: scenario.cluster.machines, replies, add };
}

async function patternsAt(machine): Promise<string[]> {
  return textOf(await scenario.send(machine, 'ACL', 'LIST')).match(/~p\d+\./g) ?? [];
}

test.each([1, 3, 5])('with all %i nodes up, every change succeeds and stays', async (nodes) => {
  const { machines, replies, add } = await boot(nodes, nodes);
  for (let i = 0; i < 10; i++) for (const machine of machines) add(machine);
  await scenario.until(() => replies.size === 10 * nodes);
  expect([...new Set(replies.values())]).toEqual(['OK']);
  for (const machine of machines) expect((await patternsAt(machine)).sort()).toEqual([...replies.keys()].sort());
});

test.each([1, 2, 3, 4, 5, 6])('seed %i: with cuts and crashes, the replies tell the truth', async (seed) => {
  const { machines, replies, add } = await boot(seed, seed % 2 === 0 ? 3 : 5);
  const random = new SeedRandom(seed).stream('test');
  for (let round = 0; round < 12; round++) {
    for (const machine of scenario.cluster.up) add(machine);
    await scenario.wait(random.between(0, 30));
    const [victim, ...others] = random.shuffled(machines);
    if (round % 3 === 0) scenario.cluster.crash(victim, 'keep-all', false);
    else scenario.cut([victim], others.slice(0, round % 3 === 1 ? 1 : others.length));
    for (const machine of scenario.cluster.up) add(machine);
    await scenario.wait(random.between(1000, 9000));
    scenario.network.mendAll();
    if (victim.state === 'down') scenario.cluster.start(victim);
    await scenario.until(() => victim.isUp);
    await scenario.wait(4000);
  }
  await scenario.wait(30_000);
  const answered = (start: RegExp) => [...replies].filter(([, reply]) => start.test(reply)).map(([pattern]) => pattern);
  expect(answered(/^OK/).length).toBeGreaterThan(30);
  for (const machine of machines) {
    const patterns = await patternsAt(machine);
    expect(answered(/^OK/).filter((pattern) => !patterns.includes(pattern))).toEqual([]);
    expect(answered(/CLUSTERDOWN/).filter((pattern) => patterns.includes(pattern))).toEqual([]);
  }
});

test('two changes of one keyspace through different nodes both stay', async () => {
  const { machines } = await boot(1, 3);
  scenario.begin(machines[0], 'KVD.KEYSPACE', 'SET', 'PREFIX', 'p:', 'RULE', 'lww');
  scenario.begin(machines[1], 'KVD.KEYSPACE', 'SET', 'PREFIX', 'p:', 'TIMEOUT', '777');
  await scenario.wait(3000);
  expect(textOf(await scenario.send(machines[2], 'KVD.KEYSPACE', 'SHOW', 'p:k'))).toMatch(/777.*lww/s);
});
