import { expect, test } from 'vitest';
import { WriteBatch } from '../src/index.ts';
import { Machine } from './machine.ts';

const TEXT = { encoding: 'utf8' } as const;

test('a string stands for its UTF-8 bytes in every call', async () => {
  await using engine = await new Machine().open({ mergeOperatorName: 'uint32-add' });
  await engine.put('schlüssel', '值');
  await engine.write(new WriteBatch().put('a', '').put('b', '2').put('c', '3').put('d', '4').delete('c'));
  await engine.deleteRange('d', 'e');
  await engine.merge('n', '\x01\0\0\0');
  await engine.compactRange({ gte: '', lt: 'z' });
  expect(engine.getSync(Buffer.from('schlüssel'))).toEqual(Buffer.from('值'));
  expect(await engine.get('schlüssel', TEXT)).toBe('值');
  expect(await engine.getMany(['a', 'b', 'c', 'd'], TEXT)).toEqual(['', '2', undefined, undefined]);
  expect(await engine.has('n')).toBe(true);
  expect(engine.approximateSize('a', 'z')).toBeGreaterThan(0);
  expect(await Array.fromAsync(engine.iterate({ gt: 'a', lt: 'n', ...TEXT }))).toEqual([['b', '2']]);
  using cursor = engine.cursor({ lte: 'z' });
  cursor.seek('o');
  expect(cursor.next() && String(cursor.key)).toBe('schlüssel');
});

test('getMany keeps the encoding when it takes a snapshot of its own', async () => {
  await using engine = await new Machine().open();
  await engine.put('k', 'v');
  expect(new Set(await engine.getMany(Array(1500).fill('k'), TEXT))).toEqual(new Set(['v']));
});

test('an unknown encoding is refused, and a cursor takes none', async () => {
  await using engine = await new Machine().open();
  expect(() => engine.getSync('k', { encoding: 'hex' } as never)).toThrow(/encoding must be utf8/);
  expect(() => engine.cursor(TEXT as never)).toThrow(/option encoding/);
});

test('await using closes the engine', async () => {
  const machine = new Machine();
  {
    await using engine = await machine.open();
    await engine.put('k', 'v');
  }
  await using again = await machine.open();
  expect(again.recovery.tailDoubt).toBe(false);
  expect(again.getSync('k', TEXT)).toBe('v');
});

test('iterate copies its bounds when it is called', async () => {
  await using engine = await new Machine().open();
  for (const key of 'abc') await engine.put(key, '');
  const gte = Buffer.from('b');
  const entries = engine.iterate({ gte, encoding: 'utf8' });
  gte.write('a');
  expect((await Array.fromAsync(entries)).map(([key]) => key)).toEqual(['b', 'c']);
});
