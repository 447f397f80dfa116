/** What a write coordinator is given: writes that go to the same replicas with the same consistency. */
import type { Consistency, NodeId, OperationResult, RequestHeader, WriteOperation } from '../../wire/messages.ts';

/** The nodes that must hold a write, according to one ring. */
export interface Holders {
  /** The owners; while the slot moves, those of both replica sets. */
  readonly row: readonly NodeId[];
  /** The replica sets in each of which the quorum must be met, that of readers first. Absent: only `row`. */
  readonly rows?: readonly (readonly NodeId[])[] | undefined;
  /** The nodes that may keep hints for the owners, nearest first. Unused in strict mode. */
  readonly fallbacks: readonly NodeId[];
}

export interface BatchedWrite {
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  /** Other records of the same slot that the operation reads. A pre-read fetches them too. */
  readonly parts: readonly Uint8Array[] | undefined;
  /** The records of other replicas. A pre-read adds to them. */
  seen: readonly Uint8Array[];
  /** Set by the local replica: the record after the write, or undefined if there is nothing to replicate. */
  state: Uint8Array | undefined;
  /** Set by the local replica: what the writer has seen. */
  context: Uint8Array;
  /** Set by the local replica. */
  result: OperationResult;
  /** An owner held a write of another coordinator that this one has not seen. */
  isOvertaken: boolean;
  /** A replica has answered the pre-read with FENCED. */
  isFenced?: boolean;
}

/** How the records of R replicas are read before the writes run. */
export interface PreRead {
  /** R replicas must answer even in sloppy mode: the commands only read, or may have run before. */
  readonly isRequired: boolean;
  /** The coordinator's own copy. `unverified` counts for a sloppy R only, and `rebuilding` does not count. */
  readonly ownCopy: 'in-sync' | 'unverified' | 'rebuilding';
  /** Nodes that may hold what the R replicas do not. They are also asked and waited for. */
  readonly suspects: readonly NodeId[] | undefined;
}

export interface WriteBatchRequest<Write extends BatchedWrite = BatchedWrite> {
  /** Not 0, and not in use: replies to an earlier use must no longer be able to arrive. */
  readonly stream: number;
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly holders: Holders;
  /** Other nodes may be coordinating writes of these slots. */
  readonly isApart: boolean;
  /** Undefined: the writes build on the local copy alone. */
  readonly preRead: PreRead | undefined;
  readonly writes: readonly Write[];
}

/** The result of an operation that was applied and returns no value. */
export const MADE: OperationResult = Object.freeze({ applied: true, value: undefined });
