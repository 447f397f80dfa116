/** Reads and changes the size limit of a database, for KVD.DATABASE and CONFIG. */
import { OK, Refused } from '@kvd/redis';
import {
  EVICTION_POLICIES,
  readPolicy,
  type SizeLimit,
  setSizeLimit,
  sizeLimitOf,
} from '../../cluster/databases/size-limits.ts';
import type { Call, DatabaseServices } from '../../database/database.ts';
import type { CacheStatus } from '../../database/eviction/cache-reports.ts';
import { readSize } from '../../settings/encoding-thresholds.ts';
import { changeAtMajority } from '../common/majority-change.ts';
import type { Granted } from '../grants.ts';

type Services = Granted<'settingChanges' | 'status'>;

export function limitOf(services: DatabaseServices): SizeLimit {
  return sizeLimitOf(services.keyspaces(), services.database);
}

export function cacheStatusOf(services: Granted<'status'>): CacheStatus | undefined {
  return services.cacheStatuses().find(({ database }) => database === services.database);
}

/** Parses the value of one field of a size limit. Throws Refused, with the reason after `errorPrefix`. */
export function readLimitField(field: keyof SizeLimit, value: Buffer, errorPrefix: string): Partial<SizeLimit> {
  const text = value.toString('latin1', 0, 64);
  if (field === 'maxBytes') {
    const maxBytes = Number(readSize(text));
    if (Number.isSafeInteger(maxBytes)) return { maxBytes };
    throw new Refused(`${errorPrefix}argument must be a memory value`);
  }
  const policy = readPolicy(text);
  if (policy !== undefined) return { policy };
  throw new Refused(`${errorPrefix}argument(s) must be one of the following: ${EVICTION_POLICIES.join(', ')}`);
}

/** Changes the limit of the call's database at all members, and replies. Throws Refused. */
export function changeLimit(call: Call<Services>, change: Partial<SizeLimit>): void {
  const { services, session } = call;
  const { database, runtime } = services;
  // Tools often set the default values as a precaution. That needs no majority if nothing changes.
  const isDefault = !change.maxBytes && (change.policy ?? 'noeviction') === 'noeviction';
  const apply = (): void =>
    changeAtMajority(call, {
      subject: 'a size limit',
      make: setSizeLimit(database, change),
      onStored: () =>
        runtime.log('warn', 'database-limit', { client: session.described, database, ...limitOf(services) }),
      succeeded: () => OK,
    });
  if (isDefault) return services.keyspaceSync.catchUp(() => (services.caches[database] ? apply() : call.reply(OK)));
  apply();
}
