import type { RespValue } from '@kvd/redis';
import type { Millis } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import type { KeptFlushStats } from '../backup/kept-flushes.ts';
import type { RebuildProgress } from '../cluster/replicas/replica-states.ts';
import type { GroupTotals } from '../resources/group-times.ts';

/** What a node reports about itself and its databases, for INFO, kvctl and the metrics. */

export interface NodeStats {
  readonly uptimeMs: number;
  readonly incarnation: number;
  readonly clusterId: string;
  /** Rises when the cluster is forced to go on without most members (cluster/consensus/forced-ring.ts). */
  readonly generation: number;
  /** As gossip reports it to the other members: docs/internals/protocol.md "Health". */
  readonly health: string;
  /** Copies of slots here that are not in sync. */
  readonly copies: RebuildProgress;
  /** The engine's statistics, as flat numbers. */
  readonly engine: Readonly<Record<string, number>>;
  /** The data of all databases in tables and in logs. */
  readonly diskBytes?: number;
  /** The flushes that this node can undo. */
  readonly keptFlushes?: KeptFlushStats;
  /** Requests, repairs, hints, exchanges: flat counters, for INFO and the metrics. */
  readonly counters: Readonly<Record<string, number>>;
  readonly hintsPending: Readonly<Record<string, number>>;
  /** The long writes to always-writable databases that run or wait here. */
  readonly longWrites: number;
  /** What this node has fetched in the bootstrap that is under way. */
  readonly transfer?: TransferProgress | undefined;
  /** True if clients have lately held this node's part of a planned transfer back. */
  readonly isGivingWay?: boolean;
  /** The members that requests avoid because they are slow, and for how many milliseconds they have been. */
  readonly slowMembers?: Readonly<Record<string, number>>;
  /** Where the main thread's time has gone. */
  readonly groups?: readonly GroupTotals[];
  /** The consistent databases. */
  readonly consistent?: readonly DatabaseStatus[];
  /** The other data centres; empty if there are none. */
  readonly datacenters: readonly RemoteDatacenter[];
}

export interface TransferProgress {
  readonly bytes: number;
  readonly bytesPerSecond: number;
  readonly slotsPerSecond: number;
}

/** Another data centre, as seen from here. */
export interface RemoteDatacenter {
  readonly name: string;
  /** How long all its nodes have been unreachable; undefined if one is reachable. */
  readonly awayMs: Millis | undefined;
  /** Writes that are on their way to it. Others wait as hints. */
  readonly onTheirWay: number;
}

export interface ReplicaStatus {
  readonly node: string;
  /** False while the replica is being filled. */
  readonly isVoter: boolean;
  readonly isResponsive: boolean;
  /** Committed log entries that the replica lacks. Null without a leader, or if the leader does not know. */
  readonly lag: number | null;
}

export interface ShardsSummary {
  readonly count: number;
  /** The shards that do not serve this node, that have a silent replica, and that lack their wanted voters. */
  readonly unavailable: readonly number[];
  readonly degraded: readonly number[];
  readonly moving: readonly number[];
  /** The transactions across shards that this node has coordinated, and their repeated attempts. */
  readonly transactions: number;
  readonly retries: number;
  /** The errors for keys that stay locked at this node's leaders, because another shard does not answer. */
  readonly inDoubt: readonly string[];
  /** The number of shards by node. */
  readonly leaders: Readonly<Record<string, number>>;
  readonly voters: Readonly<Record<string, number>>;
}

/** Of one shard, or of a database. With several shards, numbers are sums, and the rest describes the worst shard. */
export interface DatabaseStatus {
  readonly database: number;
  /** These two are set only if the database has several shards. */
  readonly shard?: number;
  readonly shards?: ShardsSummary;
  /** Null if this node reaches none. The other fields are then from the last leader. */
  readonly leader: string | null;
  readonly term: number;
  readonly commitIndex: number;
  /** The leader is first. */
  readonly replicas: readonly ReplicaStatus[];
  /** The nodes that should be the voters. */
  readonly wanted: readonly string[];
  /** Whether they are. */
  readonly isSettled: boolean;
  readonly keys: number;
  readonly expiring: number;
  /** Why requests through this node fail. */
  readonly problem: string | null;
  /** What an operator should do about the problem. */
  readonly advice: string | null;
  /** The condition of this node's replica: `ok`, or what is wrong. Null if it has none. */
  readonly replica: string | null;
  /** Folders on this node with former replicas, which hold acknowledged writes that the database has lost. */
  readonly setAside?: readonly string[];
  /** Only for a standby, at the leader of its shard 0: for how long it may have lacked changes of its source. */
  readonly standbyLagMs?: number;
}

/** What KVD.EXPLAIN shows of a transaction across shards. */
export interface TransactionTrace {
  shards: readonly number[];
  attempts: number;
  rounds: number;
  waitedMs: number;
}

export const TRACE = fields.structure<TransactionTrace>({
  shards: fields.list(fields.byte),
  attempts: fields.number,
  rounds: fields.number,
  waitedMs: fields.number,
});

/** Null if one is unknown. */
export function largestLag(statuses: readonly DatabaseStatus[]): number | null {
  const lags = statuses.flatMap(({ leader, replicas }) => (leader === null ? null : replicas.map(({ lag }) => lag)));
  return lags.every((lag) => lag !== null) ? Math.max(0, ...lags) : null;
}

/** The owners are the voters, with the leader first. */
export function statusFields(status: DatabaseStatus): Record<string, RespValue> {
  const { replicas, leader, term, problem } = status;
  const owners = replicas.flatMap(({ node, isVoter }) => (isVoter ? node : []));
  return { owners, leader, term, lag: largestLag([status]), problem };
}
