/** What the node knows of one client between its commands. */
import type { RespProtocol, RespValue } from '@kvd/redis';
import type { Consistency, Keyspace } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { ConsistencyOverrides } from '../cluster/keyspaces/consistency.ts';
import type { SentinelState } from '../messaging/sentinel-state.ts';
import type { Subscriber } from '../messaging/subscriptions.ts';
import type { Tracker } from '../messaging/tracking/tracker.ts';
import { ClientUsage } from '../resources/client-usage.ts';
import type { CausalSession } from './causal-session.ts';
import { ClientRegistry } from './client-registry.ts';
import { ConnectionWrites } from './connection-writes.ts';
import type { QueuedCommands } from './queued.ts';
import type { WatchedKey } from './watched-key.ts';

/** Keyspaces whose consistency a connection remembers. */
const MADE_MAX = 64;

export interface SessionOptions {
  /** @default the next one of these clients */
  readonly id?: number | undefined;
  /** `host:port` of the client. */
  readonly address?: string;
  /** The clients that CLIENT LIST and INFO tell of; a session without one is alone. */
  readonly clients?: ClientRegistry<Session>;
  /** By the runtime's monotonic clock. */
  readonly nowMs?: number;
  /**
   * Whether the client may run commands; false until it has given the password.
   * @default true
   */
  readonly authenticated?: boolean;
  /** Given for a client of the Sentinel port. */
  readonly sentinel?: SentinelState | undefined;
}

interface KeyspaceSettings {
  ring(): Ring;
  keyspaceOf(key?: Uint8Array): Keyspace;
  consistency(overrides: ConsistencyOverrides, key?: Uint8Array): Consistency | string;
}

/** A command that waits for a write of another client. */
export interface Blocked {
  /** Ends the wait with this reply, unless an attempt that is under way finds something. */
  unblock(reply: RespValue): void;
}

