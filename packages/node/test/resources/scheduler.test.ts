import { expect, test } from 'vitest';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** A thread on which a turn lasts until the next deferred callback. */
function budgeted() {
  const time = new ManualTime();
  let workedMs = 0;
  const defer = (callback: () => void): void =>
    time.defer(() => {
      workedMs = 0;
      callback();
    });
  const timers = { set: time.set.bind(time), clear: time.clear.bind(time), defer };
  const scheduler = new Scheduler({ clock: time, timers, workedMs: () => workedMs });
  return {
    time,
    scheduler,
    work: (ms: number) => {
      workedMs += ms;
    },
  };
}

test('work that waits is done in order, a few pieces in each turn', () => {
  const { time, scheduler, work } = budgeted();
  const turns: string[][] = [];
  const piece = (name: string) => () => {
    turns.at(-1)?.push(name);
    work(1);
  };
  for (const name of 'abcde') scheduler.later(piece(name));
  for (let i = 0; i < 3; i++) {
    turns.push([]);
    time.advance(0);
  }
  expect(turns.flat()).toEqual([...'abcde']);
  expect(scheduler.isSpent).toBe(false);
});

test('a piece that is too long by itself still gets its turn, and what it leaves behind waits behind the others', () => {
  const { time, scheduler, work } = budgeted();
  const done: string[] = [];
  scheduler.later(() => {
    done.push('long');
    work(50);
    scheduler.later(() => done.push('rest'));
  });
  scheduler.later(() => done.push('other'));
  time.advance(1);
  expect(done).toEqual(['long', 'other', 'rest']);
});

test('who comes while others wait is told to wait behind them', () => {
  const { time, scheduler } = budgeted();
  expect(scheduler.isTaken).toBe(false);
  scheduler.later(() => {});
  expect([scheduler.isTaken, scheduler.isSpent]).toEqual([true, false]);
  time.advance(1);
  expect(scheduler.isTaken).toBe(false);
});

test('where nobody measures turns, nothing is ever spent', () => {
  expect(new Scheduler({ clock: new ManualTime(), timers: new ManualTime() }).isSpent).toBe(false);
});
