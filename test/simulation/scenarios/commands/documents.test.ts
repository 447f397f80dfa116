/** Concurrent writes to a JSON document end as those to a string do: the latest counts. The checkers leave keys with `o` alone. */
import { expect, onTestFinished, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

const CASES = [
  ['JSON.SET KEY $.a 1', 'JSON.SET KEY $.b 2', 'ReJSON-RL {"b":2}'],
  ['JSON.SET KEY $.a 1', 'DEL KEY', 'none null'],
  ['DEL KEY', 'JSON.SET KEY $.a 1', 'ReJSON-RL {"a":1}'],
  ['JSON.SET KEY $.a 1', 'SET KEY x', 'string x'],
  ['DEL KEY; HSET KEY f v', 'JSON.SET KEY $ 1', 'ReJSON-RL 1'],
  ['JSON.SET KEY $ 1', 'DEL KEY; INCR KEY', 'string 1'],
  ['DEL KEY; INCR KEY', 'JSON.SET KEY $ 1.0', 'ReJSON-RL 1.0'],
];

test('after a partition, all nodes show the later write', async () => {
  const scenario = new Scenario(1, { nodes: 3, n: 3, r: 1, w: 1, mode: 'sloppy', gossipIntervalMs: 1000 });
  onTestFinished(() => scenario.end());
  await scenario.boot();
  await scenario.wait(3000);
  const [a, b, c] = [0, 1, 2].map((i) => scenario.machine(i));
  const say = async (machine, i, command) =>
    textOf(await scenario.send(machine, ...command.replace('KEY', `o${i}`).split(' ')));
  for (const i of CASES.keys()) await say(a, i, 'JSON.SET KEY $ {}');
  await scenario.wait(500);
  scenario.cut([a], [b, c]);
  for (const [side, machine] of [a, b].entries()) {
    await scenario.wait(8000);
    for (const [i, each] of CASES.entries())
      for (const command of each[side].split('; ')) await say(machine, i, command);
  }
  await scenario.heal();
  await scenario.wait(15_000);
  for (const machine of [a, b, c])
    for (const [i, [, , expected]] of CASES.entries()) {
      const { text: type } = await scenario.send(machine, 'TYPE', `o${i}`);
      expect(`${type} ${await say(machine, i, type === 'string' ? 'GET KEY' : 'JSON.GET KEY')}`).toMatch(expected);
    }
});
