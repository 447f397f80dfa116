/**
 * Measures how quickly the members of this data centre answer, and decides which of them are slow (decision 0043).
 *
 *   request ─► timed, one at a time ─► late ─► probes to that member and to two witnesses ─► slow ─► steady again
 *
 * A late request proves nothing: it may be large, or wait for a third node. Only probes count, because they cost every
 * member the same. A member answers a probe once its log is synced, so the reply time covers its process, its disk and
 * the link. This node probes itself too.
 *
 * - A member is slow only by comparison: with the usual delay of all members, and with a witness that has just answered.
 * - Time in which this node did not run counts against nobody, and neither does announced long work.
 * - While all requests are answered in time, nothing is sent.
 */
import { PauseDetector } from '@kvd/replication/internal';
import { NextStep } from '../runtime/next-step.ts';
import type { Runtime } from '../runtime/runtime.ts';

/** A member is slow if a probe takes this many times the usual reply time. */
const SLOW_FACTOR = 4;
/** A timer that is this late shows that this node has not run. */
const OWN_PAUSE_MS = 5;
/** Requests wait for work of this length even beyond their timeout. */
export const LONG_WORK_MS = 250;
/** A witness is probed again only after this time. */
const WITNESS_EVERY_MS = 10;
/** A slow member must answer all probes in time for this long before it is used again. */
export const STEADY_MS = 3000;
/** The least time between two probes of one member. */
const PROBE_EVERY_MS = 100;
const WITNESSES = 2;
/** Without a witness, the limit is this many times higher. */
const UNWITNESSED_FACTOR = 10;
/** A member's longest recent reply time halves in this time. */
const HALF_LIFE_MS = 2000;
/** One late reply raises it by at most this factor, so that a single stall of all members hides no slow one afterwards. */
const PEAK_GROWTH_MAX = 3;
/** An older reply time says nothing about the present. */
const RECENT_MS = 2000;
/**
 * Under a CPU limit, a node with less spare time than this could not substitute for a member. It then waits longer before
 * it finds one slow, and goes on doing so for `lastsMs`.
 */
const SHORT_OF_TIME = { spare: 1 / 3, factor: 7, lastsMs: 1000 };

export interface PeerHealthDependencies extends Pick<Runtime, 'clock' | 'timers'> {
  readonly self: string;
  /** No member is slow below this reply time. */
  readonly limitMinMs: number;
  /** This node's CPU limit. Its peers probably have the same. */
  readonly cpu?: Runtime['cpu'];
  /** The recent share of this node's time that requests have left unused. */
  readonly spare: (nowMs: number) => number;
  /** Sends a probe, and returns its stream. */
  readonly probe: (member: string) => number;
  /** Whether replies of the member have arrived and wait to be read. */
  readonly hasUnread: (member: string) => boolean;
  /** Gets the latest reply time of a healthy member, at most once for each check. */
  readonly sampled: (tookMs: number, nowMs: number) => void;
  /** Called when `slow` has changed. */
  readonly changed: () => void;
}

interface Pending {
  readonly stream: number;
  sentMs: number;
}

interface Member {
  readonly id: string;
  /** The request that is being timed. Its reply time is kept only if `isSample`. */
  request: (Pending & { readonly isSample: boolean }) | undefined;
  probe: (Pending & { readonly witnesses: readonly Member[] }) | undefined;
  probedMs: number;
  /** The reply time of the last probe. */
  probeTookMs: number;
  /** The longest recent reply time, as of `sampledMs`. */
  peakMs: number;
  sampledMs: number;
  /** When a reply last raised `peakMs` by the most. Replies that were under way then belong to the same stall. */
  cappedMs: number;
  isBusy: boolean;
  busySinceMs: number;
  /** When it was last found slow; undefined while it is healthy. */
  slowAtMs: number | undefined;
}

export class PeerHealth {
  /** The connected members that this node finds slow. */
  slow: readonly string[] = [];
  /** The reply time above which a member is slow. It rises when most members take longer. */
  limitMs: number;
  readonly #deps: PeerHealthDependencies;
  readonly #members = new Map<string, Member>();
  /** Members that were slow when their connection closed. */
  readonly #lostWhileSlow = new Set<string>();
  readonly #timer: NextStep;
  readonly #pauses = new PauseDetector(OWN_PAUSE_MS);
  #dueMs = Infinity;
  #nextWitness = 0;
  /** 0 once it is reported. */
  #latestTookMs = 0;
  #longWorkMs = -Infinity;
  #shortOfTimeMs = -Infinity;
  #isAvoided = false;

  constructor(dependencies: PeerHealthDependencies) {
    this.#deps = dependencies;
    this.limitMs = dependencies.limitMinMs;
    this.#timer = new NextStep(dependencies.timers, () => this.#check());
    this.add(dependencies.self);
  }

  /** Whether the member is connected and takes probes. */
  has(id: string): boolean {
    return this.#members.has(id);
  }

