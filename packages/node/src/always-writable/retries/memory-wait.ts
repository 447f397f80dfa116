/**
 * Makes the entry node wait and resend when a coordinator has refused a request for lack of memory. The coordinator's
 * side is in replica/coordinator-memory.ts.
 */
import type { WriteOutcome } from '@kvd/replication';
import { PERMIT_REQUEST } from '../requests/internal-operations.ts';
import { Routed } from '../requests/request.ts';

/** The timeout of a request for a memory permit. The client's own timeout, which may be short, does not apply. */
const ASK_TIMEOUT_MS = 5000;

/**
 * Asks the coordinator for a permit, which reserves memory for the request. Calls `again` when the request should be
 * resent with the same id. Ends the request if the coordinator refuses the permit for lack of memory.
 */
export function awaitMemory(route: (request: Routed) => void, request: Routed, again: () => void): void {
  const answered = (outcome: WriteOutcome): void => {
    if (outcome.status !== 'ok' && outcome.cause === 'memory-in-use') request.done(outcome);
    else if (outcome.status === 'ok' && !outcome.result.applied) awaitMemory(route, request, again);
    // After any other failure, the resent request reaches the next coordinator or fails with its own error.
    else again();
  };
  const consistency = { ...request.consistency, timeoutMs: ASK_TIMEOUT_MS };
  const question = new Routed(request.address, consistency, answered, PERMIT_REQUEST, request.n);
  question.keyspaceVersion = request.keyspaceVersion;
  [question.isDecision, question.forHome] = [request.isDecision, request.forHome];
  if (request.failover !== undefined) question.options = { at: request.failover.at };
  route(question);
}
