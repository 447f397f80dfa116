/**
 * The time that the cluster goes by. Deadlines, TIME and hybrid time all read it; only the log reads the machine's wall clock. With
 * each heartbeat members tell each other what their wall clocks show.
 *
 *   1. More than half of all members agree: the median of all clocks that were heard.
 *   2. They do not, but they did before: that time goes on, by this machine's monotonic clock.
 *   3. They have not since this node started: the time of a member that is in case 1 or 2.
 *   4. There is none: the median of the clocks that were heard; of two the earlier, so that nothing expires too soon.
 *
 * So one wrong clock affects no node, not even its own, and it counts again once it has been set right. What a clock
 * showed is kept as its distance from this machine's monotonic clock, so it stays good while its member is away. But
 * the clocks of a majority that changes the time must have shown the new time at the same moment: a clock that was
 * wrong when its member went away may have been set right since. Why: decision 0017.
 */
import type { Clock, Log } from '../runtime/runtime.ts';

/** Clocks that differ by more than this do not agree. */
export const CLOCKS_APART_MS = 60_000;
/** How long a jump of the time may still be reversed. */
const IN_DOUBT_MS = 600_000;
/** How long a starting node waits for a member that knows the time. */
const ALONE_AFTER_MS = 1000;
/** A wall clock counts whole milliseconds. */
const PRECISION_MS = 2;
/** The shortest interval between reads of this node's own clock: each read is a system call. */
const LOOK_MS = 1;
/** A backward correction up to this size makes the time stand still. Only a larger one makes it go back. */
const HELD_MS_MAX = 1000;

/** What a member says of its time. */
export interface ClockReading {
  /** The machine's wall clock, milliseconds since 1970. */
  readonly wallMs: number;
  /** The time that the member uses, if a majority has agreed on it; otherwise 0. */
  readonly agreedMs: number;
}

/** A wall clock as it was last heard. Times are those of this machine's monotonic clock. */
interface HeardClock {
  /** The offset from the monotonic clock, in milliseconds. */
  readonly distance: number;
  /** When the clock was last heard. Infinity for this node's own clock. */
  heardAtMs: number;
  /** When the clock was first heard to show this time. A jump of more than a minute resets it. */
  readonly sinceMs: number;
}

export interface AgreedClockDependencies {
  readonly clock: Clock;
  readonly self: string;
  /** How many members the ring has, this node included. */
  readonly members: () => readonly { readonly id: string }[];
  /** Asks the other members for their time, without waiting for the next heartbeat. */
  readonly askOthers: () => void;
  readonly log: Log;
}

export class AgreedClock implements Clock {
  readonly #deps: AgreedClockDependencies;
  /** Each member's wall clock, this node's first. */
  readonly #clocks = new Map<string, HeardClock>();
  /** The offset of the agreed time from the monotonic clock. */
  #course: number;
  #isAgreed = false;
  #shownMs = 0;
  /** When this node's own clock was read last. */
  #lookedAtMs = -Infinity;
  /** The lowest `#course` since the time last jumped, and when it jumped. */
  #earliest = Infinity;
  #jumpedAtMs = 0;
  /** When this node's own clock jumped ahead, until another member shows whether it is right; otherwise Infinity. */
  #leaptAtMs = Infinity;
  readonly #startedMs: number;
  readonly #wrong = new Set<string>();

  constructor(dependencies: AgreedClockDependencies) {
    this.#deps = dependencies;
    const { clock, self } = dependencies;
    this.#startedMs = clock.monotonicMs();
    this.#course = clock.wallMs() - this.#startedMs;
    this.#note(self, this.#course, 0);
  }

  monotonicMs(): number {
    return this.#deps.clock.monotonicMs();
  }

