/** What a newcomer has not got yet was not deleted: another newcomer that asks it keeps what it has. */
import { FAMILY, KeyspaceTable, localKey } from '@kvd/replication';
import { afterEach, expect, it } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';
import { records } from '../../observers/store-tap.ts';
import { textOf } from '../../workloads/kind.ts';

let scenario: Scenario;
afterEach(() => scenario.end());
const KEYS = 200;

it.each([
  ['', 1, 40_000, false],
  [', though one newcomer cannot reach it for a moment', 1, 10, true],
  [', nor any read refused', 2, 10, false],
])(
  'a node that has run for longer than the grace becomes three, and no key is missed%s',
  async (_, seed, bytes, isCut) => {
    const quorum = { nodes: 1, spares: 2, n: 3, r: 2, w: 2, mode: 'sloppy' } as const;
    scenario = new Scenario(seed, {
      ...quorum,
      antiEntropyIntervalMs: 60_000,
      gossipIntervalMs: 1000,
      deleteGraceMs: 5000,
    });
    await scenario.boot();
    const [first] = scenario.cluster.machines as [Machine];
    for (let i = 0; i < KEYS; i++) await scenario.send(first, 'SET', `k${i}`, `v${i}.`.padEnd(bytes, 'x'));
    // All of it is stable then.
    await scenario.wait(60_000);
    const newcomers = [scenario.cluster.join(), scenario.cluster.join()] as [Machine, Machine];
    await scenario.wait(3000);
    for (const words of [...newcomers.map(({ id }) => ['JOIN', id]), ['COMMIT']])
      expect(textOf(await scenario.send(first, 'KVD.CLUSTER', ...words))).toContain('epoch');
    await scenario.until(() => newcomers.every(({ isUp }) => isUp));
    const ring = () => first.node?.services.ring();
    await scenario.until(
      () =>
        ring()
          ?.runs()
          .some(({ move }) => move?.phase === 'filling') === true,
    );
    if (isCut) {
      scenario.cut([first], [newcomers[1]]);
      await scenario.until(() => newcomers[0].engine !== undefined && records(newcomers[0].engine).length > 0);
      await scenario.wait(20);
      scenario.network.mendAll();
    }
    const missed: string[] = [];
    while (ring()?.change !== undefined) {
      for (let i = 0; i < KEYS; i++) {
        const at = newcomers[i % 2] as Machine;
        const reply = textOf(await scenario.send(at, 'GET', `k${i}`));
        if (!reply.startsWith(`v${i}.`)) missed.push(`k${i} at ${at.id}: ${reply}`);
      }
      await scenario.wait(50);
    }
    expect(missed).toEqual([]);
  },
);

it('a newcomer that is cut off at once knows of earlier flushes (it acknowledged a write, and dropped it later)', async () => {
  scenario = new Scenario(1, { nodes: 1, spares: 1, n: 1, r: 1, w: 1, mode: 'sloppy' });
  await scenario.boot();
  const first = scenario.machine(0);
  expect(textOf(await scenario.send(first, 'FLUSHALL'))).toContain('OK');
  const newcomer = scenario.cluster.join() as Machine;
  await scenario.wait(3000);
  for (const words of [['JOIN', newcomer.id], ['COMMIT']]) await scenario.send(first, 'KVD.CLUSTER', ...words);
  while (newcomer.engine === undefined) await scenario.wait(0.1);
  scenario.cut([first], [newcomer]);
  await scenario.until(() => newcomer.isUp);
  const stored = newcomer.engine.getSync(localKey(FAMILY.nodeState, Buffer.from('keyspaces')));
  expect(KeyspaceTable.decode(stored as Buffer).generationOf(0)).toBe(1);
  // Like any member with a new directory, it writes alone only once it has heard from another.
  expect(textOf(await scenario.send(newcomer, 'SET', 'k', 'v1.'))).toMatch(
    /TRYAGAIN .* has a new or corrupt directory/,
  );
  await scenario.heal();
  expect(textOf(await scenario.send(newcomer, 'SET', 'k', 'v2.'))).toContain('OK');
  await scenario.wait(10_000);
  expect(textOf(await scenario.send(first, 'GET', 'k'))).toBe('v2.');
});
