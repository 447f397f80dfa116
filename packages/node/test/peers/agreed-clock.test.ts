/** Members on machines whose clocks the test sets. Each second all that are there tell each other their time, over 4 ms and back. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AgreedClock } from '../../src/peers/agreed-clock.ts';

const BEGINNING = 1_700_000_000_000;
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const ROUND_TRIP_MS = 8;

class Cluster {
  trueMs = BEGINNING;
  readonly machines: readonly Machine[];

  /** By how much each machine's wall clock is ahead. */
  constructor(...skews: number[]) {
    const members = skews.map((_, i) => ({ id: `n${i + 1}` }));
    this.machines = members.map(({ id }, i) => new Machine(this, id, members, skews[i] as number));
  }

  machine(index: number): Machine {
    return this.machines[index] as Machine;
  }

  /** By how much each node's time is ahead of the true one. */
  get ahead(): number[] {
    return this.machines.map(({ clock }) => clock.wallMs() - this.trueMs);
  }

  advance(ms: number): void {
    for (const end = this.trueMs + ms; this.trueMs < end; this.trueMs += 1000) this.tell();
  }

  tell(): void {
    const there = this.machines.filter(({ isAway }) => !isAway);
    for (const to of there) for (const from of there) if (from !== to) to.ask(from);
  }
}

class Machine {
  readonly id: string;
  skewMs: number;
  /** Neither heard nor hearing. */
  isAway = false;
  clock!: AgreedClock;
  /** How often it has asked the others for their time outside of the heartbeat. */
  asked = 0;
  readonly log: string[] = [];
  readonly #cluster: Cluster;
  readonly #members: readonly { readonly id: string }[];
  #sleptMs = 0;

  constructor(cluster: Cluster, id: string, members: readonly { readonly id: string }[], skewMs: number) {
    this.#cluster = cluster;
    this.id = id;
    this.#members = members;
    this.skewMs = skewMs;
    this.start();
  }

  start(): void {
    const clock = {
      monotonicMs: () => this.#cluster.trueMs - BEGINNING - this.#sleptMs + 0.25,
      wallMs: () => Math.floor(this.#cluster.trueMs + this.skewMs),
    };
    const log = (_level: string, event: string, fields?: object) =>
      void this.log.push(`${event} ${JSON.stringify(fields)}`);
    const askOthers = () => void this.asked++;
    this.clock = new AgreedClock({ clock, self: this.id, members: () => this.#members, askOthers, log });
  }

  ask(from: Machine): void {
    const cluster = this.#cluster;
    const reading = from.clock.reading();
    cluster.trueMs += ROUND_TRIP_MS / 2;
    this.clock.heard(from.id, reading, ROUND_TRIP_MS);
    cluster.trueMs -= ROUND_TRIP_MS / 2;
  }

  /** The whole machine is suspended: its monotonic clock stands still, its wall clock does not. */
  sleep(ms: number): void {
    this.#sleptMs += ms;
  }
}

/** All of them within what a round trip leaves open. */
function expectAhead(cluster: Cluster, expected: number): void {
  for (const ahead of cluster.ahead) expect(Math.abs(ahead - expected)).toBeLessThanOrEqual(ROUND_TRIP_MS + 3);
}

describe('three members', () => {
  it('are not moved by one clock that is a day off, before or behind, set wrong at the start or later', () => {
    for (const skew of [DAY, -DAY, 50 * 365 * DAY]) {
      const wrongFromTheStart = new Cluster(0, 0, skew);
      wrongFromTheStart.tell();
      expectAhead(wrongFromTheStart, 0);
      const cluster = new Cluster(0, 0, 0);
      cluster.tell();
      cluster.machine(1).skewMs = skew;
      // At once, before anybody has told anything.
      expectAhead(cluster, 0);
      cluster.advance(MINUTE);
      expectAhead(cluster, 0);
      cluster.machine(1).skewMs = 0;
      cluster.advance(MINUTE);
      expectAhead(cluster, 0);
    }
  });

  it('say whose clock is wrong, by how much, and when it is right again', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    cluster.machine(2).skewMs = DAY;
    cluster.advance(2000);
    for (const { clock, log } of cluster.machines) {
      expect(clock.aheadMs('n1')).toBeCloseTo(0, -2);
      expect(clock.aheadMs('n3')).toBeCloseTo(DAY, -2);
      expect(log).toHaveLength(1);
      expect(log[0]).toMatch(/^clock-wrong {"member":"n3","aheadMs":864000\d\d}/);
    }
    cluster.machine(2).skewMs = 0;
    cluster.advance(2000);
    for (const { log } of cluster.machines) expect(log[1]).toMatch(/^clock-right-again {"member":"n3"/);
  });

  it('go on with the time they had when a second one goes wrong in another way, or the others are away', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    cluster.machine(0).skewMs = DAY;
    cluster.machine(1).skewMs = -DAY;
    cluster.advance(10 * MINUTE);
    expectAhead(cluster, 0);
    cluster.machine(1).isAway = true;
    cluster.machine(2).isAway = true;
    cluster.advance(10 * MINUTE);
    expectAhead(cluster, 0);
  });

  it('are not moved by a clock that was wrong when its member went away, once a second one goes wrong in the same way', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    cluster.machine(0).skewMs = DAY;
    cluster.advance(2000);
    cluster.machine(0).isAway = true;
    cluster.machine(0).skewMs = 0;
    cluster.machine(1).skewMs = DAY;
    cluster.advance(10 * MINUTE);
    expectAhead(cluster, 0);
  });

  it('follow all their clocks when these are set anew together, and destroy nothing by that time for ten minutes', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    for (const { clock } of cluster.machines) expect(clock.passedMs()).toBe(clock.wallMs());
    for (const machine of cluster.machines) machine.skewMs = HOUR;
    cluster.advance(9 * MINUTE);
    expectAhead(cluster, HOUR);
    for (const { clock } of cluster.machines) expect(clock.wallMs() - clock.passedMs()).toBeCloseTo(HOUR, -2);
    cluster.advance(2 * MINUTE);
    for (const { clock } of cluster.machines) expect(clock.passedMs()).toBe(clock.wallMs());
  });

  it('tell one that starts with a wrong clock, though but one of them can be heard', () => {
    for (const skew of [DAY, -DAY]) {
      const cluster = new Cluster(0, 0, 0);
      cluster.tell();
      const [first, second, third] = cluster.machines as [Machine, Machine, Machine];
      first.isAway = true;
      third.skewMs = skew;
      third.start();
      expect(third.clock.isAgreed).toBe(false);
      third.ask(second);
      expect(third.clock.isAgreed).toBe(true);
      expectAhead(cluster, 0);
    }
  });

  it('know the time again after one was suspended, as soon as it has heard another', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    const [first, second] = cluster.machines as [Machine, Machine];
    cluster.trueMs += HOUR;
    first.sleep(HOUR);
    first.ask(second);
    expectAhead(cluster, 0);
  });

