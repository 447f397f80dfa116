/**
 * Adds backups to a store, and removes them.
 *
 * Invariants: a file gets its name only after its checksum was confirmed and it is durable. A manifest is written after
 * its files and removed before them, so a backup exists whole or not at all.
 */
import { createHash } from 'node:crypto';
import { CliError } from '../../errors.ts';
import { bytesOf, encodeManifest, filesOf, type Manifest, objectOf, type StoredFile } from './manifest.ts';
import { type Chunks, OBJECT_NAME, type StoredObject, type WriteGuard } from './storage/object-storage.ts';
import { type BackupStore, CORRUPT } from './store.ts';

/** The latest backup alone may be a compact one, or lack a member. */
const RECENT_BACKUPS = 4;

export class StoreWriter implements AsyncDisposable {
  readonly store: BackupStore;
  readonly #guard: WriteGuard;
  readonly #signal: AbortSignal | undefined;
  /** The files that were there at the start, by their names without the suffix. */
  #present: ReadonlyMap<string, readonly StoredObject[]> = new Map();
  #knownGood: ReadonlySet<string> = new Set();
  /** By checksum: two members may have the same file. The second is read only if the first fails. */
  readonly #copies = new Map<string, Promise<string>>();
  #marks: ReadonlySet<string> = new Set();
  #copiedBytes = 0;

  private constructor(store: BackupStore, guard: WriteGuard, signal: AbortSignal | undefined) {
    this.store = store;
    this.#guard = guard;
    this.#signal = signal;
  }

  /** Throws CliError, before anything is written if the key is wrong. `signal` stops the adding of files. */
  static async open(store: BackupStore, signal?: AbortSignal): Promise<StoreWriter> {
    await store.checkKey();
    const writer = new StoreWriter(store, await store.storage.guard(), signal);
    try {
      await writer.#load();
      return writer;
    } catch (error) {
      await writer[Symbol.asyncDispose]();
      throw error;
    }
  }

  get copiedBytes(): number {
    return this.#copiedBytes;
  }

  /** Whether a recent backup has the file, so that the engine has checked it, and nothing suggests a change since. */
  isKnownGood(file: StoredFile): boolean {
    return this.#knownGood.has(objectOf(file));
  }

  /**
   * Returns the file's entry for a manifest. Reads `chunks` only if the store lacks the file, and rejects with CliError
   * if they are not its bytes.
   */
  async add(file: StoredFile, chunks: Chunks): Promise<StoredFile> {
    this.#signal?.throwIfAborted();
    const store = (): Promise<string> => this.#store(file, chunks);
    const stored = this.#copies.get(file.sha256)?.catch(store) ?? store();
    this.#copies.set(file.sha256, stored);
    const object = await stored;
    return object === file.sha256 ? file : { ...file, object };
  }

