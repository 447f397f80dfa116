/**
 * Counts the fields of a hash that have expired, and that its summary still takes for live because expiry has not
 * processed them. The count follows the hash's entries in the expiry index up to the present, so each field is read once.
 */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import {
  type DottedRecord,
  expiryDueMs,
  FAMILY,
  shownUntilMs,
  storageKey,
  type VersionVector,
  visibleElement,
} from '@kvd/replication';
import { type ExpiryIndex, type IndexPosition, isUpTo } from '../records/expiry-index.ts';
import { storedOutline } from '../records/stored-outlines.ts';
import { decodeOutline } from '@kvd/replication/internal';

/** One turn passes at most this many index entries, if the caller can come again: some milliseconds. */
export const ENTRIES_AT_ONCE = 1024;

export interface CountedHash {
  readonly engine: Engine;
  readonly expiry: ExpiryIndex;
  readonly keyAddress: Uint8Array;
  readonly removed: VersionVector;
}

export class ExpiredFields {
  /** The expired fields whose entries are at or before `#position`. */
  count = 0;
  #position: IndexPosition = { atMs: 0 };

  /** Returns false if the count has not reached `nowMs` after `entriesMax` entries. Throws what the engine throws. */
  advance({ engine, expiry, keyAddress, removed }: CountedHash, nowMs: number, entriesMax: number): boolean {
    // The time has gone back.
    if (nowMs < this.#position.atMs) [this.count, this.#position] = [0, { atMs: 0 }];
    let passed = 0;
    for (const entry of expiry.near(keyAddress, this.#position, nowMs)) {
      if (passed++ === entriesMax) return false;
      const { address, atMs } = entry;
      const isOwn =
        address.length > keyAddress.length && Buffer.compare(address.subarray(0, keyAddress.length), keyAddress) === 0;
      const held = isOwn ? storedOutline(engine, storageKey(address, FAMILY.records)) : undefined;
      if (held !== undefined && endOf(decodeOutline(held), removed) === atMs) this.count++;
      this.#position = entry;
    }
    this.#position = { atMs: nowMs };
    return true;
  }

  /** Whether `count` includes the field, if its summary takes it for live. */
  includes(address: Uint8Array, record: DottedRecord | undefined, removed: VersionVector): boolean {
    const atMs = record && endOf(record, removed);
    return atMs !== undefined && isUpTo({ address, atMs }, this.#position);
  }
}

/** The time of the field's index entry, if readers see the field until then and no longer. */
function endOf(record: DottedRecord, removed: VersionVector): number | undefined {
  const [shown, dueMs] = [visibleElement(record, removed), expiryDueMs(record)];
  return shown !== undefined && shownUntilMs(shown) === dueMs ? dueMs : undefined;
}
