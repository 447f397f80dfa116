/** The nodes of one instance. They share the worker thread and its clock. */
import { Buffer } from 'node:buffer';
import {
  createLog,
  KvdNode,
  type NodeConfig,
  NodeControls,
  NodeEventLoop,
  NodeNetwork,
  NodeRandom,
  NodeSecrets,
  NodeSpareMemory,
  NodeTimers,
  nodeMac,
  processUsage,
  type Runtime,
} from '@kvd/node/internal/embedding';
import { EmbeddedError } from '../errors.ts';
import { type Calls, DATABASES, type Opened, type Plan, type WorkerMessage } from '../messages.ts';
import { ClientTime } from './client-time.ts';
import { ClientPort, PeerLinks, peerPortsFor } from './networks.ts';
import { configOf, diskFullError, startError } from './node-config.ts';
import { idOf, storageOf } from './storage.ts';

const PASSWORD_BYTES = 18;
const POLL_MS = 2;
const WAIT_MS_MAX = 30_000;
/** How long `reset` waits for space. A disk may be full of other files. */
const FREEING_MS_MAX = 5000;
/** On a full disk, the nodes serve after an election or not at all. */
const FULL_DISK_MS_MAX = 5000;
/** Clients that never pause must not keep `advance` from returning. */
const SETTLE_ROUNDS_MAX = 20;
/** A hybrid time has 53 bits, of which its milliseconds take 42. They last until the year 2109. */
const ADVANCED_MS_MAX = 50 * 365 * 86_400_000;

interface Machine {
  readonly index: number;
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly clients: ClientPort;
  /** Undefined while the node is down. */
  running?: { readonly node: KvdNode; readonly controls: NodeControls } | undefined;
}

type RunningMachine = Machine & { readonly running: NonNullable<Machine['running']> };

export class Cluster implements Calls {
  readonly #plan: Plan;
  readonly #tell: (message: WorkerMessage) => void;
  readonly #tcp = new NodeNetwork();
  readonly #timers = new NodeTimers(this.#tcp.arrivals);
  readonly #time = new ClientTime(this.#timers);
  readonly #links = new PeerLinks(this.#timers);
  readonly #turns = new NodeEventLoop(() => {});
  readonly #secrets = new NodeSecrets();
  readonly #ports: readonly ClientPort[];
  #machines: readonly Machine[] = [];

  constructor(plan: Plan, tell: (message: WorkerMessage) => void) {
    this.#plan = plan;
    this.#tell = tell;
    this.#ports = Array.from({ length: plan.nodes }, () => new ClientPort());
  }

