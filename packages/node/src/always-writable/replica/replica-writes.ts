/**
 * Runs and commits the writes that this node coordinates. The writes of a batch share an engine batch, except that two
 * writes of one slot never do: the second must read what the first has stored.
 *
 * - A record is read and inserted into the memtable in one synchronous section, so no two writes build on the same base.
 * - A write that is refused or postponed changes nothing: not the slot's sums, and not its tenure.
 * - A write that changes nothing waits for the disk like any other, because its reply depends on earlier writes.
 */
import type { OpenIntents } from './decisions/open-intents.ts';
import { WriteBatch } from '@kvd/lsm';
import { ColdRead, type ReadMode, TRANSIENT, TRANSIENT_NO_WAIT } from '@kvd/lsm/internal';
import { type Durability, FAMILY, storageKey } from '@kvd/replication';
import { needsNoValue } from '@kvd/replication/internal';
import type { Job } from '../../database/executor/long-work.ts';
import { TAKES_LONG } from '../../resources/request-budget.ts';
import type { RunningBatch, RunningWrite } from '../requests/stages.ts';
import { type CommandRunner, declined, type LoggedEffect, type Ran } from './commands/command-runner.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import { LeaseUsedUp } from './dot-issuer.ts';
import type { LongRun } from './long-writes/long-run.ts';
import type { LongWrites } from './long-writes/long-writes.ts';
import { OperationRunner } from './operation-runner.ts';
import type { RecordStore } from './records/record-store.ts';
import {
  buildLongReply,
  isAboutSiblings,
  refusalOfError,
  reasonOfRefusal,
  type UnfinishedCommands,
} from './replica-contract.ts';
import { failed, type Refusal } from '../requests/refusals.ts';

/** Once a batch has produced this many bytes of records and replies, its remaining writes wait for a later turn. */
const BATCH_BYTES_MAX = 128 * 1024;

const TOO_LATE = declined('quorum', 'the write timed out while it waited at its coordinator');

const ABANDONED = declined('refused', 'the coordinator was paused while it had the write');

/** The parameters that a group of writes keeps while it waits to run on the local replica. */
interface Terms {
  readonly durability: Durability;
  /** The ring's epoch when the wait began. */
  readonly epoch: number;
  /** How an operation reads its record. It waits on the main thread only if the record has just been loaded. */
  readonly mode?: ReadMode | undefined;
}

/** The state of a group of writes, from when they start to run until they are durable. */
interface Run extends Terms {
  /** Writes that are in the engine batch, which is not committed yet. */
  uncommitted: RunningWrite[];
  readonly committed: RunningWrite[];
  /** Operations whose records must be loaded first. */
  cold?: RunningWrite[] | undefined;
  /** The number of commits that are not durable yet, plus one while the run itself is in progress. */
  open: number;
  error: Error | undefined;
}

interface WriteParts {
  readonly store: RecordStore;
  readonly longWrites: LongWrites;
  readonly commands: CommandRunner;
  readonly intents: OpenIntents;
}

export class ReplicaWrites {
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  readonly #commands: CommandRunner;
  readonly #operations: OperationRunner;
  readonly #longWrites: LongWrites;
  readonly #intents: OpenIntents;
  readonly #batch = new WriteBatch();

  constructor(dependencies: ReplicaDependencies, { store, longWrites, commands, intents }: WriteParts) {
    this.#intents = intents;
    this.#longWrites = longWrites;
    this.#deps = dependencies;
    this.#store = store;
    this.#commands = commands;
    this.#operations = new OperationRunner(dependencies, store, commands);
  }

