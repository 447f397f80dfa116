import type { Command, Interpreter, RespProtocol, RespValue } from '@kvd/redis';
import type { Durability } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { Closers } from '../cluster/databases/closed-databases.ts';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import { type DatabasePlace, layoutOf, shardOfKey } from '../cluster/databases/database-layout.ts';
import type { Messaging } from '../messaging/node-messaging.ts';
import type { Session } from '../sessions/session.ts';
import type { WatchedKey } from '../sessions/watched-key.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import type { DenialLog } from '../stats/denial-log.ts';
import type { HotKeys } from '../stats/hot-keys.ts';
import type { KeyspaceSettings, Membership, NodeResources } from './collaborators.ts';
import type { CommandTraits } from './command-traits.ts';
import type { Caches } from './eviction/cache.ts';
import type { DatabaseStatus } from './node-stats.ts';

/** The one interface through which commands reach a database, and the values that pass through it. */

/**
 * One database on one node. Both kinds answer the same commands, and differ in what they promise:
 *
 * - An **always-writable** database orders the commands of each slot, while that slot's coordinator can be reached. It
 *   takes writes on both sides of a partition, and keeps concurrent values as siblings. A transaction or a script may
 *   use only one slot. A command on keys of several slots runs slot by slot, and a very large one runs in visible
 *   steps.
 * - A **consistent** database is strictly serializable. Every command, transaction and script is atomic over any keys.
 *   Without a majority of a shard's voters, it refuses requests.
 *
 * Each method that takes a call either calls `done`, or gives the client an error. It may do so synchronously.
 */
export interface Database {
  /** Runs a command that has no handler, or that only this kind of database has, and replies. May throw Refused. */
  run(call: Call, spec: CommandSpec): void;
  /**
   * Starts the command together with some of the commands that are queued behind it. Returns false if the caller has to
   * run the command alone.
   */
  runPipeline(first: PipelinedCall): boolean;
  /** Runs WATCH: records the current versions of the keys, and replies. */
  watch(call: Call, keys: readonly WatchedKey[]): void;
  /** Runs the commands of an EXEC that use keys. `done` gets undefined if a watched key has changed. */
  exec(call: Call, transaction: QueuedTransaction, done: (replies: Map<Queued, RespValue> | undefined) => void): void;
  /** Runs commands on one key atomically, for COPY and MOVE. */
  transact(
    call: Call,
    transaction: KeyTransaction,
    done: (replies?: readonly RespValue[], version?: Uint8Array) => void,
  ): void;
  /** Waits until enough nodes hold the connection's last write. `done` gets the number of nodes that hold it. */
  awaitCopies(call: Call, wanted: WantedCopies, done: (copies: Copies) => void): void;
  keysInSlot(call: Call, wanted: Record<'slot' | 'most', number>, done: (keys: readonly Buffer[]) => void): void;
  /**
   * Finds up to about `most` loading markers. A marker is a key which says that a large key is still being written in
   * chunks (key-formats/loading-markers.ts).
   */
  loadingMarkers(call: Call, most: number, done: (markers: readonly Buffer[]) => void): void;
  /** Counts the keys of which this node holds a replica. The call is cheap, because the node keeps a running count. */
  keysHeld(): KeyCounts & { readonly progress: number };
  /** The keys with a conflict, which are counted without a scan. Absent if this kind of database has no siblings. */
  readonly conflicts?: {
    /** Counts those of which this node holds a replica. */
    held(): number;
    /** Counts those of the whole cluster, each once. */
    count(call: Call, done: (count: number) => void): void;
    /** The error for a client while a member's release cannot count, list or copy conflicts. */
    refusal(call: Call): string | undefined;
  };
  /** Estimates the number of the database's keys in the whole cluster, without asking other nodes. */
  estimatedKeys(): KeyCounts;
  /**
   * The database's shards. Empty unless the database is consistent and in use. In an always-writable database, the ring
   * places the keys instead.
   */
  readonly shards: readonly Shard[];
  readonly status: DatabaseStatus | undefined;
}

