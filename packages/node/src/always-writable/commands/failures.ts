import { failure, type RespValue } from '@kvd/redis';
import type { FailureReason, ReadOutcome } from '@kvd/replication';
import { WHY_NO_COPY } from '@kvd/replication/internal';
import type { DatabaseServices } from '../../database/database.ts';
import { ErrorReply } from '../../resources/error-reply.ts';
import { CROSS_SLOT } from '../replica/transactions/transaction-limits.ts';
import { failed } from '../requests/refusals.ts';
import type { WriteFailure } from '../requests/request.ts';
import { clusterOf } from './cluster-access.ts';

/** Error replies for failed requests, and for commands that only an always-writable database refuses. */

export const CROSS_SLOT_ERROR = failure(CROSS_SLOT);

/** The error for a key that this node's replica lacks while it is being rebuilt. The key may exist on other nodes. */
export const NOT_HERE_YET = failure(
  'TRYAGAIN kvd: the replica on this node is being rebuilt and does not have this key yet',
);

type ReadFailure = Exclude<ReadOutcome, { readonly status: 'ok' }>;

/**
 * Returns the error reply for a failed write. The reply says whether the write may have happened, and names members
 * that refuse writes because their disks are full.
 */
export function writeFailed(outcome: WriteFailure, services: Pick<DatabaseServices, 'kinds' | 'runtime'>): RespValue {
  const isFewerThanAsked = outcome.reason === 'quorum' || outcome.reason === 'refused';
  const full = isFewerThanAsked
    ? clusterOf(services)
        .members()
        .filter(({ health }) => health === 'READ_ONLY')
    : [];
  const names = full.map(({ id }) => id).join(', ');
  const more = full.length === 0 ? '' : `; ${services.runtime.fileSystem.whyFull ?? `the disk is full on ${names}`}`;
  if (outcome.status === 'failed') return readFailed(outcome, more);
  // Do not use one of the `CODES` below for a write that may have happened. Client libraries retry automatically on
  // those codes, so an increment could count twice.
  const { parts } = ErrorReply.parse(`UNCERTAIN kvd: ${outcome.detail}`);
  return new ErrorReply({ ...parts, advice: `${more}; the write may still appear` });
}

/** Maps each failure reason to the error code for a request that has certainly had no effect. */
const CODES: Readonly<Record<Exclude<FailureReason, 'rejected'>, string>> = {
  ...{ quorum: 'NOREPLICAS', refused: 'NOREPLICAS', unclear: 'NOREPLICAS', filling: 'NOREPLICAS' },
  ...{ overload: 'TRYAGAIN', busy: 'TRYAGAIN', outdated: 'TRYAGAIN', late: 'TRYAGAIN' },
  unreachable: 'CLUSTERDOWN',
  engine: 'MISCONF',
  stopping: 'LOADING',
  limit: 'ERR',
};

/** The error of a read that has reached neither an owner nor a copy. The key may exist. */
export const NO_COPY: ErrorReply = ErrorReply.parse(`${CODES.unreachable} kvd: ${WHY_NO_COPY}`);

export function readFailed({ reason, detail, cause }: WriteFailure | ReadFailure, more = ''): ErrorReply {
  if (reason === 'unreachable' && cause === 'no-copy') return NO_COPY;
  if (reason === 'rejected') return ErrorReply.parse(detail);
  return ErrorReply.parse(`${CODES[reason]} kvd: ${reason === 'engine' ? 'the storage failed: ' : ''}${detail}${more}`);
}

/** The outcome of a write whose client has gone. */
export const CLIENT_GONE = failed(
  'late',
  'the client disconnected while this command waited for earlier ones; nothing was done',
);
