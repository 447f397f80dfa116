import { describe, expect, test } from 'vitest';
import { failureText } from './runner/report.ts';
import { simulate } from './simulator.ts';
import { sumOf } from './runner/totals.ts';
import { sized } from '../size.ts';

describe('the simulated cluster', () => {
  test.for(sized({ full: [1, 2, 3, 4], short: [1] }))(
    'keeps its promises under the faults of seed %i',
    async (seed) => {
      const report = await simulate({ seed });
      expect(failureText(report, 'this tree', `--seed ${seed}`)).toBe('');
      expect(sumOf(report.operations)).toBeGreaterThanOrEqual(300);
      expect(report.operations['ok'] ?? 0).toBeGreaterThan(100);
      expect(sumOf(report.faults.byKind)).toBeGreaterThan(0);
    },
  );

  test('a seed gives the same run again, and another seed another one', async () => {
    const run = (seed: number) => simulate({ seed, ...sized({ full: {}, short: { nodes: 3, operations: 30 } }) });
    const [first, again, other] = [await run(77), await run(77), await run(78)];
    expect(again).toEqual(first);
    expect(other.traceHash).not.toBe(first.traceHash);
  });

  test('a node that reads the clock of the process, or its chance, is found out', async () => {
    const { forbidGlobals, allowGlobals } = await import('./world/forbidden-globals.ts');
    forbidGlobals();
    const refusals = [
      () => Date.now(),
      () => new Date(),
      () => Math.random(),
      () => performance.now(),
      () => setTimeout(() => {}, 1),
    ].map((use) => {
      try {
        use();
        return 'worked';
      } catch (error) {
        return (error as Error).message;
      }
    });
    allowGlobals();
    for (const refusal of refusals) expect(refusal).toContain('was used in simulation');
    expect(Date.now()).toBeGreaterThan(0);
  });
});