/** The services that every command gets: its database, and the parts of the node that a request on keys needs. */
export interface DatabaseServices extends DatabasePlace, NodeResources, KeyspaceSettings {
  /** The database's implementation for each kind. A flush can change the kind, so call `kindOf` for each request. */
  readonly kinds: Readonly<Record<'alwaysWritable' | 'consistent', Database>>;
  inDatabase(database: number): DatabaseServices;
  /** The databases in which this node stores or has stored data, in ascending order. */
  databases(): readonly number[];
  readonly commandTable: CommandTable;
  /** The time against which deadlines are checked, in milliseconds since 1970. Most members' clocks agree on it. */
  nowMs(): number;
  /**
   * The time from which a new time to live is counted. It is later than `nowMs` while this node's clock may be behind.
   */
  livesFromMs(): number;
  ring(): Ring;
  readonly versions: Membership['versions'];
  readonly caches: Caches;
  /** The keys that the clients of this node use most. */
  readonly hot: HotKeys;
  readonly lua: Interpreter;
  readonly scripts: Messaging['scripts'];
  readonly subscriptions: Messaging['subscriptions'];
  readonly tracking: Messaging['tracking'];
}

/** The additional services that the executor gets, at the coordinator or leader where a command runs. */
export interface ExecutorServices
  extends DatabaseServices,
    Pick<Messaging, 'events' | 'scriptBridge' | 'waitingClients'> {
  readonly commandStats: CommandStats;
  readonly denials: DenialLog;
  readonly closers: Closers;
}

export function kindOf(services: DatabaseServices): Database {
  return layoutOf(services.generation()).kind === 'consistent'
    ? services.kinds.consistent
    : services.kinds.alwaysWritable;
}

/** The consistent databases that are in use, in ascending order. */
export function consistentDatabases(services: DatabaseServices): readonly DatabaseServices[] {
  const all = services.databases().map((database) => services.inDatabase(database));
  return all.filter((each) => kindOf(each).shards.length > 0);
}

export interface CommandSpec<Services = DatabaseServices> extends CommandTraits {
  readonly subcommands?: readonly CommandSpec<Services>[];
  readonly variant?: CommandSpec;
  /** Runs the command at the entry node. A command without a handler goes to the client's database. */
  readonly handler?: Handler<Services> | undefined;
}

/** A command that can be run, with its full name (`client|info`). */
export interface FoundSpec {
  readonly spec: CommandSpec;
  readonly name: string;
  readonly refusal: undefined;
}

/** The result of looking up a command that cannot be run. `refusal` is the error to reply with. */
export interface Unresolved {
  readonly spec: undefined;
  /** The command's name. Empty if there is no such command. */
  readonly name: string;
  readonly refusal: RespValue;
  /** True if Redis would not know the command or its subcommand either. */
  readonly isUnknown?: boolean;
}

export type Resolved = FoundSpec | Unresolved;

/** The table of all commands that a node knows. commands/command-table.ts builds the table. */
export interface CommandTable {
  /** The specs of the top-level commands, sorted by name. */
  readonly specs: readonly CommandSpec[];
  /** The number of names, including those of subcommands. */
  readonly nameCount: number;
  /** Finds a spec by its full name in lower case: `get`, `client|id`. */
  find(name: string): FoundSpec | undefined;
  /** Finds a top-level command by the name that a client has sent. The match is case-insensitive. */
  lookUp(name: Buffer): FoundSpec | undefined;
  /** Finds the spec of the command, or of its subcommand if it has one, and checks the number of arguments. */
  resolve(args: Command): Resolved;
  /**
   * Lists the command and the commands that it wraps, each with its arguments. The list ends before the first command
   * that cannot be run.
   */
  chain(args: Command): readonly (readonly [FoundSpec, Command])[];
}

/** A client's write that must take effect once. */
export interface NamedRequest {
  /** The 16-byte hash of the client's id. */
  readonly token: Uint8Array;
  /** Tells a retry from another command with the same id. */
  readonly checksum: Buffer;
  /** Set for a blocking command: its first key. All its attempts share one request key, whichever keys they try. */
  readonly waitsOn?: Buffer;
  /** Set if the id is derived from the client's, for one of several writes. */
  readonly isStep?: boolean;
}

