/**
 * Reads the backups at one location, a directory or a prefix in a bucket. StoreWriter changes them. On disk:
 * docs/reference/formats.md "Backups".
 *
 *   files/NAME          the files of checkpoints, shared by all backups
 *   backups/ID.json     the manifests
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { BackupReader } from '@kvd/node/backup';
import { NodeFileSystem } from '@kvd/node/engine';
import { CliError } from '../../errors.ts';
import { Encryption, sealedRange, sealedSize } from './encryption.ts';
import { decodeManifest, type Manifest, objectOf, type StoredCheckpoint, type StoredFile } from './manifest.ts';
import { CheckpointFiles, type MountedFile } from './mount/checkpoint-files.ts';
import { RangeCache } from './mount/range-cache.ts';
import { type RangeSource, RangeThread } from './mount/range-thread.ts';
import { DirectoryStorage } from './storage/directory-storage.ts';
import { type ByteRange, type ObjectStorage, StorageError } from './storage/object-storage.ts';
import { parseS3Location } from './storage/s3-location.ts';

const READ_BYTES = 4 * 2 ** 20;

/** Plain data, so that another thread can open the same store. */
export interface StoreOptions {
  readonly location: string;
  /** With a key, nothing is read or written unencrypted. */
  readonly key?: Uint8Array | undefined;
}

/** Undefined if the file exists with the right size. */
export type SizeCheck = (file: StoredFile) => string | undefined;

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
    const bytes = await this.storage.read(`backups/${id}.json`);
    return bytes && decodeManifest(bytes, id, this.encryption);
  }

  /** Like `listedManifest`, but undefined for one that is corrupt, too new or has another key. See `checkKey`. */
  readableManifest(id: string): Promise<Manifest | undefined> {
    return this.listedManifest(id).catch((error: unknown) => {
      if (error instanceof CliError) return undefined;
      throw error;
    });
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

  /** Lists the files once. The check is valid for the backups that existed before. */
  async sizeCheck(): Promise<SizeCheck> {
    const sizes = new Map((await this.storage.list('files')).map(({ name, sizeBytes }) => [name, sizeBytes]));
    return (file) => {
      const [found, expected] = [sizes.get(objectOf(file)), this.storedSizeOf(file)];
      if (found === undefined) return 'is missing';
      return found === expected ? undefined : `has ${found} bytes instead of ${expected}`;
    };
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
    return (await this.storage.list('backups')).flatMap(({ name }) => /^([^.].*)\.json$/.exec(name)?.[1] ?? []).sort();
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

/** Runs in the worker of the RangeThread. */
export async function openRangeSource(options: StoreOptions): Promise<RangeSource<StoredFile>> {
  const store = await BackupStore.open(options);
  return async (file, offset, length) => {
    const bytes = await store.readRange(file, { offset, length });
    if (bytes !== undefined) return bytes;
    throw new StorageError(
      'STORAGE_CORRUPTION',
      `files/${objectOf(file)} (${file.name}) is missing or corrupt; once it is removed, the next backup stores it again`,
    );
  };
}
