/** KVD.DATABASE: shows and changes the layouts and size limits of databases (keyspaces/). */
import { failure, fieldMap, integerOf, OK, optionName, Refused, type RespValue } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { SHARDS_MAX } from '@kvd/ring/internal';
import {
  type DatabaseLayout,
  isConsistent,
  layoutOf,
  onlySlotOf,
  shardOfKey,
  shardsOf,
} from '../../cluster/keyspaces/database-layout.ts';
import type { FlushOutcome } from '../../cluster/keyspaces/flush.ts';
import type { SizeLimit } from '../../cluster/keyspaces/size-limits.ts';
import { askLeader } from '../../consistent/commands/requests.ts';
import type { DatabaseStatus, ShardsSummary } from '../../consistent/group/status.ts';
import type { Host } from '../../consistent/host/host.ts';
import type { NodeServices } from '../../database/cluster-services.ts';
import { type Call, type CommandSpec, derivedCall } from '../../database/command-spec.ts';
import { numberAt } from '../../database/encoded-replies.ts';
import { whenTrue } from '../../database/poll.ts';
import { flushReply } from '../keys/flush.ts';
import { container, family } from '../spec-builders.ts';
import { cacheStatusOf, changeLimit, limitOf, readLimitField } from './size-limit.ts';

const LAYOUTS: Readonly<Record<string, DatabaseLayout>> = {
  CONSISTENT: 'consistent',
  'SINGLE-SLOT': 'single-slot',
  SPREAD: 'spread',
};
const NO_LAYOUT = failure('ERR syntax error: the layout is CONSISTENT, SINGLE-SLOT or SPREAD');
/** How long a command waits for a new Raft group. */
const GROUP_MS = 8000;
/** After this time, the survey shows what blocks a recovery. It is shorter than the default timeout of kvctl. */
const SURVEY_MS = 3000;

function list({ services, reply }: Call): void {
  reply(Array.from({ length: DATABASES }, (_, database) => described(services.inDatabase(database))));
}

function described(services: NodeServices): RespValue {
  const [database, generation] = [services.database, services.generation()];
  const status = consistentStatus(services);
  const slot = status?.shards === undefined ? onlySlotOf(database, generation) : undefined;
  const { bytes = null, hits = null, misses = null, evictions = null } = cacheStatusOf(services) ?? {};
  return fieldMap({
    database,
    layout: layoutOf(generation),
    slot: slot ?? null,
    owners: slot === undefined ? [] : services.ring().row(slot),
    ...(status && { ...statusFields(status), shards: shardsOf(generation) }),
    ...(status?.shards && shardedFields(hostOf(services), status.shards)),
    ...{ bytes, ...limitOf(services), hits, misses, evictions },
    ...(services.caches[database]?.refusal() !== undefined && { full: 1 }),
  });
}

export function consistentStatus(services: NodeServices): DatabaseStatus | undefined {
  return isConsistent(services) ? services.consistent.host(services.database)?.status : undefined;
}

/** That of the key's shard. Undefined unless the database is consistent. */
export function statusOfKey(services: NodeServices, key: Buffer): DatabaseStatus | undefined {
  return services.consistent.group(services.database, shardOfKey(key, shardsOf(services.generation())))?.status;
}

function shardedFields({ groups }: Host, { voters, unavailable }: ShardsSummary): Record<string, RespValue> {
  return { owners: Object.keys(voters), lag: largestLag(groups.map(({ status }) => status)), unavailable };
}

/** Null if one is unknown. */
function largestLag(statuses: readonly DatabaseStatus[]): number | null {
  const lags = statuses.flatMap(({ leader, replicas }) => (leader === null ? null : replicas.map(({ lag }) => lag)));
  return lags.every((lag) => lag !== null) ? Math.max(0, ...lags) : null;
}

/** The owners are the voters, with the leader first. */
export function statusFields(status: DatabaseStatus): Record<string, RespValue> {
  const { replicas, leader, term, problem } = status;
  const owners = replicas.flatMap(({ node, isVoter }) => (isVoter ? node : []));
  return { owners, leader, term, lag: largestLag([status]), problem };
}

/** The call in the database that its argument names. Throws Refused. */
export function inNamedDatabase(call: Call): Call {
  const database = integerOf(call.args[2]);
  if (database < 0 || database >= DATABASES)
    throw new Refused(`ERR DB index is out of range: the databases are 0 to ${DATABASES - 1}`);
  return derivedCall(call, { services: call.services.inDatabase(database) });
}

