/**
 * Redis commands that kvd refuses by design, permanently or until what they need exists. Each has a one-line reason and
 * an alternative. All other commands that are not in the table get Redis's exact error for unknown commands.
 */
import type { RespValue } from '../resp/value.ts';
import { notAvailable } from './common/reply-errors.ts';

const NO_PRIMARY = 'every node takes writes, and there is no primary to follow; CLUSTER NODES lists the members';
const NO_DATABASES =
  'a key stays in its database, which is part of its address; read it, SELECT the other database, and write it there';
const NO_SWAP = 'databases are told apart by number at all members; FLUSHDB empties one';
const NO_SCRIPTS = 'scripts cannot run on several replicas at once; use plain commands';
const NO_BLOCKING =
  'no command waits for a write of another client; send the same without the B, and again after a moment where it finds nothing';
const NO_MODULE = 'there are no modules';
const EXPLICIT_RING =
  'KVD.CLUSTER, or kvctl cluster, has members join and leave; kvctl members and kvctl locate show them';
const NO_SAVING = 'every write is on disk when it is answered, and there is no append-only file to rewrite';

const NO_SNAPSHOT =
  'every write is on disk when it is answered; a backup of a node is a copy of its data directory while it is stopped';

const NO_MESSAGES = 'nodes do not pass messages between clients; use a message broker beside kvd';
/** Types of values that kvd does not have yet, with the names of their commands. */
const TYPES: Readonly<Record<string, string>> = {
  streams: 'xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim',
};
const OF_TYPES = Object.fromEntries(
  Object.entries(TYPES).flatMap(([type, names]) =>
    names
      .split(' ')
      .map((name) => [
        name,
        `there are no ${type} yet; a list is a queue, and a hash or a string of JSON holds one entry`,
      ]),
  ),
);

const COMMANDS: Readonly<Record<string, string>> = {
  ...OF_TYPES,
  shutdown: 'a client does not stop a node; send SIGTERM to kvd, which answers what it has begun and then ends',
  debug: 'it would show or harm the inside of one node; KVD.EXPLAIN, KVD.LOCATE and KVD.STATS show what happens',
  monitor: 'commands are not told to other clients; SLOWLOG GET and KVD.EXPLAIN show what happens',
  sync: NO_PRIMARY,
  psync: NO_PRIMARY,
  replicaof: NO_PRIMARY,
  slaveof: NO_PRIMARY,
  replconf: NO_PRIMARY,
  failover: NO_PRIMARY,
  sentinel: NO_PRIMARY,
  move: NO_DATABASES,
  swapdb: NO_SWAP,
  migrate: EXPLICIT_RING,
  bgrewriteaof: NO_SAVING,
  save: NO_SNAPSHOT,
  bgsave: NO_SNAPSHOT,
  pfdebug: 'it would show the inside of a value; PFCOUNT tells what it counts',
  pfselftest: 'what it tests is tested before a version comes out',
  eval: NO_SCRIPTS,
  evalsha: NO_SCRIPTS,
  eval_ro: NO_SCRIPTS,
  evalsha_ro: NO_SCRIPTS,
  script: NO_SCRIPTS,
  fcall: NO_SCRIPTS,
  fcall_ro: NO_SCRIPTS,
  function: NO_SCRIPTS,
  blpop: NO_BLOCKING,
  brpop: NO_BLOCKING,
  blmove: NO_BLOCKING,
  blmpop: NO_BLOCKING,
  brpoplpush: NO_BLOCKING,
  bzpopmin: NO_BLOCKING,
  bzpopmax: NO_BLOCKING,
  bzmpop: NO_BLOCKING,
  subscribe: NO_MESSAGES,
  unsubscribe: NO_MESSAGES,
  psubscribe: NO_MESSAGES,
  punsubscribe: NO_MESSAGES,
  ssubscribe: NO_MESSAGES,
  sunsubscribe: NO_MESSAGES,
  publish: NO_MESSAGES,
  spublish: NO_MESSAGES,
  pubsub: NO_MESSAGES,
};

const MODULE_PREFIXES = ['json.', 'ft.', 'bf.', 'cf.', 'cms.', 'topk.', 'tdigest.', 'ts.'];

const ONE_USER = 'there is one user, default; requirepass is its password';
const NO_LOADING = 'there are no modules';

/** Subcommands with reasons of their own. */
const REASONS: Readonly<Record<string, string>> = {
  'acl setuser': ONE_USER,
  'acl deluser': ONE_USER,
  'acl getuser': ONE_USER,
  'acl load': ONE_USER,
  'acl save': ONE_USER,
  'acl cat': 'COMMAND LIST FILTERBY ACLCAT category lists the commands of one',
  'acl log': ONE_USER,
  'module load': NO_LOADING,
  'module loadex': NO_LOADING,
  'module unload': NO_LOADING,
};

const SUBCOMMANDS: Readonly<Record<string, ReadonlySet<string>>> = {
  cluster: new Set([
    'meet',
    'forget',
    'addslots',
    'addslotsrange',
    'delslots',
    'delslotsrange',
    'flushslots',
    'setslot',
    'replicate',
    'failover',
    'reset',
    'bumpepoch',
    'set-config-epoch',
    'saveconfig',
  ]),
};

/** The refusal for this command; `undefined` if it is not refused by design. */
export function refusedByDesign(args: readonly Buffer[]): RespValue | undefined {
  const name = textOf(args[0]);
  const why = Object.hasOwn(COMMANDS, name) ? COMMANDS[name] : undefined;
  if (why !== undefined) return notAvailable(name.toUpperCase(), why);
  if (MODULE_PREFIXES.some((prefix) => name.startsWith(prefix))) return notAvailable(name.toUpperCase(), NO_MODULE);
  const refused = Object.hasOwn(SUBCOMMANDS, name) ? SUBCOMMANDS[name] : undefined;
  const subcommand = textOf(args[1]);
  const reason = Object.hasOwn(REASONS, `${name} ${subcommand}`) ? REASONS[`${name} ${subcommand}`] : undefined;
  if (reason !== undefined) return notAvailable(`${name} ${subcommand}`.toUpperCase(), reason);
  if (refused?.has(subcommand)) return notAvailable(`${name} ${subcommand}`.toUpperCase(), EXPLICIT_RING);
  return undefined;
}

function textOf(word: Buffer | undefined): string {
  return word === undefined || word.length > 32 ? '' : word.toString('latin1').toLowerCase();
}
