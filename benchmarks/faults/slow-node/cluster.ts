/** Three built `kvd start` processes. Clients use the first, and the faults hit the third. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { FaultProxy } from '../../../test/integration/support/fault-proxy.ts';
import { peerDialler } from '../../../test/integration/support/peer-dialler.ts';
import { NODE_HOST } from '../../../test/integration/support/proxied-cluster.ts';
import { HOST } from '../../shared/load.ts';
import { flags, until } from '../../shared/systems.ts';
import { rootDirectory, withDirectory } from '../../shared/places.ts';
import { type Service, serve } from '../../shared/processes.ts';
import { type Command, ConnectionPool, type Send, warmUp } from './load.ts';

export const SLOW_SYNC_MS = 200;
const NAMES = ['n1', 'n2', 'n3'];
const THIRD = 2;
const PEER_PORT_OFFSET = 10_000;

export interface ClusterOptions {
  readonly port: number;
  /** Whether the nodes reach each other through a proxy in this process. `dropPackets` needs it. It adds latency. */
  readonly isProxied: boolean;
  /** The commands of the warm-up. */
  readonly commands: readonly Command[];
}

interface Member {
  readonly state: string;
  readonly health: string;
  readonly reachable: boolean;
  readonly slowMs: number | null;
}

export class Cluster {
  readonly send: Send;
  readonly #options: ClusterOptions;
  readonly #directory: string;
  readonly #host: string;
  readonly #pool: ConnectionPool;
  readonly #nodes: Service[] = [];
  /** How much of each process's log `takeLog` has returned. Includes processes that were killed. */
  readonly #logs = new Map<Service, { readonly name: string; taken: number }>();
  #proxy: FaultProxy | undefined;

  private constructor(options: ClusterOptions, directory: string) {
    this.#options = options;
    this.#directory = directory;
    this.#host = options.isProxied ? NODE_HOST : HOST;
    this.#pool = new ConnectionPool(this.#host, options.port);
    this.send = this.#pool.send;
  }

  /** Runs a warmed-up cluster while `use` runs. */
  static run<Result>(options: ClusterOptions, use: (cluster: Cluster) => Promise<Result>): Promise<Result> {
    return withDirectory(async (directory) => {
      const cluster = new Cluster(options, directory);
      try {
        await cluster.#start();
        return await use(cluster);
      } finally {
        await cluster.#stop();
      }
    });
  }

  get third(): Service {
    return this.#nodes[THIRD] as Service;
  }

  restartThird(): Promise<void> {
    return this.#startNode(THIRD);
  }

  setSlowSyncs(isSlow: boolean): void {
    if (isSlow) writeFileSync(this.#slowSyncsFile, '');
    else rmSync(this.#slowSyncsFile);
  }

  dropPackets(isDropping: boolean): void {
    if (this.#proxy === undefined) throw new TypeError('only a proxied cluster can drop packets');
    this.#proxy.between(NAMES.slice(THIRD), NAMES.slice(0, THIRD), { kind: isDropping ? 'drop' : 'pass' });
  }

  /** Waits until the first node uses all members, so that the next fault has to be detected anew. */
  async untilHealthy(): Promise<void> {
    const isWell = ({ state, health, reachable, slowMs }: Member): boolean =>
      state === 'alive' && health === 'OK' && reachable && slowMs === null;
    const client = new Redis(this.#options.port, this.#host).on('error', () => {});
    try {
      await until(this.#nodes, 'kvd', async () => JSON.parse(String(await client.call('KVD.MEMBERS'))).every(isWell));
    } finally {
      client.disconnect();
    }
  }

  /** The lines that the nodes have logged since the last call. */
  takeLog(): string[] {
    return [...this.#logs].flatMap(([node, position]) => {
      const lines = node.log().split('\n').slice(position.taken, -1);
      position.taken += lines.length;
      return lines.map((line) => `${position.name}: ${line}`);
    });
  }

  get #slowSyncsFile(): string {
    return join(this.#directory, 'slow-syncs');
  }

  async #start(): Promise<void> {
    const { port, isProxied, commands } = this.#options;
    const routes = NAMES.map((to, i) => {
      const peerPort = port + i + PEER_PORT_OFFSET;
      return { to, listen: { host: HOST, port: peerPort }, target: { host: NODE_HOST, port: peerPort } };
    });
    if (isProxied) this.#proxy = await FaultProxy.start(routes, peerDialler);
    await Promise.all(NAMES.map((_, i) => this.#startNode(i)));
    await this.untilHealthy();
    await this.#pool.open();
    await warmUp(this.send, commands);
  }

  async #startNode(index: number): Promise<void> {
    const { port, isProxied } = this.#options;
    const name = NAMES[index] as string;
    const settings = {
      id: name,
      host: this.#host,
      port: port + index,
      data: join(this.#directory, name),
      'initial-members': NAMES.map((each, i) => `${each}=${isProxied ? 'localhost' : HOST}:${port + i}`).join(','),
      'admin-port': 0,
      'max-memory-bytes': 2 ** 29,
      'log-level': 'info',
    };
    const slowSyncs = {
      NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import=${new URL('slow-syncs.ts', import.meta.url)}`,
      SLOW_SYNCS_FILE: this.#slowSyncsFile,
      SLOW_SYNCS_MS: `${SLOW_SYNC_MS}`,
    };
    const args = [join(rootDirectory, 'packages/cli/dist/bin/kvd.js'), 'start', '--supervised', ...flags(settings)];
    const node = serve(process.execPath, args, index === THIRD ? slowSyncs : {});
    this.#nodes[index] = node;
    this.#logs.set(node, { name, taken: 0 });
    await until([node], name, async () => node.log().includes(`${name} ready`));
  }

  async #stop(): Promise<void> {
    this.#pool.close();
    // The data is thrown away, so a clean shutdown would only take time.
    for (const node of this.#nodes) node.signal('SIGKILL');
    await Promise.all(this.#nodes.map((node) => node.stop()));
    await this.#proxy?.stop();
  }
}
