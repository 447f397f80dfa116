/** Backups in a directory. One run at a time adds or removes them: the holder of the directory's lock. */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { open, rename } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { NodeFileSystem } from '@kvd/node/engine';
import { CliError } from '../../../errors.ts';
import {
  BACKUP_ID,
  type ByteRange,
  CHANGES_FOLDER,
  type Chunks,
  OBJECT_NAME,
  type ObjectStorage,
  type StoredObject,
  type WriteGuard,
} from './object-storage.ts';

const TEMPORARY = /^\.[0-9a-f-]{36}\.tmp$/;
const FOLDERS = ['backups', 'files'];

export class DirectoryStorage implements ObjectStorage {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  async exists(): Promise<boolean> {
    return existsSync(join(this.directory, 'backups'));
  }

  async list(folder: string): Promise<readonly StoredObject[]> {
    return this.#names(folder).flatMap((name) => {
      const found = statSync(join(this.directory, folder, name), { throwIfNoEntry: false });
      return found === undefined ? [] : { name, sizeBytes: found.size, modifiedMs: found.mtimeMs };
    });
  }

  async read(path: string, range?: ByteRange): Promise<Buffer | undefined> {
    try {
      await using file = await open(join(this.directory, path), 'r');
      if (range === undefined) return await file.readFile();
      const bytes = Buffer.allocUnsafe(range.length);
      let done = 0;
      while (done < bytes.length) {
        const { bytesRead } = await file.read(bytes, done, bytes.length - done, range.offset + done);
        if (bytesRead === 0) break;
        done += bytesRead;
      }
      return bytes.subarray(0, done);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
  }

  async write(path: string, chunks: Chunks): Promise<void> {
    const temporary = join(this.directory, dirname(path), `.${randomUUID()}.tmp`);
    // Only a location with archived changes has their folder.
    if (
      dirname(path) === CHANGES_FOLDER &&
      mkdirSync(dirname(temporary), { recursive: true, mode: 0o700 }) !== undefined
    )
      await this.#sync('.');
    try {
      await using file = await open(temporary, 'wx', 0o600);
      for await (const chunk of chunks) await file.writeFile(chunk);
      await file.sync();
      await rename(temporary, join(this.directory, path)).catch((error: NodeJS.ErrnoException) => {
        // Holds and marks are written without the lock, so a run that has just taken it may have removed the file.
        if (error.code !== 'ENOENT' || !Array.isArray(chunks)) throw error;
        return this.write(path, chunks);
      });
    } finally {
      rmSync(temporary, { force: true });
    }
    await this.#sync(dirname(path));
  }

  async create(path: string, bytes: Buffer): Promise<boolean> {
    if (existsSync(join(this.directory, path))) return false;
    await this.write(path, [bytes]);
    return true;
  }

  async remove(folder: string, names: readonly string[]): Promise<void> {
    for (const name of names) rmSync(join(this.directory, folder, name), { force: true });
    await this.#sync(folder);
  }

  /** Creates the directory if it is missing. */
  async guard(): Promise<WriteGuard> {
    const { directory } = this;
    if (!this.#isOwn())
      throw new CliError(
        'CLI_BAD_USAGE',
        `${directory} contains files other than backups; name a new or empty directory`,
      );
    const fileSystem = new NodeFileSystem();
    for (const folder of FOLDERS) fileSystem.mkdir(join(directory, folder));
    const lock = await fileSystem.lock(resolve(directory), randomUUID()).catch((cause: NodeJS.ErrnoException) => {
      if (cause.code !== 'EBUSY') throw cause;
      throw new CliError('CLI_BACKUP_FAILED', `another kvctl is writing to ${directory}: ${cause.message}`, { cause });
    });
    try {
      for (const folder of [...FOLDERS, CHANGES_FOLDER].filter((each) => this.#names(each).length > 0))
        await this.remove(
          folder,
          this.#names(folder).filter((name) => TEMPORARY.test(name)),
        );
    } catch (error) {
      await lock.release();
      throw error;
    }
    return {
      suffix: '',
      usableFiles: () => this.list('files'),
      hasOtherRuns: async () => false,
      protect: (_, publish) => publish(),
      sweep: async (names, referenced) => {
        // A hold is written without the lock.
        const needed = await referenced();
        const unneeded = names.filter((name) => !needed.has(name));
        await this.remove('files', unneeded);
        return unneeded;
      },
      [Symbol.asyncDispose]: () => lock.release(),
    };
  }

  [Symbol.dispose](): void {}

  /** Whether it has a backup, or else nothing but what an unfinished backup or a prune leaves. */
  #isOwn(): boolean {
    const lasting = (folder: string): readonly string[] => this.#names(folder).filter((name) => !TEMPORARY.test(name));
    const [present, manifests] = [this.#names('.'), lasting('backups')];
    if (manifests.some((name) => BACKUP_ID.test(name.split('.')[0] as string))) return true;
    return (
      present.every((name) => [...FOLDERS, CHANGES_FOLDER, 'lost+found'].includes(name) || name.startsWith('LOCK')) &&
      (present.includes('backups') || !present.includes('files')) &&
      manifests.length === 0 &&
      lasting('files').every((name) => OBJECT_NAME.test(name.replace(/\.corrupt$/, '')))
    );
  }

  #names(folder: string): readonly string[] {
    const path = join(this.directory, folder);
    return existsSync(path) ? readdirSync(path) : [];
  }

  async #sync(folder: string): Promise<void> {
    await using directory = await open(join(this.directory, folder), 'r');
    await directory.sync();
  }
}
