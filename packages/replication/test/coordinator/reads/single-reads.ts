/** Drives `ReadBatches` with batches of one read, so that a test or a transcript follows a single request. */
import type { Millis, Reachability, Sender, Wakeups } from '../../../src/effects.ts';
import type { ConflictRule } from '../../../src/keyspaces/settings.ts';
import type { FetchReplyMessage, NodeId, ReadOutcome, ReplicateReplyMessage } from '../../../src/wire/messages.ts';
import type { CoordinatorOptions } from '../../../src/options.ts';
import type { VersionVector } from '../../../src/clocks/version-vector.ts';
import type { ReadCounters } from '../../../src/coordinator/counters.ts';
import { ReadBatches } from '../../../src/coordinator/reads/read-batches.ts';
import type { BatchedRead, ReadBatchRequest } from '../../../src/coordinator/reads/read-entry.ts';

export { NO_STREAM } from '../../../src/coordinator/reads/read-batches.ts';

export type ReadEffects = Sender & Wakeups;

export interface ReadRequest extends Omit<ReadBatchRequest, 'includes' | 'reads'> {
  readonly address: Uint8Array;
  /**
   * What the answer must include. Replicas are asked until their merged records have seen all of it, or the read fails.
   */
  readonly includes?: VersionVector;
  /**
   * What becomes of concurrent values.
   * @default 'siblings'
   */
  readonly rule?: ConflictRule;
  /** Called once. */
  readonly done: (outcome: ReadOutcome) => void;
}

export interface SingleReadsDependencies {
  readonly self: NodeId;
  readonly options?: CoordinatorOptions;
  readonly reach: Reachability;
  readonly out: ReadEffects;
}

interface LoneRead extends BatchedRead {
  readonly request: ReadRequest;
}

export class SingleReads {
  readonly counters: ReadCounters;
  readonly #batches: ReadBatches<LoneRead>;

  constructor({ self, options, reach, out }: SingleReadsDependencies) {
    this.#batches = new ReadBatches<LoneRead>({
      self,
      options,
      reach,
      out: {
        send: (to, message) => out.send(to, message),
        wakeAt: (at) => out.wakeAt(at),
        finish: ({ request }, outcome) => request.done(outcome),
      },
      nextStream: () => {
        throw new RangeError('a batch of one read is never split');
      },
    });
    this.counters = this.#batches.counters;
  }

  /** Requests whose entry is held: not answered, or answered and still waiting for late answers to compare. */
  get inFlight(): number {
    return this.#batches.inFlight;
  }

  /** Requests that have no answer yet. */
  get unanswered(): number {
    return this.#batches.unanswered;
  }

  /** Bytes of records that answers to reads in flight hold. */
  get heldBytes(): number {
    return this.#batches.heldBytes;
  }

  /** Begins a read, or has it wait for space. Throws RangeError for a stream in use: a mistake of the driver, not of a client. */
  start(request: ReadRequest, now: Millis): void {
    const { address, rule = 'siblings' } = request;
    this.#batches.start({ ...request, reads: [{ request, address, elements: undefined, rule }] }, now);
  }

  receive(from: NodeId, message: FetchReplyMessage | ReplicateReplyMessage, now: Millis): void {
    this.#batches.receive(from, message, now);
  }

  /** The connection to the node is lost, so the node will not answer. */
  unreachable(node: NodeId, now: Millis): void {
    this.#batches.unreachable(node, now);
  }

  /** The question was dropped on its way out: the node will not answer this one. */
  undelivered(stream: number, node: NodeId, now: Millis): void {
    this.#batches.undelivered(stream, node, now);
  }

  tick(now: Millis): void {
    this.#batches.tick(now);
  }

  /** Ends every request with `stopping`. Later starts fail. */
  stop(now: Millis): void {
    this.#batches.stop(now);
  }
}
