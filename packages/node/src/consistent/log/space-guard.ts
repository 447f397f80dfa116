/** Keeps a replica from filling its disk: it measures the space, slows writes down, and frees what was deleted. */
import { type GroupContext, TICK_MS } from '../context.ts';
import { measureSpace, type Space } from './disk-space.ts';
import { type LogStore, PIECE_BYTES } from './log-store.ts';

/** Free space is measured at each tick, and after this share of the reserve was written. */
const MEASURED_SHARE = 1 / 16;
/** Below the election timeout, because votes wait too. */
const THROTTLED_MS_MAX = 800;
/** With less spare space than this many reserves, the memtable is flushed at intervals. */
const RECLAIM = { reserves: 5, intervalMs: 1000 };
/** So is that of a large database, in which a few deletes can stand for much data. */
const LARGE = { dataBytes: 16 * 1024 * 1024, intervalMs: 30_000 };

export class SpaceGuard {
  space: Space;
  readonly #context: GroupContext;
  readonly #log: LogStore;
  readonly #onMeasured: () => void;
  #measureAtBytes = 0;
  #throttledForMs = 0;
  #unreclaimedMs = 0;

  constructor(context: GroupContext, log: LogStore, onMeasured: () => void) {
    this.#context = context;
    this.#log = log;
    this.#onMeasured = onMeasured;
    this.space = measureSpace(context, log.engine);
  }

  /** While true, no sync may be acknowledged. */
  get isThrottled(): boolean {
    return this.#throttledForMs > 0;
  }

  tick(): void {
    this.#measure();
    this.#throttledForMs -= TICK_MS;
  }

  /**
   * Call it after writes. When space is short, acknowledgements wait for the compactions. Even pops could fill the disk
   * otherwise, because their replies are stored as receipts.
   */
  throttle(): void {
    const { engine, writtenBytes } = this.#log;
    if (writtenBytes <= this.#measureAtBytes) return;
    this.#measure();
    const { spareBytes, reserveBytes } = this.space;
    this.#measureAtBytes = writtenBytes + Math.max(PIECE_BYTES, reserveBytes * MEASURED_SHARE);
    if (spareBytes >= reserveBytes || this.isThrottled) return;
    this.#throttledForMs = THROTTLED_MS_MAX;
    const resume = (): void => {
      this.#throttledForMs = 0;
      this.#context.soon();
    };
    engine.settled().then(resume, resume);
  }

  /** Call it at each tick. Deletes free their space only after a flush. */
  reclaim(isAnyDiskFull: boolean): void {
    const isShort = isAnyDiskFull || this.space.spareBytes < RECLAIM.reserves * this.space.reserveBytes;
    this.#unreclaimedMs += TICK_MS;
    if (this.#unreclaimedMs < (isShort ? RECLAIM : LARGE).intervalMs) return;
    this.#unreclaimedMs = 0;
    if (!isShort && this.#log.dataBytes < LARGE.dataBytes) return;
    const { engine } = this.#log;
    // The engine retries a failed flush by itself.
    if (engine.stats().sealedMemtables === 0) engine.flush().catch(() => {});
  }

  #measure(): void {
    this.space = measureSpace(this.#context, this.#log.engine);
    this.#onMeasured();
  }
}
