/**
 * N real nodes, each on a machine of its own: a disk and a clock that outlive the node's processes. A process is started, stopped,
 * and dies; a node whose engine has failed is ended and started again, as a supervisor would.
 */
import type { Engine } from '@kvd/lsm';
import type { CrashReport } from '@kvd/lsm/testing';
import { KvdNode, type NodeConfig } from '@kvd/node';
import { databasesOf } from '../../../packages/node/src/consistent/commands/requests.ts';
import type { ConsistentDatabases } from '../../../packages/node/src/consistent/databases.ts';
import { InvariantViolation } from '../invariant.ts';
import { watchEngine } from '../observers/engine-probes.ts';
import { collectCounters, type Probes } from '../observers/probes.ts';
import type { SeedRandom } from './random.ts';
import { EVENT, type Scheduler } from './scheduler.ts';
import { type CrashMode, type DiskImage, SimulatedDisk } from './simulated-disk.ts';
import { HostProcess } from './host-process.ts';
import type { SimulatedNetwork } from './simulated-network.ts';
import { type ClockFault, isNearlyRight, SimulatedRuntime } from './simulated-runtime.ts';
import type { StoreTap } from '../observers/store-tap.ts';
import type { Settings } from '../swarm.ts';
import type { Timeline } from '../runner/timeline.ts';
import type { Acknowledgements } from '../observers/acknowledgements.ts';
import './shared-ring.ts';

export interface ClusterDependencies {
  readonly scheduler: Scheduler;
  readonly network: SimulatedNetwork;
  readonly tap: StoreTap;
  readonly random: SeedRandom;
  readonly settings: Settings;
  readonly timeline: Timeline;
}

/** Members of the beginning, and those that may join. */
export function machinesOf({ nodes, spares = 0 }: Settings): number {
  return nodes + spares;
}

export interface ClusterCounters {
  starts: number;
  failedStarts: number;
  /** Processes ended since their engine had failed. */
  engineFailures: number;
}

/** A failed engine is left up for a moment, as a real process drains. */
const DRAIN_MS = 300;
const RETRY_START_MS = 1000;
/** Errors at a start that no fault of the plan explains: the directory itself is wrong. */
const DAMAGE = [
  'LSM_CORRUPTION',
  'LSM_INCOMPATIBLE_FORMAT',
  'LSM_OPTIONS',
  'NODE_BAD_STATE',
  'NODE_WRONG_DIRECTORY',
  'NODE_BAD_CONFIG',
];

export class Machine {
  readonly index: number;
  readonly id: string;
  readonly host: string;
  readonly disk: SimulatedDisk;
  readonly datacenter: string | undefined;
  readonly clockFault: ClockFault = { skewMs: 0 };
  state: 'down' | 'starting' | 'up' | 'stopping' = 'down';
  process: HostProcess | undefined;
  runtime: SimulatedRuntime | undefined;
  node: KvdNode | undefined;
  engine: Engine | undefined;
  /** Lives so far. */
  starts = 0;
  /** Clients come here rather than elsewhere. */
  isPopular = false;
  /** Called once, with the next write that a client sends here. */
  duringNextWrite: (() => void) | undefined;
  /** It was to be started while it was stopping. */
  startsAgain = false;
  /** Bits of its disk have turned over. */
  isRotten = false;
  /** The cluster has it as a member, or had. */
  hasJoined = true;
  /** It was a member, and is none any more: nobody starts it again. */
  hasLeft = false;
  clusterState: 'new' | 'existing' = 'new';

  constructor(index: number, disk: SimulatedDisk, datacenter?: string) {
    this.index = index;
    this.datacenter = datacenter;
    this.id = `n${index}`;
    this.host = `10.0.0.${index + 1}`;
    this.disk = disk;
  }

  get isUp(): boolean {
    return this.state === 'up';
  }

  /** Undefined while the node does not serve. */
  get databases(): ConsistentDatabases | undefined {
    try {
      return this.state === 'starting' ? undefined : this.node && databasesOf(this.node.services);
    } catch (error) {
      if ((error as { code?: string }).code !== 'NODE_NOT_STARTED') throw error;
      return undefined;
    }
  }

