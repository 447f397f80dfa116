/**
 * Repeats a request that certainly changed nothing, and failed for a temporary reason. All attempts together stay
 * within the request's timeout. After a pause of this node, or a member's long work, the timeout begins again.
 */
import type { FailureCause } from '@kvd/replication';
import type { Runtime } from '../../runtime/runtime.ts';

const FIRST_DELAY_MS = 5;
const DELAY_MS_MAX = 160;
/** Members that disagree on a ring or a flush update each other within one round trip and one sync. */
const OUTDATED_TRIES_MAX = 9;
/** The limit on attempts that failed because they waited for the long work of another request. */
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
   * When a member last did long work. Returns -Infinity if `timeoutMs` is under half of the default timeout, because
   * such a request does not wait for long work.
   */
  busyMs(timeoutMs: number, isComparing?: boolean): number;
  /** Whether unreachable owners are expected back at once. */
  readonly isShortageBrief: boolean;
}

interface Outcome {
  readonly status: string;
  readonly reason?: string;
  readonly detail?: string;
  readonly cause?: FailureCause | undefined;
}

/**
 * Calls `attempt` with the time that is left, until an outcome is final. `attempt` uses what the node knows at that
 * moment.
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
  /** Set if a coordinator runs the request. */
  readonly operation?: unknown;
}

/** Calls `again` with the time that is left after a delay, or ends the request with the outcome. */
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
 * Whether the failure is temporary. It is if a replica is being rebuilt or compared, or if a member has another ring,
 * database generation or coordinator. It also is if busy owners were too late for a pre-read, which ends long before
 * its request's timeout.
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
