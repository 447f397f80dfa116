/** `kvctl database list | set | copy | recover`: the layouts and size limits of databases. */
import { Argument, type Flags, typedFlags, withChoices } from '../../command-line.ts';
import { formatDuration } from '../../duration.ts';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable } from '../../output.ts';
import { type CommandContext, type KvctlBuilder, print } from '../context.ts';
import { roleOf, standbyLagOf } from '../roles.ts';
import { SHARDS_HELP, shardNames, shardsFlag, shardsOption } from '../shards.ts';
import type { Layout } from '../transfer/layouts.ts';
import { historyArguments, historySummary } from './history.ts';
import { addLayoutFlags } from './layout-flags.ts';
import { limitArguments, limitSummary, limitTable, type SizeLimit, sizeLimitIn } from './size-limit.ts';

const DATABASES = 16;
/** How many numbers each action takes. */
const ACTIONS = {
  list: { count: 0, usage: 'no number and no layout; database set does' },
  set: {
    count: 1,
    usage:
      'a number from 0 to 15, and --consistent, --always-writable, --single-slot, --max-bytes, --evict or --keep-changes',
  },
  copy: { count: 2, usage: 'two different numbers from 0 to 15, and no layout; database set gives the target one' },
  recover: { count: 1, usage: 'a number from 0 to 15, and no layout' },
} as const;

interface Database extends Partial<SizeLimit> {
  readonly database: number;
  readonly layout: string;
  readonly slot: number | null;
  /** Of a consistent database: its voters, with the leader first. */
  readonly owners: readonly string[];
  /** The other fields are only for a consistent database. */
  readonly leader?: string | null;
  readonly term?: number;
  readonly lag?: number | null;
  readonly problem?: string | null;
  /** These two are only for a database with several shards. */
  readonly shards?: number;
  readonly unavailable?: readonly number[];
  readonly keepChangesMs?: number;
  /** Absent unless it is a standby, or is becoming one. */
  readonly role?: string;
  /** How far a standby is behind its source, if that is known. Only `list` asks for it. */
  readonly standbyLagMs?: number | undefined;
}

export function addDatabase({ add, run }: KvctlBuilder): void {
  const command = add('database', 'make a database consistent or a cache with a size; list or copy databases', [
    'kvctl database list',
    'kvctl database set 1 --consistent      # then use redis://host:7379/1',
    'kvctl database set 1 --consistent --shards 32   # grows to about eight cores',
    'kvctl database set 1 --always-writable',
    'kvctl database set 1 --keep-changes 24h',
    'kvctl database set 2 --max-bytes 50GiB --evict lru',
    'kvctl database set 2 --max-bytes 0     # no limit',
    'kvctl database copy 0 1                # stop the clients that write to 0 first',
    'kvctl database recover 1               # after most voters have lost their disks',
  ])
    .addArgument(withChoices(new Argument('<action>', 'what to do'), Object.keys(ACTIONS)))
    .argument('[number]', 'the database, 0 to 15; it must be empty to change its layout')
    .argument('[target]', 'copy: the database that gets the keys; it must be empty');
  addLayoutFlags(command, 'set: make it')
    .option('--shards <count>', `set, ${SHARDS_HELP}`)
    .option('--max-bytes <size>', 'set: limit one copy of the data to this size, such as 50GiB; 0 removes the limit')
    .option(
      '--evict <policy>',
      'set: which keys go at the limit: lru, lfu, random, ttl, a policy of Redis such as volatile-lru, or noeviction to refuse writes',
    )
    .option(
      '--keep-changes <duration>',
      'set: keep a log of the changes of a consistent database this long; off ends it',
    )
    .option('--changes-max-bytes <size>', 'set: limit one copy of that log to this size (default: 1GiB)')
    .option('--drop-siblings', 'copy: of a key with siblings, copy only the value that GET returns')
    .option('--empty', 'recover: if no replica is left, start the database again without any keys');
  command.action((action: keyof typeof ACTIONS, first: string | undefined, second: string | undefined) => {
    const layout = layoutOf(typedFlags(command));
    const shards = shardsFlag(typedFlags(command));
    const limit = limitArguments(typedFlags(command));
    const typedHistory = historyArguments(typedFlags(command));
    const typed = [first, second].filter((each) => each !== undefined);
    const [from, to] = typed.map(Number) as [number, number];
    const areValid = typed.every((each) => /^\d+$/.test(each) && Number(each) < DATABASES) && from !== (to ?? -1);
    if (
      !areValid ||
      typed.length !== ACTIONS[action].count ||
      (action === 'set') !== (layout !== undefined || limit.length + typedHistory.length > 0)
    )
      throw new CliError('CLI_BAD_USAGE', `database ${action} takes ${ACTIONS[action].usage}`);
    const mayBeEmpty = typedFlags(command)['empty'] === true;
    if (mayBeEmpty && action !== 'recover') throw new CliError('CLI_BAD_USAGE', 'only database recover takes --empty');
    const dropsSiblings = typedFlags(command)['dropSiblings'] === true;
    if (dropsSiblings && action !== 'copy')
      throw new CliError('CLI_BAD_USAGE', 'only database copy takes --drop-siblings');
    const option = mayBeEmpty ? 'EMPTY' : layout;
    return run(command, async (context) => {
      if (action === 'list') return list(context);
      if (action === 'copy')
        return (await import('../transfer/copy/copy.ts')).runCopy(context, { from, to, dropsSiblings });
      // Another number of shards makes a new database, which has to get the settings of the log again.
      const history = [...(layout === 'consistent' ? await presentHistory(context, from) : []), ...typedHistory];
      if (action !== 'set' || layout !== undefined)
        await context.connection.command(
          'KVD.DATABASE',
          action,
          String(from),
          ...(option === undefined ? [] : [option]),
          ...shardsOption(shards),
        );
      if (limit.length > 0) await context.connection.command('KVD.DATABASE', 'LIMIT', String(from), ...limit);
      if (history.length === 0) return describe(context, from, limit.length > 0);
      const kept = await context.connection.command('KVD.DATABASE', 'HISTORY', String(from), ...history);
      return describe(context, from, limit.length > 0, [historySummary(kept)]);
    });
  });
}

