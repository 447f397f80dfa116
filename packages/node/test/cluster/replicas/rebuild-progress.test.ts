import { describe, expect, it } from 'vitest';
import { RebuildWatch, readHealth } from '../../../src/cluster/replicas/rebuild-progress.ts';
import { ManualTime } from '../../fakes/manual-time.ts';

/** Copies whose state the test sets, and what is told of them. */
function watched() {
  const time = new ManualTime();
  const log: string[] = [];
  const state = { left: 1000, missing: 1000, share: 0, received: 0 };
  const fill = (share: number, received = state.received): void => {
    const missing = Math.round(1000 * (1 - share));
    Object.assign(state, { share, received, missing, left: missing });
  };
  const watch = new RebuildWatch({
    copies: { progress: state, settle() {} },
    runtime: { clock: time, timers: time, log: (_level, event) => void log.push(event) },
    received: () => state.received,
    isEnrolling: () => false,
    changed: () => {},
  });
  watch.wake();
  return { time, log, fill, watch };
}

describe('the log of a fill', () => {
  it('has none where no other node holds anything, as in a new cluster', () => {
    const { time, log, fill } = watched();
    time.advance(3000);
    fill(1);
    time.advance(1000);
    expect(log).toEqual([]);
  });

  it('has its beginning and its end, however quick it was', () => {
    const { time, log, fill } = watched();
    fill(1, 5);
    time.advance(1000);
    expect(log).toEqual(['fill-began', 'fill-ended']);
  });
});

describe('the time that is left', () => {
  it('is not told from the first few copies, nor from the time in which others were waited for', () => {
    const { time, fill, watch } = watched();
    time.advance(10_000);
    fill(0.02, 5);
    time.advance(4000);
    expect(watch.health()).toBe('FILLING 2%');
    fill(0.5);
    expect(watch.health()).toBe('FILLING 50% 4s');
    const damaged = watch.health([{ from: 12, to: 14 }]) as string;
    expect(readHealth(damaged)).toEqual({
      word: 'FILLING',
      filling: { percent: 50, secondsLeft: 4 },
      damagedSlots: '12-14',
    });
  });
});

it('names a corrupt slot once', () => {
  const slot = { from: 7, to: 7 };
  expect(watched().watch.health([slot, slot])).toBe('FILLING 0% damaged 7');
});
