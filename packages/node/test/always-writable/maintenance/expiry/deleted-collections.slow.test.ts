/** Goal: the members of a deleted collection leave the disk, and never return. */
import { type CommandsOperation, FAMILY, hybridTimeOf, prefixEnd, storageKey } from '@kvd/replication';
import { LsmError } from '@kvd/lsm';
import { beforeEach, expect, test } from 'vitest';
import { bareServices } from '../../../fakes/bare-services.ts';
import { commandsAtCoordinator } from '../../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../../src/database/executor/open-reads.ts';
import { addressOf, LocalNode } from '../../replica/local-node.ts';

let node: LocalNode;
beforeEach(async () => {
  node = await LocalNode.start();
  const openReads = new OpenReads({ timers: node.time, clock: node.time });
  node.commands = commandsAtCoordinator(bareServices, openReads);
});

function run(key: string, ...words: string[]): void {
  const commands = [words.map((word) => Buffer.from(word))];
  const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
  const { events } = node.coordinate(key, undefined, { operation });
  node.settle();
  expect(events).toEqual(['merged', 'stored']);
}
const del = (key: string): void => {
  node.coordinate(key, undefined, { operation: { type: 'delete', supersedes: 'held', answer: 'presence' } });
  node.settle();
};
function stored(key: string): number {
  const prefix = storageKey(addressOf(key), FAMILY.records);
  using cursor = node.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) as Buffer });
  let count = 0;
  while (cursor.next()) count++;
  return count;
}
function pass(ms: number, step = 500): void {
  for (let at = 0; at < ms; at += step) {
    node.time.advance(step);
    node.settle();
  }
}
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `m${String(i).padStart(5, '0')}`);

test.each([200, 300, 1000])(
  '%i deleted sets whose deletes are stable before their members were taken away',
  (count) => {
    for (let i = 0; i < count; i++) {
      run(`s${i}`, 'SADD', `s${i}`, 'a', 'b');
      del(`s${i}`);
    }
    // Expiry was behind by more than the grace.
    node.wallMs += 60_000;
    node.stable = hybridTimeOf(node.wallMs - 1);
    node.expiry.start();
    pass(120_000);
    let left = 0;
    for (let i = 0; i < count; i++) left += stored(`s${i}`);
    expect({ left, errors: node.expiry.counters.errors > 5000 }).toEqual({ left: 0, errors: false });
  },
);

test('a step of taking members away that the engine refuses is done again', () => {
  run('s', 'SADD', 's', ...names(1000));
  del('s');
  node.expiry.start();
  let refused = 0;
  const again = node.refuseCommits(new LsmError('LSM_BUSY', 'busy'), () => ++refused === 2);
  pass(120_000, 10);
  again();
  expect(refused).toBeGreaterThan(2);
  expect(stored('s')).toBe(1);
});

test('a set that is made and deleted again while its members are taken away leaves none', () => {
  run('s', 'SADD', 's', ...names(1000));
  del('s');
  node.expiry.start();
  node.time.advance(500);
  node.settle();
  expect(stored('s')).toBeLessThan(1001);
  expect(stored('s')).toBeGreaterThan(1);
  run('s', 'SADD', 's', ...names(100));
  del('s');
  pass(120_000, 10);
  expect(stored('s')).toBe(1);
});

test('a deleted set with damaged members does not keep those of others, nor the disk busy', () => {
  const sets = ['s1', 's2', 's3'].sort((a, b) => Buffer.compare(addressOf(a), addressOf(b)));
  for (const key of sets) {
    run(key, 'SADD', key, 'a', 'b');
    del(key);
  }
  const { cursor } = node.engine;
  const damaged = storageKey(addressOf(sets[0] as string), FAMILY.records);
  node.engine.cursor = (range) => {
    if (range?.gt !== undefined && damaged.equals(range.gt)) throw new LsmError('LSM_CORRUPTION', 'a damaged block');
    return cursor.call(node.engine, range);
  };
  node.expiry.start();
  pass(10_000, 2);
  node.engine.cursor = cursor;
  expect([stored(sets[1] as string), stored(sets[2] as string), node.expiry.counters.errors < 100]).toEqual([
    1,
    1,
    true,
  ]);
});

test.each([false, true])(
  'what is deleted in a second is gone a second later, records that expire: %s (499 sets of 1000 were left)',
  (doExpire) => {
    for (let i = 0; i < 1000; i++) {
      run(`s${i}`, 'SADD', `s${i}`, 'a');
      del(`s${i}`);
    }
    const atMs = node.wallMs + 1;
    const deadline = { type: 'put', value: Buffer.from('x'), supersedes: 'held', deadline: atMs } as const;
    for (let i = 0; doExpire && i < 8000; i++) node.coordinate(`t${i}`, undefined, { operation: deadline });
    node.settle();
    node.wallMs += 1000;
    node.expiry.start();
    pass(500);
    pass(1000, 2);
    const left = Array.from({ length: 1000 }, (_, i) => node.summaries.of(addressOf(`s${i}`)).stored).filter(
      (parts) => parts > 0,
    );
    expect(left).toHaveLength(0);
  },
);
