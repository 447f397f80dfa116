import { describe, expect, it } from 'vitest';
import { HintKeeper } from '../../../src/always-writable/maintenance/hint-keeper.ts';

const BUSY = Object.assign(new Error('too much waits for its flush'), { code: 'LSM_BUSY' });
const A = Buffer.from('a');

function scene() {
  const scene = {
    now: 0,
    refusal: undefined as Error | undefined,
    tried: [] as string[],
    kept: [] as string[],
    wakes: [] as number[],
    counters: { hintsLost: 0 },
    later: [] as (() => void)[],
    /** Hints that the present turn has time for. */
    time: Infinity,
  };
  const merges = {
    keepHint: (target: string, _address: Uint8Array, _record: Uint8Array, done: (error?: Error) => void) => {
      scene.tried.push(target);
      scene.time--;
      done(scene.refusal);
    },
  };
  const keeper = new HintKeeper({
    replica: { counters: scene.counters, merges } as never,
    scheduler: {
      get isSpent() {
        return scene.time <= 0;
      },
      later: (go) => void scene.later.push(go),
    },
    wakeAt: (at) => void scene.wakes.push(at),
    now: () => scene.now,
    kept: (target) => void scene.kept.push(target),
  });
  return Object.assign(scene, { keeper });
}

describe('a hint', () => {
  it('that the engine takes is told, once', () => {
    const { keeper, kept, wakes } = scene();
    keeper.keep('n2', A, A);
    expect([kept, wakes, keeper.waiting]).toEqual([['n2'], [], 0]);
  });

  it('that finds the engine busy is put in again, in its order, until it is taken', () => {
    const made = scene();
    const { keeper, kept, tried } = made;
    made.refusal = BUSY;
    for (const target of ['n2', 'n3', 'n4']) keeper.keep(target, A, A);
    expect([tried, made.wakes, keeper.waiting]).toEqual([['n2'], [50], 3]);
    keeper.tick(49);
    expect(tried).toEqual(['n2']);
    made.now = 50;
    keeper.tick(50);
    expect([made.wakes, keeper.waiting]).toEqual([[50, 100], 3]);
    made.refusal = undefined;
    keeper.tick(100);
    expect([kept, keeper.waiting, made.counters.hintsLost]).toEqual([['n2', 'n3', 'n4'], 0, 0]);
  });

  it('waits for a later turn when this one is spent (a link that broke under load held the node up for a second)', () => {
    const made = scene();
    const { keeper, tried, later } = made;
    const names = Array.from({ length: 5000 }, (_, i) => `n${i}`);
    made.time = 10;
    for (const name of names) keeper.keep(name, A, A);
    expect(tried).toHaveLength(10);
    for (let turn = 1; later.length > 0; turn++) {
      expect([tried.length, later.length]).toEqual([turn * 10, 1]);
      made.time = 10;
      if (turn === 200) made.refusal = BUSY;
      later.pop()?.();
      if (turn !== 200) continue;
      expect([tried.pop(), keeper.waiting, later]).toEqual(['n2000', 3000, []]);
      made.refusal = undefined;
      made.time = 10;
      keeper.tick(50);
    }
    expect([made.kept, keeper.waiting, made.counters.hintsLost]).toEqual([names, 0, 0]);
  });

  it('that waits for a later turn is kept when the node stops, and when too many wait', () => {
    const made = scene();
    made.time = 0;
    for (let i = 0; i < 9; i++) made.keeper.keep(`n${i}`, A, Buffer.alloc(8 * 1024 * 1024));
    expect([made.kept, made.keeper.waiting]).toEqual([['n7', 'n8'], 7]);
    made.keeper.stop();
    for (const go of made.later) go();
    expect([made.kept.length, made.keeper.waiting, made.counters.hintsLost]).toEqual([9, 0, 0]);
  });

  it('waits for room on the disk too', () => {
    const made = scene();
    made.refusal = Object.assign(new Error('the disk is nearly full'), { code: 'LSM_NO_SPACE' });
    made.keeper.keep('n2', A, A);
    made.refusal = undefined;
    made.keeper.tick(50);
    expect([made.kept, made.counters.hintsLost]).toEqual([['n2'], 0]);
  });

  it('is lost, and counted, when the engine has failed, too many wait, or the node stops', () => {
    const made = scene();
    const { keeper, counters } = made;
    made.refusal = new Error('the disk is gone');
    keeper.keep('n2', A, A);
    expect(counters.hintsLost).toBe(1);
    made.refusal = BUSY;
    for (let i = 0; i < 9; i++) keeper.keep('n2', A, Buffer.alloc(8 * 1024 * 1024));
    expect([keeper.waiting, counters.hintsLost]).toEqual([7, 3]);
    keeper.stop();
    expect([keeper.waiting, counters.hintsLost]).toEqual([0, 10]);
    keeper.keep('n2', A, A);
    expect([keeper.waiting, counters.hintsLost]).toEqual([0, 11]);
  });
});
