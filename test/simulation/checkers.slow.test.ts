/** A checker that examines nothing passes every seed. These tests fail instead. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CHECKERS, IDLE_SEEDS_MAX, idleCheckers } from './checker-scopes.ts';
import { failureText } from './runner/report.ts';
import { addReport, emptyTotals } from './runner/totals.ts';
import { drawSchedule } from './schedule.ts';
import { simulate } from './simulator.ts';
import { drawOperations } from './workloads/index.ts';
import { SeedRandom } from './world/random.ts';

/** Without faults and with majorities, nothing is excused. */
const CALM = { nodes: 3, faults: [], changesRing: false, replacesDisks: false, drills: [] };
const SETTINGS = { gossipIntervalMs: 1000, sharedKeys: 5, n: 3, r: 2, w: 2, engine: {}, antiEntropyIntervalMs: 2000 };

/** A workload that is named several times has more weight. */
const RUNS = [
  {
    operations: 150,
    workloads: `registers versions counters causal cells latest strict questions${' scan'.repeat(10)}`,
  },
  { operations: 130, workloads: 'expiry conditions' },
  { operations: 130, workloads: 'appends owned collections pops scripts streams' },
  { operations: 80, workloads: 'decisions request-ids' },
  { operations: 30, workloads: 'blocked-clients pipelines pipelines' },
  { operations: 100, workloads: 'registers', evicts: true },
  { operations: 70, workloads: `registers keyspaces${' flushes'.repeat(15)}` },
  { operations: 30, workloads: '', consistent: true, keepsChanges: true },
  { operations: 120, workloads: '', replay: true, keepsChanges: true },
  {
    operations: 20,
    workloads: 'registers deletions',
    forgetsDeletes: true,
    replacesDisks: true,
    drills: ['restore', 'new-disks'],
  },
];

test('every checker examines something', async () => {
  const totals = emptyTotals();
  for (const run of RUNS) {
    const drawn = drawSchedule(1, { ...CALM, ...run, workloads: [] });
    const settings = { ...drawn.settings, ...SETTINGS, workloads: run.workloads.split(' ') };
    const schedule = { ...drawn, settings, operations: drawOperations(new SeedRandom(1).stream('work'), settings) };
    const report = await simulate({ seed: 1, schedule, checksAll: run.forgetsDeletes });
    expect(failureText(report, 'this tree', run.workloads)).toBe('');
    addReport(totals, report);
  }
  // This replay also counts the replies after an outage, so it keeps its faults.
  addReport(totals, await simulate({ seed: 1, schedule: drawSchedule(1, { replay: true, alwaysWritable: true }) }));
  // Leaders hand over only in a replay with faults.
  const withHandovers = { replay: true, keepsChanges: true, operations: 200, faults: ['duplication'] };
  addReport(totals, await simulate({ seed: 1, schedule: drawSchedule(1, withHandovers) }));
  expect(
    Object.keys(totals.examined)
      .filter((name) => totals.examined[name] > 0)
      .sort(),
  ).toEqual(Object.keys(CHECKERS).sort());
});

test('every invariant has a checker that counts', () => {
  const files = readdirSync(import.meta.dirname, { recursive: true }).filter((name) => /(?<!\.test)\.ts$/.test(name));
  const source = files.map((name) => readFileSync(join(import.meta.dirname, name), 'utf8')).join();
  const counted = Object.keys(CHECKERS).map((name) => name.split(' ')[0]);
  expect(new Set(source.match(/(?<=['`])(I\d+|P)(?= )/g))).toEqual(new Set(counted));
});

test('a run of many seeds fails for a checker that had work in enough of them, and examined nothing', () => {
  const seedsInScope = { blind: IDLE_SEEDS_MAX, busy: IDLE_SEEDS_MAX, rare: IDLE_SEEDS_MAX - 1 };
  expect(idleCheckers({ seedsInScope, examined: { blind: 0, busy: 1 } })).toEqual([expect.stringContaining('"blind"')]);
});
