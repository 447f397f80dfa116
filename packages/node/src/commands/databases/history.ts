/** The commands for the change log of a consistent database, and for a standby: docs/manual/history.md. */
import {
  errorOf,
  failure,
  integerOf,
  NOTHING,
  OK,
  optionName,
  Refused,
  type Run,
  readDecimal,
  SYNTAX,
  spells,
} from '@kvd/redis';
import { isConsistent } from '../../cluster/databases/database-layout.ts';
import { historyOf, ROLES, type Role, setHistory } from '../../cluster/databases/history-settings.ts';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import { type Call, type CommandSpec, derivedCall, type Handler } from '../../database/database.ts';
import { numberAt } from '../../database/encoded-replies.ts';
import { ask } from '../../database/run-command.ts';
import { readSize } from '../../settings/encoding-thresholds.ts';
import { changeAtMajority } from '../common/majority-change.ts';
import type { Granted } from '../grants.ts';
import { inKind } from '../spec-builders.ts';

type Services = Granted<'settingChanges'>;

const KEEP_MS = { min: 1000, max: 3650 * 86_400_000 };
const LOG_BYTES_MIN = 1024 * 1024;

const inConsistent: Handler = inKind('consistent');

/** Throws Refused unless the call's database is consistent. */
function checkKind({ services }: Call): void {
  if (isConsistent(services)) return;
  const { database } = services;
  throw new Refused(
    `ERR kvd: database ${database} is always writable, so its writes have no order and it has no history; use a consistent database, as made by "kvctl database set N --consistent"`,
  );
}

/**
 * `KVD.DATABASE HISTORY n [KEEP ms] [MAXBYTES size]`: shows or changes the settings of the database's change log.
 * Throws Refused.
 */
export function history(call: Call<Services>): void {
  const { args } = call;
  const change: { keepMs?: number; bytesMax?: number } = {};
  for (let i = 3; i < args.length; i += 2) {
    const [option, value] = [optionName(args[i]), args[i + 1]];
    if (value !== undefined && option === 'KEEP') change.keepMs = keepMsOf(value);
    else if (value !== undefined && option === 'MAXBYTES') change.bytesMax = bytesMaxOf(value);
    else throw new Refused('ERR syntax error: the options are KEEP milliseconds and MAXBYTES size');
  }
  checkKind(call);
  if (args.length > 3) apply(call, setHistory(call.services.database, change));
  else inConsistent(call);
}

function keepMsOf(argument: Buffer): number {
  const keepMs = integerOf(argument);
  if (keepMs === 0 || (keepMs >= KEEP_MS.min && keepMs <= KEEP_MS.max)) return keepMs;
  throw new Refused('ERR kvd: changes can be kept for 1 second to 10 years; 0 switches the log off');
}

function bytesMaxOf(argument: Buffer): number {
  const bytes = Number(readSize(argument.toString('latin1', 0, 64)));
  if (Number.isSafeInteger(bytes) && bytes >= LOG_BYTES_MIN) return bytes;
  throw new Refused('ERR kvd: the size of a change log must be at least 1 MiB, such as 10gb');
}

/**
 * `KVD.DATABASE ROLE n PRIMARY|LOADING|STANDBY [FROM role]`: changes the role of a consistent database. Throws Refused.
 */
export function role(call: Call<Services>): void {
  const { services, args, reply } = call;
  const [wanted, from] = [args[3], args[5]].map((word) => ROLES.find((each) => word && spells(word, each)));
  const hasFrom = args.length === 6 && spells(args[4] as Buffer, 'from') && from !== undefined;
  if (wanted === undefined || (args.length > 4 && !hasFrom))
    throw new Refused('ERR syntax error: a role is PRIMARY, LOADING or STANDBY, and the only option is FROM role');
  checkKind(call);
  const before: Role = from ?? historyOf(services.keyspaces(), services.database).role;
  const change = setHistory(services.database, { role: wanted, from: wanted === 'loading' ? before : from });
  if (wanted !== 'loading' || before !== 'primary') return apply(call, change);
  ask(call, ['DBSIZE'], (count) => {
    if (errorOf(count) !== undefined) return reply(count);
    if (numberAt(count).value === 0) return apply(call, change);
    reply(
      failure(
        `ERR kvd: database ${services.database} has keys, and only an empty one can take a copy; choose another database, or empty this one with FLUSHDB`,
      ),
    );
  });
}

/** Stores the settings, and replies once all shards follow them. */
function apply(call: Call<Services>, make: TableChange): void {
  const { services, session } = call;
  const { database, runtime } = services;
  const reply: Call<Services>['reply'] = (value) => (value === OK ? inConsistent(call) : call.reply(value));
  changeAtMajority(derivedCall(call, { reply }), {
    subject: 'the history of a database',
    make,
    onStored: () => {
      const { keepMs, bytesMax, role } = historyOf(services.keyspaces(), database);
      runtime.log('warn', 'database-history', { client: session.described, database, keepMs, bytesMax, role });
    },
    succeeded: () => OK,
  });
}

/**
 * `KVD.ADVANCE from to ms [key]`: lets the transaction write to a standby, and moves the standby's position in the
 * change log from `from` to `to`.
 */
const advance: Run = (store, args) => {
  if (args.length > 5) throw new Refused(SYNTAX);
  const timeMs = readDecimal(args[3] as Buffer);
  if (!Number.isSafeInteger(timeMs) || timeMs < 0) throw new Refused('ERR kvd: the time must be in milliseconds');
  if (store.advance === undefined) throw new Refused('ERR kvd: the database is not a standby');
  store.advance(String(args[1]), { position: String(args[2]), timeMs }, args[4] ?? NOTHING);
  return OK;
};

export const HISTORY_COMMANDS: readonly CommandSpec[] = [
  {
    name: 'kvd.changes',
    arity: -2,
    flags: ['readonly', 'noscript'],
    categories: ['keyspace', 'read', 'slow', 'blocking'],
    group: 'kvd',
    outermost: true,
    mayBlock: (args) => args.some((each, i) => i > 1 && i % 2 === 0 && spells(each, 'block')),
    handler(call) {
      checkKind(call);
      inConsistent(call);
    },
  },
  {
    name: 'kvd.advance',
    arity: -4,
    flags: ['write', 'admin', 'noscript'],
    categories: ['clusteradmin'],
    group: 'kvd',
    alone: true,
    // The default is the empty key. It is in shard 0, which stores the standby's position in the change log. If two
    // tools advance the standby at once, the lock on that key serializes their transactions.
    findKeys: (args) => [args[4] ?? NOTHING],
    run: advance,
  },
];
