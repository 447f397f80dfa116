/** A little of each campaign, in each run of the tests. The campaigns themselves: docs/internals/testing.md. */
import { expect, test } from 'vitest';
import { CorruptionSweep } from './corruption-sweep.ts';
import { CrashExplorer } from './crash-explorer.ts';
import { FaultExplorer } from './fault-explorer.ts';
import { exploreKills } from './kill/kill-loop.ts';
import { exploreOptions } from './metamorphic/metamorphic.ts';

test('power failures at any call to the disk leave a prefix of the writes, all acknowledged ones in it', async () => {
  const explorer = new CrashExplorer({ steps: 4, randomImages: 1, crashOpenOneIn: 8 });
  await explorer.explore(1001);
  expect(explorer.counts.images).toBeGreaterThan(100);
});

test('calls to the disk that fail never make an answer wrong', async () => {
  const explorer = new FaultExplorer(7);
  expect(await explorer.explore(1001, 0.1)).toEqual([]);
  expect(explorer.counts.runs).toBeGreaterThan(30);
});

test('damage to a file is told, or makes no difference', async () => {
  const sweep = new CorruptionSweep({ stride: 97 });
  expect(await sweep.sweep(1001)).toEqual([]);
  expect(await sweep.sweep(1003)).toEqual([]);
  expect(sweep.counts.mutations).toBeGreaterThan(100);
});

test('what a killed process acknowledged is there', async () => {
  const { counts, violations } = await exploreKills(1001, 2);
  expect(violations).toEqual([]);
  expect(counts).toMatchObject({ cycles: 2 });
});

test('the same operations under other options have the same answers', async () => {
  const { violations } = await exploreOptions(1001, 400);
  expect(violations).toEqual([]);
});
