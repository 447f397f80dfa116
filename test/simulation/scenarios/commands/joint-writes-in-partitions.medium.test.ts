/** Concurrent MSETs have one winner while partitions come and go. The checkers leave keys with `o` alone. */
import { expect, onTestFinished, test } from 'vitest';
import { isOk, type Reply, textOf } from '../../workloads/kind.ts';
import { RandomStream } from '../../world/random.ts';
import { Scenario } from '../scenario.ts';

const ROUNDS = 25;
const WRITERS = ['a', 'b', 'c'];

test.each([10, 11, 12])('three MSETs at once have one winner under changing partitions (seed %i)', async (seed) => {
  const settings = { nodes: 5, n: 3, r: 2, w: 2, mode: 'sloppy', gossipIntervalMs: 1000, antiEntropyIntervalMs: 3000 };
  const scenario = new Scenario(seed, settings);
  onTestFinished(() => scenario.end());
  await scenario.boot();
  await scenario.wait(3000);
  const { machines } = scenario.cluster;
  const random = new RandomStream(seed, 0, 0);
  const cutAnew = (): void => {
    scenario.network.mendAll();
    const side = machines.filter(() => random.below(3) === 0);
    scenario.cut(
      side,
      machines.filter((machine) => !side.includes(machine)),
    );
  };

  const acknowledged: string[][] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const keys = Array.from({ length: 24 }, (_, i) => `o${round}-${i}`);
    const replies: Reply[] = [];
    for (const withinMs of [4, 60, 60]) scenario.later(random.below(withinMs), cutAnew);
    for (const value of WRITERS) {
      const words = ['MSET', ...keys.flatMap((key) => [key, value])];
      scenario.later(random.below(12), () =>
        scenario.call(machines[random.below(5)], words, (reply) => replies.push(reply)),
      );
    }
    await scenario.wait(100 + random.below(1500));
    scenario.network.mendAll();
    await scenario.until(() => replies.length === WRITERS.length);
    await scenario.wait(random.below(3000));
    if (replies.every(isOk)) acknowledged.push(keys);
  }
  await scenario.wait(30_000);

  expect(acknowledged.length).toBeGreaterThan(ROUNDS / 2);
  for (const keys of acknowledged) {
    const values = new Set<string>();
    for (const key of keys) values.add(textOf(await scenario.send(machines[0], 'GET', key)));
    expect([...values], keys[0]).toEqual([expect.stringMatching(/^[abc]$/)]);
  }
});
