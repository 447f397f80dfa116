/**
 * The entry to the command layer. Importing this file fills the command table. The families cannot be imported by the
 * table itself, because some of their commands look up other commands.
 */
import { DATA_COMMANDS, unlessRefused } from '@kvd/redis';
import { ACL_COMMAND } from './access/acl.ts';
import { withConsistentRoute } from '../consistent/commands/routes.ts';
import { MONITOR_COMMAND } from './server/monitor.ts';
import { BACKUP_COMMAND } from './cluster/backup.ts';
import { LOAD_COMMAND } from '../always-writable/commands/keys/load.ts';
import { BLOCKING_POPS } from './blocking/blocking-pops.ts';
import { isPublish } from '../database/messages/publish.ts';
import { PUBSUB_COMMANDS } from './pubsub/pubsub.ts';
import { CLUSTER_COMMAND } from './cluster/cluster.ts';
import { CONNECTION_COMMANDS } from './connection/connection.ts';
import { CLIENT_COMMAND } from './connection/client.ts';
import { CONFIG_COMMAND } from './server/config.ts';
import { FLUSH_COMMANDS } from './keys/flush.ts';
import { MOVE_COMMAND } from './keys/move.ts';
import { INFO_COMMANDS } from './server/info.ts';
import { INTROSPECTION_COMMAND } from './server/introspection.ts';
import { DATABASE_COMMAND } from './cluster/database.ts';
import { KEYSPACE_COMMAND } from './cluster/keyspace.ts';
import { KVD_CLUSTER_COMMAND } from './cluster/kvd-cluster.ts';
import { KVD_COMMANDS } from './cluster/kvd.ts';
import { EXPLAIN_COMMANDS } from './cluster/explain.ts';
import { SCRIPT_COMMANDS } from './scripts/scripts.ts';
import { flagsOf } from '../database/scripts/bodies.ts';
import { FUNCTION_COMMAND } from './scripts/functions.ts';
import { catalogOf } from '../database/scripts/libraries.ts';
import { digestOf, isFunctionCall, isScript } from '../database/scripts/shipping.ts';
import { SENTINEL_COMMAND } from './sentinel/sentinel.ts';
import { SESSION_COMMANDS } from './connection/session.ts';
import { TRANSACTION_COMMANDS } from './connection/transactions.ts';
import { VERSION_COMMANDS } from '../always-writable/commands/keys/versions.ts';
import { SCAN_COMMANDS } from '../always-writable/commands/keys/scan.ts';
import { SERVER_COMMANDS } from './server/server.ts';
import { SLOW_LOG_COMMANDS } from './server/slow-log.ts';
import { WAIT_COMMANDS } from './connection/wait.ts';
import type { NodeServices } from '../database/cluster-services.ts';
import { some } from '../resources/packed-list.ts';
import type { PauseMode } from '../sessions/client-pause.ts';
import { type CommandSpec, isReadOnly } from '../database/command-spec.ts';
import { commandChain, commandTable, resolve, type Resolved, run } from '../database/command-table.ts';
import { withStatistics } from '../database/executor/key-lookups.ts';
import { routed } from '../always-writable/commands/routes.ts';
import { MEMORY_COMMAND } from './server/memory.ts';

export { commandTable, type Resolved, resolve, run };

const SPECS = [
  ...DATA_COMMANDS.map(routed),
  ...CONNECTION_COMMANDS,
  CLIENT_COMMAND,
  INTROSPECTION_COMMAND,
  ...INFO_COMMANDS,
  CONFIG_COMMAND,
  ...BLOCKING_POPS,
  ...PUBSUB_COMMANDS,
  ...SCRIPT_COMMANDS,
  FUNCTION_COMMAND,
  ...TRANSACTION_COMMANDS,
  ...SCAN_COMMANDS,
  ...FLUSH_COMMANDS,
  MOVE_COMMAND,
  ...WAIT_COMMANDS,
  ...SLOW_LOG_COMMANDS,
  ...SERVER_COMMANDS,
  ACL_COMMAND,
  MONITOR_COMMAND,
  MEMORY_COMMAND,
  CLUSTER_COMMAND,
  SENTINEL_COMMAND,
  ...KVD_COMMANDS,
  KEYSPACE_COMMAND,
  DATABASE_COMMAND,
  KVD_CLUSTER_COMMAND,
  BACKUP_COMMAND,
  LOAD_COMMAND,
  ...VERSION_COMMANDS,
  ...SESSION_COMMANDS,
  ...EXPLAIN_COMMANDS,
];

commandTable().add(SPECS.map((spec) => withStatistics(withConsistentRoute(spec))));

type KnownScripts = Pick<NodeServices, 'scripts' | 'keyspaces'>;

/**
 * Which commands CLIENT PAUSE holds back, as in Redis, with one difference: CLIENT UNPAUSE never waits, or nobody could
 * end a pause of all commands. A command that would be refused anyway is refused at once.
 */
export function isHeldBack(
  mode: PauseMode,
  args: readonly Buffer[],
  queued: Iterable<readonly Buffer[]> = [],
  known?: KnownScripts,
): boolean {
  const { spec, name } = resolve(args);
  if (spec === undefined || name === 'client|unpause') return false;
  if (mode === 'all' || commandChain(args).some(([each, own]) => mayWrite(each.spec, own, known))) return true;
  return name === 'exec' && some(queued, (each) => isHeldBack(mode, each, [], known));
}

function mayWrite(spec: CommandSpec, args: readonly Buffer[], known: KnownScripts | undefined): boolean {
  if (!isScript(args)) return spec.flags.includes('write') || isPublish(spec);
  if (isReadOnly(spec)) return false;
  const given = args[1] as Buffer;
  if (isFunctionCall(args)) return !(known && catalogOf(known.keyspaces()).find(given)?.flags.includes('no-writes'));
  // A script that this node has yet to fetch may write.
  const body = spec.name === 'eval' ? given : known?.scripts.get(digestOf(given))?.body;
  return body === undefined || unlessRefused(() => !flagsOf(body)?.includes('no-writes')) === true;
}
