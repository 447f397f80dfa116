/**
 * Goal: a queue, filled at its end and emptied at its head, is read as quickly after a day as at first, and a walk over deleted keys
 * holds nobody up. Method: the same answers as a sorted map while long runs of keys are deleted and come back; steps are
 * counted, not timed.
 */
import { describe, expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import { SeededRandom } from '../src/testing/seeded-random.ts';
import { Machine, turns } from './machine.ts';

const KEYS = 400;
const key = (i: number) => Buffer.from(`k${String(i).padStart(5, '0')}`);

interface State {
  readonly model: ReadonlyMap<number, string>;
  readonly snapshot: ReturnType<Engine['snapshot']> | undefined;
}

/** Up to three entries from a place on, either way, and back again by one. */
function expectSame(engine: Engine, { model, snapshot }: State, from: number, reverse: boolean): void {
  const expected = [...model.keys()].filter((i) => (reverse ? i <= from : i >= from)).sort((a, b) => a - b);
  if (reverse) expected.reverse();
  using cursor = engine.cursor({ reverse, snapshot, ...(reverse ? { lte: key(from) } : { gte: key(from) }) });
  for (const i of expected.slice(0, 3)) {
    expect(cursor.next()).toBe(true);
    expect([String(cursor.key), String(cursor.value)]).toEqual([String(key(i)), model.get(i)]);
  }
  if (expected.length < 3) expect(cursor.next()).toBe(false);
  const before = expected.length < 3 ? expected.at(-1) : expected[1];
  expect(cursor.prev()).toBe(before !== undefined);
  if (before !== undefined) expect(String(cursor.key)).toBe(String(key(before)));
}

describe('long runs of deleted keys', () => {
  it.each([1, 2, 3])('are passed over without missing what came back (seed %i)', async (seed) => {
    const random = new SeededRandom(seed);
    const below = (limit: number) => random.uint32() % limit;
    const engine = await new Machine(seed).open({ memtableSizeBytes: 65_536 });
    const model = new Map<number, string>();
    const states: State[] = [{ model, snapshot: undefined }];
    for (let round = 0; round < 150; round++) {
      const at = below(KEYS);
      const length = below(4) === 0 ? below(KEYS) : below(3);
      const isDelete = below(3) > 0;
      for (let i = at; i < Math.min(KEYS, at + length); i++) {
        if (isDelete) model.delete(i);
        else model.set(i, `${round}`);
        void (isDelete ? engine.delete(key(i)) : engine.put(key(i), Buffer.from(`${round}`)));
      }
      if (below(20) === 0) states.push({ model: new Map(model), snapshot: engine.snapshot() });
      if (below(30) === 0) await engine.flush();
      for (const state of states) expectSame(engine, state, below(KEYS), below(2) === 0);
    }
    for (const { snapshot } of states) snapshot?.release();
    await engine.close();
  });

  it('are passed once: the head of a queue is one step away, however many were taken from it', async () => {
    const engine = await new Machine().open({ memtableSizeBytes: 16 << 20, durability: 'memory' });
    for (let i = 0; i < 10_000; i++) void engine.put(key(i), key(i));
    for (let i = 0; i < 9000; i++) void engine.delete(key(i));
    let pauses = 0;
    const head = (reverse: boolean) => {
      using cursor = engine.cursor(reverse ? { reverse, lt: key(9500) } : {});
      let found = cursor.step();
      for (; found === undefined; found = cursor.step()) pauses++;
      return found ? String(cursor.key) : undefined;
    };
    expect(head(false)).toBe(String(key(9000)));
    expect(pauses, 'the first walk has to pass them, and pauses').toBeGreaterThan(2);
    pauses = 0;
    for (let i = 9000; i < 9499; i++) {
      expect(head(false)).toBe(String(key(i)));
      void engine.delete(key(i));
    }
    expect(head(true)).toBe(String(key(9499)));
    void engine.delete(key(9499));
    expect(head(true)).toBeUndefined();
    expect(pauses).toBe(0);
    await engine.close();
  });

  it.each([false, true])(
    'are passed once though others write at both ends at each pause (reverse: %s)',
    async (reverse) => {
      const engine = await new Machine().open({ memtableSizeBytes: 16 << 20, durability: 'memory' });
      for (let i = 0; i < 10_000; i++) void engine.put(key(i), key(i));
      for (let i = 0; i < 10_000; i++) void engine.delete(key(i));
      const pauses = () => {
        using cursor = engine.cursor({ reverse, gte: key(0), lte: key(9999) });
        let count = 0;
        for (; cursor.step() === undefined; count++) {
          for (const end of ['a', 'z']) void engine.put(Buffer.from(`${end}${count}`), key(0));
        }
        return count;
      };
      expect(pauses()).toBeGreaterThan(2);
      expect(pauses()).toBe(0);
      await engine.close();
    },
  );

  it.each([false, true])('show what came back among them while a walk had paused (reverse: %s)', async (reverse) => {
    const engine = await new Machine().open({ memtableSizeBytes: 16 << 20, durability: 'memory' });
    for (const returned of [100, 2500, 5000, 7900]) {
      for (let i = 0; i < 8000; i++) void engine.put(key(i), key(i));
      for (let i = 0; i < 8000; i++) void engine.delete(key(i));
      using cursor = engine.cursor({ reverse });
      expect(cursor.step()).toBeUndefined();
      void engine.put(key(returned), key(returned));
      expect(cursor.next()).toBe(false);
      using later = engine.cursor({ reverse });
      expect(later.next() && String(later.key)).toBe(String(key(returned)));
      expect(later.next()).toBe(false);
    }
    await engine.close();
  });

  it('let timers and sockets have their turn while somebody iterates', async () => {
    const engine = await new Machine().open({ memtableSizeBytes: 16 << 20, durability: 'memory' });
    for (let i = 0; i < 20_000; i++) void engine.put(key(i), key(i));
    for (let i = 0; i < 20_000; i++) void engine.delete(key(i));
    let others = 0;
    let isDone = false;
    const look = async () => {
      for (; !isDone; others++) await turns(1);
    };
    const looking = look();
    for await (const entry of engine.iterate()) expect.unreachable(String(entry[0]));
    isDone = true;
    await looking;
    expect(others).toBeGreaterThan(5);
    await engine.close();
  });
});
