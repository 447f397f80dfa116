/**
 * A coordinator's part in the node's memory account. The size of a request is known only once it runs. One that outgrows
 * the free memory is undone and sent back, so that its arguments wait at the entry node, which has counted them. It keeps
 * a place in the account's queue, and comes again with a permit for its whole limit (memory-permits.ts).
 */
import { ARGUMENT_OVERHEAD_BYTES } from '@kvd/redis';
import type { CommandsOperation } from '@kvd/replication';
import { Holding, type MemoryAccount, SMALL_REQUEST_BYTES, type Stage } from '../../resources/memory-account.ts';
import { bytesAfterDeath, MemoryInUse, tooLargeAfterDeath } from '../../resources/request-budget.ts';
import type { Timers } from '../../runtime/runtime.ts';
import { MemoryPermits } from './memory-permits.ts';
import type { Received } from '../requests/stages.ts';

/** Until its outcome, a write is in its bundle, in the memtable, and in the messages to two other owners. */
const COPIES = 4;

export interface CoordinatorMemoryDependencies {
  readonly account: MemoryAccount;
  readonly timers: Timers;
  /** The limit on one request. */
  readonly permitBytes: number;
  readonly maxValueBytes: number;
  /** What answered writes still hold: memtables that await their flush, and messages to slower owners. */
  readonly backlogBytes: () => number;
  readonly unsentReplyBytes: () => number;
  /** An owner of the slot that cannot be reached, if there is one. */
  readonly lostOwner: (slot: number) => string | undefined;
}

export class CoordinatorMemory {
  readonly account: MemoryAccount;
  readonly permits: MemoryPermits;
  readonly #deps: CoordinatorMemoryDependencies;
  readonly #held = new Map<Received, Holding>();

  constructor(dependencies: CoordinatorMemoryDependencies) {
    this.#deps = dependencies;
    this.account = dependencies.account;
    this.permits = new MemoryPermits({ ...dependencies, isDrained: (bytes) => this.#isDrained(bytes) });
  }

  /** Throws TooMuch if the request may not take this much of its limit now. */
  check(request: Received, bytes: number, limitBytes: number): void {
    const { slot, sending } = request;
    const { account, maxValueBytes, lostOwner } = this.#deps;
    const cautiousBytes = bytesAfterDeath(limitBytes, maxValueBytes);
    const lost = sending?.repeated && bytes > cautiousBytes ? lostOwner(slot) : undefined;
    if (lost !== undefined) throw tooLargeAfterDeath(lost, cautiousBytes);
    const permittedBytes = this.permits.claim(request);
    // A permit was given when the backlog was low enough for the size that was known then.
    if (permittedBytes !== undefined && (bytes < account.shareBytes || permittedBytes >= account.shareBytes)) return;
    if ((permittedBytes !== undefined || account.admits('changes', bytes)) && this.#isDrained(bytes)) return;
    this.permits.offer(request, bytes);
    throw new MemoryInUse();
  }

  /** Whether earlier requests have left little enough behind for one of this size. */
  #isDrained(bytes: number): boolean {
    const { account, unsentReplyBytes, backlogBytes } = this.#deps;
    // The transport would drop a reply beyond the account's limit, although its write has happened.
    if (unsentReplyBytes() >= account.limitBytes / 2) return false;
    if (bytes < account.shareBytes) return true;
    // Beyond the account's limit, a client that does not read its replies is closed.
    return backlogBytes() < account.shareBytes / 2 && account.bytesIn('replies') <= account.limitBytes;
  }

  /** Counts a write that has run, with the size of its records and replies, until `release`. False if it is too small for that. */
  hold(request: Received, bytes: number): boolean {
    if (COPIES * bytes < SMALL_REQUEST_BYTES) return false;
    this.permits.end(request);
    this.#count(request, 'changes', COPIES * bytes);
    return true;
  }

  /** Counts the addresses that the commands' pre-read will list, until `hold` or `release`. False if it is not their turn. */
  admitsPreRead(request: Received, { commands }: CommandsOperation): boolean {
    const bytes = ARGUMENT_OVERHEAD_BYTES * commands.reduce((sum, { length }) => sum + length, 0);
    if (bytes < SMALL_REQUEST_BYTES || this.#held.has(request)) return true;
    if (this.permits.claim(request) === undefined && !this.account.admits('forwarded', bytes)) {
      this.permits.offer(request, 0);
      return false;
    }
    this.#count(request, 'forwarded', bytes);
    return true;
  }

  release(request: Received): void {
    if (this.permits.count > 0) this.permits.end(request);
    if (this.#held.size === 0) return;
    this.#held.get(request)?.release();
    this.#held.delete(request);
  }

  #count(request: Received, stage: Stage, bytes: number): void {
    this.#held.get(request)?.release();
    const holding = new Holding(this.#deps.account, stage);
    holding.set(bytes);
    this.#held.set(request, holding);
  }
}
