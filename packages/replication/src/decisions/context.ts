/** What the machines of a decider need from their node. A callback comes as an event of its own, or within the call. */
import type { Wakeups } from '../effects.ts';
import type { Durability, NodeId } from '../wire/messages.ts';
import type { ChainState, Chains } from './chain.ts';
import type { Decision } from './decision.ts';
import type { Note } from './notes.ts';
import type { RecentDecisions } from './recent-decisions.ts';

/** A decision on this node's disk, outside the records: its own intent, or a proposal that it has accepted. */
export interface LoggedDecision {
  readonly slot: number;
  readonly decision: Decision;
  readonly encoded: Buffer;
  /** For an intent: the nodes that may be asked to accept it. Undefined for the decision of another node. */
  readonly partners: readonly NodeId[] | undefined;
}

/** A decider's disk. Its writes survive a crash in the order in which they were made. */
export interface DeciderDisk {
  /** Returns false if nothing was written. `durable` is never called if the disk fails. */
  log(entry: LoggedDecision, durability: Durability, durable: () => void): boolean;
  /** In one atomic write, merges the decision into the records, stores the chain's state and removes the log entry. */
  apply(entry: LoggedDecision, state: ChainState, visible: () => void): void;
  /** Stores the chain's state and removes the log entry, with a sync. */
  discard(entry: LoggedDecision, state: ChainState, durable: () => void): void;
  save(slot: number, state: ChainState): void;
}

export interface DeciderContext extends Wakeups {
  readonly self: NodeId;
  readonly chains: Chains;
  readonly recent: RecentDecisions;
  readonly disk: DeciderDisk;
  send(to: NodeId, note: Note): void;
  /** An id that no question of this node has had, in this life or an earlier one. */
  nextId(): number;
  reachable(node: NodeId): boolean;
  /** The slot's other deciders in this node's ring. Undefined if this node is no decider. */
  partnersOf(slot: number): readonly NodeId[] | undefined;
  /** False while this node may lack votes or decisions that the other deciders count on (enrolment.ts). */
  isEnrolled(slot: number): boolean;
}
