/**
 * Runs and commits the writes that this node coordinates.
 *
 * - A record is read and inserted into the memtable in one synchronous section, so no two writes build on the same base.
 * - A batch that the engine has refused changes nothing: not the slot's sums, and not its tenure.
 */
import type { Buffer } from 'node:buffer';
import { type Durability, WriteBatch } from '@kvd/lsm';
import {
  buildsOnHeld,
  type CoordinateRequest,
  encodeResults,
  type SequenceResult,
  type FailureReason,
  slotOfAddress,
} from '@kvd/replication';
import { LeaseUsedUp } from './dot-issuer.ts';
import { isCurrent } from './known-address.ts';
import {
  type CoordinateCallbacks,
  detailOfError,
  isAboutSiblings,
  reasonOfError,
  reasonOfRefusal,
  type ReplicaDependencies,
  type UnfinishedCommands,
} from './replica-contract.ts';
import type { RecordStore } from './record-store.ts';
import { type Ran, WriteRunner } from './write-runner.ts';

const STILL_REBUILDING = 'the coordinator is rebuilding its replica, and has not heard from an owner that is in sync';

export class ReplicaWrites {
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  readonly #runner: WriteRunner;
  readonly #batch = new WriteBatch();

  constructor(dependencies: ReplicaDependencies, store: RecordStore) {
    this.#deps = dependencies;
    this.#store = store;
    this.#runner = new WriteRunner(dependencies, store);
  }

