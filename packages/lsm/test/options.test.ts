import { describe, expect, it } from 'vitest';
import { writeDelayMs } from '../src/writes/write-stall.ts';
import { codecOfLevel, DEFAULTS, type EngineOptions, memtableCapacityBytes, resolveOptions } from '../src/options.ts';

describe('options', () => {
  it('are filled from the defaults', () => {
    expect(resolveOptions()).toEqual(DEFAULTS);
    expect(resolveOptions({ codec: 'none' })).toEqual({ ...DEFAULTS, codec: 'none' });
  });

  it.each([
    [{ memtableSizeBytes: 100 }, 'memtableSizeBytes'],
    [{ blockSizeBytes: 1.5 }, 'blockSizeBytes'],
    [{ codec: 'lz4' }, 'codec'],
    [{ codec: ['none', 'lz4'] }, 'codec'],
    [{ codec: [] }, 'codec'],
    [{ memoryBytes: -1 }, 'memoryBytes'],
    [{ durability: 'never' }, 'durability'],
    [{ mergeOperatorName: 'unknown' }, 'mergeOperatorName'],
    [{ level0TablesMax: 5 }, 'level0TablesMax'],
    [{ blocksize: 1 }, 'blocksize'],
  ])('%j is refused by name', (options, name) => {
    const refused = expect.objectContaining({ code: 'LSM_OPTIONS', message: expect.stringContaining(name) });
    expect(() => resolveOptions(options as EngineOptions)).toThrow(refused);
  });

  it('divide a budget of memory among themselves, save those that are given', () => {
    const sharedMebibytes = { 1: 8, 8: 8, 96: 64, 1024: 928, 65536: 65_440 };
    for (const [budget, shared] of Object.entries(sharedMebibytes)) {
      const all = resolveOptions({ memoryBytes: Number(budget) * 2 ** 20 });
      const { sealedMemtablesMax, blockCacheSizeBytes, openTablesSizeBytes } = all;
      const caches = blockCacheSizeBytes + openTablesSizeBytes + all.rowCacheSizeBytes;
      const used = memtableCapacityBytes(all) * (sealedMemtablesMax + 1) + caches;
      expect(used).toBe(shared * 2 ** 20);
      expect(blockCacheSizeBytes).toBeGreaterThanOrEqual(used * 0.44);
    }
    const given = resolveOptions({ memoryBytes: 384 << 20, blockCacheSizeBytes: 5 });
    expect(given).toMatchObject({ blockCacheSizeBytes: 5, memtableSizeBytes: 8 << 20, memtableBlobBytes: 16 << 20 });
  });

  it('take a bounded share of the machine by default, unless the memtable is sized', () => {
    const mebibytesOn = (machineMebibytes: number, options: EngineOptions = {}) => {
      const all = resolveOptions(options, machineMebibytes * 2 ** 20);
      const memtables = memtableCapacityBytes(all) * (all.sealedMemtablesMax + 1);
      return (memtables + all.blockCacheSizeBytes + all.openTablesSizeBytes + all.rowCacheSizeBytes) / 2 ** 20;
    };
    expect([512, 3072, 65_536].map((machine) => mebibytesOn(machine))).toEqual([64, 128, 288]);
    expect(mebibytesOn(65_536, { memoryBytes: 2 ** 30 })).toBe(928);
    expect(resolveOptions(DEFAULTS, 2 ** 36)).toEqual(DEFAULTS);
    expect(resolveOptions({ memtableSizeBytes: DEFAULTS.memtableSizeBytes }, 2 ** 36)).toEqual(DEFAULTS);
  });

  it('delay no write for what one compaction of large memtables brings (more memory made writes slower)', () => {
    const options = resolveOptions({ memoryBytes: 2 ** 30 });
    const { memtableSizeBytes } = options;
    const pressure = { level0Tables: 5, sealedMemtables: 0, debtBytes: 5 * memtableSizeBytes };
    expect(writeDelayMs(options, pressure)).toBe(0);
    expect(resolveOptions({ memtableSizeBytes: 2 ** 26, level1SizeBytes: 5000 }).level1SizeBytes).toBe(5000);
  });

  it('delay no write for a burst that leaves 16 small tables in level 0', () => {
    const options = resolveOptions({}, 2 ** 36);
    const isDelayed = (level0Tables: number) =>
      writeDelayMs(options, { level0Tables, sealedMemtables: 0, debtBytes: 0 }) > 0;
    expect([16, 17].map(isDelayed)).toEqual([false, true]);
  });

  it('name a codec for each level', () => {
    expect([0, 1, 6].map((level) => codecOfLevel(['none', 'zstd'], level))).toEqual(['none', 'zstd', 'zstd']);
    expect(codecOfLevel('snappy', 3)).toBe('snappy');
  });
});
