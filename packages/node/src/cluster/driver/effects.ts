/** What the driver does for the state machines of a node. */
import type { Message, Millis, RequestHeader, Sender, Wakeups } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { StreamKind } from './stream-ids.ts';

export interface Effects {
  /** Monotonic ms. */
  readonly now: () => Millis;
  /** Runs the event now, or after the one that is running, so that no machine is entered twice. */
  readonly run: (event: () => void) => void;
  readonly wakeAt: (at: Millis) => void;
  /** Asks for `endTurn` of all participants at the end of this turn of the event loop. */
  readonly flushSoon: () => void;
  readonly nextStream: (kind: StreamKind) => number;
  readonly send: (to: string, message: Message) => void;
  /** Checks whether the process has just been paused. Returns when it last resumed after a pause. */
  readonly noticePause: (now: Millis) => Millis;
  /** Like `noticePause`, except that long work is no pause while all peers are told of it. */
  readonly noticeSilence: (now: Millis) => Millis;
}

/** What the driver gives to a machine that sends requests to other nodes. */
export interface MachineDependencies {
  readonly self: string;
  readonly ring: () => Ring;
  readonly out: Sender & Wakeups;
  readonly reachable: (node: string) => boolean;
  readonly isSlow?: (node: string) => boolean;
  readonly nextStream: () => number;
  readonly header: (remainingMs: number) => RequestHeader;
  readonly now: () => Millis;
  /** Runs an engine callback as a separate event. */
  readonly run: (event: () => void) => void;
}

export function slowLast(nodes: readonly string[], { isSlow }: MachineDependencies): readonly string[] {
  return isSlow === undefined ? nodes : nodes.toSorted((a, b) => Number(isSlow(a)) - Number(isSlow(b)));
}
