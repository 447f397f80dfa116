/** What a coordinator supplies when it applies an operation to a record, and what it gets back. */
import type { Dot } from '../clocks/dot.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { Bound } from '../crdt/bound.ts';
import type { RequestId, Sending } from '../wire/messages.ts';
import type { OperationResult } from './operation-types.ts';
import type { DottedRecord } from './record-types.ts';

export interface Stamp {
  readonly dot: Dot;
  readonly hybridTime: HybridTime;
}

export interface OperationContext {
  /** Issues the write's dot; called at most once, and only when something is to be written. */
  readonly stamp: () => Stamp;
  /** The coordinator's time, for deadlines. */
  readonly nowMs: number;
  readonly requestId: RequestId;
  /** The `requestId` of a put or delete. */
  readonly clientRequestId?: string;
  /** By the entry node's hybrid clock, when the write was first sent; undefined: it did not say. */
  readonly sending?: Sending | undefined;
  /** For a part of a joint write: its time, and whether that is recent enough to be the value's hybrid time. */
  readonly joint?: { readonly time: HybridTime; readonly isRecent: boolean } | undefined;
  /** True when other nodes may be coordinating writes of this key. */
  readonly isApart?: boolean | undefined;
  /** Writes that this coordinator has not answered: at least those of this key. */
  readonly unanswered?: number | undefined;
  /** Everything written before this time is on all owners. Absent: unknown. */
  readonly stable?: HybridTime | undefined;
  /** Bytes that a value may have. */
  readonly valueBytesMax: number;
  /** Whether every member knows how deadlines outlast changes (collection-deadline.ts, lineage.ts). */
  readonly hasDeadlineOrigins?: boolean;
  /** The record is a part of a collection: a field, a member or an element. */
  readonly isPart?: boolean;
  /** The bound, if the element is a score. */
  readonly bound?: Bound | undefined;
}

/**
 * `record` undefined: nothing to write. The record that was given, itself: the request has been run before, perhaps elsewhere;
 * what it made must be spread and acknowledged like any write. `rejected`: the error for the client. `unclear`: it may have been run
 * before, and the record does not tell.
 */
export type Applied =
  | { readonly record: DottedRecord | undefined; readonly result: OperationResult }
  | { readonly rejected: string; readonly unclear?: true };
