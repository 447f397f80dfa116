import { expect, test } from 'vitest';
import { OpenPipelines } from '../../src/consistent/host/open-pipelines.ts';

test('a transaction is cheaper for pipelines that mostly write', () => {
  const pipelines = new OpenPipelines(16);
  expect([10, 100].map((commands) => pipelines.isCheaperJoined(commands, commands))).toEqual([true, true]);
  expect([10, 100].map((commands) => pipelines.isCheaperJoined(commands, commands / 5))).toEqual([false, false]);
});

test('conflicts lower the limit on locked commands, and transactions without any raise it again', () => {
  const pipelines = new OpenPipelines(16);
  const run = (times, hasConflicted) => {
    for (let i = 0; i < times; i++) {
      const locked = Math.min(500, pipelines.lockable);
      pipelines.begin(locked);
      pipelines.end(locked, hasConflicted);
    }
    return pipelines.lockable;
  };
  expect([run(1, true), run(20, true), run(200, false)]).toEqual([1000, 32, 16_384]);
  pipelines.begin(384);
  expect(pipelines.lockable).toBe(16_000);
});

test('a backlog is remembered for a moment after it has gone', () => {
  const pipelines = new OpenPipelines(16);
  const state = () => [pipelines.isBacklogged, pipelines.wasBacklogged];
  for (let i = 0; i < 4; i++) pipelines.begin(0);
  expect(state()).toEqual([false, false]);
  pipelines.begin(0);
  for (let i = 0; i < 10; i++) pipelines.tick();
  pipelines.end(0, false);
  expect(state()).toEqual([false, true]);
  for (let i = 0; i < 2; i++) pipelines.tick();
  expect(state()).toEqual([false, false]);
});
