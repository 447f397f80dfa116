/** Writes with a request id that exceed the limits of one write, in an always-writable database. */
import { buildDumpPayload } from '@kvd/redis';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { textOf } from '../../workloads/kind.ts';
import { Scenario } from '../scenario.ts';

const COUNT = 70_000;
const numbers = (count) => Array.from({ length: count }, (_, i) => `${i}`);

let scenario: Scenario;
beforeEach(async () => {
  const settings = { nodes: 2, n: 2, r: 2, w: 2, mode: 'sloppy', datacenters: undefined, tinySteps: false };
  scenario = new Scenario(1, { ...settings, timeoutMs: 20_000 });
  await scenario.boot();
  await scenario.wait(3000);
});
afterEach(() => scenario.end());

async function say(node, words) {
  const socket = scenario.open(scenario.machine(node));
  socket.send(typeof words === 'string' ? words.split(' ') : words);
  await scenario.until(() => socket.received.length === 1, 120_000);
  socket.destroy();
  const [reply] = socket.received;
  return reply?.kind === 'simple' ? reply.text : textOf(reply);
}

test('a pop returns the same elements to each attempt', async () => {
  await say(0, ['RPUSH', 'ulist', ...numbers(COUNT + 2)]);
  for (const node of [0, 1])
    expect(await say(node, `KVD.WITH REQUEST pop LPOP ulist ${COUNT}`)).toBe(numbers(COUNT).join());
  expect(await say(0, 'LLEN ulist')).toBe('2');
});

test('a removal spares the members that were added before its retry', async () => {
  await say(0, ['ZADD', 'uz', ...numbers(COUNT).flatMap((n) => [n, n])]);
  const removal = 'KVD.WITH REQUEST removal ZREMRANGEBYSCORE uz 1 +inf';
  expect(await say(0, removal)).toBe(`${COUNT - 1}`);
  await say(0, 'ZADD uz 5 later');
  expect([await say(1, removal), await say(1, 'ZRANGE uz 0 -1')]).toEqual([`${COUNT - 1}`, '0,later']);
});

test('a RESTORE does not replace what was written before its retry', async () => {
  const members = numbers(COUNT).map((n) => ({ name: Buffer.from(`m${n}`), value: Buffer.alloc(0) }));
  const restore = [
    'KVD.WITH',
    'REQUEST',
    'restore',
    'RESTORE',
    'uset',
    '0',
    buildDumpPayload('set', members),
    'REPLACE',
  ];
  const overlapping = await Promise.all([say(0, restore), say(1, restore)]);
  expect(overlapping.sort()).toEqual(['OK', expect.stringMatching(/^OK$|UNCERTAIN kvd: another attempt/)]);
  await say(0, 'SADD uset later');
  expect([await say(1, restore), await say(1, 'SCARD uset'), await say(1, 'DBSIZE')]).toEqual([
    'OK',
    `${COUNT + 1}`,
    '1',
  ]);
});
