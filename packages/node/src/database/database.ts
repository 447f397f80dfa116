import type { Command, RespProtocol, RespValue } from '@kvd/redis';
import type { Durability } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import { layoutOf, shardOfKey } from '../cluster/databases/database-layout.ts';
import type { Session } from '../sessions/session.ts';
import type { WatchedKey } from '../sessions/watched-key.ts';
import type { ClusterServices } from './cluster-services.ts';
import type { CommandTraits } from './command-traits.ts';
import type { DatabaseStatus } from './node-stats.ts';

/** The one interface through which commands reach a database, and the values that pass through it. */

/**
 * One database on one node. Both kinds answer the same commands, and differ in what they promise:
 *
 * - An **always-writable** database orders the commands of each slot, while that slot's coordinator can be reached. It
 *   takes writes on both sides of a partition, and keeps concurrent values as siblings. A transaction or a script may use
 *   only one slot. A command on keys of several slots runs slot by slot, and a very large one runs in visible steps.
 * - A **consistent** database is strictly serializable. Every command, transaction and script is atomic over any keys.
 *   Without a majority of a shard's voters, it refuses requests.
 *
 * Each method that takes a call either calls `done`, or gives the client an error. It may do so within the call.
 */
export interface Database {
  /** Runs a command that has no handler, or one that only this kind has, and replies. May throw Refused. */
  run(call: Call, spec: CommandSpec): void;
  /** Starts the command together with some that wait behind it. Returns false if the caller has to run it alone. */
  runPipeline(first: PipelinedCall): boolean;
  /** Notes the present versions of the keys, and replies. */
  watch(call: Call, keys: readonly WatchedKey[]): void;
  /** Runs those commands of an EXEC that concern keys. `done` gets undefined if a watched key has changed. */
  exec(call: Call, transaction: QueuedTransaction, done: (replies: Map<Queued, RespValue> | undefined) => void): void;
  /** Runs commands on one key atomically, for COPY and MOVE. */
  transact(
    call: Call,
    transaction: KeyTransaction,
    done: (replies?: readonly RespValue[], version?: Uint8Array) => void,
  ): void;
  /** Waits for more copies of the connection's last write. */
  awaitCopies(call: Call, wanted: WantedCopies, done: (copies: Copies) => void): void;
  keysInSlot(call: Call, wanted: Record<'slot' | 'most', number>, done: (keys: readonly Buffer[]) => void): void;
  /** Finds up to about `most` markers of incomplete keys. */
  loadingMarkers(call: Call, most: number, done: (markers: readonly Buffer[]) => void): void;
  /** The keys of which this node holds a replica. The count is maintained, so it is cheap. */
  keysHeld(): KeyCounts & { readonly progress: number };
  /** The keys of the whole cluster, as far as this node can tell without asking. */
  estimatedKeys(): KeyCounts;
  /** Empty unless the database is consistent and in use. The ring places all other keys. */
  readonly shards: readonly Shard[];
  readonly status: DatabaseStatus | undefined;
}

/** The services of a node for one database: that of SELECT. */
export interface NodeServices extends ClusterServices {
  /** The database as either kind. A flush can change which one applies, so ask `kindOf` for each request. */
  readonly kinds: Readonly<Record<'alwaysWritable' | 'consistent', Database>>;
  inDatabase(database: number): NodeServices;
}

export function kindOf(services: NodeServices): Database {
  return layoutOf(services.generation()).kind === 'consistent'
    ? services.kinds.consistent
    : services.kinds.alwaysWritable;
}

/** The consistent databases that are in use, in ascending order. */
export function consistentDatabases(services: NodeServices): readonly NodeServices[] {
  const all = services.databases().map((database) => services.inDatabase(database));
  return all.filter((each) => kindOf(each).shards.length > 0);
}

export interface CommandSpec extends CommandTraits {
  readonly subcommands?: readonly CommandSpec[];
  readonly variant?: CommandSpec;
  /** Runs the command at the entry node. Without one, the command goes to the client's database. */
  readonly handler?: Handler | undefined;
}

