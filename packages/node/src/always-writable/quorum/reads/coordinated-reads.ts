/**
 * Runs commands that only read at the coordinator of their slot: those that need a whole collection, or several keys at
 * one moment. Nothing is written or replicated. Strict reads are not here: they first give W owners what they have read.
 *
 *   plan ─► pre-read, to meet R ─► the local replica runs the commands ─► each outcome
 *
 * A write that has skipped its pre-read and changed nothing is a read too. It meets R afterwards (`confirm`).
 */
import type { RequestHeader, WriteOutcome } from '@kvd/replication';
import { type PreRead, PreReads, type WriteBatchRequest } from '@kvd/replication/internal';
import { PASSED_OVER } from '../../requests/refusals.ts';
import type { Planned, Received } from '../../requests/stages.ts';
import { STREAM_WRITE } from '../../../cluster/driver/stream-ids.ts';
import { type PathDependencies, PlannedBatches } from '../planned-batches.ts';

const CONFIRMATION: PreRead = { isRequired: false, ownCopy: 'in-sync', suspects: undefined };

/** Gets a failure if the write's outcome does not hold. */
type Confirmed = (failure?: WriteOutcome) => void;

export class CoordinatedReads {
  readonly preReads: PreReads<Planned>;
  /** Reads that have no answer yet. */
  inFlight = 0;
  readonly #deps: PathDependencies;
  readonly #planned: PlannedBatches;
  /** The writes that wait for another owner's answer. */
  readonly #unconfirmed = new WeakMap<Planned, Confirmed>();
  /** The writes of this event that need one, by their batch. */
  readonly #toConfirm = new Map<WriteBatchRequest<Planned>, Planned[]>();

  constructor(deps: PathDependencies) {
    this.#deps = deps;
    this.#planned = new PlannedBatches(deps, {
      mustPreRead: () => false,
      refuse: (read, refusal) => this.finish(read, refusal),
      start: (batch, now) => (batch.preRead === undefined ? this.#run(batch, now) : this.preReads.start(batch, now)),
    });
    const { self, placement } = deps;
    this.preReads = new PreReads<Planned>({
      self,
      reach: deps.status,
      out: {
        send: (to, message) => deps.send(to, message),
        wakeAt: (at) => deps.wakeAt(at),
        ready: (batch, { startedAt, isFenced }) => {
          if (batch.preRead !== CONFIRMATION) return this.#run(batch, startedAt);
          for (const write of batch.writes) this.#unconfirmed.get(write)?.(isFenced ? PASSED_OVER : undefined);
        },
        fail: ({ writes, preRead }, reason, detail) => {
          const failure = { status: 'failed', reason, detail } as const;
          for (const each of writes) {
            if (preRead === CONFIRMATION) this.#unconfirmed.get(each)?.(failure);
            else this.#ran(each, failure);
          }
        },
      },
      nextStream: () => deps.nextStream(STREAM_WRITE),
      mayOverrun: deps.mayOverrun,
      headerToCheck: (address) => deps.replica.headerToCheck(address),
      hasMoved: ({ header, writes }) => writes.some(({ slot }) => placement.isOutdated(slot, header.ringEpoch)),
    });
  }

  /** Its origin gets one answer. */
  begin(read: Received, header: RequestHeader, now: number): void {
    const refusal = this.#deps.refusalOf(read);
    this.inFlight++;
    if (refusal !== undefined) this.finish(read, refusal);
    else this.#planned.add(read, header, this.#deps.routes.of(read.slot, read.consistency.n).writes, now);
  }

  finish(read: Received, outcome: WriteOutcome): void {
    this.#planned.undeclared.release(read);
    this.#deps.replica.memory.release(read);
    read.status = 'answered';
    this.inFlight--;
    read.origin.answer(read, outcome);
  }

  #ran({ received }: Planned, outcome: WriteOutcome): void {
    if (!this.#planned.runsAgain(received, outcome)) this.finish(received, outcome);
  }

  /** For a write of that batch: asks another owner whether this node was passed over (fence.ts). */
  confirm(write: Planned, batch: WriteBatchRequest<Planned>, done: Confirmed): void {
    const deps = this.#deps;
    this.#unconfirmed.set(write, done);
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
      deps.run(() => this.#ran(read, outcome)),
    );
  }
}
