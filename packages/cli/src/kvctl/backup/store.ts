/**
 * Reads the backups at one location, a directory or a prefix in a bucket. StoreWriter changes them. On disk:
 * docs/internals/formats.md "Backups".
 *
 *   files/NAME          the files of checkpoints, shared by all backups
 *   files/NAME.corrupt  says that a check has found that file corrupt
 *   backups/ID.json     the manifests, beside which are the holds of holds.ts
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { BackupReader } from '@kvd/node/backup';
import { NodeFileSystem } from '@kvd/node/engine';
import { CliError } from '../../errors.ts';
import { Encryption, sealedRange, sealedSize } from './encryption.ts';
import { type Hold, holdsAmong } from './holds.ts';
import { decodeManifest, type Manifest, objectOf, type StoredCheckpoint, type StoredFile } from './manifest.ts';
import { CheckpointFiles, type MountedFile } from './mount/checkpoint-files.ts';
import { RangeCache } from './mount/range-cache.ts';
import { type RangeSource, RangeThread } from './mount/range-thread.ts';
import { DirectoryStorage } from './storage/directory-storage.ts';
import { BACKUP_ID, type ByteRange, type ObjectStorage, StorageError } from './storage/object-storage.ts';
import { parseS3Location } from './storage/s3-location.ts';

export const CORRUPT = '.corrupt';
const MANIFESTS_AT_ONCE = 16;
const READ_BYTES = 4 * 2 ** 20;

/** Plain data, so that another thread can open the same store. */
export interface StoreOptions {
  readonly location: string;
  /** With a key, nothing is read or written unencrypted. */
  readonly key?: Uint8Array | undefined;
}

/** What a list of the files shows. It is valid for the backups that existed before. */
export interface FileList {
  /** Undefined if the file exists with the right size. */
  sizeProblemOf(file: StoredFile): string | undefined;
  isMarkedCorrupt(file: StoredFile): boolean;
}

export class BackupStore implements AsyncDisposable {
  readonly options: StoreOptions;
  readonly storage: ObjectStorage;
  readonly encryption: Encryption | undefined;
  #thread: Promise<RangeThread<StoredFile>> | undefined;
  #cache: RangeCache<StoredFile> | undefined;

  private constructor(options: StoreOptions, storage: ObjectStorage) {
    this.options = options;
    this.storage = storage;
    this.encryption = options.key && new Encryption(options.key);
  }

  static async open(options: StoreOptions): Promise<BackupStore> {
    const inBucket = parseS3Location(options.location);
    if (inBucket === undefined) return new BackupStore(options, new DirectoryStorage(options.location));
    const { S3Storage } = await import('./storage/s3-storage.ts');
    return new BackupStore(options, await S3Storage.open(inBucket));
  }

  /** Whether reading a file means downloading it. */
  get isRemote(): boolean {
    return this.storage.directory === undefined;
  }

  /** Oldest first. Throws CliError if no backup was ever begun here. */
  async ids(): Promise<readonly string[]> {
    const ids = await this.#ids();
    if (ids.length > 0 || (await this.storage.exists())) return ids;
    throw new CliError(
      'CLI_BAD_USAGE',
      `${this.options.location} is not a backup directory; name the one that "kvctl backup" was given`,
    );
  }

