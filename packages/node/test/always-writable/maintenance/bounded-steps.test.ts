/** Background jobs on a large slot or collection: each step reads a bounded number of entries, and writes go on between them. */
import { Cursor } from '@kvd/lsm';
import { KEY_TYPES, slotOfAddress } from '@kvd/replication';
import { expect, onTestFinished, test } from 'vitest';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { bareServices } from '../../fakes/bare-services.ts';
import { addressOf, LocalNode } from '../replica/local-node.ts';

const MANY = 4000;
const ENTRIES_MAX = 600;
const names = (prefix, count = MANY) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function start(options) {
  const node = await LocalNode.start(options);
  node.commands = commandsAtCoordinator(bareServices, new OpenReads({ timers: node.time, clock: node.time }));
  /** Returns the write's state. */
  const run = (...words) => {
    const commands = [words.map((word) => Buffer.from(word))];
    const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
    const write = node.coordinate(words[1], undefined, { operation });
    node.settle();
    return write.state;
  };
  return { node, run };
}

/** Calls `between` after each background step. The result is filled with the entries that each step has read. */
function watchSteps(node, between) {
  const { next } = Cursor.prototype;
  onTestFinished(() => void (Cursor.prototype.next = next));
  let read = 0;
  Cursor.prototype.next = function () {
    read++;
    return next.call(this);
  };
  const entries = [];
  const run = node.background.run.bind(node.background);
  node.background.run = (step) =>
    run(() => {
      read = 0;
      step();
      between(entries.push(read));
    });
  return entries;
}

function pass(node, ms) {
  for (let at = 0; at < ms; at += 10) {
    node.time.advance(10);
    node.settle();
  }
}

test('the recount of a large slot', async () => {
  const { node, run } = await start();
  for (const key of names('{t}k', 1000)) node.coordinate(key, 'v');
  run('ZADD', '{t}z', ...names('m').flatMap((member, i) => [`${i}`, member]));
  const slot = slotOfAddress(addressOf('{t}z'));
  // New keys on both sides of the recount's position.
  const steps = watchSteps(node, (step) => {
    for (const key of step <= 10 ? [`{t}a${step}`, `{t}zz${step}`, `{t}k${step * 90}`] : [])
      node.coordinate(key, 'new');
  });
  node.counting.recount([slot]);
  pass(node, 1000);
  expect(Math.max(...steps)).toBeLessThan(ENTRIES_MAX);
  expect(node.counting.isDue(slot)).toBe(false);
  expect(node.keeper.keys(0, [{ from: slot, to: slot }], node.wallMs).keys).toBe(1021);
  expect(node.sums.leaf(slot)).toEqual(node.scannedLeaf(slot));
  expect(node.summaries.of(addressOf('{t}z'))).toMatchObject({ live: MANY, stored: MANY });
});

test('the sweep of a large set of which a concurrent delete has removed a part', async () => {
  const [here, there] = [await start({ members: 2, self: 'n1' }), await start({ members: 2, self: 'n2' })];
  const { node } = here;
  there.node.replicate('s', here.run('SADD', 's', 'seen'));
  here.run('SADD', 's', ...names('m'));
  there.node.settle();
  node.replicate('s', there.run('DEL', 's'));
  node.settle();
  expect(node.summaries.of(addressOf('s')).live).toBeUndefined();
  const steps = watchSteps(node, (step) => {
    const commands = [['SADD', 's', `a${step}`, `z${step}`].map((word) => Buffer.from(word))];
    const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
    if (step === 5) node.coordinate('s', undefined, { operation });
  });
  node.expiry.start();
  pass(node, 2000);
  expect(Math.max(...steps)).toBeLessThan(ENTRIES_MAX);
  expect(node.summaries.liveOf(addressOf('s'), KEY_TYPES.indexOf('set'))).toBe(MANY + 2);
});
