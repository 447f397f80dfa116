/**
 * One attempt at a read or a write of one key, from the entry to its outcome. Every stage reads and fills the same
 * object. What a whole batch has in common is not stored here.
 */
import type { Refusal } from './refusals.ts';
import type {
  ConflictRule,
  Consistency,
  CoordinateRequest,
  Durability,
  HybridTime,
  OperationResult,
  ReadOutcome,
  RequestId,
  Sending,
  VersionVector,
  WriteOperation,
  WriteOutcome,
} from '@kvd/replication';
import { type BatchedRead, type BatchedWrite, MADE, type WriteBatchRequest } from '@kvd/replication/internal';
import type { Trace } from './request-traces.ts';

const NONE: readonly never[] = Object.freeze([]);
const NO_BYTES = new Uint8Array(0);

/** For a write whose outcome only its `origin` needs. */
export const NO_REPLY = (): void => {};

export abstract class Request<Outcome extends ReadOutcome | WriteOutcome> {
  readonly address: Uint8Array;
  readonly consistency: Consistency;
  readonly done: (outcome: Outcome) => void;
  options: RequestOptions | undefined = undefined;
  /** The version of the keyspace's settings that the request uses. */
  keyspaceVersion = 0;
  /** The epoch of the ring by which the request was routed. */
  ringEpoch = 0;
  /** Not 0 for a request that KVD.EXPLAIN traces. It then travels alone. */
  traceId = 0;
  /** Set when the request joins a batch; monotonic ms. */
  deadline = 0;
  /** The number of this attempt, from 1. */
  tries = 1;
  /** Gets a failure before `done` does. It may make another attempt, and calls `done` otherwise. */
  onFailure: ((request: this, failure: Outcome) => void) | undefined = undefined;

  constructor(address: Uint8Array, consistency: Consistency, done: (outcome: Outcome) => void) {
    this.address = address;
    this.consistency = consistency;
    this.done = done;
  }

  /** To be called once. */
  end(outcome: Outcome): void {
    if (outcome.status === 'failed' && this.onFailure !== undefined) this.onFailure(this, outcome);
    else this.done(outcome);
  }
}

export class Read extends Request<ReadOutcome> implements BatchedRead {
  elements: readonly Uint8Array[] | undefined = undefined;
  rule: ConflictRule = 'siblings';
  /** What the answer must include. Such a read travels alone. */
  includes: VersionVector | undefined = undefined;
}

/** Who has asked this node to coordinate a write. */
export interface WriteOrigin {
  coordinated(write: Write, outcome: WriteOutcome): void;
  /** Whether the client may have been answered by way of another coordinator. */
  isAbandoned?(operation: WriteOperation): boolean;
}

export class Write extends Request<WriteOutcome> implements BatchedWrite, CoordinateRequest {
  readonly operation: WriteOperation;
  readonly requestId: RequestId;

  // At the entry node.
  /** The nodes that may coordinate the write, best first. */
  candidates: readonly string[] = NONE;
  sending: Sending | undefined = undefined;
  /** Set once the first coordinator has failed, or is silent. */
  failover: Failover | undefined = undefined;

  // At the coordinator. See BatchedWrite and CoordinateRequest.
  origin: WriteOrigin | undefined = undefined;
  hasOutcome = false;
  /** Whether slot-leases.ts counts it as running. */
  isAdmitted = false;
  /** The write's index in the message that has brought it. */
  item = 0;
  /** Not 0 if other data centres must hold the write too: its number in across-datacenters.ts. */
  remoteStream = 0;
  parts: readonly Uint8Array[] | undefined = undefined;
  acceptsKeys: CoordinateRequest['acceptsKeys'] = undefined;
  seen: readonly Uint8Array[] = NONE;
  hintFor: readonly string[] = NONE;
  durability: Durability = 'sync';
  unanswered = 0;
  strict = false;
  isApart = false;
  isWhole = false;
  isPartial = false;
  isLacking = false;
  state: Uint8Array | undefined = undefined;
  context: Uint8Array = NO_BYTES;
  result: OperationResult = MADE;
  keyExisted = false;
  ranAtMs = Number.NaN;
  isOvertaken = false;
  isFenced = false;
  /** Set if the write has skipped its pre-read: its batch, for a later check with another owner. */
  unchecked: WriteBatchRequest<Write> | undefined = undefined;
  /** Not a closure: V8 puts a function that is assigned to a property into the old heap, which keeps the write alive. */
  coordinator: { refusalIfHandedOver(write: Write): Refusal | undefined } | undefined = undefined;

