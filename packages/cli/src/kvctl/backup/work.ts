/** What the commands on backups share: the progress bar, and errors of the file system in words. */
import { CliError } from '../../errors.ts';
import type { Terminal } from '../../terminal.ts';
import { NO_PROGRESS, type Progress, startProgress } from '../bench/progress.ts';
import { StorageError } from './storage/object-storage.ts';

type PipedProgress = 'text' | 'json';

const LINE_EVERY_MS = 5000;

/** A progress bar for one step after the other. Outside a terminal it shows nothing, or lines if `piped` asks for them. */
export class Steps implements Disposable {
  readonly #terminal: Terminal;
  readonly #piped: PipedProgress | undefined;
  #bar: Progress = NO_PROGRESS;

  constructor(terminal: Terminal, piped?: PipedProgress) {
    this.#terminal = terminal;
    this.#piped = piped;
  }

  /** Returns the function that is told of each amount done. `perUnit`: how much of the amount makes one `unit`. */
  begin(total: number, unit: string, perUnit = 2 ** 20): (amount: number) => void {
    this.#bar.stop();
    this.#bar = this.#start(Math.ceil(total / perUnit), unit);
    const startedMs = performance.now();
    let done = 0;
    return (amount) => {
      done += amount / perUnit;
      this.#bar.update(Math.floor(done), (1000 * done) / (performance.now() - startedMs));
    };
  }

  #start(total: number, unit: string): Progress {
    if (this.#terminal.isWatched === true) return startProgress(total, unit);
    if (this.#piped === undefined) return NO_PROGRESS;
    let done = 0;
    const line = (): string =>
      this.#piped === 'json' ? JSON.stringify({ done, total, unit }) : `${done} of ${total} ${unit}`;
    const timer = setInterval(() => this.#terminal.err(line()), LINE_EVERY_MS);
    return { update: (count) => void (done = count), stop: () => clearInterval(timer) };
  }

  [Symbol.dispose](): void {
    this.#bar.stop();
    this.#bar = NO_PROGRESS;
  }
}

/** Runs work on the backups at a location. Errors of the system, the storage and the engine become CliError. */
export async function atLocation<Result>(location: string, work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (cause) {
    const { code, message } = StorageError.within(cause) ?? (cause as NodeJS.ErrnoException);
    if (cause instanceof CliError || typeof code !== 'string' || code.startsWith('ERR_')) throw cause;
    const advice =
      code === 'ENOSPC' ? '; free some space, for example with "kvctl backup prune", and run it again' : '';
    const isCorrupt = code === 'LSM_CORRUPTION' || code === 'STORAGE_CORRUPTION';
    throw new CliError(isCorrupt ? 'CLI_BACKUP_DAMAGED' : 'CLI_BACKUP_FAILED', `${location}: ${message}${advice}`, {
      cause,
    });
  }
}

/** Like `Promise.all`, but all work has ended before a failure releases the store. */
export async function allEnded<Result>(work: readonly Promise<Result>[]): Promise<Result[]> {
  await Promise.allSettled(work);
  return Promise.all(work);
}