  /** Runs one write here; see CoordinateRequest. */
  coordinate(request: CoordinateRequest, callbacks: CoordinateCallbacks): void {
    const { epoch } = this.#deps.placement.ring;
    let hasWaited = false;
    this.#deps.dots.whenReady((error) => {
      if (hasWaited) this.#coordinateLater(error, epoch, request, callbacks);
      else if (error !== undefined) callbacks.failed(reasonOfRefusal(error), error.message);
      else this.#coordinateNow(request, callbacks);
    });
    hasWaited = true;
  }

  /**
   * Runs a write that has waited here since the ring of `epoch`. The local copy may have been a sufficient base then,
   * but not now. The client may have given up and written again. `error` says why no dots are available.
   */
  #coordinateLater(
    error: Error | undefined,
    epoch: number,
    request: CoordinateRequest,
    callbacks: CoordinateCallbacks,
  ): void {
    const slot = slotOfAddress(request.address);
    const mayLack =
      (request.isApart === false && this.#store.events.isApart(slot)) || this.#deps.placement.isOutdated(slot, epoch);
    const { operation } = request;
    // A late read is harmless, and leaves less to count for the next request.
    const isRead = operation.type === 'commands' && operation.isReadOnly;
    if (error !== undefined) this.#refuse(request, callbacks, reasonOfRefusal(error), error.message);
    else if (!isRead && this.#deps.clock.monotonicMs() >= request.deadline) {
      this.#refuse(request, callbacks, 'quorum', 'the time of the write was over while it waited at its coordinator');
    } else if (mayLack && buildsOnHeld(operation)) {
      const detail = 'others may have written to the key while the write waited here; try again';
      this.#refuse(request, callbacks, 'outdated', detail);
    } else this.#coordinateNow(request, callbacks);
  }

  /** Fails the write. Its commands may have waited for parts to be counted; that count may now be dropped. */
  #refuse(
    { address, operation }: CoordinateRequest,
    callbacks: CoordinateCallbacks,
    reason: FailureReason,
    detail: string,
  ): void {
    if (operation.type === 'commands') this.#deps.parts.endWait(address);
    callbacks.failed(reason, detail);
  }

  #coordinateNow(request: CoordinateRequest, callbacks: CoordinateCallbacks): void {
    // After damage a sorted set would seem to have fewer members than it has.
    if (request.operation.type === 'commands') this.#deps.countNow(slotOfAddress(request.address));
    const batch = this.#batch.clear().waitForRoom();
    const slot = slotOfAddress(request.address);
    if (!isCurrent(request.address, this.#deps.generations)) {
      this.#store.counters.otherGeneration++;
      const detail = 'the database was emptied while the write was on its way; try again';
      this.#refuse(request, callbacks, 'outdated', detail);
      return;
    }
    if (request.isLacking === false && this.#deps.copies.isMissing(slot)) {
      // Lost data would look deleted, and the delete would spread to the nodes that still have it.
      const detail = 'data of the key were damaged while the request was on its way; try again';
      this.#refuse(request, callbacks, 'outdated', detail);
      return;
    }
    const { operation } = request;
    const { epoch } = this.#deps.placement.ring;
    if (operation.type === 'commands' && !this.#deps.placement.holds(slot)) {
      // It waited here for dots or for a count, and the slot moved away meanwhile.
      this.#refuse(request, callbacks, 'outdated', 'the slot has other owners now; try again');
      return;
    }
    let ran: Ran;
    try {
      if (this.#runner.mayBuildOnDeleted(request)) return this.#refuse(request, callbacks, 'filling', STILL_REBUILDING);
      ran = this.#runner.run(request, batch);
    } catch (error) {
      this.#store.undo(slot);
      if (error instanceof LeaseUsedUp)
        return this.#deps.dots.leaseMore((failure) => this.#coordinateLater(failure, epoch, request, callbacks));
      if (isAboutSiblings(error)) this.#store.counters.siblingsRefused++;
      this.#refuse(request, callbacks, reasonOfError(error), detailOfError(error));
      return;
    }
    if ('isToRunAgain' in ran || 'unfinished' in ran) {
      // The batch is not committed: what it says of the slot's tenure goes into the next one.
      this.#deps.dots.unsaved(slot);
      if ('unfinished' in ran) return this.#tellLater(ran, callbacks);
      return this.#deps.budget.later(() => this.#coordinateLater(undefined, epoch, request, callbacks));
    }
    if ('refused' in ran || ran.state === undefined) return this.#nothingWritten(slot, ran, request, callbacks);
    const { state, context, result } = ran;
    const merged = () => callbacks.merged(state, context, result);
    this.#commitCoordinated(batch, slot, request.durability, callbacks, merged);
  }

  /** Builds a long reply, as much per turn as the budget allows. */
  #tellLater(
    { unfinished, context }: { readonly unfinished: UnfinishedCommands; readonly context: Buffer },
    callbacks: CoordinateCallbacks,
  ): void {
    const { budget } = this.#deps;
    let results: readonly SequenceResult[] | undefined;
    try {
      do results = unfinished.goOn();
      while (results === undefined && !budget.isSpent);
    } catch (error) {
      return callbacks.failed(reasonOfError(error), detailOfError(error));
    }
    if (results === undefined) return budget.later(() => this.#tellLater({ unfinished, context }, callbacks));
    callbacks.unchanged(context, { applied: false, value: encodeResults(results) });
  }

  /**
   * The engine may call back synchronously. Then `stored` is delayed until `merged` has been called. If the engine
   * refused the batch, neither is called, because nothing is stored here.
   */
  #commitCoordinated(
    batch: WriteBatch,
    slot: number,
    durability: Durability,
    callbacks: CoordinateCallbacks,
    merged: () => void,
  ): void {
    let told = false;
    let early: { readonly error: Error | undefined } | undefined;
    this.#commit(batch, slot, durability, (error) => {
      if (told) callbacks.stored(error);
      else early = { error };
    });
    if (early?.error !== undefined) {
      callbacks.failed(reasonOfRefusal(early.error), early.error.message);
      return;
    }
    this.#store.counters.coordinated++;
    told = true;
    merged();
    if (early !== undefined) callbacks.stored();
  }

  #commit(batch: WriteBatch, slot: number, durability: Durability, done: (error?: Error) => void): void {
    this.#deps.engine.commit(batch, durability, (error) => {
      if (error !== undefined) this.#store.undo(slot);
      done(error);
    });
  }

  /**
   * The batch is not committed: what it says of the slot's tenure goes into the next one. What the client is told of the record rests
   * on writes that may still be on their way to the disk: an empty batch waits for them.
   */
  #nothingWritten(
    slot: number,
    ran: Exclude<Ran, { readonly unfinished: unknown } | { readonly isToRunAgain: true }>,
    request: CoordinateRequest,
    callbacks: CoordinateCallbacks,
  ): void {
    this.#deps.dots.unsaved(slot);
    if ('refused' in ran) return this.#refuse(request, callbacks, ran.refused, ran.detail);
    this.#deps.engine.commit(this.#batch.clear(), request.durability, (error) => {
      if (error === undefined) callbacks.unchanged(ran.context, ran.result);
      else callbacks.failed(reasonOfRefusal(error), error.message);
    });
  }
}