/** One command as it runs. */
export interface Call {
  readonly services: NodeServices;
  readonly session: Session;
  /** The protocol of the reply. The session may have another by now: HELLO and RESET overtake waiting commands. */
  readonly protocol: RespProtocol;
  /** Name and arguments; valid until the reply. */
  readonly args: readonly Buffer[];
  /** Set by KVD.WITH; undefined: the session's settings apply. */
  readonly overrides: ConsistencyOverrides | undefined;
  /** The client's own id for the request, 16 bytes, set by KVD.WITH REQUEST. Only for specs that are `repeatable`. */
  readonly requestToken?: Uint8Array | undefined;
  /** Set by KVD.LOCAL: use only this node's own store. */
  readonly local: boolean;
  /** Set by a kind of database, to trace or retry the command's requests. Only that kind reads it. */
  readonly via?: unknown;
  /** To be called exactly once, now or later. */
  readonly reply: (value: RespValue) => void;
}

export type Handler = (call: Call) => void;

/** A call like `call`, with the given fields replaced. */
export function derivedCall(call: Call, changes: Partial<Call>): Call {
  const { services, session, protocol, args, overrides, requestToken, local, via, reply } = call;
  return { services, session, protocol, args, overrides, requestToken, local, via, reply, ...changes };
}

/** Which neighbours a command may share a request with. */
export type Grouping = 'slot' | 'key' | 'none';

/** `postponed`: it waits for memory for its reply. `overtaken`: it runs, but an earlier read of its request is postponed. */
export type Stage = 'waiting' | 'running' | 'overtaken' | 'postponed';

export interface PipelinedCall extends Call {
  readonly resolved: { readonly spec: CommandSpec | undefined };
  readonly keys: readonly Buffer[];
  /** The slot of all its keys; undefined if they are in several. */
  readonly slot: number | undefined;
  readonly requestBytes: number;
  /** The next command in its queue. */
  readonly next: PipelinedCall | undefined;
  stage: Stage;
  /** Whether it may run again if there is no memory for its reply. */
  isRepeatable: boolean;
  grouping: Grouping;
  /** If set, the command has already failed, and gets this reply when its turn comes. */
  failure: RespValue | undefined;
  /** Starts it again. It must be the first of its queue. */
  restart(): void;
}

/** A command between MULTI and EXEC. */
export interface Queued {
  readonly args: Command;
  readonly spec: CommandSpec;
  /** Its keys in the atomic write. */
  readonly keys: readonly Buffer[];
}

export interface QueuedTransaction {
  readonly queued: readonly Queued[];
  readonly watched: readonly WatchedKey[];
  /** True if each PUBLISH has to run at the entry node, in order with changes of rights or subscriptions. */
  readonly publishesHere: boolean;
}

export interface KeyTransaction {
  readonly commands: readonly Command[];
  readonly key: Buffer;
  readonly isReadOnly: boolean;
  /** Whether the caller needs the version that the key has right after the transaction. */
  readonly needsVersion?: boolean;
  /** If the key has been written since this version, nothing runs and there are no replies. */
  readonly ifVersion?: Uint8Array;
}

export interface Copies {
  readonly nodes: number;
  /** True when this node holds the write too. */
  readonly here: boolean;
}

export interface WantedCopies {
  readonly durability: Durability;
  readonly isEnough: (copies: Copies) => boolean;
  readonly timeoutMs: number;
}

/** `expiring` counts the keys that have a deadline. */
export type KeyCounts = Readonly<Record<'keys' | 'expiring', number>>;

export interface Shard {
  readonly shard: number;
  readonly status: DatabaseStatus;
  /** Undefined if this node reaches no leader. */
  readonly leaderNode: string | undefined;
  /** The last known leader is first. */
  readonly voters: readonly string[];
  readonly dataBytes: number | undefined;
  /** The voters that the shard should have in that ring. */
  votersIn(ring: Ring): readonly string[];
}

/** Undefined unless the database is consistent and in use. */
export function shardWithKey(services: NodeServices, key: Uint8Array): Shard | undefined {
  return kindOf(services).shards[shardOfKey(key, layoutOf(services.generation()).shards)];
}