  async open(): Promise<Opened> {
    const { port, password = this.#randomPassword() } = this.#plan;
    for (const [i, each] of this.#ports.entries()) await each.bind(this.#tcp, port === 0 ? 0 : port + i);
    const opened = { ports: this.#ports.map(({ number }) => number), password };
    this.#machines = this.#ports.map((clients, index) => this.#machineOf(index, clients, opened));
    await this.#start(this.#machines);
    return opened;
  }

  async settle(): Promise<void> {
    const { arrivals } = this.#tcp;
    for (let [round, before] = [0, -1]; round < SETTLE_ROUNDS_MAX && before !== arrivals.count; round++) {
      before = arrivals.count;
      await this.#nextTurn();
      await Promise.all(this.#up.map(({ running }) => running.controls.settle()));
      // Replies leave at the end of a turn.
      await this.#nextTurn();
    }
  }

  async reset(): Promise<void> {
    this.#links.partition([]);
    await this.#start(this.#machines.filter(({ running }) => running === undefined));
    await this.settle();
    const all = this.#up.map(({ running }) => running.controls);
    await all[0]?.resetCluster();
    await Promise.all(all.map((controls) => controls.resetClients()));
    await this.#waitUntil(FREEING_MS_MAX, () => !all.some(({ isNearlyFull }) => isNearlyFull));
    await this.settle();
  }

  async advance(ms: number): Promise<void> {
    if (this.#time.advancedMs + ms > ADVANCED_MS_MAX)
      throw new EmbeddedError('EMBEDDED_BAD_OPTION', 'the clock can move by 50 years in all; give milliseconds to add');
    await this.settle();
    this.#time.advance(ms);
    await this.settle();
  }

  async restart(node: number | undefined): Promise<void> {
    const machines = this.#machines.filter(({ index }) => node === undefined || index === node);
    await this.#stop(machines);
    await this.#start(machines);
  }

  /** To clients and peers, a node that is cut off and then stopped is one that has crashed. */
  async kill(node: number): Promise<void> {
    const machine = this.#machines[node] as Machine;
    machine.clients.cut();
    this.#links.setKilled(node, true);
    await this.#stop([machine]);
  }

  async partition(groups: readonly (readonly number[])[]): Promise<void> {
    this.#links.partition(groups);
    await this.#untilLinksAreKnown();
  }

  async heal(): Promise<void> {
    this.#links.partition([]);
    await this.#untilServing();
  }

  async leader(database: number): Promise<number> {
    if (this.#up[0]?.running.controls.isConsistent(database) === false)
      throw new EmbeddedError('EMBEDDED_BAD_OPTION', `database ${database} is always writable, so it has no leader`);
    const find = (): Machine | undefined =>
      this.#up.find(({ index }) => {
        const followers = this.#linkedTo(index).filter(
          ({ running }) => running.controls.leaderOf(database) === idOf(index),
        );
        return 2 * followers.length > this.#machines.length;
      });
    if (!this.#up.some(({ index }) => 2 * this.#linkedTo(index).length > this.#machines.length))
      throw new EmbeddedError('EMBEDDED_UNAVAILABLE', 'no majority of the nodes is connected; call restart or heal');
    await this.#until(`database ${database} has no leader`, () => find() !== undefined);
    return (find() as Machine).index;
  }

  async close(): Promise<void> {
    try {
      await this.#stop(this.#machines);
    } finally {
      await Promise.all(
        [...this.#ports, ...this.#machines.map(({ runtime }) => runtime.tasks)].map((each) => each.close()),
      );
    }
  }

  get #up(): readonly RunningMachine[] {
    return this.#machines.filter((machine): machine is RunningMachine => machine.running !== undefined);
  }

  /** The node itself is among them. */
  #linkedTo(node: number): readonly RunningMachine[] {
    return this.#up.filter(({ index }) => this.#links.areLinked(node, index));
  }

  #randomPassword(): string {
    const bytes = Buffer.alloc(PASSWORD_BYTES);
    this.#secrets.fill(bytes);
    return bytes.toString('hex');
  }

  #machineOf(index: number, clients: ClientPort, opened: Opened): Machine {
    const [plan, clock, timers, spareMemory] = [this.#plan, this.#time, this.#timers, new NodeSpareMemory()];
    const { path, ...storage } = storageOf(plan, index, { timers, clock });
    const config = configOf(plan, opened, index, path);
    const write = (line: string): void => this.#tell({ kind: 'log', line: `${config.id} ${line.trimEnd()}` });
    const log = createLog({ level: config.logLevel, form: 'text' }, { wallMs: () => clock.wallMs(), write });
    const runtime: Runtime = {
      ...{
        ...storage,
        clock,
        timers,
        clientTimers: clock,
        random: new NodeRandom(),
        secrets: this.#secrets,
        mac: nodeMac,
      },
      network: this.#links.networkOf(index, clients, peerPortsFor(opened.ports)),
      log: plan.isLogging ? log : () => {},
      isAlone: plan.nodes === 1,
      processUsage: () => processUsage(0),
      spareMemoryBytes: () => spareMemory.bytes(plan.nodes),
      workedMs: () => this.#turns.workedMs,
      idleMs: () => this.#turns.idleMs,
    };
    return { index, config, runtime, clients };
  }

  async #start(machines: readonly Machine[]): Promise<void> {
    // Every start must have ended before a failure leads to `close`.
    const starts = await Promise.allSettled(machines.map((machine) => this.#startNode(machine)));
    for (const start of starts) if (start.status === 'rejected') throw start.reason;
    await this.#untilServing();
  }

  async #startNode(machine: Machine): Promise<void> {
    const { config, runtime, index } = machine;
    const node = new KvdNode(config, runtime);
    this.#links.setKilled(index, false);
    try {
      await node.start();
      machine.running = { node, controls: new NodeControls(node) };
      if (node.hadLeft) throw new Error('its node has left its cluster; give another directory');
      this.#checkDirectory(machine.running.controls);
    } catch (error) {
      throw startError(error as Error, config.dataDirectory);
    }
    void node.failed.then(({ message }) => this.#tell({ kind: 'failed', message: `a disk write failed (${message})` }));
  }

  #checkDirectory(controls: NodeControls): void {
    const { nodes, alwaysWritable } = this.#plan;
    const members = controls.members.map(({ id }) => id);
    if (members.length !== nodes)
      throw new Error(
        `it belongs to a cluster of ${members.join(', ')}; run it with kvd start, and connect to that cluster`,
      );
    for (let database = 0; alwaysWritable !== undefined && database < DATABASES; database++)
      if (controls.isConsistent(database) === alwaysWritable.includes(database))
        throw new Error(
          `database ${database} is not of the kind that alwaysWritable asks for; leave that option out, or change the database with kvctl database set`,
        );
  }

  async #stop(machines: readonly Machine[]): Promise<void> {
    const nodes = machines.flatMap(({ running }) => running?.node ?? []);
    for (const machine of machines) machine.running = undefined;
    await Promise.all(nodes.map((node) => node.dismissClients()));
    await Promise.all(nodes.map((node) => node.dismissOthers()));
    // Nodes that stop together have nobody to hand over to.
    if (machines.length > 1) for (const { index } of machines) this.#links.setKilled(index, true);
    await Promise.all(nodes.map((node) => node.stop()));
  }

  #untilLinksAreKnown(): Promise<void> {
    return this.#until('the nodes do not reach each other', () =>
      this.#up.every(({ index, running }) =>
        this.#up.every(
          (other) =>
            other.index === index ||
            running.controls.reaches(other.config.id) === this.#links.areLinked(index, other.index),
        ),
      ),
    );
  }

  /** Only a majority can elect leaders, and put new addresses into the ring. */
  async #untilServing(): Promise<void> {
    await this.#untilLinksAreKnown();
    const majority = this.#up.filter(({ index }) => 2 * this.#linkedTo(index).length > this.#machines.length);
    const isPresent = ({ id, port }: NodeControls['members'][number]): boolean =>
      this.#machines.some(({ config }) => config.id === id && config.port === port);
    const areComplete = (): boolean => majority.every(({ running }) => running.controls.areShardsComplete);
    const isServing = (): boolean =>
      areComplete() && majority.every(({ running }) => running.controls.members.every(isPresent));
    if (await this.#waitUntil(FULL_DISK_MS_MAX, isServing)) return;
    const full = majority.find(({ running }) => running.controls.isNearlyFull);
    if (full === undefined) return this.#until('the databases do not serve', isServing);
    // The ring keeps the old addresses until there is space. Only clients of a cluster ask for them.
    if (!areComplete()) throw diskFullError(full.config.dataDirectory, full.runtime.fileSystem.whyFull);
  }

  /** Rejects with EMBEDDED_UNAVAILABLE. */
  async #until(problem: string, holds: () => boolean): Promise<void> {
    if (await this.#waitUntil(WAIT_MS_MAX, holds)) return;
    throw new EmbeddedError(
      'EMBEDDED_UNAVAILABLE',
      `${problem} after ${WAIT_MS_MAX / 1000} s; the option log shows why`,
    );
  }

  /** Resolves to false after the timeout. */
  async #waitUntil(timeoutMs: number, holds: () => boolean): Promise<boolean> {
    for (const untilMs = this.#time.monotonicMs() + timeoutMs; !holds();) {
      if (this.#time.monotonicMs() > untilMs) return false;
      await new Promise<void>((resolve) => void this.#timers.set(POLL_MS, resolve));
    }
    return true;
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#timers.defer(resolve));
  }
}
