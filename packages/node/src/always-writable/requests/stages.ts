/**
 * The stages of a request at its coordinator. A request that is planned again gets a new plan.
 *
 *   Received ─► Planned                                  commands that only read
 *            └► PlannedWrite ─► RunningWrite ─► Effect   writes, and strict reads
 */

import {
  type Consistency,
  datacenterOf,
  type Failure,
  type Message,
  type Millis,
  type RequestId,
  type Sending,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import type { BatchedOperation, WriteBatchRequest, WriteEffect } from '@kvd/replication/internal';
import type { Effects } from '../../cluster/driver/effects.ts';
import type { Refusal } from './refusals.ts';

/** The batch in which requests have come from their entry node, which may be this node. */
export interface Origin {
  readonly id: RequestId;
  readonly consistency: Consistency;
  /**
   * The entry node's ring epoch, and the context that its own replica holds for each request's key: see entry-votes.ts.
   */
  readonly votes?: { readonly ringEpoch: number; readonly contexts: readonly (Uint8Array | undefined)[] } | undefined;
  answer(request: Received, outcome: WriteOutcome): void;
  /** Whether the client may already have received an answer through another coordinator. */
  isAbandoned?(operation: WriteOperation): boolean;
}

export interface Received {
  readonly origin: Origin;
  /** The request's index in the origin's batch. */
  readonly item: number;
  /** The request's number at the entry node. */
  readonly n: number;
  readonly slot: number;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  readonly consistency: Consistency;
  /**
   * When the write was first sent, and whether another coordinator may have run it. Undefined for a record from another
   * data centre, because such a record is never refused for arriving late.
   */
  readonly sending: Sending | undefined;
  /** True if the request must run as a decision, and the slot has deciders besides this node. */
  readonly isDecision: boolean;
  /** The request's progress at its coordinator. slot-leases.ts counts the request as running while it is `admitted`. */
  status: 'new' | 'admitted' | 'answered';
  /** The id under which across-datacenters.ts tracks the write if other data centres must store it too. Otherwise 0. */
  remoteStream: number;
}

/**
 * How far the local copy of a slot can be trusted.
 *
 * - `current`: this node is the first owner and lacks no acknowledged write.
 * - `possibly-stale`: other nodes may write without this one, or have done so.
 * - `unverified`: it has not been compared with all other owners since it may have lost writes, or was handed over.
 * - `incomplete`: it lacks data, but no reachable owner has more, so it answers sloppy reads.
 * - `rebuilding`: it lacks data, and answers no reads.
 */
export type Freshness = 'current' | 'possibly-stale' | 'unverified' | 'incomplete' | 'rebuilding';

/** The data that commands read in addition to the record of their first key. */
export interface LookedAt {
  /** The records of other keys, and of single elements. */
  readonly records: readonly Uint8Array[];
  /**
   * The keys that must be up to date. Contains all keys if any command reads a whole collection, and is empty
   * otherwise.
   */
  readonly collections: readonly Uint8Array[];
  /** Whether any of the commands returns what it removes. */
  readonly isTaking: boolean;
  /** False if all commands can run on outlines, which are the keys' records without their large values. */
  readonly needsValues: boolean;
  /** Whether the commands include a script. Scripts may also read keys that they have not declared. */
  readonly hasScripts: boolean;
}

/** Describes the local data that a request's commands run on, and what was done to bring that data up to date. */
export interface Scope {
  /** The changed records must carry their large values, because another owner may lack them. */
  readonly needsValues?: boolean;
  /** True if this node does not hold the slot. The commands then read its hints, and their changes become hints. */
  readonly isAtFallback?: boolean;
  /** Other records of the slot that a pre-read fetches. */
  readonly records?: readonly Uint8Array[];
  /**
   * Set if the commands read whole collections. The local replica must then have every change that other replicas have
   * made to those collections. `partial` means that too few in-sync owners were compared to be sure that no
   * acknowledged element is missing.
   */
  readonly collections?: 'complete' | 'partial' | undefined;
  /**
   * Receives the addresses of all keys that the request's scripts have accessed. The callback is called when the
   * scripts end, and earlier if there are many keys. If the callback returns false, the run is discarded.
   */
  readonly acceptsKeys?: ((addresses: readonly Uint8Array[], isUnfinished?: boolean) => boolean) | undefined;
}

export interface Planned extends BatchedOperation, Pick<Received, 'slot' | 'sending'> {
  readonly received: Received;
  /** The freshness of the local copy when the request was planned. */
  readonly freshness: Freshness;
  readonly scope: Scope;
  /** The batch in which the write runs. It is set once the write's pre-read has ended, and never for a read. */
  batch: RunningBatch | undefined;
}

export interface PlannedWrite extends Planned {
  effect: Effect;
}

export interface RunningWrite extends PlannedWrite {
  batch: RunningBatch;
}

export interface Effect extends WriteEffect {
  /** Whether the key had a value before an operation on it. */
  readonly keyExisted?: boolean;
  /** The wall-clock time that the operation used to decide whether values had expired. */
  readonly ranAtMs?: number;
}

/**
 * A batch of writes that the local replica is running, and whose acknowledgements are counted together. The replica
 * passes each write to `refused`, `postponed` or `merged`.
 */
export interface RunningBatch {
  readonly request: WriteBatchRequest<PlannedWrite>;
  /**
   * When the batch times out. A write that is still waiting at that time is dropped, because its client may already
   * have sent a newer write.
   */
  readonly deadline: number;
  /** The unreachable owners and data centres that get hints. The hints are stored in the same commit as the writes. */
  readonly hintFor: readonly string[];
  /**
   * How many request ids a counter in the write's slot must remember. The ids detect additions that another coordinator
   * also runs.
   */
  idsToRemember(write: Received): number;
  /** Returns the coordinator's refusal of a write that has had to wait, or undefined if the write may still run. */
  refusalOf(write: Received): Refusal | undefined;
  refused(write: RunningWrite, failure: Failure): void;
  /** Reports that these writes will run later, possibly as part of another batch. */
  postponed(writes: readonly RunningWrite[]): void;
  /**
   * Reports that these writes have their `effect` and are in the memtable. It is called at most once, and never with an
   * empty list.
   */
  merged(writes: readonly RunningWrite[]): void;
  /**
   * Called after `merged`, once the writes and all data that they have read are as durable as requested. If storing has
   * failed, it is called with the error.
   */
  stored(error?: Error): void;
}

/** Publishes the pub/sub messages that result from the writes that this node coordinates. */
export interface WriteMessages {
  /** Queues the messages of a write that has run. Call it in the order in which the writes have run. */
  ran(write: PlannedWrite, deadline: number): void;
  /** Whether the write has messages to publish. If so, the caller must pass the write's outcome to `settle`. */
  has(write: Received): boolean;
  /**
   * Reports the outcome of a write that has messages. `reply` gets the outcome for the client, perhaps in a later turn.
   */
  settle(write: Received, outcome: WriteOutcome, reply: (outcome: WriteOutcome) => void): void;
  /** Calls `publish` once the writes that have run in the slot have published their messages, or have failed. */
  afterWrites(slot: number, publish: () => void): void;
}

export function requestIdOf({ origin: { id }, n }: Received): RequestId {
  return { entry: id.entry, incarnation: id.incarnation, n };
}

export function isReadOnly(operation: WriteOperation): boolean {
  return operation.type === 'commands' && operation.isReadOnly;
}

/**
 * Whether other nodes may hold elements that the local replica lacks. If so, a collection that has no local elements is
 * not known to be empty.
 */
export function mayLackElements({ scope: { collections }, freshness }: Planned): boolean {
  return collections === undefined ? freshness !== 'current' : collections === 'partial';
}

/**
 * Whether W owners must store all data that the reply depends on. That is required in strict mode, and for a record
 * from another data centre, because the other owners may lack that record.
 */
export function isStrict({ received: { consistency }, operation }: Planned): boolean {
  return consistency.mode === 'strict' || operation.type === 'merge';
}

/** What the driver does for the stages of the request path. */
export interface RequestEffects extends Effects {
  /**
   * Sends the reply to the node `to`. If the reply shows that the two nodes disagree on a generation or the ring, they
   * update each other.
   */
  readonly reply: (to: string, reply: Message & { readonly reason: string }) => void;
  /** Returns why this node accepts no client requests at present, or undefined if it accepts them. */
  readonly refusal: () => Refusal | undefined;
  /** Whether a request goes on waiting for its answers after its deadline, because a member is doing long work. */
  readonly mayOverrun: (deadline: Millis, timeoutMs: number, now: Millis) => boolean;
}

/**
 * The nodes and data centres that get a hint for the write. A record from another data centre is not passed on to a
 * third one.
 */
export function hintTargets({ batch, operation }: Planned): readonly string[] {
  const all = batch?.hintFor ?? [];
  return operation.type === 'merge' ? all.filter((target) => datacenterOf(target) === undefined) : all;
}
