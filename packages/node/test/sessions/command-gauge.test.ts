import { describe, expect, it } from 'vitest';
import { CommandGauge, loadOf } from '../../src/sessions/command-gauge.ts';

/** Clients that all begin as much as they may, one command after the other. */
function fill(gauge: CommandGauge, own: number[]): void {
  for (let hasBegun = true; hasBegun; ) {
    hasBegun = false;
    own.forEach((load, client) => {
      if (gauge.isTooMuch(load)) return;
      gauge.change(load, load + 1);
      own[client] = load + 1;
      hasBegun = true;
    });
  }
}

/** So many windows in which all answers took as long. */
function answer(gauge: CommandGauge, tookMs: number, windows: number): void {
  for (let window = 1; window <= windows; window++) gauge.answered(tookMs, (answer.nowMs += 2000));
}
answer.nowMs = 0;

const sum = (own: readonly number[]): number => own.reduce((all, each) => all + each, 0);

describe('the gauge of commands that are under way', () => {
  it('lets all clients together begin hardly more than the bound, however many they are, and each at least one', () => {
    for (const clients of [1, 50, 1000, 5000]) {
      const gauge = new CommandGauge();
      const own = Array.from({ length: clients }, () => 0);
      fill(gauge, own);
      expect(sum(own)).toBeLessThanOrEqual(Math.max(gauge.bound, clients) + 1);
      expect(Math.min(...own)).toBeGreaterThan(0);
    }
  });

  it('gives a new client its share, since who has more waits', () => {
    const gauge = new CommandGauge();
    const own = [0, 0];
    for (; !gauge.isTooMuch(own[0] as number); own[0]!++) gauge.change(own[0] as number, (own[0] as number) + 1);
    expect(own[0]).toBe(gauge.bound);
    for (let round = 0; round < 2 * gauge.bound; round++) {
      // One of the greedy client's is answered, then both go on.
      gauge.change(own[0] as number, (own[0] as number) - 1);
      own[0]!--;
      fill(gauge, own);
    }
    expect(own[1]).toBeGreaterThan(gauge.bound / 4);
  });

  it('falls while answers are late, and comes back', () => {
    const gauge = new CommandGauge();
    const { bound } = gauge;
    answer(gauge, 3000, 3);
    expect(gauge.bound).toBe(bound / 8);
    answer(gauge, 3000, 20);
    expect(gauge.bound).toBeGreaterThanOrEqual(64);
    answer(gauge, 10, 40);
    expect(gauge.bound).toBe(bound);
  });

  it('rises beyond where it began only while it is made use of', () => {
    const gauge = new CommandGauge();
    const { bound } = gauge;
    answer(gauge, 10, 10);
    expect(gauge.bound).toBe(bound);
    gauge.change(0, 100_000);
    answer(gauge, 10, 20);
    expect(gauge.bound).toBeGreaterThan(bound);
    gauge.change(100_000, 0);
    answer(gauge, 10, 1);
    expect(gauge.bound).toBe(bound);
  });

  it('counts keys and long values', () => {
    expect(loadOf({ requestBytes: 300, keys: [1] })).toBe(1);
    expect(loadOf({ requestBytes: 300, keys: [] })).toBe(1);
    expect(loadOf({ requestBytes: 300, keys: [1, 2, 3] })).toBe(3);
    expect(loadOf({ requestBytes: 100_000, keys: [1] })).toBeGreaterThan(40);
  });
});
