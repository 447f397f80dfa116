/**
 * The node that Sentinel clients are sent to for each database. Any node serves any database, so the choice only saves a
 * hop, and avoids failed nodes. Nodes with the same view choose alike.
 */
import { DATABASES } from '@kvd/replication';
import type { Member, Ring } from '@kvd/ring';
import { SLOT_OF_DATABASE } from '../../cluster/databases/database-layout.ts';
import { takesWrites } from '../../cluster/replicas/rebuild-progress.ts';
import { kindOf } from '../../database/database.ts';
import type { SentinelState } from '../../messaging/sentinel-state.ts';
import { sentinelNamesOf } from '../../settings/config.ts';
import { clusterIdOf } from '../cluster/cluster-id.ts';
import { directPortOf } from '../cluster/cluster-ports.ts';
import type { Granted } from '../grants.ts';

type Services = Granted<'membership'>;

export interface Master {
  readonly name: string;
  readonly database: number;
  readonly id: string;
  readonly host: string;
  readonly port: number;
  /** True if this node may be cut off, so that clients should ask another node. */
  readonly isDown: boolean;
  /** True if the chosen master is only temporary, because the database is consistent and has no leader at present. */
  readonly isInterim: boolean;
}

export interface OtherSentinel {
  readonly runId: string;
  readonly host: string;
  readonly port: number;
  readonly isReachable: boolean;
}

/** Returns the master for each name: first `db0` to `db15`, and then the names that the operator has configured. */
export function mastersOf(services: Services): readonly Master[] {
  const masters = mastersByDatabase(services);
  const named = [...sentinelNamesOf(services.config.sentinelNames)];
  return [...masters, ...named.map(([name, database]) => ({ ...(masters[database] as Master), name }))];
}

/** The members of the ring that are up, take writes, and are not leaving. */
export function usableMembers(services: Services, { members, change }: Ring = services.ring()): readonly Member[] {
  const up = services.members().filter(({ id, state }) => state === 'alive' && services.reachable(id));
  const staying = change === undefined || change.state === 'staged' ? members : change.members;
  return staying.filter(({ id }) => up.some((each) => each.id === id && takesWrites(each.health)));
}

function mastersByDatabase(services: Services): readonly Master[] {
  const { id: self } = services.config;
  const ring = services.ring();
  const near = ring.near(self);
  const usable = usableMembers(services, near);
  const lacksQuorum = !reachesQuorum(services, near.members);
  return Array.from({ length: DATABASES }, (_, database) => {
    const groups = kindOf(services.inDatabase(database)).shards;
    // Prefer the leader only if the database has one shard. With several shards, any node has to forward requests to
    // other leaders, so following one leader would only make clients reconnect.
    const leader = groups.length === 1 ? groups[0]?.leaderNode : undefined;
    const owners = near.row(SLOT_OF_DATABASE[database] as number);
    const [member = usable[0] ?? (near.members[0] as Member)] = [
      ...ring.members.filter(({ id }) => id === leader && services.reachable(id)),
      ...owners.flatMap((owner) => usable.filter(({ id }) => id === owner)),
    ];
    const isInterim = groups.length > 0 && groups.every(({ leaderNode }) => leaderNode === undefined);
    const isDown =
      groups.length === 0 ? lacksQuorum : isInterim && !groups.some(({ voters }) => reachesMajority(services, voters));
    const port = directPortOf(services, member) ?? member.port;
    return { name: `db${database}`, database, id: member.id, host: member.host, port, isDown, isInterim };
  });
}

/** Identifies the member's node by its host and client port, which all cores of a node share. */
function nodeOf({ host, port }: Member): string {
  return `${host} ${port}`;
}

/**
 * Whether this node reaches a quorum. If the cluster has at least N nodes, all cores of a node count as one, so that a
 * single node cannot be a quorum by itself.
 */
function reachesQuorum(services: Services, members: readonly Member[]): boolean {
  const consistency = services.consistency({});
  if (typeof consistency === 'string') return true;
  const reached = members.filter(({ id }) => services.reachable(id));
  const countNodes = (some: readonly Member[]): number => new Set(some.map(nodeOf)).size;
  const count = countNodes(members) >= consistency.n ? countNodes(reached) : reached.length;
  return count >= Math.min(consistency.r, consistency.w);
}

function reachesMajority(services: Services, voters: readonly string[]): boolean {
  return 2 * voters.filter((id) => services.reachable(id)).length > voters.length;
}

/**
 * The other nodes of this data centre. The cores of a node count once. With `state`, returns only the nodes that have a
 * Sentinel port. Without it, returns all nodes with their client ports.
 */
export function otherSentinels(services: Services, state: SentinelState | undefined): readonly OtherSentinel[] {
  const { id: self } = services.config;
  const nodes = Map.groupBy(services.ring().near(self).members, nodeOf);
  const describe = ({ id, host, port: clientPort }: Member): readonly OtherSentinel[] => {
    const reachable = services.reachable(id);
    const port = state === undefined ? clientPort : state.portOf(id, reachable);
    return port === undefined ? [] : [{ runId: clusterIdOf(id), host, port, isReachable: reachable }];
  };
  return [...nodes.values()].flatMap((cores) =>
    cores.some(({ id }) => id === self) ? [] : cores.flatMap(describe).slice(0, 1),
  );
}

/** The size of a majority among this sentinel and `others` other sentinels. */
export function quorumOf(others: number): number {
  return Math.floor((others + 1) / 2) + 1;
}
