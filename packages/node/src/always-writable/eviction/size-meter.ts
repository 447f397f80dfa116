/**
 * The bytes of the live records that this node holds of one database. They are kept in memory, and only for a database
 * with a limit. A walk counts each slot once, and writes to the records that it has passed adjust the count.
 */
import { Buffer } from 'node:buffer';
import type { RangeOptions } from '@kvd/lsm';
import {
  addressOfStorageKey,
  FAMILY,
  familyPrefix,
  isElement,
  prefixEnd,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import type { LocalSize, RangeSize } from '../../database/eviction/cache.ts';
import { onlySlotOf } from '../../cluster/databases/database-layout.ts';
import type { ReplicaParts } from '../replica/dependencies.ts';

/** A step takes a millisecond or two. */
const STEP = { records: 256, bytesPerRecord: 4096, recordsPerSlot: 4 };

/** One generation of a database in the local replica. */
export interface LocalDatabase extends Pick<ReplicaParts, 'engine' | 'keeper' | 'placement'> {
  readonly database: number;
  readonly generation: number;
  /** Whether the slot's sums are being rebuilt. */
  readonly isUncounted: (slot: number) => boolean;
}

/** The engine keys of the slot's records, from `from` on. */
export function recordsIn(
  { database, generation }: LocalDatabase,
  slot: number,
  from: Buffer | undefined,
): RangeOptions & { readonly gte: Buffer } {
  const prefix = familyPrefix({ slot, keyspace: database, generation }, FAMILY.records);
  return { gte: from ?? prefix, lt: prefixEnd(prefix) as Buffer, fillCache: false };
}

export class SizeMeter implements LocalSize {
  bytes = 0;
  share = 0;
  /** By how much writes have reduced the size, ever. */
  freedBytes = 0;
  readonly #local: LocalDatabase;
  readonly #bySlot = new Float64Array(SLOT_COUNT);
  readonly #isHeld = new Uint8Array(SLOT_COUNT);
  /** The slots that the walk has not finished. The key is the first that it has not counted, if it has begun. */
  readonly #pending = new Map<number, Buffer | undefined>();
  readonly #elements = { count: 0, bytes: 0 };

  constructor(local: LocalDatabase) {
    this.#local = local;
    this.ringChanged();
  }

  get isCounted(): boolean {
    return this.#pending.size === 0;
  }

  get meanElementBytes(): number {
    return this.#elements.bytes / Math.max(1, this.#elements.count);
  }

  /** The sizes by the runs of the ring, whose slots have the same owners. */
  ranges(): readonly RangeSize[] {
    const { placement } = this.#local;
    const held = placement.ring.runs().filter(({ from }) => this.share > 0 && placement.holds(from));
    return held.map(({ from, to }) => {
      let bytes = 0;
      for (let slot = from; slot <= to; slot++) bytes += this.#bySlot[slot] as number;
      return { from, to, bytes };
    });
  }

  ringChanged(): void {
    const { database, generation, placement } = this.#local;
    const only = onlySlotOf(database, generation);
    this.share = 0;
    for (let slot = only ?? 0; slot <= (only ?? SLOT_COUNT - 1); slot++) {
      const held = Number(placement.holds(slot));
      this.share += only === undefined ? held / SLOT_COUNT : held;
      if (held === this.#isHeld[slot]) continue;
      this.#isHeld[slot] = held;
      this.recount(slot);
    }
  }

  recount(slot: number): void {
    this.bytes -= this.#bySlot[slot] as number;
    this.#bySlot[slot] = 0;
    if (this.#isHeld[slot]) this.#pending.set(slot, undefined);
    else this.#pending.delete(slot);
  }

  changed(address: Uint8Array, bytesBefore: number, bytes: number): void {
    const slot = slotOfAddress(address);
    this.freedBytes += Math.max(0, bytesBefore - bytes);
    const isPassed =
      !this.#pending.has(slot) || this.#pending.get(slot)?.compare(storageKey(address, FAMILY.records)) === 1;
    if (isPassed && this.#isHeld[slot]) this.#add(address, bytesBefore, bytes);
  }

  /** Counts some more records. Returns true if the next step can follow at once. Throws what the engine throws. */
  step(): boolean {
    const { keeper, database, isUncounted } = this.#local;
    if (keeper.frontier !== undefined) return false;
    let left = STEP.records;
    for (const slot of this.#pending.keys()) {
      if (isUncounted(slot)) continue;
      if (keeper.stores.sums.isEmpty(database, slot)) this.#pending.delete(slot);
      else left = this.#count(slot, left) - STEP.recordsPerSlot;
      if (left <= 0) return true;
    }
    return false;
  }

  /** Returns what is left of the step. */
  #count(slot: number, most: number): number {
    const { engine, keeper } = this.#local;
    const range = recordsIn(this.#local, slot, this.#pending.get(slot));
    // The slot goes last, so an unreadable one does not block the others.
    this.#pending.delete(slot);
    this.#pending.set(slot, range.gte);
    using cursor = engine.cursor(range);
    for (let left = most; left > 0; left -= 1 + cursor.valueView.length / STEP.bytesPerRecord) {
      if (!cursor.next()) {
        this.#pending.delete(slot);
        return left;
      }
      const address = addressOfStorageKey(cursor.key, FAMILY.records);
      this.#add(address, 0, keeper.sizeOf(address, cursor.valueView));
      this.#pending.set(slot, Buffer.concat([cursor.key, Buffer.of(0)]));
    }
    return 0;
  }

  #add(address: Uint8Array, bytesBefore: number, bytes: number): void {
    const slot = slotOfAddress(address);
    this.#bySlot[slot] = (this.#bySlot[slot] as number) + bytes - bytesBefore;
    this.bytes += bytes - bytesBefore;
    if (!isElement(address)) return;
    this.#elements.count += Math.sign(bytes) - Math.sign(bytesBefore);
    this.#elements.bytes += bytes - bytesBefore;
  }
}
