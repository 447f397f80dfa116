import { expect, test } from 'vitest';
import { GroupCommit, REST_MS, ROUND_WAIT_MS } from '../../src/consistent/host/group-commit.ts';
import { newBatch } from '../../src/consistent/leader/batch.ts';
import { ManualTime } from '../fakes/manual-time.ts';

function scene({ isBusy = false, isBacklogged = false } = {}) {
  const [time, sealed] = [new ManualTime(), []];
  let isDue = false;
  const commit = new GroupCommit(
    { clock: time, timers: time },
    { soon: () => (isDue = true), isBusy: () => isBusy, isBacklogged: () => isBacklogged },
  );
  const shards = [0, 1, 2].map((shard) => {
    const batch = newBatch();
    return { open: () => batch, isBusy: () => false, seal: () => sealed.push(shard) };
  });
  /** Runs a request in each of these shards. Returns the shards that seal at the end of the turn. */
  const turn = (...running) => {
    for (const shard of running.map((i) => shards[i])) {
      shard.open().transactions = shard.open().tasks.push({});
      commit.offer(shard);
    }
    if (isDue || running.length > 0) isDue = commit.endTurn();
    return sealed.splice(0);
  };
  return { time, commit, shards, turn };
}

test('a lone request is sealed at once, and later ones share the next round', () => {
  const { commit, shards, turn } = scene();
  expect([turn(0), turn(1), turn(2), turn()]).toEqual([[0], [], [], []]);
  commit.confirmed(shards[0]);
  expect([turn(), turn()]).toEqual([[], [1, 2]]);
});

test('a round that keeps growing is sealed in its seventh turn', () => {
  const { turn } = scene();
  expect(Array.from({ length: 7 }, () => turn(0, 1).length)).toEqual([0, 0, 0, 0, 0, 0, 2]);
});

test('a shard without a majority delays the others once, and briefly', () => {
  const { time, commit, shards, turn } = scene();
  expect([turn(0), turn(1)]).toEqual([[0], []]);
  time.advance(ROUND_WAIT_MS);
  expect(turn()).toEqual([1]);
  commit.confirmed(shards[1]);
  expect(turn(2)).toEqual([2]);
});

test.each([
  { name: 'a busy node rests as long as its last round took', isBusy: true, tasks: 3, roundMs: 3, restMs: 3 },
  { name: 'the rest after a slow round is bounded', isBusy: true, tasks: 3, roundMs: 500, restMs: REST_MS.max },
  { name: 'a node with spare time does not rest', isBusy: false, tasks: 3, roundMs: 3, restMs: 0 },
  { name: 'a few clients cause no rest', isBusy: true, tasks: 2, roundMs: 3, restMs: 0 },
  { name: 'a backlog of pipelines causes a rest', isBacklogged: true, tasks: 2, roundMs: 3, restMs: 3 },
])('$name', ({ isBusy, isBacklogged, tasks, roundMs, restMs }) => {
  const { time, commit, shards, turn } = scene({ isBusy, isBacklogged });
  expect([turn(...Array(tasks).fill(0)), turn()]).toEqual([[], [0]]);
  time.advance(roundMs);
  turn(1);
  commit.confirmed(shards[0]);
  let waitedMs = 0;
  for (; turn().length === 0 && waitedMs < 1000; waitedMs++) time.advance(1);
  expect(waitedMs).toBe(restMs);
});
