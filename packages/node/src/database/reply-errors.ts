/**
 * The error replies of the cluster say what happened, and what to do instead. Prefixes are chosen so that clients do the
 * right thing (docs/reference/errors.md "Error replies"). The connection changes a prefix where a client would resend too
 * much after it (clients/resends.ts).
 */
import type { ReadOutcome, WriteOutcome } from '@kvd/replication';
import { failure, Refused, type RespValue, SYNTAX } from '@kvd/redis';
import { hasCode } from '../errors.ts';
import { CROSS_SLOT as CROSS_SLOT_TEXT } from '../always-writable/replica/transactions/transaction-limits.ts';
import type { NodeServices } from './cluster-services.ts';

export const SYNTAX_ERROR = failure(SYNTAX);
export const NOT_AUTHENTICATED = failure('NOAUTH Authentication required.');

export const CROSS_SLOT = failure(CROSS_SLOT_TEXT);

/** A command that gets this error has done nothing. */
export const TOO_MANY_REPLIES = failure(
  'TRYAGAIN kvd: unread replies use a quarter of --max-memory-bytes on this node',
);

export const TOO_MANY_REQUESTS = failure(
  'TRYAGAIN kvd: waiting requests use a quarter of --max-memory-bytes on this node; this one was rejected',
);

export const STOPPING = failure('LOADING kvd: the node is stopping');

export const STOPPED_UNANSWERED = failure(
  'UNCERTAIN kvd: the node stopped before the replicas answered; the write may still appear',
);

/** The error for a repeated option whose two values could contradict each other. */
export function givenTwice(option: string): RespValue {
  return failure(`ERR syntax error: ${option} is given twice`);
}

export function keyTooLarge(bytes: number, bytesMax: number): RespValue {
  return failure(`ERR kvd: key of ${bytes} bytes exceeds ${bytesMax} bytes`);
}

export type WriteFailure = Exclude<WriteOutcome, { readonly status: 'ok' }>;
type ReadFailure = Exclude<ReadOutcome, { readonly status: 'ok' }>;

/**
 * The error says whether the write may have happened. It names members that refuse writes because their disks are full.
 */
export function writeFailed(
  outcome: WriteFailure,
  services: Pick<NodeServices, 'members'> & Partial<Pick<NodeServices, 'runtime'>>,
): RespValue {
  const isFewerThanAsked = outcome.reason === 'quorum' || outcome.reason === 'refused';
  const full = isFewerThanAsked ? services.members().filter(({ health }) => health === 'READ_ONLY') : [];
  const names = full.map(({ id }) => id).join(', ');
  const more = full.length === 0 ? '' : `; ${services.runtime?.fileSystem.whyFull ?? `the disk is full on ${names}`}`;
  if (outcome.status === 'failed') return readFailed(outcome, more);
  // Client libraries retry automatically on the error prefixes below, so an addition would count twice.
  return failure(`UNCERTAIN kvd: ${outcome.detail.replace(/; try again.*/, '')}${more}; the write may still appear`);
}

export function readFailed({ reason, detail }: WriteFailure | ReadFailure, more = ''): RespValue {
  switch (reason) {
    case 'quorum':
    case 'refused':
    case 'unclear':
    case 'filling':
      return failure(`NOREPLICAS kvd: ${detail}${more}`);
    case 'unreachable':
      return failure(`CLUSTERDOWN kvd: ${detail}${more}`);
    case 'overload':
    case 'busy':
    case 'generation':
    case 'outdated':
    case 'late':
      return failure(`TRYAGAIN kvd: ${detail}${more}`);
    case 'engine':
      return failure(`MISCONF kvd: the storage failed: ${detail}${more}`);
    case 'stopping':
      return failure(`LOADING kvd: ${detail}${more}`);
    case 'rejected':
      return failure(detail);
    case 'limit':
      return failure(`ERR kvd: ${detail}${more}`);
  }
}

/** The error for a node's own copy that is still being rebuilt and lacks the key. The key may exist elsewhere. */
export const NOT_HERE_YET = failure(
  'TRYAGAIN kvd: the replica on this node is being rebuilt and does not have this key yet',
);

/** The reply for a thrown error, usually from the engine. Its code is in docs/reference/errors.md. */
export function internalError(error: Error & { readonly code: string }): RespValue {
  return failure(`ERR kvd: ${error.code}: ${error.message}`);
}

/** The reply for what a command has thrown. Throws any error that is a bug. */
export function replyOfError(error: unknown): RespValue {
  if (error instanceof Refused) return failure(error.message);
  if (hasCode(error)) return internalError(error);
  throw error;
}

/** The outcome of a write whose client has gone. Run now, it could replace what the client has written since. */
export const CLIENT_GONE = {
  status: 'failed',
  reason: 'late',
  detail: 'the client disconnected while this command waited for earlier ones; nothing was done',
} as const;

/** The reply of a read, or the reply for what it throws. */
export function replyFrom<View>(
  view: View,
  read: (view: View, args: readonly Buffer[]) => RespValue,
  args: readonly Buffer[],
): RespValue {
  try {
    return read(view, args);
  } catch (error) {
    return replyOfError(error);
  }
}

export const NO_EFFECT = '; nothing was done';

/** The error of a later step, with what the command as a whole has done in place of what that step has. */
export function afterSteps(error: string, outcome: string): RespValue {
  return failure(`${error.replace(NO_EFFECT, '')}; ${outcome}`);
}
