/**
 * The real disk. Files are made with mode 0600 and directories with 0700: what is stored is nobody else's business.
 * Asynchronous reads are held below the size of libuv's thread pool, so that a sync never queues behind reads alone.
 */
import * as fs from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { DirectoryLock, DiskSpace, Done, File, FileSystem, OpenMode } from './file-system.ts';
import { errorCode } from './file-error.ts';
import { isOutOfFiles } from './io-error.ts';
import { NodeDirectoryLock } from './node-directory-lock.ts';
import { CallLimit, NodeFile } from './node-file.ts';

export interface NodeFileSystemOptions {
  /**
   * Asynchronous reads in the thread pool at once. More: quicker cold reads; at the pool's size (4 unless
   * UV_THREADPOOL_SIZE says otherwise) reads delay commits.
   * @default UV_THREADPOOL_SIZE less 4, and at least 2
   */
  readonly asyncReadsMax?: number;
  /**
   * Whether a directory is locked by an abstract unix socket (Linux) or by the lock file and the life of its process.
   * @default true on Linux
   */
  readonly abstractSockets?: boolean;
}

/** Threads of the pool that are left to syncs, removals and name lookups. */
const THREADS_RESERVED = 4;
const FLAGS: Readonly<Record<OpenMode, string>> = { read: 'r', create: 'wx+', 'read-write': 'r+' };

export class NodeFileSystem implements FileSystem {
  readonly #reads: CallLimit;
  readonly #abstractSockets: boolean;
  #openFiles: { readonly most: number | undefined } | undefined;

  constructor(options: NodeFileSystemOptions = {}) {
    this.#reads = new CallLimit(options.asyncReadsMax ?? Math.max(2, threadPoolSize() - THREADS_RESERVED));
    this.#abstractSockets = options.abstractSockets ?? process.platform === 'linux';
  }

  open(path: string, mode: OpenMode): File {
    return new NodeFile(fs.openSync(path, FLAGS[mode], 0o600), path, this.#reads);
  }

  rename(from: string, to: string): void {
    fs.renameSync(from, to);
  }

  unlink(path: string): void {
    fs.unlinkSync(path);
  }

  unlinkAsync(path: string, done: Done): void {
    fs.unlink(path, (error) => done(error ?? undefined));
  }

  link(existing: string, path: string): void {
    fs.linkSync(existing, path);
  }

  /** Step by step: Node's own `recursive` tries for ever where the system says that a parent which is there is missing (/proc). */
  mkdir(path: string): void {
    const made: string[] = [];
    try {
      for (const directory of missingOf(path)) {
        if (makeDirectory(directory)) made.push(directory);
        this.syncDirectory(dirname(directory));
      }
    } catch (error) {
      for (const directory of made.reverse()) removeEmpty(directory);
      throw error;
    }
  }

  readdir(path: string): string[] {
    return fs.readdirSync(path).sort();
  }

  size(path: string): number | undefined {
    try {
      const found = fs.statSync(path);
      return found.isDirectory() ? undefined : found.size;
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return undefined;
      throw error;
    }
  }

  /** A copy may get the inode of a file that was deleted, but not its time of birth. */
  identity(path: string): string {
    const { ino, birthtimeNs } = fs.statSync(path, { bigint: true });
    return `${ino} ${birthtimeNs}`;
  }

  space(directory: string): DiskSpace | undefined {
    try {
      return diskSpaceOf(fs.statfsSync(directory));
    } catch {
      // Not every file system reports its space. Then there is no reserve.
      return undefined;
    }
  }

  openFilesMax(): number | undefined {
    this.#openFiles ??= { most: readOpenFilesMax() };
    return this.#openFiles.most;
  }

  syncDirectory(path: string): void {
    const descriptor = fs.openSync(path, 'r');
    try {
      fs.fsyncSync(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
  }

  syncDirectoryAsync(path: string, done: Done): void {
    fs.open(path, 'r', (problem, descriptor) => {
      if (problem !== null) return done(problem);
      fs.fsync(descriptor, (error) => fs.close(descriptor, () => done(error ?? undefined)));
    });
  }

  lock(directory: string, ownerToken: string): Promise<DirectoryLock> {
    return NodeDirectoryLock.take(directory, ownerToken, this.#abstractSockets);
  }
}

/**
 * Blocks are counted in units of `frsize`. `bsize` is the preferred transfer size, which can be 256 times as large on
 * FUSE and virtiofs. It is the fallback for a Node.js that does not report `frsize`.
 */
export function diskSpaceOf(stats: Record<'bsize' | 'bavail' | 'blocks', number> & { frsize?: number }): DiskSpace {
  const unitBytes = stats.frsize || stats.bsize;
  return { freeBytes: unitBytes * stats.bavail, totalBytes: unitBytes * stats.blocks };
}

/** libuv's default and its limit. */
function threadPoolSize(): number {
  return Math.min(1024, Number(process.env['UV_THREADPOOL_SIZE']) || 4);
}

function readOpenFilesMax(): number | undefined {
  try {
    const soft = /^Max open files +(\d+)/m.exec(fs.readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return soft === undefined ? undefined : Number(soft);
  } catch (error) {
    if (isOutOfFiles(error)) return undefined;
    // This is not Linux. The report takes about 10 ms.
    const report = process.report.getReport() as { readonly userLimits?: Record<string, { readonly soft: unknown }> };
    const soft = Number(report.userLimits?.['open_files']?.soft);
    return Number.isSafeInteger(soft) ? soft : undefined;
  }
}

/** The directory and its parents that are not there, the outermost first. What is there and no directory is for mkdir to refuse. */
function missingOf(path: string): string[] {
  const missing: string[] = [];
  let at = resolve(path);
  let found = fs.statSync(at, { throwIfNoEntry: false });
  if (found !== undefined) return found.isDirectory() ? [] : [at];
  for (; found === undefined; found = fs.statSync(at, { throwIfNoEntry: false })) {
    missing.unshift(at);
    at = dirname(at);
  }
  return missing;
}

/** False: another process has made it meanwhile. */
function makeDirectory(path: string): boolean {
  try {
    fs.mkdirSync(path, { mode: 0o700 });
    return true;
  } catch (error) {
    const isThere = errorCode(error) === 'EEXIST' && fs.statSync(path, { throwIfNoEntry: false })?.isDirectory();
    if (isThere) return false;
    throw error;
  }
}

/** Ignores errors: the failure that led here matters more than a directory that cannot be removed. */
function removeEmpty(path: string): void {
  try {
    fs.rmdirSync(path);
  } catch {
    return;
  }
}

/** Resolves the path now, because the process may change its working directory later. */
export function lastingPath(path: string, fileSystem: FileSystem): string {
  return fileSystem instanceof NodeFileSystem ? resolve(path) : path;
}