  /** Runs the writes, and reports each result to the write's batch. Writes of the same batch must be adjacent. */
  coordinate(writes: readonly RunningWrite[], durability: Durability): void {
    const { epoch } = this.#deps.placement.ring;
    let hasWaited = false;
    this.#deps.dots.whenReady((error) => {
      if (hasWaited || error !== undefined) this.#resume(writes, { durability, epoch }, error);
      else this.#run(writes, durability);
    });
    hasWaited = true;
  }

  /**
   * Resumes writes that began to wait when the ring had the given `epoch`. They are checked again, because the local
   * replica may have missed writes, or the client may have given up and written again. `error` is set if no dots are
   * available.
   */
  #resume(writes: readonly RunningWrite[], { durability, epoch, mode }: Terms, error?: Error): void {
    const ready = this.#stillWanted(writes, epoch, error);
    if (ready.length > 0) this.#run(ready, durability, mode);
  }

  /** Returns the writes that may still run after their wait, and refuses the others. */
  #stillWanted(writes: readonly RunningWrite[], epoch: number, error?: Error): readonly RunningWrite[] {
    const ready: RunningWrite[] = [];
    for (const write of writes) {
      const isLate = this.#deps.clock.monotonicMs() >= write.batch.deadline;
      const refusal = isLate ? TOO_LATE : this.#commands.refusalAfterWait(write, epoch);
      const other = write.batch.refusalOf(write.received);
      if (error !== undefined) this.#refuse(write, failed(reasonOfRefusal(error), error.message));
      else if (refusal !== undefined) this.#refuse(write, refusal.refused);
      else if (other !== undefined) this.#refuse(write, other);
      else ready.push(write);
    }
    return ready;
  }

  /**
   * Runs a long write. The other owners receive it as soon as it is logged, and store its records in parallel with this
   * node.
   */
  *#runLong(write: RunningWrite, { durability, epoch }: Terms): Job {
    if (this.#stillWanted([write], epoch).length === 0) return;
    const long = yield* this.#commands.runInSteps(write);
    const refusal = write.received.status === 'answered' ? TOO_LATE : this.#commands.refusalAfterWait(write, epoch);
    if (refusal !== undefined) return this.#refuse(write, refusal.refused);
    const run: Run = { durability, epoch, uncommitted: [], committed: [], open: 1, error: undefined };
    this.#batch.clear().waitForRoom();
    this.#add(run, write, long);
    this.#commit(run);
    if (run.committed.length === 0) return;
    const { unapplied, ...effect } = write.effect as LoggedEffect;
    write.effect = effect;
    write.batch.merged([write]);
    if (unapplied === undefined) return this.#close(run);
    yield* this.#longWrites.apply(unapplied, durability, (error) => {
      run.error ??= error;
      this.#close(run);
    });
  }

  /**
   * Postpones the writes whose slot has an open intent, and returns the others. The postponed writes run together as
   * soon as the intent ends, before the slot's next intent.
   */
  #waitForIntents(writes: readonly RunningWrite[], terms: Terms): readonly RunningWrite[] {
    const isHeld = ({ slot }: RunningWrite): boolean => this.#intents.holds(slot);
    if (this.#intents.isIdle || !writes.some(isHeld)) return writes;
    for (const [slot, waiting] of Map.groupBy(writes.filter(isHeld), (write) => write.slot)) {
      forEachBatch(waiting, (batch, own) => batch.postponed(own));
      this.#intents.wait(slot, () => this.#resume(waiting, terms));
    }
    return writes.filter((write) => !isHeld(write));
  }

  #run(all: readonly RunningWrite[], durability: Durability, mode?: ReadMode): void {
    const { clock, placement, scheduler } = this.#deps;
    const { epoch } = placement.ring;
    const writes = this.#waitForIntents(all, { durability, epoch });
    const run: Run = {
      durability,
      epoch,
      mode,
      uncommitted: [],
      committed: [],
      cold: undefined,
      open: 1,
      error: undefined,
    };
    const untilMs = writes.length > 1 ? clock.monotonicMs() + scheduler.workMs : Infinity;
    let [next, bytes] = [0, 0];
    this.#batch.clear().waitForRoom();
    while (next < writes.length && bytes < BATCH_BYTES_MAX) {
      const write = writes[next++] as RunningWrite;
      this.#add(run, write);
      bytes += (write.effect.state?.length ?? 0) + (write.effect.result.value?.length ?? 0);
      // Check the time only after commands. Other operations take long only if they are large, which `bytes` limits.
      if (write.operation.type === 'commands' && clock.monotonicMs() > untilMs) break;
    }
    this.#commit(run);
    if (run.cold !== undefined) this.#load(run.cold, run);
    if (next < writes.length) {
      const rest = writes.slice(next);
      forEachBatch(rest, (batch, own) => batch.postponed(own));
      scheduler.later(() => this.#resume(rest, { durability, epoch, mode }));
    }
    forEachBatch(run.committed, (batch, own) => batch.merged(own));
    this.#close(run);
  }

  /**
   * Runs the write and adds its changes to the engine batch. A refused or postponed write leaves nothing in the batch.
   */
  #add(run: Run, write: RunningWrite, long?: LongRun): void {
    const { dots } = this.#deps;
    const { slot, received, operation } = write;
    if (!this.#longWrites.isIdle && long === undefined && this.#longWrites.holds(slot))
      return this.#longWrites.wait(slot, this.#postpone(write, run));
    for (const other of run.uncommitted) {
      if (other.slot !== slot) continue;
      this.#commit(run);
      break;
    }
    const batch = this.#batch;
    batch.savepoint();
    let ran: Ran;
    try {
      ran =
        operation.type === 'commands'
          ? this.#commands.write(write, operation, batch, long)
          : this.#operations.run(write, batch, run.mode ?? TRANSIENT_NO_WAIT);
    } catch (error) {
      batch.rollback();
      if (error instanceof ColdRead) return void (run.cold ??= []).push(write);
      if (error === TAKES_LONG) {
        dots.unsaved(slot);
        write.batch.postponed([write]);
        return this.#longWrites.start(slot, this.#runLong(write, run));
      }
      this.#store.undo(slot);
      if (isAboutSiblings(error)) this.#store.counters.siblingsRefused++;
      if (!(error instanceof LeaseUsedUp)) return this.#refuse(write, refusalOfError(error));
      return dots.leaseMore(this.#postpone(write, run));
    }
    // Drop the write if its client may already have an answer from another coordinator. This check comes after the
    // write has its timestamps, because the node may pause at any point. A write with timestamps from after the pause
    // would hide what its client has written since it got that answer.
    if ('state' in ran && ran.state !== undefined && received.origin.isAbandoned?.(operation)) {
      this.#store.undo(slot);
      this.#deps.onUndone();
      ran = ABANDONED;
    }
    if (!('state' in ran) || ran.state === undefined) {
      // The write's changes to the slot's tenure go into the slot's next commit.
      batch.rollback();
      dots.unsaved(slot);
    }
    if ('state' in ran) {
      const bytes = (ran.state?.length ?? 0) + (ran.result.value?.length ?? 0);
      // Count a large result's memory, and call `keepAlive` now. The buffers that built the result are already garbage,
      // and the result is about to be copied into messages.
      if (this.#deps.memory.hold(received, bytes)) this.#deps.scheduler.keepAlive();
      write.effect = ran;
      run.uncommitted.push(write);
    } else if ('refused' in ran) this.#refuse(write, ran.refused);
    else if ('unfinished' in ran) this.#buildLongReply(write, ran.unfinished, ran.context);
    else ran.diskWait.whenLoaded(this.#postpone(write, run));
  }

  /** Postpones the operations until all their records are loaded, so that they still share a batch. */
  #load(writes: readonly RunningWrite[], { durability, epoch }: Terms): void {
    const { engine, scheduler, dots } = this.#deps;
    forEachBatch(writes, (batch, own) => batch.postponed(own));
    engine.prefetch(
      writes.flatMap(({ address, slot }) => [storageKey(address, FAMILY.records), ...dots.keysToLoad(slot)]),
      () => scheduler.request(() => this.#resume(writes, { durability, epoch, mode: TRANSIENT }), 1),
      { values: !writes.every(({ operation }) => needsNoValue(operation)) },
    );
  }

  /**
   * Returns a function that resumes the write. The write resumes in a later turn, because the engine batch may be in
   * use.
   */
  #postpone(write: RunningWrite, { durability, epoch }: Terms): (error?: Error) => void {
    write.batch.postponed([write]);
    return (error) => this.#deps.scheduler.later(() => this.#resume([write], { durability, epoch }, error));
  }

  /** Commits the engine batch, and begins a new one. If the engine refuses the batch, it does so synchronously. */
  #commit(run: Run): void {
    const writes = run.uncommitted;
    if (writes.length === 0) return;
    run.uncommitted = [];
    run.open++;
    let hasReturned = false;
    let refusal: Error | undefined;
    this.#deps.engine.commit(this.#batch, run.durability, (error) => {
      if (error !== undefined) for (const { slot } of writes) this.#store.undo(slot);
      if (hasReturned) run.error ??= error;
      else refusal = error;
      this.#close(run);
    });
    hasReturned = true;
    this.#batch.clear().waitForRoom();
    if (refusal !== undefined) this.#deps.onUndone();
    if (refusal === undefined) {
      for (const write of writes) {
        run.committed.push(write);
        if (write.effect.state !== undefined) this.#store.counters.coordinated++;
      }
    } else if (writes.length === 1 || reasonOfRefusal(refusal) !== 'overload') {
      for (const write of writes) write.batch.refused(write, failed(reasonOfRefusal(refusal), refusal.message));
    } else {
      // A nearly full disk accepts only deletes. Retry the writes one by one, so that no delete is refused together
      // with other writes.
      for (const write of writes) {
        this.#add(run, write);
        this.#commit(run);
      }
    }
  }

  #close(run: Run): void {
    if (--run.open === 0) forEachBatch(run.committed, (batch) => batch.stored(run.error));
  }

  /**
   * Refuses the write. If its commands were waiting for a collection's elements to be counted, ends that wait, so that
   * the counting may stop.
   */
  #refuse(write: RunningWrite, refusal: Refusal): void {
    if (write.operation.type === 'commands') this.#deps.summaries.endWait(write.address);
    write.batch.refused(write, refusal);
  }

  /** Builds the long reply of a strict read. */
  #buildLongReply(write: RunningWrite, reply: UnfinishedCommands, context: Uint8Array): void {
    write.batch.postponed([write]);
    buildLongReply(this.#deps.scheduler, reply, (value, error) => {
      if (value === undefined) return write.batch.refused(write, refusalOfError(error));
      write.effect = { state: undefined, context, result: { applied: false, value } };
      write.batch.merged([write]);
      write.batch.stored();
    });
  }
}

/** Calls `visit` for each run of adjacent writes with the same batch. */
function forEachBatch(
  writes: readonly RunningWrite[],
  visit: (batch: RunningBatch, own: RunningWrite[]) => void,
): void {
  for (let from = 0, to = 0; from < writes.length; from = to) {
    const { batch } = writes[from] as RunningWrite;
    while (to < writes.length && (writes[to] as RunningWrite).batch === batch) to++;
    visit(batch, writes.slice(from, to));
  }
}
