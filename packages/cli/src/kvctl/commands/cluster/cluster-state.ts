/** The ring and any membership change in progress, as a node reports them. */
import type { Connection } from '../../connection.ts';
import { parseJson } from '../../replies.ts';

export interface MemberOfRing {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  readonly weight: number;
  readonly datacenter?: string;
  readonly zone?: string;
  readonly isLost?: boolean;
  readonly slots: number;
}

/** The status text for each stage of adding or removing a data centre. */
export const STANDINGS = {
  planned: 'is to be added',
  coming: 'is being added: its nodes start',
  filling: 'is being added: its nodes are bootstrapping, and no quorum counts it yet',
  joining: 'is whole, and counts',
  dropped: 'is to be removed',
  leaving: 'is being removed: it is handing its data over',
  left: 'is almost removed',
} as const;

export interface ClusterState {
  readonly epoch: number;
  readonly replicas: number;
  /** The home data centre, which holds the deciders. Absent unless the cluster has several data centres. */
  readonly home?: string;
  /** The previous home data centre. Set only while the home moves. */
  readonly formerHome?: string;
  /** The number of slots that have two copies on cores of the same node. Absent if there are none. */
  readonly slotsSharingNode?: number;
  /**
   * The number of shards that do not have their planned voters yet. Shards may still be moving after a membership
   * change has ended. Absent if there are none.
   */
  readonly movingShards?: number;
  /** The persistent rate limit on each node's transfers. Absent if there is none. */
  readonly mibPerSecond?: number;
  /** `fast` if data transfers do not slow down for client requests. Absent if they do. */
  readonly pace?: 'fast';
  readonly members: readonly MemberOfRing[];
  readonly change?: {
    readonly state: 'staged' | 'moving' | 'paused';
    readonly members: readonly Pick<MemberOfRing, 'id' | 'weight' | 'zone'>[];
    /** The names of the members before the change. */
    readonly before: readonly string[];
    /** The number of slot copies that have not reached their new owners. Absent until the change is committed. */
    readonly left?: number;
    readonly moving?: number;
    /** The rate limit on each node's transfers, or 0 for no limit. */
    readonly mibPerSecond: number;
    readonly waitsFor: readonly string[];
    /** The members that the reporting node cannot reach. */
    readonly silent: readonly string[];
    /** The unreachable members that are new and asked to join a moment ago. */
    readonly starting: readonly string[];
    /** The progress of each data centre that joins or leaves as a whole. */
    readonly datacenters?: Readonly<Record<string, keyof typeof STANDINGS>>;
  };
  readonly applicants: readonly Pick<MemberOfRing, 'id' | 'host' | 'port'>[];
}

export async function clusterStateOf(connection: Connection): Promise<ClusterState> {
  return parseJson(await connection.command('KVD.CLUSTER', 'STATUS')) as ClusterState;
}

/** Describes the home data centre. Returns no lines unless there are several data centres. */
export function homeLines({ home, formerHome }: Pick<ClusterState, 'home' | 'formerHome'>): readonly string[] {
  if (home === undefined) return [];
  return [
    formerHome === undefined
      ? `the home data centre is ${home}`
      : `the home data centre is moving from ${formerHome} to ${home}`,
  ];
}

export function movingShardsLine(count: number): string {
  return `${count} ${count === 1 ? 'shard is' : 'shards are'} still to move`;
}
