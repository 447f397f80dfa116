/**
 * The listeners for Redis clients: accepts connections, bounds them, and ends them all when the node stops. The client port
 * and the Sentinel port share their users and limits.
 */
import { encodeReply, failure, RespWriter } from '@kvd/redis';
import type { RingChanged } from '../cluster/placement.ts';
import { memberReport } from '../commands/cluster/reports.ts';
import type { Granted } from '../commands/grants.ts';
import type { DatabaseServices } from '../database/database.ts';
import { runDetached } from '../database/scripts/node-commands.ts';
import { NodeError } from '../errors.ts';
import type { SentinelState } from '../messaging/sentinel-state.ts';
import { memoryPlan } from '../resources/memory-plan.ts';
import { NextStep } from '../runtime/next-step.ts';
import type { Listener, Socket, TimerHandle } from '../runtime/runtime.ts';
import { ClientRegistry } from '../sessions/client-registry.ts';
import { Session } from '../sessions/session.ts';
import { AUTHENTICATION_MS, CONNECTIONS_MAX, STALL_LOOK_MS, UNAUTHENTICATED_MAX } from '../settings/client-limits.ts';
import { liveSettings } from '../settings/live-settings.ts';
import { Connection, type ConnectionOwner } from './connection.ts';
import { beginsToLeave, leaveNotice } from './leave-notice.ts';
import { SentinelPort } from './sentinel-port.ts';

/**
 * The steps of a stop, in milliseconds from its start. A client that loses its connection resends every unanswered
 * command, and some clients resend their whole pipeline. So the server first keeps running the commands that it
 * receives. Then it refuses them. Then it answers the commands that are still running with an error. Only a client that
 * does not read or finish its command is cut off.
 */
const STOP = { lookEveryMs: 10, refuseMs: 1000, abandonMs: 2000, cutOffMs: 3000 } as const;

/** How long a rejected client has to read the reason. */
const TURNED_AWAY_MS = 250;
/**
 * If more rejected connections than this are open, a newly rejected client has only CROWD_AWAY_MS to read its error.
 */
const TURNED_AWAY_MAX = 32;
const CROWD_AWAY_MS = 5;

/**
 * The number of connections that are flushed between two checks of the turn's time budget. Long replies and new
 * commands check the budget themselves.
 */
const FLUSHED_AT_ONCE = 8;

/**
 * The size of each member's range of client IDs. The ranges do not overlap, so a CLIENT TRACKING REDIRECT through a
 * load balancer cannot name the wrong client.
 */
const IDS_PER_MEMBER = 1_000_000_000;
const TOO_MANY = encodeReply(failure('ERR max number of clients reached'), 2);
const OUT_OF_MEMORY = encodeReply(
  failure(
    'ERR max number of clients reached: this kvd node has no memory for more TLS clients; raise max-memory-bytes, add nodes, or use smaller connection pools',
  ),
  2,
);
/**
 * The error for a client that protected mode rejects. The first two sentences are those of Redis, because clients match
 * on them. The advice is kvd's own.
 */
const DENIED = encodeReply(
  failure(
    'DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user. In this mode connections are only accepted from the loopback interface. If you want to connect from external computers to kvd you may adopt one of the following solutions: 1) Set a password: start the node with --requirepass-file. A single node also takes CONFIG SET requirepass from the loopback interface, which holds until it ends. 2) Where everybody who can reach the node is trusted, start it with --unsafe-no-auth.',
  ),
  2,
);

/**
 * The views of the node (grants.ts) that the server needs to admit clients, to answer other members' requests for
 * statistics, and to run the Sentinel port.
 */
export const SERVER_VIEWS = ['backups', 'membership', 'observers', 'security', 'status'] as const;
type ServerServices = Granted<(typeof SERVER_VIEWS)[number]>;

