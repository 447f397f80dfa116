import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { HybridClock, hybridTimeOf, wallMsOf } from '../../src/clocks/hybrid-clock.ts';

describe('HybridClock', () => {
  it('follows the wall clock while that goes forward', () => {
    const clock = new HybridClock();
    expect(wallMsOf(clock.now(5000))).toBe(5000);
    expect(wallMsOf(clock.now(5001))).toBe(5001);
  });

  it('ascends strictly whatever peers do, and the wall clock within a minute', async () => {
    const step = fc.record({
      wall: fc.integer({ min: 1_000_000, max: 1_059_999 }),
      remote: fc.option(fc.integer({ min: 0, max: 2 ** 52 })),
    });
    await fc.assert(
      fc.property(fc.array(step), (steps) => {
        const clock = new HybridClock();
        let last = -1;
        for (const { wall, remote } of steps) {
          // The lowest wall time that comes must be able to believe it, too.
          if (remote !== null && clock.observe(remote, Math.min(wall, 999_999))) last = Math.max(last, remote);
          const now = clock.now(wall);
          expect(now).toBeGreaterThan(last);
          expect(clock.highWater).toBe(now);
          last = now;
        }
      }),
    );
  });

  it('comes back to a wall clock that was set right, but not behind what is stable (deletes were forgotten at once)', () => {
    let stable = 0;
    const clock = new HybridClock(0, { stable: () => stable });
    clock.now(10_000_000);
    expect(wallMsOf(clock.now(5_000_000))).toBe(5_000_000);
    clock.now(10_000_000);
    stable = hybridTimeOf(9_000_000);
    const first = clock.now(5_000_000);
    expect(first).toBeGreaterThan(stable);
    expect(wallMsOf(first)).toBe(9_000_000);
    expect(clock.now(5_000_001)).toBeGreaterThan(first);
  });

  it('carries a full logical part into the milliseconds', () => {
    const clock = new HybridClock();
    const first = clock.now(1000);
    for (let i = 0; i < 2048; i++) clock.now(1000);
    expect(clock.highWater).toBe(first + 2048);
    expect(wallMsOf(clock.highWater)).toBe(1001);
  });

  it('refuses a peer too far ahead, and does not move', () => {
    const clock = new HybridClock(0, { maxDriftMs: 100 });
    expect(clock.observe(hybridTimeOf(1101), 1000)).toBe(false);
    expect(clock.highWater).toBe(0);
    expect(clock.observe(hybridTimeOf(1100), 1000)).toBe(true);
    // Step by step it does not get farther from the wall clock either.
    expect(clock.observe(hybridTimeOf(1200), 1000)).toBe(false);
  });

  it('believes peers that go on from what is stable while the wall clock is far behind it', () => {
    const stable = hybridTimeOf(9_000_000);
    const [clock, peer] = [0, 0].map(() => new HybridClock(0, { stable: () => stable })) as [HybridClock, HybridClock];
    expect(clock.observe(peer.now(5_000_000), 5_000_000)).toBe(true);
    expect(clock.observe(stable + hybridTimeOf(60_001), 5_000_000)).toBe(false);
  });

  it('starts above its floor', () => {
    const clock = new HybridClock(hybridTimeOf(9000));
    expect(clock.now(10)).toBe(hybridTimeOf(9000) + 1);
  });

  it('comes back when the wall time was a day ahead and has been set right, also after a restart', () => {
    const day = 86_400_000;
    const clock = new HybridClock();
    expect(wallMsOf(clock.now(5000 + day))).toBe(5000 + day);
    expect(clock.now(5000)).toBe(hybridTimeOf(5000));
    expect(clock.now(5000)).toBe(hybridTimeOf(5000) + 1);
    expect(new HybridClock(hybridTimeOf(day)).now(5000)).toBe(hybridTimeOf(5000));
  });

  it('says so when time has run out', () => {
    const endMs = wallMsOf(Number.MAX_SAFE_INTEGER);
    expect(() => new HybridClock(Number.MAX_SAFE_INTEGER).now(endMs)).toThrow(RangeError);
    expect(new Date(wallMsOf(Number.MAX_SAFE_INTEGER)).getUTCFullYear()).toBe(2109);
  });
});
