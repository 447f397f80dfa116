/** Measures the bootstrap that is under way, for `kvctl status` and `kvctl cluster watch`. */
import type { Ring } from '@kvd/ring';
import type { TransferProgress } from '../../../database/node-stats.ts';
import type { Runtime } from '../../../runtime/runtime.ts';

/** After this time without a page, the bootstrap counts as ended. */
const IDLE_MS = 30_000;
/** The rates cover between one and two such windows. */
const WINDOW_MS = 5000;
const ELAPSED_MS_MIN = 1000;

interface Sample {
  readonly atMs: number;
  readonly bytes: number;
  readonly slots: number;
}

const NO_SAMPLE: Sample = { atMs: -Infinity, bytes: 0, slots: 0 };

export class TransferMeter {
  /** Since the node has started. */
  totalBytes = 0;
  readonly #clock: Pick<Runtime['clock'], 'monotonicMs'>;
  #latest = NO_SAMPLE;
  #windowStart = this.#latest;
  #nextWindowStart = this.#latest;

  constructor(clock: Pick<Runtime['clock'], 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Undefined if no bootstrap is under way. */
  get progress(): TransferProgress | undefined {
    const [nowMs, { atMs, bytes, slots }, start] = [this.#clock.monotonicMs(), this.#latest, this.#windowStart];
    if (nowMs - atMs > IDLE_MS) return undefined;
    const seconds = Math.max(ELAPSED_MS_MIN, nowMs - start.atMs) / 1000;
    const bytesPerSecond = Math.round((bytes - start.bytes) / seconds);
    return { bytes, bytesPerSecond, slotsPerSecond: (slots - start.slots) / seconds };
  }

  /** A membership change counts from zero, however soon it follows the last one. */
  ringChanged({ before, after }: Readonly<Record<'before' | 'after', Pick<Ring, 'change'>>>): void {
    const isMoving = ({ change }: Pick<Ring, 'change'>): boolean => change !== undefined && change.state !== 'staged';
    if (isMoving(after) && !isMoving(before)) this.#latest = NO_SAMPLE;
  }

  add({ bytes, slots }: Omit<Sample, 'atMs'>): void {
    const atMs = this.#clock.monotonicMs();
    if (atMs - this.#latest.atMs > IDLE_MS)
      this.#latest = this.#windowStart = this.#nextWindowStart = { atMs, bytes: 0, slots: 0 };
    this.totalBytes += bytes;
    this.#latest = { atMs, bytes: this.#latest.bytes + bytes, slots: this.#latest.slots + slots };
    if (atMs - this.#nextWindowStart.atMs >= WINDOW_MS)
      [this.#windowStart, this.#nextWindowStart] = [this.#nextWindowStart, this.#latest];
  }
}
