/**
 * Brings parts of table files into the operating system's page cache, off the main thread, and remembers which it has
 * loaded lately. It discards the bytes, so a long range does not flush the block cache.
 *
 * No answer depends on it. A part that could not be read counts as loaded: the synchronous read reports the problem.
 */
import { Buffer } from 'node:buffer';
import { blobFileName, tableFileName } from '../file-system/file-names.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import type { ReadCounters } from '../sstable/read-counters.ts';
import type { ReadLatency } from './read-latency.ts';

/** The unit that is loaded and remembered. */
export const WINDOW_BYTES: number = 64 * 1024;
const WINDOWS_PER_READ = 16;
/** Older windows may have left the page cache again. */
const REMEMBERED_WINDOWS = 2048;
const WINDOWS_PER_TABLE = 2 ** 20;
/** Each holds a descriptor. */
const READS_MAX = 16;

export interface TableOnDisk {
  readonly number: number;
  readonly sizeBytes: number;
  readonly isBlobFile?: boolean;
}

/** The bytes of a table in [from, until). The range may exceed the file at both ends. */
export interface Extent {
  readonly table: TableOnDisk;
  readonly from: number;
  readonly until: number;
}

export interface ReadObserver {
  /** A block is wanted, from the cache or from the file. */
  used(table: TableOnDisk, offset: number): void;
  /** The file is about to be read. An exception prevents that. */
  reading(table: TableOnDisk, offset: number, length: number): void;
}

export interface PageLoaderDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly counters: ReadCounters;
  readonly latency: ReadLatency;
}

interface Read {
  readonly table: TableOnDisk;
  readonly firstWindow: number;
  windows: number;
  readonly waiting: (() => void)[];
}

/** All reads go into this memory, also at the same time. */
let discarded: Buffer | undefined;

export class PageLoader {
  /** Sees the synchronous reads of the engine's tables. */
  observer: ReadObserver | undefined = undefined;
  readonly #deps: PageLoaderDependencies;
  /** Oldest first. */
  readonly #loaded = new Set<number>();
  readonly #loading = new Map<number, Read>();
  readonly #queue: Read[] = [];
  #running = 0;

  constructor(dependencies: PageLoaderDependencies) {
    this.#deps = dependencies;
  }

  isLoaded(extent: Extent): boolean {
    const [first, end] = windowsOf(extent);
    for (let window = first; window < end; window++) if (!this.#loaded.has(idOf(extent.table, window))) return false;
    return true;
  }

  /** Calls `done` within this call if all is loaded already. */
  load(extents: readonly Extent[], done: () => void): void {
    const reads = new Set(extents.flatMap((extent) => this.#readsFor(extent)));
    let left = reads.size;
    if (left === 0) return done();
    for (const { waiting } of reads) waiting.push(() => --left === 0 && done());
    this.#startReads();
  }

  /** Queues reads for the windows that are neither loaded nor on their way. */
  #readsFor(extent: Extent): readonly Read[] {
    const [{ table }, [first, end]] = [extent, windowsOf(extent)];
    const reads: Read[] = [];
    let last: Read | undefined;
    for (let window = first; window < end; window++) {
      const id = idOf(table, window);
      if (this.#loaded.has(id)) continue;
      if (!this.#loading.has(id)) {
        if (last === undefined || last.firstWindow + last.windows < window || last.windows === WINDOWS_PER_READ) {
          last = { table, firstWindow: window, windows: 0, waiting: [] };
          this.#queue.push(last);
        }
        last.windows++;
        this.#loading.set(id, last);
      }
      reads.push(this.#loading.get(id) as Read);
    }
    return reads;
  }

  #startReads(): void {
    while (this.#running < READS_MAX && this.#queue.length > 0) {
      const read = this.#queue.shift() as Read;
      this.#running++;
      this.#start(read, () => {
        this.#running--;
        this.#finish(read);
        this.#startReads();
      });
    }
  }

  #start({ table, firstWindow, windows }: Read, done: () => void): void {
    const { fileSystem, directory, counters, latency } = this.#deps;
    let file: File;
    try {
      file = fileSystem.open(`${directory}/${(table.isBlobFile ? blobFileName : tableFileName)(table.number)}`, 'read');
    } catch {
      return done();
    }
    const position = firstWindow * WINDOW_BYTES;
    discarded ??= Buffer.allocUnsafeSlow(WINDOWS_PER_READ * WINDOW_BYTES);
    counters.asyncReads++;
    latency.notePrefetch(1);
    file.readAsync(
      discarded.subarray(0, Math.min(windows * WINDOW_BYTES, table.sizeBytes - position)),
      position,
      () => {
        try {
          file.close();
        } catch {
          // Nothing was written, so nothing is lost.
        }
        done();
      },
    );
  }

  #finish({ table, firstWindow, windows, waiting }: Read): void {
    for (let window = firstWindow; window < firstWindow + windows; window++) {
      this.#loading.delete(idOf(table, window));
      this.#loaded.add(idOf(table, window));
    }
    for (const oldest of this.#loaded) {
      if (this.#loaded.size <= REMEMBERED_WINDOWS) break;
      this.#loaded.delete(oldest);
    }
    for (const done of waiting) done();
  }
}

function windowsOf({ table, from, until }: Extent): readonly [first: number, end: number] {
  return [Math.floor(Math.max(0, from) / WINDOW_BYTES), Math.ceil(Math.min(table.sizeBytes, until) / WINDOW_BYTES)];
}

function idOf(table: TableOnDisk, window: number): number {
  return table.number * WINDOWS_PER_TABLE + window;
}
