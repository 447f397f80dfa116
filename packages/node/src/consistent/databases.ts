/** The consistent databases of a node. It keeps a `Group` for each, as the keyspace table says, and connects them to the peers. */
import { DATABASES, type Message } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import { hasCode } from '../errors.ts';
import { layoutOf, mayHaveBeenConsistent, onlySlotOf } from '../keyspaces/database-layout.ts';
import type { KeyspaceRegistry } from '../keyspaces/registry.ts';
import type { Transport } from '../peers/transport.ts';
import type { Log } from '../runtime/runtime.ts';
import { consistentShares } from '../settings/memory-shares.ts';
import type { NodeFacilities } from './context.ts';
import { Group, type Network } from './group/group.ts';
import type { DatabaseStatus } from './group/status.ts';
import { DatabaseDirectory } from './log/directory.ts';
import { ENVELOPE, type Envelope, sizeHintOf } from './protocol.ts';

export interface DatabasesDependencies {
  readonly facilities: NodeFacilities;
  readonly keyspaces: KeyspaceRegistry;
  readonly transport: Pick<Transport, 'sendConsistent' | 'flush'>;
  /** True if the data directory is an old copy, or may be a new one in an old cluster. */
  readonly isSuspect: () => boolean;
  readonly leftBehindBy: Network['leftBehindBy'];
}

export class ConsistentDatabases {
  readonly #deps: DatabasesDependencies;
  readonly #groups = new Map<number, Group>();
  /** Peers whose gossip has arrived. It would have shown this directory to be an old copy, if they knew. */
  readonly #heard = new Set<string>();
  #closing: Promise<void> = Promise.resolve();
  #isRunning = false;

  constructor(dependencies: DatabasesDependencies) {
    this.#deps = dependencies;
    dependencies.keyspaces.onGeneration((database) => this.#update(database));
  }

  /** Undefined unless the database is consistent, and the node runs. */
  group(database: number): Group | undefined {
    return this.#groups.get(database);
  }

  /** Ascending. */
  get numbers(): readonly number[] {
    const all = Array.from({ length: DATABASES }, (_, database) => database);
    return all.filter((database) => layoutOf(this.#deps.keyspaces.generationOf(database)) === 'consistent');
  }

  get statuses(): readonly DatabaseStatus[] {
    return this.numbers.flatMap((database) => this.group(database)?.status ?? []);
  }

  get blockedClients(): number {
    return [...this.#groups.values()].reduce((sum, { forwarder }) => sum + forwarder.waiting, 0);
  }

  /** A node may leave the cluster only without data. */
  get mayHoldData(): boolean {
    return this.numbers.some((database) => this.group(database)?.replica.mayHoldData !== false);
  }

  start(): void {
    this.#isRunning = true;
    for (let database = 0; database < DATABASES; database++) this.#update(database);
  }

  /** Gives up all leaderships. Returns true while another voter has yet to take one over. */
  handOver(): boolean {
    const replicas = Array.from(this.#groups.values(), ({ replica }) => replica);
    for (const replica of replicas) replica.isStopping = true;
    return replicas.some(({ member }) => (member?.steering?.successors.length ?? 0) > 0);
  }

  stop(): Promise<void> {
    this.#isRunning = false;
    for (const database of this.#groups.keys()) this.#close(database, 'LOADING', 'the node is stopping');
    return this.#closing;
  }

  /** Call it with every message, after the driver. */
  receive(from: string, message: Message): void {
    const isGossip = message.kind === 'gossip' || message.kind === 'gossip-reply';
    // The driver ignores gossip from outside its ring.
    if (isGossip && this.#deps.facilities.ring().member(from) !== undefined) this.#heard.add(from);
    if (message.kind !== 'consistent' || !this.#isAcceptedBy(from)) return;
    const envelope = this.#decode(from, message.payload);
    const group = envelope && this.#groups.get(envelope.database);
    if (envelope !== undefined && group?.generation === envelope.generation) group.receive(from, envelope);
  }

  connected(node: string): void {
    for (const group of this.#groups.values()) group.connected(node);
  }

  disconnected(node: string): void {
    for (const group of this.#groups.values()) group.disconnected(node);
  }

  busy(node: string): void {
    for (const group of this.#groups.values()) group.busy(node);
  }

  #isAcceptedBy(peer: string): boolean {
    return this.#heard.has(peer) && !this.#isSuspect();
  }

  #isSuspect(): boolean {
    return this.#deps.isSuspect() || this.#deps.leftBehindBy() !== undefined;
  }

  #decode(from: string, payload: Uint8Array): Envelope | undefined {
    try {
      return fields.decode(ENVELOPE, payload);
    } catch (error) {
      if (!hasCode(error)) throw error;
      this.#deps.facilities.runtime.log('warn', 'database-bad-message', { from, error: error.message });
      return undefined;
    }
  }

  #update(database: number): void {
    const { facilities, keyspaces, transport } = this.#deps;
    const generation = keyspaces.generationOf(database);
    if (!this.#isRunning || !mayHaveBeenConsistent(generation)) return;
    const log: Log = (level, event, more) => facilities.runtime.log(level, event, { database, ...more });
    this.#close(database, 'TRYAGAIN', `the layout of database ${database} has changed`);
    if (layoutOf(generation) !== 'consistent') {
      this.#closing = this.#closing
        .then(() => this.#removeEarlier(database, generation))
        .catch((error: Error) => log('error', 'database-failed', { error: error.message }));
      return;
    }
    const { id: self, maxMemoryBytes } = facilities.config;
    const shares = () => consistentShares(maxMemoryBytes, this.numbers.length);
    const network: Network = {
      send: (to, envelope) =>
        this.#isAcceptedBy(to) &&
        transport.sendConsistent(to, {
          sizeHint: sizeHintOf(envelope.body),
          write: (writer) => ENVELOPE.write(writer, envelope),
        }),
      flush: () => transport.flush(),
      isSuspect: () => this.#isSuspect(),
      leftBehindBy: this.#deps.leftBehindBy,
    };
    const slot = onlySlotOf(database, generation) as number;
    const setup = { ...facilities, self, database, generation, slot, log, shares };
    this.#groups.set(database, new Group(setup, network, this.#closing));
  }

  #close(database: number, prefix: string, why: string): void {
    const group = this.#groups.get(database);
    if (group === undefined) return;
    this.#groups.delete(database);
    const closed = group.close(prefix, why);
    this.#closing = this.#closing.then(() => closed);
  }

  async #removeEarlier(database: number, generation: number): Promise<void> {
    const { runtime, config, clusterId } = this.#deps.facilities;
    const directory = new DatabaseDirectory(runtime.fileSystem, config.dataDirectory, database);
    const file = directory.read();
    if (typeof file !== 'object' || file.clusterId !== clusterId || file.generation > generation) return;
    for (const folder of ['a', 'b'] as const) await directory.empty(folder);
  }
}
