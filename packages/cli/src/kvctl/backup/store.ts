/**
 * A backup directory: docs/reference/formats.md "Backups".
 *
 *   files/SHA-256       the files of checkpoints, each stored once for all backups
 *   backups/ID.json     a manifest: which files make up the checkpoints of one backup
 *
 * Invariants: a file gets its name only after its checksum was confirmed and it is on disk. A manifest is written last,
 * so a backup exists whole or not at all. Only the holder of the directory's lock writes or removes anything.
 */
import { createHash, hash as hashOf, randomUUID } from 'node:crypto';
import { createReadStream, existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { open, rename } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { BackupReader, DATA_FORMAT } from '@kvd/node/backup';
import { NodeFileSystem } from '@kvd/node/engine';
import { CliError } from '../../errors.ts';
import { CheckpointFiles } from './checkpoint-files.ts';

const MANIFEST_FORMAT = 1;
const SHA_256 = /^[0-9a-f]{64}$/;
const TEMPORARY = /^\.[0-9a-f-]{36}\.tmp$/;
const FILE_NAME = /^\w[\w.-]*$/;

export interface StoredFile {
  readonly name: string;
  readonly sizeBytes: number;
  readonly sha256: string;
}

export interface StoredCheckpoint {
  readonly member: string;
  readonly version: string;
  /** The format of the member's data directory. */
  readonly format: number;
  /** Set if this is the member's replica of a consistent database. */
  readonly database?: number | undefined;
  readonly files: readonly StoredFile[];
}

export interface Manifest {
  readonly id: string;
  /** The cluster's time when the backup began, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly clusterId: string;
  /** An estimate. */
  readonly keys: number;
  /** False if so many members are absent that acknowledged writes may be missing. */
  readonly isComplete: boolean;
  /** Keys that an import or restore had not finished writing. Absent if there are none. */
  readonly incompleteKeys?: readonly { readonly database: number; readonly key: string }[];
  readonly absent: readonly { readonly member: string; readonly why: string }[];
  readonly checkpoints: readonly StoredCheckpoint[];
}

export class BackupStore {
  readonly directory: string;
  readonly #files: string;
  readonly #manifests: string;

  constructor(directory: string) {
    this.directory = directory;
    this.#files = resolve(directory, 'files');
    this.#manifests = resolve(directory, 'backups');
  }

  /** Creates the directory if it is missing, and takes it for writing. Throws CliError. */
  async lock(): Promise<AsyncDisposable> {
    const names = existsSync(this.directory) ? readdirSync(this.directory) : [];
    const isForeign = !existsSync(this.#files) && names.some((name) => name !== 'lost+found' && name !== 'backups');
    if (isForeign)
      throw new CliError(
        'CLI_BAD_USAGE',
        `${this.directory} contains files other than backups; name a new or empty directory`,
      );
    const fileSystem = new NodeFileSystem();
    for (const path of [this.#manifests, this.#files]) fileSystem.mkdir(path);
    const lock = await fileSystem.lock(resolve(this.directory), randomUUID()).catch((cause: NodeJS.ErrnoException) => {
      throw cause.code === 'EBUSY'
        ? new CliError('CLI_BACKUP_FAILED', `another kvctl is writing to ${this.directory}: ${cause.message}`, {
            cause,
          })
        : cause;
    });
    // A run that was killed has left these.
    for (const path of [this.#manifests, this.#files])
      for (const name of readdirSync(path)) if (TEMPORARY.test(name)) rmSync(join(path, name));
    return { [Symbol.asyncDispose]: () => lock.release() };
  }

  /** Oldest first. Throws CliError if this is no backup directory. */
  ids(): readonly string[] {
    if (!existsSync(this.#manifests)) {
      throw new CliError(
        'CLI_BAD_USAGE',
        `${this.directory} is not a backup directory; name the one that "kvctl backup" was given`,
      );
    }
    return readdirSync(this.#manifests)
      .flatMap((name) => /^([^.].*)\.json$/.exec(name)?.[1] ?? [])
      .sort();
  }

  /** The latest backup unless `id` names one. Throws CliError. */
  manifest(id: string | undefined): Manifest {
    const ids = this.ids();
    const found = id === undefined ? ids.at(-1) : ids.find((each) => each === id);
    if (found !== undefined) return parseManifest(readFileSync(join(this.#manifests, `${found}.json`), 'utf8'), found);
    if (id !== undefined)
      throw new CliError(
        'CLI_BAD_USAGE',
        `there is no backup '${id}'; "kvctl backup list ${this.directory}" lists them`,
      );
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `no backup in ${this.directory} was finished; "kvctl backup ${this.directory}" continues one`,
    );
  }

  /** Like `manifest`, but undefined for a backup that is missing, corrupt or too new. */
  readableManifest(id: string | undefined): Manifest | undefined {
    try {
      return this.manifest(id);
    } catch (error) {
      if (error instanceof CliError) return undefined;
      throw error;
    }
  }

  /** A name that sorts after all others, even if the clock has gone back. */
  newId(timeMs: number): string {
    const id = new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '');
    const last = this.ids().at(-1) ?? '';
    return id > last ? id : `${last}a`;
  }

  async addManifest(manifest: Manifest): Promise<void> {
    await syncDirectory(this.#files);
    const text = JSON.stringify({ format: MANIFEST_FORMAT, sha256: sumOf(manifest), backup: manifest }, undefined, 1);
    await writeAtomically(join(this.#manifests, `${manifest.id}.json`), [Buffer.from(text)]);
    await syncDirectory(this.#manifests);
  }

  /** Undefined if the file exists with the right size. */
  sizeProblemOf({ sha256, sizeBytes }: StoredFile): string | undefined {
    const path = join(this.#files, sha256);
    if (!existsSync(path)) return 'is missing';
    const { size } = statSync(path);
    return size === sizeBytes ? undefined : `has ${size} bytes instead of ${sizeBytes}`;
  }

  /** Reads the whole file. Undefined if it is intact. */
  async problemOf(file: StoredFile): Promise<string | undefined> {
    const problem = this.sizeProblemOf(file);
    if (problem !== undefined) return problem;
    const { sha256 } = file;
    const path = join(this.#files, sha256);
    const hash = createHash('sha256');
    for await (const chunk of createReadStream(path, { highWaterMark: 2 ** 20 })) hash.update(chunk);
    return hash.digest('hex') === sha256 ? undefined : 'has a wrong checksum';
  }

  /** Rejects with CliError if the chunks are not those of the file. */
  addFile({ name, sha256 }: StoredFile, chunks: AsyncIterable<Buffer>): Promise<void> {
    async function* checked(): AsyncGenerator<Buffer> {
      const hash = createHash('sha256');
      for await (const chunk of chunks) {
        hash.update(chunk);
        yield chunk;
      }
      if (hash.digest('hex') !== sha256)
        throw new CliError('CLI_BACKUP_FAILED', `${name} arrived with a wrong checksum`);
    }
    return writeAtomically(join(this.#files, sha256), checked());
  }

  /** Removes these backups, and every file that no other backup needs. Returns the bytes freed. */
  async remove(ids: readonly string[]): Promise<number> {
    const kept = this.ids().filter((id) => !ids.includes(id));
    const needed = new Set(kept.flatMap((id) => filesOf(this.manifest(id)).map(({ sha256 }) => sha256)));
    for (const id of ids) rmSync(join(this.#manifests, `${id}.json`));
    await syncDirectory(this.#manifests);
    const unneeded = readdirSync(this.#files)
      .filter((name) => SHA_256.test(name) && !needed.has(name))
      .map((name) => join(this.#files, name));
    const bytes = unneeded.reduce((sum, path) => sum + statSync(path).size, 0);
    for (const path of unneeded) rmSync(path);
    return bytes;
  }

  /** One directory for each checkpoint, which the engine can open. */
  mount(checkpoints: readonly StoredCheckpoint[]): CheckpointFiles {
    const directories = checkpoints.map((_, i) => join(this.#files, `checkpoint-${i}`));
    const stored = checkpoints.flatMap(({ files }, i) =>
      files.map(({ name, sha256 }) => [join(directories[i] as string, name), join(this.#files, sha256)] as const),
    );
    return new CheckpointFiles(directories, new Map(stored));
  }

  async read({ checkpoints, timeMs }: Pick<Manifest, 'checkpoints' | 'timeMs'>): Promise<BackupReader> {
    const files = this.mount(checkpoints);
    const ofNodes = files.directories.filter((_, i) => checkpoints[i]?.database === undefined);
    const reader = await BackupReader.open(ofNodes, timeMs, files);
    for (const [i, { database }] of checkpoints.entries())
      if (database !== undefined) await reader.addDatabase(database, files.directories[i] as string, files);
    return reader;
  }
}

/** Whether the backup has every acknowledged write, and no half-loaded key. */
export function holdsAll({ isComplete, incompleteKeys }: Manifest): boolean {
  return isComplete && incompleteKeys === undefined;
}

/** Each file once. */
export function filesOf({ checkpoints }: Pick<Manifest, 'checkpoints'>): readonly StoredFile[] {
  return [...new Map(checkpoints.flatMap(({ files }) => files.map((file) => [file.sha256, file] as const))).values()];
}

export function bytesOf(files: readonly { readonly sizeBytes: number }[]): number {
  return files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** Names come from a node or a manifest, and become paths. */
export function isValidFile({ name, sha256 }: StoredFile): boolean {
  return FILE_NAME.test(name) && SHA_256.test(sha256);
}

function sumOf(manifest: unknown): string {
  return hashOf('sha256', JSON.stringify(manifest) ?? '');
}

function parseManifest(text: string, id: string): Manifest {
  const damaged = (): never => {
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `the manifest of backup ${id} is corrupt; choose another backup with --id`,
    );
  };
  let parsed: { readonly format?: number; readonly sha256?: string; readonly backup?: Manifest };
  try {
    parsed = Object(JSON.parse(text));
  } catch {
    return damaged();
  }
  const { format = 0, sha256, backup } = parsed;
  const isIntact = backup !== undefined && sha256 === sumOf(backup);
  if (format > MANIFEST_FORMAT || (isIntact && backup.checkpoints.some((each) => each.format > DATA_FORMAT))) {
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `backup ${id} is from a newer release of kvd; use the kvctl of that release`,
    );
  }
  return isIntact && filesOf(backup).every(isValidFile) ? { ...backup, id } : damaged();
}

async function writeAtomically(path: string, chunks: Iterable<Buffer> | AsyncIterable<Buffer>): Promise<void> {
  const temporary = join(dirname(path), `.${randomUUID()}.tmp`);
  try {
    await using file = await open(temporary, 'wx', 0o600);
    for await (const chunk of chunks) await file.writeFile(chunk);
    await file.sync();
    await rename(temporary, path);
  } finally {
    rmSync(temporary, { force: true });
  }
}

async function syncDirectory(path: string): Promise<void> {
  await using directory = await open(path, 'r');
  await directory.sync();
}