  /** Now, in milliseconds since 1970. Goes back only when it was wrong by more than a second. */
  wallMs(): number {
    const { clock, self } = this.#deps;
    const monotonicMs = clock.monotonicMs();
    if (monotonicMs - this.#lookedAtMs >= LOOK_MS) {
      this.#lookedAtMs = monotonicMs;
      this.#note(self, clock.wallMs() - monotonicMs, PRECISION_MS);
    }
    const nowMs = Math.floor(monotonicMs + this.#course + (clock.advancedMs ?? 0));
    if (nowMs < this.#shownMs && nowMs >= this.#shownMs - HELD_MS_MAX) return this.#shownMs;
    this.#shownMs = nowMs;
    return nowMs;
  }

  /**
   * The time from which a time to live counts: normally now. But if this node's clock has jumped ahead, its machine may
   * have slept. Until another member has reported its time, the later of the two times is used, because a value that
   * expires too late can still be deleted.
   */
  livesFromMs(nowMs = this.wallMs()): number {
    return this.#leaptAtMs === Infinity ? nowMs : Math.max(nowMs, this.#deps.clock.wallMs());
  }

  /** A majority has agreed on the time, here or at the member that it was taken over from. */
  get isAgreed(): boolean {
    return this.#isAgreed;
  }

  /**
   * False for a moment after the start: nobody has reported the time yet, and this node's clock may be wrong. No decision
   * uses the time until then.
   */
  get isKnown(): boolean {
    return this.#isAgreed || this.monotonicMs() - this.#startedMs >= ALONE_AFTER_MS;
  }

  /**
   * The time that has certainly passed: data that is due by then may be destroyed. Normally that is now. For ten
   * minutes after a jump ahead, it continues from the time before the jump, because the jump may be reversed and
   * destroyed data would be missing. The same applies after a start, if the node was stopped for more than a minute.
   * Until a majority has agreed, no time counts as passed: this node's clock may be the wrong one.
   */
  passedMs(): number {
    if (!this.#isAgreed) return 0;
    const nowMs = this.wallMs();
    const monotonicMs = this.monotonicMs();
    if (monotonicMs - this.#jumpedAtMs >= IN_DOUBT_MS) this.#earliest = Infinity;
    return Math.min(nowMs, Math.floor(monotonicMs + this.#earliest + this.#advancedMs));
  }

  /**
   * Tells when this node was last running, by what its directory says; 0: never. A clock that is more than a minute beyond that may be
   * wrong. It counts as a jump ahead.
   */
  ranAt(lastMs: number): void {
    const monotonicMs = this.monotonicMs();
    if (lastMs === 0 || this.wallMs() - lastMs <= CLOCKS_APART_MS) return;
    this.#earliest = Math.min(this.#earliest, lastMs - monotonicMs - this.#advancedMs);
    this.#jumpedAtMs = monotonicMs;
  }

  /** How far the member's wall clock is ahead of the agreed time; undefined if the member has not reported it. */
  aheadMs(member: string): number | undefined {
    const clock = this.#clocks.get(member);
    return clock === undefined ? undefined : Math.round(clock.distance - this.#course);
  }

  /** What this node tells the others of its time. */
  reading(): ClockReading {
    return { wallMs: this.#deps.clock.wallMs(), agreedMs: this.#isAgreed ? this.wallMs() - this.#advancedMs : 0 };
  }

  get #advancedMs(): number {
    return this.#deps.clock.advancedMs ?? 0;
  }

  /** A member has reported its time, at some moment within the last `roundTripMs`. */
  heard(member: string, { wallMs, agreedMs }: ClockReading, roundTripMs: number): void {
    if (!Number.isSafeInteger(wallMs) || !Number.isSafeInteger(agreedMs)) return;
    // This node's own clock may have been set since it was last read.
    this.#lookedAtMs = -Infinity;
    this.wallMs();
    const reportedAtMs = this.monotonicMs() - roundTripMs / 2;
    if (!this.#isAgreed && agreedMs !== 0) {
      this.#isAgreed = true;
      this.#follow(agreedMs - reportedAtMs);
    }
    this.#note(member, wallMs - reportedAtMs, roundTripMs / 2 + PRECISION_MS);
    // An answer to an earlier question may be from before the machine slept.
    if (this.monotonicMs() - roundTripMs >= this.#leaptAtMs) this.#judgeLeap(wallMs - reportedAtMs);
  }

  /**
   * Decides whether this node's jump was right. If the member shows the same time as this node, that stays open until a
   * majority does.
   */
  #judgeLeap(reported: number): void {
    const own = (this.#clocks.get(this.#deps.self) as HeardClock).distance;
    const isOpen = Math.abs(reported - own) <= CLOCKS_APART_MS && Math.abs(own - this.#course) > CLOCKS_APART_MS;
    if (!isOpen) this.#leaptAtMs = Infinity;
  }

  /**
   * A reading within the measurement error changes nothing. But a clock that counts as wrong may now form a majority
   * with others.
   */
  #note(member: string, distance: number, errorMs: number): void {
    const nowMs = this.monotonicMs();
    const isOwn = member === this.#deps.self;
    const heardAtMs = isOwn ? Infinity : nowMs;
    const known = this.#clocks.get(member);
    const movedMs = Math.abs(distance - (known?.distance ?? Infinity));
    if (known !== undefined && movedMs <= errorMs) {
      known.heardAtMs = heardAtMs;
      if (isOwn || !this.#wrong.has(member)) return;
    } else {
      const sinceMs = known === undefined || movedMs > CLOCKS_APART_MS ? nowMs : known.sinceMs;
      this.#clocks.set(member, { distance, heardAtMs, sinceMs });
    }
    this.#settle();
    if (!isOwn || known === undefined || distance - known.distance <= HELD_MS_MAX) return;
    this.#leaptAtMs = nowMs;
    this.#deps.askOthers();
  }

  #settle(): void {
    const members = this.#deps.members();
    const clocks = members.flatMap(({ id }) => this.#clocks.get(id) ?? []).sort((a, b) => a.distance - b.distance);
    // Where a majority agrees, the median is within it.
    const middle = clocks[(clocks.length - 1) >> 1]?.distance;
    // A node that has left the cluster has no members to go by.
    if (middle === undefined) return;
    const agreeing = clocks.filter(({ distance }) => Math.abs(distance - middle) <= CLOCKS_APART_MS);
    const isMajority = agreeing.length * 2 > members.length;
    const isNew = Math.abs(middle - this.#course) > CLOCKS_APART_MS;
    if (!this.#isAgreed || (isMajority && (!isNew || haveShownItTogether(agreeing)))) this.#follow(middle);
    this.#isAgreed ||= isMajority;
    this.#tell();
  }

  #follow(course: number): void {
    const before = this.#course;
    const jumpMs = Math.round(course - before);
    this.#course = course;
    if (Math.abs(jumpMs) <= CLOCKS_APART_MS) return;
    this.#earliest = Math.min(this.#earliest, before, course);
    this.#jumpedAtMs = this.monotonicMs();
    this.#deps.log('warn', 'time-jumped', { jumpMs, agreed: this.#isAgreed });
  }

  /** The log says once that a clock is wrong, and once that it no longer is. */
  #tell(): void {
    for (const member of this.#clocks.keys()) {
      const aheadMs = this.aheadMs(member) as number;
      const isWrong = Math.abs(aheadMs) > CLOCKS_APART_MS;
      if (isWrong === this.#wrong.has(member)) continue;
      if (isWrong) this.#wrong.add(member);
      else this.#wrong.delete(member);
      this.#deps.log(isWrong ? 'warn' : 'info', isWrong ? 'clock-wrong' : 'clock-right-again', { member, aheadMs });
    }
  }
}

/** True if each clock was heard after the last of them began to show this time. */
function haveShownItTogether(clocks: readonly HeardClock[]): boolean {
  const lastMs = Math.max(...clocks.map(({ sinceMs }) => sinceMs));
  return clocks.every(({ heardAtMs }) => heardAtMs >= lastMs);
}
