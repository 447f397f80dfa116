import { expect, test } from 'vitest';
import { partsOf } from '../../../src/engine.ts';
import { Machine } from '../../machine.ts';

test('many cursors bring the compaction of level 0 forward, and point reads do not', async () => {
  await using engine = await new Machine().open({ level0CompactionTables: 12, codec: 'none', blobValueBytesMin: 0 });
  for (let i = 0; i < 5; i++) {
    await engine.put('key', 'v'.repeat(10_000));
    await engine.flush();
  }
  const tablesAfter = async (times, read) => {
    for (let i = 0; i < times; i++) await read();
    await engine.settled();
    return partsOf(engine).versions.current.level(0).length;
  };
  expect(await tablesAfter(100, () => engine.get('key'))).toBe(5);
  expect(await tablesAfter(2, () => Array.fromAsync(engine.iterate()))).toBe(5);
  expect(await tablesAfter(20, () => Array.fromAsync(engine.iterate()))).toBe(0);
});
