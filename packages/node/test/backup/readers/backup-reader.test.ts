import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { BackupReader } from '../../../src/backup/readers/backup-reader.ts';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { loadingMarkerOf } from '../../../src/key-formats/loading-markers.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { bareServices } from '../../fakes/bare-services.ts';
import { LocalNode } from '../../always-writable/replica/local-node.ts';

const STRINGS = 1000;
/** More than the reader keeps in memory. */
const MEMBERS = Array.from({ length: 1100 }, (_, i) => `m${i}`).sort();
let reader: BackupReader;
let cursorPrototype: object;

beforeAll(async () => {
  const node = await LocalNode.start();
  node.commands = commandsAtCoordinator(bareServices, new OpenReads({ timers: node.time, clock: node.time }));
  const run = (...args) => {
    const commands = [args.map((arg) => Buffer.from(arg))];
    const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
    node.coordinate(args[1], undefined, { operation });
    node.settle();
  };
  for (let i = 0; i < STRINGS; i++) run('SET', `k${i}`, 'v');
  for (const value of ['10', '20'])
    node.coordinate('counter', undefined, {
      operation: { type: 'put', value: Buffer.from(value), supersedes: 'nothing' },
    });
  run('INCR', 'counter');
  run('SADD', 'set', ...MEMBERS);
  run('SET', loadingMarkerOf(Buffer.from('set')), 'set');
  const cursor = node.engine.cursor();
  cursorPrototype = Object.getPrototypeOf(cursor);
  cursor.close();
  await node.stop();
  reader = await BackupReader.open(['/n1'], node.wallMs, node.disk.fork({ deferAsync: queueMicrotask }));
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => reader[Symbol.asyncDispose]());

test('incomplete keys are found without a visit to every slot', () => {
  const seek = vi.spyOn(cursorPrototype, 'seek');
  expect([...reader.incompleteKeys()]).toEqual([{ database: 0, key: Buffer.from('set') }]);
  expect(seek.mock.calls.length).toBeLessThan(STRINGS / 4);
});

test('a counter keeps the sums of all its concurrent values', () => {
  const [counter] = reader.keys({ prefixes: [Buffer.from('counter')], database: 0 });
  expect([...counter.elements(), ...counter.laterSiblings].map(({ value }) => String(value))).toEqual(['11', '21']);
});

test('a large collection is read without a visit to every slot', () => {
  const [set] = reader.keys({ prefixes: [Buffer.from('set')], database: 0 });
  const seek = vi.spyOn(cursorPrototype, 'seek');
  expect(Array.from(set.elements(), ({ name }) => String(name))).toEqual(MEMBERS);
  expect(seek.mock.calls.length).toBeLessThan(STRINGS / 4);
});
