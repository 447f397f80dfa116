/** Goal: a change of a database's layout drops no write that was acknowledged, whenever the write comes. */
import { afterEach, expect, test } from 'vitest';
import { isOk, textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

async function boot() {
  scenario = new Scenario(1, { nodes: 3, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000 });
  await scenario.boot();
  await scenario.wait(2000);
  return scenario.cluster.machines;
}

async function selected(machine, database: number) {
  const call = scenario.connection(machine);
  call(['SELECT', `${database}`], () => {});
  await scenario.wait(20);
  return call;
}

async function ask(call, ...words: string[]): Promise<string> {
  let text: string | undefined;
  call(words, (reply) => void (text = reply?.text ?? textOf(reply)));
  await scenario.until(() => text !== undefined);
  return text;
}

test.each([
  ['SPREAD', 'CONSISTENT'],
  ['SPREAD', 'SINGLE-SLOT'],
  ['CONSISTENT', 'SPREAD'],
])('from %s to %s', async (from, to) => {
  const [operator, , writer] = await boot();
  const outcomes = new Set<boolean>();
  for (let database = 2; database < 16; database++) {
    expect(isOk(await scenario.send(operator, 'KVD.DATABASE', 'SET', `${database}`, from))).toBe(true);
    const call = await selected(writer, database);
    let isChanged: boolean | undefined;
    scenario.call(operator, ['KVD.DATABASE', 'SET', `${database}`, to], (reply) => void (isChanged = isOk(reply)));
    await scenario.wait(1.7 ** (database - 2) / 5);
    const written = await ask(call, 'SET', 'order', 'paid');
    await scenario.until(() => isChanged !== undefined);
    outcomes.add(isChanged);
    expect(await ask(call, 'GET', 'order'), `database ${database}`).toBe(written === 'OK' ? 'paid' : 'null');
    expect(await ask(call, 'SET', 'later', 'v')).toBe('OK');
  }
  expect(outcomes.size, 'some changes are refused, and some succeed').toBe(2);
});

test('a database whose keys were all removed counts as empty', async () => {
  const [operator] = await boot();
  const call = await selected(operator, 2);
  for (const command of ['SADD s a', 'SREM s a', 'RPUSH l a', 'LPOP l', 'SET k v', 'DEL k', 'SET e v PX 1'])
    await ask(call, ...command.split(' '));
  await scenario.wait(10);
  expect(await ask(call, 'KVD.DATABASE', 'SET', '2', 'CONSISTENT')).toBe('OK');
});

test('after a crash half way, the database refuses writes until that node is back', async () => {
  const [operator, other] = await boot();
  const call = await selected(other, 2);
  scenario.begin(operator, 'KVD.DATABASE', 'SET', '2', 'SINGLE-SLOT');
  await scenario.until(() => scenario.cluster.machines.every(({ node }) => node.services.closers[2] === operator.id));
  scenario.cluster.crash(operator, 'keep-all', false);
  await scenario.wait(4000);
  expect(await ask(call, 'SET', 'k', 'v')).toMatch(/TRYAGAIN.*n0 is changing the layout/);
  scenario.cluster.start(operator);
  await scenario.wait(4000);
  expect(await ask(call, 'SET', 'k', 'v')).toBe('OK');
});
