/**
 * Runs and commits the writes that this node coordinates. The writes of a batch share an engine batch, except that two
 * writes of one slot never do: the second must read what the first has stored.
 *
 * - A record is read and inserted into the memtable in one synchronous section, so no two writes build on the same base.
 * - A write that is refused or postponed changes nothing: not the slot's sums, and not its tenure.
 * - A write that changes nothing waits for the disk like any other, because its reply rests on earlier writes.
 */
import { WriteBatch } from '@kvd/lsm';
import { type FailureReason, slotOfAddress } from '@kvd/replication';
import { WORK_MS } from '../runtime/turn-budget.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import { LeaseUsedUp } from './dot-issuer.ts';
import type { RecordStore } from './records/record-store.ts';
import {
  detailOfError,
  isAboutSiblings,
  type LocalWrite,
  reasonOfError,
  reasonOfRefusal,
  type UnfinishedCommands,
  type WriteListener,
} from './replica-contract.ts';
import { buildLongReply } from './replica-reads.ts';
import { type Ran, WriteRunner } from './write-runner.ts';

/** When the records and replies of a batch are this large, its other writes wait for a later turn. */
const BATCH_BYTES_MAX = 128 * 1024;

const TOO_LATE = {
  refused: 'quorum',
  detail: 'the write timed out while it waited at its coordinator',
} as const;

const ABANDONED = { refused: 'refused', detail: 'the coordinator was paused while it had the write' } as const;

