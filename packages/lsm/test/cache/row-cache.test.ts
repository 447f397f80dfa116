import { expect, test } from 'vitest';
import { RowCache } from '../../src/cache/row-cache.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { registerCompactionFilter } from '../../src/compaction/compaction-filter.ts';
import { Machine } from '../machine.ts';

registerCompactionFilter({
  name: 'no old ones',
  keeps: (_key, value) => Buffer.compare(value, Buffer.from('old')) !== 0,
});

test('what a compaction filter has dropped is not in the row cache any more', async () => {
  const engine = await new Machine().open({ compactionFilterName: 'no old ones', rowCacheSizeBytes: 5000 });
  await engine.put(Buffer.from('k'), Buffer.from('old'));
  expect(engine.getSync(Buffer.from('k'))?.toString()).toBe('old');
  await engine.compactRange();
  expect(await engine.has(Buffer.from('k'))).toBe(false);
  expect(engine.getSync(Buffer.from('k'))).toBeUndefined();
  await engine.close();
});

test.each([1, 100, 700, 5000])(
  'a cache of %i bytes gives the newest value or none, also when hashes collide',
  (capacity) => {
    const random = new SeededRandom(capacity);
    const below = (limit: number) => random.uint32() % limit;
    const cache = new RowCache(capacity);
    const values = new Map<number, Buffer>();
    let hits = 0;
    for (let step = 0; step < 20_000; step++) {
      const id = below(1 + below(60));
      const [key, hash] = [Buffer.from(`key ${id}`), (id % 23) - 11];
      if (below(1000) === 0) {
        cache.clear();
        values.clear();
      } else if (below(3) === 0) {
        const value = below(5) === 0 ? undefined : Buffer.alloc(below(50) === 0 ? 3000 : below(90), `${step} `);
        const span = value && { start: key.length, length: value.length };
        cache.update(hash, Buffer.concat([key, value ?? key]), { start: 0, length: key.length }, span);
        if (value === undefined) values.delete(id);
        else values.set(id, value);
      } else {
        const [cached, value] = [cache.get(hash, key), values.get(id)];
        if (cached === undefined && value !== undefined) cache.add(hash, key, value);
        if (cached !== undefined && ++hits && !value?.equals(cached))
          expect.fail(`${key} is ${cached} at step ${step}`);
      }
      if (cache.sizeBytes > capacity) expect.fail(`it holds ${cache.sizeBytes} bytes`);
    }
    expect(hits > 500).toBe(capacity >= 700);
  },
);

test('a key that was read from a table and then written is still cached after a flush', async () => {
  await using engine = await new Machine().open({ rowCacheSizeBytes: 100_000 });
  await engine.put('k', 'old');
  await engine.flush();
  engine.getSync('k');
  using before = engine.snapshot();
  await engine.put('k', 'new');
  await engine.flush();
  const { reads } = engine.stats();
  expect(String(engine.getSync('k'))).toBe('new');
  expect(engine.stats().reads).toEqual(reads);
  expect(String(engine.getSync('k', { snapshot: before }))).toBe('old');
  expect(String(engine.getSync('k'))).toBe('new');
});

test('a full cache admits a row at its second read', () => {
  const cache = new RowCache(10_000);
  const read = (id: number) => {
    const key = Buffer.from(`key ${id}`);
    const cached = cache.get(2 * id, key);
    if (cached === undefined) cache.add(2 * id, key, Buffer.alloc(100));
    return cached !== undefined;
  };
  expect([read(1), read(1)]).toEqual([false, true]);
  for (let id = 2; id < 200; id++) read(id);
  expect([read(500), read(500), read(500)]).toEqual([false, false, true]);
});
