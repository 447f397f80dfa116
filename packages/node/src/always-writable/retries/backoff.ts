/**
 * Repeats a request that certainly changed nothing, and failed for a temporary reason. All attempts together stay
 * within the request's timeout. After a pause of this node, or a member's long work, the timeout begins again.
 */
import type { FailureCause } from '@kvd/replication';
import type { Runtime } from '../../runtime/runtime.ts';

const FIRST_DELAY_MS = 5;
const DELAY_MS_MAX = 160;
/**
 * The limit on attempts after failures due to an outdated ring or flush, or to a pause of this node. A few attempts are
 * enough, because members update each other within one round trip and one sync.
 */
const OUTDATED_TRIES_MAX = 9;
/** The limit on attempts that failed because a member was busy with another, long-running request. */
const BUSY_TRIES_MAX = 32;
/**
 * The least time that an attempt needs. A shorter attempt would end with an unknown outcome, although the client could
 * get a clear refusal.
 */
const ATTEMPT_MS_MIN = 100;

export interface Pauses {
  /** When this node last resumed after a pause, monotonic ms. */
  readonly resumedMs: number;
  /**
   * Returns when a member was last busy with long-running work. Returns -Infinity if `timeoutMs` is under half of the
   * default timeout, because a request with such a short timeout does not wait for busy members.
   */
  busyMs(timeoutMs: number, isComparing?: boolean): number;
  /** Whether owners may seem unreachable only briefly, because this node has just resumed or a member is busy. */
  readonly isShortageBrief: boolean;
}

interface Outcome {
  readonly status: string;
  readonly reason?: string;
  readonly detail?: string;
  readonly cause?: FailureCause | undefined;
}

/**
 * Calls `attempt` repeatedly with the remaining time, and passes the final outcome to `done`. Each attempt uses the
 * node's current view of the cluster.
 */
export function withRetries<Result extends Outcome>(
  runtime: Pick<Runtime, 'clock' | 'timers'>,
  timeoutMs: number,
  attempt: (timeoutMs: number, done: (outcome: Result) => void) => void,
  done: (outcome: Result) => void,
  pauses: Pauses,
): void {
  const request = { deadline: 0, tries: 0, timeoutMs, consistency: { timeoutMs }, done };
  const again = (leftMs: number): void => {
    request.tries++;
    request.deadline = runtime.clock.monotonicMs() + leftMs;
    request.consistency.timeoutMs = leftMs;
    attempt(leftMs, (outcome) => retryOrEnd(runtime, request, outcome, again, pauses));
  };
  again(timeoutMs);
}

interface Attempt<Result> {
  readonly deadline: number;
  /** The number of this attempt, from 1. */
  readonly tries: number;
  /** The timeout of the first attempt. */
  readonly timeoutMs: number;
  readonly consistency: { readonly timeoutMs: number };
  readonly done: (outcome: Result) => void;
  /** The operation that a coordinator runs for the request. Absent if the request has no coordinator. */
  readonly operation?: unknown;
}

/**
 * Retries or ends a request after an attempt. To retry, it waits for a backoff delay and calls `again` with the
 * remaining time. Otherwise it passes the outcome to the attempt's `done`.
 */
export function retryOrEnd<Result extends Outcome>(
  { clock, timers }: Pick<Runtime, 'clock' | 'timers'>,
  attempt: Attempt<Result>,
  outcome: Result,
  again: (leftMs: number) => void,
  pauses: Pauses,
): void {
  const { tries, timeoutMs, consistency, done } = attempt;
  // An attempt that overlapped a pause of this node, or a member's long work, probably failed for that reason, so it is
  // retried. The number of tries is limited, so that repeated pauses cannot keep a request alive for ever.
  const begunMs = attempt.deadline - consistency.timeoutMs;
  const wasPaused =
    mayBeDueToPause(outcome) &&
    ((tries < OUTDATED_TRIES_MAX && pauses.resumedMs > begunMs) ||
      (tries < BUSY_TRIES_MAX && pauses.busyMs(timeoutMs, outcome.cause === 'comparing') > begunMs));
  const deadline = wasPaused ? clock.monotonicMs() + timeoutMs : attempt.deadline;
  const isShortage = outcome.status === 'failed' && outcome.reason === 'unreachable';
  if (!wasPaused && !(isShortage ? pauses.isShortageBrief : isTemporary(outcome, attempt))) return done(outcome);
  const delayMs = Math.min(FIRST_DELAY_MS * 2 ** (tries - 1), DELAY_MS_MAX);
  if (clock.monotonicMs() + delayMs + Math.min(ATTEMPT_MS_MIN, consistency.timeoutMs / 2) > deadline)
    return done(outcome);
  const leftMs = Math.max(1, Math.floor(deadline - clock.monotonicMs() - delayMs));
  timers.set(delayMs, () => again(leftMs));
}

/**
 * Whether the failure is temporary. That is the case while a replica is being rebuilt or compared, and while a member
 * has another ring, database generation or coordinator. A pre-read that busy owners did not answer in time is also a
 * temporary failure, because a pre-read times out long before its request does.
 */
function isTemporary(outcome: Outcome, { tries, operation }: Attempt<never>): boolean {
  const { status, reason } = outcome;
  if (status !== 'failed') return false;
  return (
    reason === 'filling' ||
    outcome.cause === 'passed-over' ||
    (reason === 'outdated' && tries < OUTDATED_TRIES_MAX) ||
    (reason === 'quorum' && operation !== undefined)
  );
}

function mayBeDueToPause({ status, reason = '' }: Outcome): boolean {
  return (
    status === 'failed' && ['unreachable', 'quorum', 'refused', 'busy', 'filling', 'outdated', 'late'].includes(reason)
  );
}
