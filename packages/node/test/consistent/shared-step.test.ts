import { expect, test } from 'vitest';
import { SharedStep } from '../../src/consistent/host/shared-step.ts';
import { ManualTime } from '../fakes/manual-time.ts';

const WORK_MS = 2;

function scene() {
  const [clock, ran] = [new ManualTime(), []];
  const step = new SharedStep({ shards: 3, runtime: { clock }, scheduler: { isSpent: false, workMs: WORK_MS } });
  const add = (name, work = () => {}) =>
    step.add({
      endTurn() {
        ran.push(name);
        work();
      },
    });
  return { clock, ran, step, add };
}

test('a request to another shard and its answer take one step', () => {
  const { ran, step, add } = scene();
  add('coordinator', () => add('participant', () => add('coordinator')));
  step.run();
  expect([ran, step.hasWork]).toEqual([['coordinator', 'participant', 'coordinator'], false]);
});

test('the shards share the time of a turn, and each waiting one still ends its turn', () => {
  const { clock, ran, step, add } = scene();
  add('slow', () => clock.advance(WORK_MS + 1));
  add('waiting', () => add(step.isSpent ? 'next turn' : 'unexpected'));
  step.run();
  expect(ran).toEqual(['slow', 'waiting']);
  step.run();
  expect(ran.at(-1)).toBe('next turn');
});

test('a shard that always has work does not hold the event loop', () => {
  const { ran, step, add } = scene();
  const again = () => ran.length < 100 && add('restless', again);
  again();
  step.run();
  expect([ran.length, step.hasWork]).toEqual([6, true]);
});