  /** The latest time at which a member had been busy for LONG_WORK_MS. */
  longWorkMs(now: number): number {
    for (const { isBusy, busySinceMs } of this.#members.values())
      if (isBusy && now - busySinceMs >= LONG_WORK_MS) return now;
    return this.#longWorkMs;
  }

  get isAnyBusy(): boolean {
    for (const { isBusy } of this.#members.values()) if (isBusy) return true;
    return false;
  }

  /** `hasRestarted`: the member begins as slow, because its code is not compiled yet and it has to catch up. */
  add(id: string, hasRestarted = false): void {
    if (this.#members.has(id)) return;
    const member: Member = {
      ...{ id, request: undefined, probe: undefined, probedMs: -Infinity, probeTookMs: 0 },
      ...{ peakMs: 0, sampledMs: -Infinity, cappedMs: -Infinity, isBusy: false, busySinceMs: 0, slowAtMs: undefined },
    };
    this.#members.set(id, member);
    if (this.#lostWhileSlow.delete(id) || hasRestarted) this.#setSlow(member, this.#deps.clock.monotonicMs());
  }

  remove(id: string): void {
    const member = this.#members.get(id);
    this.#members.delete(id);
    if (member !== undefined) member.probe = undefined;
    if (member?.slowAtMs === undefined) return;
    this.#lostWhileSlow.add(id);
    this.#setSlow(member, undefined);
  }

  /** While true, this node finds itself slow, whatever its replies take. */
  setAvoided(isAvoided: boolean): void {
    if (isAvoided === this.#isAvoided) return;
    this.#isAvoided = isAvoided;
    this.#setSlow(this.#members.get(this.#deps.self) as Member, isAvoided ? this.#now() : undefined);
  }

  /** A request was sent. `isSample`: its reply depends on that member alone. */
  asked(id: string, stream: number, isSample: boolean): void {
    const member = this.#members.get(id);
    if (member === undefined || member.request !== undefined) return;
    member.request = { stream, sentMs: this.#now(), isSample };
    this.#arm();
  }

  /** Call it for every reply. */
  answered(id: string, stream: number): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    if (member.isBusy) this.#endBusy(member);
    const { request, probe } = member;
    if (request?.stream === stream) {
      const now = this.#now();
      member.request = undefined;
      if (request.isSample) this.#sample(member, now - request.sentMs, now);
    } else if (probe?.stream === stream) {
      const now = this.#now();
      this.#judge(member, now);
      member.probe = undefined;
      member.probeTookMs = now - probe.sentMs;
      this.#sample(member, member.probeTookMs, now);
    }
  }

  /** The member has announced long work, such as a script. Its next reply ends that. */
  busy(id: string): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    const now = this.#now();
    if (!member.isBusy) member.busySinceMs = now;
    member.isBusy = true;
    if (member.probe === undefined) this.#probe(member, this.#witnessesFor(member, now), now);
  }

  stop(): void {
    this.#timer.stop();
  }

  #endBusy(member: Member): void {
    const now = this.#now();
    this.#longWorkMs = this.longWorkMs(now);
    member.isBusy = false;
    for (const pending of [member.request, member.probe]) if (pending !== undefined) pending.sentMs = now;
  }

  /** The time. If the timer is overdue, this node has not run, and that time is taken off all waits. */
  #now(): number {
    const now = this.#deps.clock.monotonicMs();
    const lateMs = this.#pauses.check(now, this.#dueMs);
    if (lateMs === 0) return now;
    for (const { request, probe } of this.#members.values()) {
      if (request !== undefined) request.sentMs += lateMs;
      if (probe !== undefined) probe.sentMs += lateMs;
    }
    this.#sample(this.#members.get(this.#deps.self) as Member, lateMs, now);
    return now;
  }

  #sample(member: Member, tookMs: number, now: number): void {
    const peakMs = peakOf(member, now);
    const isSameStall = now - tookMs < member.cappedMs;
    const mostMs = isSameStall ? peakMs : Math.max(PEAK_GROWTH_MAX * peakMs, this.#deps.limitMinMs / 2);
    if (tookMs > mostMs && !isSameStall) member.cappedMs = now;
    member.peakMs = Math.max(peakMs, Math.min(tookMs, mostMs));
    member.sampledMs = now;
    if (member.slowAtMs === undefined) this.#latestTookMs = tookMs;
  }

  #arm(): void {
    if (this.#timer.isDue) return;
    const delayMs = this.limitMs / 4;
    this.#dueMs = this.#deps.clock.monotonicMs() + delayMs;
    this.#timer.after(delayMs);
  }

  #check(): void {
    const now = this.#now();
    let isWaiting = false;
    this.#dueMs = Infinity;
    if (this.#latestTookMs > 0) this.#deps.sampled(this.#latestTookMs, now);
    this.#latestTookMs = 0;
    if (this.#deps.spare(now) < SHORT_OF_TIME.spare) this.#shortOfTimeMs = now;
    this.limitMs = Math.max(this.#deps.limitMinMs, SLOW_FACTOR * this.#usualMs(now));
    for (const member of this.#members.values()) {
      if (this.#isAvoided && member.id === this.#deps.self) member.slowAtMs = now;
      const { request, probe, slowAtMs } = member;
      const isLate = request !== undefined && now - request.sentMs >= this.limitMs / 3;
      if (probe !== undefined) {
        if (!member.isBusy && !this.#deps.hasUnread(member.id)) this.#judge(member, now);
        // The probe or its reply may have been dropped.
        if (now - probe.sentMs > RECENT_MS) this.#probe(member, this.#witnessesFor(member, now), now);
      } else if (slowAtMs !== undefined && now - slowAtMs >= STEADY_MS) this.#setSlow(member, undefined);
      else if ((isLate || slowAtMs !== undefined) && now - member.probedMs >= PROBE_EVERY_MS)
        this.#probe(member, this.#witnessesFor(member, now), now);
      // A request may never be answered. It must not keep later ones from being timed.
      if (request !== undefined && now - request.sentMs > RECENT_MS) member.request = undefined;
      isWaiting ||= request !== undefined || probe !== undefined || slowAtMs !== undefined;
    }
    if (isWaiting) this.#arm();
  }

  /**
   * The usual delay of the members that were asked lately. The median includes unanswered probes, so it rises when most
   * members stop answering. The upper quartile rises when members take turns at being late, as they do under overload.
   */
  #usualMs(now: number): number {
    const delays: number[] = [];
    const healthyPeaks: number[] = [];
    for (const member of this.#members.values()) {
      const { probe, isBusy, sampledMs, slowAtMs, id } = member;
      const isAwaited = probe !== undefined && !isBusy;
      if (!isAwaited && now - sampledMs >= RECENT_MS && id !== this.#deps.self) continue;
      const peakMs = peakOf(member, now);
      delays.push(isAwaited ? Math.max(peakMs, now - probe.sentMs) : peakMs);
      if (slowAtMs === undefined) healthyPeaks.push(peakMs);
    }
    return Math.max(quantile(delays, 0.5), quantile(healthyPeaks, 0.75));
  }

  /** Other healthy peers, in turn. They are probed too, unless they just were. */
  #witnessesFor(suspect: Member, now: number): readonly Member[] {
    const isFit = (member: Member): boolean =>
      member !== suspect && member.id !== this.#deps.self && member.slowAtMs === undefined;
    const fit = [...this.#members.values()].filter(isFit);
    const witnesses = fit.length <= WITNESSES ? fit : [];
    while (witnesses.length < Math.min(WITNESSES, fit.length))
      witnesses.push(fit[this.#nextWitness++ % fit.length] as Member);
    for (const witness of witnesses)
      if (witness.probe === undefined && now - witness.probedMs >= WITNESS_EVERY_MS)
        this.#probe(witness, [suspect], now);
    return witnesses;
  }

  #probe(member: Member, witnesses: readonly Member[], now: number): void {
    member.probedMs = now;
    member.probe = { stream: this.#deps.probe(member.id), sentMs: now, witnesses };
    this.#arm();
  }

  /** Judges the member by how long its probe has taken so far. */
  #judge(member: Member, now: number): void {
    const { sentMs, witnesses } = member.probe as NonNullable<Member['probe']>;
    const tookMs = now - sentMs;
    const isQuicker = ({ probe, probeTookMs }: Member): boolean =>
      SLOW_FACTOR * Math.max(probeTookMs, now - (probe?.sentMs ?? now)) < tookMs;
    const isProven =
      witnesses.length > 0
        ? witnesses.some(isQuicker)
        : member.slowAtMs !== undefined || tookMs > UNWITNESSED_FACTOR * this.limitMs;
    if (tookMs > this.limitMs && isProven && tookMs > this.#throttledMs(now)) this.#setSlow(member, now);
  }

  /**
   * A reply time that a CPU limit explains. Busy members under a limit take turns at being late, and each verdict would
   * give the others more work.
   */
  #throttledMs(now: number): number {
    const { cpu, limitMinMs } = this.#deps;
    const periodMs = cpu?.periodMs();
    if (cpu === undefined || periodMs === undefined) return 0;
    const factor = now - this.#shortOfTimeMs < SHORT_OF_TIME.lastsMs ? SHORT_OF_TIME.factor : 1;
    return (factor * (limitMinMs + periodMs)) / Math.min(1, cpu.limitCores());
  }

  #setSlow(member: Member, atMs: number | undefined): void {
    const wasSlow = member.slowAtMs !== undefined;
    member.slowAtMs = atMs;
    if (wasSlow === (atMs !== undefined)) return;
    this.slow = wasSlow ? this.slow.filter((id) => id !== member.id) : [...this.slow, member.id];
    this.#arm();
    this.#deps.changed();
  }
}

/** Between two values it takes the lower one. Sorts the array. */
function quantile(values: number[], share: number): number {
  return values.sort((a, b) => a - b)[Math.floor(share * (values.length - 1))] ?? 0;
}

function peakOf({ peakMs, sampledMs }: Member, now: number): number {
  return peakMs * 0.5 ** ((now - sampledMs) / HALF_LIFE_MS);
}
