/**
 * Several `kvd start` processes, each with its own data directory, whose every connection to each other goes through the fault
 * proxy. The ring says that all are on localhost, which is where the proxy listens; the nodes themselves listen on 127.0.0.2, at
 * the same ports, and there clients find them.
 */
import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FaultProxy, type Place } from './fault-proxy.ts';
import { freeBasePort, SENTINEL_OFFSET } from './free-ports.ts';
import { peerDialler } from './peer-dialler.ts';
import { fromSources, Program, run } from './program.ts';

/** Where nodes and their clients are; an address of its own without further ado on Linux only. */
export const NODE_HOST = '127.0.0.2';
const PROXY_HOST = '127.0.0.1';
const PEER_PORT_OFFSET = 10_000;

export class ProxiedCluster {
  readonly port: number;
  readonly proxy: FaultProxy;
  readonly numbers: readonly number[];
  #flags: readonly string[] = [];
  readonly #data: string;
  readonly #datacenters: readonly string[];
  readonly #programs = new Map<number, Program>();

  private constructor(port: number, nodes: number, datacenters: readonly string[], data: string, proxy: FaultProxy) {
    this.port = port;
    this.numbers = Array.from({ length: nodes }, (_, index) => index + 1);
    this.#datacenters = datacenters;
    this.#data = data;
    this.proxy = proxy;
  }

  /**
   * `datacenters`: that of each node; empty: they are in none. Resolves once every node has said that it is ready. There
   * is room for one more, which asks to join when it is started.
   */
  static async start(
    nodes: number,
    datacenters: readonly string[] = [],
    flags: readonly string[] = [],
  ): Promise<ProxiedCluster> {
    const port = await freeBasePort(nodes + 1);
    const routes = Array.from({ length: nodes + 1 }, (_, index) => {
      const peerPort = port + index + PEER_PORT_OFFSET;
      const [listen, target] = [PROXY_HOST, NODE_HOST].map((host) => ({ host, port: peerPort })) as [Place, Place];
      return { to: nameOf(index + 1), listen, target };
    });
    const proxy = await FaultProxy.start(routes, peerDialler);
    const data = await mkdtemp(join(tmpdir(), 'kvd-proxied-'));
    const cluster = new ProxiedCluster(port, nodes, datacenters, data, proxy);
    cluster.#flags = flags;
    await Promise.all(cluster.numbers.map((number) => cluster.startNode(number)));
    return cluster;
  }

  /** Also after a kill: on the data that is there. */
  async startNode(number: number): Promise<void> {
    const members = this.numbers.map((other) => {
      const datacenter = this.#datacenters[other - 1];
      return `${nameOf(other)}=localhost:${this.portOf(other)}${datacenter === undefined ? '' : `+${datacenter}:`}`;
    });
    const own = ['--id', nameOf(number), '--host', NODE_HOST, '--port', `${this.portOf(number)}`];
    const entry = this.numbers.includes(number)
      ? ['--initial-members', members.join(',')]
      : ['--join', `${NODE_HOST}:${this.port}`, '--advertise', `localhost:${this.portOf(number)}`];
    const place = ['--data', join(this.#data, nameOf(number)), ...entry];
    const flags = ['--supervised', '--log-level', 'warn', '--admin-port', '0'];
    const sentinel = ['--sentinel-port', `${this.portOf(number) + SENTINEL_OFFSET}`];
    const program = new Program([...fromSources.kvd, 'start', ...own, ...place, ...sentinel, ...flags, ...this.#flags]);
    this.#programs.set(number, program);
    await program.line(`${nameOf(number)} ready`);
  }

  portOf(number: number): number {
    return this.port + number - 1;
  }

  /** Names of the nodes there, as the proxy knows them. */
  membersOf(datacenter: string): readonly string[] {
    return this.numbers.filter((number) => this.#datacenters[number - 1] === datacenter).map(nameOf);
  }

  /** `kill -9`, over when the process is gone. */
  async kill(number: number): Promise<void> {
    const program = this.#programs.get(number);
    program?.child.kill('SIGKILL');
    await program?.ended;
  }

  /** `kvctl` to node `number`; the exit code and all that was printed. */
  kvctl(number: number, ...args: readonly string[]) {
    return run([...fromSources.kvctl, '-h', NODE_HOST, '-p', `${this.portOf(number)}`, ...args]);
  }

  /** What the nodes have printed so far, for a failure's message. */
  log(): string {
    return [...this.#programs].map(([number, { lines }]) => `${nameOf(number)}:\n${lines.join('\n')}`).join('\n');
  }

  async stop(): Promise<void> {
    for (const { child } of this.#programs.values()) child.kill('SIGTERM');
    await Promise.all([...this.#programs.values()].map(({ ended }) => ended));
    await this.proxy.stop();
    rmSync(this.#data, { recursive: true, force: true });
  }
}

/** Name of node `number` in ring and proxy. */
export function nameOf(number: number): string {
  return `n${number}`;
}
