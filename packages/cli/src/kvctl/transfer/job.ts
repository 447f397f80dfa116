/** Long work at a terminal: a progress bar for each phase, and Ctrl-C. */
import { CliError } from '../../errors.ts';
import type { Terminal } from '../../terminal.ts';
import { NO_PROGRESS, startProgress } from '../bench/progress.ts';

export class Job {
  readonly #terminal: Terminal;
  readonly #abort = new AbortController();
  #stopListening: (() => void) | undefined;
  /** Takes the next Ctrl-C, which then does not abort the job. */
  #onInterrupt: (() => void) | undefined;
  #consequence: string;
  #progress = NO_PROGRESS;
  #done = 0;
  #startedAtMs = 0;

  /** `consequence` ends the message after Ctrl-C. */
  constructor(terminal: Terminal, consequence: string) {
    this.#terminal = terminal;
    this.#consequence = consequence;
    this.#listen();
  }

  /** Its reason is a CliError. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Calls back at the next Ctrl-C. The one after it aborts the job, with the new consequence. */
  onNextInterrupt(callback: () => void, consequence: string): void {
    this.#onInterrupt = callback;
    this.#consequence = consequence;
  }

  begin(total: number, unit: string): void {
    this.hideProgress();
    if (this.#terminal.isWatched && total > 0) this.#progress = startProgress(total, unit);
    [this.#done, this.#startedAtMs] = [0, Date.now()];
  }

  /** Throws CliError after Ctrl-C. */
  advance(count: number): void {
    this.signal.throwIfAborted();
    this.#done += count;
    this.#progress.update(this.#done, (1000 * this.#done) / Math.max(1, Date.now() - this.#startedAtMs));
  }

  hideProgress(): void {
    this.#progress.stop();
    this.#progress = NO_PROGRESS;
  }

  end(): void {
    this.hideProgress();
    this.#stopListening?.();
  }

  #listen(): void {
    this.#stopListening = this.#terminal.onInterrupt?.(() => {
      const callback = this.#onInterrupt;
      this.#onInterrupt = undefined;
      if (callback === undefined) {
        return this.#abort.abort(new CliError('CLI_INTERRUPTED', `interrupted; ${this.#consequence}`));
      }
      this.#listen();
      callback();
    });
  }
}
