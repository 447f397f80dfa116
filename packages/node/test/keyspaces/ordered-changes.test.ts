/** The outcomes that a cluster seldom shows. The test ends each round by hand. */
import { KeyspaceTable } from '@kvd/replication';
import { expect, test } from 'vitest';
import { OrderedChanges } from '../../src/cluster/keyspaces/ordered-changes.ts';
import { turnOf, withTurn } from '../../src/cluster/keyspaces/turns.ts';
import { ManualTime } from '../fakes/manual-time.ts';

const OF_B = { actor: 'b', hybridTime: 5000 };

function begin(table = KeyspaceTable.EMPTY) {
  const time = new ManualTime();
  const registry = { self: 'a', table, onChange: () => {} };
  const [rounds, outcomes] = [[], []];
  const change = (make, done) => {
    registry.table = make(registry.table, { actor: 'a', hybridTime: 100 });
    const result = { table: registry.table, holders: ['a', 'b'], missing: ['c'] };
    rounds.push((error) => done(error, result));
  };
  const others = { reachable: () => true, obstacle: () => undefined, patienceMs: 1000 };
  new OrderedChanges({ registry, change, clock: time, timers: time, ...others }).change(
    (current, stamp) => current.withUser({ name: 'app', definition: 'on', ...stamp }),
    (outcome) => outcomes.push(outcome),
  );
  return { time, registry, outcomes, endRound: (error = undefined) => rounds.shift()(error), rounds };
}

test('a change whose sync has failed is indeterminate, because the log may hold it', () => {
  const { outcomes, endRound } = begin();
  endRound();
  endRound(new Error('the log could not be synced'));
  expect(outcomes).toMatchObject([{ status: 'indeterminate' }]);
});

test('a change is indeterminate if its ticket was revoked before a majority had it', () => {
  const { registry, outcomes, endRound } = begin();
  endRound();
  registry.table = withTurn(registry.table, OF_B, { revokedUntil: turnOf(registry.table, 'a').ticket });
  endRound();
  expect(outcomes).toMatchObject([{ status: 'indeterminate' }]);
});

test('a member that is stuck in its turn is passed, with a change that is later than any of its own', () => {
  const stuck = withTurn(KeyspaceTable.EMPTY, OF_B, { state: 'claiming', ticket: 5000 });
  const { time, registry, outcomes, rounds, endRound } = begin(stuck);
  endRound();
  time.advance(900);
  expect(rounds).toEqual([]);
  time.advance(200);
  endRound();
  endRound();
  expect(outcomes).toMatchObject([{ status: 'ok' }]);
  expect(registry.table.users.get('app').hybridTime).toBeGreaterThan(5000);
});
