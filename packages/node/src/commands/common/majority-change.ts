/**
 * Changes users, function libraries, or a setting of the cluster. A change first merges the keyspace tables of a
 * majority, and succeeds once a majority holds it. So it builds on every change that succeeded before, and cannot bring
 * back what was deleted.
 */
import { failure, Refused, type RespValue } from '@kvd/redis';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import type { SpreadResult } from '../../cluster/keyspaces/spread.ts';
import type { Call } from '../../database/database.ts';

export interface MajorityChange {
  readonly subject: 'users' | 'functions' | 'the throttle' | 'the pace' | 'a size limit' | 'the history of a database';
  /** It may throw Refused. */
  readonly make: TableChange;
  /** Called if this node has stored the change, even without a majority. */
  readonly onStored: () => void;
  readonly succeeded: () => RespValue;
}

const isMajority = ({ holders, missing }: SpreadResult): boolean => holders.length > missing.length;

export function changeAtMajority(
  { services, reply }: Call,
  { subject, make, onStored, succeeded }: MajorityChange,
): void {
  const apply = (): void =>
    services.changeKeyspaces(make, (error, result) => {
      if (error instanceof Refused) return reply(failure(error.message));
      if (error !== undefined) return reply(notStored(error));
      onStored();
      if (isMajority(result)) return reply(succeeded());
      reply(
        failure(`UNCERTAIN kvd: ${result.missing.join(', ')} did not confirm the change; it may still take effect`),
      );
    });
  services.changeKeyspaces(
    (table) => table,
    (error, result) => {
      if (error === undefined && isMajority(result)) return apply();
      const why = error?.message ?? `${result.missing.join(', ')} did not answer`;
      reply(
        failure(
          `CLUSTERDOWN kvd: changing ${subject} needs a majority of the members, and ${why}; nothing was changed`,
        ),
      );
    },
  );
}

function notStored(error: Error & { readonly code?: string }): RespValue {
  if (error.code === 'REPLICATION_KEYSPACE_LIMIT') return failure(`ERR kvd: ${error.message}`);
  return failure(`UNCERTAIN kvd: the change could not be stored here: ${error.message}; it may still take effect`);
}