  /** Of a client, here. */
  writeBegins(): void {
    const during = this.duringNextWrite;
    this.duringNextWrite = undefined;
    during?.();
  }

  /** Connections of the process that runs now. */
  connections: () => number = () => 0;
}

export class Cluster {
  readonly #spares: Machine[];
  #machines: readonly Machine[];
  readonly counters: ClusterCounters = { starts: 0, failedStarts: 0, engineFailures: 0 };
  readonly probes: Probes;
  readonly settings: Settings;
  readonly #deps: ClusterDependencies;
  readonly #members: string;
  /** Called when a process has died, whatever of. */
  onDeath: (machine: Machine) => void = () => {};
  /** Called when a member has left the cluster, before its disk is taken away. */
  onLeft: (machine: Machine) => void = () => {};
  /** Called before a disk is replaced, and after it was corrupted. */
  onDiskLoss: (machine: Machine) => void = () => {};

  constructor(dependencies: ClusterDependencies) {
    this.#deps = dependencies;
    this.settings = dependencies.settings;
    this.probes = dependencies.tap.probes;
    const { scheduler, random, settings } = dependencies;
    const all = Array.from({ length: machinesOf(settings) }, (_, i) => {
      const { datacenters: count, nodes, areSparesApart } = settings;
      const place = areSparesApart && i >= nodes ? count : count && i % count;
      const datacenter = place === undefined ? undefined : `dc${place + 1}`;
      return new Machine(i, new SimulatedDisk(i, scheduler, random.stream(`disk ${i}`)), datacenter);
    });
    if (settings.coldReads) for (const { disk } of all) [disk.readMs, disk.missChance] = [3, 0.5];
    if (settings.consistent) for (const { disk } of all) disk.setFreeShare(1);
    this.#machines = all.slice(0, settings.nodes);
    this.#spares = all.slice(settings.nodes);
    this.#members = this.machines
      .map(({ id, host, datacenter }) => `${id}=${host}:7379${datacenter === undefined ? '' : `+${datacenter}:`}`)
      .join(',');
    dependencies.network.placeApart(all, settings.distanceMs ?? 0);
  }

  /** Virtual time, which no clock-jump changes. */
  get nowMs(): number {
    return this.#deps.scheduler.nowMs;
  }

  /** Members, and those who ask to be. */
  get machines(): readonly Machine[] {
    return this.#machines;
  }

  /** A new machine asks to join. Undefined: there is no other. */
  join(): Machine | undefined {
    const machine = this.#spares.shift();
    if (machine === undefined) return undefined;
    machine.hasJoined = false;
    this.#machines = [...this.#machines, machine];
    this.start(machine);
    return machine;
  }

  /** The machine is not needed, or no longer. */
  retire(machine: Machine): void {
    if (machine.state !== 'down') this.crash(machine, 'keep-all', false);
    machine.hasLeft = true;
    this.clockSet();
    this.#machines = this.#machines.filter((other) => other !== machine);
    this.#deps.tap.diskLost(machine.index);
  }

  /** More than half of the members' clocks have been nearly right since the beginning. */
  areClocksKept = true;

  /** To be called when a clock was set; and here, when there are other members. */
  clockSet(): void {
    const members = this.machines.filter(({ hasJoined, hasLeft }) => hasJoined && !hasLeft);
    this.areClocksKept &&= members.filter(isNearlyRight).length * 2 > members.length;
  }

  get up(): readonly Machine[] {
    return this.machines.filter((machine) => machine.isUp);
  }

  get down(): readonly Machine[] {
    return this.machines.filter((machine) => machine.state === 'down');
  }

