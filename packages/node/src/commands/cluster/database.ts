/** KVD.DATABASE: shows and changes the layouts and size limits of databases (keyspaces/). */
import { DATABASES } from '@kvd/replication';
import { failure, fieldMap, integerOf, OK, optionName, Refused, type RespValue } from '@kvd/redis';
import type { Group } from '../../consistent/group/group.ts';
import type { DatabaseStatus } from '../../consistent/group/status.ts';
import { type DatabaseLayout, isConsistent, layoutOf, onlySlotOf } from '../../keyspaces/database-layout.ts';
import type { NodeServices } from '../../driver/services.ts';
import type { FlushOutcome } from '../../keyspaces/flush.ts';
import { type Call, type CommandSpec, derivedCall } from '../command-spec.ts';
import { numberAt } from '../common/encoded-replies.ts';
import { whenTrue } from '../common/poll.ts';
import { FEATURES, requireFeature } from '../compat/features.ts';
import { askLeader } from '../consistent/requests.ts';
import { flushReply } from '../keys/flush.ts';
import type { SizeLimit } from '../../keyspaces/size-limits.ts';
import { cacheStatusOf, changeLimit, limitOf, readLimitField } from './size-limit.ts';
import { container, family } from '../spec-builders.ts';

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
  const slot = onlySlotOf(database, generation);
  const status = consistentStatus(services);
  const { bytes = null, hits = null, misses = null, evictions = null } = cacheStatusOf(services) ?? {};
  return fieldMap({
    database,
    layout: layoutOf(generation),
    slot: slot ?? null,
    owners: slot === undefined ? [] : services.ring().row(slot),
    ...(status && statusFields(status)),
    ...{ bytes, ...limitOf(services), hits, misses, evictions },
  });
}

export function consistentStatus(services: NodeServices): DatabaseStatus | undefined {
  return isConsistent(services) ? services.consistent.group(services.database)?.status : undefined;
}

/** The owners are the voters, with the leader first. */
export function statusFields({ replicas, leader, term, problem }: DatabaseStatus): Record<string, RespValue> {
  const owners = replicas.flatMap(({ node, isVoter }) => (isVoter ? node : []));
  const lags = replicas.flatMap(({ lag }) => lag ?? []);
  const isKnown = leader !== null && lags.length === replicas.length;
  return { owners, leader, term, lag: isKnown ? Math.max(0, ...lags) : null, problem };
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
  if (layoutOf(services.generation()) === layout) return reply(OK);
  if (layout !== 'spread')
    requireFeature(services, layout === 'consistent' ? FEATURES.consistent : FEATURES.singleSlot);
  const changed = (outcome: FlushOutcome): void => {
    const fields = { client: session.described, database, layout, outcome: outcome.status };
    services.runtime.log('warn', 'database-layout', fields);
    const isReady = (): boolean => outcome.status !== 'ok' || consistentStatus(services)?.isSettled !== false;
    whenTrue(call, GROUP_MS, isReady, () => reply(flushReply(call, outcome)));
  };
  countKeys(call, (keys) => (keys > 0 ? reply(notEmpty(database, keys)) : services.flush([database], changed, layout)));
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
export function groupOf({ consistent, database }: NodeServices): Group {
  const group = consistent.group(database);
  if (group === undefined)
    throw new Refused(`ERR kvd: database ${database} is not consistent; see "kvctl database list"`);
  return group;
}

function recover(call: Call): void {
  const { services, args, session, reply } = call;
  const mayBeEmpty = args.length === 4 && optionName(args[3]) === 'EMPTY';
  if (args.length > 3 && !mayBeEmpty) return reply(failure('ERR syntax error: the only option is EMPTY'));
  const [{ database }, group] = [services, groupOf(services)];
  if (group.status.leader !== null)
    return reply(failure(`ERR kvd: database ${database} has a leader, and needs no recovery; nothing was changed`));
  services.runtime.log('warn', 'database-recovery-allowed', { client: session.described, database, mayBeEmpty });
  group.permitRecovery(mayBeEmpty);
  const hasLeader = (): boolean => group.status.leader !== null;
  const end = (): void => {
    const advice =
      group.recoveryObstacle(mayBeEmpty) === 'silence'
        ? '; a recovery needs every member that is not declared lost'
        : '';
    reply(hasLeader() ? OK : failure(`ERR kvd: ${group.status.problem}${advice}`));
  };
  const isOver = (): boolean => hasLeader() || group.recoveryObstacle(mayBeEmpty) !== undefined;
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
    changes('set', 4, (call) => set(inNamedDatabase(call))),
  ],
  { outermost: true },
);
