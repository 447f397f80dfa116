/**
 * Tells a data directory from a copy of it. The file ORIGIN holds its own identity in the file system, which a copy of the
 * file does not have. Each start replaces the file, so older contents do not fit even if they are written over it.
 *
 * A snapshot of a whole disk keeps the identities of its files, and passes for the original.
 */
import { Buffer } from 'node:buffer';
import { withFile } from '@kvd/lsm/internal';
import { replaceFile } from '../../runtime/files.ts';
import type { Runtime } from '../../runtime/runtime.ts';

const ORIGIN_FILE = 'ORIGIN';
const READ_BYTES_MAX = 256;

type OriginRuntime = Pick<Runtime, 'fileSystem' | 'log'>;

export class Origin {
  readonly path: string;
  readonly #runtime: OriginRuntime;
  readonly #directory: string;

  constructor(runtime: OriginRuntime, directory: string) {
    this.path = `${directory}/${ORIGIN_FILE}`;
    this.#runtime = runtime;
    this.#directory = directory;
  }

  /** False for a directory without the file. Throws as the file system does. */
  isCopy(): boolean {
    const { fileSystem } = this.#runtime;
    if (fileSystem.identity === undefined || fileSystem.size(this.path) === undefined) return false;
    const recorded = withFile(fileSystem.open(this.path, 'read'), (file) => {
      const bytes = Buffer.alloc(READ_BYTES_MAX);
      return bytes.toString('latin1', 0, file.read(bytes, 0));
    });
    return recorded !== fileSystem.identity(this.path);
  }

  /** Makes this directory the original. On a full disk the file stays as it is. */
  claim(): void {
    const { fileSystem, log } = this.#runtime;
    if (fileSystem.identity === undefined) return;
    try {
      replaceFile(fileSystem, { directory: this.#directory, name: ORIGIN_FILE }, fileSystem.identity.bind(fileSystem));
      // Where a rename changes the identity, every start would find a copy.
      if (this.isCopy()) fileSystem.unlink(this.path);
    } catch (error) {
      log('info', 'origin-not-stored', { path: this.path, error: (error as Error).message });
    }
  }
}