  /** The latest backup unless `id` names one. Throws CliError. */
  async manifest(id: string | undefined): Promise<Manifest> {
    const { location } = this.options;
    const found = (await this.ids()).findLast((each) => each === (id ?? each));
    const manifest = found === undefined ? undefined : await this.listedManifest(found);
    if (manifest !== undefined) return manifest;
    if (id !== undefined)
      throw new CliError('CLI_BAD_USAGE', `there is no backup '${id}'; "kvctl backup list ${location}" lists them`);
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `no backup in ${location} was finished; "kvctl backup ${location}" continues one`,
    );
  }

  /** For one of `ids`. Undefined if it was pruned since. Throws CliError as `decodeManifest` does. */
  async listedManifest(id: string): Promise<Manifest | undefined> {
    const bytes = await this.#manifestBytes(id);
    return bytes && decodeManifest(bytes, id, this.encryption);
  }

  /** Like `listedManifest`, but undefined for one that is corrupt, too new or has another key. See `checkKey`. */
  readableManifest(id: string): Promise<Manifest | undefined> {
    return this.listedManifest(id).catch((error: unknown) => {
      if (error instanceof CliError) return undefined;
      throw error;
    });
  }

  /** Those that are readable, oldest first. */
  async manifests(): Promise<readonly Manifest[]> {
    // An old manifest may be archived, or belong to another user.
    const read = (id: string): Promise<Manifest | undefined> => this.listedManifest(id).catch(() => undefined);
    const all = await Readable.from(await this.ids())
      .map(read, { concurrency: MANIFESTS_AT_ONCE })
      .toArray();
    return all.filter((each) => each !== undefined);
  }

  async holds(): Promise<readonly Hold[]> {
    return holdsAmong(await this.storage.list('backups'));
  }

  /** Throws CliError if a prune has come first, or the error of the storage. */
  async hold(id: string, reason: string): Promise<void> {
    const wasHeld = (await this.holds()).some((hold) => hold.id === id);
    const bytes = await this.#manifestBytes(id);
    if (bytes !== undefined) {
      await this.storage.write(`backups/${id}.${reason}`, [bytes], bytes.length);
      if (wasHeld || (await this.storage.read(`backups/${id}.json`)) !== undefined) return;
      await this.storage.remove('backups', [`${id}.${reason}`]);
    }
    throw new CliError('CLI_BACKUP_FAILED', `a prune has just removed backup ${id}; choose another one with --id`);
  }

  async release(holds: readonly Hold['name'][]): Promise<void> {
    await this.storage.remove('backups', holds);
  }

  /** A location has one key, or none: that of its oldest intact manifest. Throws CliError if this store has another. */
  async checkKey(): Promise<void> {
    for (const id of await this.#ids()) {
      try {
        if ((await this.listedManifest(id)) !== undefined) return;
      } catch (error) {
        if (!(error instanceof CliError) || error.code === 'CLI_BAD_CONFIG') throw error;
      }
    }
  }

  storedSizeOf({ sizeBytes }: StoredFile): number {
    return this.encryption === undefined ? sizeBytes : sealedSize(sizeBytes);
  }

  async listFiles(): Promise<FileList> {
    const sizes = new Map((await this.storage.list('files')).map(({ name, sizeBytes }) => [name, sizeBytes]));
    return {
      sizeProblemOf: (file) => {
        const [found, expected] = [sizes.get(objectOf(file)), this.storedSizeOf(file)];
        if (found === undefined) return 'is missing';
        return found === expected ? undefined : `has ${found} bytes instead of ${expected}`;
      },
      isMarkedCorrupt: (file) => sizes.has(objectOf(file) + CORRUPT),
    };
  }

  /** Tells later backups and prunes what a check has found. Returns false if the location cannot be written. */
  mark(file: StoredFile, found: 'corrupt' | 'intact'): Promise<boolean> {
    return this.markAt('files', objectOf(file), found);
  }

  async markAt(folder: string, object: string, found: 'corrupt' | 'intact'): Promise<boolean> {
    const [name, bytes] = [object + CORRUPT, Buffer.from('\n')];
    try {
      if (found === 'intact') await this.storage.remove(folder, [name]);
      else await this.storage.write(`${folder}/${name}`, [bytes], bytes.length);
      return true;
    } catch {
      return false;
    }
  }

  /** Reads the whole file. */
  async isIntact(file: StoredFile): Promise<boolean> {
    const hash = createHash('sha256');
    for (let offset = 0; offset < file.sizeBytes; offset += READ_BYTES) {
      const bytes = await this.readRange(file, { offset, length: Math.min(READ_BYTES, file.sizeBytes - offset) });
      if (bytes === undefined) return false;
      hash.update(bytes);
    }
    return hash.digest('hex') === file.sha256;
  }

  /** Undefined if the bytes are missing or not authentic. */
  async readRange(file: StoredFile, range: ByteRange): Promise<Buffer | undefined> {
    const { encryption } = this;
    const stored = await this.storage.read(`files/${objectOf(file)}`, encryption ? sealedRange(range) : range);
    const bytes = stored && encryption ? encryption.openRange(file.sha256, range, stored) : stored;
    return bytes?.length === range.length ? bytes : undefined;
  }

  /** One directory for each checkpoint, which the engine can open while the store is open. */
  async mount(checkpoints: readonly StoredCheckpoint[]): Promise<CheckpointFiles> {
    const mountFile = await this.#mounter();
    return new CheckpointFiles(
      checkpoints.map(({ database, shards, files }) => ({ database, shards, files: files.map(mountFile) })),
    );
  }

  async read({ checkpoints, timeMs }: Pick<Manifest, 'checkpoints' | 'timeMs'>): Promise<BackupReader> {
    return (await this.mount(checkpoints)).reader(timeMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.storage[Symbol.dispose]();
    await (await this.#thread?.catch(() => undefined))?.[Symbol.asyncDispose]();
  }

  async #ids(): Promise<readonly string[]> {
    const objects = await this.storage.list('backups');
    const ids = objects.flatMap(({ name }) => /^(\w+)\.json$/.exec(name)?.[1] ?? []).filter((id) => BACKUP_ID.test(id));
    return [...new Set([...ids, ...holdsAmong(objects).map(({ id }) => id)])].sort();
  }

  async #manifestBytes(id: string): Promise<Buffer | undefined> {
    let bytes = await this.storage.read(`backups/${id}.json`);
    for (const hold of bytes === undefined ? await this.holds() : [])
      if (hold.id === id) bytes ??= await this.storage.read(`backups/${hold.name}`);
    return bytes;
  }

  async #mounter(): Promise<(file: StoredFile) => MountedFile> {
    const { directory } = this.storage;
    if (directory !== undefined && this.encryption === undefined) {
      const disk = new NodeFileSystem();
      return (file) => ({ ...file, open: () => disk.open(join(directory, 'files', objectOf(file)), 'read') });
    }
    const thread = await (this.#thread ??= RangeThread.start(import.meta.url, this.options));
    const cache = (this.#cache ??= new RangeCache(thread));
    return (file) => {
      const cached = cache.file(file, file.sizeBytes);
      return { ...file, open: () => cached };
    };
  }
}

/**
 * Runs in the worker of the RangeThread.
 * @public range-worker.ts loads it by its name.
 */
export async function openRangeSource(options: StoreOptions): Promise<RangeSource<StoredFile>> {
  const store = await BackupStore.open(options);
  return async (file, offset, length) => {
    const bytes = await store.readRange(file, { offset, length });
    if (bytes !== undefined) return bytes;
    await store.mark(file, 'corrupt');
    throw new StorageError(
      'STORAGE_CORRUPTION',
      `files/${objectOf(file)} (${file.name}) is missing or corrupt; run "kvctl backup verify", and take a new backup`,
    );
  };
}
