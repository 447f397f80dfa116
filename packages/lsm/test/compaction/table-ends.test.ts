import { expect, test } from 'vitest';
import { partsOf } from '../../src/engine.ts';
import { Machine } from '../machine.ts';

async function tablesOf(prefixes, keysEach) {
  await using engine = await new Machine().open({ tableSizeBytes: 4096, tablePrefixBytes: 1, codec: 'none' });
  for (const value of ['old', 'new']) {
    for (const prefix of prefixes) for (let i = 0; i < keysEach; i++) await engine.put(prefix + i, value.repeat(30));
    await engine.flush();
  }
  await engine.compactRange();
  return partsOf(engine)
    .versions.current.tables()
    .map(({ smallest, largest }) => String.fromCharCode(smallest[0], largest[0]));
}

test('small prefixes share a table, and none is split', async () => {
  expect(await tablesOf('abcdefghijkl', 9)).toEqual(['ad', 'eh', 'il']);
});

test('a large prefix has tables of its own', async () => {
  expect(await tablesOf('abc', 50)).toEqual(['aa', 'aa', 'bb', 'bb', 'cc', 'cc']);
});
