/**
 * Checks a table or blob file again some seconds after the file system has failed to read it (LSM_IO). The failure may
 * be temporary, such as a loose cable or a server that restarts. Data that is still unreadable at the check counts as
 * lost, and the file counts as corrupt.
 */
import { LsmError } from '../errors.ts';
import { numberOfFile } from '../file-system/file-names.ts';
import { isLostForGood } from '../file-system/io-error.ts';
import type { TimerHandle } from '../runtime/timers.ts';
import { checkVersion, lossesOf, type TableCorruptionDependencies } from './table-corruption.ts';

const LOOK_AGAIN_MS = 10_000;

export interface DoubtedTablesDependencies extends TableCorruptionDependencies {
  /** Called for each corrupt part of a file. */
  readonly found: (error: LsmError) => void;
}

export class DoubtedTables {
  readonly #deps: DoubtedTablesDependencies;
  /** The pending checks, by table number. */
  readonly #looks = new Map<number, TimerHandle>();
  #isStopped = false;

  constructor(dependencies: DoubtedTablesDependencies) {
    this.#deps = dependencies;
  }

  /** Schedules a check of the table or blob file that the error names. Ignores all errors except LSM_IO. */
  add(error: unknown): void {
    if (this.#isStopped || !(error instanceof LsmError) || error.code !== 'LSM_IO') return;
    const number = numberOfFile('table', error.file) ?? numberOfFile('blob', error.file);
    if (number === undefined || this.#looks.has(number)) return;
    const look = () => void this.#lookAgain(number, error.file as string).finally(() => this.#looks.delete(number));
    this.#looks.set(number, this.#deps.timers.setTimer(LOOK_AGAIN_MS, look));
  }

  stop(): void {
    this.#isStopped = true;
    for (const look of this.#looks.values()) this.#deps.timers.clearTimer(look);
  }

  async #lookAgain(number: number, file: string): Promise<void> {
    const meta = this.#deps.versions.current.files().find((each) => each.number === number);
    if (meta === undefined) return;
    for (const { error } of await checkVersion(this.#deps, () => lossesOf(this.#deps, meta)).catch(() => [])) {
      if (this.#isStopped || !isLostForGood(error)) continue;
      const message = `after ${LOOK_AGAIN_MS / 1000} seconds still: ${error.message}`;
      const isBroken = error.code === 'LSM_IO';
      this.#deps.found(
        isBroken ? new LsmError('LSM_CORRUPTION', message, { cause: error, file, kind: 'unreadable' }) : error,
      );
    }
  }
}
