/** Drives `WriteBatches` with batches of one write, so that a test or a transcript follows a single request. */
import type { Millis, Reachability, Sender, Wakeups } from '../../../src/effects.ts';
import type {
  Consistency,
  Durability,
  FailureReason,
  FetchReplyMessage,
  NodeId,
  OperationResult,
  ReplicateReplyMessage,
  RequestHeader,
  RequestId,
  Sending,
  WriteOperation,
  WriteOutcome,
} from '../../../src/wire/messages.ts';
import type { CoordinatorOptions } from '../../../src/options.ts';
import type { WriteCounters } from '../../../src/coordinator/counters.ts';
import {
  type BatchedWrite,
  MADE,
  type PreRead,
  NOT_RUN,
  type WriteEffect,
} from '../../../src/coordinator/writes/write-batch.ts';
import { WriteBatches } from '../../../src/coordinator/writes/write-batches.ts';
import { localDurability } from '../../../src/coordinator/writes/write-plan.ts';

export interface CoordinateRequest {
  /** The id of the client's request. A request that has already run is not run again, if the operation can tell. */
  readonly requestId: RequestId;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  readonly sending?: Sending | undefined;
  /** Others may be writing the record without this node. */
  readonly isApart?: boolean;
  /** Writes of the slot that the coordinator runs and has not answered, this one among them: any of them may be run elsewhere, too. */
  readonly unanswered?: number | undefined;
  /** What a client is told of the record must be held by W owners: a condition that does not hold is spread like a write. */
  readonly strict?: boolean;
  /** The commands read more than the records in `seen`, so those must not know more of the key than this node does. */
  readonly isWhole?: boolean;
  /** Other nodes may hold parts of the collection that are not here. Having no parts here does not make it empty. */
  readonly isPartial?: boolean;
  /**
   * The coordinator's copy lacked data when the request began, and other nodes supplied it. If the copy has begun to
   * lack data only since then, the request is refused.
   */
  readonly isLacking?: boolean;
  /**
   * Gets the addresses of all keys that the commands have touched: at their end, and earlier if there are many. If it
   * returns false, their run is discarded.
   */
  readonly acceptsKeys?: ((addresses: readonly Uint8Array[], isUnfinished?: boolean) => boolean) | undefined;
  /** Records read from other replicas, to be merged in before the write is applied. */
  readonly seen: readonly Uint8Array[];
  readonly durability: Durability;
  /**
   * At this time the client is told that the outcome is unknown, and may write again. A write that still waits at the
   * replica is then dropped.
   */
  readonly deadline: Millis;
  /** Owners that are known to be out of reach: keep a hint for each in the same batch. */
  readonly hintFor: readonly NodeId[];
}

export interface WriteEffects extends Sender, Wakeups {
  /**
   * Read the local record, run the operation on it, store. The driver answers with `coordinator.merged` (as soon as the state
   * is in the memtable: may be called within this call) and then `coordinator.stored` (once durable as asked); or, when there
   * was nothing to write, with `coordinator.unchanged`.
   */
  coordinate(stream: number, request: CoordinateRequest): void;
  /** Keep a durable hint for `target` here: it has not acknowledged. */
  keepHint(target: NodeId, address: Uint8Array, record: Uint8Array): void;
}

export interface WriteRequest {
  /** Not 0, and not in use: the driver must not give one again while replies to its earlier use may still come. */
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  /** With `preRead`: other records of the same slot that the operation reads. */
  readonly parts?: readonly Uint8Array[] | undefined;
  /** See CoordinateRequest. */
  readonly isWhole?: boolean;
  readonly isPartial?: boolean;
  readonly isLacking?: boolean;
  /** Absent: the write is run for the first time, and by nobody else. */
  readonly sending?: Sending | undefined;
  /** Others may be writing the record without this node: it is not the first owner, or its copy is not current. */
  readonly isApart?: boolean;
  /** The owners: the first N of the slot's row; while the slot moves, those of both rows. */
  readonly row: readonly NodeId[];
  /** While the slot moves: the two rows, that of readers first. The quorum must be met in each. */
  readonly rows?: readonly (readonly NodeId[])[];
  /** The nodes that may stand in for owners, nearest first. Unused in strict mode. */
  readonly fallbacks: readonly NodeId[];
  /** Read the contexts of R replicas before writing: the coordinator is not first in the row, or its copy is not current. */
  readonly preRead: boolean;
  /** With `preRead`: the coordinator's own copy is not whole. */
  readonly isInDoubt?: boolean;
  /** With `preRead`: the coordinator's copy lacks so much that it answers no reads and does not count for R. */
  readonly isMute?: boolean;
  /** With `preRead`: the operation only reads, so R owners must answer even in sloppy mode. */
  readonly isQuorumRead?: boolean;
  /** With `preRead`: the write is an exact decision. */
  readonly isExact?: boolean;
  /** What other data centres hold of the record. */
  readonly seen?: readonly Uint8Array[];
  /** With `preRead`: nodes that may hold what the R replicas do not. They are also asked and waited for. */
  readonly suspects?: readonly NodeId[];
  /** Called once. */
  readonly done: (outcome: WriteOutcome) => void;
}

export interface SingleWritesDependencies {
  readonly self: NodeId;
  readonly options?: CoordinatorOptions;
  readonly reach: Reachability;
  readonly out: WriteEffects;
  /**
   * Routes the request by this node's current ring. Returns undefined if its slot has the same owners as when it began.
   * Absent: the ring never changes.
   */
  readonly reroute?: (request: WriteRequest) => WriteRequest | undefined;
}