/** One invocation of a command: its arguments, the client's session, and the function that sends the reply. */
export interface Call<Services = DatabaseServices> {
  readonly services: Services;
  readonly session: Session;
  /**
   * The protocol in which to encode the reply. It may differ from the session's current protocol, because HELLO and
   * RESET overtake waiting commands.
   */
  readonly protocol: RespProtocol;
  /** The command's name and arguments. The buffers are valid only until `reply` is called. */
  readonly args: readonly Buffer[];
  /** The consistency settings that KVD.WITH gives for this command. If undefined, the session's settings apply. */
  readonly overrides: ConsistencyOverrides | undefined;
  /** Set for a write behind KVD.WITH REQUEST. */
  readonly request?: NamedRequest | undefined;
  /** Set by KVD.LOCAL: use only this node's own store. */
  readonly local: boolean;
  /**
   * Private state with which a database's implementation traces or retries the command's requests. Only the
   * implementation that sets this field reads it.
   */
  readonly via?: unknown;
  /** Sends the reply to the client. Call it exactly once, synchronously or later. */
  readonly reply: (value: RespValue) => void;
}

export type Handler<Services = DatabaseServices> = (call: Call<Services>) => void;

/** A call like `call`, with the given fields replaced. */
export function derivedCall<Services>(call: Call<Services>, changes: Partial<Call<Services>>): Call<Services> {
  const { services, session, protocol, args, overrides, request, local, via, reply } = call;
  return { services, session, protocol, args, overrides, request, local, via, reply, ...changes };
}

/**
 * Which adjacent commands of a pipeline may share a request with a command: those in the same slot, those on the same
 * key, or none.
 */
export type Grouping = 'slot' | 'key' | 'none';

/**
 * The state of a pipelined command. `postponed`: the command waits for memory for its reply. `overtaken`: the command
 * is running, but an earlier read in the same request is postponed.
 */
export type Stage = 'waiting' | 'running' | 'overtaken' | 'postponed';

export interface PipelinedCall extends Call {
  readonly resolved: { readonly spec: CommandSpec | undefined };
  readonly keys: readonly Buffer[];
  /** The slot of the command's keys. Undefined if the keys are in several slots. */
  readonly slot: number | undefined;
  readonly requestBytes: number;
  /** The next command in the connection's queue. */
  readonly next: PipelinedCall | undefined;
  stage: Stage;
  /** Whether the command may run again if there is no memory for its reply. */
  isRepeatable: boolean;
  grouping: Grouping;
  /** If set, the command has already failed, and gets this reply when its turn comes. */
  failure: RespValue | undefined;
  /** Starts the command again. The command must be the first in its queue. */
  restart(): void;
}

/** A command between MULTI and EXEC. */
export interface Queued {
  readonly args: Command;
  readonly spec: CommandSpec;
  /** The keys that the command uses within the transaction's atomic write. */
  readonly keys: readonly Buffer[];
}

export interface QueuedTransaction {
  readonly queued: readonly Queued[];
  readonly watched: readonly WatchedKey[];
  /**
   * True if each PUBLISH must run at the entry node, to keep its order relative to the transaction's changes of
   * permissions or subscriptions.
   */
  readonly publishesHere: boolean;
}

export interface KeyTransaction {
  readonly commands: readonly Command[];
  readonly key: Buffer;
  readonly isReadOnly: boolean;
  /** Whether the caller needs the version that the key has right after the transaction. */
  readonly needsVersion?: boolean;
  /** If the key has been written since this version, nothing runs and there are no replies. */
  readonly ifVersion?: Uint8Array | undefined;
}

export interface Copies {
  readonly nodes: number;
  /** True if this node is one of the nodes that hold the write. */
  readonly here: boolean;
}

export interface WantedCopies {
  readonly durability: Durability;
  readonly isEnough: (copies: Copies) => boolean;
  readonly timeoutMs: number;
}

/** The number of all keys, and the number of keys that have a deadline (`expiring`). */
export type KeyCounts = Readonly<Record<'keys' | 'expiring', number>>;

export interface Shard {
  readonly shard: number;
  readonly status: DatabaseStatus;
  /** The node that leads the shard. Undefined if this node can reach no leader. */
  readonly leaderNode: string | undefined;
  /** The nodes of the shard's voters, with the last known leader first. */
  readonly voters: readonly string[];
  readonly dataBytes: number | undefined;
  /** Returns the nodes that should be the shard's voters under the given ring. */
  votersIn(ring: Ring): readonly string[];
}

/** Returns the shard that holds the key. Undefined unless the database is consistent and in use. */
export function shardWithKey(services: DatabaseServices, key: Uint8Array): Shard | undefined {
  return kindOf(services).shards[shardOfKey(key, layoutOf(services.generation()).shards)];
}
