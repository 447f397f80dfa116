/**
 * What the asking side has left to compare in one slot, as it descends the hash tree (ranges.ts). The parts are disjoint
 * and are taken in address order. A part is replaced only by its own rest and by parts of a lower level, so the descent
 * ends even if both nodes are written to all the time.
 */
import type { SlotSpan } from '../replica-store.ts';
import { NO_BYTES } from './keys.ts';
import { FAN_OUT, RANGE_RECORDS_MAX, reachesEnd, type SummedRange } from './merkle-ranges.ts';

/** Levels of sums. With pages of 512 keys, their ranges have 4096, 1024, 256 and 64 records. */
const LEVELS = 4;
const SMALLEST_RANGES_PER_PAGE = 8;

export interface Part extends SlotSpan {
  /** The part is compared in ranges of this many records; 0: key by key. */
  readonly rangeRecords: number;
}

export class Descent {
  /** The next part is the last. */
  readonly #parts: Part[];
  readonly #smallestRecords: number;

  /** `isLarge`: the keys of the slot do not fit into one page. */
  constructor(slot: number, { isLarge, pageKeys }: { readonly isLarge: boolean; readonly pageKeys: number }) {
    const factor = FAN_OUT ** (LEVELS - 1);
    this.#smallestRecords = Math.min(Math.ceil(pageKeys / SMALLEST_RANGES_PER_PAGE), RANGE_RECORDS_MAX / factor);
    const rangeRecords = isLarge ? this.#smallestRecords * factor : 0;
    this.#parts = [{ slot, after: NO_BYTES, until: NO_BYTES, rangeRecords }];
  }

  /** Undefined when the slot is done. */
  get part(): Part | undefined {
    return this.#parts.at(-1);
  }

  /** The keys of the part were compared up to `until`; empty: to its end. */
  listed(until: Uint8Array): void {
    const part = this.#parts.pop() as Part;
    if (until.length > 0 && !reachesEnd({ ...part, until }, part)) this.#parts.push({ ...part, after: until });
  }

  /** `ranges` are the start of the part, and `differing` are the indexes of those that differ. */
  summed(ranges: readonly SummedRange[], differing: readonly number[]): void {
    const part = this.part as Part;
    this.listed((ranges.at(-1) as SummedRange).until);
    // Where even small ranges all differ, more sums would only add round trips.
    const isDense = differing.length === FAN_OUT && part.rangeRecords <= this.#smallestRecords * FAN_OUT;
    for (const index of differing.toReversed()) {
      const { slot, after, until, records } = ranges[index] as SummedRange;
      const rangeRecords = isDense ? 0 : this.#rangeRecordsFor(records);
      const next = this.part;
      // Neighbours that are listed share their pages.
      const isJoined = rangeRecords === 0 && next?.rangeRecords === 0 && differing.includes(index + 1);
      if (isJoined) this.#parts.pop();
      this.#parts.push({ slot, after, until: isJoined ? next.until : until, rangeRecords });
    }
  }

  /** The highest level that splits this many records. */
  #rangeRecordsFor(records: number): number {
    let rangeRecords = 0;
    for (let level = this.#smallestRecords; level < records; level *= FAN_OUT) rangeRecords = level;
    return rangeRecords;
  }
}
