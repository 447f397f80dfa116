/**
 * Shows the files of checkpoints to a read-only engine under their original names. The directories exist only in this
 * object, so a process that is killed leaves nothing behind.
 */
import { basename, dirname } from 'node:path';
import { BackupReader, type StoredShard } from '@kvd/node/backup';
import { NodeFileSystem } from '@kvd/node/engine';

export type File = ReturnType<NodeFileSystem['open']>;

export interface MountedFile {
  readonly name: string;
  readonly sizeBytes: number;
  open(): File;
}

export interface MountedCheckpoint {
  /** Set if this is a replica of a consistent database. */
  readonly database?: number | undefined;
  /** Set if that database has several shards: those to read from this checkpoint. */
  readonly shards?: readonly StoredShard[] | undefined;
  readonly files: readonly MountedFile[];
}

export class CheckpointFiles extends NodeFileSystem {
  /** One for each checkpoint. */
  readonly directories: readonly string[];
  readonly #checkpoints: readonly MountedCheckpoint[];
  readonly #files: ReadonlyMap<string, MountedFile>;

  constructor(checkpoints: readonly MountedCheckpoint[]) {
    super();
    this.#checkpoints = checkpoints;
    this.directories = checkpoints.map((_, i) => `/checkpoint-${i}`);
    this.#files = new Map(
      checkpoints.flatMap(({ files }, i) => files.map((file) => [`${this.directories[i]}/${file.name}`, file])),
    );
  }

  /** The keys of all checkpoints together, without those that had expired at `timeMs`. */
  async reader(timeMs: number): Promise<BackupReader> {
    const ofNodes = this.directories.filter((_, i) => this.#checkpoints[i]?.database === undefined);
    const reader = await BackupReader.open(ofNodes, timeMs, this);
    try {
      for (const [i, { database, shards }] of this.#checkpoints.entries())
        if (database !== undefined) await reader.addDatabase(database, this.directories[i] as string, this, shards);
      return reader;
    } catch (error) {
      await reader[Symbol.asyncDispose]();
      throw error;
    }
  }

  override open(path: string): File {
    const file = this.#files.get(path);
    if (file === undefined) throw Object.assign(new Error(`${path} is missing`), { code: 'ENOENT' });
    return file.open();
  }

  /** Each checkpoint's engine takes this for its own. */
  override openFilesMax(): number {
    return Math.floor((super.openFilesMax() ?? Infinity) / this.directories.length);
  }

  override size(path: string): number | undefined {
    return this.#files.get(path)?.sizeBytes;
  }

  override readdir(directory: string): string[] {
    return [...this.#files.keys()].flatMap((path) => (dirname(path) === directory ? basename(path) : [])).sort();
  }

  /** A reader does without the lock on a read-only file system. */
  override lock(directory: string): Promise<never> {
    return Promise.reject(Object.assign(new Error(`${directory} is read-only`), { code: 'EROFS' }));
  }
}
