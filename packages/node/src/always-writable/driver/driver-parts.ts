import type { ReplicaStore } from '@kvd/replication';
import type { TransferThrottle } from '@kvd/replication/internal';
import type { ClusterParts } from '../../cluster/cluster.ts';
import type { CommandTable } from '../../database/database.ts';
import type { Cache } from '../../database/eviction/cache.ts';
import type { BackgroundGroup } from '../../resources/background.ts';
import type { FormerSlots } from '../maintenance/bootstrap/former-slots.ts';
import type { BootstrapTables } from '../maintenance/bootstrap/table-transfer.ts';
import type { TransferMeter } from '../maintenance/bootstrap/transfer-meter.ts';
import type { LoadTables } from '../maintenance/bulk-load/load-tables.ts';
import type { LateWrites } from '../maintenance/expiry/late-writes.ts';
import type { Expiry } from '../maintenance/expiry/tombstones-and-expiry.ts';
import type { Recount } from '../maintenance/scrub/recount.ts';
import type { ReplicaParts } from '../replica/dependencies.ts';
import type { ExpiryIndex } from '../replica/records/expiry-index.ts';
import type { Replica } from '../replica/replica.ts';
import type { WriteMessages } from '../requests/stages.ts';

export interface DriverParts extends ClusterParts, Pick<ReplicaParts, 'databases' | 'hints' | 'keeper' | 'rules'> {
  readonly background: BackgroundGroup;
  readonly formerSlots: FormerSlots;
  readonly commandTable: CommandTable;
  readonly replica: Replica;
  readonly clusterId: Buffer;
  readonly messages: WriteMessages;
  readonly store: ReplicaStore;
  /** A variant of `store` whose merges run under the background scheduler. */
  readonly backgroundStore: ReplicaStore;
  readonly transferMeter: TransferMeter;
  readonly throttle: TransferThrottle;
  readonly tables: BootstrapTables;
  readonly loadTables: LoadTables;
  readonly counting: Recount;
  readonly expiry: Expiry;
  readonly lateWrites: LateWrites;
  /** The deleted collections that still have elements. */
  readonly gone: ExpiryIndex;
  /** The cache state of each database, indexed by database. node-caches.ts keeps the entries up to date. */
  readonly caches: (Cache | undefined)[];
}
