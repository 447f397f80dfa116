/**
 * Runs commands that only read at the coordinator of their slot: those that need a whole collection, or several keys at
 * one moment. Nothing is written or replicated. Strict reads are not here: they first give W owners what they have read.
 *
 *   batch ─► pre-read, to meet R ─► the local replica runs the commands ─► each outcome
 *
 * A write that has skipped its pre-read and changed nothing is a read too. It meets R afterwards (`confirm`).
 */
import type { WriteOutcome } from '@kvd/replication';
import { type PreRead, PreReads, type WriteBatchRequest } from '@kvd/replication/internal';
import { PASSED_OVER } from '../../../requests/refusals.ts';
import type { Planned } from '../../../requests/stages.ts';
import { STREAM_WRITE } from '../../../requests/stream-ids.ts';
import type { StageDependencies } from '../stage.ts';

const CONFIRMATION: PreRead = { isRequired: false, ownCopy: 'in-sync', suspects: undefined };

export class CoordinatedReads {
  readonly preReads: PreReads<Planned>;
  readonly #deps: StageDependencies;
  readonly #finish: (read: Planned, outcome: WriteOutcome) => void;
  /** The outcomes that wait for another owner's answer. */
  readonly #unconfirmed = new WeakMap<Planned, WriteOutcome>();
  /** The writes of this event that need one, by their batch. */
  readonly #toConfirm = new Map<WriteBatchRequest<Planned>, Planned[]>();

  constructor(deps: StageDependencies, finish: (read: Planned, outcome: WriteOutcome) => void) {
    this.#deps = deps;
    this.#finish = finish;
    const { self, placement } = deps;
    this.preReads = new PreReads<Planned>({
      self,
      reach: deps.status,
      out: {
        send: (to, message) => deps.send(to, message),
        wakeAt: (at) => deps.wakeAt(at),
        ready: (batch, { startedAt, isFenced }) => {
          if (batch.preRead !== CONFIRMATION) return this.#run(batch, startedAt);
          for (const write of batch.writes)
            finish(write, isFenced ? PASSED_OVER : (this.#unconfirmed.get(write) as WriteOutcome));
        },
        fail: ({ writes }, reason, detail) => {
          for (const read of writes) finish(read, { status: 'failed', reason, detail });
        },
      },
      nextStream: () => deps.nextStream(STREAM_WRITE),
      mayOverrun: deps.mayOverrun,
      headerToCheck: (address) => deps.replica.headerToCheck(address),
      hasMoved: ({ header, writes }) => writes.some(({ slot }) => placement.isOutdated(slot, header.ringEpoch)),
    });
  }

  start(batch: WriteBatchRequest<Planned>, now: number): void {
    if (batch.preRead === undefined) this.#run(batch, now);
    else this.preReads.start(batch, now);
  }

  /** Ends the write of that batch with the outcome, unless another owner says that this node was passed over (fence.ts). */
  confirm(write: Planned, batch: WriteBatchRequest<Planned>, outcome: WriteOutcome): void {
    const deps = this.#deps;
    this.#unconfirmed.set(write, outcome);
    const others = this.#toConfirm.get(batch);
    if (others !== undefined) return void others.push(write);
    const writes = [write];
    this.#toConfirm.set(batch, writes);
    deps.run(() => {
      this.#toConfirm.delete(batch);
      const stream = deps.nextStream(STREAM_WRITE);
      this.preReads.start({ ...batch, stream, preRead: CONFIRMATION, writes }, deps.now());
    });
  }

  #run({ writes: reads, header }: WriteBatchRequest<Planned>, startedAt: number): void {
    const deps = this.#deps;
    deps.replica.reads.run(reads, startedAt + header.remainingMs, (read, outcome) =>
      deps.run(() => this.#finish(read, outcome)),
    );
  }
}
