/**
 * The consistent databases of a node. This module keeps a `Host` for each database that the keyspace table marks as
 * consistent, and passes messages between the hosts and the peers.
 */
import type { EngineStats } from '@kvd/lsm';
import { DATABASES, type Message } from '@kvd/replication';
import { ByteReader, type MemberId, nodeOf } from '@kvd/replication/internal';
import { layoutOf, mayHaveBeenConsistent } from '../cluster/databases/database-layout.ts';
import type { KeyspaceRegistry } from '../cluster/keyspaces/registry.ts';
import type { DatabaseStatus } from '../database/node-stats.ts';
import { hasCode } from '../errors.ts';
import type { Transport } from '../peers/transport.ts';
import type { Log } from '../runtime/runtime.ts';
import { consistentShares } from '../settings/memory-shares.ts';
import type { NodeFacilities } from './context.ts';
import type { Group } from './group/group.ts';
import { Host } from './host/host.ts';
import type { Network } from './host/outbox.ts';
import { DatabaseDirectory, FOLDERS } from './log/directory.ts';

export interface DatabasesDependencies {
  readonly facilities: NodeFacilities;
  readonly keyspaces: KeyspaceRegistry;
  readonly transport: Pick<Transport, 'sendConsistent' | 'isLinked' | 'flush'>;
  /** True if the data directory is an old copy, or may be a new one in an old cluster. */
  readonly isSuspect: () => boolean;
  readonly leftBehindBy: Network['leftBehindBy'];
}

export class ConsistentDatabases {
  readonly #deps: DatabasesDependencies;
  readonly #hosts = new Map<number, Host>();
  /**
   * The peers from which this node has received gossip. A peer that knows this node's directory to be an old copy says
   * so in its gossip, so each of these peers has had the chance to say so.
   */
  readonly #heard = new Set<string>();
  /**
   * The consistent databases that have not been created yet. A node that runs alone creates each one on its first
   * request.
   */
  readonly #unused = new Set<number>();
  #closing: Promise<void> = Promise.resolve();
  #isRunning = false;
  /**
   * One promise for each flush whose checkpoint is still being made. A layout change must not close the engine before
   * these promises resolve.
   */
  readonly #keeping = new Set<PromiseWithResolvers<void>>();

