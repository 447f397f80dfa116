/**
 * Changes the layout of a database. That is a flush, so the database must be empty, and stay empty until all members
 * have the new layout.
 *
 *   DBSIZE is 0 ─► all members refuse writes ─► still empty, at every member ─► flush ─► writes are taken again
 */
import { failure, type RespValue } from '@kvd/redis';
import { type LayoutName, isConsistent } from '../../cluster/databases/database-layout.ts';
import type { FlushOutcome } from '../../cluster/databases/flush.ts';
import { type Call, derivedCall, kindOf } from '../../database/database.ts';
import { numberAt } from '../../database/encoded-replies.ts';
import { GROUP_MS, whenTrue } from '../../database/poll.ts';
import { ask } from '../../database/run-command.ts';
import type { Feature } from '../../peers/member-versions.ts';
import { ErrorReply } from '../../resources/error-reply.ts';
import type { Granted } from '../grants.ts';
import { flushReply } from '../keys/flush-commands.ts';

type Services = Granted<'flushing' | 'membership' | 'status'>;

const CLOSING: Feature = { name: 'a change of the layout beside writers', version: 9 };
/**
 * How long to wait, and how often to poll, for the members to finish and deliver the writes that they accepted before
 * the database was closed to writes.
 */
const SETTLE = { limitMs: 5000, pollMs: 100 } as const;

/** The fields of a member's statistics that show whether the member holds keys, hints or unfinished writes. */
interface Holdings {
  /** The number of keys in each database that the member has ever used. */
  readonly keysByDatabase: Readonly<Record<number, number>>;
  readonly hintsPending: Readonly<Record<string, number>>;
  readonly longWrites: number;
}

export function changeLayout(call: Call<Services>, layout: LayoutName, shards: number | undefined): void {
  const { services, session } = call;
  const { database, closedDatabases } = services;
  const open = (then: () => void): void => closedDatabases.open(database, then);
  const closed = derivedCall(call, { reply: (refusal) => open(() => call.reply(refusal)) });
  const changed = (outcome: FlushOutcome): void => {
    const fields = { client: session.described, database, layout, outcome: outcome.status };
    services.runtime.log('warn', 'database-layout', fields);
    const isReady = (): boolean => outcome.status !== 'ok' || kindOf(services).status?.isSettled !== false;
    open(() => whenTrue(call, GROUP_MS, isReady, () => call.reply(flushReply(call, outcome))));
  };
  const flush = (): void => services.flush({ databases: [database], layout, shards }, changed);
  ifNoKeys(call, () =>
    closedDatabases.close(database, (error, { missing }) => {
      if (error !== undefined || missing.length > 0) return closed.reply(notAllMembers(missing, error));
      const refusal = services.versions.refusalOf(CLOSING);
      if (refusal !== undefined) return closed.reply(failure(refusal));
      if (isConsistent(services)) ifNoKeys(closed, flush);
      else ifNoReplicaHasKeys(closed, services.runtime.clock.monotonicMs() + SETTLE.limitMs, flush);
    }),
  );
}

/** Calls `then` if DBSIZE is 0, and otherwise replies with an error. */
function ifNoKeys(call: Call, then: () => void): void {
  const uncounted = (error: RespValue): void =>
    call.reply(error instanceof ErrorReply ? error.after('nothing was changed', 'CLUSTERDOWN') : error);
  ask(derivedCall(call, { reply: uncounted }), ['DBSIZE'], (count) => {
    const keys = numberAt(count).value;
    if (keys > 0) call.reply(notEmpty(call.services.database, keys));
    else then();
  });
}

/**
 * Calls `then` once no replica has a key. DBSIZE asks only one owner of each slot, and an acknowledged write may not
 * have reached that owner yet. So this function asks all members, twice. A hint that is delivered during the first
 * round is visible at its owner in the second.
 */
function ifNoReplicaHasKeys(call: Call<Services>, untilMs: number, then: () => void): void {
  const { services } = call;
  const { clock, timers } = services.runtime;
  const again = (holders: readonly string[]): void =>
    ifNoKeys(call, () => {
      if (clock.monotonicMs() >= untilMs) call.reply(notSettled(services.database, holders));
      else timers.set(SETTLE.pollMs, () => ifNoReplicaHasKeys(call, untilMs, then));
    });
  findHolders(services, (first) => {
    if (first.length > 0) again(first);
    else findHolders(services, (second) => (second.length > 0 ? again(second) : then()));
  });
}

/** Finds the members that may hold a key of the database. A member that does not answer is included. */
function findHolders(services: Services, done: (holders: readonly string[]) => void): void {
  const members = services.ring().members.map(({ id }) => id);
  const holders: string[] = [];
  let awaited = members.length;
  const take = (member: string, report: string | undefined): void => {
    if (report === undefined || mayHoldKeys(JSON.parse(report), services.database)) holders.push(member);
    if (--awaited === 0) done(holders);
  };
  for (const member of members) {
    if (member === services.config.id) take(member, services.reports.own?.());
    else services.reports.fetch(member, (report) => take(member, report));
  }
}

function mayHoldKeys({ keysByDatabase, hintsPending, longWrites }: Holdings, database: number): boolean {
  const keys = keysByDatabase[database];
  return longWrites > 0 || (keys !== undefined && (keys > 0 || Object.keys(hintsPending).length > 0));
}

function notAllMembers(missing: readonly string[], error: Error | undefined): RespValue {
  const why = error?.message ?? `${missing.join(', ')} did not answer`;
  return failure(`CLUSTERDOWN kvd: a change of the layout needs all members, and ${why}; nothing was changed`);
}

function notEmpty(database: number, keys: number): RespValue {
  const count = keys === 1 ? '1 key' : `${keys} keys`;
  return failure(
    `ERR kvd: database ${database} has ${count}, and only an empty database can change its layout; choose another database, or empty this one with FLUSHDB`,
  );
}

function notSettled(database: number, holders: readonly string[]): RespValue {
  return failure(
    `TRYAGAIN kvd: ${holders.join(', ')} may still hold keys of database ${database}; wait until "kvctl status" says that all is well, or empty it with FLUSHDB; nothing was changed`,
  );
}
