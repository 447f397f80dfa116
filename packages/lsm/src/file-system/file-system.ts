/**
 * The disk as the engine sees it: the only door to files. Calls are synchronous, except `File.sync`, which is what a
 * commit waits for, and those that say so in their names. Nothing is durable before `sync` (file contents) and `syncDirectory` (names).
 *
 * Errors are those of Node: an `Error` with a `code` (`ENOENT`, `EEXIST`, `ENOSPC`, `EIO`, …).
 */

/** `read`: must exist. `create`: must not exist; read and write. `read-write`: must exist. */
export type OpenMode = 'read' | 'create' | 'read-write';

export type Done = (error?: Error) => void;

export interface File {
  /** Reads at `position` until `target` is full or the file ends; returns the bytes read. */
  read(target: Uint8Array, position: number): number;
  /**
   * Like `read`, but returns undefined instead of waiting for the disk, which then reads the bytes in the background.
   * Where that cannot be told, it simply reads. It may also return undefined at the end of the file.
   */
  tryRead(target: Uint8Array, position: number): number | undefined;
  readAsync(target: Uint8Array, position: number, done: (error: Error | undefined, bytesRead: number) => void): void;
  /** Writes all of `bytes` at `position`, looping over short writes. `bytes` may be reused after return. */
  write(bytes: Uint8Array, position: number): void;
  /**
   * fdatasync, off the main thread. After an error nothing about the unsynced bytes may be assumed, and sync is never
   * retried.
   */
  sync(done: Done): void;
  /** fdatasync, blocking. */
  syncNow(): void;
  truncate(sizeBytes: number): void;
  size(): number;
  /** Closing twice is fine. Calls under way still complete; later ones fail with `EBADF`. */
  close(): void;
}

/** Held while an engine is open. */
export interface DirectoryLock {
  /** Throws if the lock is no longer ours (another opener took it). Called before each MANIFEST append. */
  check(): void;
  /** From now on calls `lost` when it finds out by itself that the lock is no longer ours. Missing: it never does. */
  watch?(lost: () => void): void;
  release(): Promise<void>;
}

/** Size and free space of the disk that holds a directory. */
export interface DiskSpace {
  /** The bytes free for this process, without those reserved for the administrator. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export interface FileSystem {
  open(path: string, mode: OpenMode): File;
  rename(from: string, to: string): void;
  unlink(path: string): void;
  /** Like `unlink`, off the main thread. Freeing the room of a large file takes milliseconds. */
  unlinkAsync(path: string, done: Done): void;
  link(existing: string, path: string): void;
  /** Creates the directory and its missing parents, mode 0700, durably (parents are synced); an existing one is fine. */
  mkdir(path: string): void;
  /** Names in the directory, sorted. */
  readdir(path: string): string[];
  /** Size of a file in bytes, `undefined` if there is none, or a directory. */
  size(path: string): number | undefined;
  syncDirectory(path: string): void;
  /** Like `syncDirectory`, for the names that exist now, off the main thread. It takes as long as a sync of a file. */
  syncDirectoryAsync(path: string, done: Done): void;
  /** `undefined`, or the call missing, where it cannot be told. */
  space?(directory: string): DiskSpace | undefined;
  /** A text that tells the file from its copies, and survives renames and reboots. Missing if the files are not on a disk. */
  identity?(path: string): string;
  /** For the error of a write that finds no space, if the files are not on a disk: the cause and the way out. */
  readonly whyFull?: string;
  /** Files and connections that the process may have open at once (`ulimit -n`); `undefined`, or missing, if unknown. */
  openFilesMax?(): number | undefined;
  /** Takes the directory for this opener by a file `LOCK` in it, or rejects with code `EBUSY` and the holder in the message. */
  lock(directory: string, ownerToken: string): Promise<DirectoryLock>;
}
