/** What the commands of an always-writable database need of the cluster, beyond the services that every command has. */
import type { DatabasePlace } from '../../cluster/databases/database-layout.ts';
import type { ClusterTime, Membership, NodeResources } from '../../database/collaborators.ts';
import type { Database, DatabaseServices, ExecutorServices } from '../../database/database.ts';
import type { Messaging } from '../../messaging/node-messaging.ts';

export type ClusterAccess = DatabasePlace &
  Pick<NodeResources, 'config'> &
  Membership &
  ClusterTime &
  Pick<Messaging, 'waitingClients'> & {
    /** Returns the services needed to run a script without keys, which runs at the entry node. */
    executorServices(database: number): ExecutorServices;
  };

export function clusterOf({ kinds }: Pick<DatabaseServices, 'kinds'>): ClusterAccess {
  return (kinds.alwaysWritable as Database & { readonly cluster: ClusterAccess }).cluster;
}