  constructor(dependencies: DatabasesDependencies) {
    this.#deps = dependencies;
    dependencies.keyspaces.onGeneration((database) => this.#update(database));
  }

  /** Returns the database's `Host`. Undefined unless the database is consistent and in use, and the node is running. */
  host(database: number): Host | undefined {
    return this.#hosts.get(database);
  }

  /**
   * Returns the database's `Host`, like `host`, but first creates the database if its creation was deferred until first
   * use.
   */
  use(database: number): Host | undefined {
    if (this.#unused.has(database)) this.#update(database);
    return this.#hosts.get(database);
  }

  group(database: number, shard: number): Group | undefined {
    return this.#hosts.get(database)?.groups[shard];
  }

  /** All shards of all databases. */
  get groups(): readonly Group[] {
    return [...this.#hosts.values()].flatMap(({ groups }) => groups);
  }

  get engineStats(): readonly EngineStats[] {
    return [...this.#hosts.values()].flatMap(({ engineStats }) => engineStats);
  }

  /** The numbers of the consistent databases in ascending order, without the unused databases. */
  get numbers(): readonly number[] {
    const all = Array.from({ length: DATABASES }, (_, database) => database).filter((each) => !this.#unused.has(each));
    return all.filter((database) => layoutOf(this.#deps.keyspaces.generationOf(database)).kind === 'consistent');
  }

  get statuses(): readonly DatabaseStatus[] {
    return this.numbers.flatMap((database) => this.host(database)?.status ?? []);
  }

  get blockedClients(): number {
    return this.groups.reduce((sum, { forwarder }) => sum + forwarder.waiting, 0);
  }

  /** Whether this node may hold data of a consistent database. A node may leave the cluster only if it holds none. */
  get mayHoldData(): boolean {
    return this.numbers.some(
      (database) => this.host(database)?.groups.some(({ replica }) => replica.mayHoldData) !== false,
    );
  }

  /** Whether a voter on this node lacks entries that its leader had committed at its last announcement. */
  get isBehind(): boolean {
    return this.groups.some(
      ({ replica: { member, isRebuilding }, announcement }) =>
        member !== undefined && !isRebuilding && member.log.appliedIndex < (announcement?.index ?? 0),
    );
  }

  start(): void {
    this.#isRunning = true;
    const { runtime, config } = this.#deps.facilities;
    for (const database of runtime.isAlone ? this.numbers : [])
      if (new DatabaseDirectory(runtime.fileSystem, config.dataDirectory, database).read() === undefined)
        this.#unused.add(database);
    for (let database = 0; database < DATABASES; database++) if (!this.#unused.has(database)) this.#update(database);
  }

  /**
   * Asks every shard that this node leads to hand over its leadership. Returns true while this node still leads a shard
   * that a reachable voter could take over.
   */
  handOver(): boolean {
    for (const group of this.groups) {
      group.replica.isStopping = true;
      group.wake();
    }
    const isLinked = (member: MemberId): boolean => this.#deps.transport.isLinked(nodeOf(member));
    return this.groups.some(({ replica }) => replica.member?.steering?.successors.some(isLinked));
  }

  stop(): Promise<void> {
    this.#isRunning = false;
    for (const { resolve } of this.#keeping) resolve();
    for (const database of this.#hosts.keys()) this.#close(database, 'LOADING', 'the node is stopping');
    return this.#closing;
  }

  /** Handles a message from a peer. Call it with every message, after the driver has processed the message. */
  receive(from: string, message: Message): void {
    const isGossip = message.kind === 'gossip' || message.kind === 'gossip-reply';
    // Count only gossip from members of the ring, because the driver ignores gossip from other nodes.
    if (isGossip && this.#deps.facilities.ring().member(from) !== undefined) this.#heard.add(from);
    if (message.kind !== 'consistent' || !this.#isAcceptedBy(from)) return;
    try {
      const reader = new ByteReader(message.payload, 'REPLICATION_BAD_RECORD');
      const host = this.#hosts.get(reader.uint8());
      if (host?.generation === reader.varint()) host.receive(from, reader);
    } catch (error) {
      if (!hasCode(error)) throw error;
      this.#deps.facilities.runtime.log('warn', 'database-bad-message', { from, error: error.message });
    }
  }

  connected(node: string): void {
    for (const group of this.groups) group.connected(node);
  }

  disconnected(node: string): void {
    for (const host of this.#hosts.values()) host.disconnected(node);
  }

  busy(node: string): void {
    for (const group of this.groups) group.busy(node);
  }

  #isAcceptedBy(peer: string): boolean {
    return this.#heard.has(peer) && !this.#isSuspect();
  }

  #isSuspect(): boolean {
    return this.#deps.isSuspect() || this.#deps.leftBehindBy() !== undefined;
  }

  #update(database: number): void {
    const { facilities, keyspaces, transport } = this.#deps;
    const generation = keyspaces.generationOf(database);
    if (!this.#isRunning || !mayHaveBeenConsistent(generation)) return;
    this.#unused.delete(database);
    const log: Log = (level, event, more) => facilities.runtime.log(level, event, { database, ...more });
    this.#close(database, 'TRYAGAIN', `the layout of database ${database} has changed`);
    if (layoutOf(generation).kind !== 'consistent') {
      this.#closing = this.#closing
        .then(() => this.#removeEarlier(database, generation))
        .catch((error: Error) => log('error', 'database-failed', { error: error.message }));
      return;
    }
    const { id: self, maxMemoryBytes } = facilities.config;
    const shares = () => consistentShares(maxMemoryBytes, this.numbers.length);
    const network: Network = {
      send: (to, payload) => this.#isAcceptedBy(to) && transport.sendConsistent(to, payload),
      isLinked: (to) => this.#isAcceptedBy(to) && transport.isLinked(to),
      flush: () => transport.flush(),
      isSuspect: () => this.#isSuspect(),
      leftBehindBy: this.#deps.leftBehindBy,
    };
    const keepFlushed = facilities.keepFlushed && this.#keepFlushed;
    const context = {
      ...facilities,
      self,
      database,
      generation,
      shards: layoutOf(generation).shards,
      log,
      shares,
      ledShards: () => this.groups.filter(({ replica }) => replica.member?.steering !== undefined).length,
      keepFlushed,
    };
    this.#hosts.set(database, new Host(context, { network, earlier: this.#closing, onOutdated: this.#distrustDisk }));
  }

  readonly #distrustDisk = (finder: Group): void => {
    for (const group of this.groups) if (group !== finder) group.replica.distrustDisk();
  };

  readonly #keepFlushed: NodeFacilities['keepFlushed'] = (pages, done) => {
    const kept = Promise.withResolvers<void>();
    this.#keeping.add(kept);
    this.#deps.facilities.keepFlushed?.(pages, () => {
      this.#keeping.delete(kept);
      kept.resolve();
      done();
    });
  };

  #close(database: number, prefix: string, why: string): void {
    const host = this.#hosts.get(database);
    if (host === undefined) return;
    this.#hosts.delete(database);
    const closed = host.close(prefix, why, Promise.all(Array.from(this.#keeping, ({ promise }) => promise)));
    this.#closing = this.#closing.then(() => closed);
  }

  async #removeEarlier(database: number, generation: number): Promise<void> {
    const { runtime, config, clusterId } = this.#deps.facilities;
    const directory = new DatabaseDirectory(runtime.fileSystem, config.dataDirectory, database);
    const file = directory.read();
    if (typeof file !== 'object' || file.clusterId !== clusterId || file.generation > generation) return;
    for (const folder of FOLDERS) await directory.empty(folder);
  }
}
