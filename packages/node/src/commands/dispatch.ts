/**
 * The entry to the command layer. Importing this file fills the command table. The families cannot be imported by the
 * table itself, because some of their commands look up other commands.
 */
import { unlessRefused } from '@kvd/redis';
import { commandChain, commandTable, type Resolved, resolve, run } from '../database/command-table.ts';
import { isReadOnly } from '../database/command-traits.ts';
import type { CommandSpec, NodeServices } from '../database/database.ts';
import { withStatistics } from '../database/executor/key-lookups.ts';
import { isPublish } from '../database/messages/publish.ts';
import { flagsOf } from '../database/scripts/bodies.ts';
import { catalogOf } from '../database/scripts/libraries.ts';
import { digestOf, isFunctionCall, isScript } from '../database/scripts/shipping.ts';
import { some } from '../resources/packed-list.ts';
import type { PauseMode } from '../sessions/client-pause.ts';
import { ACL_COMMAND } from './access/acl.ts';
import { BLOCKING_POPS } from './blocking/blocking-pops.ts';
import { BACKUP_COMMAND } from './server/kvd-backup.ts';
import { CLUSTER_COMMAND } from './cluster/cluster-command.ts';
import { DATABASE_COMMAND } from './databases/kvd-database.ts';
import { EXPLAIN_COMMANDS } from './connection/kvd-explain.ts';
import { HISTORY_COMMANDS } from './databases/history.ts';
import { KEYSPACE_COMMAND } from './databases/kvd-keyspace.ts';
import { KVD_COMMANDS } from './cluster/reports.ts';
import { KVD_CLUSTER_COMMAND } from './cluster/kvd-cluster.ts';
import { CLIENT_COMMAND } from './connection/client.ts';
import { CONNECTION_COMMANDS } from './connection/connection-commands.ts';
import { SESSION_COMMANDS } from './connection/kvd-session.ts';
import { TRANSACTION_COMMANDS } from './connection/multi-exec.ts';
import { WAIT_COMMANDS } from './connection/wait.ts';
import { FLUSH_COMMANDS } from './keys/flush-commands.ts';
import { KEY_COMMANDS } from './keys/key-commands.ts';
import { MOVE_COMMAND } from './keys/move.ts';
import { PUBSUB_COMMANDS } from './pubsub/pubsub.ts';
import { FUNCTION_COMMAND } from './scripts/functions.ts';
import { SCRIPT_COMMANDS } from './scripts/script-commands.ts';
import { SENTINEL_COMMAND } from './sentinel/sentinel.ts';
import { CONFIG_COMMAND } from './server/config-command.ts';
import { INFO_COMMANDS } from './server/info.ts';
import { INTROSPECTION_COMMAND } from './server/introspection.ts';
import { MEMORY_COMMAND } from './server/memory.ts';
import { MONITOR_COMMAND } from './server/monitor.ts';
import { SERVER_COMMANDS } from './server/server-commands.ts';
import { SLOW_LOG_COMMANDS } from './server/slow-log-commands.ts';

export { commandTable, type Resolved, resolve, run };

const SPECS = [
  ...KEY_COMMANDS,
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
  ...HISTORY_COMMANDS,
  KVD_CLUSTER_COMMAND,
  BACKUP_COMMAND,
  ...SESSION_COMMANDS,
  ...EXPLAIN_COMMANDS,
];

commandTable().add(SPECS.map((spec) => withStatistics(spec)));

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
