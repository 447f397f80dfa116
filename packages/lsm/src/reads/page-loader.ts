/**
 * Waits until parts of files are in the operating system's page cache. It discards the bytes, so a long range does not
 * flush the block cache. No answer depends on it: the read that follows checks the bytes, and reports any problem.
 *
 *   a try starts the read in the kernel ─► the next few turns try again ─► a thread waits for it
 *
 * The reads overlap in the kernel. Threads wait only for the oldest few, and whenever one returns, the others are tried
 * again in their order.
 */
import { Buffer } from 'node:buffer';
import { blobFileName, tableFileName } from '../file-system/file-names.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import type { Timers } from '../runtime/timers.ts';
import type { ReadCounters } from '../sstable/read-counters.ts';

const PIECE_BYTES_MAX = 1024 * 1024;
/** Each may hold a descriptor. */
const THREADS_MAX = 4;
/** An SSD answers within about this time, which is less than the trip through the thread pool costs. */
const POLLING = { ms: 0.1, turns: 24 };
/** A load that takes longer is reported as slow. */
const SLOW_MS = 1;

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
  /** The reader whose try has started the read of exactly these bytes. Its descriptor is used while it is open. */
  readonly startedBy?: { readonly descriptor: File | undefined };
}

/** While the loader has an observer, the synchronous reads of the engine's tables ask the page cache first. */
export interface ReadObserver {
  /** A block is wanted, from the cache or from the file. */
  used?(table: TableOnDisk, offset: number): void;
  /** Memory for a value that is about to be read. */
  allocate?(bytes: number): Buffer;
  /** A read is about to wait for the disk. Returns true to end it instead. */
  missed(extent: Extent): boolean;
}

export interface PageLoaderDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly counters: ReadCounters;
  readonly timers: Timers;
}

interface Load {
  readonly startedMs: number;
  readonly pollsBefore: number;
  piecesLeft: number;
  isReadable: boolean;
  readonly done: (isReadable: boolean) => void;
  readonly onSlow: (() => void) | undefined;
}

interface Piece {
  readonly extent: Extent;
  readonly position: number;
  readonly length: number;
  readonly load: Load;
}

/** All reads go into this memory, also at the same time. */
let discarded: Buffer | undefined;

/** Memory for bytes that nobody looks at. It is shorter than `length` if that is over a mebibyte. */
export function discardedBytes(length: number): Buffer {
  discarded ??= Buffer.allocUnsafeSlow(PIECE_BYTES_MAX);
  return discarded.subarray(0, length);
}

export class PageLoader {
  observer: ReadObserver | undefined = undefined;
  readonly #deps: PageLoaderDependencies;
  /** Oldest first. */
  #queue: Piece[] = [];
  #threads = 0;
  #polls = 0;
  #isPollDue = false;
  /** The unfinished loads that have an `onSlow`, and are not watched by the timer yet. */
  #unwatched = new Set<Load>();
  #isWatching = false;

  constructor(dependencies: PageLoaderDependencies) {
    this.#deps = dependencies;
  }

  /**
   * Calls `done` within this call if all is in the page cache. Its argument is false if a part could not be read. `onSlow`
   * is called first if the disk takes more than about a millisecond.
   */
  load(extents: readonly Extent[], done: Load['done'], onSlow?: () => void): void {
    const startedMs = this.#deps.timers.monotonicMs();
    const load: Load = { startedMs, pollsBefore: this.#polls, piecesLeft: 0, isReadable: true, done, onSlow };
    for (const extent of extents) {
      const until = Math.min(extent.until, extent.table.sizeBytes);
      for (let position = Math.max(0, extent.from); position < until; position += PIECE_BYTES_MAX) {
        const piece = { extent, position, length: Math.min(PIECE_BYTES_MAX, until - position), load };
        if (extent.startedBy === undefined && this.#try(piece)) continue;
        load.piecesLeft++;
        this.#queue.push(piece);
      }
    }
    if (load.piecesLeft === 0) return done(load.isReadable);
    this.#deps.counters.asyncReads += load.piecesLeft;
    if (onSlow !== undefined) this.#unwatched.add(load);
    this.#pollSoon();
  }

  #pollSoon(): void {
    if (!this.#isPollDue) this.#deps.timers.defer(this.#poll);
    this.#isPollDue = true;
  }

  readonly #poll = (): void => {
    this.#isPollDue = false;
    const arrived: Piece[] = [];
    let taken = 0;
    this.#polls++;
    for (const piece of this.#queue) {
      if (this.#try(piece)) arrived.push(piece);
      else if (this.#threads >= THREADS_MAX) break;
      else if (this.#isYoung(piece.load)) {
        this.#pollSoon();
        break;
      } else this.#waitInThread(piece);
      taken++;
    }
    this.#queue = this.#queue.slice(taken);
    for (const { load } of arrived) this.#count(load);
    if (this.#threads > 0) this.#watch();
  };

  #isYoung({ pollsBefore, startedMs }: Load): boolean {
    return this.#polls - pollsBefore < POLLING.turns && this.#deps.timers.monotonicMs() - startedMs < POLLING.ms;
  }

  /** Returns false if the piece is still on its way from the disk. */
  #try(piece: Piece): boolean {
    const shared = piece.extent.startedBy?.descriptor;
    let file = shared;
    try {
      file ??= this.#open(piece.extent.table);
      const count = file.tryRead(discardedBytes(piece.length), piece.position);
      if (count === undefined) return false;
      if (count !== piece.length) piece.load.isReadable = false;
    } catch {
      piece.load.isReadable = false;
    } finally {
      if (file !== shared) closeQuietly(file);
    }
    return true;
  }

  #waitInThread({ extent, position, length, load }: Piece): void {
    const shared = extent.startedBy?.descriptor;
    let file = shared;
    const ended = (error: unknown, count: number): void => {
      this.#threads--;
      if (file !== shared) closeQuietly(file);
      if (error !== undefined || count !== length) load.isReadable = false;
      if (this.#queue.length > 0) this.#pollSoon();
      this.#count(load);
    };
    this.#threads++;
    try {
      file ??= this.#open(extent.table);
      file.readAsync(discardedBytes(length), position, ended);
    } catch (error) {
      this.#deps.timers.defer(() => ended(error, 0));
    }
  }

  #count(load: Load): void {
    if (--load.piecesLeft > 0) return;
    this.#unwatched.delete(load);
    load.done(load.isReadable);
  }

  #watch(): void {
    if (this.#isWatching || this.#unwatched.size === 0) return;
    const { timers } = this.#deps;
    const watched = this.#unwatched;
    [this.#unwatched, this.#isWatching] = [new Set(), true];
    // After a long turn, the timer comes before the results of the threads. Those count as in time.
    timers.setTimer(SLOW_MS, () =>
      timers.defer(() => {
        this.#poll();
        this.#isWatching = false;
        for (const { piecesLeft, onSlow } of watched) if (piecesLeft > 0) onSlow?.();
        this.#watch();
      }),
    );
  }

  #open({ number, isBlobFile }: TableOnDisk): File {
    const { fileSystem, directory } = this.#deps;
    return fileSystem.open(`${directory}/${(isBlobFile ? blobFileName : tableFileName)(number)}`, 'read');
  }
}

function closeQuietly(file: File | undefined): void {
  try {
    file?.close();
  } catch {
    // Nothing was written, so nothing is lost.
  }
}