export class RespServer implements ConnectionOwner {
  /** The services that the connections use. */
  readonly services: DatabaseServices;
  readonly #node: ServerServices;
  readonly writer = new RespWriter();
  readonly clients: ClientRegistry<Session>;
  readonly #connections = new Set<Connection>();
  readonly #inPlainText = new WeakSet<Connection>();
  /**
   * The timer of the periodic check for clients that read or send nothing. It is off while there are no connections.
   */
  readonly #look: NextStep;
  /** Unauthenticated connections, each with the timer that ends it. */
  readonly #unauthenticated = new Map<Connection, TimerHandle>();
  #turnedAway = 0;
  /**
   * The highest number of simultaneous connections so far. Up to this number, new connections reuse the memory that the
   * process has kept from closed connections.
   */
  #connectionsPeak = 0;
  readonly #toFlush: Connection[] = [];
  #listener: Listener | undefined;
  #sentinelPort: SentinelPort | undefined;
  /**
   * The last client ID that was given out on the Sentinel port. These IDs count down to avoid those of the client port,
   * which may come from another process.
   */
  #sentinelNumber = IDS_PER_MEMBER;
  #emptied: (() => void) | undefined;

  /** `clientsMax`: the most clients connected at once. `settings`: the settings of this node's previous server. */
  constructor(services: ServerServices, clientsMax = CONNECTIONS_MAX, settings = liveSettings()) {
    this.#node = services;
    this.services = services.inDatabase(0);
    this.clients = new ClientRegistry<Session>(clientsMax, services.config.maxMemoryBytes, settings, services);
    services.scriptBridge.inspect = (database, args) => runDetached(services.inDatabase(database), this.clients, args);
    this.#look = new NextStep(services.runtime.timers, () => {
      this.#look.after(STALL_LOOK_MS);
      const nowMs = services.runtime.clock.monotonicMs();
      for (const connection of this.#connections) connection.look(nowMs);
    });
  }

  /** The port that the server listens on. Available after `start`. */
  get port(): number {
    if (this.#listener === undefined) throw new NodeError('NODE_NOT_STARTED', 'the server has not been started');
    return this.#listener.port;
  }

  /** Starts to listen on the client port. Rejects with NODE_PORT_IN_USE or NODE_LISTEN. */
  start(): Promise<void> {
    const { host, port } = this.#node.config;
    return new Promise((resolve, reject) => {
      this.#node.runtime.network.listen(
        { host, port, isForClients: true },
        (socket) => this.accept(socket),
        (error, listener) => {
          if (listener === undefined) return reject(listenError(error, host, port));
          this.#listener = listener;
          this.#node.reports.own = () => memberReport(this.#node, this.clients);
          resolve();
        },
      );
    });
  }

  /** Call it after `start`. Listens on the Sentinel port, if there is one. Rejects with NODE_PORT_IN_USE or NODE_LISTEN. */
  async startSentinel(state: SentinelState): Promise<void> {
    const { host, sentinelPort: port } = this.#node.config;
    this.#sentinelPort = new SentinelPort(this.#node, this.clients, state, (socket) => this.accept(socket, state));
    await this.#sentinelPort.start().catch((error: Error) => {
      throw listenError(error, host, port, '--sentinel-port');
    });
  }

  /** Takes no more connections, and ends each one once the commands that it has received are answered. */
  async stop(): Promise<void> {
    this.#sentinelPort?.stop();
    const listener = this.#listener;
    if (listener === undefined) return;
    this.#listener = undefined;
    this.#node.reports.own = undefined;
    await new Promise<void>((resolve) => listener.close(resolve));
    const { clock, timers } = this.#node.runtime;
    const startedMs = clock.monotonicMs();
    const look = (): void => {
      timer = timers.set(STOP.lookEveryMs, look);
      this.#windDown(clock.monotonicMs() - startedMs);
    };
    let timer = timers.set(STOP.lookEveryMs, look);
    await new Promise<void>((resolve) => {
      this.#emptied = resolve;
      if (this.#connections.size === 0) resolve();
    });
    timers.clear(timer);
  }

  #windDown(elapsedMs: number): void {
    const { pause } = this.clients;
    // Commands that CLIENT PAUSE holds back must not run, but they need a reply.
    if (elapsedMs >= STOP.refuseMs || pause.isOn) for (const each of this.#connections) each.refuseCommands();
    pause.end(this.#node.runtime);
    for (const connection of [...this.#connections]) {
      if (elapsedMs >= STOP.abandonMs) connection.scheduler.abandon();
      connection.finishIfCaughtUp();
      if (elapsedMs >= STOP.cutOffMs) connection.destroy();
    }
  }

  /**
   * Handles a new ring. If this node is about to leave the cluster, notifies the clients that have asked for
   * maintenance notifications. Also closes the connections that lack the required protection.
   */
  ringChanged({ before, after }: RingChanged): void {
    const notice = beginsToLeave(this.#node, before, after) ? leaveNotice(this.#node) : undefined;
    if (notice !== undefined) for (const connection of this.#connections) connection.notify(notice);
    this.closeUnprotected();
  }

  /** Closes the connections that have less protection than another member requires. */
  closeUnprotected(): void {
    const { protection } = this.#node;
    if (protection.refusalOf(true) === undefined) return;
    for (const connection of [...this.#connections])
      if (protection.refusalOf(this.#inPlainText.has(connection)) !== undefined) connection.destroy();
  }

  /** Schedules a flush of the connection's output. Each connection is flushed at most once per turn. */
  flushLater(connection: Connection): void {
    if (connection.isFlushAwaited) return;
    connection.isFlushAwaited = true;
    this.#toFlush.push(connection);
    if (this.#toFlush.length === 1) this.#node.runtime.timers.defer(this.#flush);
  }

  authenticationChanged(connection: Connection): void {
    if (connection.session.authenticated) this.#forgetUnauthenticated(connection);
    else this.#addUnauthenticated(connection);
  }

  closed(connection: Connection): void {
    this.#forgetUnauthenticated(connection);
    this.clients.remove(connection.session);
    void this.#node.checkpoints.end(connection.session);
    this.#connections.delete(connection);
    if (this.#connections.size > 0) return;
    this.#look.cancel();
    this.#emptied?.();
  }

  readonly #flush = (): void => {
    const { scheduler, runtime } = this.#node;
    const nowMs = runtime.clock.monotonicMs();
    // Connections that are added to `#toFlush` during this loop wait for the next turn.
    let done = 0;
    for (const count = this.#toFlush.length; done < count;) {
      const connection = this.#toFlush[done++] as Connection;
      connection.isFlushAwaited = false;
      connection.flush(nowMs);
      if (done % FLUSHED_AT_ONCE === 0 && scheduler.isSpent) break;
    }
    this.#toFlush.splice(0, done);
    if (this.#toFlush.length > 0) runtime.timers.defer(this.#flush);
  };

  /** Serves a client, unless a limit or protected mode refuses it. `sentinel` is given on the Sentinel port. */
  accept(socket: Socket, sentinel?: SentinelState): void {
    if (this.#connections.size >= this.clients.most || this.#listener === undefined) {
      return this.#turnAway(socket, TOO_MANY);
    }
    const { access, runtime } = this.#node;
    if (this.#lacksMemory()) {
      const fields = { clients: this.#connections.size, todo: 'raise max-memory-bytes, or use fewer connections' };
      this.clients.warnings.warn(runtime, 'client-memory-exhausted', '', fields);
      return this.#turnAway(socket, OUT_OF_MEMORY);
    }
    if (access.isDenied(socket.remoteAddress)) return this.#turnAway(socket, DENIED);
    const isPlainText = socket.isPlainText === true;
    const refusal = this.#node.protection.refusalOf(isPlainText);
    if (refusal !== undefined) {
      this.clients.warnings.warn(runtime, 'client-unprotected', '', { client: socket.remoteAddress, why: refusal });
      return this.#turnAway(socket, encodeReply(failure(refusal), 2));
    }
    if (access.needsPassword && this.#unauthenticated.size >= UNAUTHENTICATED_MAX) this.#endOldestUnauthenticated();
    const memberNumber = this.#node.ring().member(this.#node.config.id)?.number ?? 1;
    const number = sentinel === undefined ? (socket.number ?? this.clients.nextId()) : --this.#sentinelNumber;
    const session = new Session({
      id: (memberNumber - 1) * IDS_PER_MEMBER + number,
      sentinel,
      address: socket.remoteAddress,
      clients: this.clients,
      nowMs: runtime.clock.monotonicMs(),
      authenticated: !access.needsPassword,
    });
    this.clients.add(session);
    const connection = new Connection(this, socket, session);
    this.#connections.add(connection);
    if (isPlainText) this.#inPlainText.add(connection);
    this.#connectionsPeak = Math.max(this.#connectionsPeak, this.#connections.size);
    if (!this.#look.isDue) this.#look.after(STALL_LOOK_MS);
    if (!session.authenticated) this.#addUnauthenticated(connection);
  }

  #lacksMemory(): boolean {
    const { config, runtime } = this.#node;
    const { assuredTlsClients, crowdedBytes } = memoryPlan(config);
    if (config.tlsCertFile === '' || this.#connections.size < Math.max(assuredTlsClients, this.#connectionsPeak))
      return false;
    return (runtime.processUsage?.().residentBytes ?? 0) > crowdedBytes;
  }

  mayFailOver(session: Session): boolean {
    return this.#sentinelPort?.mayFailOver(session) === true;
  }

  #addUnauthenticated(connection: Connection): void {
    const timer = this.#node.runtime.timers.set(AUTHENTICATION_MS, () => connection.destroy());
    this.#unauthenticated.set(connection, timer);
  }

  /**
   * Closes the oldest unauthenticated connection to make room for a new connection. If new connections were refused
   * instead, idle sockets could keep all new clients out.
   */
  #endOldestUnauthenticated(): void {
    const [oldest] = this.#unauthenticated.keys();
    if (oldest === undefined) return;
    this.#forgetUnauthenticated(oldest);
    this.clients.connectionsRefused++;
    const { address } = oldest.session;
    this.clients.warnings.warn(this.#node.runtime, 'client-logins-too-many', '', { client: address });
    oldest.destroy();
  }

  #forgetUnauthenticated(connection: Connection): void {
    const timer = this.#unauthenticated.get(connection);
    if (timer === undefined) return;
    this.#node.runtime.timers.clear(timer);
    this.#unauthenticated.delete(connection);
  }

  #turnAway(socket: Socket, words: Uint8Array): void {
    this.clients.connectionsRefused++;
    this.#turnedAway++;
    socket.handle({ data: () => {}, closed: () => this.#turnedAway-- });
    socket.write(words);
    socket.end();
    // Wait less when many are rejected: each holds a file descriptor that somebody else may need.
    const waitMs = this.#turnedAway > TURNED_AWAY_MAX ? CROWD_AWAY_MS : TURNED_AWAY_MS;
    this.#node.runtime.timers.set(waitMs, () => socket.destroy());
  }
}

/** The error for a client port that cannot be listened on. */
export function listenError(
  error: (Error & { readonly code?: string }) | undefined,
  host: string,
  port: number,
  flag = '--port',
): NodeError {
  if (error?.code === 'EADDRINUSE') {
    const text = `port ${port} on ${host} is taken by another process; choose another with ${flag}`;
    return new NodeError('NODE_PORT_IN_USE', text, { cause: error });
  }
  const text = `cannot listen on ${host}:${port}: ${error?.message ?? 'for an unknown reason'}`;
  return new NodeError('NODE_LISTEN', text, { cause: error });
}
