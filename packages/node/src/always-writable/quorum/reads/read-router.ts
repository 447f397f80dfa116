/**
 * The entry node's part of a read. The reads of one turn that ask the same replicas leave as one batch: one message to
 * each replica, one tally, one deadline.
 */
import type { Consistency } from '@kvd/replication';
import { ReadBatches } from '@kvd/replication/internal';
import { fitted } from '../../../cluster/keyspaces/consistency.ts';
import { memoryShares } from '../../../settings/memory-shares.ts';
import { type Batch, BATCH_BYTES_MAX, OpenBatches } from '../../requests/open-batches.ts';
import type { ReadReplicas } from '../routing/planner.ts';
import { NEW_AND_ALONE, type Refusal } from '../../requests/refusals.ts';
import { Read } from '../../requests/request.ts';
import { STREAM_READ } from '../../../cluster/driver/stream-ids.ts';
import type { StageDependencies } from '../stage.ts';

/**
 * One in this many batches asks all N replicas, so that read repair happens even with a small R. A KVD.EXPLAIN read never
 * does, so that it shows the same behaviour each time.
 */
const REPAIR_ONE_IN = 16;

export class ReadRouter {
  readonly batches: ReadBatches<Read>;
  readonly #deps: StageDependencies;
  readonly #open: OpenBatches<ReadReplicas, Read>;

  constructor(deps: StageDependencies) {
    this.#deps = deps;
    this.#open = new OpenBatches(deps, (batch) => this.#start(batch));
    const { self, config, status } = deps;
    this.batches = new ReadBatches<Read>({
      self: self,
      reach: status,
      options: { readBytesMax: memoryShares(config.maxMemoryBytes).readBytes },
      out: { send: deps.send, wakeAt: deps.wakeAt, finish: (read, outcome) => read.end(outcome) },
      asksSelfFirst: true,
      nextStream: () => deps.nextStream(STREAM_READ),
    });
  }

  /** Routes the read. It ends exactly once, possibly within this call. */
  read(read: Read): void {
    const deps = this.#deps;
    const { address } = read;
    const replicas = deps.routes.of(read.slot, read.consistency.n).reads[read.consistency.mode];
    const consistency = fitted(read.consistency, replicas.row.length);
    // This node would answer from its own copy alone, and that may be empty only because it is new.
    const isUnsure = consistency.r <= 1 && deps.spread.mayHaveMissedFlush();
    const refusal = deps.refusal() ?? (isUnsure ? NEW_AND_ALONE : undefined);
    if (refusal === undefined && !deps.across.crosses('read', consistency, address)) this.#add(read, replicas);
    else this.#readAlone(read, consistency, refusal);
  }

  #readAlone(read: Read, consistency: Consistency, refusal: Refusal | undefined): void {
    const deps = this.#deps;
    read.deadline = deps.now() + consistency.timeoutMs;
    deps.run(() => {
      if (refusal === NEW_AND_ALONE) deps.spread.exchangeWithAll();
      if (refusal === undefined) this.#readAcross(read, consistency);
      else read.end(refusal);
    });
  }

  #readAcross(read: Read, consistency: Consistency): void {
    const { across, ids, routes, placement } = this.#deps;
    const { address, rule, includes } = read;
    read.ringEpoch = placement.ring.epoch;
    const header = ids.headerOf(read, consistency.timeoutMs);
    across.read(
      { header, consistency, address, rule, includes, done: (outcome) => read.end(outcome) },
      (quorum, done) => {
        const here = new Read(address, quorum, done);
        here.rule = rule;
        here.traceId = read.traceId;
        this.#add(here, routes.of(read.slot, read.consistency.n).reads[quorum.mode]);
      },
    );
  }

  #add(read: Read, replicas: ReadReplicas): void {
    read.ringEpoch = this.#deps.placement.ring.epoch;
    const bytes = read.address.length + Math.min(this.batches.recentRecordBytes, BATCH_BYTES_MAX / 4);
    this.#open.add(read, replicas, read.includes === undefined ? bytes : BATCH_BYTES_MAX);
  }

  /** Starts the batches of this turn. */
  flush(): void {
    this.#open.flush();
  }

  #start({ target: replicas, deadline, requests: reads }: Batch<ReadReplicas, Read>): void {
    const deps = this.#deps;
    const now = deps.now();
    const first = reads[0] as Read;
    const { row, fallbacks, isOwner } = replicas;
    const consistency = fitted(first.consistency, row.length);
    // An owner that has not been asked may lack the value.
    const mayWriteBack =
      consistency.mode === 'strict' && (consistency.r < consistency.w || replicas.rows !== undefined);
    const batch = {
      stream: deps.nextStream(STREAM_READ),
      header: deps.ids.headerOf(first, Math.max(0, Math.ceil(deadline - now))),
      consistency,
      row,
      rows: replicas.rows,
      fallbacks,
      isOwner,
      repair: first.traceId === 0 && deps.runtime.random.uint32() % REPAIR_ONE_IN === 0,
      includes: first.includes,
      takesOutlines: first.options?.takesOutline === true && first.traceId === 0 && !mayWriteBack,
      reads,
    };
    this.batches.start(batch, now);
  }

  stop(now: number): void {
    this.batches.stop(now);
    this.flush();
  }
}
