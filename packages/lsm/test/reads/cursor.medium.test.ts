/**
 * Goal: a cursor that goes forth and back, is sought and turned round at any place gives what a sorted map gives. Method: random
 * moves over data that is in memtables, level 0 and below, with range deletes, merges and overwritten keys, in old states and new.
 */
import { describe, expect, it } from 'vitest';
import type { Cursor, RangeOptions } from '../../src/reads/cursor.ts';
import type { Engine } from '../../src/engine.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import type { Snapshot } from '../../src/reads/snapshot.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { Machine } from '../machine.ts';

const KEYS = 60;
const OPTIONS = {
  memtableSizeBytes: 4096,
  tableSizeBytes: 1024,
  blockSizeBytes: 256,
  level0CompactionTables: 3,
  level1SizeBytes: 2048,
  mergeOperatorName: 'uint32-add',
};
const key = (i: number) => Buffer.from(`k${String(i).padStart(3, '0')}`);
const u32 = (value: number) => Buffer.from(new Uint32Array([value]).buffer);
type Entries = readonly (readonly [key: string, value: string])[];

class Data {
  readonly random: SeededRandom;
  readonly model = new Map<string, number>();
  readonly states: { readonly snapshot: Snapshot; readonly entries: Entries }[] = [];

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  below(limit: number): number {
    return this.random.uint32() % limit;
  }

  async write(engine: Engine): Promise<void> {
    const batch = new WriteBatch();
    for (let left = 1 + this.below(12); left > 0; left--) {
      const i = this.below(KEYS);
      const name = key(i).toString();
      const value = this.below(1000);
      const kind = this.below(10);
      if (kind < 4) {
        batch.put(key(i), u32(value));
        this.model.set(name, value);
      } else if (kind < 7) {
        batch.merge(key(i), u32(value));
        this.model.set(name, (this.model.get(name) ?? 0) + value);
      } else if (kind < 9) {
        batch.delete(key(i));
        this.model.delete(name);
      } else {
        const end = i + 1 + this.below(15);
        batch.deleteRange(key(i), key(end));
        for (let at = i; at < end; at++) this.model.delete(key(at).toString());
      }
    }
    await engine.write(batch, { durability: 'memory' });
  }

  entries(): Entries {
    return [...this.model].map(([name, value]) => [name, u32(value).toString('hex')] as const).sort();
  }
}

function within(entries: Entries, { gte, gt, lte, lt, reverse }: RangeOptions): Entries {
  const is = (name: string, bound: Uint8Array | undefined, fits: (order: number) => boolean) =>
    bound === undefined || fits(Buffer.compare(Buffer.from(name), bound));
  const found = entries.filter(
    ([name]) =>
      is(name, gte, (order) => order >= 0) &&
      is(name, gt, (order) => order > 0) &&
      is(name, lte, (order) => order <= 0) &&
      is(name, lt, (order) => order < 0),
  );
  return reverse ? found.toReversed() : found;
}

/** The same moves on the cursor and on the list; `gap` is the number of entries before the place between two of them. */
function compareMoves(cursor: Cursor, expected: Entries, data: Data, reverse: boolean): void {
  let gap = 0;
  /** The entry it stands at is before the gap after `next`, behind it after `prev`. */
  let at: 'before' | 'behind' | undefined;
  for (let moves = 0; moves < 80; moves++) {
    const move = data.below(20);
    if (move < 18) {
      const isNext = data.below(3) > 0 === moves % 40 < 20;
      if (isNext && at === 'behind') gap++;
      if (!isNext && at === 'before') gap--;
      const entry = isNext ? expected[gap] : expected[gap - 1];
      expect(isNext ? cursor.next() : cursor.prev(), `move ${moves}`).toBe(entry !== undefined);
      at = undefined;
      if (entry === undefined) continue;
      expect([cursor.key.toString(), cursor.value.toString('hex')], `move ${moves}`).toEqual(entry);
      gap += isNext ? 1 : -1;
      at = isNext ? 'before' : 'behind';
      continue;
    }
    at = undefined;
    const sought = key(data.below(KEYS + 2));
    const isBehind = data.below(2) === 1;
    if (isBehind) cursor.seekForPrev(sought);
    else cursor.seek(sought);
    const isBefore = ([name]: Entries[number]) => {
      const order = Buffer.compare(Buffer.from(name), sought) * (reverse ? -1 : 1);
      return order < 0 || (isBehind && order === 0);
    };
    gap = expected.filter(isBefore).length;
  }
}

describe('a cursor', () => {
  it.each([1, 2, 3, 4])('goes both ways as a sorted map does (seed %i)', async (seed) => {
    const data = new Data(seed);
    const engine = await new Machine(seed).open(OPTIONS);
    for (let round = 0; round < 25; round++) {
      for (let batches = 0; batches < 6; batches++) await data.write(engine);
      if (round % 6 === 2) data.states.push({ snapshot: engine.snapshot(), entries: data.entries() });
      if (round % 4 === 1) await engine.flush();
      if (round % 10 === 9) await engine.compactRange();
      for (const { snapshot, entries } of [...data.states, { snapshot: undefined, entries: data.entries() }]) {
        for (const reverse of [false, true]) {
          const [low, high] = [key(data.below(20)), key(30 + data.below(KEYS))];
          const bounds = [{}, { gte: low, lt: high }, { gt: low, lte: high }][data.below(3)];
          const options = { ...bounds, reverse };
          using cursor = engine.cursor({ ...options, snapshot });
          compareMoves(cursor, within(entries, options), data, reverse);
        }
      }
    }
    for (const { snapshot } of data.states) snapshot.release();
    await engine.close();
  });

  it('begins at its end, turns there, and counts entries both ways against its limit', async () => {
    const engine = await new Machine().open();
    for (let i = 0; i < 5; i++) await engine.put(key(i), key(i));
    using cursor = engine.cursor({ limit: 4 });
    expect(cursor.prev()).toBe(false);
    cursor.seekToEnd();
    expect(cursor.next()).toBe(false);
    expect(cursor.prev()).toBe(true);
    expect(cursor.key).toEqual(key(4));
    cursor.seekToStart();
    expect([cursor.next(), cursor.next(), cursor.prev(), cursor.prev(), cursor.next()]).toEqual([
      ...[true, true, true],
      ...[false, false],
    ]);
    expect(() => cursor.key).toThrow(RangeError);
    await engine.close();
    expect(() => cursor.prev()).toThrow(expect.objectContaining({ code: 'LSM_CLOSED' }));
  });
});
