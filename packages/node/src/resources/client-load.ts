/**
 * What clients need of the node, for the work that gives way to them: whether there are any, how much time they leave
 * unused, and whether their small requests have become slow. Latency also shows a busy disk or machine, which an idle
 * event loop hides.
 */
import type { Runtime } from '../runtime/runtime.ts';

const QUIET_MS = 100;
/** The load is measured over at least this time. */
const WINDOW_MS = 50;
/** A small request is late after this multiple of the usual latency, plus the margin. */
const LATE = { factor: 3, marginMs: 8 } as const;
/** A transfer gives way only to longer delays, because data has too few replicas until it ends. */
const TRANSFER_MARGIN_MS = 40;
/** The allowance falls in a window in which more than this share of the small requests is late, and rises in any other. */
const LATE_SHARE = 0.05;
const ALLOWANCE = { least: 1 / 8, fall: 0.7, rise: 0.1 } as const;
/** The usual latency follows a quicker window at once, and slower ones within about a minute. */
const USUAL_RISE = 1 / 1000;

export class ClientLoad {
  readonly #runtime: Pick<Runtime, 'clock' | 'idleMs'>;
  #requestMs = -Infinity;
  #spare = 1;
  #allowance = 1;
  #transferAllowance = 1;
  #usualMs = Infinity;
  #window = { startMs: 0, idleMs: 0, backgroundMs: 0, answers: 0, answersMs: 0, late: 0, veryLate: 0 };

  constructor(runtime: Pick<Runtime, 'clock' | 'idleMs'>) {
    this.#runtime = runtime;
    this.#window.startMs = runtime.clock.monotonicMs();
    this.#window.idleMs = runtime.idleMs?.() ?? 0;
  }

  /** Call this when the node works for a client, its own or that of a peer. */
  noteRequest(nowMs: number): void {
    this.#requestMs = nowMs;
  }

  noteSmallAnswer(tookMs: number, nowMs: number): void {
    this.#advance(nowMs);
    const window = this.#window;
    window.answers++;
    window.answersMs += tookMs;
    if (tookMs > LATE.factor * this.#usualMs + LATE.marginMs) window.late++;
    if (tookMs > LATE.factor * this.#usualMs + TRANSFER_MARGIN_MS) window.veryLate++;
  }

  noteBackground(tookMs: number): void {
    this.#window.backgroundMs += tookMs;
  }

  isQuiet(nowMs: number): boolean {
    return nowMs - this.#requestMs >= QUIET_MS;
  }

  /** The recent share of the time in which the event loop was idle or ran background work. */
  spare(nowMs: number): number {
    this.#advance(nowMs);
    return this.#spare;
  }

  /** The factor on the pace of work that can wait: 1 while small requests are on time, and down to 1/8. */
  allowance(nowMs: number): number {
    this.#advance(nowMs);
    return this.#allowance;
  }

  transferAllowance(nowMs: number): number {
    this.#advance(nowMs);
    return this.#transferAllowance;
  }

  #advance(nowMs: number): void {
    const { startMs, idleMs: idleBeforeMs, backgroundMs, answers, answersMs, late, veryLate } = this.#window;
    const elapsedMs = nowMs - startMs;
    if (elapsedMs < WINDOW_MS) return;
    const idleMs = this.#runtime.idleMs?.();
    if (idleMs !== undefined) this.#spare = Math.min(1, (idleMs - idleBeforeMs + backgroundMs) / elapsedMs);
    this.#allowance = nextAllowance(this.#allowance, late > LATE_SHARE * answers, elapsedMs);
    this.#transferAllowance = nextAllowance(this.#transferAllowance, veryLate > LATE_SHARE * answers, elapsedMs);
    if (answers > 0) {
      const meanMs = answersMs / answers;
      this.#usualMs = meanMs < this.#usualMs ? meanMs : this.#usualMs + USUAL_RISE * (meanMs - this.#usualMs);
    }
    this.#window = {
      startMs: nowMs,
      idleMs: idleMs ?? 0,
      backgroundMs: 0,
      answers: 0,
      answersMs: 0,
      late: 0,
      veryLate: 0,
    };
  }
}

function nextAllowance(allowance: number, areLate: boolean, elapsedMs: number): number {
  if (areLate) return Math.max(ALLOWANCE.least, allowance * ALLOWANCE.fall);
  return Math.min(1, allowance + (ALLOWANCE.rise * elapsedMs) / WINDOW_MS);
}
