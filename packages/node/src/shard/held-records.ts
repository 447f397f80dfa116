/**
 * Reads what this node holds of a record: from the records family if it is an owner, otherwise from hints.
 *
 * Invariant: an unreadable record is never treated as absent. It ends the tenure of its slot, because this node may no
 * longer hold all that it issued in that tenure.
 */
import { type Engine, WriteBatch } from '@kvd/lsm';
import {
  type DottedRecord,
  decodeTrustedRecord,
  encodeRecord,
  FAMILY,
  slotOfAddress,
  storageKey,
} from '@kvd/replication';
import type { Copies } from '../placement/copies.ts';
import type { Placement } from '../placement/placement.ts';
import type { DotIssuer } from './dot-issuer.ts';
import type { HintStore } from './hint-store.ts';
import type { RecordRules } from './record-rules.ts';

export interface HeldRecordsDependencies {
  readonly engine: Engine;
  readonly placement: Placement;
  readonly dots: DotIssuer;
  readonly hints: HintStore;
  readonly copies: Copies;
  readonly rules: RecordRules;
  /** Called with each error that a read throws. */
  readonly unreadable: (error: unknown) => void;
}

export class HeldRecords {
  readonly #deps: HeldRecordsDependencies;

  constructor(dependencies: HeldRecordsDependencies) {
    this.#deps = dependencies;
  }

  /** The record held here as an owner. Throws what the engine throws. */
  read(address: Uint8Array): Buffer | undefined {
    try {
      return this.#deps.engine.getSync(storageKey(address, FAMILY.records));
    } catch (error) {
      this.#deps.unreadable(error);
      throw error;
    }
  }

  ownsAll(fromSlot: number, toSlot: number): boolean {
    const { near: ring, self } = this.#deps.placement;
    return ring.runs().every(({ from, to, row }) => to < fromSlot || from > toSlot || row.includes(self));
  }

  /** What this node has of the record: as a holder of its slot, or in hints. What cannot be read ends the tenure. */
  held(address: Uint8Array, isHolder: boolean): Buffer | undefined {
    try {
      return isHolder ? this.read(address) : this.#fromHints(address);
    } catch (error) {
      this.#retire(slotOfAddress(address));
      throw error;
    }
  }

  /** The engine's checksums have vouched for these bytes. */
  decode(address: Uint8Array, held: Uint8Array): DottedRecord {
    try {
      return decodeTrustedRecord(held);
    } catch (error) {
      this.#retire(slotOfAddress(address));
      throw error;
    }
  }

  #fromHints(address: Uint8Array): Buffer | undefined {
    let all: DottedRecord | undefined;
    for (const bytes of this.#deps.hints.records(address)) {
      all = this.#deps.rules.merge(address, all, decodeTrustedRecord(bytes));
    }
    return all === undefined ? undefined : encodeRecord(all);
  }

  /** The slot's tenure ends: this node may not hold all that it issued in it. */
  #retire(slot: number): void {
    const batch = new WriteBatch();
    this.#deps.dots.retire(slot, 'failed-read', batch);
    this.#deps.engine.commit(batch, 'memory', (error) => {
      if (error !== undefined) this.#deps.dots.unsaved(slot);
    });
  }
}
