/** Goal: a table that is finished can neither be added to nor be removed by mistake. */
import { expect, it } from 'vitest';
import { TableBuilder } from '../../src/sstable/table-builder.ts';
import { MemoryFileSystem } from '../../src/testing/memory-file-system.ts';

const KEY = Buffer.from('k');
const code = (name: string) => expect.objectContaining({ code: name });

it('stays as it is once it is finished', () => {
  const fileSystem = new MemoryFileSystem({ deferAsync: (completion) => setImmediate(completion) });
  const builder = new TableBuilder('/a.sst', {}, { fileSystem }).put(KEY, KEY);
  builder.finish();
  builder.abandon();
  expect(fileSystem.size('/a.sst')).toBeGreaterThan(0);
  expect(() => builder.put(Buffer.from('l'), KEY)).toThrow(code('LSM_CLOSED'));
  expect(() => builder.finish()).toThrow(code('LSM_CLOSED'));
});

it('refuses options that it does not have, and values out of range', () => {
  const make = (options: object) => () =>
    new TableBuilder('/b.sst', options, {
      fileSystem: new MemoryFileSystem({ deferAsync: (completion) => setImmediate(completion) }),
    });
  expect(make({ blockSize: 100 })).toThrow('option blockSize is unknown');
  expect(make({ codec: 'lz4' })).toThrow(code('LSM_OPTIONS'));
  expect(make({ bloomBitsPerKey: 1e9 })).toThrow(code('LSM_OPTIONS'));
});
