import { type MemoryAccount, SMALL_REQUEST_BYTES } from '../requests/memory-account.ts';
import { bytesAfterDeath, MemoryInUse, tooLargeAfterDeath } from './transactions/request-budget.ts';
import type { Received } from '../requests/stages.ts';

/** Until its outcome, a write is in its bundle, in the memtable, and in the messages to two other owners. */
const COPIES = 4;

export interface CoordinatorMemoryDependencies {
  readonly account: MemoryAccount;
  readonly maxValueBytes: number;
  /** What answered writes still hold: memtables that await their flush, and messages to slower owners. */
  readonly backlogBytes: () => number;
  readonly unsentReplyBytes: () => number;
  /** An owner of the slot that cannot be reached, if there is one. */
  readonly lostOwner: (slot: number) => string | undefined;
}

export class CoordinatorMemory {
  readonly #deps: CoordinatorMemoryDependencies;
  readonly #held = new Map<Received, number>();

  constructor(dependencies: CoordinatorMemoryDependencies) {
    this.#deps = dependencies;
  }

  /** Throws TooMuch if the request may not take this much of its limit now. */
  check({ slot, sending }: Received, bytes: number, limitBytes: number): void {
    const { account, maxValueBytes, lostOwner } = this.#deps;
    const cautiousBytes = bytesAfterDeath(limitBytes, maxValueBytes);
    const lost = sending?.repeated && bytes > cautiousBytes ? lostOwner(slot) : undefined;
    if (lost !== undefined) throw tooLargeAfterDeath(lost, cautiousBytes);
    if (!account.admits('changes', bytes)) throw new MemoryInUse();
    // The transport would drop a reply beyond the account's limit, although its write has happened.
    if (this.#deps.unsentReplyBytes() >= account.limitBytes / 2) throw new MemoryInUse();
    if (bytes >= account.shareBytes && this.#deps.backlogBytes() >= account.shareBytes / 2) throw new MemoryInUse();
  }

  /** Counts a write that has run, with the size of its records and replies, until `release`. False if it is too small for that. */
  hold(request: Received, bytes: number): boolean {
    if (COPIES * bytes < SMALL_REQUEST_BYTES) return false;
    this.release(request);
    this.#held.set(request, COPIES * bytes);
    this.#deps.account.add('changes', COPIES * bytes);
    return true;
  }

  release(request: Received): void {
    const bytes = this.#held.size === 0 ? undefined : this.#held.get(request);
    if (bytes === undefined) return;
    this.#held.delete(request);
    this.#deps.account.add('changes', -bytes);
  }
}
