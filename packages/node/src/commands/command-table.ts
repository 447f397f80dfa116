/** Builds a node's command table, and says which views of the node (grants.ts) each family of commands gets. */
import { HashedCommandTable } from '../database/command-lookup.ts';
import type { CommandSpec, CommandTable } from '../database/database.ts';
import { withStatistics } from '../database/executor/key-lookups.ts';
import { ACL_COMMAND } from './access/acl.ts';
import { blockingPops } from './blocking/blocking-pops.ts';
import { CLUSTER_COMMAND } from './cluster/cluster-command.ts';
import { KVD_CLUSTER_COMMAND } from './cluster/kvd-cluster.ts';
import { REPORT_COMMANDS } from './cluster/reports.ts';
import { CLIENT_COMMAND } from './connection/client.ts';
import { CONNECTION_COMMANDS, LOGIN_COMMANDS } from './connection/connection-commands.ts';
import { explainCommand } from './connection/kvd-explain.ts';
import { SESSION_COMMANDS } from './connection/kvd-session.ts';
import { TRANSACTION_COMMANDS } from './connection/multi-exec.ts';
import { prefixCommands } from './connection/prefixes.ts';
import { WAIT_COMMANDS } from './connection/wait.ts';
import { HISTORY_COMMANDS } from './databases/history.ts';
import { DATABASE_COMMAND } from './databases/kvd-database.ts';
import { KEYSPACE_COMMAND } from './databases/kvd-keyspace.ts';
import { type Granted, type Grants, withGrants } from './grants.ts';
import { FLUSH_COMMANDS } from './keys/flush-commands.ts';
import { KEY_COMMANDS } from './keys/key-commands.ts';
import { MOVE_COMMAND } from './keys/move.ts';
import { PUBSUB_COMMANDS, SUBSCRIBE_COMMANDS } from './pubsub/pubsub.ts';
import { FUNCTION_COMMAND } from './scripts/functions.ts';
import { SCRIPT_COMMANDS } from './scripts/script-commands.ts';
import { SENTINEL_COMMAND } from './sentinel/sentinel.ts';
import { CONFIG_COMMAND, CONFIG_VIEWS } from './server/config-command.ts';
import { INFO_COMMANDS } from './server/info.ts';
import { INTROSPECTION_COMMAND } from './server/introspection.ts';
import { BACKUP_COMMAND } from './server/kvd-backup.ts';
import { MEMORY_COMMAND } from './server/memory.ts';
import { MONITOR_COMMAND } from './server/monitor.ts';
import { ROLE_COMMAND, SERVER_COMMANDS } from './server/server-commands.ts';
import { SLOW_LOG_COMMANDS } from './server/slow-log-commands.ts';

/**
 * Builds the table of all commands. `grants` is called only when a command runs, so the table can be built before the
 * parts of the node that `grants` returns.
 */
export function buildCommandTable(grants: () => Grants): CommandTable {
  const grant = <Name extends keyof Grants>(
    specs: readonly CommandSpec<Granted<NoInfer<Name>>>[],
    ...names: readonly Name[]
  ): readonly CommandSpec[] => specs.map((spec) => withGrants(spec, grants, names));
  const specsOf = (table: CommandTable): readonly CommandSpec[] => [
    ...KEY_COMMANDS,
    MOVE_COMMAND,
    ...blockingPops(table),
    ...PUBSUB_COMMANDS,
    ...SCRIPT_COMMANDS,
    ...TRANSACTION_COMMANDS,
    ...WAIT_COMMANDS,
    ...CONNECTION_COMMANDS,
    CLIENT_COMMAND,
    ...SESSION_COMMANDS,
    ...prefixCommands(table),
    explainCommand(table),
    INTROSPECTION_COMMAND,
    ...SLOW_LOG_COMMANDS,
    ...SERVER_COMMANDS,
    ...HISTORY_COMMANDS,
    ...grant(LOGIN_COMMANDS, 'security'),
    ...grant([ACL_COMMAND], 'security', 'settingChanges'),
    ...grant([FUNCTION_COMMAND, KEYSPACE_COMMAND], 'settingChanges'),
    ...grant(FLUSH_COMMANDS, 'flushing'),
    ...grant([DATABASE_COMMAND], 'flushing', 'membership', 'settingChanges', 'status'),
    ...grant([CLUSTER_COMMAND, SENTINEL_COMMAND, ROLE_COMMAND, ...SUBSCRIBE_COMMANDS], 'membership'),
    ...grant([KVD_CLUSTER_COMMAND], 'membership', 'ringControl', 'settingChanges', 'status'),
    ...grant([BACKUP_COMMAND], 'backups', 'status'),
    ...grant(REPORT_COMMANDS, 'backups', 'membership', 'status'),
    ...grant(INFO_COMMANDS, 'membership', 'status', 'time'),
    ...grant([MEMORY_COMMAND], 'status'),
    ...grant([MONITOR_COMMAND], 'observers'),
    ...grant([CONFIG_COMMAND], ...CONFIG_VIEWS),
  ];
  return new HashedCommandTable((table) => specsOf(table).map((spec) => withStatistics(spec)));
}
