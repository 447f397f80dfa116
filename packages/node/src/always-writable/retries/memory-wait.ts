/** The entry node's side of a request that its coordinator has sent back for lack of memory (replica/memory-permits.ts). */
import type { WriteOutcome } from '@kvd/replication';
import type { MemberVersions } from '../../peers/member-versions.ts';
import { PERMIT_REQUEST } from '../requests/internal-operations.ts';
import { NO_MEMORY } from '../requests/refusals.ts';
import { Routed } from '../requests/request.ts';
import type { Runtime } from '../../runtime/runtime.ts';

const PERMITS_VERSION = 7;
/** A coordinator of 0.4.0 gives no permits. It gets the request again after random delays, for several minutes. */
const WITHOUT_PERMITS = { firstDelayMs: 50, delayMsMax: 2000, triesMax: 300 };
/** A client's short timeout does not apply to the wait. */
const ASK_TIMEOUT_MS = 5000;

export interface MemoryWaitDependencies {
  readonly runtime: Pick<Runtime, 'timers' | 'random'>;
  readonly versions: Pick<MemberVersions, 'lowest'>;
  readonly route: (request: Routed) => void;
}

export function lacksMemory(outcome: WriteOutcome): boolean {
  return outcome.status === 'failed' && outcome.detail === NO_MEMORY.detail;
}

/** Calls `again` when the request should be sent with the same id, or ends it. */
export function awaitMemory(deps: MemoryWaitDependencies, request: Routed, again: () => void): void {
  if (deps.versions.lowest < PERMITS_VERSION) return afterDelay(deps, request, again);
  const answered = (outcome: WriteOutcome): void => {
    if (lacksMemory(outcome)) request.done(outcome);
    else if (outcome.status === 'ok' && !outcome.result.applied) awaitMemory(deps, request, again);
    // After any other failure, the request finds its next coordinator, or its own error.
    else again();
  };
  const consistency = { ...request.consistency, timeoutMs: ASK_TIMEOUT_MS };
  const question = new Routed(request.address, consistency, answered, PERMIT_REQUEST, request.n);
  question.keyspaceVersion = request.keyspaceVersion;
  if (request.failover !== undefined) question.options = { at: request.failover.at };
  deps.route(question);
}

function afterDelay({ runtime }: MemoryWaitDependencies, request: Routed, again: () => void): void {
  const [{ firstDelayMs, delayMsMax, triesMax }, { memoryWaits }] = [WITHOUT_PERMITS, request];
  if (memoryWaits >= triesMax) request.done(NO_MEMORY);
  else runtime.timers.set(runtime.random.uint32() % Math.min(delayMsMax, firstDelayMs * 2 ** memoryWaits), again);
}
