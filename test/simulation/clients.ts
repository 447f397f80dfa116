/**
 * Clients. Each is one connection's worth of a program: it enters a node at the command table, waits for the reply, its own timeout
 * or the end of the connection, and goes on with its next operation when that is due, at that node or another.
 */
import { resolveFor } from '../../packages/node/src/clients/command-intake.ts';
import type { DatabaseServices } from '../../packages/node/src/database/database.ts';
import { run } from '../../packages/node/src/database/run-command.ts';
import { ClientRegistry } from '../../packages/node/src/sessions/client-registry.ts';
import { Session } from '../../packages/node/src/sessions/session.ts';
import type { History } from './models/history.ts';
import type { Acknowledgements } from './observers/acknowledgements.ts';
import { ServiceTap } from './observers/service-tap.ts';
import type { StoreTap } from './observers/store-tap.ts';
import type { Timeline } from './runner/timeline.ts';
import type { Operation, Schedule } from './schedule.ts';
import { asConsistent } from './workloads/consistent.ts';
import { workloadKind } from './workloads/index.ts';
import { isError, LOST, type Reply, type Step, textOf } from './workloads/kind.ts';
import { ClientSocket } from './world/client-socket.ts';
import type { Cluster, Machine } from './world/cluster.ts';
import { whole } from './world/encoded-reply.ts';
import type { HostProcess } from './world/host-process.ts';
import { EVENT, type Scheduler } from './world/scheduler.ts';
import { digestOf } from './world/trace-hash.ts';

export interface ClientsWorld {
  readonly cluster: Cluster;
  readonly scheduler: Scheduler;
  readonly history: History;
  readonly acknowledgements: Acknowledgements;
  readonly tap: StoreTap;
  readonly timeline: Timeline;
  readonly schedule: Schedule;
}

export interface ClientCounters {
  /** Operations, by how they ended: `ok`, `error`, `lost` (the node died, or said nothing in time). */
  readonly operations: Record<'ok' | 'error' | 'lost', number>;
  readonly kinds: Record<string, number>;
  commands: number;
}

/** A reply that takes longer never comes: the client goes on elsewhere. */
const TIMEOUT_MS = 12_000;
/** A connection that ends is noticed after this. */
const NOTICE_MS = 0.5;

/** Of one life of a node. */
export interface Connection {
  readonly machine: Machine;
  readonly process: HostProcess;
  readonly session: Session;
  readonly services: DatabaseServices;
}

interface WaitingCall {
  readonly machine: Machine;
  readonly lost: () => void;
}

export class Client {
  readonly number: number;
  readonly isCausal: boolean;
  connection: Connection | undefined;

  constructor(number: number, isCausal: boolean) {
    this.number = number;
    this.isCausal = isCausal;
  }

  /** The time that the node goes by to which it is connected. */
  nowMs(): number | undefined {
    const machine = this.connection?.machine;
    return machine?.isUp ? machine.node?.services.nowMs() : undefined;
  }
}

export class Clients {
  readonly counters: ClientCounters = { operations: { ok: 0, error: 0, lost: 0 }, kinds: {}, commands: 0 };
  readonly #world: ClientsWorld;
  readonly #taps: ServiceTap;
  readonly #registries = new WeakMap<HostProcess, ClientRegistry>();
  readonly #waiting = new Set<WaitingCall>();
  readonly #queues = new Map<number, Operation[]>();
  readonly #clients = new Map<number, Client>();
  #active = 0;
  #left = 0;
  #startMs = 0;
  #isStopped = false;

  constructor(world: ClientsWorld) {
    this.#world = world;
    this.#taps = new ServiceTap(world);
    world.cluster.onDeath = (machine) => this.#died(machine);
  }

  /** Every operation of the schedule has ended, or never will. */
  get isQuiet(): boolean {
    return this.#active === 0 && (this.#left === 0 || this.#isStopped);
  }

  start(): void {
    const { scheduler, schedule } = this.#world;
    this.#startMs = scheduler.nowMs;
    this.#left = schedule.operations.length;
    for (const operation of schedule.operations) {
      const queue = this.#queues.get(operation.client);
      if (queue === undefined) this.#queues.set(operation.client, [operation]);
      else queue.push(operation);
    }
    for (const [number, queue] of this.#queues) {
      queue.reverse();
      this.#next(this.#client(number));
    }
  }

  /** No new operations. */
  stop(): void {
    this.#isStopped = true;
  }

