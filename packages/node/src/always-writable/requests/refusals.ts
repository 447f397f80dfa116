/** The outcomes of requests that this node refuses to run. A refusal guarantees that nothing has happened. */
import type { FailureCause, ForwardBatchMessage, ForwardBatchReplyMessage, WriteOutcome } from '@kvd/replication';
import { MEMORY_IN_USE } from '../../resources/request-budget.ts';

export type Refusal = Extract<WriteOutcome, { readonly status: 'failed' }>;

export function failed(reason: Refusal['reason'], detail: string, cause?: FailureCause): Refusal {
  return { status: 'failed', reason, detail, cause };
}

/**
 * A coordinator refuses forwarded writes that are older than this. The limit is longer than the entry node waits before
 * a failover. It is shorter than the 3 s after which a silent connection is closed, with a margin for clocks that
 * differ by up to a second.
 */
export const FORWARD_AGE_MAX_MS = 2000;

/**
 * The refusal of a coordinator whose engine has failed. The write has not reached the local replica, so another node
 * may run it.
 */
export const ENGINE_FAILED = failed('engine', 'the storage engine of the coordinator takes no more writes');
/**
 * The most requests that this node may have in flight, as entry node and as coordinator. Further requests are refused.
 */
export const IN_FLIGHT_MAX = 50_000;
export const OVERLOADED = failed('overload', `${IN_FLIGHT_MAX} requests are in flight here`);
export const STALE = failed(
  'refused',
  `the request is older than ${FORWARD_AGE_MAX_MS} ms by the coordinator's clock, or one of the two does not know the time`,
);
export const NO_OWNER = failed(
  'refused',
  'the node that was asked does not own the slot; only owners run commands that read',
);
/**
 * The refusal of a coordinator that lacks the memory for a request. The entry node waits for a memory permit, and sends
 * the request again.
 */
export const NO_MEMORY = failed('rejected', MEMORY_IN_USE, 'memory-in-use');
export const DISK_FULL = failed('overload', 'the disk of the coordinator is full');
export const NOT_ACROSS = failed(
  'rejected',
  'ERR kvd: collection reads, pops and EXEC after WATCH are answered by one data centre; use the preset local-quorum',
);
export const NOT_IN_SYNC = failed(
  'filling',
  'the coordinator is still comparing its copy of the collection with those of other owners, or they do not answer; try again in a few seconds',
);
/**
 * The refusal of a coordinator that is still comparing a large collection with other owners. The comparison can take
 * seconds, so the entry node may keep retrying beyond the request's timeout.
 */
export const COMPARING = failed(
  'filling',
  'the coordinator is still comparing its copy of a large collection with those of other owners; try again in a few seconds',
  'comparing',
);
export const SCRIPTS_WAITING = failed(
  'outdated',
  'the coordinator is comparing the keys of scripts with other owners, and had no time for this one; try again',
);
export const NOT_UNDERSTOOD = failed(
  'refused',
  'the coordinator does not know the keyspace, or cannot meet the consistency',
);
/**
 * The refusal of a request whose database generation differs from the coordinator's. The entry node retries the request
 * after the two nodes have exchanged their generations.
 */
export const OTHER_GENERATION = failed(
  'outdated',
  'the database was emptied meanwhile, or a member has not heard of it yet; try again',
);
export const OTHER_RING = failed('outdated', 'the slot has other owners now; try again');
export const PASSED_OVER = failed('outdated', 'another owner coordinates the slot now; try again', 'passed-over');
export const HANDING_OVER = failed('late', 'another owner is still handing the slot over; try again');
export const UNSURE_AND_ALONE = failed(
  'outdated',
  'this node has a new or corrupt directory and has not heard from another member yet, so it cannot know ' +
    'whether the database was flushed; nothing was done; try again when another member is up',
);
export const NEW_AND_ALONE = failed(
  'outdated',
  'this node has a new or corrupt directory and has not heard from another member yet, so it cannot know ' +
    'which keys there are; try again when another member is up',
);
export const STOPPING = failed('stopping', 'the node is stopping');

/** The refusal of a decision whose slot has fewer than two deciders within reach. */
export function withoutMajority(deciders: readonly string[], reached: readonly string[]): Refusal {
  const absent =
    reached.length === 0
      ? 'none of them can'
      : `${deciders.filter((node) => !reached.includes(node)).join(' and ')} cannot`;
  const who = `${deciders.length > 1 ? 'two of ' : ''}${deciders.join(', ')}`;
  return failed(
    'unreachable',
    `this command must be decided by ${who}, and ${absent} be reached; nothing was done; with DECISIONS local, each side decides for itself`,
  );
}

/** The reply that refuses every write of the batch. */
export function refusalOfAll({ stream, writes }: ForwardBatchMessage, outcome: Refusal): ForwardBatchReplyMessage {
  return { kind: 'forward-batch-reply', stream, outcomes: writes.map((_, item) => ({ item, outcome })), isLast: true };
}
