/**
 * The watchdog of the event loop. While one event is worked on, all others wait, requests of other nodes among them:
 * those nodes consider a node unreachable if it blocks for long. So every turn of the loop is measured, and one that
 * was long is logged with what ran.
 *
 *   doing('info') … doing('') … doing('fetch') … turnEnded ─► event-loop-pause ms=2896 cpuMs=2850 mostly=info tookMs=2880 times=64
 */
import type { Clock, Log } from '../runtime/runtime.ts';
import type { TurnOfLoop } from '../runtime/real/node-event-loop.ts';
import { TimeHistogram } from './histograms.ts';

/** Pauses of this length are logged. */
const LOGGED_MS = 100;
/** For this long after a log line, only a longer pause is logged: an overloaded node must not also flood its log. */
const QUIET_MS = 10_000;
/** Work that nobody has given a name. */
const UNNAMED = 'unnamed work';

interface Spent {
  /** The turn that the fields below belong to. Values from an older turn count as zero. */
  turn: number;
  ms: number;
  times: number;
}

export class PauseWatch {
  /** Durations of all turns, short ones included. */
  readonly times = new TimeHistogram();
  readonly #clock: Clock;
  readonly #log: Log;
  /** One entry per command, kind of message and job. */
  readonly #spent = new Map<string, Spent>();
  #turn = 0;
  #what = '';
  #sinceMs = 0;
  #logged = { atMs: -Infinity, busyMs: 0 };
  /** Long pauses since the last line. */
  #unlogged = 0;

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock;
    this.#log = log;
  }

  /** What begins now; '' when what ran has ended. */
  doing(what: string, knownMs?: number): void {
    if (what === this.#what) return void (what !== '' && this.#add(what, 0));
    const nowMs = (this.#what === '' ? knownMs : undefined) ?? this.#clock.monotonicMs();
    if (this.#what !== '') this.#add(this.#what, nowMs - this.#sinceMs);
    this.#what = what;
    this.#sinceMs = nowMs;
  }

  turnEnded(turn: TurnOfLoop): void {
    this.times.observe(turn.busyMs);
    if (turn.busyMs >= LOGGED_MS) this.#paused(turn);
    this.#turn++;
  }

  #paused(turn: TurnOfLoop): void {
    const atMs = this.#clock.monotonicMs();
    if (atMs - this.#logged.atMs < QUIET_MS && turn.busyMs <= this.#logged.busyMs) {
      this.#unlogged++;
      return;
    }
    this.#logged = { atMs, busyMs: turn.busyMs };
    this.#tell(turn);
    this.#unlogged = 0;
  }

  #add(what: string, ms: number): void {
    let spent = this.#spent.get(what);
    if (spent === undefined) this.#spent.set(what, (spent = { turn: this.#turn, ms: 0, times: 0 }));
    if (spent.turn !== this.#turn) {
      spent.turn = this.#turn;
      spent.ms = 0;
      spent.times = 0;
    }
    spent.ms += ms;
    spent.times++;
  }

  #tell({ busyMs, cpuMs }: TurnOfLoop): void {
    let mostly = UNNAMED;
    let named = 0;
    let most: Spent = { turn: this.#turn, ms: 0, times: 1 };
    for (const [what, spent] of this.#spent) {
      if (spent.turn !== this.#turn) continue;
      named += spent.ms;
      if (spent.ms > most.ms) [mostly, most] = [what, spent];
    }
    // All unnamed work counts as one more entry.
    if (busyMs - named > most.ms) [mostly, most] = [UNNAMED, { turn: this.#turn, ms: busyMs - named, times: 1 }];
    // If the node used little CPU during the pause, the machine was busy with something else.
    this.#log(cpuMs * 2 >= busyMs ? 'warn' : 'info', 'event-loop-pause', {
      ms: Math.round(busyMs),
      cpuMs: Math.round(cpuMs),
      mostly,
      tookMs: Math.round(most.ms),
      times: most.times,
      ...(this.#unlogged === 0 ? undefined : { pausesSinceLastLine: this.#unlogged }),
    });
  }
}