  /** Stores the manifest under an id that sorts after all others, even if the clock has gone back. */
  async commit(backup: Omit<Manifest, 'id'>): Promise<Manifest> {
    const { store } = this;
    await store.checkKey();
    const byTime = new Date(backup.timeMs).toISOString().replace(/[-:]|\.\d+/g, '');
    const last = (await store.ids()).at(-1) ?? '';
    return this.#guard.protect(filesOf(backup).map(objectOf), async () => {
      for (let id = byTime > last ? byTime : `${last}a`; ; id += 'a') {
        const manifest = { id, ...backup };
        if (await store.storage.create(`backups/${id}.json`, encodeManifest(manifest, store.encryption)))
          return manifest;
      }
    });
  }

  /** Removes these backups unless they are held, and every file that no other backup needs. Returns the bytes freed. */
  async remove(ids: readonly string[]): Promise<number> {
    const { store } = this;
    const listed = await store.storage.list('files');
    const files = listed.filter(({ name }) => OBJECT_NAME.test(name));
    const released = await objectsOf(ids, (id) => store.readableManifest(id));
    // Files that no manifest names may be those of a backup that is running. In a bucket, kvd gives each a suffix.
    const hasOtherRuns = await this.#guard.hasOtherRuns();
    const isLeftOver = (name: string): boolean => !hasOtherRuns && (this.#guard.suffix === '' || name.includes('.'));
    const known = await store.ids();
    const needed = await this.#neededBy(known.filter((id) => !ids.includes(id)));
    await store.storage.remove(
      'backups',
      ids.map((id) => `${id}.json`),
    );
    const unneeded = files
      .map(({ name }) => name)
      .filter((name) => !needed.has(name) && (released.has(name) || isLeftOver(name)));
    const removed = new Set(await this.#guard.sweep(unneeded, async () => this.#neededBy(await store.ids())));
    const left = new Set(files.flatMap(({ name }) => (removed.has(name) ? [] : name + CORRUPT)));
    await store.storage.remove(
      'files',
      listed.map(({ name }) => name).filter((name) => isMark(name) && !left.has(name)),
    );
    return bytesOf(files.filter(({ name }) => removed.has(name)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#guard[Symbol.asyncDispose]();
  }

  /** Returns the name in `files/`. */
  async #store(file: StoredFile, chunks: Chunks): Promise<string> {
    const [{ store }, { sha256 }] = [this, file];
    const stem = store.encryption?.nameOf(sha256) ?? sha256;
    const sizeBytes = store.storedSizeOf(file);
    const copies = this.#present.get(stem) ?? [];
    const found = copies.find(({ name }) => this.#knownGood.has(name)) ?? copies[0];
    // A file that has gone bad is replaced under its name, which also repairs the earlier backups.
    const stored = { ...file, object: found?.name ?? stem + this.#guard.suffix };
    const isTrusted = store.isRemote && this.isKnownGood(stored);
    if (found?.sizeBytes !== sizeBytes || !(isTrusted || (await store.isIntact(stored)))) {
      const plain = checked(file, chunks);
      await store.storage.write(
        `files/${stored.object}`,
        store.encryption?.sealFile(sha256, plain) ?? plain,
        sizeBytes,
      );
      this.#copiedBytes += file.sizeBytes;
    }
    if (this.#marks.has(stored.object + CORRUPT)) await store.mark(stored, 'intact');
    return stored.object;
  }

  async #load(): Promise<void> {
    const { store } = this;
    const recent = (await store.ids()).slice(-RECENT_BACKUPS);
    const checkedMs = new Map<string, number>();
    const manifests = await store.storage.list('backups');
    for (const id of recent) {
      const storedMs = manifests.find(({ name }) => name === `${id}.json`)?.modifiedMs ?? 0;
      for (const object of await objectsOf([id], () => store.readableManifest(id))) checkedMs.set(object, storedMs);
    }
    const listed = await this.#guard.usableFiles();
    this.#marks = new Set(listed.map(({ name }) => name).filter(isMark));
    const usable = listed.filter(({ name, isArchived }) => OBJECT_NAME.test(name) && !isArchived);
    const isUnchanged = ({ name, modifiedMs }: StoredObject): boolean =>
      modifiedMs <= (checkedMs.get(name) ?? -1) && !this.#marks.has(name + CORRUPT);
    this.#knownGood = new Set(usable.filter(isUnchanged).map(({ name }) => name));
    this.#present = Map.groupBy(usable, ({ name }) => name.split('.')[0] as string);
  }

  /** Throws if a manifest is unreadable, since any file may belong to it. */
  #neededBy(ids: readonly string[]): Promise<ReadonlySet<string>> {
    return objectsOf(ids, (id) => this.store.listedManifest(id));
  }
}

function isMark(name: string): boolean {
  return name.endsWith(CORRUPT) && OBJECT_NAME.test(name.slice(0, -CORRUPT.length));
}

async function objectsOf(
  ids: readonly string[],
  read: (id: string) => Promise<Manifest | undefined>,
): Promise<ReadonlySet<string>> {
  const objects = new Set<string>();
  for (const id of ids)
    for (const file of filesOf((await read(id)) ?? { checkpoints: [] })) objects.add(objectOf(file));
  return objects;
}

async function* checked({ name, sha256 }: StoredFile, chunks: Chunks): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const chunk of chunks) {
    hash.update(chunk);
    yield chunk;
  }
  if (hash.digest('hex') !== sha256) throw new CliError('CLI_BACKUP_FAILED', `${name} arrived with a wrong checksum`);
}
