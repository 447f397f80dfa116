/**
 * Runs commands that only read on the local replica. They need no dot, no engine batch and no sync. Work that does not
 * fit into one turn of the event loop continues in later ones.
 */
import { WriteBatch } from '@kvd/lsm';
import { encodeResults, type SequenceResult, slotOfAddress, type WriteOutcome } from '@kvd/replication';
import { WORK_MS } from '../runtime/turn-budget.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import type { RecordStore } from './records/record-store.ts';
import { detailOfError, type LocalWrite, reasonOfError, type UnfinishedCommands } from './replica-contract.ts';
import { type Ran, WriteRunner } from './write-runner.ts';

/** When the replies of a batch are this large, its other reads wait for a later turn. */
const BATCH_BYTES_MAX = 128 * 1024;

const TOO_LATE: WriteOutcome = {
  status: 'failed',
  reason: 'quorum',
  detail: 'the coordinator is still reading the key from a slow disk, or counting its elements; try again',
};

type ReadDone<Read> = (read: Read, outcome: WriteOutcome) => void;

export class ReplicaReads {
  readonly #deps: ReplicaDependencies;
  readonly #runner: WriteRunner;
  /** Takes what a read finds out about its slot's tenure. It is never committed: the slot's next write saves that. */
  readonly #scratch = new WriteBatch();

  constructor(dependencies: ReplicaDependencies, store: RecordStore) {
    this.#deps = dependencies;
    this.#runner = new WriteRunner(dependencies, store);
  }

  /** `done` is called once for each read, possibly within this call. */
  run<Read extends LocalWrite>(reads: readonly Read[], done: ReadDone<Read>): void {
    const { clock, placement } = this.#deps;
    const { epoch } = placement.ring;
    const untilMs = clock.monotonicMs() + WORK_MS;
    let bytes = 0;
    for (const [i, read] of reads.entries()) {
      if (i > 0 && (bytes >= BATCH_BYTES_MAX || clock.monotonicMs() > untilMs)) this.#runLater(read, epoch, done);
      else bytes += this.#run(read, epoch, done);
    }
  }

  #runLater<Read extends LocalWrite>(read: Read, epoch: number, done: ReadDone<Read>): void {
    this.#deps.budget.later(() => {
      const stale = this.#runner.refusalAfterWait(read, epoch);
      if (stale === undefined) this.#run(read, epoch, done);
      else this.#refuse(read, stale, done);
    });
  }

  /** Returns the size of the reply, if it is ready. */
  #run<Read extends LocalWrite>(read: Read, epoch: number, done: ReadDone<Read>): number {
    const { dots, clock } = this.#deps;
    let ran: Ran;
    try {
      ran = this.#runner.run(read, this.#scratch.clear());
    } catch (error) {
      ran = { refused: reasonOfError(error), detail: detailOfError(error) };
    }
    if (this.#scratch.count > 0) dots.unsaved(slotOfAddress(read.address));
    if ('state' in ran) {
      done(read, { status: 'ok', context: ran.context, acknowledged: 0, hinted: 0, result: ran.result });
      return ran.result.value?.length ?? 0;
    }
    if ('refused' in ran) this.#refuse(read, ran, done);
    else if ('unfinished' in ran) this.#buildLongReply(ran, (outcome) => done(read, outcome));
    else if (clock.monotonicMs() < read.deadline) ran.diskWait.whenLoaded(() => this.#runLater(read, epoch, done));
    else {
      done(read, TOO_LATE);
      // Go on counting, so that less is left for the next request.
      ran.diskWait.whenLoaded(() => this.#runLater(read, epoch, () => {}));
    }
    return 0;
  }

  #refuse<Read extends LocalWrite>(read: Read, ran: Extract<Ran, { refused: unknown }>, done: ReadDone<Read>): void {
    this.#deps.summaries.endWait(read.address);
    done(read, { status: 'failed', reason: ran.refused, detail: ran.detail });
  }

  #buildLongReply(ran: Extract<Ran, { unfinished: unknown }>, done: (outcome: WriteOutcome) => void): void {
    buildLongReply(this.#deps.budget, ran.unfinished, (value, error) =>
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
  budget: ReplicaDependencies['budget'],
  unfinished: UnfinishedCommands,
  done: (value: Uint8Array | undefined, error?: unknown) => void,
): void {
  const { diskWait } = unfinished;
  let results: readonly SequenceResult[] | undefined;
  try {
    while (results === undefined && diskWait.isReady()) {
      results = diskWait.run(() => unfinished.goOn());
      if (budget.isSpent) break;
    }
  } catch (error) {
    return done(undefined, error);
  }
  if (results === undefined) diskWait.whenLoaded(() => budget.later(() => buildLongReply(budget, unfinished, done)));
  else done(encodeResults(results));
}
