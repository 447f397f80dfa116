/**
 * The asking side's current page of keys in one differing slot: what was asked, what the peer answered, and which of the
 * wanted records are still to be sent.
 */
import type { ExchangeKeysReplyMessage, ReplicaItem } from '../wire/messages.ts';
import type { ReplicaStore } from '../replica-store.ts';
import { isOfSlot, type KeyPage, NO_BYTES } from './keys.ts';

export class SlotRepair {
  readonly slot: number;
  /** The page asked begins after this address; empty: at the start of the slot. */
  #after: Uint8Array = NO_BYTES;
  /** A record could not be read here: the slot is gone through, but not agreed on. */
  failed = false;
  /** True if any record was sent or received. */
  moved = false;
  #page: KeyPage = { keys: [], until: NO_BYTES };
  #reply: Pick<ExchangeKeysReplyMessage, 'wanted' | 'items' | 'covered'> = { wanted: [], items: [], covered: NO_BYTES };
  #wantedIndex = 0;
  #itemIndex = 0;

  constructor(slot: number) {
    this.slot = slot;
  }

  asked(after: Uint8Array, page: KeyPage): void {
    this.#after = after;
    this.#page = page;
  }

  /** Takes the answer. False if it breaks the rules: it makes no progress, or has data that was not requested. */
  answered(reply: ExchangeKeysReplyMessage): boolean {
    const { covered, items, wanted } = reply;
    const { until, keys } = this.#page;
    if (covered.length > 0 && !this.#within(covered, until)) return false;
    const end = covered.length > 0 ? covered : until;
    if (!items.every(({ address }) => isOfSlot(address, this.slot) && this.#within(address, end))) return false;
    if (wanted.length > keys.length || !wanted.every((address) => this.#within(address, end))) return false;
    this.#reply = reply;
    this.#wantedIndex = 0;
    this.#itemIndex = 0;
    if (items.length > 0) this.moved = true;
    return true;
  }

  /**
   * The next wanted records, up to about `bytesMax` bytes and at least one; none: all are sent. Those which are, after the
   * merge, just what the peer has sent are passed over: it holds them. Records that cannot be read are counted.
   */
  nextWanted(
    store: ReplicaStore,
    bytesMax: number,
  ): { readonly items: readonly ReplicaItem[]; readonly errors: number } {
    const items: ReplicaItem[] = [];
    let errors = 0;
    let size = 0;
    for (; this.#wantedIndex < this.#reply.wanted.length && size < bytesMax; this.#wantedIndex++) {
      const address = this.#reply.wanted[this.#wantedIndex]!;
      try {
        const record = store.read(address);
        if (record === undefined || this.#cameFromPeer(address, record)) continue;
        size += address.length + record.length;
        items.push({ address, record });
      } catch {
        errors++;
      }
    }
    if (items.length > 0) this.moved = true;
    if (errors > 0) this.failed = true;
    return { items, errors };
  }

  /** Ends the page. Returns how far the keys were compared; empty: to the end of the slot. */
  endPage(): Uint8Array {
    const { covered } = this.#reply;
    this.#reply = { wanted: [], items: [], covered: NO_BYTES };
    return covered.length > 0 ? covered : this.#page.until;
  }

  #within(address: Uint8Array, end: Uint8Array): boolean {
    return Buffer.compare(address, this.#after) > 0 && (end.length === 0 || Buffer.compare(address, end) <= 0);
  }

  /** Both lists ascend, so one look forward suffices. */
  #cameFromPeer(address: Uint8Array, record: Uint8Array): boolean {
    const { items } = this.#reply;
    for (let item = items[this.#itemIndex]; item !== undefined; item = items[++this.#itemIndex]) {
      const order = Buffer.compare(item.address, address);
      if (order >= 0) return order === 0 && Buffer.compare(item.record, record) === 0;
    }
    return false;
  }
}
