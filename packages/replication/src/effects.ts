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

/**
 * Tells which nodes this node can reach now. The answer depends on open connections, never on gossip. This node can
 * always reach itself.
 */
export interface Reachability {
  reachable(node: NodeId): boolean;
  /** Whether the node reports that its replicas lack data. Reads ask such a node last. Defaults to false. */
  isKnownToRebuild?(node: NodeId): boolean;
  /**
   * Whether the node answers much more slowly than the others. Requests wait for such a node only if their quorum needs
   * it. Defaults to false.
   */
  isSlow?(node: NodeId): boolean;
  /**
   * Waiting times that are derived from measurements, and apply where CoordinatorOptions sets none. `lateMs` is the
   * default for `hedgeAfterMs`, and `patienceMs` is the default for `standInAfterMs` and `preReadTimeoutMs`.
   */
  readonly lateMs?: Millis;
  readonly patienceMs?: Millis;
}
