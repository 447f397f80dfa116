import { LsmError, WriteBatch } from '@kvd/lsm';
import { encodeBundle, hybridTimeOf } from '@kvd/replication';
import { unappliedBundles, unappliedKey } from '../../../src/always-writable/replica/long-writes/unapplied-bundles.ts';
import { slotOf } from '@kvd/ring';
import { expect, test } from 'vitest';
import { BackupReader } from '../../../src/backup/readers/backup-reader.ts';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { bareServices } from '../../fakes/bare-services.ts';
import { addressOf, LocalNode } from './local-node.ts';

const SLOT = slotOf(Buffer.from('z'));

/** The engine takes the bundle and the first records of a trim, and refuses the rest. */
async function withPartialTrim() {
  const node = await LocalNode.start();
  node.commands = commandsAtCoordinator(bareServices, new OpenReads({ timers: node.time, clock: node.time }));
  const run = (...args) => {
    const commands = [args.map((arg) => Buffer.from(`${arg}`))];
    const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
    const told = node.coordinate('z', undefined, { operation });
    for (let turns = 0; turns < 300; turns++) {
      node.time.advance(0);
      node.settle();
    }
    return told;
  };
  run('ZADD', 'z', ...Array.from({ length: 1500 }, (_, i) => [i, `m${i}`]).flat());
  let steps = 0;
  const allow = node.refuseCommits(new LsmError('LSM_NO_SPACE', 'full'), (batch) => batch.count > 15 && ++steps > 5);
  expect(run('ZREMRANGEBYSCORE', 'z', 0, 1199).events).toEqual(['merged', 'lost']);
  return { node, run, allow };
}

test('a slot with a part of a long write is not read until the disk has taken the rest', async () => {
  const { node, run, allow } = await withPartialTrim();
  expect(run('ZCARD', 'z').events).toEqual(['failed engine']);
  allow();
  node.time.advance(2000);
  expect(String(run('ZCARD', 'z').result.value)).toContain(':300\r\n');
  expect(node.store.leaf(SLOT)).toEqual(node.scannedLeaf(SLOT));
});

test('a backup with a part of a long write is read with all of it', async () => {
  const { node } = await withPartialTrim();
  await node.stop();
  await using reader = await BackupReader.open(['/n1'], node.wallMs, node.disk.fork({ deferAsync: queueMicrotask }));
  const [set] = reader.keys({ prefixes: [Buffer.from('z')], database: 0 });
  expect([...set.elements()]).toHaveLength(300);
});

test('a bundle from before the stable time is dropped, because its values may have been deleted since', async () => {
  const [source, node] = [await LocalNode.start(), await LocalNode.start()];
  const written = source.coordinate('z', 'deleted since');
  source.settle();
  const address = addressOf('z');
  const batch = new WriteBatch().put(unappliedKey(address), encodeBundle([{ address, record: written.state }]));
  node.engine.commit(batch, 'memory', () => {});
  node.stable = hybridTimeOf(source.wallMs + 1000);
  node.replica.longWrites.replay();
  node.time.advance(10);
  expect([node.read('z'), unappliedBundles(node.engine)]).toEqual([undefined, []]);
});

/** Sets a key, and then runs a long write that begins with `first`. Each of its runs takes 200 ms. */
async function replyOfLongWrite({ leftMs, first, isWatched = false }) {
  const node = await LocalNode.start();
  node.commands = commandsAtCoordinator(bareServices, new OpenReads({ timers: node.time, clock: node.time }));
  const begin = (watched, ...lines) => {
    const commands = lines.map((line) => line.split(' ').map((arg) => Buffer.from(arg)));
    const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched };
    const sending = { since: hybridTimeOf(node.wallMs), repeated: false };
    const told = node.coordinate('z', undefined, { operation, sending });
    node.settle();
    return told;
  };
  const { context } = begin([], `SET z v PX ${leftMs}`, 'SET {z}brief v PX 50');
  const { commands } = node;
  node.commands = (transaction, operation) => {
    if (transaction.onLongWork === 'defer') node.wallMs += 200;
    return commands(transaction, operation);
  };
  const watched = isWatched ? [{ address: addressOf('z'), context }] : [];
  const told = begin(watched, first, ...Array(1100).fill('SET {z}brief v'));
  for (let turns = 0; turns < 200 && told.result === undefined; turns++) {
    node.wallMs += 5;
    node.time.advance(5);
    node.settle();
  }
  return String(told.result.value ?? 'aborted');
}

test.each([
  [100, ':0'],
  [300, ':0'],
  [100_000, ':1'],
])('a long write that renews a key with %i ms left replies %s', async (leftMs, reply) => {
  expect(await replyOfLongWrite({ leftMs, first: 'PERSIST z' })).toContain(reply);
});

test.each([
  [300, 'aborted'],
  [100_000, ':1'],
])('a long write that watches a key with %i ms left replies %s', async (leftMs, reply) => {
  expect(await replyOfLongWrite({ leftMs, first: 'INCR {z}n', isWatched: true })).toContain(reply);
});