  it('ask each other at once after all of them slept, and shorten no time to live until then (keys vanished)', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    cluster.trueMs += HOUR + ROUND_TRIP_MS;
    for (const machine of cluster.machines) machine.sleep(HOUR);
    for (const { clock } of cluster.machines) expect(clock.livesFromMs()).toBe(cluster.trueMs);
    expect(cluster.machines.map(({ asked }) => asked)).toEqual([1, 1, 1]);
    cluster.tell();
    expectAhead(cluster, 0);
    for (const { clock } of cluster.machines) expect(clock.livesFromMs()).toBe(clock.wallMs());
  });

  it('count no time to live from a wrong clock any more once another member has told its time', () => {
    const cluster = new Cluster(0, 0, 0);
    cluster.tell();
    const [first, second] = cluster.machines as [Machine, Machine];
    first.skewMs = DAY;
    cluster.trueMs += ROUND_TRIP_MS;
    expect(first.clock.livesFromMs()).toBe(cluster.trueMs + DAY);
    cluster.trueMs += 2 * ROUND_TRIP_MS;
    first.ask(second);
    expect(first.clock.livesFromMs()).toBe(first.clock.wallMs());
    expectAhead(cluster, 0);
  });
});

describe('two members', () => {
  it('keep the time on which they agreed, though one of them is restarted', () => {
    for (const skew of [DAY, -DAY]) {
      const cluster = new Cluster(0, 0);
      cluster.tell();
      cluster.machine(0).skewMs = skew;
      cluster.advance(MINUTE);
      expectAhead(cluster, 0);
      cluster.machine(0).start();
      cluster.tell();
      expectAhead(cluster, 0);
      cluster.machine(0).skewMs = 0;
      cluster.advance(MINUTE);
      expectAhead(cluster, 0);
    }
  });

  it('that have never agreed both go by the earlier clock', () => {
    const cluster = new Cluster(0, DAY);
    cluster.tell();
    expectAhead(cluster, 0);
    expect(cluster.machine(0).clock.isAgreed).toBe(false);
  });
});

describe('a member alone', () => {
  it('goes by its own clock, within a millisecond', () => {
    const cluster = new Cluster(0);
    for (const skew of [0, DAY, 0, -HOUR]) {
      cluster.machine(0).skewMs = skew;
      cluster.trueMs++;
      expect(cluster.ahead).toEqual([skew]);
    }
  });

  it('destroys nothing for a clock that was a day ahead for a moment, and the right things after', () => {
    const cluster = new Cluster(0);
    const { clock } = cluster.machine(0);
    cluster.machine(0).skewMs = DAY;
    expect(clock.passedMs()).toBe(cluster.trueMs);
    cluster.trueMs += 5 * MINUTE;
    expect(clock.passedMs()).toBe(cluster.trueMs);
    cluster.machine(0).skewMs = 0;
    expect(clock.passedMs()).toBe(cluster.trueMs);
  });

  it('has time stand still rather than go back by less than a second', () => {
    const cluster = new Cluster(0);
    const { clock } = cluster.machine(0);
    const before = clock.wallMs();
    cluster.machine(0).skewMs = -900;
    expect(clock.wallMs()).toBe(before);
    cluster.trueMs += 1000;
    expect(clock.wallMs()).toBe(before + 100);
  });
});

it('whatever a minority of the clocks does, the time of all that hear each other stays right', async () => {
  const change = fc.record({
    machine: fc.nat(4),
    what: fc.constantFrom('set', 'set', 'restart', 'away', 'back'),
    skewMs: fc.integer({ min: -400 * DAY, max: 400 * DAY }),
  });
  await fc.assert(
    fc.property(fc.constantFrom(3, 5), fc.array(change, { maxLength: 30 }), (size, changes) => {
      const cluster = new Cluster(...Array.from({ length: size }, () => 0));
      cluster.tell();
      const wild = (size - 1) / 2;
      for (const { machine, what, skewMs } of changes) {
        const struck = cluster.machine(machine % wild);
        if (what === 'set') struck.skewMs = skewMs;
        if (what === 'away' || what === 'back') struck.isAway = what === 'away';
        if (what === 'restart' && !struck.isAway) struck.start();
        cluster.advance(1000);
        expectAhead(cluster, 0);
      }
    }),
  );
});