/** The state that a client can set for itself. RESET restores the defaults. */
export class Session {
  readonly id: number;
  readonly address: string;
  readonly clients: ClientRegistry<Session>;
  readonly createdMs: number;
  /** Set for a client of the Sentinel port. */
  readonly sentinel: SentinelState | undefined;
  readonly usage = new ClientUsage();
  protocol: RespProtocol = 2;
  authenticated: boolean;
  /** Who has logged in; undefined for the user `default`. */
  user: { readonly name: string; readonly createdAt: number } | undefined;
  name = '';
  libraryName = '';
  libraryVersion = '';
  noEvict = false;
  noTouch = false;
  /** CLIENT MAINT_NOTIFICATIONS ON: the client is told before this node leaves the cluster. */
  wantsNotices = false;
  /** Set by SELECT: the database of the commands that are taken from now on. */
  database = 0;
  /** Set over the keyspace's settings, for every command of this connection. Replaced, never changed. */
  overrides: ConsistencyOverrides = {};
  /** The commands queued since MULTI; undefined outside a transaction. */
  queued: QueuedCommands | undefined;
  /** The watched keys, by database and key. */
  watched = new Map<string, WatchedKey>();
  /** What the watched keys take in memory, about. */
  watchedBytes = 0;
  /** CAUSAL ON: what this connection has seen. */
  causal: CausalSession | undefined;
  /** The full name of the last command, `client|info` with its subcommand. */
  lastCommand = 'NULL';
  lastActiveMs: number;
  /** ORDERED ON: commands on different slots take effect in order too. OFF: in any order. Unset: writes go by their ranks. */
  isOrdered: boolean | undefined = undefined;
  /** That of its last transaction across shards, encoded. */
  lastTrace: Buffer | undefined = undefined;
  /** The last acknowledged write, for WAIT. */
  readonly writes = new ConnectionWrites();
  /** The client has closed the connection, or has given up waiting. No further write is started for it. */
  isClientGone = false;
  /** CLIENT REPLY: `skip` is about the next command. */
  replies: 'on' | 'off' | 'skip' = 'on';
  /** Closes the connection synchronously. The connection sets this function. */
  kill: () => void = () => {};
  /** Sends a value that answers no command, after the replies to earlier commands. The connection sets this function. */
  push: (value: RespValue) => void = () => {};
  /** The command that the client is blocked in. */
  blocked: Blocked | undefined;
  /** Called when a command is about to wait. Returns false if it must not. The connection sets this function. */
  mayWait: () => boolean = () => true;
  /** Set by the first subscription. */
  subscriber: Subscriber | undefined;
  /** Set by CLIENT TRACKING ON, as is `stopTracking`. */
  tracker: Tracker | undefined;
  stopTracking: () => void = () => {};
  /** Set by KVD.BACKUP EXPECT. `end` lets the replicas go past the cut. */
  expectedCut: { readonly reply: Promise<RespValue>; readonly end: () => void } | undefined;
  /** No command is taken after this one; its reply is sent, then the connection ends. */
  closing = false;
  /**
   * Cached consistency by keyspace. A new keyspace table has new `Keyspace` objects, so old entries no longer match.
   */
  readonly #made = new Map<Keyspace, Consistency | string>();
  #madeFor: { readonly overrides: ConsistencyOverrides; readonly epoch: number } = {
    overrides: this.overrides,
    epoch: 0,
  };

  constructor(options: SessionOptions = {}) {
    this.clients = options.clients ?? new ClientRegistry();
    this.id = options.id ?? this.clients.nextId();
    this.address = options.address ?? '0.0.0.0:0';
    this.createdMs = options.nowMs ?? 0;
    this.sentinel = options.sentinel;
    this.authenticated = options.authenticated ?? true;
    this.lastActiveMs = this.createdMs;
  }

  /**
   * The consistency of a command that sets none itself: for the key, or for the default keyspace if no key is given. If
   * the settings are invalid, returns the reason.
   */
  consistency(services: KeyspaceSettings, key?: Uint8Array): Consistency | string {
    const { epoch } = services.ring();
    const keyspace = services.keyspaceOf(key);
    if (this.#madeFor.overrides !== this.overrides || this.#madeFor.epoch !== epoch || this.#made.size > MADE_MAX) {
      this.#madeFor = { overrides: this.overrides, epoch };
      this.#made.clear();
    }
    let made = this.#made.get(keyspace);
    if (made === undefined) {
      made = services.consistency(this.overrides, key);
      this.#made.set(keyspace, made);
    }
    return made;
  }

  /** True while a RESP2 client has subscriptions. It then cannot send ordinary commands. */
  get isOnlyListening(): boolean {
    return this.protocol === 2 && this.subscriber?.isSubscribed === true;
  }

  get userName(): string {
    return this.user?.name ?? 'default';
  }

  /** The client's address and name, for the log. */
  get described(): string {
    const client = this.name === '' ? this.address : `${this.address} (${this.name})`;
    return this.user === undefined ? client : `${client} as ${this.user.name}`;
  }

  /** Restores the state of a new connection, but keeps the id. */
  reset(): void {
    this.user = undefined;
    this.clients.monitors.delete(this);
    this.subscriber?.removeAll();
    this.stopTracking();
    this.protocol = 2;
    this.replies = 'on';
    this.name = '';
    this.noEvict = false;
    this.noTouch = false;
    this.wantsNotices = false;
    this.database = 0;
    this.overrides = {};
    this.causal = undefined;
    this.isOrdered = undefined;
    this.forgetTransaction();
  }

  /** After EXEC and DISCARD. */
  forgetTransaction(): void {
    this.queued = undefined;
    this.forgetWatched();
  }

  forgetCut(): void {
    this.expectedCut?.end();
    this.expectedCut = undefined;
  }

  forgetWatched(): void {
    if (this.watched.size > 0) this.watched = new Map();
    this.watchedBytes = 0;
  }

  /** The node's services, for the database that this client has selected. */
  servicesOf<Services extends { readonly database: number; inDatabase(database: number): Services }>(
    services: Services,
  ): Services {
    return services.database === this.database ? services : services.inDatabase(this.database);
  }
}