  constructor(
    address: Uint8Array,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
    operation: WriteOperation,
    requestId: RequestId,
  ) {
    super(address, consistency, done);
    this.operation = operation;
    this.requestId = requestId;
  }
}

/** Options that only few requests need. */
export interface RequestOptions {
  /** Records the request's steps. For a forwarded write, the coordinator's steps come with its reply. */
  readonly trace?: Trace;
  /** A read answers only with a record that has seen all of it, or fails. */
  readonly includes?: VersionVector;
  /** @deprecated It has no effect: a connection orders its commands before they become requests. */
  readonly pipeline?: object;
  /** Receives the database generation of the request's last attempt. */
  readonly madeIn?: { generation: number };
  /**
   * For a read: elements of the key's collection that each replica shows together with the key, by what `elementAddress`
   * appends to the key's address. The outcome has their records in `elements`. Only for sloppy reads in one data centre.
   */
  readonly subkeys?: readonly Uint8Array[];
  /** The node that has to coordinate it, and no other. */
  readonly at?: string;
}

/** What commands look at beside the record of their first key. */
export interface LookedAt {
  /** Records of other keys, and of single parts. */
  readonly records: readonly Uint8Array[];
  /** Keys that have to be up to date: all of them, where the commands look at a collection as a whole, else none. */
  readonly collections: readonly Uint8Array[];
  /** Whether any of the commands returns what it removes. */
  readonly isTaking: boolean;
  /** Scripts may also read keys that they have not declared. */
  readonly hasScripts: boolean;
}

/** Publishes the messages of the writes that this node coordinates. */
export interface WriteMessages {
  /** Call it in the order in which the writes have run. */
  ran(write: Write): void;
  /** Whether the write has messages. `settle` must then get its outcome. */
  has(write: Write): boolean;
  /** `reply` gets the outcome for the client, perhaps in a later turn. */
  settle(write: Write, outcome: WriteOutcome, reply: (outcome: WriteOutcome) => void): void;
  /** Calls `publish` once the writes that have run in the slot have published their messages, or have failed. */
  afterWrites(slot: number, publish: () => void): void;
}

/** The state of a write that has gone to more than one coordinator: see failovers.ts. */
export interface Failover {
  readonly number: number;
  readonly write: Write;
  readonly deadline: number;
  tried: readonly string[];
  /** Nodes that have the request and may still run it: neither answered nor lost. One, nearly always. */
  open: readonly string[];
  /** The node that was asked last. */
  at: string;
  /** When that node was asked. */
  askedAt: number;
  giveUpAt: number;
  /** A node was lost without an answer: it may have begun. */
  doubtful: boolean;
  /** The node that was asked last while certainly nobody had run the write. */
  unwarned: string;
  /** Another node has answered, and it knew that the write may have been run elsewhere. */
  isMarked: boolean;
  /** When the write was first given to a node that may have run it. */
  since: HybridTime;
  /** How often it was late, and certainly not run. */
  lateCount: number;
  /** Some node may have changed data for it. False while all have refused it or found it `unclear`. */
  hasRun: boolean;
  /** The answer that the client will be given, once no node may run the request any more. */
  answer: WriteOutcome | undefined;
  /**
   * The first failure of a coordinator that could not reach enough nodes. The client gets it if no other coordinator
   * can either.
   */
  shortage: WriteOutcome | undefined;
}