  /** One that is no part of the schedule, by a client of its own: it starts now, at that machine or any. */
  extra(operation: Operation, machine?: Machine): void {
    this.#active++;
    const client = new Client(operation.client, false);
    if (machine !== undefined) this.#connectTo(client, machine);
    const fitting = this.#world.schedule.settings.consistent ? asConsistent(operation) : operation;
    this.#run(client, { ...fitting, moves: machine === undefined }, () => {
      this.#active--;
    });
  }

  /** A connection of the same program to another node than the client's own. */
  #elsewhere({ connection, number }: Client, place: number): Step['call'] | undefined {
    const others = this.#world.cluster.up.filter((machine) => machine !== connection?.machine);
    const machine = others[Math.floor(place * others.length)];
    const other = new Client(number, false);
    if (machine === undefined || !this.#connectTo(other, machine)) return undefined;
    return (words, done) => this.#call(other, words, done);
  }

  /** A command at a machine, outside of the count. */
  command(machine: Machine, words: readonly string[], done: (reply: Reply) => void, database = 0): void {
    const client = new Client(-1, false);
    if (!this.#connectTo(client, machine)) return done(LOST);
    if (client.connection !== undefined) client.connection.session.database = database;
    this.#call(client, words, done);
  }

  /** Opens a connection, and returns a function that sends one command on it. */
  connect(machine: Machine): (words: readonly string[], done: (reply: Reply) => void) => void {
    const client = new Client(-1, false);
    this.#connectTo(client, machine);
    return (words, done) => this.#call(client, words, done);
  }

  /** Opens a connection that carries bytes. The machine must be up. */
  open(machine: Machine): ClientSocket {
    const client = new Client(-1, false);
    this.#connectTo(client, machine);
    return socketOf(client.connection as Connection);
  }

  #client(number: number): Client {
    const known = this.#clients.get(number);
    if (known !== undefined) return known;
    const client = new Client(number, number < this.#world.schedule.settings.causalClients);
    this.#clients.set(number, client);
    return client;
  }

  #next(client: Client): void {
    const { scheduler } = this.#world;
    const queue = this.#queues.get(client.number) ?? [];
    const operation = queue.at(-1);
    if (operation === undefined || this.#isStopped) return;
    const waitMs = Math.max(0, this.#startMs + operation.atMs - scheduler.nowMs);
    scheduler.after(waitMs, { node: -1, kind: EVENT.client, digest: client.number }, () => {
      if (this.#isStopped) return;
      queue.pop();
      this.#active++;
      this.#run(client, operation, () => {
        this.#active--;
        this.#left--;
        this.#next(client);
      });
    });
  }

  #run(client: Client, operation: Operation, ended: () => void): void {
    const { kinds, operations } = this.counters;
    const { scheduler, timeline } = this.#world;
    kinds[operation.kind] = (kinds[operation.kind] ?? 0) + 1;
    let isOver = false;
    const end = (reply: Reply): void => {
      if (isOver) return;
      isOver = true;
      const how = reply === LOST ? 'lost' : isError(reply) ? 'error' : 'ok';
      operations[how]++;
      timeline.operationEnded(operation, how, reply);
      if (how === 'lost') client.connection = undefined;
      scheduler.note({ node: client.number, kind: EVENT.command, digest: digestOf(textOf(reply)) });
      ended();
    };
    if (!this.#connect(client, operation)) return end(LOST);
    timeline.operationBegan(operation, client.connection?.machine.index ?? -1);
    workloadKind(operation.kind).run(this.#step(client, operation, end), operation.parameters);
  }

  #step(client: Client, operation: Operation, end: (reply: Reply) => void): Step {
    const { history, tap, cluster, schedule, scheduler } = this.#world;
    return {
      operation,
      client,
      history,
      tap,
      cluster,
      settings: schedule.settings,
      nowMs: () => scheduler.nowMs,
      call: (words, done) => this.#call(client, words, done),
      pipeline: (place, commands, done) => this.#pipeline(client.number, place, commands, done),
      open: (place) => {
        const connection = this.#another(client.number, place)?.connection;
        return connection && { socket: socketOf(connection), machine: connection.machine };
      },
      move: (place) => {
        client.connection = undefined;
        const { up } = cluster;
        const machine = up[Math.floor(place * up.length)];
        return machine !== undefined && this.#connectTo(client, machine);
      },
      elsewhere: (place) => this.#elsewhere(client, place),
      wait: (delayMs, callback) =>
        void scheduler.after(delayMs, { node: -1, kind: EVENT.client, digest: client.number }, callback),
      end,
    };
  }

  /** Keeps its connection, if that stands and nothing draws it away. */
  #connect(client: Client, { place, moves }: Operation): boolean {
    const { up } = this.#world.cluster;
    const popular = up.find(({ isPopular }) => isPopular);
    const isLost = client.connection?.machine.isUp !== true || !client.connection.process.alive;
    if (!isLost && !moves && (popular === undefined || place < 0.5)) return true;
    client.connection = undefined;
    const machine = popular ?? up[Math.floor(place * up.length)];
    return machine !== undefined && this.#connectTo(client, machine);
  }

  #connectTo(client: Client, machine: Machine): boolean {
    const services = machine.isUp ? machine.node?.services : undefined;
    const { process } = machine;
    if (services === undefined || process === undefined) return false;
    const session = new Session({ clients: this.#registryOf(process) });
    client.connection = { machine, process, session, services: this.#taps.tapped(services, machine, client.isCausal) };
    if (client.isCausal) this.#call(client, ['KVD.SESSION', 'CAUSAL', 'ON'], () => {});
    return true;
  }

  /** One life of a node has one. */
  #registryOf(process: HostProcess): ClientRegistry {
    const known = this.#registries.get(process);
    if (known !== undefined) return known;
    const registry = new ClientRegistry();
    this.#registries.set(process, registry);
    return registry;
  }

  #pipeline(
    number: number,
    place: number,
    commands: readonly (readonly string[])[],
    done: (reply: Reply) => void,
  ): void {
    const client = this.#another(number, place);
    if (client === undefined) return done(LOST);
    this.#request(client, done, (connection, settle) => {
      const socket = socketOf(connection);
      socket.onValue = () => {
        if (socket.received.length < commands.length) return;
        socket.destroy();
        settle(socket.received);
      };
      socket.send(...commands);
    });
  }

  /** A new connection of the same program, to a node by `place` in [0, 1). */
  #another(number: number, place: number): Client | undefined {
    const { up } = this.#world.cluster;
    const machine = up[Math.floor(place * up.length)];
    const client = new Client(number, false);
    return machine !== undefined && this.#connectTo(client, machine) ? client : undefined;
  }

  #call(client: Client, words: readonly string[], done: (reply: Reply) => void): void {
    const args = words.map((word) => Buffer.from(word, 'latin1'));
    this.#request(client, done, ({ services, session }, settle) => {
      const call = {
        services: session.servicesOf(services),
        session,
        protocol: session.protocol,
        args,
        overrides: undefined,
        local: false,
      };
      run(resolveFor(call.services, session, args, 0), { ...call, reply: (reply) => whole(reply, settle) });
    });
  }

  /** Calls `send` inside the node's process. `done` gets its reply, or LOST. */
  #request(
    client: Client,
    done: (reply: Reply) => void,
    send: (connection: Connection, settle: (reply: Reply) => void) => void,
  ): void {
    const { connection } = client;
    const { scheduler } = this.#world;
    if (connection === undefined) return done(LOST);
    const { machine, process } = connection;
    if (!process.alive) return done(LOST);
    this.counters.commands++;
    const settle = (reply: Reply): void => {
      if (!this.#waiting.delete(waiting)) return;
      scheduler.cancel(timeout);
      if (reply === LOST && client.connection === connection) client.connection = undefined;
      done(reply);
    };
    const waiting: WaitingCall = { machine, lost: () => settle(LOST) };
    this.#waiting.add(waiting);
    const label = { node: -1, kind: EVENT.client, digest: client.number };
    const timeout = scheduler.after(TIMEOUT_MS, label, () => settle(LOST));
    process.enter(() => send(connection, settle));
  }

  /** Whoever waits for a reply learns that there will be none. */
  #died(machine: Machine): void {
    const { scheduler } = this.#world;
    const lost = [...this.#waiting].filter((call) => call.machine === machine);
    if (lost.length === 0) return;
    scheduler.after(NOTICE_MS, { node: -1, kind: EVENT.client }, () => {
      for (const call of lost) call.lost();
    });
  }
}

function socketOf({ process, services, session }: Connection): ClientSocket {
  return new ClientSocket({ process, services, clients: session.clients });
}
