/** One seed of each workload for job queues. test/tiers/work.ts has the ranges of seeds. */
import { expect, test } from 'vitest';
import { failureText } from '../../runner/report.ts';
import { simulate } from '../../simulator.ts';

test.each(['blocked-clients', 'streams'])('%s keep their invariants under the faults of a seed', async (workload) => {
  const report = await simulate({ seed: 3, nodes: 3, operations: 80, workloads: [workload] });
  expect(failureText(report, 'this tree', `--seed 3 --nodes 3 --operations 80 --workloads ${workload}`)).toBe('');
  expect(report.operations['ok']).toBeGreaterThan(30);
});
