/**
 * Tracks the collections of which this replica may hold only a part of a write.
 *
 * Hints and repairs deliver a missed write element by element. Its coordinator has all of them, and may be the only
 * owner that does. So a comparison (collection-sync.ts) must include that node while the elements arrive, even if it
 * is slow and R other owners have answered.
 */
import type { Millis } from '@kvd/replication';
import { SizedCache } from '../../../runtime/sized-cache.ts';

/**
 * A younger write is still being replicated as a whole. Its elements come early when this node takes over from a paused
 * coordinator, and requests must not wait for that node.
 */
const IN_FLIGHT_MS = 1000;
/** A delivery has ended or stalled when no new element has arrived for this long. */
const DELIVERY_GAP_MS = 3000;
const BYTES_MAX = 1024 * 1024;
const COLLECTION_BYTES = 256;
const NONE: readonly string[] = [];

export class MissedWrites {
  /** By collection and coordinator: when the latest element arrived. */
  readonly #arrivals = new SizedCache<Map<string, Millis>>({ bytesMax: BYTES_MAX });
  readonly #now: () => Millis;
  #lastArrivalMs: Millis = -Infinity;

  constructor(now: () => Millis) {
    this.#now = now;
  }

  /** True if `coordinatorsOf` is empty for every collection. */
  get isIdle(): boolean {
    return !this.#isRecent(this.#lastArrivalMs);
  }

  /** An element that was written `ageMs` ago has arrived without the rest of its write. */
  arrived(collection: string, coordinator: string, ageMs: Millis): void {
    if (ageMs < IN_FLIGHT_MS) return;
    this.#lastArrivalMs = this.#now();
    const arrivals = this.#arrivals.get(collection) ?? new Map<string, Millis>();
    this.#arrivals.set(collection, arrivals.set(coordinator, this.#lastArrivalMs), COLLECTION_BYTES);
  }

  /** The collection has been compared with the node, or cannot be. */
  forget(collection: string, coordinator: string): void {
    this.#arrivals.get(collection)?.delete(coordinator);
  }

  /** The nodes whose writes to the collection are arriving. */
  coordinatorsOf(collection: string): readonly string[] {
    const arrivals = this.#arrivals.get(collection);
    if (arrivals === undefined) return NONE;
    return [...arrivals].filter(([, atMs]) => this.#isRecent(atMs)).map(([node]) => node);
  }

  #isRecent(atMs: Millis): boolean {
    return this.#now() < atMs + DELIVERY_GAP_MS;
  }
}
