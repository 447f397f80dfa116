/**
 * The module for node-redis: `createClient({ modules: { kvd: kvdModule } })`, then `client.kvd.get(key)`. Keys are pushed as
 * keys, so that a cluster client goes to the node that owns them and a key prefix is put before them.
 */
import { clusterCommands } from './cluster-commands.ts';
import { consistencyCommands } from './consistency-commands.ts';
import { explainCommands } from './explain-command.ts';
import { keyspaceCommands } from './keyspace-commands.ts';
import type { ModuleCommands } from './redis-client.ts';
import { versionCommands } from './version-commands.ts';

/**
 * Refers to the commands by name. Written out, the types would name files of node-redis that its package does not
 * export.
 */
type KvdModule = typeof versionCommands &
  typeof consistencyCommands &
  typeof explainCommands &
  typeof clusterCommands &
  typeof keyspaceCommands;

export const kvdModule: KvdModule = {
  ...versionCommands,
  ...consistencyCommands,
  ...explainCommands,
  ...clusterCommands,
  ...keyspaceCommands,
} satisfies ModuleCommands;
