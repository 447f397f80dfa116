/**
 * Runs independent reads so that their waits for the disk overlap, and the event loop goes on meanwhile.
 *
 *   run each read ─► those that would wait are set aside ─► their pages arrive ─► run those again … ─► done
 */
import { Buffer } from 'node:buffer';
import { COLD_READ, NOT_LOADED } from './cold-read.ts';
import type { Extent, PageLoader, ReadObserver } from './page-loader.ts';

/** In the last round, reads wait on the main thread. So they end, however often their pages are evicted. */
const ROUNDS_MAX = 32;
const SLAB_BYTES_MAX = 120 * 1024;
const SLACK_BYTES = 8;

export interface IndependentReads {
  readonly count: number;
  /** Runs one read. It is called again if it throws ColdRead, or returns false because a value was NOT_LOADED. */
  read(index: number): boolean;
  /** Called once: after all reads have ended, or with the first error that one has thrown. */
  done(error?: unknown): void;
  /**
   * Called if the disk is slow, with the reads that have had to wait so far. If it returns true, the reads are given up,
   * and `done` is not called.
   */
  isGivenUp?(waited: readonly number[]): boolean;
}

interface Waiting {
  readonly reads: IndependentReads;
  readonly waited: readonly number[];
  left: readonly number[];
  rounds: number;
}

export class OverlappedReads implements ReadObserver {
  readonly #loader: PageLoader;
  readonly #waiting = new Set<Waiting>();
  /** What the present round has missed. */
  #missing: Extent[] | undefined;
  #readsLeft = 0;
  #slab: Buffer | undefined;
  #slabAt = 0;

  constructor(loader: PageLoader) {
    this.#loader = loader;
  }

  /**
   * Returns true if `done` has been called within this call, because no read had to wait. `isTried`: there is one read,
   * and `tryOne` has just returned NOT_LOADED for it.
   */
  run(reads: IndependentReads, isTried = false): boolean {
    const left = isTried ? [0] : this.#round(reads, undefined, this);
    if (left === undefined) return true;
    const waiting = { reads, waited: left, left, rounds: 1 };
    this.#waiting.add(waiting);
    this.#load(waiting);
    return !this.#waiting.has(waiting);
  }

  /** The first round of a lone read, which costs less than `run` if the read need not wait. */
  tryOne<Value>(read: () => Value): Value | typeof NOT_LOADED {
    const outer = this.#loader.observer;
    this.#missing = undefined;
    this.#readsLeft = 1;
    this.#loader.observer = this;
    try {
      return read();
    } catch (error) {
      if (error === COLD_READ) return NOT_LOADED;
      throw error;
    } finally {
      this.#loader.observer = outer;
    }
  }

  /** Runs all waiting reads now, on the main thread. */
  finishAll(): void {
    for (const waiting of this.#waiting) this.#resume(waiting, false);
  }

  /** The values of a round share their memory, because each ArrayBuffer costs as much as a read. They also die together. */
  allocate(bytes: number): Buffer {
    if (this.#slab === undefined || this.#slab.length - this.#slabAt < bytes) {
      const count = Math.min(this.#readsLeft, Math.floor(SLAB_BYTES_MAX / bytes));
      if (count <= 2) return Buffer.allocUnsafe(bytes);
      [this.#slab, this.#slabAt] = [Buffer.allocUnsafeSlow(count * bytes + count * SLACK_BYTES), 0];
    }
    return this.#slab.subarray(this.#slabAt, (this.#slabAt += bytes));
  }

  missed(extent: Extent): boolean {
    (this.#missing ??= []).push(extent);
    return true;
  }

  /** Runs the reads with these indexes, or all. Returns those that must run again, or undefined after `done`. */
  #round(
    reads: IndependentReads,
    indexes: readonly number[] | undefined,
    observer: ReadObserver | undefined,
  ): number[] | undefined {
    const outer = this.#loader.observer;
    const count = indexes?.length ?? reads.count;
    let left: number[] | undefined;
    let failure: unknown;
    this.#missing = undefined;
    this.#loader.observer = observer;
    for (let at = 0; at < count && failure === undefined; at++) {
      const index = indexes?.[at] ?? at;
      this.#readsLeft = count - at;
      try {
        if (!reads.read(index)) (left ??= []).push(index);
      } catch (error) {
        if (error === COLD_READ) (left ??= []).push(index);
        else failure = error;
      }
    }
    this.#loader.observer = outer;
    this.#slab = undefined;
    if (failure === undefined && left !== undefined) return left;
    reads.done(failure);
    return undefined;
  }

  #load(waiting: Waiting): void {
    const { reads } = waiting;
    const onSlow = (): void => {
      if (this.#waiting.has(waiting) && reads.isGivenUp?.(waiting.waited)) this.#waiting.delete(waiting);
    };
    const loaded = (isReadable: boolean): void => this.#resume(waiting, isReadable && ++waiting.rounds < ROUNDS_MAX);
    this.#loader.load(this.#missing ?? [], loaded, reads.isGivenUp && onSlow);
  }

  #resume(waiting: Waiting, mayWaitAgain: boolean): void {
    if (!this.#waiting.delete(waiting)) return;
    const left = this.#round(waiting.reads, waiting.left, mayWaitAgain ? this : undefined);
    if (left === undefined) return;
    waiting.left = left;
    this.#waiting.add(waiting);
    this.#load(waiting);
  }
}
