import { expect, test } from 'vitest';
import { readHead, ValueHead } from '../../src/internal.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { Machine } from '../machine.ts';

const OPTIONS = { memtableSizeBytes: 64 * 1024, mergeOperatorName: 'uint32-add', blobHeadBytes: 32 };
const KEY = Buffer.from('key');

function contentOf(engine, options) {
  using cursor = engine.cursor(options);
  const found = new Map();
  while (cursor.next()) {
    const head = String(cursor.valueHead);
    found.set(String(cursor.key), String(cursor.value));
    expect(found.get(String(cursor.key)).startsWith(head)).toBe(true);
  }
  return found;
}

test.each([1, 2, 3])(
  'patched values match a model through flushes, compactions and restarts, seed %i',
  async (seed) => {
    const [machine, random, model] = [new Machine(), new SeededRandom(seed), new Map()];
    const draw = (count) => random.uint32() % count;
    let engine = await machine.open(OPTIONS);
    let old = { snapshot: engine.snapshot(), model: new Map() };
    for (let step = 0; step < 400; step++) {
      const [key, choice] = [`k${draw(5)}`, draw(20)];
      const head = readHead(engine, Buffer.from(key));
      expect(head instanceof ValueHead).toBe(model.has(key));
      if (head === undefined || choice < 2) await engine.put(key, model.set(key, `${step};`.repeat(1500)).get(key));
      else if (choice < 14) {
        const length = draw(head.bytes.length + 1);
        await engine.merge(key, head.patch(length, Buffer.from(`<${step}>`)));
        model.set(key, `<${step}>${model.get(key).slice(length)}`);
      } else if (choice === 14 && model.delete(key))
        await (step % 2 ? engine.delete(key) : engine.deleteRange(key, `${key}0`));
      else if (choice < 18) await engine.flush();
      else if (choice === 18) await engine.compactRange();
      else {
        expect(contentOf(engine, { snapshot: old.snapshot })).toEqual(old.model);
        old.snapshot.release();
        await engine.close();
        engine = await machine.open(OPTIONS);
        old = { snapshot: engine.snapshot(), model: new Map(model) };
      }
      expect(engine.getSync(key)?.toString()).toBe(model.get(key));
      expect(contentOf(engine, { reverse: step % 2 === 0 })).toEqual(model);
    }
    await engine.close();
  },
);

test.each([
  ['nothing', undefined],
  ['another value', 'b'.repeat(5000)],
])('a patch whose base is lost has no effect on %s', async (_, below) => {
  const engine = await new Machine().open(OPTIONS);
  await engine.put(KEY, 'a'.repeat(5000));
  const patch = readHead(engine, KEY).patch(3, Buffer.from('new'));
  await (below === undefined ? engine.delete(KEY) : engine.put(KEY, below));
  await engine.flush();
  await engine.merge(KEY, patch);
  for (let round = 0; round < 2; round++) {
    expect([engine.getSync(KEY)?.toString(), readHead(engine, KEY)?.toString()]).toEqual([below, below]);
    await engine.compactRange();
  }
  await engine.close();
});
