/**
 * A cluster for a test that says itself what happens: no drawn faults, no drawn work, the same nodes over the same simulated world.
 * What is stored and read is checked on the way as in every seed.
 */
import type { Network } from '../../../packages/node/src/runtime/runtime.ts';
import { Acknowledgements } from '../observers/acknowledgements.ts';
import { checkFinal, unrest } from '../checkers.ts';
import { Clients } from '../clients.ts';
import type { ClientSocket } from '../world/client-socket.ts';
import { Cluster, type Machine, machinesOf } from '../world/cluster.ts';
import { allowGlobals, forbidGlobals } from '../world/forbidden-globals.ts';
import { History } from '../models/history.ts';
import { SeedRandom } from '../world/random.ts';
import { EVENT, Scheduler } from '../world/scheduler.ts';
import type { Schedule } from '../schedule.ts';
import { HostProcess } from '../world/host-process.ts';
import { SimulatedNetwork } from '../world/simulated-network.ts';
import { BEGINNING_MS } from '../world/simulated-runtime.ts';
import { installTap, StoreTap } from '../observers/store-tap.ts';
import { drawSettings, type Settings } from '../swarm.ts';
import { Timeline } from '../runner/timeline.ts';
import type { Reply } from '../workloads/kind.ts';

const LIMIT_MS = 600_000;

export class Scenario {
  readonly cluster: Cluster;
  readonly network: SimulatedNetwork;
  readonly #scheduler: Scheduler;
  readonly #history = new History();
  readonly #tap: StoreTap;
  readonly #acknowledgements: Acknowledgements;
  readonly #clients: Clients;
  readonly #uninstall: () => void;

  constructor(seed: number, settings: Partial<Settings>) {
    const random = new SeedRandom(seed);
    const scheduler = new Scheduler({ random: random.stream('ties'), enter: forbidGlobals, leave: allowGlobals });
    const schedule: Schedule = {
      version: 1,
      seed,
      settings: { ...drawSettings(random.stream('settings')), engine: {}, timeoutMs: 2000, spares: 0, ...settings },
      operations: [],
      faults: [],
    };
    const timeline = new Timeline(false, () => scheduler.nowMs);
    const history = this.#history;
    history.forgotten.graceMs = schedule.settings.deleteGraceMs ?? Number.POSITIVE_INFINITY;
    const tap = new StoreTap(history, machinesOf(schedule.settings), () => BEGINNING_MS + scheduler.nowMs);
    const network = new SimulatedNetwork(scheduler, random.stream('network'));
    const cluster = new Cluster({ scheduler, network, tap, random, settings: schedule.settings, timeline });
    const acknowledgements = new Acknowledgements(history, tap, scheduler);
    this.#acknowledgements = acknowledgements;
    this.cluster = cluster;
    this.network = network;
    this.#scheduler = scheduler;
    this.#tap = tap;
    this.#clients = new Clients({ cluster, scheduler, history, acknowledgements, tap, timeline, schedule });
    this.#uninstall = installTap(tap);
  }

  /** Always, at the end. */
  end(): void {
    this.#uninstall();
  }

  get nowMs(): number {
    return this.#scheduler.nowMs;
  }

  machine(index: number): Machine {
    return this.cluster.machines[index] as Machine;
  }

  /** The generation of the database that the machine has stored durably. */
  generationOnDisk(index: number, database: number): number {
    return this.#tap.holdings[index]?.table.durable.generationOf(database) ?? 0;
  }

  async boot(): Promise<void> {
    this.cluster.startAll();
    await this.until(() => this.cluster.up.length === this.cluster.machines.length);
  }

  /** Virtual time goes on until the condition holds. */
  async until(condition: () => boolean): Promise<void> {
    const reached = await this.#scheduler.run(() => this.#tap.violation !== undefined || condition(), LIMIT_MS);
    if (this.#tap.violation !== undefined) throw this.#tap.violation;
    if (!reached) throw new Error('did not come about in ten virtual minutes');
  }

  async wait(durationMs: number): Promise<void> {
    const endMs = this.#scheduler.nowMs + durationMs;
    await this.until(() => this.#scheduler.nowMs >= endMs);
  }

  /** Sends a command to a node, as a client's first on a new connection. */
  send(machine: Machine, ...words: string[]): Promise<Reply> {
    return this.connect(machine)(words);
  }

  /** Opens a connection, and returns a function that sends one command on it. */
  connect(machine: Machine): (words: readonly string[]) => Promise<Reply> {
    const call = this.#clients.connect(machine);
    return async (words) => {
      const replies: Reply[] = [];
      call(words, (reply) => replies.push(reply));
      await this.until(() => replies.length > 0);
      return replies[0] as Reply;
    };
  }

  /** Opens a connection that carries bytes. */
  open(machine: Machine): ClientSocket {
    return this.#clients.open(machine);
  }

  /** The network of a client's host, which reaches the ports of the nodes. */
  networkOfClient(host: string): Network {
    this.network.powerOn(host);
    return this.network.networkOf(new HostProcess(host, -1, this.#scheduler));
  }

  later(delayMs: number, callback: () => void): void {
    this.#scheduler.after(delayMs, { node: -1, kind: EVENT.harness }, callback);
  }

  /** Sends a command, and does not wait for its reply. */
  begin(machine: Machine, ...words: string[]): void {
    this.call(machine, words, () => {});
  }

  /** Sends a command on a new connection, beside any others. */
  call(machine: Machine, words: readonly string[], done: (reply: Reply) => void, database = 0): void {
    this.#clients.command(machine, words, done, database);
  }

  /** Opens a connection, and returns a function that sends a command on it without running the simulation. */
  connection(machine: Machine): (words: readonly string[], done: (reply: Reply) => void) => void {
    return this.#clients.connect(machine);
  }

  /** Flips bits in one of the machine's tables. */
  corrupt(machine: Machine, where: number): void {
    machine.disk.rot(1, where);
    this.expectCorruption(machine);
  }

  /** Tells the checkers that the machine may lose data. */
  expectCorruption(machine: Machine): void {
    this.cluster.damaged(machine, this.#acknowledgements);
  }

  /** Nobody on one side hears the other. */
  cut(one: readonly Machine[], other: readonly Machine[]): void {
    for (const a of one) {
      for (const b of other) {
        this.network.cut(a.host, b.host);
        this.network.cut(b.host, a.host);
      }
    }
  }

  /** All hear each other again, and in time all owners have the same. Every invariant of a cluster at rest is checked. */
  async heal(): Promise<void> {
    this.network.mendAll();
    await this.until(() => unrest(this.cluster, this.#history) === undefined);
    checkFinal(this.cluster, this.#history, this.#acknowledgements, []);
  }
}