interface LoneWrite extends BatchedWrite {
  request: WriteRequest;
}

export class SingleWrites {
  readonly counters: WriteCounters;
  readonly #batches: WriteBatches<LoneWrite>;

  constructor({ self, options, reach, out, reroute }: SingleWritesDependencies) {
    this.#batches = new WriteBatches<LoneWrite>({
      self,
      options,
      reach,
      out: {
        send: (to, message) => out.send(to, message),
        wakeAt: (at) => out.wakeAt(at),
        keepHint: (target, address, record) => out.keepHint(target, address, record),
        coordinate: ({ stream, writes }, hintFor, deadline) =>
          out.coordinate(stream, coordinateRequest(writes[0] as LoneWrite, hintFor, deadline)),
        finish: ({ request }, outcome) => request.done(outcome),
      },
      nextStream: () => {
        throw new RangeError('a batch of one write is never split');
      },
      reroute: (_, write) => {
        const request = reroute?.(write.request);
        write.request = request ?? write.request;
        return request && { header: request.header, holders: request };
      },
    });
    this.counters = this.#batches.counters;
  }

  /** Requests whose entry is held: not answered, or answered and still waiting for owners. */
  get inFlight(): number {
    return this.#batches.inFlight;
  }

  /** Begins a write. Throws RangeError for a stream in use or an empty row: mistakes of the driver, not of a client. */
  start(request: WriteRequest, now: Millis): void {
    const { stream, header, consistency, address, operation, parts, seen = [], isApart = false } = request;
    const write = { request, address, operation, parts, seen, effect: NOT_RUN };
    this.#batches.start(
      { stream, header, consistency, holders: request, isApart, preRead: preReadOf(request), writes: [write] },
      now,
    );
  }

  /**
   * The operation is in the local memtable. `state` is the record's bytes, `context` what its writer has seen, and
   * `result` what the operation found and made.
   */
  merged(stream: number, state: Uint8Array, context: Uint8Array, now: Millis, result: OperationResult = MADE): void {
    if (this.#ran(stream, { state, context, result })) this.#batches.merged(stream, now);
  }

  /** There was nothing to write: a condition did not hold. `context`: of the record as it is. */
  unchanged(stream: number, context: Uint8Array, result: OperationResult): void {
    if (!this.#ran(stream, { state: undefined, context, result })) return;
    // The time is not used for a write that has changed nothing.
    this.#batches.merged(stream, 0);
    this.#batches.stored(stream, undefined, 0);
  }

  /** False if the write is not waiting for the local replica. */
  #ran(stream: number, effect: WriteEffect): boolean {
    const write = this.#batches.awaitingReplica(stream)?.[0];
    if (write !== undefined) write.effect = effect;
    return write !== undefined;
  }

  /**
   * The local replica did not take the operation. All reasons but two promise that nothing was changed: after an
   * `engine` error the log may yet hold it; an `unclear` write may have been run by an earlier coordinator.
   */
  coordinateFailed(stream: number, reason: FailureReason, detail: string, now: Millis): void {
    const write = this.#batches.awaitingReplica(stream)?.[0];
    if (write === undefined) this.stored(stream, new Error(detail), now);
    else this.#batches.refused(stream, write, { reason, detail });
  }

  /** The local copy is as durable as asked, or never will be. */
  stored(stream: number, error: Error | undefined, now: Millis): void {
    this.#batches.stored(stream, error, now);
  }

  receive(from: NodeId, message: ReplicateReplyMessage | FetchReplyMessage, now: Millis): void {
    this.#batches.receive(from, message, now);
  }

  /** This node was paused, and others may have taken over. */
  stoodStill(now: Millis): void {
    this.#batches.stoodStill(now);
  }

  /** The connection to the node is lost. It may never have received what it has not acknowledged. */
  unreachable(node: NodeId, now: Millis): void {
    this.#batches.unreachable(node, now);
  }

  /** This request's message to the node was dropped before it left. The node counts as unreachable for it. */
  undelivered(stream: number, node: NodeId, now: Millis): void {
    this.#batches.undelivered(stream, node, now);
  }

  /** This node has a new ring. Writes in flight also go to the new owners. */
  ringChanged(now: Millis): void {
    this.#batches.ringChanged(now);
  }

  tick(now: Millis): void {
    this.#batches.tick(now);
  }

  /** Ends every request with `stopping`, keeping hints for owners that have not acknowledged. Later starts fail. */
  stop(now: Millis): void {
    this.#batches.stop(now);
  }
}

function preReadOf({
  preRead,
  sending,
  isQuorumRead,
  isExact,
  isMute,
  isInDoubt,
  suspects,
}: WriteRequest): PreRead | undefined {
  const ownCopy = isMute === true ? 'rebuilding' : isInDoubt === true ? 'unverified' : 'in-sync';
  return preRead
    ? { isRequired: sending?.repeated === true || isQuorumRead === true, isExact, ownCopy, suspects }
    : undefined;
}

function coordinateRequest(
  { request, seen }: LoneWrite,
  hintFor: readonly NodeId[],
  deadline: Millis,
): CoordinateRequest {
  const { address, operation, header, consistency, sending } = request;
  const { isApart = false, isWhole = false, isPartial = false, isLacking = false } = request;
  return {
    ...{ requestId: header.id, address, operation, seen, deadline, hintFor, isApart, isWhole, isPartial, isLacking },
    durability: localDurability(consistency),
    strict: consistency.mode === 'strict',
    ...(sending && { sending }),
  };
}
