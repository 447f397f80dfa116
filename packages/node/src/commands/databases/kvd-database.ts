/** KVD.DATABASE: shows and changes the layouts and size limits of databases (keyspaces/). */
import { failure, fieldMap, integerOf, OK, optionName, Refused, type RespValue } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { SHARDS_MAX } from '@kvd/ring/internal';
import { type LayoutName, layoutOf, onlySlotOf } from '../../cluster/databases/database-layout.ts';
import { historyOf } from '../../cluster/databases/history-settings.ts';
import type { SizeLimit } from '../../cluster/databases/size-limits.ts';
import {
  type Call,
  type CommandSpec,
  type DatabaseServices,
  derivedCall,
  kindOf,
  type Shard,
} from '../../database/database.ts';
import { largestLag, type ShardsSummary, statusFields } from '../../database/node-stats.ts';
import type { Granted } from '../grants.ts';
import { container, family, inKind } from '../spec-builders.ts';
import { history, role } from './history.ts';
import { changeLayout } from './layout-change.ts';
import { cacheStatusOf, changeLimit, limitOf, readLimitField } from './size-limit.ts';

type Services = Granted<'flushing' | 'membership' | 'settingChanges' | 'status'>;

const LAYOUTS: Readonly<Record<string, LayoutName>> = {
  CONSISTENT: 'consistent',
  'SINGLE-SLOT': 'single-slot',
  SPREAD: 'spread',
};
const NO_LAYOUT = failure('ERR syntax error: the layout is CONSISTENT, SINGLE-SLOT or SPREAD');

function list({ services, reply }: Call<Services>): void {
  reply(
    Array.from({ length: DATABASES }, (_, database) => described({ ...services, ...services.inDatabase(database) })),
  );
}

function described(services: Services): RespValue {
  const [database, generation] = [services.database, services.generation()];
  const status = kindOf(services).status;
  const slot = status?.shards === undefined ? onlySlotOf(database, generation) : undefined;
  const { bytes = null, hits = null, misses = null, evictions = null } = cacheStatusOf(services) ?? {};
  const { keepMs, role: present } = historyOf(services.keyspaces(), database);
  return fieldMap({
    database,
    layout: layoutOf(generation).name,
    slot: slot ?? null,
    owners: slot === undefined ? [] : services.ring().row(slot),
    ...(status && { ...statusFields(status), shards: layoutOf(generation).shards }),
    ...(status?.shards && shardedFields(kindOf(services).shards, status.shards)),
    ...{ bytes, ...limitOf(services), hits, misses, evictions },
    ...(services.caches[database]?.refusal() !== undefined && { full: 1 }),
    ...(keepMs > 0 && { keepChangesMs: keepMs }),
    ...(present !== 'primary' && { role: present }),
  });
}

function shardedFields(shards: readonly Shard[], { voters, unavailable }: ShardsSummary): Record<string, RespValue> {
  return { owners: Object.keys(voters), lag: largestLag(shards.map(({ status }) => status)), unavailable };
}

/** Returns a copy of the call for the database that its argument names. Throws Refused. */
export function inNamedDatabase<Own extends DatabaseServices>(call: Call<Own>): Call<Own> {
  const database = integerOf(call.args[2]);
  if (database < 0 || database >= DATABASES)
    throw new Refused(`ERR DB index is out of range: the databases are 0 to ${DATABASES - 1}`);
  return derivedCall(call, { services: { ...call.services, ...call.services.inDatabase(database) } });
}

function set(call: Call<Services>): void {
  const { services, args, reply } = call;
  const layout = LAYOUTS[optionName(args[3])];
  if (layout === undefined) return reply(NO_LAYOUT);
  const shards = shardsIn(args, layout);
  // Without SHARDS, a consistent database keeps its number of shards.
  const hasShards = shards === undefined || shards === layoutOf(services.generation()).shards;
  if (layoutOf(services.generation()).name === layout && hasShards) return reply(OK);
  changeLayout(call, layout, shards);
}

/** Parses the option `SHARDS count`. Returns undefined if it is absent. Throws Refused. */
function shardsIn(args: readonly Buffer[], layout: LayoutName): number | undefined {
  if (args.length === 4) return undefined;
  if (args.length !== 6 || optionName(args[4]) !== 'SHARDS' || layout !== 'consistent')
    throw new Refused('ERR syntax error: the only option is SHARDS count, after CONSISTENT');
  const shards = integerOf(args[5]);
  if (shards < 1 || shards > SHARDS_MAX) throw new Refused(`ERR kvd: a database has 1 to ${SHARDS_MAX} shards`);
  return shards;
}

function limit(call: Call<Services>): void {
  const { args } = call;
  const change: Partial<SizeLimit> = {};
  for (let i = 3; i < args.length; i += 2) {
    const [option, value] = [optionName(args[i]), args[i + 1]];
    if (value === undefined || (option !== 'MAXBYTES' && option !== 'POLICY'))
      throw new Refused('ERR syntax error: the options are MAXBYTES size and POLICY name');
    Object.assign(change, readLimitField(option === 'POLICY' ? 'policy' : 'maxBytes', value, `ERR kvd: ${option}: `));
  }
  changeLimit(call, change);
}

const reads = family({ flags: ['loading', 'stale', 'fast'], group: 'kvd', outermost: true });
const changes = family({ flags: ['admin'], categories: ['clusteradmin'], group: 'kvd', outermost: true, alone: true });

export const DATABASE_COMMAND: CommandSpec<Services> = container(
  'kvd.database',
  [
    changes('history', -3, (call) => history(inNamedDatabase(call))),
    changes('limit', -5, (call) => limit(inNamedDatabase(call))),
    reads('list', 2, list),
    changes('recover', -3, inKind('consistent', inNamedDatabase)),
    changes('role', -4, (call) => role(inNamedDatabase(call))),
    changes('set', -4, (call) => set(inNamedDatabase(call))),
    reads('shards', 3, inKind('consistent', inNamedDatabase)),
  ],
  { outermost: true },
);