  /** One that is still stopping starts when it has ended. */
  start(machine: Machine): void {
    machine.startsAgain = machine.state === 'stopping';
    if (machine.state !== 'down' || machine.hasLeft) return;
    const { network, tap } = this.#deps;
    const process = new HostProcess(machine.host, machine.index, this.#deps.scheduler);
    network.powerOn(machine.host);
    machine.process = process;
    machine.disk.process = process;
    machine.connections = () => network.connectionsOf(process);
    machine.state = 'starting';
    machine.starts++;
    this.counters.starts++;
    const runtime = this.#runtime(machine, process);
    machine.runtime = runtime;
    const { timeline } = this.#deps;
    timeline.add('life', machine.index, `start ${machine.starts}`);
    if (timeline.isKept) runtime.onLog = (line) => timeline.add('log', machine.index, line);
    tap.expect(runtime.fileSystem, machine.index, (engine) => {
      machine.engine = engine;
      watchEngine(engine, this.probes);
    });
    const node = new KvdNode(this.#config(machine), runtime);
    machine.node = node;
    node.start().then(
      () => this.#started(machine, process),
      (error: Error) => this.#startFailed(machine, process, error),
    );
    void node.failed.then(() => this.#engineFailed(machine, process));
    void node.left.then(() => this.#left(machine, process));
  }

  startAll(): void {
    for (const machine of this.down) this.start(machine);
  }

  /** The process dies. `keep-all`: it alone; else the power fails, `silently` for those who are connected. */
  crash(machine: Machine, mode: CrashMode, silently: boolean): CrashReport {
    this.#end(machine, silently);
    this.#deps.tap.crashed(machine.index);
    return machine.disk.crash(mode);
  }

  /** Stops the node as an operator would; the machine is down once it has ended. */
  stop(machine: Machine): void {
    const { node, process } = machine;
    if (machine.state !== 'up' || node === undefined) return;
    collectCounters(machine, this.probes);
    machine.state = 'stopping';
    const ended = (): void => {
      if (process?.alive !== true) return;
      this.crash(machine, 'keep-all', false);
      if (machine.startsAgain) this.start(machine);
    };
    node.stop().then(ended, ended);
  }

  /** The machine gets an empty disk, or one with an old image; only while it is down. */
  replaceDisk(machine: Machine, image?: DiskImage): void {
    if (machine.state !== 'down') throw new Error(`${machine.id} is ${machine.state}`);
    this.onDiskLoss(machine);
    machine.disk.replace(image);
    machine.isRotten = false;
    this.#deps.tap.diskLost(machine.index);
    this.#deps.timeline.add('life', machine.index, image === undefined ? 'an empty disk' : 'an old image of its disk');
  }

  /** Of what was on its disk some can no longer be read: nothing that was there before is promised to be there after a restart. */
  damaged(machine: Machine, acknowledgements: Acknowledgements): void {
    acknowledgements.diskLost(machine.index);
    this.onDiskLoss(machine);
    this.#deps.tap.damaged(machine.index);
    this.#deps.timeline.add('life', machine.index, 'bits of its disk turn over');
  }

  /** What an operator does with a node whose disk reports damage. */
  replaceRotten(machine: Machine, acknowledgements: Acknowledgements): void {
    if (machine.state !== 'down') this.crash(machine, 'drop-all', false);
    acknowledgements.diskLost(machine.index);
    this.replaceDisk(machine);
    this.startLater(machine, RETRY_START_MS);
  }

  /** All nodes read through their tables now, as they do once a day. */
  readTables(): void {
    for (const { process, engine } of this.up) process?.enter(() => void engine?.verify().catch(() => {}));
  }

  startLater(machine: Machine, delayMs: number): void {
    this.#deps.scheduler.after(delayMs, { node: machine.index, kind: EVENT.fault }, () => this.start(machine));
  }

  #runtime(machine: Machine, process: HostProcess): SimulatedRuntime {
    const { scheduler, network, random } = this.#deps;
    const stream = (purpose: string) => random.stream(`${purpose} ${machine.index} life ${machine.starts}`);
    return new SimulatedRuntime({
      process,
      scheduler,
      network,
      disk: machine.disk,
      clockFault: machine.clockFault,
      random: stream('node'),
      secrets: stream('secrets'),
      tasks: stream('tasks'),
      turns: stream('turns'),
      probes: this.probes,
      hasTinySteps: this.#deps.settings.tinySteps,
    });
  }

  #config(machine: Machine): NodeConfig {
    const { n, r, w, mode, antiEntropyIntervalMs, gossipIntervalMs, timeoutMs, engine, peerSecret } = this.settings;
    const { maxValueBytes, deleteGraceMs } = this.settings;
    return {
      id: machine.id,
      host: machine.host,
      unsafeNoAuth: true,
      dataDirectory: '/data',
      clusterState: machine.clusterState,
      ...this.#waysIn(machine),
      ...(machine.datacenter !== undefined && { datacenter: machine.datacenter }),
      antiEntropyIntervalMs,
      gossipIntervalMs,
      ...(peerSecret && { peerSecret: 'a secret of the simulation' }),
      ...(maxValueBytes !== undefined && { maxValueBytes }),
      ...this.settings.sentinel,
      keepFlushedMs: this.settings.keepFlushedMs ?? 0,
      ...(deleteGraceMs !== undefined && { deleteGraceMs }),
      ...(this.settings.evicts && { notifyKeyspaceEvents: 'Ee' }),
      ...(this.settings.consistent &&
        machine.index < this.settings.nodes && { consistentDatabases: '1', shards: this.settings.shards ?? 1 }),
      consistency: { n, r, w, mode, timeoutMs, ...(this.settings.localDecisions && { decisions: 'local' }) },
      // Runs are short: with a node's own number, few of them would reach a compaction.
      engine: { level0CompactionTables: 4, ...engine },
    };
  }

  /** A newcomer asks any member. */
  #waysIn(machine: Machine): Pick<NodeConfig, 'initialMembers' | 'join'> {
    if (machine.index < this.settings.nodes) return { initialMembers: this.#members };
    const [member] = [...this.up, ...this.machines.filter(({ hasJoined }) => hasJoined)].filter(
      (each) => each !== machine,
    );
    return { initialMembers: '', join: `${member?.host ?? '10.0.0.1'}:7379` };
  }

  #started(machine: Machine, process: HostProcess): void {
    if (!process.alive || machine.state !== 'starting') return;
    machine.state = 'up';
    machine.hasJoined = true;
    this.clockSet();
  }

  /** As `kvd start` does: the node stops, in order. What only its disk has is gone with it. */
  #left(machine: Machine, process: HostProcess): void {
    if (!process.alive) return;
    this.#deps.timeline.add('life', machine.index, 'has left the cluster');
    const ended = (): void => {
      if (!process.alive) return;
      this.crash(machine, 'keep-all', false);
      this.onLeft(machine);
      this.retire(machine);
    };
    machine.state = 'stopping';
    machine.node?.stop().then(ended, ended);
  }

