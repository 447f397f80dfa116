/**
 * The names that an ACL rule may contain. They include names from Redis and Valkey, so that their users can be loaded
 * with the same rights. Unknown names are refused, because a mistyped denial would leave the command allowed.
 */
import type { CommandSpec, CommandTable, FoundSpec } from '../database.ts';

/** The ACL categories that are not named after their command group. Some groups have no category. */
const GROUP_CATEGORIES: Readonly<Partial<Record<CommandSpec['group'], string>>> = {
  generic: 'keyspace',
  'sorted-set': 'sortedset',
  transactions: 'transaction',
  // This group implies no category. Commands get @pubsub from their `pubsub` flag, which PUBSUB HELP lacks.
  pubsub: '',
};

/** The ACL categories of Redis in its order, then kvd's own. Some have no commands, but rules may name them. */
export const CATEGORIES: readonly string[] =
  'keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow blocking dangerous connection transaction scripting json clusteradmin'.split(
    ' ',
  );

/** Returns the command's ACL categories without the at-sign, in the order that Redis uses. */
export function categoriesOf(spec: CommandSpec): readonly string[] {
  const { flags, group } = spec;
  const names = new Set(spec.categories);
  const namesSubject = [...names].some((name) => !['admin', 'dangerous', 'fast'].includes(name));
  if (spec.subcommands === undefined && !namesSubject) names.add(GROUP_CATEGORIES[group] ?? group);
  if (flags.includes('readonly') && group !== 'scripting') names.add('read');
  if (flags.includes('pubsub')) names.add('pubsub');
  if (flags.includes('blocking')) names.add('blocking');
  if (flags.includes('write')) names.add('write');
  if (flags.includes('admin')) names.add('admin').add('dangerous');
  names.add(flags.includes('fast') || names.has('fast') ? 'fast' : 'slow');
  return CATEGORIES.filter((name) => names.has(name));
}

const words = (text: string): readonly string[] => text.trim().split(/\s+/);
const subcommands = (parent: string, text: string): readonly string[] => words(text).map((sub) => `${parent}|${sub}`);

/** The categories and commands that Redis up to 8.8 or Valkey up to 9.1 has, and kvd lacks. */
const FOREIGN: ReadonlySet<string> = new Set([
  ...words('@array @bloom @cms @cuckoo @search @tdigest @timeseries @topk'),
  ...words(`
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring
    arscan arseek arset bgrewriteaof bgsave clusterscan commandlog debug failover
    hotkeys increx migrate pfdebug pfselftest psync replconf replicaof
    restore-asking save shutdown slaveof swapdb sync trimslots vadd vcard vdim vemb vgetattr vinfo vismember vlinks
    vrandmember vrange vrem vsetattr vsim xcfgset xidmprecord xnack`),
  ...subcommands('client', 'capa import-source'),
  ...subcommands(
    'cluster',
    `addslots addslotsrange bumpepoch cancelslotmigrations delslots delslotsrange failover flushslot flushslots forget
    getslotmigrations meet migrateslots migration replicate reset saveconfig set-config-epoch setslot slot-stats syncslots`,
  ),
  ...subcommands('commandlog', 'get help len reset'),
  ...subcommands('hotkeys', 'get help reset start stop'),
  ...subcommands('module', 'load loadex unload'),
  'script|show',
]);
/** Matches the command of a Redis module, such as `ft.search`. */
const OF_A_MODULE = /^(?!kvd\.)\w+\.[\w.-]+(?:\|[\w-]+)?$/;

/** Whether an ACL rule may contain `name`: a category (with its `@`), a command or a subcommand, in lower case. */
export function isRuleName(table: CommandTable, name: string): boolean {
  if (FOREIGN.has(name) || OF_A_MODULE.test(name)) return true;
  return name.startsWith('@') ? CATEGORIES.includes(name.slice(1)) : table.find(name) !== undefined;
}

const COUNTERPARTS: ReadonlyMap<string, string> = new Map([
  ['kvd.get', 'get'],
  ['kvd.siblings', 'get'],
  ['kvd.registers', 'pfcount'],
  ['kvd.put', 'set'],
  ['kvd.load', 'set'],
  ['kvd.del', 'del'],
  ['kvd.hot', 'monitor'],
  ['kvd.changes', 'dump'],
  ['kvd.stats', 'info'],
  ['kvd.members', 'cluster|nodes'],
  ['kvd.locate', 'cluster|nodes'],
  ['kvd.cluster', 'cluster|nodes'],
]);
/** The Redis counterparts of kvd's administrative subcommands. */
const ADMIN_COUNTERPARTS: ReadonlyMap<string, string> = new Map([
  ['kvd.advance', 'replicaof'],
  ['kvd.backup', 'psync'],
  ['kvd.load', 'restore'],
  ['kvd.cluster', 'cluster|setslot'],
  ['kvd.database', 'config|set'],
  ['kvd.keyspace', 'config|set'],
]);

/**
 * Returns the Redis command that gives the same access as this kvd command. A rule that denies the Redis command must
 * deny the kvd command too, because rules written for Redis do not name it: `+@all -get` must not allow KVD.GET.
 */
export function counterpartOf({ name, spec }: FoundSpec): string | undefined {
  return (spec.flags.includes('admin') ? ADMIN_COUNTERPARTS : COUNTERPARTS).get(name.split('|')[0] as string);
}
