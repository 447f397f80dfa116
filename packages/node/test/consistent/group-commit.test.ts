import { expect, test } from 'vitest';
import { GroupCommit, ROUND_WAIT_MS } from '../../src/consistent/host/group-commit.ts';
import { newBatch } from '../../src/consistent/leader/batch.ts';
import { ManualTime } from '../fakes/manual-time.ts';

function scene() {
  const [time, sealed] = [new ManualTime(), []];
  let isDue = false;
  const commit = new GroupCommit({ clock: time, timers: time }, () => (isDue = true));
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
