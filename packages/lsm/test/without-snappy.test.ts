/**
 * Goal: where the addon `snappy` cannot be loaded, the engine works, and reads the blocks that the addon wrote.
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

test('without snappy an engine reads and compacts the blocks that the addon wrote', async () => {
  const before = await machineWith('there');
  const engine = await before.open({ codec: 'snappy' });
  for (let i = 0; i < 100; i++) await engine.put(key(i), VALUE);
  await engine.flush();
  await engine.close();
  const without = await machineWith('missing');
  Object.assign(without, { disk: before.disk });
  const opened = await without.open({ codec: 'none' });
  await opened.put(key(50), VALUE);
  await opened.compactRange();
  for (let i = 0; i < 100; i++) expect(opened.getSync(key(i))).toEqual(VALUE);
  await opened.close();
});

test('without snappy a block decodes to the same bytes, and a truncated one is corruption', async () => {
  await machineWith('there');
  const { codec, bytes } = (await import('../src/encoding/compression.ts')).compress('snappy', VALUE)!;
  await machineWith('missing');
  const { uncompress } = await import('../src/encoding/compression.ts');
  expect(uncompress(codec, bytes)).toEqual(VALUE);
  expect(() => uncompress(codec, bytes.subarray(0, -1))).toThrow(expect.objectContaining({ code: 'LSM_CORRUPTION' }));
});
