/**
 * Looks after the engine of a database's replicas. It measures the space, slows writes down before the disk is full, frees
 * what was deleted, and scrubs.
 */
import type { Engine } from '@kvd/lsm';
import { hasCode } from '../../errors.ts';
import { type DatabaseContext, TICK_MS } from '../context.ts';
import { measureSpace, type Space } from './disk-space.ts';

/** Followers read nothing, so only a scrub finds their corruption in time. */
const SCRUB = { firstMs: 2000, intervalMs: 24 * 3_600_000 };
const MEASURED_BYTES_MIN = 96 * 1024;
/** Free space is measured at each tick, and after this share of the reserve was written. */
const MEASURED_SHARE = 1 / 16;
/** Below the election timeout, because votes wait too. */
const THROTTLED_MS_MAX = 800;
/** With less spare space than this many reserves, the memtable is flushed at intervals. */
const RECLAIM = { reserves: 5, intervalMs: 1000 };
/** So is that of a large database, in which a few deletes can stand for much data. */
const LARGE = { dataBytes: 16 * 1024 * 1024, intervalMs: 30_000 };

export class SpaceGuard {
  readonly engine: Engine;
  space: Space;
  /** By all logs in the engine. */
  writtenBytes = 0;
  readonly #context: DatabaseContext;
  readonly #waiting = new Set<() => void>();
  #measureAtBytes = 0;
  #throttledForMs = 0;
  #unreclaimedMs = 0;
  #scrubInMs = SCRUB.firstMs;

  constructor(context: DatabaseContext, engine: Engine) {
    this.#context = context;
    this.engine = engine;
    this.space = measureSpace(context, engine);
  }

  /** While true, no sync may be acknowledged. It calls `resume` when that ends. */
  isThrottled(resume: () => void): boolean {
    if (this.#throttledForMs > 0) this.#waiting.add(resume);
    return this.#throttledForMs > 0;
  }

  tick(isAnyDiskFull: boolean): void {
    this.#measure();
    if ((this.#throttledForMs -= TICK_MS) <= 0) this.#resume();
    this.#reclaim(isAnyDiskFull);
    if ((this.#scrubInMs -= TICK_MS) > 0) return;
    this.#scrubInMs = SCRUB.intervalMs;
    // Corruption is reported as an event of the engine. resources/disk-shares.ts sets the pace.
    this.engine.verify().catch(() => {});
  }

  /**
   * Call it after writes. When space is short, acknowledgements wait for the compactions. Even pops could fill the disk
   * otherwise, because their replies are stored as receipts.
   */
  throttle(): void {
    if (this.writtenBytes <= this.#measureAtBytes) return;
    this.#measure();
    const { spareBytes, reserveBytes } = this.space;
    this.#measureAtBytes = this.writtenBytes + Math.max(MEASURED_BYTES_MIN, reserveBytes * MEASURED_SHARE);
    if (spareBytes >= reserveBytes || this.#throttledForMs > 0) return;
    this.#throttledForMs = THROTTLED_MS_MAX;
    this.engine.settled().then(this.#resume, this.#resume);
  }

  readonly #resume = (): void => {
    this.#throttledForMs = 0;
    for (const resume of this.#waiting) resume();
    this.#waiting.clear();
  };

  /** Deletes free their space only after a flush. */
  #reclaim(isAnyDiskFull: boolean): void {
    const isShort = isAnyDiskFull || this.space.spareBytes < RECLAIM.reserves * this.space.reserveBytes;
    this.#unreclaimedMs += TICK_MS;
    if (this.#unreclaimedMs < (isShort ? RECLAIM : LARGE).intervalMs) return;
    this.#unreclaimedMs = 0;
    const { levels, sealedMemtables } = this.engine.stats();
    if (!isShort && levels.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) < LARGE.dataBytes) return;
    // The engine retries a failed flush by itself.
    if (sealedMemtables === 0) this.engine.flush().catch(() => {});
  }

  /** A disk that cannot be measured also fails the next write. */
  #measure(): void {
    try {
      this.space = measureSpace(this.#context, this.engine);
    } catch (error) {
      if (!hasCode(error)) throw error;
    }
  }
}
