/**
 * A cluster whose members change while it runs: each node is a `kvd start` of its own, the first ones with `--initial-members`, all others
 * with `--join`. Operators' steps go through `kvctl`.
 */
import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freeBasePort, SENTINEL_OFFSET } from './free-ports.ts';
import { type Ending, fromSources, type Installation, Program, run } from './program.ts';

/** So many nodes there are at most, in all its time. */
const NODES_MAX = 8;
const UNTIL_MS = 120_000;

export interface ElasticClusterOptions {
  /** The first of eight ports. */
  readonly port?: number;
  /** The nodes' data are in a new folder below it. */
  readonly data?: string;
  /** The initial values of the fields with these names. */
  readonly flags?: readonly string[];
  readonly installation?: Installation;
  readonly hasSentinelPorts?: boolean;
}

export class ElasticCluster {
  /** More flags, and the programs, for the nodes that start from now on. */
  flags: readonly string[] = [];
  installation = fromSources;
  #hasSentinelPorts = false;
  readonly #port: number;
  readonly #data: string;
  readonly #programs = new Map<number, Program>();
  /** By node: the flag that says which cluster it is of. */
  readonly #clusterFlags = new Map<number, readonly string[]>();

  private constructor(port: number, data: string) {
    this.#port = port;
    this.#data = data;
  }

  /** Resolves once every node has said that it is ready. */
  static async start(nodes: number, options: ElasticClusterOptions = {}): Promise<ElasticCluster> {
    const port = options.port ?? (await freeBasePort(NODES_MAX));
    const data = await mkdtemp(join(options.data ?? tmpdir(), 'kvd-elastic-'));
    const cluster = new ElasticCluster(port, data);
    cluster.flags = options.flags ?? [];
    cluster.installation = options.installation ?? fromSources;
    cluster.#hasSentinelPorts = options.hasSentinelPorts === true;
    const numbers = Array.from({ length: nodes }, (_, index) => index + 1);
    const members = numbers.map((number) => `${nameOf(number)}=127.0.0.1:${cluster.portOf(number)}`);
    for (const number of numbers) cluster.#clusterFlags.set(number, ['--initial-members', members.join(',')]);
    await Promise.all(numbers.map((number) => cluster.startNode(number)));
    return cluster;
  }

  /** A member, also after a kill: on the data that is there. */
  async startNode(number: number): Promise<void> {
    await this.#spawn(number).line(`${nameOf(number)} ready`);
  }

  /** Starts new nodes, which ask member `at` to be taken in. They are ready once a change of the members has begun with them. */
  async apply(at: number, ...numbers: readonly number[]): Promise<void> {
    for (const number of numbers) this.#clusterFlags.set(number, ['--join', `127.0.0.1:${this.portOf(at)}`]);
    await Promise.all(numbers.map((number) => this.#spawn(number).line('waits-to-join')));
  }

  portOf(number: number): number {
    return this.#port + number - 1;
  }

  sentinelPortOf(number: number): number {
    return this.portOf(number) + SENTINEL_OFFSET;
  }

  /** `undefined` unless the node runs. */
  pidOf(number: number): number | undefined {
    const child = this.#programs.get(number)?.child;
    return child?.exitCode === null && child.signalCode === null ? child.pid : undefined;
  }

  /** `kill -9` unless another signal is named. Over when the process is gone. */
  async kill(number: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const program = this.#program(number);
    program.child.kill(signal);
    await program.ended;
  }

  loseDisk(number: number): void {
    rmSync(this.folderOf(number), { recursive: true, force: true });
  }

  /** How the node's process ends by itself. */
  ended(number: number): Promise<Ending> {
    return this.#program(number).ended;
  }

  /** `kvctl` through the node; the exit code and all that was printed. */
  kvctl(number: number, ...words: readonly string[]): Promise<Ending & { readonly output: string }> {
    return run([...fromSources.kvctl, '-p', `${this.portOf(number)}`, ...words]);
  }

  /** Repeats `kvctl` until it succeeds, and returns what it printed. Throws that if it does not. */
  async until(number: number, ...words: readonly string[]): Promise<string> {
    for (const deadline = Date.now() + UNTIL_MS; ; await sleep(200)) {
      const { code, output } = await this.kvctl(number, ...words);
      if (code === 0) return output;
      if (Date.now() > deadline) throw new Error(`kvctl ${words.join(' ')} still ends with ${code}:\n${output}`);
    }
  }

  /** `kvctl cluster …` through the node. Throws what it printed unless it ended well. */
  async operate(number: number, ...words: readonly string[]): Promise<string> {
    const { code, output } = await this.kvctl(number, 'cluster', ...words);
    if (code !== 0) throw new Error(`kvctl cluster ${words.join(' ')} ended with ${code}:\n${output}`);
    return output;
  }

  /** Resolves once the node has printed a line with this text. */
  line(number: number, text: string): Promise<string> {
    return this.#program(number).line(text);
  }

  /** What the nodes have printed so far, for a failure's message. */
  log(): string {
    return [...this.#programs].map(([number, { lines }]) => `${nameOf(number)}:\n${lines.join('\n')}`).join('\n');
  }

  async stop(): Promise<void> {
    for (const { child } of this.#programs.values()) child.kill('SIGTERM');
    await Promise.all([...this.#programs.values()].map(({ ended }) => ended));
    rmSync(this.#data, { recursive: true, force: true });
  }

  #spawn(number: number): Program {
    const own = ['--id', nameOf(number), '--port', `${this.portOf(number)}`, '--data', this.folderOf(number)];
    if (this.#hasSentinelPorts) own.push('--sentinel-port', `${this.sentinelPortOf(number)}`);
    const cluster = this.#clusterFlags.get(number) ?? [];
    const flags = ['--supervised', '--log-level', 'warn', '--admin-port', '0', '--max-memory-bytes', `${2 ** 29}`];
    const program = new Program([...this.installation.kvd, 'start', ...own, ...cluster, ...flags, ...this.flags]);
    this.#programs.set(number, program);
    return program;
  }

  #program(number: number): Program {
    const program = this.#programs.get(number);
    if (program === undefined) throw new Error(`${nameOf(number)} was never started`);
    return program;
  }

  folderOf(number: number): string {
    return join(this.#data, nameOf(number));
  }
}

export function nameOf(number: number): string {
  return `node-${number}`;
}
