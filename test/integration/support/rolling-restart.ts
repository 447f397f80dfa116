/** Restarts three nodes one by one as the manual says, while clients write through the nodes that are up. */
import { createClient } from 'redis';
import { expect } from 'vitest';
import { type ElasticCluster, nameOf } from './elastic-cluster.ts';

const NODES = [1, 2, 3];
/** Between two steps, each running node has served at least so many rounds of requests. */
const ROUNDS_PER_STEP = 20;

export class RollingRestart {
  readonly #cluster: ElasticCluster;
  readonly #databases: readonly number[];
  readonly #failures: string[] = [];
  readonly #rounds = new Map(NODES.map((number) => [number, 0]));
  readonly #stops = new Map<number, () => Promise<void>>();

  private constructor(cluster: ElasticCluster, databases: readonly number[]) {
    this.#databases = databases;
    this.#cluster = cluster;
  }

  static async start(cluster: ElasticCluster, databases: readonly number[] = [0]): Promise<RollingRestart> {
    const rolling = new RollingRestart(cluster, databases);
    await cluster.until(1, 'status');
    for (const number of NODES) await rolling.#load(number);
    return rolling;
  }

  /** Each node comes back with the cluster's present flags and installation. Its clients leave first. */
  async roll(afterEach = async () => {}): Promise<void> {
    for (const number of NODES) {
      await this.#cluster.until(number, 'cluster', 'safe-to-stop', nameOf(number));
      await this.#stops.get(number)?.();
      await this.#cluster.kill(number, 'SIGTERM');
      await this.#progress(NODES.filter((other) => other !== number));
      await this.#cluster.startNode(number);
      await this.#load(number);
      await this.#progress(NODES);
      await afterEach();
    }
  }

  /** Ends the load. No request has failed, and every one has counted exactly once. */
  async finish(): Promise<void> {
    for (const stop of this.#stops.values()) await stop();
    expect(this.#failures).toEqual([]);
    await this.#cluster.until(1, 'status');
    const client = await createClient({ socket: { port: this.#cluster.portOf(1) } }).connect();
    for (const database of this.#databases) {
      await client.select(database);
      for (const [number, rounds] of this.#rounds) {
        const counts = [await client.get(`counter:${number}`), await client.lLen(`list:${number}`)];
        expect(counts, `database ${database}`).toEqual([`${rounds}`, rounds]);
      }
    }
    client.destroy();
  }

  async #progress(numbers: readonly number[]): Promise<void> {
    const before = new Map(this.#rounds);
    const isDone = (number) => this.#rounds.get(number) >= before.get(number) + ROUNDS_PER_STEP;
    await expect.poll(() => numbers.every(isDone)).toBe(true);
  }

  async #load(number: number): Promise<void> {
    const socket = { port: this.#cluster.portOf(number), reconnectStrategy: false } as const;
    const clients = await Promise.all(this.#databases.map((database) => createClient({ socket, database }).connect()));
    const use = async (client, key) => {
      try {
        const [, , , value] = await Promise.all([
          client.incr(`counter:${number}`),
          client.rPush(`list:${number}`, 'x'),
          client.set(key, 'v'),
          client.get(key),
        ]);
        if (value !== 'v') this.#failures.push(`${key} was read as ${value}`);
      } catch (error) {
        this.#failures.push(`${nameOf(number)}: ${error}`);
      }
    };
    let isRunning = true;
    const running = (async () => {
      while (isRunning) {
        const round = this.#rounds.get(number) + 1;
        await Promise.all(clients.map((client) => use(client, `key:${number}:${round}`)));
        this.#rounds.set(number, round);
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    })();
    this.#stops.set(number, async () => {
      isRunning = false;
      await running;
      for (const client of clients) client.destroy();
    });
  }
}
