import { SeededRandom } from '@kvd/lsm/testing';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { LocalEntry } from '../commands/local-entry.ts';
import { commandOf, PagedDatabase } from './paged-database.ts';

const KEYS = ['{t}a', '{t}b', '{t}c'];
const MIB = 2 ** 20;
let database: PagedDatabase;
const run = (...args) => database.run(...args);
beforeEach(async () => {
  database = await PagedDatabase.open();
});
afterEach(() => database.close());

/** One of the stores gives 64-bit integers as doubles. */
const textOf = (reply) => String([reply].flat().map((each) => (typeof each === 'bigint' ? Number(each) : each)));

test.each([1, 2, 3])('paged strings answer as whole ones do (seed %i)', async (seed) => {
  // An always-writable database stores each string as one value.
  const entry = Object.assign(await LocalEntry.start(), { encoding: 'latin1' });
  const whole = { run: (args) => entry.pipeline(args)[0], close: () => entry.node.stop() };
  const random = new SeededRandom(seed);
  const below = (count) => random.uint32() % count;
  const of = (...choices) => choices[below(choices.length)];
  const key = () => of(...KEYS);
  const offset = () => of(below(300_000), below(20) * 4096 + of(0, 1, 4095), below(100));
  const bit = () => 8 * offset() + below(8);
  const bytes = () =>
    Buffer.alloc(of(0, 1, 80, 4096, 9000, 140_000, 270_000), of(0, 255, 'a\0b', `${'\0'.repeat(5000)}x`));
  const range = () => [of(1, 1, -1) * offset(), of(1, -1) * offset()];
  const commands = [
    () => ['SET', key(), bytes()],
    () => ['APPEND', key(), bytes()],
    () => ['SETRANGE', key(), offset(), bytes()],
    () => ['SETBIT', key(), bit(), below(2)],
    () => ['GETBIT', key(), bit()],
    () => ['BITFIELD', key(), 'INCRBY', 'i64', bit(), -77, 'SET', 'u13', bit(), below(9000), 'GET', 'u63', bit()],
    () => ['GETRANGE', key(), ...range()],
    () => ['BITCOUNT', key(), ...of([], range(), [...range(), 'BIT'])],
    () => ['BITPOS', key(), below(2), ...of([], [offset()], range(), [...range(), 'BIT'])],
    () => of(['BITOP', of('AND', 'OR', 'XOR'), key(), key(), key()], ['BITOP', 'NOT', key(), key()]),
    () => [of('GET', 'GET', 'STRLEN', 'INCR', 'GETDEL', 'MGET', 'PTTL'), key()],
    () => of(['RENAME', key(), key()], ['COPY', key(), key(), 'REPLACE'], ['EXPIRE', key(), 100]),
  ];
  try {
    for (let i = 0; i < 400; i++) {
      const args = of(...commands)();
      expect(textOf(run(args)) === textOf(whole.run(args)), `${i}: ${args[0]}`).toBe(true);
      if (i % 20 === 0) await database.commit(below(2));
    }
    expect(String(run('MGET', ...KEYS)) === String(whole.run(['MGET', ...KEYS]))).toBe(true);
  } finally {
    await whole.close();
  }
  run('DEL', ...KEYS);
  expect(await database.storedRecords()).toBe(1);
});

test.each([
  ['SETBIT', 'k', 8 * MIB, 1],
  ['BITFIELD', 'k', 'INCRBY', 'u16', 8 * MIB, 1],
  ['APPEND', 'k', 'a line of a log'],
  ['SETRANGE', 'k', MIB, 'new'],
  ['GETBIT', 'k', MIB],
  ['GETRANGE', 'k', MIB, MIB + 99],
  ['STRLEN', 'k'],
])('%s touches a few pages of 8 MB', async (...args) => {
  run('SET', 'k', Buffer.alloc(8 * MIB, 'x'));
  run('SETRANGE', 'k', MIB + 9000, 'y');
  await database.commit();
  database.stepDown();
  database.reads = 0;
  expect(String(run(args))).not.toMatch(/ERR/);
  expect(database.reads).toBeLessThan(12);
  expect(await database.commit()).toBeLessThan(args[0] === 'APPEND' ? 70_000 : 6000);
});

test('a string grows to 512 MB and no further, and its zeros take no space', async () => {
  expect([run('SETBIT', 'k', 2 ** 32 - 1, 1), run('SETBIT', 'k', 4e9, 1), run('SETBIT', 'j', 5, 1)]).toEqual([0, 0, 0]);
  expect([run('BITOP', 'OR', 'both', 'k', 'j'), run('STRLEN', 'k')]).toEqual([512 * MIB, 512 * MIB]);
  expect([run('BITCOUNT', 'both'), run('BITPOS', 'k', 1), run('BITPOS', 'k', 1, -1)]).toEqual([3, 4e9, 2 ** 32 - 1]);
  expect([run('APPEND', 'k', 'x'), run('OBJECT', 'ENCODING', 'k')]).toEqual([
    expect.stringMatching(/maximum allowed size/),
    'raw',
  ]);
  expect(await database.commit()).toBeLessThan(500);
  expect(() => run('GETDEL', 'k')).toThrow(/can use at most 96 MB/);
});

test('GET sends a string in pieces that is larger than the memory', () => {
  database.options.memoryBytes = 4 * MIB;
  run('SETRANGE', 'k', 10 * MIB, 'end');
  const reply = database.transact((store) => {
    store.takesPieces = true;
    store.execute(commandOf(['GET']), [Buffer.from('GET'), Buffer.from('k')], 2);
    const pieces = [];
    while (!store.unfinished.isComplete) if (store.unfinished.step(MIB)) pieces.push(store.unfinished.take());
    expect(pieces.length).toBeGreaterThan(4);
    return Buffer.concat(pieces);
  });
  expect(reply.equals(Buffer.from(`$${10 * MIB + 3}\r\n${'\0'.repeat(10 * MIB)}end\r\n`))).toBe(true);
});
