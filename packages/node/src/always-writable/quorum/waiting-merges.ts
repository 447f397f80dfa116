/**
 * Keeps the order of a slot's requests while writes from other coordinators wait for this node's disk.
 *
 * Invariant: a later write, pre-read or comparison of a slot does not overtake a merge that waits, whoever has sent it.
 * Fences and receipts depend on that order. Their loads still overlap. Plain reads pass, because this node has not
 * acknowledged a merge that waits.
 *
 * When the requests take too much memory, the oldest ones run at once and read synchronously. That slows their senders
 * down.
 */
import { type Engine, KEY_BYTES_MAX } from '@kvd/lsm';
import { FAMILY, isElement, keyAddressOf, slotOfAddress, storageKey } from '@kvd/replication';
import { isAddress } from '../replica/records/known-address.ts';
import type { RequestEffects } from '../requests/stages.ts';

export const WAITING_BYTES_MAX = 16 * 1024 * 1024;
/** A record's objects, and its block in the cache. */
const RECORD_BYTES = 4096;
/** Searching the caches for more records of one request would hold the event loop. */
const RECORDS_MAX = 1024;

interface Waiting {
  readonly run: () => void;
  readonly slots: ReadonlySet<number>;
  readonly bytes: number;
  /** The next request in each of its slots. */
  readonly followers: Waiting[];
  /** Its own load, and the requests that it follows. */
  waitsFor: number;
}

export class WaitingMerges {
  /** True while no request waits. */
  isIdle = true;
  readonly #engine: Pick<Engine, 'prefetch'>;
  readonly #effects: Pick<RequestEffects, 'run'>;
  /** Oldest first. */
  readonly #waiting = new Set<Waiting>();
  readonly #lastOfSlot = new Map<number, Waiting>();
  #bytes = 0;
  #bytesMax = WAITING_BYTES_MAX;

  constructor(engine: Pick<Engine, 'prefetch'>, effects: Pick<RequestEffects, 'run'>) {
    this.#engine = engine;
    this.#effects = effects;
  }

  holds(slot: number): boolean {
    return this.#lastOfSlot.has(slot);
  }

  /** Whether a request for these records must go through `add`. */
  holdsAny(items: readonly (Uint8Array | { readonly address: Uint8Array })[]): boolean {
    return items.some((item) => this.holds(slotOfAddress('address' in item ? item.address : item)));
  }

  /**
   * Calls `run` once, within an event, when the outlines of the records are loaded and the earlier requests of their slots
   * have run. `valueBytes`: the size of the request's values.
   */
  add(addresses: readonly Uint8Array[], valueBytes: number, run: () => void): void {
    const valid = addresses.filter((address) => address.length < KEY_BYTES_MAX && isAddress(address));
    const keys = valid.slice(0, RECORDS_MAX).flatMap(keysOf);
    const slots = new Set(valid.map((address) => slotOfAddress(address)));
    const bytes = valueBytes + keys.length * RECORD_BYTES;
    const request: Waiting = { run, slots, bytes, followers: [], waitsFor: 1 };
    for (const slot of slots) {
      const last = this.#lastOfSlot.get(slot);
      this.#lastOfSlot.set(slot, request);
      if (last === undefined) continue;
      last.followers.push(request);
      request.waitsFor++;
    }
    this.#waiting.add(request);
    this.isIdle = false;
    this.#bytes += bytes;
    this.#engine.prefetch(keys, () => this.#endWait(request), { values: false });
    if (this.#bytes > this.#bytesMax) this.#effects.run(() => this.#runOldest());
  }

  /** Runs all waiting requests now. No later one waits. */
  stop(): void {
    this.#bytesMax = -1;
    this.#runOldest();
  }

  #endWait(request: Waiting): void {
    if (--request.waitsFor === 0) this.#effects.run(() => this.#run(request));
  }

  #runOldest(): void {
    for (const oldest of this.#waiting) if (this.#bytes > this.#bytesMax) this.#run(oldest);
  }

  #run(request: Waiting): void {
    if (!this.#waiting.delete(request)) return;
    this.isIdle = this.#waiting.size === 0;
    this.#bytes -= request.bytes;
    for (const slot of request.slots) if (this.#lastOfSlot.get(slot) === request) this.#lastOfSlot.delete(slot);
    request.run();
    for (const follower of request.followers) this.#endWait(follower);
  }
}

/** The merge of an element also reads the header and the summary of its collection. */
function keysOf(address: Uint8Array, at: number, all: readonly Uint8Array[]): readonly Buffer[] {
  const [own, key] = [storageKey(address, FAMILY.records), keyAddressOf(address)];
  const isLastOfKey = at === all.length - 1 || !key.equals(keyAddressOf(all[at + 1] as Uint8Array));
  return isElement(address) && isLastOfKey
    ? [own, storageKey(key, FAMILY.records), storageKey(key, FAMILY.parts)]
    : [own];
}
