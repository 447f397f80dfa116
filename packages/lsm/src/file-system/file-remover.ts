/**
 * Removes files that nothing needs any more, one after another and off the main thread. Whether that succeeds matters to nobody
 * but the disk: what stays is found superfluous by the next open, so a failure is counted and told, and never stands in anyone's way.
 */
import type { EngineLog } from '../engine-log.ts';
import type { Done, FileSystem } from './file-system.ts';

export class FileRemover {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #log: EngineLog | undefined;
  /** Files that wait to be removed; the first is being removed now. */
  readonly #names: string[] = [];
  #waiting: Done[] = [];
  /** Files that could not be removed since open. */
  failures = 0;

  constructor(fileSystem: FileSystem, directory: string, log: EngineLog | undefined) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#log = log;
  }

  /** A missing file is fine. `close` is called first, to let go of the file. */
  remove(name: string, close: () => void = () => {}): void {
    this.#guarded(name, close);
    this.#names.push(name);
    if (this.#names.length === 1) this.#removeNext();
  }

  /** Like `remove`, but at once, because the caller needs the room. */
  removeNow(name: string, close: () => void = () => {}): void {
    this.#guarded(name, close);
    this.#guarded(name, () => this.#fileSystem.unlink(`${this.#directory}/${name}`));
  }

  /** Calls `done` when nothing is left to be removed: the directory may then belong to somebody else. */
  whenIdle(done: Done): void {
    if (this.#names.length === 0) done();
    else this.#waiting.push(done);
  }

  #removeNext(): void {
    const name = this.#names[0] as string;
    try {
      this.#fileSystem.unlinkAsync(`${this.#directory}/${name}`, (error) => this.#removed(name, error));
    } catch (error) {
      this.#removed(name, error);
    }
  }

  #removed(name: string, error: unknown): void {
    if (error !== undefined) this.#failed(name, error);
    this.#names.shift();
    if (this.#names.length > 0) {
      this.#removeNext();
      return;
    }
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const done of waiting) done();
  }

  #guarded(name: string, work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#failed(name, error);
    }
  }

  #failed(name: string, error: unknown): void {
    if ((error as { code?: string }).code === 'ENOENT') return;
    this.failures++;
    this.#log?.(`${name} could not be removed: ${(error as Error).message}`, 'warning', error);
  }
}
