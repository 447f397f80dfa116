/** Cursors of SSCAN, HSCAN and ZSCAN work from their own bits, and a page costs what it returns. */
import { beforeEach, expect, test } from 'vitest';
import { cursorAt } from '../../../src/always-writable/replica/store/element-cursor.ts';
import { LocalEntry, series } from '../local-entry.ts';

let entry: LocalEntry;
beforeEach(async () => {
  entry = await LocalEntry.start();
});

function page(line: string): readonly [cursor: string, items: string[]] {
  return entry.say(line) as [string, string[]];
}

const member = (i: number): string => `member:${10_000 + i}`;
const all = (count: number): string[] => Array.from({ length: count }, (_, i) => member(i));

test.each([
  ['the last member of each page', (last: number) => member(last)],
  ['the first member of the next page', (last: number) => member(last + 1)],
])('a scan goes on after a restart when %s is removed', async (_, toRemove) => {
  entry.say(`SADD k ${series(700, member)}`);
  const [seen, removed] = [[] as string[], [] as string[]];
  let cursor = '0';
  do {
    const [next, members] = page(`SSCAN k ${cursor} COUNT 200`);
    cursor = next;
    seen.push(...members);
    removed.push(toRemove(all(700).indexOf(members.at(-1) as string)));
    entry.say(`SREM k ${removed.at(-1)}`);
    await entry.restart();
  } while (cursor !== '0' && removed.length < 10);
  const isKept = (name: string): boolean => !removed.includes(name);
  expect(seen.filter(isKept)).toEqual(all(700).filter(isKept));
});

test.each(['', 'SREM', 'SADD'])('each page reads few records, while the client sends %j', (change) => {
  entry.say(`SADD k ${series(3000, member)}`);
  const seen: string[] = [];
  let cursor = '0';
  do {
    const before = entry.reads;
    const [next, members] = page(`SSCAN k ${cursor} COUNT 100`);
    // The position index is extended by 512 members at a time, and the last 512 members come in one page.
    expect(entry.reads - before).toBeLessThan(1200);
    cursor = next;
    seen.push(...members);
    if (change === 'SREM') entry.say(`SREM k ${members.join(' ')}`);
    if (change === 'SADD') entry.say(`SADD k ${series(20, (i) => `a${seen.length}:${i}`)}`);
  } while (cursor !== '0');
  expect(seen).toEqual(all(3000));
});

test('a cursor whose member has left no trace starts the scan again', () => {
  entry.say(`SADD k ${series(1500, member)}`);
  const [cursor] = page('SSCAN k 0 COUNT 1200');
  entry.say('DEL k');
  entry.node.expire();
  entry.say(`SADD k ${series(1100, member)}`);
  expect(page(`SSCAN k ${cursor} COUNT 2`)[1]).toEqual(all(2));
});

test('a cursor is a safe integer and never 0, whatever the position', () => {
  for (const place of [-5, 0, 2 ** 23, 2 ** 40]) {
    expect(Number.isSafeInteger(Number(cursorAt(place, 2 ** 35 - 1)))).toBe(true);
    expect(Number(cursorAt(place, 1))).toBeGreaterThan(0);
  }
});

test('a page ends early when its pattern is costly', () => {
  for (const last of 'abc') entry.say(`SADD k ${'a'.repeat(60_000)}${last}`);
  const [cursor, members] = page(`SSCAN k 0 MATCH *${'a'.repeat(998)}b`);
  expect([cursor === '0', members]).toEqual([false, []]);
  expect(page(`SSCAN k ${cursor} MATCH *${'a'.repeat(998)}b`)[1].map((name) => name.at(-1))).toEqual(['b']);
});

test('HSCAN NOVALUES returns only the fields', () => {
  entry.pipeline('HSET h a 1 b 2', 'SADD s a');
  expect(entry.say('HSCAN h 0 NOVALUES MATCH a')).toEqual(['0', ['a']]);
  expect(entry.say('SSCAN s 0 NOVALUES')).toBe('ERR NOVALUES option can only be used in HSCAN');
});
