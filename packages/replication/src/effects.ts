/**
 * The effects that state machines request. A machine never does IO. It receives events and the time, and calls its
 * sink. The driver in @kvd/node carries out the calls, and a test's sink records them.
 *
 * A machine sends a message to its own node like any other, and the driver turns it into a direct call. The same rule
 * applies: the reply to a `replicate` comes when the data is as durable as requested.
 */
import type { Message, NodeId } from './wire/messages.ts';

/** Milliseconds of the node's monotonic clock. */
export type Millis = number;

export interface Sender {
  send(to: NodeId, message: Message): void;
}

/**
 * A machine's timer. `wakeAt` asks for a call of `tick(now)` at `at` or soon after. It does not cancel an earlier
 * request.
 */
export interface Wakeups {
  wakeAt(at: Millis): void;
}

/** What the node can reach now, by its connections and never by gossip. The node itself is always reachable. */
export interface Reachability {
  reachable(node: NodeId): boolean;
  /** Whether the node says that its copies lack data. Reads ask such a node last. Absent: no node does. */
  isKnownToRebuild?(node: NodeId): boolean;
  /** Whether the node answers much more slowly than the others. Only a quorum waits for it. Absent: no node does. */
  isSlow?(node: NodeId): boolean;
  /**
   * Measured values for the waits that CoordinatorOptions leaves unset. `lateMs` is used for `hedgeAfterMs`, and
   * `patienceMs` for `standInAfterMs` and `preReadTimeoutMs`.
   */
  readonly lateMs?: Millis;
  readonly patienceMs?: Millis;
}
