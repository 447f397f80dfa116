/**
 * Goal: where the addon `snappy` cannot be loaded, the engine works, and says so when it meets what only snappy can read.
 * Method: the modules are loaded twice, once with the addon and once where its import fails; both see one disk.
 */
import { expect, test, vi } from 'vitest';
import type { EngineOptions } from '../src/options.ts';

const VALUE = Buffer.alloc(500, 'well compressible ');
const key = (i: number): Buffer => Buffer.from(`k${String(i).padStart(4, '0')}`);

function failingRequire(): never {
  throw new Error('no binary for this platform');
}

async function machineWith(snappy: 'there' | 'missing') {
  vi.resetModules();
  if (snappy === 'there') vi.doUnmock('node:module');
  else vi.doMock('node:module', () => ({ createRequire: () => failingRequire }));
  expect((await import('../src/encoding/compression.ts')).hasSnappy).toBe(snappy === 'there');
  const { Machine } = await import('./machine.ts');
  return new Machine();
}

test.each<EngineOptions>([{ codec: 'none' }, { codec: 'snappy' }, { codec: 'zstd' }, {}])(
  'without snappy an engine with %o writes, compacts, and is opened again',
  async (options) => {
    const machine = await machineWith('missing');
    const engine = await machine.open(options);
    for (let i = 0; i < 100; i++) await engine.put(key(i), VALUE);
    await engine.compactRange();
    await engine.close();
    const again = await machine.open(options);
    for (let i = 0; i < 100; i++) expect(again.getSync(key(i))).toEqual(VALUE);
    await again.close();
  },
);

test('without snappy a directory with its blocks is refused by a code that is not that of damage, and stays whole', async () => {
  const before = await machineWith('there');
  const engine = await before.open({ codec: 'snappy' });
  for (let i = 0; i < 100; i++) await engine.put(key(i), VALUE);
  await engine.flush();
  await engine.close();
  const without = await machineWith('missing');
  Object.assign(without, { disk: before.disk });
  // Reads through the block cache have a decoder of their own.
  const read = without.open({ codec: 'none' }).then((opened) => opened.cursor({ fillCache: false }).next());
  await expect(read).rejects.toMatchObject({
    code: 'LSM_INCOMPATIBLE_FORMAT',
    message: expect.stringContaining('snappy'),
  });
  expect(before.disk.readdir('/db').filter((name) => name.endsWith('.sst'))).toHaveLength(1);
});
