/**
 * Warns once about every snapshot and cursor that is held for very long: each keeps deleted data and old tables alive.
 */
import type { EngineLog } from '../engine-log.ts';

export class LeakWatch {
  readonly #log: EngineLog | undefined;
  readonly #warningMs: number;
  readonly #told = new WeakSet<object>();

  /** A `warningMs` of 0 turns the warnings off. */
  constructor(log: EngineLog | undefined, warningMs: number) {
    this.#log = warningMs === 0 ? undefined : log;
    this.#warningMs = warningMs;
  }

  /** `open`: since when each is open. */
  look(what: string, open: Iterable<readonly [object, number]>, nowMs: number): void {
    for (const [one, openedAtMs] of open) {
      if (nowMs - openedAtMs < this.#warningMs || this.#told.has(one)) continue;
      this.#told.add(one);
      const seconds = Math.round((nowMs - openedAtMs) / 1000);
      this.#log?.(`a ${what} has been open for ${seconds} s: close it, or declare it with using`, 'warning');
    }
  }

  /** Reports what is still open at close. */
  atClose(cursors: number, snapshots: number): void {
    if (cursors + snapshots === 0) return;
    this.#log?.(`closed with ${cursors} cursors and ${snapshots} snapshots still open`, 'warning');
  }
}
