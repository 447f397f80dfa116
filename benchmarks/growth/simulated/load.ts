/** Clients that send GET and SET on random keys. Requests that come while a connection waits go in its next pipeline. */
import { hash } from 'node:crypto';
import { SeedRandom } from '../../../test/simulation/world/random.ts';
import { Client, type Command } from '../../faults/bystanders/client.ts';
import type { SimulatedCluster } from './cluster.ts';

const CONNECTIONS_PER_NODE = 32;
const PEAK_MS = 2000;
const KEYS_PER_FILL = 10;
/** Values are parts of this text, which does not compress. */
const NOISE = hash('shake128', '', { outputLength: 2 ** 22, outputEncoding: 'base64' });

export interface LoadOptions {
  readonly keys: number;
  readonly valueBytes: number;
  /** One request in this many is a SET. */
  readonly writeEvery: number;
  readonly seed: number;
}

interface Connection {
  readonly node: number;
  readonly client: Client;
  readonly waiting: (readonly [command: Command, done: () => void])[];
  isBusy: boolean;
}

export class Load {
  /** Requests a second, once `begin` was called. */
  rate = 0;
  /** Pipelines with an error. */
  failed = 0;
  /** Each request adds its latency to the list that was set when it was due. */
  latencies: Promise<number>[] = [];
  readonly #cluster: SimulatedCluster;
  readonly #options: LoadOptions;
  readonly #random: { uint32(): number };
  #connections: Connection[] = [];
  #sent = 0;

  constructor(cluster: SimulatedCluster, options: LoadOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#random = new SeedRandom(options.seed).stream('commands');
    for (let node = 0; node < cluster.nodes; node++) this.#connect(node);
  }

  /** Sends requests to the node too, once it is ready. */
  async serve(node: number): Promise<void> {
    const isReady = (): boolean => {
      const { warmingUp, awaitedDatabase, filling } = this.#cluster.running.get(node) ?? {};
      return (warmingUp ?? awaitedDatabase ?? filling) === undefined;
    };
    while (!isReady()) await this.#cluster.wait(300);
    this.#connect(node);
  }

  #connect(node: number): void {
    for (let i = 0; i < CONNECTIONS_PER_NODE; i++)
      this.#connections.push({ node, client: new Client(this.#cluster.dial(node)), waiting: [], isBusy: false });
  }

  /** Sends no more requests to the node, and waits for its replies. */
  async drain(node: number): Promise<void> {
    const own = this.#connections.filter((each) => each.node === node);
    this.#connections = this.#connections.filter((each) => each.node !== node);
    while (own.some(({ isBusy }) => isBusy)) await this.#cluster.wait(10);
  }

  async fill(): Promise<void> {
    let next = 0;
    const fill = async ({ client }: Connection): Promise<void> => {
      while (next < this.#options.keys)
        await client.send(Array.from({ length: KEYS_PER_FILL }, () => this.#set(next++)));
    };
    await Promise.all(this.#connections.map(fill));
  }

  /** The requests a second with one in flight on each connection. */
  async peak(): Promise<number> {
    const { world } = this.#cluster;
    const [before, endMs] = [this.#sent, world.nowMs + PEAK_MS];
    const keepBusy = async (connection: Connection): Promise<void> => {
      while (world.nowMs < endMs) await this.#request(connection);
    };
    await Promise.all(this.#connections.map(keepBusy));
    return Math.round((1000 * (this.#sent - before)) / PEAK_MS);
  }

  async begin(): Promise<never> {
    const { world } = this.#cluster;
    for (let dueMs = world.nowMs; ; await this.#cluster.wait(1))
      for (; dueMs <= world.nowMs; dueMs += 1000 / this.rate) {
        const [fromMs, connection] = [dueMs, this.#connections[this.#random.uint32() % this.#connections.length]];
        this.latencies.push(this.#request(connection as Connection).then(() => world.nowMs - fromMs));
      }
  }

  #set(key: number): Command {
    const at = this.#random.uint32() % (NOISE.length - this.#options.valueBytes);
    return ['SET', `key:${key}`, NOISE.slice(at, at + this.#options.valueBytes)];
  }

  #request(connection: Connection): Promise<void> {
    const { keys, writeEvery } = this.#options;
    const key = this.#random.uint32() % keys;
    const command = this.#random.uint32() % writeEvery === 0 ? this.#set(key) : ['GET', `key:${key}`];
    this.#sent++;
    return new Promise((resolve) => {
      connection.waiting.push([command, resolve]);
      if (!connection.isBusy) void this.#send(connection);
    });
  }

  async #send(connection: Connection): Promise<void> {
    for (connection.isBusy = true; connection.waiting.length > 0;) {
      const requests = connection.waiting.splice(0);
      await connection.client.send(requests.map(([command]) => command)).catch(() => this.failed++);
      for (const [, done] of requests) done();
    }
    connection.isBusy = false;
  }
}
