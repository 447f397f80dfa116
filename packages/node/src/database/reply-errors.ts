/**
 * The error replies of the cluster. Each says what happened, and what to do instead. Its prefix is chosen so that
 * client libraries react correctly (docs/manual/reference/errors.md "Error replies"). The connection replaces a prefix
 * that would make a client resend too much (clients/resends.ts).
 */
import { failure, Refused, type RespValue, SYNTAX } from '@kvd/redis';
import { hasCode } from '../errors.ts';
import { ErrorReply } from '../resources/error-reply.ts';
import type { Call, Handler } from './database.ts';

export const SYNTAX_ERROR = failure(SYNTAX);
export const NOT_AUTHENTICATED = failure('NOAUTH Authentication required.');

/**
 * The error for a command that is refused because unread replies use too much memory. The command has had no effect.
 */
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

/** The reply for a thrown error, usually from the engine. Its code is in docs/manual/reference/errors.md. */
export function internalError(error: Error & { readonly code: string }): RespValue {
  return failure(`ERR kvd: ${error.code}: ${error.message}`);
}

/** Returns the reply for an error that a command has thrown. Rethrows any error that is a bug. */
export function replyOfError(error: unknown): RespValue {
  if (error instanceof Refused) return ErrorReply.parse(error.message);
  if (hasCode(error)) return internalError(error);
  throw error;
}

/**
 * The error for a command whose client has disconnected. If the command ran now, it could overwrite what the client has
 * written since.
 */
export const CLIENT_HAS_GONE = ErrorReply.parse(
  'TRYAGAIN kvd: the client disconnected while this command waited for earlier ones; nothing was done',
);

/** A handler that replies with the result of the work, or with its error. */
export function answering<Services>(work: (call: Call<Services>) => Promise<RespValue>): Handler<Services> {
  return (call) => void work(call).catch(replyOfError).then(call.reply);
}

/** Runs the read and returns its reply. If the read throws, returns the error reply. */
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
