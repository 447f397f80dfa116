import {
  type CommandsOperation,
  type ConflictRule,
  type Consistency,
  databaseOfAddress,
  type ForwardedWrite,
  type HybridTime,
  type ReadOutcome,
  type Sending,
  slotOfAddress,
  type VersionVector,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import type { BatchedRead } from '@kvd/replication/internal';
import type { Trace } from './request-traces.ts';

const NONE: readonly never[] = [];
const UNSENT: Sending = { since: 0, repeated: false };

abstract class Request<Outcome extends ReadOutcome | WriteOutcome> {
  readonly address: Uint8Array;
  readonly slot: number;
  readonly database: number;
  readonly consistency: Consistency;
  readonly done: (outcome: Outcome) => void;
  options: RequestOptions | undefined = undefined;
  /** The version of the keyspace's settings that the request uses. */
  keyspaceVersion = 0;
  /** The epoch of the ring by which the request was routed. */
  ringEpoch = 0;
  /** Nonzero if KVD.EXPLAIN traces the request. A traced request is not batched with others. */
  traceId = 0;
  /** When this attempt times out, in monotonic ms. It is set when the request joins a batch. */
  deadline = 0;
  /** The number of this attempt, from 1. */
  tries = 1;
  /** The timeout of the first attempt. */
  timeoutMs: number;
  /**
   * If set, this callback is called in place of `done` when the request fails. The callback must either start another
   * attempt or call `done`.
   */
  onFailure: ((request: this, failure: Outcome) => void) | undefined = undefined;

  constructor(address: Uint8Array, consistency: Consistency, done: (outcome: Outcome) => void) {
    this.address = address;
    this.slot = slotOfAddress(address);
    this.database = databaseOfAddress(address);
    this.consistency = consistency;
    this.timeoutMs = consistency.timeoutMs;
    this.done = done;
  }

  /** Makes this request the next attempt after the given one. */
  follows({ tries, timeoutMs }: Pick<this, 'tries' | 'timeoutMs'>): void {
    this.tries = tries + 1;
    this.timeoutMs = timeoutMs;
  }

  /** Ends the request with the outcome. Call it only once. */
  end(outcome: Outcome): void {
    if (outcome.status === 'failed' && this.onFailure !== undefined) this.onFailure(this, outcome);
    else this.done(outcome);
  }
}

export class Read extends Request<ReadOutcome> implements BatchedRead {
  elements: readonly Uint8Array[] | undefined = undefined;
  rule: ConflictRule = 'siblings';
  /**
   * A version vector that the context of the returned record must include. A read that sets it is not batched with
   * other reads.
   */
  includes: VersionVector | undefined = undefined;
}

/** A request that the coordinator of its slot runs: a write, or commands that read a collection or several keys. */
export class Routed extends Request<WriteOutcome> implements ForwardedWrite {
  readonly operation: WriteOperation;
  /** The request's number at this node. */
  readonly n: number;
  /** The nodes that may coordinate the request, best first. */
  candidates: readonly string[] = NONE;
  sending: Sending = UNSENT;
  /** Whether the request must run as a decision, which two deciders of its slot commit together. */
  isDecision = false;
  /** Set for a decision that goes to the home from another data centre: see home-requests.ts. */
  forHome: { readonly copies: number; readonly held: Uint8Array } | undefined = undefined;
  /**
   * True once a coordinator has sent the request back for lack of memory. The request then keeps its number, which
   * identifies its memory permit.
   */
  hasWaitedForMemory = false;
  /**
   * The state of the request's failover. It is set once the first coordinator has failed or has not answered in time.
   */
  failover: Failover | undefined = undefined;

  constructor(
    address: Uint8Array,
    consistency: Consistency,
    done: Routed['done'],
    operation: WriteOperation,
    n: number,
  ) {
    super(address, consistency, done);
    this.operation = operation;
    this.n = n;
  }
}

/** Options that only few requests need. */
export interface RequestOptions {
  /** Records the request's steps. For a forwarded write, the coordinator's steps come with its reply. */
  readonly trace?: Trace;
  /** A read returns only a record whose context includes this version vector. Otherwise the read fails. */
  readonly includes?: VersionVector;
  /** Receives the database generation of the request's last attempt. */
  readonly madeIn?: { generation: number };
  /**
   * The elements of the key's collection that each replica returns together with the key in a read. Each is given as
   * the suffix that `elementAddress` appends to the key's address. The outcome has their records in `elements`. Only
   * for sloppy reads in one data centre.
   */
  readonly subkeys?: readonly Uint8Array[];
  /**
   * True for a read that needs no value. The outcome may then contain an outline: the record without its large value.
   */
  readonly takesOutline?: boolean;
  /**
   * True if the pipeline contains a MULTI that must run as a decision. The pipeline's commands alone do not show this.
   */
  readonly decides?: boolean;
  /** The only node that may coordinate the request. */
  readonly at?: string;
}

/** The state of a write that has gone to more than one coordinator: see failovers.ts. */
export interface Failover {
  readonly number: number;
  readonly write: Routed;
  readonly deadline: number;
  tried: readonly string[];
  /**
   * The nodes that have the request and may still run it: they have not answered and are not lost. There is nearly
   * always just one.
   */
  open: readonly string[];
  /** The node that was asked last. */
  at: string;
  /** When the node in `at` was asked. */
  askedAt: number;
  giveUpAt: number;
  /** True if a node was lost before it answered. That node may have begun the write. */
  doubtful: boolean;
  /**
   * The node that was asked most recently while it was certain that no node had run the write. Nodes that are asked
   * after this one are warned that the write may have run already.
   */
  unwarned: string;
  /**
   * True if a node other than `unwarned` has answered. The write was marked as repeated for that node, so the node knew
   * that the write may have run elsewhere.
   */
  isMarked: boolean;
  /** When the write was first given to a node that may have run it. */
  since: HybridTime;
  /** How many times a coordinator refused the write without running it, because the write arrived too late. */
  lateCount: number;
  /**
   * True if some node may have changed data for the write. False while every answer is a refusal or `unclear`, which
   * means that the node did nothing because it could not rule out an earlier run.
   */
  hasRun: boolean;
  /** The answer that the client will be given, once no node may run the request any more. */
  answer: WriteOutcome | undefined;
  /**
   * The first refusal by a coordinator that was overloaded, busy, rebuilding or unable to reach enough nodes. The
   * client gets this refusal if no other coordinator runs the write.
   */
  shortage: WriteOutcome | undefined;
}

/** The outcome of commands that only read. `result` has their replies. */
export type QueryOutcome =
  Pick<Extract<WriteOutcome, { status: 'ok' }>, 'status' | 'context' | 'result'> | WriteFailure;
export type WriteFailure = Exclude<WriteOutcome, { readonly status: 'ok' }>;
export type Answered = (outcome: QueryOutcome) => void;
export type Written = (outcome: WriteOutcome) => void;

/** The requests on one key, or on the slot of that key. */
export interface KeyRequests {
  /** Reads the key's encoded record from R replicas. */
  read(key: Uint8Array, consistency: Consistency, done: (outcome: ReadOutcome) => void, options?: RequestOptions): void;
  /**
   * Runs read-only commands at the coordinator. The coordinator has complete collections, and can read several keys as
   * of one moment.
   */
  query(
    key: Uint8Array,
    query: CommandsOperation,
    consistency: Consistency,
    done: Answered,
    options?: RequestOptions,
  ): void;
  write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: Written,
    options?: RequestOptions,
  ): void;
  /** Set if writes go on after the client has disconnected. */
  readonly outlivesClient?: boolean;
}

/** Sends a query or a write to its coordinator. */
export type Send = <Outcome extends QueryOutcome>(
  key: Uint8Array,
  operation: WriteOperation,
  consistency: Consistency,
  done: (outcome: Outcome) => void,
  options?: RequestOptions,
) => void;

/**
 * Returns a `KeyRequests` whose `query` and `write` are those of `inner`, passed through `wrap`. `read` is not wrapped.
 */
export function wrapping(inner: KeyRequests, wrap: (send: Send, kind: 'read' | 'write') => Send): KeyRequests {
  const [query, write] = [
    wrap(inner.query.bind(inner) as Send, 'read'),
    wrap(inner.write.bind(inner) as Send, 'write'),
  ];
  return { read: inner.read.bind(inner), query, write, outlivesClient: inner.outlivesClient === true };
}

/**
 * The type of `Call.via` in an always-writable database. The function receives the `KeyRequests` of the command's
 * database, and returns the `KeyRequests` that the command should use.
 */
export type Via = (requests: KeyRequests) => KeyRequests;