  #startFailed(machine: Machine, process: HostProcess, error: Error & { readonly code?: string }): void {
    if (!process.alive) return;
    // Its operator sees the message, and the disk is replaced when the fault has run its time.
    if (machine.isRotten && error.code === 'LSM_CORRUPTION') {
      this.crash(machine, 'keep-all', false);
      return;
    }
    if (error.code === undefined || DAMAGE.includes(error.code)) {
      const where = error.stack ?? error.message;
      // Thrown within a promise it would be nobody's: the tap gives it to the simulator.
      this.#deps.tap.violation ??= new InvariantViolation(
        'P durable prefix',
        `${machine.id} cannot start from its own disk: ${where}`,
      );
      return;
    }
    this.counters.failedStarts++;
    this.crash(machine, 'keep-all', false);
    this.startLater(machine, RETRY_START_MS);
  }

  #engineFailed(machine: Machine, process: HostProcess): void {
    if (!process.alive) return;
    this.counters.engineFailures++;
    this.#deps.scheduler.after(DRAIN_MS, { node: machine.index, kind: EVENT.fault }, () => {
      if (!process.alive) return;
      this.crash(machine, 'keep-all', false);
      this.startLater(machine, RETRY_START_MS);
    });
  }

  #end(machine: Machine, silently: boolean): void {
    collectCounters(machine, this.probes);
    if (machine.process !== undefined) this.#deps.network.kill(machine.process, silently);
    if (machine.state !== 'down') this.#deps.timeline.add('life', machine.index, `end of life ${machine.starts}`);
    machine.state = 'down';
    machine.node = undefined;
    machine.engine = undefined;
    this.onDeath(machine);
  }
}
