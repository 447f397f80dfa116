/**
 * FLUSHDB and FLUSHALL. A flush that needs all members is refused, with nothing done, unless all of them answer
 * (cluster/databases/flush.ts).
 */

import { errorOf, failure, OK, type RespValue } from '@kvd/redis';
import { ID_REUSED } from '@kvd/replication/internal';
import { isConsistent } from '../../cluster/databases/database-layout.ts';
import { FLUSH_IDS_MAX } from '../../cluster/databases/flush-ids.ts';
import type { FlushOutcome } from '../../cluster/databases/flush.ts';
import { checkFlushOptions, flushProblem } from '../../database/argument-checks.ts';
import {
  type Call,
  type CommandSpec,
  consistentDatabases,
  derivedCall,
  kindOf,
  type DatabaseServices,
} from '../../database/database.ts';
import { cannotHaveId } from '../../database/request-ids.ts';
import { ALL_DATABASES } from '../../database/rights/permissions.ts';
import { ask } from '../../database/run-command.ts';
import type { Granted } from '../grants.ts';
import { family, inKind } from '../spec-builders.ts';
import { checkTakesWrites } from './across-databases.ts';

type Services = Granted<'flushing'>;

function flushDatabases(call: Call<Services>, name: string, databases: readonly number[]): void {
  const { args, services, session } = call;
  checkFlushOptions(args);
  const problem = flushProblem(services, args);
  if (problem !== undefined) return call.reply(problem);
  for (const database of databases) checkTakesWrites(call, database);
  const keys = keysIn(services, databases);
  services.flush({ databases, id: call.request }, (outcome) => {
    const detail = outcome.status === 'ok' ? undefined : { detail: outcome.detail };
    const database = databases.length === 1 ? services.database : 'all';
    const fields = { client: session.described, command: name, database, keys };
    const level = outcome.status === 'failed' || outcome.status === 'refused' ? 'info' : 'warn';
    services.runtime.log(level, 'flush', { ...fields, outcome: outcome.status, ...detail });
    const consistent =
      outcome.status === 'ok'
        ? consistentDatabases(services).filter(({ database }) => databases.includes(database))
        : [];
    flushAtLeaders(call, consistent, () => call.reply(flushReply(call, outcome)));
  });
}

/**
 * FLUSHDB: empties the selected database. A consistent database is emptied by a transaction, which needs only a
 * majority. An always-writable database needs all members.
 */
function flushSelected(call: Call<Services>): void {
  if (isConsistent(call.services)) inKind('consistent')(call);
  else flushDatabases(call, 'FLUSHDB', [call.services.database]);
}

function flushAtLeaders(call: Call, [services, ...rest]: readonly DatabaseServices[], done: () => void): void {
  if (services === undefined) return done();
  const reply = (error: RespValue): void =>
    call.reply(failure(`UNCERTAIN kvd: only some databases were emptied: ${errorOf(error)}`));
  ask(derivedCall(call, { services, reply }), ['FLUSHDB'], () => flushAtLeaders(call, rest, done));
}

/** The number of keys in the databases, estimated from what this node holds. */
export function keysIn(services: DatabaseServices, databases: readonly number[]): number {
  const used = services.databases().filter((database) => databases.includes(database));
  return used.reduce((sum, database) => sum + kindOf(services.inDatabase(database)).estimatedKeys().keys, 0);
}

export function flushReply({ session }: Call, outcome: FlushOutcome): RespValue {
  switch (outcome.status) {
    case 'ok':
      session.writes.flushed = outcome.members;
      return OK;
    case 'failed':
      return failure(`CLUSTERDOWN kvd: ${outcome.detail}`);
    case 'indeterminate':
      return failure(`UNCERTAIN kvd: ${outcome.detail}`);
    case 'refused':
      if (outcome.detail === 'reused') return failure(ID_REUSED);
      return cannotHaveId(`a node takes at most ${FLUSH_IDS_MAX} flushes with an id in 150 s`);
  }
}

const flush = family({
  flags: ['write'],
  categories: ['keyspace', 'dangerous'],
  group: 'server',
  alone: true,
  outermost: true,
  takesId: true,
});

export const FLUSH_COMMANDS: readonly CommandSpec<Services>[] = [
  flush('flushdb', -1, flushSelected, { usesAllKeys: true }),
  flush('flushall', -1, (call) => flushDatabases(call, 'FLUSHALL', ALL_DATABASES)),
];
