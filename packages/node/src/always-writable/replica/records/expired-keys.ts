/**
 * Counts by slot the keys of one database that have expired, and that the slots' sums still include because expiry has
 * not processed them. It follows the expiry index, which is many times faster than processing it.
 */
import { type SlotsOfRun, slotOfAddress } from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import { type DueRecord, type ExpiryIndex, type IndexPosition, isUpTo } from './expiry-index.ts';

/** One call passes at most this many index entries: some tens of milliseconds. */
const ENTRIES_AT_ONCE = 16_384;

export class ExpiredKeys {
  readonly #index: ExpiryIndex;
  readonly #database: number;
  /** The keys whose entries are at or before `#position`. */
  readonly #bySlot = new Int32Array(SLOT_COUNT);
  #position: IndexPosition = { atMs: 0 };

  constructor(index: ExpiryIndex, database: number) {
    this.#index = index;
    this.#database = database;
  }

  /** Returns false if the counts have not reached `nowMs` yet. Throws what the engine throws. */
  advance(nowMs: number): boolean {
    // The time has gone back.
    if (nowMs < this.#position.atMs) {
      this.#bySlot.fill(0);
      this.#position = { atMs: 0 };
    }
    const entries = this.#index.after(this.#database, this.#position, nowMs, ENTRIES_AT_ONCE);
    const isDone = entries.length < ENTRIES_AT_ONCE;
    this.#position = isDone ? { atMs: nowMs } : (entries.at(-1) as DueRecord);
    for (const entry of entries) this.changed(entry, 1);
    return isDone;
  }

  /** Call it when an entry is added to the index (1) or removed from it (-1). */
  changed(entry: DueRecord, by: 1 | -1): void {
    const slot = slotOfAddress(entry.address);
    if (entry.endsKey && isUpTo(entry, this.#position)) this.#bySlot[slot] = (this.#bySlot[slot] as number) + by;
  }

  countIn(runs: readonly SlotsOfRun[]): number {
    let count = 0;
    for (const { from, to } of runs) for (let slot = from; slot <= to; slot++) count += this.#bySlot[slot] as number;
    return count;
  }
}
