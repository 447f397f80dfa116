/**
 * What clients need of the node, for the work that gives way to them: whether there are any, how much time they leave
 * unused, and whether their small requests have become slow. Latency also shows a busy disk or machine, which an idle
 * event loop hides.
 *
 * Time counts in shares of the node's budget. That is one core, or the CPU limit of the process if it is lower. All
 * threads draw on a limit, so the engine's thread and the compiler can use it up while the event loop is idle.
 */
import type { Runtime } from '../runtime/runtime.ts';
import { AddedLatency, type Transfer } from './added-latency.ts';

const QUIET_MS = 100;
/** The load is measured over at least this time. */
const WINDOW_MS = 50;
/** A small request is late after this multiple of the usual latency, plus the margin. */
const LATE = { factor: 3, marginMs: 8 } as const;
/** The allowance falls in a window in which more than this share of the small requests is late, and rises in any other. */
const LATE_SHARE = 0.05;
const ALLOWANCE = { least: 1 / 8, fall: 0.7, rise: 0.1 } as const;
/** The usual latency follows a quicker window at once, and slower ones within about a minute. */
const USUAL_RISE = 1 / 1000;

export type LoadRuntime = Pick<Runtime, 'clock' | 'idleMs' | 'cpu'>;

export class ClientLoad {
  /** The node's budget in cores, at most 1. */
  cores = 1;
  readonly #runtime: LoadRuntime;
  readonly #added = new AddedLatency();
  #requestMs = -Infinity;
  #spare = 1;
  #allowance = 1;
  #usualMs = Infinity;
  #window = { startMs: 0, idleMs: 0, usedMs: 0, backgroundMs: 0, answers: 0, answersMs: 0, late: 0 };

  constructor(runtime: LoadRuntime) {
    this.#runtime = runtime;
    this.#window.startMs = runtime.clock.monotonicMs();
    this.#window.idleMs = runtime.idleMs?.() ?? 0;
    this.#window.usedMs = runtime.cpu?.usedMs() ?? 0;
    this.cores = Math.min(1, runtime.cpu?.limitCores() ?? 1);
  }

  /** Call this when the node works for a client, its own or that of a peer. */
  noteRequest(nowMs: number): void {
    this.#requestMs = nowMs;
  }

  /** For a short command within a long pipeline. A backlog turns every client's commands into such pipelines. */
  notePipelinedAnswer(tookMs: number, nowMs: number): void {
    this.#advance(nowMs);
    this.#added.note(tookMs);
  }

  noteSmallAnswer(tookMs: number, nowMs: number): void {
    this.notePipelinedAnswer(tookMs, nowMs);
    const window = this.#window;
    window.answers++;
    window.answersMs += tookMs;
    if (tookMs > LATE.factor * this.#usualMs + LATE.marginMs) window.late++;
  }

  /** `tookMs` counts in time of the budget: with half a core, a millisecond of CPU is two. */
  noteBackground(tookMs: number): void {
    this.#window.backgroundMs += tookMs;
  }

  isQuiet(nowMs: number): boolean {
    return nowMs - this.#requestMs >= QUIET_MS;
  }

  /** The recent share of the budget that was unused, or went to background work on the main thread. */
  spare(nowMs: number): number {
    this.#advance(nowMs);
    return this.#spare;
  }

  /** The factor on the pace of work that can wait: 1 while small requests are on time, and down to 1/8. */
  allowance(nowMs: number): number {
    this.#advance(nowMs);
    return this.#allowance;
  }

  /** The same factor for a transfer (added-latency.ts). */
  transferAllowance(transfer: Transfer, nowMs: number): number {
    this.#advance(nowMs);
    return this.#added.allowance(transfer, nowMs);
  }

  /** See `AddedLatency.relief`. */
  relief(nowMs: number): number {
    return this.#added.relief(nowMs);
  }

  #advance(nowMs: number): void {
    const { startMs, idleMs: idleBeforeMs, backgroundMs, answers, answersMs, late } = this.#window;
    const elapsedMs = nowMs - startMs;
    if (elapsedMs < WINDOW_MS) return;
    const { cpu } = this.#runtime;
    const [idleMs, usedMs = 0, limitCores = 1] = [this.#runtime.idleMs?.(), cpu?.usedMs(), cpu?.limitCores()];
    this.cores = Math.min(1, limitCores);
    const ofLoopMs = idleMs === undefined ? elapsedMs : idleMs - idleBeforeMs;
    const ofLimitMs = (limitCores * elapsedMs - (usedMs - this.#window.usedMs)) / this.cores;
    const spareMs = Math.min(ofLoopMs / this.cores, ofLimitMs) + backgroundMs;
    this.#spare = Math.max(0, Math.min(1, spareMs / elapsedMs));
    this.#allowance = nextAllowance(this.#allowance, late > LATE_SHARE * answers, elapsedMs);
    this.#added.endWindow(nowMs, elapsedMs, this.cores);
    if (answers > 0) {
      const meanMs = answersMs / answers;
      this.#usualMs = meanMs < this.#usualMs ? meanMs : this.#usualMs + USUAL_RISE * (meanMs - this.#usualMs);
    }
    this.#window = {
      startMs: nowMs,
      idleMs: idleMs ?? 0,
      usedMs,
      backgroundMs: 0,
      answers: 0,
      answersMs: 0,
      late: 0,
    };
  }
}

function nextAllowance(allowance: number, areLate: boolean, elapsedMs: number): number {
  if (areLate) return Math.max(ALLOWANCE.least, allowance * ALLOWANCE.fall);
  return Math.min(1, allowance + (ALLOWANCE.rise * elapsedMs) / WINDOW_MS);
}
