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
   * When the write was first sent, and whether it is repeated. Undefined for a record from another data centre, which
   * is never declined as late.
   */
  readonly sending: Sending | undefined;
  /** True if the request must be an exact decision, and the slot has other deciders. */
  readonly isDecision: boolean;
  /** The request's progress at its coordinator. slot-leases.ts counts the request as running while it is `admitted`. */
  status: 'new' | 'admitted' | 'answered';
  /** The write's number in across-datacenters.ts if other data centres must store it too. Otherwise 0. */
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

/** What was done to bring the local copy up to date for commands. */
export interface Scope {
  /** The changed records must carry their large values, because another owner may lack them. */
  readonly needsValues?: boolean;
  /** True if this node does not hold the slot. The commands then read its hints, and their changes become hints. */
  readonly isAtFallback?: boolean;
  /** Other records of the slot that a pre-read fetches. */
  readonly records?: readonly Uint8Array[];
  /**
   * Set if the commands read whole collections. Other replicas must then have no changes to them that this one lacks.
   * `partial` means that too few in-sync owners were compared to be sure of all acknowledged elements.
   */
  readonly collections?: 'complete' | 'partial' | undefined;
  /**
   * Receives all keys that scripts have accessed. It is called when they end, and earlier if there are many keys. If it
   * returns false, the run is discarded.
   */
  readonly acceptsKeys?: ((addresses: readonly Uint8Array[], isUnfinished?: boolean) => boolean) | undefined;
}

export interface Planned extends BatchedOperation, Pick<Received, 'slot' | 'sending'> {
  readonly received: Received;
  /** The freshness of the local copy when the request was planned. */
  readonly freshness: Freshness;
  readonly scope: Scope;
  /** Set only for a write, once its pre-read has ended. */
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
  /** The time against which the operation checked deadlines. */
  readonly ranAtMs?: number;
}

/**
 * A batch of writes that share a tally, while the local replica runs them. Each write is passed to `refused`,
 * `postponed` or `merged`.
 */
export interface RunningBatch {
  readonly request: WriteBatchRequest<PlannedWrite>;
  /** The client may write again from this time on, so a write that still waits is dropped. */
  readonly deadline: number;
  /** Unreachable owners and data centres. Their hints go into the same commit. */
  readonly hintFor: readonly string[];
  /**
   * How many request ids a counter in the write's slot must remember. The ids detect additions that another coordinator
   * also runs.
   */
  idsToRemember(write: Received): number;
  /** The coordinator's reason not to run a write that has waited. */
  refusalOf(write: Received): Refusal | undefined;
  refused(write: RunningWrite, failure: Failure): void;
  /** The writes will run later. They may get another `batch`. */
  postponed(writes: readonly RunningWrite[]): void;
  /**
   * Reports that these writes have their `effect` and are in the memtable. It is called at most once, and never with an
   * empty list.
   */
  merged(writes: readonly RunningWrite[]): void;
  /**
   * Called after `merged`, once the writes and all data that they have read are as durable as requested, or once that
   * has failed.
   */
  stored(error?: Error): void;
}

/** Publishes the messages of the writes that this node coordinates. */
export interface WriteMessages {
  /** Queues the messages of a write that has run. Call it in the order in which the writes have run. */
  ran(write: PlannedWrite, deadline: number): void;
  /** Whether the write has messages. `settle` must then get its outcome. */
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

/** Whether other nodes may hold elements that are not here. A collection without elements is then not known to be empty. */
export function mayLackElements({ scope: { collections }, freshness }: Planned): boolean {
  return collections === undefined ? freshness !== 'current' : collections === 'partial';
}

/**
 * Whether W owners must store all data that the reply depends on. This also applies to a record from another data
 * centre, which the other owners may lack.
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
