import { expect, test } from 'vitest';
import { commandList, compactCommands, compactSeenKeys, seenKeyList } from '../../src/wire/compact-lists.ts';
import { decode, encode } from '../../src/wire/fields.ts';

const commandsOf = (count: number) =>
  Array.from({ length: count }, (_, i) => ['HGET', `key${i}`, ''].map((word) => Buffer.from(word)));

test.each([0, 1, 5462, 5463, 8000])('%i commands stay the same when they are collected, sent and received', (count) => {
  const commands = commandsOf(count);
  const collected = compactCommands(commands);
  for (const list of [collected, decode(commandList, encode(commandList, collected))]) {
    expect(list.map(String)).toEqual(commands.map(String));
    expect([[...list].length, list.at(-1), list[count]]).toEqual([count, commands.at(-1), undefined]);
  }
});

test('only the first commands of a long list are kept as objects', () => {
  const commands = commandsOf(8000);
  for (const list of [compactCommands(commands), decode(commandList, encode(commandList, commands))])
    expect([Object.is(list[0], list[0]), Object.is(list[7999], list[7999])]).toEqual([true, false]);
});

test('a long list that is cut short is refused when it is received', () => {
  expect(() => decode(commandList, encode(commandList, commandsOf(8000)).subarray(0, -3))).toThrow(/expected/);
});

test('a long list of watched keys stays the same, and only its first keys are kept as objects', () => {
  const keys = Array.from({ length: 8000 }, (_, i) => ({
    address: Buffer.from(`k${i}`),
    context: i % 2 ? Buffer.of(i) : undefined,
  }));
  const collected = compactSeenKeys(keys);
  for (const list of [collected, decode(seenKeyList, encode(seenKeyList, collected))]) {
    expect([...list]).toEqual(keys);
    expect([Object.is(list[0], list[0]), Object.is(list[7999], list[7999])]).toEqual([true, false]);
  }
});
