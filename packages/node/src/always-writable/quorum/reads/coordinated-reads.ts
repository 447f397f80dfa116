/**
 * Runs read-only commands at the coordinator of their slot, if they need an entire collection or several keys at one
 * point in time. Nothing is written or replicated. Strict reads take the write path instead, because they first
 * replicate what they have read to W owners.
 *
 *   plan ─► pre-read, to meet R ─► the local replica runs the commands, over several turns if need be ─► each outcome
 *
 * A write that has skipped its pre-read and changed nothing is a read too. It meets R afterwards (`confirm`).
 */
import type { OperationResult, RequestHeader, WriteOutcome } from '@kvd/replication';
import { type PreRead, PreReads, type WriteBatchRequest } from '@kvd/replication/internal';
import { STREAM_WRITE } from '../../../cluster/driver/stream-ids.ts';
import type { NotRun } from '../../replica/commands/command-runner.ts';
import { buildLongReply, refusalOfError } from '../../replica/replica-contract.ts';
import { PASSED_OVER } from '../../requests/refusals.ts';
import type { Planned, Received } from '../../requests/stages.ts';
import { type PathDependencies, PlannedBatches } from '../planned-batches.ts';

/** Once a batch has produced this many reply bytes, the batch's remaining reads wait for a later turn. */
const BATCH_BYTES_MAX = 128 * 1024;

const TOO_LATE: WriteOutcome = {
  status: 'failed',
  reason: 'quorum',
  detail: 'the coordinator is still reading the key from a slow disk, or counting its elements; try again',
};

/** The ring's epoch when a batch of reads began, and their deadline. */
type Terms = Readonly<Record<'epoch' | 'deadline', number>>;

const CONFIRMATION: PreRead = { isRequired: false, ownCopy: 'in-sync', suspects: undefined };

/** Called when the attempt to confirm a write with another owner ends. `failure` is set if it was not confirmed. */
type Confirmed = (failure?: WriteOutcome) => void;

export class CoordinatedReads {
  readonly preReads: PreReads<Planned>;
  /** Reads that have no answer yet. */
  inFlight = 0;
  readonly #deps: PathDependencies;
  readonly #planned: PlannedBatches;
  /** The writes that wait for another owner's answer. */
  readonly #unconfirmed = new WeakMap<Planned, Confirmed>();
  /** The writes of this event that need a confirmation, by batch. */
  readonly #toConfirm = new Map<WriteBatchRequest<Planned>, Planned[]>();
  /** The reads that have timed out, and still run. */
  readonly #late = new WeakSet<Planned>();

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

  /** Starts a read. Its origin gets exactly one answer. */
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

  /** Confirms a write of `batch` by asking another owner whether this node was bypassed as coordinator (fence.ts). */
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
    this.#runSome(reads, { epoch: this.#deps.placement.ring.epoch, deadline: startedAt + header.remainingMs }, false);
  }

  #runSome(reads: readonly Planned[], terms: Terms, hasWaited: boolean): void {
    const { now, replica, scheduler } = this.#deps;
    const untilMs = now() + scheduler.workMs;
    for (let i = 0, bytes = 0; i < reads.length; i++) {
      if (i > 0 && (bytes >= BATCH_BYTES_MAX || now() > untilMs)) return this.#runLater(reads.slice(i), terms);
      const read = reads[i] as Planned;
      const stale = hasWaited ? replica.commands.refusalAfterWait(read, terms.epoch) : undefined;
      if (stale === undefined && replica.intents.holds(read.slot))
        replica.intents.wait(read.slot, () => this.#deps.run(() => this.#runSome([read], terms, true)));
      else if (stale !== undefined || replica.longWrites.isIdle || !replica.longWrites.holds(read.slot))
        bytes += this.#runOne(read, terms, stale);
      else replica.longWrites.wait(read.slot, () => this.#runLater([read], terms));
    }
  }

  #runLater(reads: readonly Planned[], terms: Terms): void {
    this.#deps.scheduler.later(() => this.#runSome(reads, terms, true));
  }

  /** Runs one read on the local replica. Returns the size of the reply in bytes, or 0 if no reply is ready. */
  #runOne(read: Planned, terms: Terms, stale: NotRun | undefined): number {
    const { now, replica, scheduler } = this.#deps;
    const ran = stale ?? replica.commands.read(read);
    if ('result' in ran) {
      this.#answer(read, answerOf(ran.context, ran.result));
      return ran.result.value?.length ?? 0;
    }
    if ('refused' in ran) {
      replica.summaries.endWait(read.address);
      this.#answer(read, ran.refused);
    } else if ('unfinished' in ran)
      buildLongReply(scheduler, ran.unfinished, (value, error) =>
        this.#answer(read, value ? answerOf(ran.context, { applied: false, value }) : refusalOfError(error)),
      );
    else {
      if (now() >= terms.deadline) this.#answer(read, TOO_LATE);
      // Resume the read even if it has timed out. It goes on counting the collection's elements, which leaves less work
      // for the next request.
      ran.diskWait.whenLoaded(() => this.#runLater([read], terms));
    }
    return 0;
  }

  #answer(read: Planned, outcome: WriteOutcome): void {
    if (this.#late.has(read)) return;
    if (outcome === TOO_LATE) this.#late.add(read);
    this.#deps.run(() => this.#ran(read, outcome));
  }
}

/** Wraps the result of a read in a `WriteOutcome` that counts no replicas. Nodes send read results in this form. */
export function answerOf(context: Uint8Array, result: OperationResult): WriteOutcome {
  return { status: 'ok', context, acknowledged: 0, hinted: 0, result };
}
