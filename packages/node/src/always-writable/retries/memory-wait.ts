/** The entry node's side of a request that its coordinator has sent back for lack of memory (replica/coordinator-memory.ts). */
import type { WriteOutcome } from '@kvd/replication';
import { PERMIT_REQUEST } from '../requests/internal-operations.ts';
import { Routed } from '../requests/request.ts';

/** A client's short timeout does not apply to the wait. */
const ASK_TIMEOUT_MS = 5000;

/** Calls `again` when the request should be sent with the same id, or ends it. */
export function awaitMemory(route: (request: Routed) => void, request: Routed, again: () => void): void {
  const answered = (outcome: WriteOutcome): void => {
    if (outcome.status !== 'ok' && outcome.cause === 'memory-in-use') request.done(outcome);
    else if (outcome.status === 'ok' && !outcome.result.applied) awaitMemory(route, request, again);
    // After any other failure, the request finds its next coordinator, or its own error.
    else again();
  };
  const consistency = { ...request.consistency, timeoutMs: ASK_TIMEOUT_MS };
  const question = new Routed(request.address, consistency, answered, PERMIT_REQUEST, request.n);
  question.keyspaceVersion = request.keyspaceVersion;
  [question.isDecision, question.forHome] = [request.isDecision, request.forHome];
  if (request.failover !== undefined) question.options = { at: request.failover.at };
  route(question);
}
