/**
 * Limits how many commands of all clients run at once, so that overload waits in the clients' sockets. There it has no
 * timeout and takes no memory of the node.
 *
 * The limit follows the queueing delay. The commands that start in one interval form a cohort, which is judged at the
 * end of the next interval. If most of it took longer than the latency without load plus DELAY_MS, the limit falls.
 * Otherwise it rises while it is in use.
 *
 *   a connection with running commands   starts more within an even share of the limit; its own answers resume it
 *   a connection without any             may exceed the limit by HEADROOM; beyond that it waits in a queue that is fair by cost
 *
 * Up to HOLDERS_MIN connections may always run one command each, so that a few heavy clients keep no other one waiting.
 *
 * A command that outlives the judgement of its cohort is stalled, for example by a paused peer. A cohort that is on
 * time shows that the stalled commands hold up nobody, so from then on they count only towards LOAD_MAX. A few probes may
 * always start: without them, no cohort could show that.
 */
import { AdmissionQueue, type AdmissionQueueDependencies } from './admission-queue.ts';

const LIMIT_FIRST = 1024;
const LIMIT_MIN = 128;
const LIMIT_MAX = 8192;
const LOAD_MAX = 2 * LIMIT_MAX;
const HEADROOM = 128;
const HOLDERS_MIN = 128;
const PROBES = 16;
const FALL = 0.75;
const RISE = 1.2;
/** The queueing delay that is accepted. It is far below any timeout, so that overload causes no retries. */
const DELAY_MS = 100;
/** The latency without load counts up to this. A higher one comes from a fault, not from distance or disks. */
const BASE_MS_MAX = 400;
/** Bytes of a command per extra unit of load, up to a bound. The byte gauges limit the memory of large commands. */
const BYTES_PER_UNIT = 2048;
const UNITS_MAX = 64;

/** What a command counts: each key is a request of its own, and a long value costs as much as several. */
export function loadOf(command: { readonly requestBytes: number; readonly keys: readonly unknown[] }): number {
  return Math.max(1, command.keys.length) + Math.min(UNITS_MAX, Math.floor(command.requestBytes / BYTES_PER_UNIT));
}

/** The commands that started in one interval. */
export class Cohort {
  /** The load of those that still run. */
  load = 0;
  /** The highest load of the node in the interval. */
  peakLoad = 0;
  /** The following count only commands whose latency says something about the node. */
  started = 0;
  answered = 0;
  onTime = 0;
  totalMs = 0;
}

/** A command, as far as admission is concerned. */
export interface Admitted {
  load: number;
  cohort: Cohort | undefined;
  /** False for commands without keys, and for those that may wait for other clients. */
  readonly isTimed: boolean;
}

export class Admission {
  /** Made when the first connection has to wait. */
  #queue: AdmissionQueue | undefined;
  #limit = LIMIT_FIRST;
  #load = 0;
  /** Connections with a running command. */
  #holders = 0;
  #current = new Cohort();
  #previous = new Cohort();
  #intervalEndMs = -Infinity;
  /** The mean latency when the load was last too low to cause a queue. */
  #baseMs = 0;
  /** The load of the stalled commands that hold up nobody. */
  #excusedLoad = 0;

  get limit(): number {
    return Math.round(this.#limit);
  }

  /** Connections that wait to start a command. */
  get waiting(): number {
    return this.#queue?.size ?? 0;
  }

  /** Whether a connection whose running commands have the load `own` may start another one now. */
  admits(own: number): boolean {
    if (this.waiting > 0) return false;
    if (own === 0) return this.#admitsFirst;
    const load = this.#countedLoad;
    return load < this.#limit / 2 || (load < this.#limit && own * this.#holders < this.#limit);
  }

  /** Whether a connection that has just been resumed may start further commands. */
  get hasCapacity(): boolean {
    return this.#countedLoad < this.#limit + HEADROOM;
  }

  get #admitsFirst(): boolean {
    return this.#holders < HOLDERS_MIN || this.hasCapacity || this.#recentLoad < PROBES;
  }

  get #recentLoad(): number {
    return this.#current.load + this.#previous.load;
  }

  get #countedLoad(): number {
    return this.#load >= LOAD_MAX ? this.#load : this.#load - this.#excusedLoad;
  }

  /** Calls `resume` once, when there is capacity and its turn has come. */
  wait(resume: () => void, dependencies: AdmissionQueueDependencies, cost = 1): void {
    this.#queue ??= new AdmissionQueue(dependencies, (nowMs) => {
      this.#advance(nowMs);
      return this.#admitsFirst;
    });
    this.#queue.add(resume, cost);
  }

  forget(resume: () => void): void {
    this.#queue?.delete(resume);
  }

  /** Counts a command from now on. `own`: the load of its connection without it. */
  start(command: Admitted, own: number, nowMs: number): void {
    this.#advance(nowMs);
    const cohort = (command.cohort = this.#current);
    if (own === 0) this.#holders++;
    this.#load += command.load;
    cohort.load += command.load;
    cohort.peakLoad = Math.max(cohort.peakLoad, this.#load);
    if (command.isTimed) cohort.started++;
  }

  /** Stops counting a command, and sets its load to 0. `own`: the load of its connection without it. */
  end(command: Admitted, own: number): void {
    if (command.load === 0) return;
    if (own === 0) this.#holders--;
    this.#load -= command.load;
    (command.cohort as Cohort).load -= command.load;
    command.load = 0;
    if (this.#excusedLoad > 0) this.#excusedLoad = Math.min(this.#excusedLoad, this.#load - this.#recentLoad);
    this.#queue?.resumeSoon();
  }

  /** Notes the latency of an answered command. */
  answered({ cohort, isTimed }: Admitted, tookMs: number): void {
    if (cohort === undefined || !isTimed) return;
    cohort.answered++;
    cohort.totalMs += tookMs;
    if (tookMs <= this.#baseMs + DELAY_MS) cohort.onTime++;
  }

  #advance(nowMs: number): void {
    if (nowMs < this.#intervalEndMs) return;
    this.#judge(this.#previous);
    this.#previous = this.#current;
    this.#current = new Cohort();
    this.#intervalEndMs = nowMs + this.#baseMs + DELAY_MS;
  }

  #judge({ started, answered, onTime, totalMs, peakLoad }: Cohort): void {
    if (started === 0) return;
    const isLate = onTime < started / 2;
    if (!isLate) this.#excusedLoad = this.#load - this.#current.load;
    if (peakLoad < LIMIT_MIN || this.#limit === LIMIT_MIN) {
      // Commands that are still running have taken at least an interval, and may take much longer.
      const unansweredMs = (started - answered) * 2 * (this.#baseMs + DELAY_MS);
      this.#baseMs = Math.min(BASE_MS_MAX, (totalMs + unansweredMs) / started);
    }
    if (peakLoad < LIMIT_MIN) this.#limit = LIMIT_FIRST;
    else if (isLate) this.#limit = Math.max(LIMIT_MIN, this.#limit * FALL);
    else this.#limit = Math.min(peakLoad >= this.#limit / 2 ? LIMIT_MAX : LIMIT_FIRST, this.#limit * RISE);
  }
}
