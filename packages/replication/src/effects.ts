/**
 * What machines want done. A machine never does IO: it is told what happened and the time, and calls its sink. The driver in
 * @kvd/node carries the calls out; a test's sink records them.
 *
 * A message to oneself is sent like any other; the driver makes it a direct call, under the same rule: the reply to a
 * `replicate` comes when the data is as durable as asked.
 */
import type { Message, NodeId } from './wire/messages.ts';

/** Milliseconds of the node's monotonic clock. */
export type Millis = number;

export interface Sender {
  send(to: NodeId, message: Message): void;
}

/** Asks for `tick(now)` at `at` or soon after; an earlier request stays in force. */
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
  /** Measured values for the waits that CoordinatorOptions leaves unset: `hedgeAfterMs`, and the other two. */
  readonly lateMs?: Millis;
  readonly patienceMs?: Millis;
}
