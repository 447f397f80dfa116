/** What backups need of the place where they are kept. A path is `folder/name`, below the location. */

/** On disk. The names of kvd's own objects have these forms, and nothing with another name is removed. */
export const BACKUP_ID = /^\d{8}T\d{6}Za*$/;
export const OBJECT_NAME = /^[0-9a-f]{64}(?:\.[0-9a-f]{16})?$/;
export const CHANGES_FOLDER = 'changes';
export const CHUNK_NAME = /^(\d+)\.([0-9a-f]{8})\.([\d-]+)\.([\d-]+)\.(\d+)\.(\d+)(?:\.(\d+))?$/;

export interface StoredObject {
  readonly name: string;
  readonly sizeBytes: number;
  /** By the clock of the storage. */
  readonly modifiedMs: number;
  /** Set if its storage class cannot be read without a request to restore it. */
  readonly isArchived?: boolean;
}

export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

export type Chunks = Iterable<Buffer> | AsyncIterable<Buffer>;

/** Calls reject with StorageError, or with the error of the file system. */
export interface ObjectStorage extends Disposable {
  /** Set if the objects are files on this machine, which are cheap to read. */
  readonly directory?: string;
  /** Whether a backup was ever begun here. */
  exists(): Promise<boolean>;
  list(folder: string): Promise<readonly StoredObject[]>;
  /** Undefined if there is no such object. Fewer bytes if it ends within the range. */
  read(path: string, range?: ByteRange): Promise<Buffer | undefined>;
  /** The object appears whole and durable, or not at all. It does not appear if `chunks` throws. */
  write(path: string, chunks: Chunks, sizeBytes: number): Promise<void>;
  /** Like `write`, but returns false instead of replacing another object. */
  create(path: string, bytes: Buffer): Promise<boolean>;
  /** Ignores names that do not exist. */
  remove(folder: string, names: readonly string[]): Promise<void>;
  /** Must be held to add or remove files and manifests. Cleans up after runs that were killed. Throws CliError. */
  guard(): Promise<WriteGuard>;
}

/** Keeps runs that change the same location from damaging each other's backups. Names are those in `files/`. */
export interface WriteGuard extends AsyncDisposable {
  /** Ends the name of each file that this run writes. */
  readonly suffix: string;
  /** The files that a new backup may refer to. */
  usableFiles(): Promise<readonly StoredObject[]>;
  /** Whether another run may have stored files for which it has no manifest yet. */
  hasOtherRuns(): Promise<boolean>;
  /** Runs `publish` while none of the files can be removed. Throws CliError if it is too late for that. */
  protect<Result>(names: readonly string[], publish: () => Promise<Result>): Promise<Result>;
  /** Removes files that no manifest referred to, unless a backup needs them by now. Returns those it removed. */
  sweep(names: readonly string[], referenced: () => Promise<ReadonlySet<string>>): Promise<readonly string[]>;
}

export type StorageErrorCode = 'STORAGE_FAILED' | 'STORAGE_CORRUPTION';

/** Not a CliError, which a backup would take for the failure of the member that it is copying. */
export class StorageError extends Error {
  readonly code: StorageErrorCode;

  constructor(code: StorageErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }

  /** Finds it among the causes of an error of the engine. */
  static within(error: unknown): StorageError | undefined {
    if (error instanceof StorageError) return error;
    return error instanceof Error ? StorageError.within(error.cause) : undefined;
  }
}

/** The same bytes in pieces of `sizeBytes`. The last one may be shorter, but is not empty. */
export async function* inPieces(chunks: Chunks, sizeBytes: number): AsyncGenerator<Buffer> {
  let held: Buffer[] = [];
  let heldBytes = 0;
  for await (const chunk of chunks) {
    held.push(chunk);
    heldBytes += chunk.length;
    if (heldBytes < sizeBytes) continue;
    let rest = held.length === 1 ? chunk : Buffer.concat(held);
    for (; rest.length >= sizeBytes; rest = rest.subarray(sizeBytes)) yield rest.subarray(0, sizeBytes);
    [held, heldBytes] = [rest.length === 0 ? [] : [rest], rest.length];
  }
  if (heldBytes > 0) yield Buffer.concat(held);
}
