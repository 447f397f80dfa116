import { join } from 'node:path';
import { expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { ofCampaign, ofSimulator, readPieces } from './piece.ts';
import { totalsText } from './totals.ts';

const at = { date: '2026-12-17', commit: 'abc' };
const report = { firstSeed: 1, lastSeed: 3, realMs: 90_000, counts: { seeds: 3, points: 1000, byFault: { EIO: 7 } } };

test('the log can be read, and has totals for the simulator and each campaign', () => {
  const totals = totalsText(readPieces(join(rootDirectory, 'test/long-runs/explored.jsonl')));
  for (const command of ['crash', 'faults', 'corrupt', 'metamorphic', 'kill', 'sim']) {
    expect(totals).toContain(`| \`${command}\` |`);
  }
  expect(totals).not.toMatch(/NaN|undefined/);
});

test('pieces of a command add up since its last violation, which stays in sight', () => {
  const clean = { ...at, command: 'crash', ...ofCampaign({ ...report, violations: [] }) };
  const violations = [{ seed: 5, violation: 'seed 5: P: a | b\nmore' }];
  const violating = {
    ...at,
    command: 'crash',
    ...ofCampaign({ ...report, firstSeed: 4, lastSeed: 5, violations }),
  };
  expect(totalsText([clean, violating])).toContain('| `crash` | 0.0 min | 0 | nothing yet |');
  const totals = totalsText([clean, violating, clean, clean]);
  expect(totals).toContain('| `crash` | 3.0 min | 6 | 2,000 points |');
  expect(totals).toContain('in seeds 4 to 5 at commit abc:\n  seed 5: P: a | b');
});

test('real time counts a minute once, whatever ran in it', () => {
  const piece = { ...at, command: 'crash', ...ofCampaign({ ...report, violations: [] }) };
  const ended = (time: string) => ({ ...piece, ended: `2026-12-17T${time}Z` });
  const totals = totalsText([piece, ended('10:01:30'), ended('10:02:00'), ended('11:00:00')]);
  expect(totals).toContain("without a violation: the engine's campaigns 3.5 min, the simulator 0.0 min.");
});

test('of the simulator, kinds of faults are not added, and a seed that does not replay is a violation', () => {
  const simulator = {
    ...{ first: 1, last: 2, realMs: 60_000, simulatedMs: 120_000, operations: 50, faultCount: 9, starts: 4 },
    ...{ faults: { partition: 8, crash: 1, rot: 0 }, reruns: 1, unequal: 0, failed: [] },
  };
  const piece = { ...at, command: 'sim', ...ofSimulator(simulator) };
  expect(totalsText([piece, piece])).toContain('4 simulated minutes, 100 operations, 18 faults, 2 kinds of faults');
  expect(ofSimulator({ ...simulator, unequal: 1 }).violations).toHaveLength(1);
  const failed = [{ seed: 2, invariant: 'I4', message: 'gone' }];
  expect(ofSimulator({ ...simulator, failed }).violations).toEqual(['seed 2: I4: gone']);
});
