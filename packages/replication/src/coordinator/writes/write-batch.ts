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

/** What a pre-read needs to know of a write, or of commands that only read. */
export interface BatchedOperation {
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  /** Other records of the same slot that the operation reads. A pre-read fetches them too. */
  readonly parts: readonly Uint8Array[] | undefined;
  /** The records of other replicas. A pre-read adds to them. */
  seen: readonly Uint8Array[];
}

/** What the local replica has made of a write. */
export interface WriteEffect {
  /** The record after the write, or undefined if there is nothing to replicate. */
  readonly state: Uint8Array | undefined;
  /** What the writer has seen. */
  readonly context: Uint8Array;
  readonly result: OperationResult;
}

export interface BatchedWrite extends BatchedOperation {
  /** NOT_RUN until the local replica has run the write. */
  effect: WriteEffect;
}

/** How the records of R replicas are read before the writes run. */
export interface PreRead {
  /** R replicas must answer even in sloppy mode: the commands only read, or may have run before. */
  readonly isRequired: boolean;
  /** The writes are exact decisions. They need a second owner's answer if one is being rebuilt, which may hold the only copy. */
  readonly isExact?: boolean;
  /** The coordinator's own copy. `unverified` counts for a sloppy R only, and `rebuilding` does not count. */
  readonly ownCopy: 'in-sync' | 'unverified' | 'rebuilding';
  /** Nodes that may hold what the R replicas do not. They are also asked and waited for. */
  readonly suspects: readonly NodeId[] | undefined;
}

export interface WriteBatchRequest<Write extends BatchedOperation = BatchedWrite> {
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

export const NOT_RUN: WriteEffect = { state: undefined, context: new Uint8Array(0), result: MADE };
