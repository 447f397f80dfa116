import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Engine } from '../../src/engine.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import { InlineRunner, MemoryFileSystem, SeededRandom } from '../../src/testing/index.ts';
import { addLanes, BatchReader, WriteBatch } from '../../src/writes/write-batch.ts';

const LANES = 200;
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map((name) => Buffer.from(name));
const newDisk = () => new MemoryFileSystem({ deferAsync: (completion) => void setImmediate(completion) });

function open(fileSystem: MemoryFileSystem, path = '/db'): Promise<Engine> {
  const tasks = new InlineRunner({ fileSystem, timers: nodeTimers });
  const options = { mergeOperatorName: 'uint32-add', memtableSizeBytes: 4096, rowCacheSizeBytes: 65_536 };
  return Engine.open(path, options, { fileSystem, tasks, timers: nodeTimers, random: new SeededRandom(1) });
}

function addition(lane: number, amount: number): Buffer {
  const bytes = Buffer.from([LANES, lane, 0, 0, 0, 0]);
  bytes.writeInt32LE(amount, 2);
  return bytes;
}

const write = fc.record({
  type: fc.constantFrom('add', 'add', 'add', 'add', 'put', 'merge', 'delete', 'deleteRange', 'rolledBack'),
  key: fc.nat(KEYS.length - 1),
  lane: fc.nat(LANES - 1),
  amount: fc.integer(),
});
const step = fc.record({
  writes: fc.array(write, { maxLength: 12 }),
  after: fc.constantFrom('nothing', 'nothing', 'nothing', 'flush', 'crash', 'reopen', 'checkpoint'),
});

test('additions equal merges, whatever other writes, flushes, checkpoints and crashes come between', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), async (steps) => {
      const disk = newDisk();
      const model: (Int32Array | undefined)[] = KEYS.map(() => undefined);
      const check = (engine: Engine): void => {
        const expected = model.map((lanes) => lanes && Buffer.from(lanes.buffer).toString('hex'));
        expect(KEYS.map((key) => engine.getSync(key)?.toString('hex'))).toEqual(expected);
      };
      let engine = await open(disk);
      for (const [i, { writes, after }] of steps.entries()) {
        const batch = new WriteBatch();
        for (const { type, key: at, lane, amount } of writes) {
          const key = KEYS[at] as Buffer;
          const operand = new Int32Array(LANES).fill(amount, lane, lane + 1);
          batch.savepoint();
          if (type === 'add' || type === 'rolledBack') addLanes(batch, key, addition(lane, amount));
          else if (type === 'put' || type === 'merge') batch[type](key, Buffer.from(operand.buffer));
          else if (type === 'delete') batch.delete(key);
          else batch.deleteRange(key, Buffer.from([...key, 0]));
          if (type === 'rolledBack') batch.rollback();
          else if (type === 'put') model[at] = operand;
          else if (type === 'add' || type === 'merge') model[at] = operand.map((n, j) => n + (model[at]?.[j] ?? 0));
          else model[at] = undefined;
        }
        await engine.write(batch.clone(), { durability: 'sync' });
        check(engine);
        if (after === 'flush') await engine.flush();
        if (after === 'checkpoint') {
          await engine.checkpoint(`/copy-${i}`);
          const copy = await open(disk, `/copy-${i}`);
          check(copy);
          await copy.close();
        }
        if (after === 'reopen') await engine.close();
        if (after === 'crash') {
          await engine.settled();
          disk.crash({ mode: 'drop-all', random: () => 0 });
        }
        if (after === 'reopen' || after === 'crash') engine = await open(disk);
        check(engine);
      }
      await engine.close();
    }),
    { numRuns: 60 },
  );
});

test('a thousand additions to one key take one entry of the memtable', async () => {
  const engine = await open(newDisk());
  for (let i = 0; i < 1000; i++) {
    const batch = new WriteBatch();
    addLanes(batch, KEYS[0] as Buffer, addition(3, 1));
    await engine.write(batch, { durability: 'memory' });
  }
  await engine.flush();
  expect(engine.stats().background.flushes).toBe(1);
  expect(engine.getSync(KEYS[0] as Buffer)?.readUInt32LE(12)).toBe(1000);
  await engine.close();
});

test('an addition outside its operand is refused in a batch, and is corruption in a log', () => {
  expect(() => addLanes(new WriteBatch(), KEYS[0] as Buffer, addition(LANES, 1))).toThrow(RangeError);
  const payload = Buffer.from([5, 1, 0x61, 6, ...addition(LANES, 1)]);
  expect(() => new BatchReader().reset(payload).next()).toThrow(expect.objectContaining({ code: 'LSM_CORRUPTION' }));
});
