/**
 * Runs commands that only read on the local replica. They need no dot, no engine batch and no sync. Work that does not
 * fit into one turn of the event loop continues in later ones.
 */
import { WriteBatch } from '@kvd/lsm';
import { encodeResults, type SequenceResult, type WriteOutcome, type CommandsOperation } from '@kvd/replication';
import { WORK_MS } from '../../resources/scheduler.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import type { LongWrites } from './long-writes/long-writes.ts';
import type { RecordStore } from './records/record-store.ts';
import { detailOfError, reasonOfError, type UnfinishedCommands } from './replica-contract.ts';
import { CommandRunner, type CommandsRun, type NotRun } from './command-runner.ts';
import type { Planned } from '../requests/stages.ts';

/** When the replies of a batch are this large, its other reads wait for a later turn. */
const BATCH_BYTES_MAX = 128 * 1024;

const TOO_LATE: WriteOutcome = {
  status: 'failed',
  reason: 'quorum',
  detail: 'the coordinator is still reading the key from a slow disk, or counting its elements; try again',
};

interface ReadBatch {
  /** The ring's epoch when the batch began. */
  readonly epoch: number;
  readonly deadline: number;
  readonly done: (read: Planned, outcome: WriteOutcome) => void;
}

export class ReplicaReads {
  readonly #deps: ReplicaDependencies;
  readonly #runner: CommandRunner;
  readonly #longWrites: LongWrites;
  /** Takes what a read finds out about its slot's tenure. It is never committed: the slot's next write saves that. */
  readonly #scratch = new WriteBatch();

  constructor(dependencies: ReplicaDependencies, store: RecordStore, longWrites: LongWrites) {
    this.#longWrites = longWrites;
    this.#deps = dependencies;
    this.#runner = new CommandRunner(dependencies, store);
  }

  /** `done` is called once for each read, possibly within this call. */
  run(reads: readonly Planned[], deadline: number, done: ReadBatch['done']): void {
    this.#runSome(reads, { epoch: this.#deps.placement.ring.epoch, deadline, done }, false);
  }

  #runSome(reads: readonly Planned[], batch: ReadBatch, hasWaited: boolean): void {
    const { clock } = this.#deps;
    const untilMs = clock.monotonicMs() + WORK_MS;
    for (let i = 0, bytes = 0; i < reads.length; i++) {
      if (i > 0 && (bytes >= BATCH_BYTES_MAX || clock.monotonicMs() > untilMs))
        return this.#runLater(reads.slice(i), batch);
      const read = reads[i] as Planned;
      const stale = hasWaited ? this.#runner.refusalAfterWait(read, batch.epoch) : undefined;
      if (stale === undefined) bytes += this.#run(read, batch);
      else this.#refuse(read, stale, batch);
    }
  }

  #runLater(reads: readonly Planned[], batch: ReadBatch): void {
    this.#deps.scheduler.later(() => this.#runSome(reads, batch, true));
  }

  #runCommands(read: Planned): CommandsRun | NotRun {
    const refusal = this.#runner.refusalOf(read, read.slot);
    if (refusal !== undefined) return refusal;
    this.#runner.observeSeen(read, this.#scratch);
    return this.#runner.run(read, read.operation as CommandsOperation, this.#scratch);
  }

  /** Returns the size of the reply, if it is ready. */
  #run(read: Planned, batch: ReadBatch): number {
    const { dots, clock } = this.#deps;
    const { deadline, done } = batch;
    if (!this.#longWrites.isIdle && this.#longWrites.holds(read.slot)) {
      this.#longWrites.wait(read.slot, () => this.#runLater([read], batch));
      return 0;
    }
    let ran: CommandsRun | NotRun;
    try {
      ran = this.#runCommands(read);
    } catch (error) {
      ran = { refused: reasonOfError(error), detail: detailOfError(error) };
    }
    if (this.#scratch.count > 0) {
      dots.unsaved(read.slot);
      this.#scratch.clear();
    }
    if ('result' in ran) {
      done(read, { status: 'ok', context: ran.context, acknowledged: 0, hinted: 0, result: ran.result });
      return ran.result.value?.length ?? 0;
    }
    if ('refused' in ran) this.#refuse(read, ran, batch);
    else if ('unfinished' in ran) this.#buildLongReply(ran, (outcome) => done(read, outcome));
    else if (clock.monotonicMs() < deadline) ran.diskWait.whenLoaded(() => this.#runLater([read], batch));
    else {
      done(read, TOO_LATE);
      // Go on counting, so that less is left for the next request.
      ran.diskWait.whenLoaded(() => this.#runLater([read], { ...batch, done() {} }));
    }
    return 0;
  }

  #refuse(read: Planned, ran: Extract<NotRun, { refused: unknown }>, { done }: ReadBatch): void {
    this.#deps.summaries.endWait(read.address);
    done(read, { status: 'failed', reason: ran.refused, detail: ran.detail });
  }

  #buildLongReply(ran: Extract<NotRun, { unfinished: unknown }>, done: (outcome: WriteOutcome) => void): void {
    buildLongReply(this.#deps.scheduler, ran.unfinished, (value, error) =>
      done(
        value === undefined
          ? { status: 'failed', reason: reasonOfError(error), detail: detailOfError(error) }
          : { status: 'ok', context: ran.context, acknowledged: 0, hinted: 0, result: { applied: false, value } },
      ),
    );
  }
}

/** Builds as much of the reply in each turn as the budget and the disk allow. `done` gets the encoded results, or the error. */
export function buildLongReply(
  scheduler: ReplicaDependencies['scheduler'],
  unfinished: UnfinishedCommands,
  done: (value: Uint8Array | undefined, error?: unknown) => void,
): void {
  const { diskWait } = unfinished;
  let results: readonly SequenceResult[] | undefined;
  try {
    while (results === undefined && diskWait.isReady()) {
      results = diskWait.run(() => unfinished.goOn());
      if (scheduler.isSpent) break;
    }
  } catch (error) {
    return done(undefined, error);
  }
  if (results === undefined)
    diskWait.whenLoaded(() => scheduler.laterBriefly(() => buildLongReply(scheduler, unfinished, done)));
  else done(encodeResults(results));
}
