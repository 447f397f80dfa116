import { ARGUMENT_OVERHEAD_BYTES } from '@kvd/redis';
import type { CommandsOperation } from '@kvd/replication';
import { Holding, type MemoryAccount, SMALL_REQUEST_BYTES, type Stage } from '../../resources/memory-account.ts';
import { bytesAfterDeath, MemoryInUse, tooLargeAfterDeath } from '../../resources/request-budget.ts';
import type { Received } from '../../requests/stages.ts';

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
  readonly #held = new Map<Received, Holding>();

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
    if (bytes < account.shareBytes) return;
    if (this.#deps.backlogBytes() >= account.shareBytes / 2) throw new MemoryInUse();
    // Beyond this limit, a client that does not read its replies is closed.
    if (account.bytesIn('replies') > account.limitBytes) throw new MemoryInUse();
  }

  /** Counts a write that has run, with the size of its records and replies, until `release`. False if it is too small for that. */
  hold(request: Received, bytes: number): boolean {
    if (COPIES * bytes < SMALL_REQUEST_BYTES) return false;
    this.#count(request, 'changes', COPIES * bytes);
    return true;
  }

  /** Counts the addresses that the commands' pre-read will list, until `hold` or `release`. False if it is not their turn. */
  admitsPreRead(request: Received, { commands }: CommandsOperation): boolean {
    const bytes = ARGUMENT_OVERHEAD_BYTES * commands.reduce((sum, { length }) => sum + length, 0);
    if (bytes < SMALL_REQUEST_BYTES || this.#held.has(request)) return true;
    if (!this.#deps.account.admits('forwarded', bytes)) return false;
    this.#count(request, 'forwarded', bytes);
    return true;
  }

  release(request: Received): void {
    if (this.#held.size === 0) return;
    this.#held.get(request)?.release();
    this.#held.delete(request);
  }

  #count(request: Received, stage: Stage, bytes: number): void {
    this.release(request);
    const holding = new Holding(this.#deps.account, stage);
    holding.set(bytes);
    this.#held.set(request, holding);
  }
}
