/** Nodes as they were built, each with its own `kvd start`. One database is consistent, and the others are the default kind. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import type { DatabaseStatus } from '../../../packages/node/src/database/node-stats.ts';
import { HOST } from '../../shared/load.ts';
import { removeDataAtExit, rootDirectory, withDirectory } from '../../shared/places.ts';
import { type Service, serve } from '../../shared/processes.ts';

export const DATABASE = 1;
const FIRST_PORT = 7579;
const WAIT_MS = 900_000;

interface Shape {
  readonly nodes: number;
  /** Undefined: no database is consistent. */
  readonly shards: number | undefined;
  /** The consistent database, if it is not `DATABASE`. */
  readonly database?: number;
}

export class ShardedCluster {
  /** By node, from 0. */
  readonly services: Service[] = [];
  readonly #shape: Shape;
  readonly #data: string;
  readonly #clients: Redis[] = [];

  private constructor(shape: Shape, data: string) {
    this.#shape = shape;
    this.#data = data;
  }

  static run<Result>(shape: Shape, use: (cluster: ShardedCluster) => Promise<Result>): Promise<Result> {
    removeDataAtExit();
    return withDirectory(async (data) => {
      const cluster = new ShardedCluster(shape, data);
      try {
        await Promise.all(Array.from({ length: shape.nodes }, (_, node) => cluster.start(node)));
        if (shape.shards !== undefined) await cluster.untilBalanced();
        return await use(cluster);
      } finally {
        for (const client of cluster.#clients) client.disconnect();
        for (const service of cluster.services) service.signal('SIGKILL');
        await Promise.all(cluster.services.map((service) => service.stop()));
      }
    });
  }

  portOf(node: number): number {
    return FIRST_PORT + node;
  }

  directoryOf(node: number): string {
    return join(this.#data, `n${node}`);
  }

  /** It never sends a command twice. */
  client(node: number, db: number = this.#shape.database ?? DATABASE): Redis {
    const client = new Redis({ host: HOST, port: this.portOf(node), db, retryStrategy: () => null });
    this.#clients.push(client.on('error', () => {}));
    return client;
  }

  /** A node beyond the first ones asks to join, and is ready once that is committed. */
  async start(node: number): Promise<void> {
    const { nodes, shards, database = DATABASE } = this.#shape;
    const layout = shards === undefined ? '' : ` --consistent-databases ${database} --shards ${shards}`;
    const members = Array.from({ length: nodes }, (_, each) => `n${each}=${HOST}:${this.portOf(each)}`);
    const entry = node < nodes ? `--initial-members ${members}${layout}` : `--join ${HOST}:${FIRST_PORT}`;
    const flags = `--supervised --id n${node} --port ${this.portOf(node)} --admin-port 0 --max-memory-bytes 512MiB ${entry}`;
    const kvd = join(rootDirectory, 'packages/cli/dist/bin/kvd.js');
    const service = serve(process.execPath, [kvd, 'start', ...flags.split(' '), '--data', this.directoryOf(node)]);
    this.services[node] = service;
    await this.until('a start', async () => service.hasPrinted(`n${node} ready`));
  }

  /** Resolves once each shard has its voters, and all nodes lead equally many. */
  async untilBalanced(): Promise<DatabaseStatus> {
    const client = this.client(0);
    let status: DatabaseStatus | undefined;
    await this.until('balance', async () => {
      status = JSON.parse((await client.call('KVD.STATS')) as string).consistent[0];
      if (status?.isSettled !== true || status.replicas.some(({ isResponsive }) => !isResponsive)) return false;
      const leaders = status.shards?.leaders;
      if (leaders === undefined) return status.leader === status.wanted[0];
      const counts = this.services.map((_, node) => leaders[`n${node}`] ?? 0);
      return Math.max(...counts) - Math.min(...counts) <= 1;
    });
    return status as DatabaseStatus;
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    for (const endMs = Date.now() + WAIT_MS; !(await holds()); await sleep(300)) {
      const ended = this.services.find((service) => service.hasEnded());
      if (ended !== undefined) throw new Error(`a node has ended: ${ended.output()}`);
      if (Date.now() > endMs) throw new Error(`waited in vain for ${what}`);
    }
  }

  /** The microseconds of CPU time that each node takes meanwhile. */
  async cpuDuring(work: () => Promise<unknown>): Promise<readonly number[]> {
    const before = this.services.map((service) => service.processorUs());
    await work();
    return this.services.map((service, node) => service.processorUs() - (before[node] as number));
  }
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