function set(call: Call): void {
  const { services, args, session, reply } = call;
  const [{ database }, layout] = [services, LAYOUTS[optionName(args[3])]];
  if (layout === undefined) return reply(NO_LAYOUT);
  const shards = shardsIn(args, layout);
  // Without SHARDS, a consistent database keeps those that it has.
  const hasShards = shards === undefined || shards === shardsOf(services.generation());
  if (layoutOf(services.generation()) === layout && hasShards) return reply(OK);
  const changed = (outcome: FlushOutcome): void => {
    const fields = { client: session.described, database, layout, outcome: outcome.status };
    services.runtime.log('warn', 'database-layout', fields);
    const isReady = (): boolean => outcome.status !== 'ok' || consistentStatus(services)?.isSettled !== false;
    whenTrue(call, GROUP_MS, isReady, () => reply(flushReply(call, outcome)));
  };
  countKeys(call, (keys) =>
    keys > 0 ? reply(notEmpty(database, keys)) : services.flush([database], changed, layout, shards),
  );
}

/** Throws Refused. */
function shardsIn(args: readonly Buffer[], layout: DatabaseLayout): number | undefined {
  if (args.length === 4) return undefined;
  if (args.length !== 6 || optionName(args[4]) !== 'SHARDS' || layout !== 'consistent')
    throw new Refused('ERR syntax error: the only option is SHARDS count, after CONSISTENT');
  const shards = integerOf(args[5]);
  if (shards < 1 || shards > SHARDS_MAX) throw new Refused(`ERR kvd: a database has 1 to ${SHARDS_MAX} shards`);
  return shards;
}

function listShards({ services, reply }: Call): void {
  reply(JSON.stringify(hostOf(services).groups.map(({ status }) => status)));
}

function limit(call: Call): void {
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

function countKeys(call: Call, done: (keys: number) => void): void {
  if (isConsistent(call.services)) return askLeader(call, ['DBSIZE'], (count) => done(numberAt(count).value));
  call.services.countKeys((count) => {
    if (count.status === 'ok') done(count.keys);
    else call.reply(failure(`CLUSTERDOWN kvd: ${count.detail}; nothing was changed`));
  });
}

function notEmpty(database: number, keys: number): RespValue {
  const count = keys === 1 ? '1 key' : `${keys} keys`;
  return failure(
    `ERR kvd: database ${database} has ${count}, and only an empty database can change its layout; choose another database, or empty this one with FLUSHDB`,
  );
}

/** Throws Refused. */
export function hostOf({ consistent, database }: NodeServices): Host {
  const host = consistent.use(database);
  if (host === undefined)
    throw new Refused(`ERR kvd: database ${database} is not consistent; see "kvctl database list"`);
  return host;
}

function recover(call: Call): void {
  const { services, args, session, reply } = call;
  const mayBeEmpty = args.length === 4 && optionName(args[3]) === 'EMPTY';
  if (args.length > 3 && !mayBeEmpty) return reply(failure('ERR syntax error: the only option is EMPTY'));
  const [{ database }, { groups }] = [services, hostOf(services)];
  const leaderless = (): typeof groups => groups.filter(({ forwarder }) => forwarder.leader === undefined);
  const hasLeader = (): boolean => leaderless().length === 0;
  if (hasLeader())
    return reply(failure(`ERR kvd: database ${database} has a leader, and needs no recovery; nothing was changed`));
  services.runtime.log('warn', 'database-recovery-allowed', { client: session.described, database, mayBeEmpty });
  for (const group of leaderless()) group.permitRecovery(mayBeEmpty);
  const end = (): void => {
    const [group] = leaderless();
    if (group === undefined) return reply(OK);
    const advice =
      group.recoveryObstacle(mayBeEmpty) === 'silence'
        ? '; a recovery needs every member that is not declared lost'
        : '';
    reply(failure(`ERR kvd: ${group.status.problem}${advice}`));
  };
  const isOver = (): boolean => leaderless().every((group) => group.recoveryObstacle(mayBeEmpty) !== undefined);
  whenTrue(call, SURVEY_MS, hasLeader, () => whenTrue(call, GROUP_MS - SURVEY_MS, isOver, end));
}

const reads = family({ flags: ['loading', 'stale', 'fast'], group: 'kvd', outermost: true });
const changes = family({ flags: ['admin'], categories: ['clusteradmin'], group: 'kvd', outermost: true, alone: true });

export const DATABASE_COMMAND: CommandSpec = container(
  'kvd.database',
  [
    changes('limit', -5, (call) => limit(inNamedDatabase(call))),
    reads('list', 2, list),
    changes('recover', -3, (call) => recover(inNamedDatabase(call))),
    changes('set', -4, (call) => set(inNamedDatabase(call))),
    reads('shards', 3, (call) => listShards(inNamedDatabase(call))),
  ],
  { outermost: true },
);