/** The options of KVD.DATABASE HISTORY that the database has now. Empty if it keeps no changes. */
async function presentHistory(context: CommandContext, database: number): Promise<readonly string[]> {
  if ((await databasesOf(context))[database]?.keepChangesMs === undefined) return [];
  const reply = await context.connection.command('KVD.DATABASE', 'HISTORY', String(database));
  const { keepMs, maxBytes } = reply as unknown as Readonly<Record<'keepMs' | 'maxBytes', number>>;
  return ['KEEP', `${keepMs}`, 'MAXBYTES', `${maxBytes}`];
}

export function layoutOf(flags: Flags): Layout | undefined {
  if (flags['consistent'] === true) return 'consistent';
  if (flags['singleSlot'] === true) return 'single-slot';
  return flags['alwaysWritable'] === true || flags['spread'] === true ? 'spread' : undefined;
}

async function list(context: CommandContext): Promise<number> {
  const databases = await Promise.all(
    (await databasesOf(context)).map(async (each) =>
      each.role === undefined ? each : { ...each, standbyLagMs: await standbyLagOf(context.connection, each) },
    ),
  );
  const rows = databases.map((each) => [...rowOf(each), ...roleCell(each)]);
  const columns = Math.max(...rows.map(({ length }) => length));
  const header = ['DATABASE', 'LAYOUT', 'SLOT', 'OWNERS', 'LEADER', 'TERM', 'LAG', 'ROLE'].slice(0, columns);
  print(context, databases, [
    ...formatTable([header, ...rows]),
    'a spread or single-slot database is always writable',
    ...databases.flatMap(outageLines),
    ...databases.flatMap(historyLines),
    ...limitTable(databases),
  ]);
  return EXIT_CODES.ok;
}

function rowOf({
  database,
  layout,
  slot,
  owners,
  leader,
  term,
  lag,
  shards,
  unavailable = [],
}: Database): readonly string[] {
  if (shards !== undefined)
    return [
      `${database}`,
      layout,
      `${shards} shards`,
      `${owners.length} ${owners.length === 1 ? 'member' : 'members'}`,
      `${shards - unavailable.length} of ${shards}`,
      '-',
      `${lag ?? '?'}`,
    ];
  return [
    ...[String(database), layout, String(slot ?? 'all'), slot === null ? 'all' : owners.join(' ')],
    ...(term === undefined ? [] : [leader ?? 'none', String(term), String(lag ?? '?')]),
  ];
}

function roleCell(database: Database): readonly string[] {
  const [role, { standbyLagMs }] = [roleOf(database), database];
  if (role === undefined) return [];
  if (database.role === undefined) return [role];
  return [`${role}, ${standbyLagMs === undefined ? 'lag unknown' : `${(standbyLagMs / 1000).toFixed(1)} s behind`}`];
}

function outageLines({ database, unavailable = [] }: Database): readonly string[] {
  return unavailable.length === 0
    ? []
    : [`database ${database} does not serve ${shardNames(unavailable)}; see "kvctl status"`];
}

function historyLines({ database, keepChangesMs, role }: Database): readonly string[] {
  return [
    ...(keepChangesMs === undefined
      ? []
      : [`database ${database} keeps its changes for ${formatDuration(keepChangesMs)}`]),
    ...(role === undefined ? [] : [`database ${database} is a standby; see "kvctl -n ${database} standby status"`]),
  ];
}

async function describe(
  context: CommandContext,
  number: number,
  showsLimit: boolean,
  more: readonly string[] = [],
): Promise<number> {
  const database = (await databasesOf(context))[number] as Database;
  print(context, database, [summaryOf(database), ...(showsLimit ? [limitSummary(database)] : []), ...more]);
  return EXIT_CODES.ok;
}

function summaryOf({ database, slot, owners, leader, problem, shards }: Database): string {
  if (problem) return problem;
  if (shards !== undefined) return `database ${database} is consistent, with ${shards} shards on ${owners.join(', ')}`;
  if (leader) {
    const others = owners.length > 1 ? `the other voters are ${owners.slice(1).join(', ')}` : 'there is no other voter';
    return `database ${database} is consistent: its leader is ${leader}, and ${others}`;
  }
  const where = slot === null ? 'spread over all slots' : `in slot ${slot}, on ${owners.join(', ')}`;
  return `the keys of database ${database} are ${where}; it is always writable`;
}

async function databasesOf({ connection }: CommandContext): Promise<readonly Database[]> {
  const reply = (await connection.command('KVD.DATABASE', 'LIST')) as unknown as readonly Required<Database>[];
  return reply.map(({ database, layout, slot, owners, leader, term, lag, problem, shards, unavailable, ...rest }) => ({
    ...{ database, layout: String(layout), slot, owners: owners.map(String) },
    ...(term !== undefined && { leader: leader && String(leader), term, lag, problem: problem && String(problem) }),
    ...(shards > 1 && { shards, unavailable }),
    ...sizeLimitIn(rest),
    ...(rest.keepChangesMs !== undefined && { keepChangesMs: rest.keepChangesMs }),
    ...(rest.role !== undefined && { role: String(rest.role) }),
  }));
}
