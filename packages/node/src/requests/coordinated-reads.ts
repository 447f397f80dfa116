/**
 * Runs commands that only read at the coordinator of their slot: those that need a whole collection, or several keys at
 * one moment. Nothing is written or replicated. Strict reads are not here: they first give W owners what they have read.
 *
 *   batch ─► pre-read, to meet R ─► the local replica runs the commands ─► each outcome
 */
import { slotOfAddress, type WriteOutcome } from '@kvd/replication';
import { PreReads, type WriteBatchRequest } from '@kvd/replication/internal';
import type { RequestContext } from './driver.ts';
import type { Write } from './request.ts';
import { STREAM_WRITE } from './streams.ts';

export class CoordinatedReads {
  readonly preReads: PreReads<Write>;
  readonly #context: RequestContext;
  readonly #finish: (read: Write, outcome: WriteOutcome) => void;

  constructor(context: RequestContext, finish: (read: Write, outcome: WriteOutcome) => void) {
    this.#context = context;
    this.#finish = finish;
    const { self, placement } = context.parts;
    this.preReads = new PreReads<Write>({
      self,
      reach: context.status,
      out: {
        send: (to, message) => context.send(to, message),
        wakeAt: (at) => context.wakeAt(at),
        ready: (batch, { startedAt }) => this.#run(batch, startedAt),
        fail: ({ writes }, reason, detail) => {
          for (const read of writes) finish(read, { status: 'failed', reason, detail });
        },
      },
      nextStream: () => context.nextStream(STREAM_WRITE),
      hasMoved: ({ header, writes }) =>
        writes.some(({ address }) => placement.isOutdated(slotOfAddress(address), header.ringEpoch)),
    });
  }

  start(batch: WriteBatchRequest<Write>, now: number): void {
    if (batch.preRead === undefined) this.#run(batch, now);
    else this.preReads.start(batch, now);
  }

  #run({ writes: reads, header, isApart }: WriteBatchRequest<Write>, startedAt: number): void {
    const context = this.#context;
    for (const read of reads) {
      read.deadline = startedAt + header.remainingMs;
      read.isApart = isApart;
    }
    context.parts.replica.reads.run(reads, (read, outcome) => context.run(() => this.#finish(read, outcome)));
  }
}
