/**
 * Commands and bytes per second, for INFO. The rates are updated with each command, whose time is known anyway, so
 * there is no timer. They are means over the last full second, or over a longer time if no command came.
 */
const PERIOD_MS = 1000;

export interface Traffic {
  readonly commandsProcessed: number;
  readonly bytesReceived: number;
  readonly bytesSent: number;
}

const NOTHING: Traffic = { commandsProcessed: 0, bytesReceived: 0, bytesSent: 0 };

export class TrafficRates {
  /** Counts within the last second. */
  commands = 0;
  bytesReceived = 0;
  bytesSent = 0;
  #sinceMs = 0;
  #before: Traffic | undefined;

  /** Cheap unless a second has passed. */
  look(nowMs: number, traffic: Traffic): void {
    if (nowMs - this.#sinceMs < PERIOD_MS && this.#before !== undefined) return;
    const { commandsProcessed, bytesReceived, bytesSent } = traffic;
    const before = this.#before;
    if (before !== undefined) {
      const seconds = (nowMs - this.#sinceMs) / 1000;
      this.commands = (commandsProcessed - before.commandsProcessed) / seconds;
      this.bytesReceived = (bytesReceived - before.bytesReceived) / seconds;
      this.bytesSent = (bytesSent - before.bytesSent) / seconds;
    }
    this.#before = { commandsProcessed, bytesReceived, bytesSent };
    this.#sinceMs = nowMs;
  }

  /** The counters begin at 0 again. */
  reset(): void {
    if (this.#before !== undefined) this.#before = NOTHING;
  }
}
