/**
 * Redis commands that kvd refuses by design, permanently or until what they need exists. Each has a one-line reason and
 * an alternative. All other commands that are not in the table get Redis's exact error for unknown commands.
 */
import { nameOf, notAvailable, type RespValue } from '@kvd/redis';

const EXPLICIT_RING =
  'use KVD.CLUSTER or kvctl cluster to add and remove members; kvctl members and kvctl locate show them';
const NO_MODULES = 'there are no modules';
const MODULE_PREFIXES = ['ft.', 'bf.', 'cf.', 'cms.', 'topk.', 'tdigest.', 'ts.'];

/** The reason for each of the commands, or for each of these subcommands of `parent`. */
function because(reason: string, names: string, parent?: string): readonly (readonly [string, string])[] {
  return names.split(' ').map((name) => [parent === undefined ? name : `${parent} ${name}`, reason]);
}

const COMMANDS: ReadonlyMap<string, string> = new Map([
  ...because(
    'every node takes writes, and there is no primary to follow; CLUSTER NODES lists the members',
    'sync psync replicaof slaveof replconf failover',
  ),
  ...because(
    'every write is on disk when it is answered; kvctl backup makes a backup of the running cluster',
    'save bgsave',
  ),
  ['shutdown', 'clients cannot stop a node; send SIGTERM to kvd, which finishes running requests and exits'],
  [
    'debug',
    'it would expose or corrupt the internals of a node; KVD.EXPLAIN, KVD.LOCATE and KVD.STATS show what happens',
  ],
  ['swapdb', 'keys are stored under the number of their database; use FLUSHDB to empty a database'],
  ['migrate', EXPLICIT_RING],
  ['bgrewriteaof', 'every write is on disk when it is answered, and there is no append-only file to rewrite'],
  ['pfdebug', 'it would expose the internal encoding; use PFCOUNT for the count'],
  ['pfselftest', 'these tests run before each release'],
]);

const SUBCOMMANDS: ReadonlyMap<string, string> = new Map([
  ...because(
    'nodes choose the masters by themselves; --sentinel-names adds names, and stopping a node moves its clients',
    'failover monitor remove reset set config flushconfig debug simulate-failure is-master-down-by-addr info-cache pending-scripts',
    'sentinel',
  ),
  ...because(NO_MODULES, 'load loadex unload', 'module'),
  ...because(EXPLICIT_RING, 'addslots addslotsrange delslots delslotsrange flushslots setslot', 'cluster'),
  ...because(EXPLICIT_RING, 'meet forget replicate failover reset bumpepoch set-config-epoch saveconfig', 'cluster'),
]);

/** The refusal for this command; `undefined` if it is not refused by design. */
export function refusedByDesign(args: readonly Buffer[]): RespValue | undefined {
  const name = nameOf(args[0]);
  const why = MODULE_PREFIXES.some((prefix) => name.startsWith(prefix)) ? NO_MODULES : COMMANDS.get(name);
  if (why !== undefined) return notAvailable(name.toUpperCase(), why);
  const fullName = `${name} ${nameOf(args[1])}`;
  const reason = SUBCOMMANDS.get(fullName);
  return reason === undefined ? undefined : notAvailable(fullName.toUpperCase(), reason);
}
