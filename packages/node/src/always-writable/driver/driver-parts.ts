/** The parts of a running node that the driver joins. */
import type { CommandsOperation, HybridTime, ReplicaStore } from '@kvd/replication';
import type { TableTransfer, TransferThrottle } from '@kvd/replication/internal';
import type { Interpreter } from '@kvd/redis';
import type { Cache } from '../../database/eviction/cache.ts';
import type { ExpiryIndex } from '../replica/records/expiry-index.ts';
import type { BackgroundGroup } from '../../resources/background.ts';
import type { ReplicaParts } from '../replica/dependencies.ts';
import type { LookedAt, WriteMessages } from '../requests/stages.ts';
import type { Access } from '../../settings/access.ts';
import type { NodeConfig } from '../../settings/config.ts';
import type { KeyspaceRegistry } from '../../cluster/keyspaces/registry.ts';
import type { Applicants } from '../../cluster/applicants.ts';
import type { ClusterState } from '../../cluster/cluster-state.ts';
import type { EmptiedCollections } from '../maintenance/expiry/emptied-collections.ts';
import type { Expiry } from '../maintenance/expiry/tombstones-and-expiry.ts';
import type { Recount } from '../maintenance/scrub/recount.ts';
import type { TransferMeter } from '../maintenance/bootstrap/transfer-meter.ts';
import type { LoadTables } from '../maintenance/bulk-load/load-tables.ts';
import type { FileTransfer } from '../../peers/file-transfer.ts';
import type { FormerSlots } from '../maintenance/bootstrap/former-slots.ts';
import type { GenerationSweeper } from '../maintenance/expiry/generation-sweeper.ts';
import type { KnownIncarnations } from '../../cluster/known-incarnations.ts';
import type { Replica } from '../replica/replica.ts';
import type { ForcedRing } from '../../cluster/consensus/forced-ring.ts';
import type { RingVotes } from '../../cluster/consensus/ring-votes.ts';
import type { CurrentSlots } from '../../cluster/replicas/current-slots.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { StableTime } from '../../cluster/replicas/stable-time.ts';
import type { MemoryAccount } from '../../resources/memory-account.ts';
import type { MemberVersions } from '../../peers/member-versions.ts';
import type { Transport } from '../../peers/transport.ts';

type OfReplica = 'engine' | 'scheduler' | 'clock' | 'placement' | 'copies' | 'databases' | 'hints' | 'keeper' | 'rules';

/** What ring changes and client tracking must know of the consistent databases. */
interface OtherDatabases {
  readonly mayHoldData: boolean;
  readonly groups: readonly { readonly forwarder: { readonly leader: ShardLeader | undefined } }[];
}

type ShardLeader = { readonly node: string; readonly announcement: { readonly term: number } };

export interface DriverParts extends Pick<ReplicaParts, OfReplica> {
  readonly background: BackgroundGroup;
  readonly memory: MemoryAccount;
  readonly self: string;
  readonly incarnation: number;
  /** See MemberDigest. */
  readonly life: number;
  readonly config: Required<NodeConfig>;
  readonly access: Access;
  readonly runtime: Runtime;
  readonly forced: ForcedRing;
  readonly votes: RingVotes;
  readonly applicants: Applicants;
  readonly formerSlots: FormerSlots;
  readonly replica: Replica;
  readonly consistent: OtherDatabases;
  readonly lookedAt: (operation: CommandsOperation, address: Uint8Array) => LookedAt;
  readonly messages: WriteMessages;
  readonly lua: Interpreter;
  readonly store: ReplicaStore;
  /** The same store, but its merges run under the background scheduler. */
  readonly backgroundStore: ReplicaStore;
  readonly transferMeter: TransferMeter;
  readonly throttle: TransferThrottle;
  readonly fileTransfer: FileTransfer;
  readonly tables: TableTransfer;
  readonly loadTables: LoadTables;
  readonly clusterState: ClusterState;
  readonly currentSlots: CurrentSlots;
  readonly stable: StableTime;
  readonly keyspaces: KeyspaceRegistry;
  /** The next time of this node's hybrid clock. */
  readonly hybridNow: (count?: number) => HybridTime;
  readonly counting: Recount;
  readonly expiry: Expiry;
  /** The deleted collections whose elements are still stored. */
  readonly gone: ExpiryIndex;
  /** By database. node-caches.ts keeps them up to date. */
  readonly caches: (Cache | undefined)[];
  readonly emptiedCollections: EmptiedCollections;
  readonly sweeper: GenerationSweeper;
  readonly incarnations: KnownIncarnations;
  /** Every other member has said what it knows of this node; may be called again. */
  readonly onAllHeard: () => void;
  readonly versions: MemberVersions;
  readonly transport: Transport;
  readonly clusterId: Buffer;
  /** The engine takes no more writes. */
  readonly failed: () => boolean;
  /** Somebody knows a later incarnation of this node than the one it runs with. */
  readonly onNewerSelf: (incarnation: number, life: number) => void;
  /** The other members have reached this stable time without this directory: it is an old copy. */
  readonly onOutdated: (stable: HybridTime) => void;
}
