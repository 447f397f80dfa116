/** A table of which only the filter is damaged: nothing is lost, so it is read as it is and written anew. */
import { describe, expect, it } from 'vitest';
import type { EngineOptions } from '../src/options.ts';
import { footerOf } from '../src/sstable/table-check.ts';
import { Machine } from './machine.ts';
import { readFile, writeFile } from './memory-disk.ts';

const key = (i: number) => Buffer.from(`k${String(i).padStart(4, '0')}`);

/** An engine closed, of whose one table a byte of the filter was changed. */
async function withDamagedFilter(machine: Machine, options: EngineOptions, level: 0 | 1): Promise<string> {
  const engine = await machine.open(options);
  for (let i = 0; i < 200; i++) await engine.put(key(i), Buffer.from(`v${i}`), { durability: 'memory' });
  await engine.flush();
  if (level > 0) await engine.compactRange();
  await engine.close();
  const name = machine.disk.readdir('/db').find((one) => one.endsWith('.sst')) as string;
  const { footer } = footerOf(machine.disk, `/db/${name}`);
  const bytes = readFile(machine.disk, `/db/${name}`);
  const at = footer.filter.offset + 20;
  bytes[at] = (bytes[at] as number) ^ 8;
  writeFile(machine.disk, `/db/${name}`, bytes);
  return name;
}

describe.each([0, 1] as const)('a table of level %i with a damaged filter', (level) => {
  it('answers all reads, is counted, and gets a new filter by itself', async () => {
    const machine = new Machine();
    const name = await withDamagedFilter(machine, {}, level);
    let engine = await machine.open();
    for (let i = 0; i < 200; i++) expect(engine.getSync(key(i))?.toString()).toBe(`v${i}`);
    expect(engine.getSync(Buffer.from('k0000x'))).toBeUndefined();
    expect(engine.stats().reads.filtersDamaged).toBeGreaterThan(0);
    await new Promise((resolve) => setImmediate(resolve));
    await engine.settled();
    // Files are removed beside the work.
    for (let turns = 0; turns < 50; turns++) await new Promise((resolve) => setImmediate(resolve));
    expect(machine.disk.readdir('/db')).not.toContain(name);
    expect((await engine.verify()).problems).toEqual([]);
    expect(engine.stats()).toMatchObject({ damagedTables: [], degraded: undefined });
    await engine.close();
    engine = await machine.open();
    expect(engine.getSync(Buffer.from('k0000x'))).toBeUndefined();
    expect(engine.stats().reads).toMatchObject({ filtersDamaged: 0, filterNegatives: 1 });
    await engine.close();
  });

  it('found by verify is told, and is no damaged table', async () => {
    const machine = new Machine();
    const name = await withDamagedFilter(machine, {}, level);
    const engine = await machine.open();
    const { problems } = await engine.verify();
    expect(problems).toMatchObject([{ file: `/db/${name}`, error: { code: 'LSM_CORRUPTION', kind: 'checksum' } }]);
    expect(engine.stats().damagedTables).toEqual([]);
    await new Promise((resolve) => setImmediate(resolve));
    await engine.settled();
    expect((await engine.verify()).problems).toEqual([]);
    for (let i = 0; i < 200; i++) expect(engine.getSync(key(i))?.toString()).toBe(`v${i}`);
    await engine.close();
  });
});
