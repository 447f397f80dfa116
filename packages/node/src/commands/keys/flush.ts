/** FLUSHDB and FLUSHALL: at all members, or refused with nothing done (cluster/keyspaces/flush.ts). */
import { errorOf, Refused, SYNTAX, failure, OK, optionName, type RespValue } from '@kvd/redis';
import type { NodeServices } from '../../database/cluster-services.ts';
import type { FlushOutcome } from '../../cluster/keyspaces/flush.ts';
import { type Call, type CommandSpec, derivedCall } from '../../database/command-spec.ts';
import { askLeader, flushProblem } from '../../consistent/commands/requests.ts';
import { keysOfCluster } from '../server/info.ts';
import { ALL_DATABASES } from '../../database/rights/permissions.ts';
import { family } from '../spec-builders.ts';

/** ASYNC and SYNC mean the same: the keys disappear at once, and their space is freed in the background. */
export function checkFlushOptions(args: readonly Buffer[]): void {
  const isKnown = args.length === 1 || ['ASYNC', 'SYNC'].includes(optionName(args[1]));
  if (args.length > 2 || !isKnown) throw new Refused(SYNTAX);
}

function flushDatabases(call: Call, name: string, databases: readonly number[]): void {
  const { args, services, session } = call;
  checkFlushOptions(args);
  const problem = flushProblem(services, args);
  if (problem !== undefined) return call.reply(problem);
  const keys = keysIn(services, databases);
  services.flush(databases, (outcome) => {
    const detail = outcome.status === 'ok' ? undefined : { detail: outcome.detail };
    const database = databases.length === 1 ? services.database : 'all';
    const fields = { client: session.described, command: name, database, keys };
    const level = outcome.status === 'failed' ? 'info' : 'warn';
    services.runtime.log(level, 'flush', { ...fields, outcome: outcome.status, ...detail });
    const consistent =
      outcome.status === 'ok' ? services.consistent.numbers.filter((each) => databases.includes(each)) : [];
    flushAtLeaders(call, consistent, () => call.reply(flushReply(call, outcome)));
  });
}

function flushAtLeaders(call: Call, [database, ...rest]: readonly number[], done: () => void): void {
  if (database === undefined) return done();
  const reply = (error: RespValue): void =>
    call.reply(failure(`UNCERTAIN kvd: only some databases were emptied: ${errorOf(error)}`));
  const there = derivedCall(call, { services: call.services.inDatabase(database), reply });
  askLeader(there, ['FLUSHDB'], () => flushAtLeaders(call, rest, done));
}

/** The number of keys in the databases, estimated from what this node holds. */
export function keysIn(services: NodeServices, databases: readonly number[]): number {
  const used = services.databases().filter((database) => databases.includes(database));
  return used.reduce((sum, database) => sum + keysOfCluster(services.inDatabase(database)).keys, 0);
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
  }
}

const flush = family({
  flags: ['write'],
  categories: ['keyspace', 'dangerous'],
  group: 'server',
  alone: true,
  outermost: true,
});

export const FLUSH_COMMANDS: readonly CommandSpec[] = [
  flush('flushdb', -1, (call) => flushDatabases(call, 'FLUSHDB', [call.services.database])),
  flush('flushall', -1, (call) => flushDatabases(call, 'FLUSHALL', ALL_DATABASES)),
];
