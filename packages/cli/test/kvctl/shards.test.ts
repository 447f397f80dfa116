/** What kvctl concludes from the shards of a database. */
import { expect, test } from 'vitest';
import { hotShards } from '../../src/kvctl/commands/hot.ts';
import {
  databaseProblems,
  forcedVotersLines,
  majoritiesAtRisk,
  plannedVotersLines,
} from '../../src/kvctl/consistent.ts';
import { keptFlushesOf } from '../../src/kvctl/restore/flush-survey.ts';

const THREE_SHARDS = 3 * 2 ** 30 + 2 * 4 + 3;

/** Each letter is a voter, and `x` is down. */
function statusOf([...wanted], shard) {
  const replicas = wanted.map((node) => ({ node, isVoter: true, isResponsive: node !== 'x', lag: 0 }));
  return { database: 1, shard, leader: wanted[0], replicas, wanted, problem: null };
}

test('a stop endangers only the shards that the node shares with a silent one', () => {
  const shards = ['abx', 'abc', 'acx', 'bcx'].map(statusOf);
  expect(majoritiesAtRisk([...shards, ...shards], ['c'])).toEqual([
    'consistent database 1 (shards 2, 3) would have only 1 of 3 voters in sync',
  ]);
});

test('256 shards with two kinds of problem take two lines', () => {
  const shards = Array.from({ length: 256 }, (_, i) => ({
    ...statusOf('abx', i),
    problem: i < 3 ? `shard ${i} is down` : null,
  }));
  expect(databaseProblems(shards, new Map()).map(({ problem }) => problem)).toEqual([
    'shard 0 is down; likewise shards 1, 2',
    'consistent database 1 (shards 3, 4, 5, 6, 7 and 248 more) is not in sync on x',
  ]);
});

test('a plan sums up the shards, and the preview of force names those that lose writes', () => {
  const changes = ['abc', 'abd', 'acd'].map(([...voters], shard) => ({
    database: 1,
    shard,
    keys: 5,
    voters,
    planned: [...'abe'],
  }));
  expect(plannedVotersLines(changes)).toEqual([
    'consistent database 1 moves replicas of 3 of its shards, with 15 keys: b +1, c -2, d -2, e +3',
  ]);
  expect(forcedVotersLines(changes, ['a', 'b'])).toEqual([
    'consistent database 1 (shards 0, 1) keeps 2 of 3 voters, and loses no write',
    expect.stringContaining('(shard 2) keeps 1 of 3 voters: it may lose'),
  ]);
});

test('a shard is hot only with far more requests than the others', () => {
  const hot = (...rates) => hotShards(rates.map((perSecond, shard) => ({ database: 0, shard, shards: 3, perSecond })));
  expect([hot(200, 100, 100), hot(2), hot(100, 800, 100)]).toMatchObject([[], [], [{ shard: 1, percent: 80 }]]);
});

test('a kept flush needs a checkpoint of each shard, or a note that it was empty', () => {
  const note = (shard, more) => ({
    id: 'f',
    generation: THREE_SHARDS,
    pagedGeneration: shard,
    shard,
    keys: 4,
    folder: 0,
    ...more,
  });
  const kept = (...members) => keptFlushesOf(new Map(members.map((flushes, i) => [`n${i}`, { flushes }])));
  expect(kept([note(0), note(1)], [note(1), note(2, { keys: 0, isEmpty: true, folder: undefined })])).toMatchObject([
    { isComplete: true, keys: 8, sources: [{ member: 'n0', name: 'f/0', shards: [{ shard: 0 }, { shard: 1 }] }] },
  ]);
  expect(kept([note(0), note(1)], [note(2, { folder: undefined })])).toMatchObject([
    { isComplete: false, absent: [{ member: 'shard 2' }] },
  ]);
});
