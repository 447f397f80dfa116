/**
 * Goal: under many overlapping range deletes, held apart by snapshots and spread over memtables and levels, every reader
 * sees what a sorted map would show it.
 *
 * Method: random writes with tiny tables; each snapshot has its copy of the map. After every few commands all of them are
 * compared: by key, forward, backward, and from a seek.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Engine } from '../src/engine.ts';
import type { Snapshot } from '../src/reads/snapshot.ts';
import { WriteBatch } from '../src/writes/write-batch.ts';
import { Machine } from './machine.ts';
import { sized } from '../../../test/size.ts';

const KEYS = 60;
const key = (i: number) => Buffer.from(`k${String(i).padStart(3, '0')}`);
const OPTIONS = [
  {
    memtableSizeBytes: 4096,
    level0CompactionTables: 2,
    level0TablesMax: 6,
    level1SizeBytes: 2048,
    levelSizeRatio: 2,
    tableSizeBytes: 1024,
    blockSizeBytes: 128,
  },
  {
    memtableSizeBytes: 8192,
    level0CompactionTables: 8,
    level0TablesMax: 20,
    level1SizeBytes: 4096,
    levelSizeRatio: 2,
    tableSizeBytes: 2048,
    blockSizeBytes: 64,
    bloomBitsPerKey: 0,
    codec: 'none' as const,
  },
];

type Command =
  | { readonly type: 'put' | 'delete' | 'merge'; readonly at: number; readonly count: number }
  | { readonly type: 'range'; readonly from: number; readonly to: number }
  | { readonly type: 'snapshot' | 'release' | 'flush' | 'settle' };

const at = fc.nat(KEYS - 1);
const command: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      type: fc.constantFrom('put' as const, 'put' as const, 'put' as const, 'delete' as const, 'merge' as const),
      at,
      count: fc.integer({ min: 1, max: 30 }),
    }),
  },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('range' as const), from: at, to: at }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('snapshot' as const) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constantFrom('release' as const, 'flush' as const, 'flush' as const, 'settle' as const),
    }),
  },
);

type State = ReadonlyMap<number, number>;

class Run {
  readonly #engine: Engine;
  readonly #snapshots: { readonly snapshot: Snapshot; readonly state: State }[] = [];
  #state: State = new Map();
  #value = 1;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  async do(one: Command): Promise<void> {
    switch (one.type) {
      case 'snapshot':
        this.#snapshots.push({ snapshot: this.#engine.snapshot(), state: this.#state });
        return;
      case 'release':
        this.#snapshots.splice(Math.floor(this.#snapshots.length / 2), 1)[0]?.snapshot.release();
        return;
      case 'flush':
        return this.#engine.flush();
      case 'settle':
        return this.#engine.settled();
      default:
        return this.#engine.write(this.#batchOf(one));
    }
  }

  #batchOf(one: Exclude<Command, { type: 'snapshot' | 'release' | 'flush' | 'settle' }>): WriteBatch {
    const batch = new WriteBatch();
    const next = new Map(this.#state);
    if (one.type === 'range') {
      const [from, to] = [Math.min(one.from, one.to), Math.max(one.from, one.to)];
      batch.deleteRange(key(from), key(to));
      for (let i = from; i < to; i++) next.delete(i);
    } else {
      for (let i = one.at; i < Math.min(KEYS, one.at + one.count); i++) this.#writeOne(one.type, i, batch, next);
    }
    this.#state = next;
    return batch;
  }

  #writeOne(type: 'put' | 'delete' | 'merge', i: number, batch: WriteBatch, next: Map<number, number>): void {
    const number = this.#value++;
    if (type === 'delete') {
      batch.delete(key(i));
      next.delete(i);
      return;
    }
    const value = Buffer.alloc(40);
    value.writeUInt32LE(number);
    batch[type](key(i), value);
    next.set(i, number + (type === 'merge' ? (next.get(i) ?? 0) : 0));
  }

  check(): void {
    this.#compare(this.#state, undefined);
    for (const { snapshot, state } of this.#snapshots) this.#compare(state, snapshot);
  }

  #compare(state: State, snapshot: Snapshot | undefined): void {
    const expected = [...state].sort(([a], [b]) => a - b).map(([i, number]) => [`${key(i)}`, number]);
    expect(this.#walk(snapshot, false)).toEqual(expected);
    expect(this.#walk(snapshot, true)).toEqual(expected.reverse());
    for (let i = 0; i < KEYS; i++)
      expect(this.#engine.getSync(key(i), { snapshot })?.readUInt32LE(0), `${key(i)}`).toBe(state.get(i));
    const sought = [...state.keys()].filter((i) => i >= 20).sort((a, b) => a - b)[0];
    using cursor = this.#engine.cursor({ snapshot });
    cursor.seek(key(20));
    expect(cursor.next() ? `${cursor.key}` : undefined).toBe(sought === undefined ? undefined : `${key(sought)}`);
  }

  #walk(snapshot: Snapshot | undefined, reverse: boolean): [string, number][] {
    using cursor = this.#engine.cursor({ snapshot, reverse });
    const found: [string, number][] = [];
    while (cursor.next()) found.push([`${cursor.key}`, cursor.value.readUInt32LE(0)]);
    return found;
  }
}

it('range deletes hide what is older, from every reader who can see them, and nothing else', async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 60, size: 'max' }), fc.nat(OPTIONS.length - 1), async (list, set) => {
      const engine = await new Machine().open({ ...OPTIONS[set], mergeOperatorName: 'uint32-add' });
      const run = new Run(engine);
      for (const [i, one] of list.entries()) {
        await run.do(one);
        if (i % 4 === 3) run.check();
      }
      run.check();
      expect(engine.stats().background.failures).toBe(0);
      await engine.close();
    }),
    { numRuns: Number(process.env['KVD_MODEL_RUNS'] ?? sized({ full: 60, short: 20 })) },
  );
});
