/** Takes expired values, old tombstones and the elements of deleted collections out of the stored records. */
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  encodeRecord,
  endOf,
  expiryDueMs,
  FAMILY,
  hashedRecord,
  isElement,
  prefixEnd,
  slotOfAddress,
  storageKey,
  stripExpired,
  withoutFirstRuns,
  withoutRemoved,
} from '@kvd/replication';
import { isShown } from '../../replica/collections/element-types.ts';
import type { DueRecord } from '../../replica/records/expiry-index.ts';
import type { RecordKeeper } from '../../replica/records/record-keeper.ts';
import { NO_SHARE, shareOf, shareOfOver } from '../../replica/records/record-share.ts';
import { storedOutline, wholeLength, outlineAt } from '../../replica/records/stored-outlines.ts';

/** The engine is shown the tombstones of so many steps at a time. */
const STEPS_PER_RUN = 4;

interface Sweep {
  /** The last element that was swept. */
  readonly key: Buffer;
  readonly removal: string;
  /** The sweep began for another removal. */
  readonly isAgain: boolean;
  /** Where its latest steps began. */
  readonly starts: readonly Buffer[];
}

export class RecordRemoval {
  readonly #keeper: RecordKeeper;
  /** By key. */
  readonly #sweptTo = new Map<string, Sweep>();

  constructor(keeper: RecordKeeper) {
    this.#keeper = keeper;
    keeper.onForget = (slot) => {
      for (const name of this.#sweptTo.keys())
        if (slotOfAddress(Buffer.from(name, 'latin1')) === slot) this.#sweptTo.delete(name);
    };
  }

  /** Strips the expired values from a record whose index entry was due at `atMs`. Returns the bytes freed. */
  expire(batch: WriteBatch, { address, atMs }: DueRecord, nowMs: number): number {
    const { engine, expiry, seed } = this.#keeper.stores;
    const key = storageKey(address, FAMILY.records);
    const held = storedOutline(engine, key);
    const old = held === undefined ? undefined : hashedRecord(seed, address, held);
    if (held === undefined || old === undefined || expiryDueMs(old.record) !== atMs) {
      // A copy was dropped, and its entries were not.
      expiry.remove(batch, address, atMs);
      this.#keeper.forgetExpired();
      return 0;
    }
    const record = stripExpired(old.record, nowMs);
    const left = shareOf({ ...old, record });
    // A counter keeps its deltas: it is over once it has no entry any more.
    const isOver = left.dueMs !== undefined && left.dueMs <= nowMs;
    if (!isElement(address)) this.#keeper.stores.summaries.keyChanged(batch, address, old.record, record);
    this.#keeper.move(batch, address, shareOf(old), isOver ? shareOfOver(old) : left);
    if (record === old.record) return 0;
    const state = encodeRecord(record);
    batch.put(key, state);
    return wholeLength(held, old) - state.length;
  }

  /** Drops a record that has been over since `atMs`. Returns the bytes freed. */
  forgetOver(batch: WriteBatch, { address, atMs }: DueRecord): number {
    const { engine, over, seed } = this.#keeper.stores;
    const key = storageKey(address, FAMILY.records);
    const held = engine.getSync(key);
    const old = held === undefined ? undefined : hashedRecord(seed, address, held);
    if (held === undefined || old === undefined || endOf(old.record) !== atMs) {
      over.remove(batch, address, atMs);
      return 0;
    }
    if (!isElement(address)) {
      // Without the key's record, the elements would reappear in the next collection under this key.
      if (this.#keeper.stores.summaries.of(address).stored > 0)
        throw new Error('the elements of the collection have not been swept yet');
      this.#keeper.stores.summaries.keyDropped(address);
    }
    this.#keeper.move(batch, address, shareOfOver(old), NO_SHARE);
    batch.delete(key);
    return key.length + held.length;
  }

  /**
   * Deletes elements that were removed with their collection. Looks at no more than `elementsMax` elements. Returns the number
   * of elements looked at and the bytes freed. The second argument is the key's entry in the `gone` index.
   */
  sweep(
    batch: WriteBatch,
    { address }: DueRecord,
    elementsMax: number,
  ): { readonly bytes: number; readonly elements: number } {
    const { engine, summaries, seed } = this.#keeper.stores;
    const name = Buffer.prototype.latin1Slice.call(address);
    const { removed, reruns } = summaries.of(address);
    const prefix = storageKey(address, FAMILY.records);
    const removal = `${Buffer.from(removed.encode()).toString('latin1')} ${[...reruns.keys()].join()}`;
    const before = this.#sweptTo.get(name);
    const tally = summaries.tallyOf(address, before === undefined);
    // Elements removed since the last step may lie before its end, or a recount has dropped the tally. Then sweep all
    // again, after this pass is done.
    const isAgain = before !== undefined && (before.isAgain || before.removal !== removal || tally.last === undefined);
    let [looks, bytes] = [0, 0];
    const starts = before === undefined ? [prefix] : [...this.#passTombstones(before), before.key];
    using cursor = engine.cursor({ gt: before?.key ?? prefix, lt: prefixEnd(prefix) });
    while (cursor.next()) {
      const part = addressOfStorageKey(cursor.key, FAMILY.records);
      const held = outlineAt(cursor);
      const old = hashedRecord(seed, part, held);
      const own = withoutFirstRuns(old.record, reruns, part.subarray(address.length));
      const left = own && withoutRemoved(own, removed);
      if (left === undefined) {
        this.#keeper.dropRecord(batch, part, held);
        bytes += cursor.key.length + wholeLength(held, old);
      } else if (left !== old.record) this.#keeper.put(batch, part, Buffer.from(held), encodeRecord(left));
      tally.live += Number(left !== undefined && isShown(left, removed));
      tally.last = part;
      if (++looks < elementsMax) continue;
      this.#sweptTo.set(name, { key: Buffer.from(cursor.key), removal, isAgain, starts });
      return { bytes, elements: looks };
    }
    this.#sweptTo.delete(name);
    if (!isAgain) summaries.swept(batch, address, tally.live);
    return { bytes, elements: looks };
  }

  /**
   * The engine remembers runs of tombstones that a cursor has passed, and joins those that overlap. Otherwise the next
   * listing of the slot would pass all of them in one step. Returns the starts that the next run needs.
   */
  #passTombstones({ starts, key }: Sweep): readonly Buffer[] {
    if (starts.length < STEPS_PER_RUN) return starts;
    using cursor = this.#keeper.stores.engine.cursor({ gt: starts[0], lte: key });
    cursor.next();
    return starts.slice(-1);
  }
}
