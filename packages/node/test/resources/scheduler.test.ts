import { expect, test } from 'vitest';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** A thread on which a turn lasts until the next deferred callback. */
function budgeted(cores = 1) {
  const time = new ManualTime();
  let workedMs = 0;
  const defer = (callback: () => void): void =>
    time.defer(() => {
      workedMs = 0;
      callback();
    });
  const timers = { set: time.set.bind(time), clear: time.clear.bind(time), defer };
  const cpu = { limitCores: () => cores, periodMs: () => 10, usedMs: () => 0 };
  const scheduler = new Scheduler({ clock: time, timers, workedMs: () => workedMs, cpu });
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

test.each([
  [8, 2],
  [1, 2],
  [0.25, 8],
])('with %f cores, a turn has %i ms for requests', (cores, turnMs) => {
  const { time, scheduler, work } = budgeted(cores);
  const spent = [];
  const step = () => {
    work(1);
    spent.push(scheduler.isSpent);
  };
  for (let i = 0; i < 2 * turnMs; i++) scheduler.request(step, 1);
  time.advance(1);
  const turn = [...Array(turnMs - 1).fill(false), true];
  expect(spent).toEqual([...turn, ...turn]);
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

test('a small request goes before a hundred large ones that have come earlier', () => {
  const { time, scheduler } = budgeted();
  const order = [];
  for (let i = 0; i < 100; i++) scheduler.request(() => order.push('large'), 1000);
  scheduler.request(() => order.push('medium'), 20);
  scheduler.request(() => order.push('small'), 1);
  time.advance(1);
  expect(order.slice(0, 3)).toEqual(['small', 'medium', 'large']);
});

/** Runs endless steps of these costs, each of which takes as long as it costs. Returns the time that each has got. */
function timeOf(costs) {
  let [nowMs, turnMs] = [0, 0];
  const deferred = [];
  const scheduler = new Scheduler({
    clock: { monotonicMs: () => nowMs },
    timers: { defer: (callback) => deferred.push(callback) },
    workedMs: () => nowMs - turnMs,
  });
  const used = costs.map(() => 0);
  for (const [i, cost] of costs.entries()) {
    const step = () => {
      used[i] += cost / 100;
      nowMs += cost / 100;
      scheduler.request(step, cost);
    };
    scheduler.request(step, cost);
  }
  for (; nowMs < 1000; turnMs = nowMs) deferred.shift()();
  return { used, totals: scheduler.times.totals() };
}

test('small requests that saturate the node leave a large one its share, and each group is charged', () => {
  const { used, totals } = timeOf([200, ...Array(500).fill(5)]);
  expect(used[0]).toBeGreaterThan(300);
  expect(used[0]).toBeLessThan(600);
  const [small, large] = totals.filter(({ runMs }) => runMs > 0);
  expect([small.group, large.group, large.runMs]).toEqual([
    'small-requests',
    'large-requests',
    expect.closeTo(used[0]),
  ]);
  expect(small.waitedMs / small.steps).toBeGreaterThan(25);
});

test('within a group, cheap and expensive steps get the same time', () => {
  const { used } = timeOf([...Array(200).fill(2), ...Array(200).fill(20)]);
  expect(used[0] / used[399]).toBeGreaterThan(0.6);
  expect(used[0] / used[399]).toBeLessThan(1.4);
});

test.each([
  [0, 2],
  [5, 8],
])('after %i ms of other work in a turn, long work gets %i quarters of a millisecond', (beforeMs, steps) => {
  let [workedMs, turn, count] = [beforeMs, undefined, 0];
  const timers = { defer: (callback) => (turn = callback) };
  const scheduler = new Scheduler({ clock: { monotonicMs: () => workedMs }, timers, workedMs: () => workedMs });
  scheduler.laterBriefly(() => {
    for (; !scheduler.isSpent; count++) workedMs += 0.25;
  });
  turn();
  expect(count).toBe(steps);
});
