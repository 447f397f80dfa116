/**
 * Rate-limits warnings that anybody who reaches a port can cause at will. One line per event and host is logged in 10
 * s, with the number of warnings suppressed since the previous line.
 */
import type { Runtime } from './runtime.ts';

const QUIET_MS = 10_000;
/** Events and hosts that are remembered. */
const REMEMBERED_MAX = 1024;

interface Quiet {
  readonly untilMs: number;
  /** Warnings since the last line in the log. */
  count: number;
}

export class LimitedWarnings {
  /** By event and host. */
  readonly #quiet = new Map<string, Quiet>();

  /** With `host` '', all hosts share one line. */
  warn(
    runtime: Pick<Runtime, 'clock' | 'log'>,
    event: string,
    host: string,
    fields: Readonly<Record<string, unknown>>,
  ): void {
    const nowMs = runtime.clock.monotonicMs();
    const key = `${event} ${host}`;
    const quiet = this.#quiet.get(key);
    if (quiet !== undefined && nowMs < quiet.untilMs) {
      quiet.count++;
      return;
    }
    if (this.#quiet.size >= REMEMBERED_MAX) this.#quiet.clear();
    this.#quiet.set(key, { untilMs: nowMs + QUIET_MS, count: 0 });
    const more = quiet !== undefined && quiet.count > 0 ? { notLogged: quiet.count } : undefined;
    runtime.log('warn', event, { ...fields, ...more });
  }
}
