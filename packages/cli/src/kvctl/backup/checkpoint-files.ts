/**
 * Shows the files of checkpoints to a read-only engine under their original names. The directories exist only in this
 * object, so a process that is killed leaves nothing behind.
 */
import { basename, dirname } from 'node:path';
import { NodeFileSystem } from '@kvd/node/engine';

export class CheckpointFiles extends NodeFileSystem {
  readonly directories: readonly string[];
  readonly #stored: ReadonlyMap<string, string>;

  /** `stored` has the real path of each file in the directories. */
  constructor(directories: readonly string[], stored: ReadonlyMap<string, string>) {
    super();
    this.directories = directories;
    this.#stored = stored;
  }

  override open(path: string): ReturnType<NodeFileSystem['open']> {
    return super.open(this.#stored.get(path) ?? path, 'read');
  }

  override size(path: string): number | undefined {
    return super.size(this.#stored.get(path) ?? path);
  }

  override readdir(directory: string): string[] {
    return [...this.#stored.keys()].flatMap((path) => (dirname(path) === directory ? basename(path) : [])).sort();
  }

  /** A reader does without the lock on a read-only file system. */
  override lock(directory: string): Promise<never> {
    return Promise.reject(Object.assign(new Error(`${directory} is read-only`), { code: 'EROFS' }));
  }
}
