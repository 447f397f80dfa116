import { describe, expect, test } from 'vitest';
import { FAULT_KINDS } from './faults/index.ts';
import { drawSchedule, type Schedule } from './schedule.ts';
import { simulate } from './simulator.ts';
import { timelineText } from './runner/timeline.ts';
import { sumOf } from './runner/totals.ts';

const SHORT = { nodes: 3, operations: 200 };

describe('a schedule', () => {
  test('is plain data: written down and read again it gives the same run', async () => {
    const schedule = drawSchedule(31, SHORT);
    const again = JSON.parse(JSON.stringify(schedule)) as Schedule;
    expect(again).toEqual(schedule);
    const [first, second] = [await simulate({ seed: 31, schedule }), await simulate({ seed: 31, schedule: again })];
    expect(second.traceHash).toBe(first.traceHash);
  });

  test('can be run with parts taken out', async () => {
    const schedule = drawSchedule(31, SHORT);
    const less: Schedule = {
      ...schedule,
      faults: [],
      operations: schedule.operations.filter(({ id }) => id % 2 === 0),
    };
    const report = await simulate({ seed: 31, schedule: less });
    expect(report.violation).toBeUndefined();
    expect(report.faults.byKind).toEqual({});
    expect(sumOf(report.operations)).toBe(less.operations.length);
  });

  test('has its operations in order and its faults after the calm', () => {
    const { operations, faults, settings } = drawSchedule(7);
    expect(operations.map(({ atMs }) => atMs)).toEqual(operations.map(({ atMs }) => atMs).sort((a, b) => a - b));
    // The members may change in the calm.
    const real = faults.filter(({ kind }) => FAULT_KINDS.some(({ name }) => name === kind));
    expect(Math.min(...real.map(({ atMs }) => atMs))).toBeGreaterThanOrEqual(settings.calmEndMs);
  });

  test('takes each kind of fault from some seed', () => {
    const drawn = new Set<string>();
    for (let seed = 1; seed <= 150; seed++) for (const { kind } of drawSchedule(seed).faults) drawn.add(kind);
    expect(FAULT_KINDS.filter(({ name, probability }) => probability !== 0 && !drawn.has(name))).toEqual([]);
  });
});

test('a timeline tells phases, lives, operations and messages, and does not change the run', async () => {
  const [silent, told] = [await simulate({ ...SHORT, seed: 32 }), await simulate({ ...SHORT, seed: 32, trace: true })];
  expect(told.traceHash).toBe(silent.traceHash);
  expect(silent.timeline).toEqual([]);
  expect(new Set(told.timeline.map(({ kind }) => kind))).toEqual(
    new Set(['phase', 'life', 'log', 'message', 'operation', 'reply', 'fault']),
  );
  const text = timelineText(told.timeline);
  expect(text).toContain('quiesce after the faults');
  expect(text).not.toContain(' message ');
});
