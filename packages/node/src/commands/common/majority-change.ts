/**
 * Changes users, function libraries or a cluster setting at a majority of the members, and replies to the client. These
 * changes are totally ordered. Each builds on every change that succeeded before it, so it cannot bring back what was
 * deleted.
 */
import { failure, Refused, type RespValue } from '@kvd/redis';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import type { SpreadResult } from '../../cluster/keyspaces/spread.ts';
import type { Call } from '../../database/database.ts';
import { internalError } from '../../database/reply-errors.ts';
import type { Granted } from '../grants.ts';

type Services = Granted<'settingChanges'>;

export interface MajorityChange {
  /** What is being changed. It completes the phrase "changing …" in an error message. */
  readonly subject: string;
  /** Builds the changed table. It may throw Refused. */
  readonly make: TableChange;
  /** Called if the change has taken effect, or still may. */
  readonly onStored: () => void;
  readonly succeeded: (result: SpreadResult) => RespValue;
}

export function changeAtMajority(
  { services, reply }: Call<Services>,
  { subject, make, onStored, succeeded }: MajorityChange,
): void {
  services.changeKeyspaces(make, (outcome) => {
    if (outcome.status === 'refused') return reply(refusalOf(outcome.error));
    if (outcome.status === 'failed') {
      const need = `changing ${subject} needs a majority of the members`;
      return reply(failure(`CLUSTERDOWN kvd: ${need}, and ${outcome.detail}; nothing was changed`));
    }
    onStored();
    if (outcome.status === 'ok') reply(succeeded(outcome.result));
    else reply(failure(`UNCERTAIN kvd: ${outcome.detail}; it may still take effect`));
  });
}

function refusalOf(error: Error & { readonly code?: string }): RespValue {
  if (error instanceof Refused) return failure(error.message);
  const { code = '' } = error;
  const isBadSetting = code === 'REPLICATION_KEYSPACE_LIMIT' || code === 'NODE_BAD_KEYSPACE';
  return isBadSetting ? failure(`ERR kvd: ${error.message}`) : internalError(Object.assign(error, { code }));
}