/** One batch while it runs, and until it is durable. */
interface Run<Write> {
  readonly listener: WriteListener<Write>;
  /** The ring's epoch when the run began. */
  readonly epoch: number;
  /** Writes that are in the engine batch, which is not committed yet. */
  uncommitted: Write[];
  readonly committed: Write[];
  /** Commits that are not durable yet, and the run itself. */
  open: number;
  error: Error | undefined;
}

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

  /** Runs writes that have one durability. */
  coordinate<Write extends LocalWrite>(writes: readonly Write[], listener: WriteListener<Write>): void {
    const { epoch } = this.#deps.placement.ring;
    let hasWaited = false;
    this.#deps.dots.whenReady((error) => {
      if (hasWaited || error !== undefined) this.#resume(writes, listener, epoch, error);
      else this.#run(writes, listener);
    });
    hasWaited = true;
  }

  /**
   * Runs writes that have waited here since the ring of `epoch`. The local copy may have been a sufficient base then,
   * but not now. The client may have given up and written again. `error` says why no dots are available.
   */
  #resume<Write extends LocalWrite>(
    writes: readonly Write[],
    listener: WriteListener<Write>,
    epoch: number,
    error?: Error,
  ): void {
    const ready: Write[] = [];
    for (const write of writes) {
      const isLate = this.#deps.clock.monotonicMs() >= write.deadline;
      const refusal = isLate ? TOO_LATE : this.#runner.refusalAfterWait(write, epoch);
      const other = write.coordinator?.refusalIfHandedOver(write);
      if (error !== undefined) this.#refuse(write, listener, reasonOfRefusal(error), error.message);
      else if (refusal !== undefined) this.#refuse(write, listener, refusal.refused, refusal.detail);
      else if (other !== undefined) this.#refuse(write, listener, other.reason, other.detail);
      else ready.push(write);
    }
    if (ready.length > 0) this.#run(ready, listener);
  }

  #run<Write extends LocalWrite>(writes: readonly Write[], listener: WriteListener<Write>): void {
    const { clock, placement, budget } = this.#deps;
    const run: Run<Write> = {
      listener,
      epoch: placement.ring.epoch,
      uncommitted: [],
      committed: [],
      open: 1,
      error: undefined,
    };
    const untilMs = writes.length > 1 ? clock.monotonicMs() + WORK_MS : Infinity;
    let [next, bytes] = [0, 0];
    this.#batch.clear().waitForRoom();
    while (next < writes.length && bytes < BATCH_BYTES_MAX) {
      const write = writes[next++] as Write;
      this.#add(run, write);
      bytes += (write.state?.length ?? 0) + (write.result.value?.length ?? 0);
      // Only commands can take long without being large.
      if (write.operation.type === 'commands' && clock.monotonicMs() > untilMs) break;
    }
    this.#commit(run);
    if (next < writes.length) {
      const rest = writes.slice(next);
      const later = listener.postponed(rest);
      budget.later(() => this.#resume(rest, later, run.epoch));
    }
    if (run.committed.length === 0) return;
    listener.merged(run.committed);
    this.#close(run);
  }

  /** Runs the write into the engine batch, or leaves nothing of it there. */
  #add<Write extends LocalWrite>(run: Run<Write>, write: Write): void {
    const { dots, budget } = this.#deps;
    const { listener, epoch } = run;
    const slot = slotOfAddress(write.address);
    for (const { address } of run.uncommitted) {
      if (slotOfAddress(address) !== slot) continue;
      this.#commit(run);
      break;
    }
    const batch = this.#batch;
    batch.savepoint();
    let ran: Ran;
    try {
      ran = this.#runner.run(write, batch);
    } catch (error) {
      batch.rollback();
      this.#store.undo(slot);
      if (isAboutSiblings(error)) this.#store.counters.siblingsRefused++;
      if (!(error instanceof LeaseUsedUp))
        return this.#refuse(write, listener, reasonOfError(error), detailOfError(error));
      const later = listener.postponed([write]);
      // In a later turn: the engine may answer at once, while the engine batch is still in use.
      return dots.leaseMore((failure) => budget.later(() => this.#resume([write], later, epoch, failure)));
    }
    // Asked after the write has its timestamps, because a pause may come at any point. With timestamps from after the
    // pause, it would hide what its client has written since.
    if ('state' in ran && ran.state !== undefined && write.origin?.isAbandoned?.(write.operation)) {
      this.#store.undo(slot);
      ran = ABANDONED;
    }
    if (!('state' in ran) || ran.state === undefined) {
      // What the write has changed of the slot's tenure goes into the slot's next commit.
      batch.rollback();
      dots.unsaved(slot);
    }
    if ('state' in ran) {
      this.#deps.memory.hold(write, (ran.state?.length ?? 0) + (ran.result.value?.length ?? 0));
      write.state = ran.state;
      write.context = ran.context;
      write.result = ran.result;
      write.keyExisted = ran.keyExisted === true;
      write.ranAtMs = ran.ranAtMs ?? 0;
      run.uncommitted.push(write);
    } else if ('refused' in ran) this.#refuse(write, listener, ran.refused, ran.detail);
    else if ('unfinished' in ran) {
      write.context = ran.context;
      this.#buildLongReply(write, ran.unfinished, listener.postponed([write]));
    } else {
      const later = listener.postponed([write]);
      ran.diskWait.whenLoaded(() => budget.later(() => this.#resume([write], later, epoch)));
    }
  }

  /** Commits the engine batch, and begins a new one. The engine refuses within the call, or not at all. */
  #commit<Write extends LocalWrite>(run: Run<Write>): void {
    const writes = run.uncommitted;
    const [first] = writes;
    if (first === undefined) return;
    run.uncommitted = [];
    run.open++;
    let hasReturned = false;
    let refusal: Error | undefined;
    this.#deps.engine.commit(this.#batch, first.durability, (error) => {
      if (error !== undefined) for (const { address } of writes) this.#store.undo(slotOfAddress(address));
      if (hasReturned) run.error ??= error;
      else refusal = error;
      this.#close(run);
    });
    hasReturned = true;
    this.#batch.clear().waitForRoom();
    if (refusal === undefined) {
      for (const write of writes) {
        run.committed.push(write);
        if (write.state !== undefined) this.#store.counters.coordinated++;
      }
    } else if (writes.length === 1 || reasonOfRefusal(refusal) !== 'overload') {
      for (const write of writes) run.listener.refused(write, reasonOfRefusal(refusal), refusal.message);
    } else {
      // A nearly full disk takes deletes only, and they must not be refused with their neighbours.
      for (const write of writes) {
        this.#add(run, write);
        this.#commit(run);
      }
    }
  }

  #close<Write>(run: Run<Write>): void {
    if (--run.open === 0) run.listener.stored(run.error);
  }

  /** Its commands may have waited for elements to be counted; that count may now be dropped. */
  #refuse<Write extends LocalWrite>(
    write: Write,
    listener: WriteListener<Write>,
    reason: FailureReason,
    detail: string,
  ): void {
    if (write.operation.type === 'commands') this.#deps.summaries.endWait(write.address);
    listener.refused(write, reason, detail);
  }

  /** For a strict read with a long reply. */
  #buildLongReply<Write extends LocalWrite>(
    write: Write,
    reply: UnfinishedCommands,
    listener: WriteListener<Write>,
  ): void {
    buildLongReply(this.#deps.budget, reply, (value, error) => {
      if (value === undefined) return listener.refused(write, reasonOfError(error), detailOfError(error));
      write.state = undefined;
      write.result = { applied: false, value };
      listener.merged([write]);
      listener.stored();
    });
  }
}
