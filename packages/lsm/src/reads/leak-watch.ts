/**
 * Warns once about every snapshot and cursor that is held for very long: each keeps deleted data and old tables alive.
 */
import type { EngineLog } from '../engine-log.ts';

const WARN_AFTER_MS = 600_000;

export class LeakWatch {
  readonly #log: EngineLog | undefined;
  readonly #told = new WeakSet<object>();

  constructor(log: EngineLog | undefined) {
    this.#log = log;
  }

  /** `open`: since when each is open. */
  look(what: string, open: Iterable<readonly [object, number]>, nowMs: number): void {
    for (const [one, openedAtMs] of open) {
      if (nowMs - openedAtMs < WARN_AFTER_MS || this.#told.has(one)) continue;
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
