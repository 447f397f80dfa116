/**
 * The listener of the Sentinel port. It publishes that port's events, and moves clients away when this node is cut off
 * from its peers.
 *
 * A node that is cut off knows no master to send its clients to, and many clients follow no events. So the node closes
 * their connections, which every client can handle. The clients then ask the next sentinel.
 *
 * - Once a database is down, its clients are disconnected once, if a Sentinel port has sent their host here. Others stay,
 *   because they may know no other node, and may be content with a lower quorum.
 * - While all databases are down, the Sentinel port is closed. An error reply would not be enough, because several
 *   clients ask only the first sentinel that accepts them.
 */
import { DATABASES } from '@kvd/replication';
import type { Granted } from '../commands/grants.ts';
import { CHECK_MS, MasterEvents, publishTo, SentinelEvents } from '../commands/sentinel/events.ts';
import { type Master, mastersOf } from '../commands/sentinel/masters.ts';
import { isIoredis, type SentinelState } from '../messaging/sentinel-state.ts';
import { hostOf } from '../runtime/address.ts';
import type { Listener, Socket, TimerHandle } from '../runtime/runtime.ts';
import type { ClientRegistry } from '../sessions/client-registry.ts';
import type { Session } from '../sessions/session.ts';
import { FailoverDetectors } from './failover-detectors.ts';

type Services = Granted<'membership'>;

/**
 * How long a database must be down before its clients are disconnected. In this time a lost link can return, and the
 * other nodes can choose another master.
 */
const CUT_OFF_MS = 2000;

export class SentinelPort {
  readonly #services: Services;
  readonly #clients: ClientRegistry<Session>;
  readonly #state: SentinelState;
  readonly #downSinceMs = new Map<number, number>();
  /** The databases that have been down for CUT_OFF_MS. */
  readonly #cutOff = new Set<number>();
  readonly #accept: (socket: Socket) => void;
  #timer: TimerHandle | undefined;
  #listener: Listener | undefined;
  #isOpening = false;
  #isStopped = false;

  constructor(
    services: Services,
    clients: ClientRegistry<Session>,
    state: SentinelState,
    accept: (socket: Socket) => void,
  ) {
    this.#accept = accept;
    this.#services = services;
    this.#clients = clients;
    this.#state = state;
  }

  /**
   * Opens the Sentinel port, and starts to watch the state of the masters. Rejects if the port cannot be opened. A node
   * without a Sentinel port starts to watch only when a client is referred to it.
   */
  async start(): Promise<void> {
    this.#state.onReferral = () => this.#watch();
    if (this.#services.config.sentinelPort === 0) return;
    await new Promise<void>((resolve, reject) => this.#listen((error) => (error ? reject(error) : resolve())));
    this.#watch();
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== undefined) this.#services.runtime.timers.clear(this.#timer);
    this.#close();
  }

  /** Whether the client may be an ioredis that follows Sentinel's events. */
  mayFailOver(session: Session): boolean {
    return isIoredis(session) && this.#state.wasReferred(hostOf(session.address));
  }

  get #isCutOff(): boolean {
    return this.#cutOff.size === DATABASES;
  }

  #listen(done: (error?: Error) => void): void {
    const { host, sentinelPort: port } = this.#services.config;
    this.#isOpening = true;
    this.#services.runtime.network.listen({ host, port, isForClients: true }, this.#accept, (error, listener) => {
      this.#isOpening = false;
      this.#listener = listener;
      if (this.#isStopped) this.#close();
      done(error);
    });
  }

  #close(): void {
    this.#listener?.close(() => {});
    this.#listener = undefined;
  }

  /**
   * Closes the Sentinel port while this node is cut off, and reopens it afterwards. If another process has taken the
   * port while it was closed, each call tries again.
   */
  #openOrClose(): void {
    const { config, runtime } = this.#services;
    if (this.#isCutOff) return this.#close();
    if (config.sentinelPort === 0 || this.#listener !== undefined || this.#isOpening) return;
    this.#listen((error) => {
      if (error) this.#clients.warnings.warn(runtime, 'sentinel-port-not-opened', '', { error: error.message });
    });
  }

  #watch(): void {
    if (this.#timer !== undefined || this.#isStopped) return;
    const services = this.#services;
    const detectors = new FailoverDetectors(services, this.#clients, this.#state);
    const publish = publishTo(this.#state.events, { except: (topic) => detectors.subscribersOf(topic) });
    const masterEvents = new MasterEvents(services, publish);
    const sentinelEvents = new SentinelEvents(services, this.#state, publish);
    const check = (): void => {
      this.#timer = services.runtime.timers.set(CHECK_MS, check);
      const masters = mastersOf(services);
      masterEvents.check(masters);
      detectors.check(masters);
      sentinelEvents.check(masters);
      this.#checkCutOff(masters);
      this.#openOrClose();
    };
    check();
  }

  #checkCutOff(masters: readonly Master[]): void {
    const nowMs = this.#services.runtime.clock.monotonicMs();
    const lost: number[] = [];
    for (const { database, isDown } of masters.slice(0, DATABASES)) {
      if (!isDown) {
        this.#downSinceMs.delete(database);
        this.#cutOff.delete(database);
        continue;
      }
      const sinceMs = this.#downSinceMs.get(database) ?? nowMs;
      this.#downSinceMs.set(database, sinceMs);
      if (nowMs - sinceMs >= CUT_OFF_MS && !this.#cutOff.has(database)) lost.push(database);
    }
    if (lost.length === 0) return;
    for (const database of lost) this.#cutOff.add(database);
    this.#disconnectClientsOf(lost);
  }

  #disconnectClientsOf(databases: readonly number[]): void {
    const leaving = [...this.#clients.sessions()].filter(({ sentinel, database, address }) =>
      sentinel === undefined
        ? databases.includes(database) && this.#state.wasReferred(hostOf(address))
        : this.#isCutOff,
    );
    for (const session of leaving) session.kill();
    this.#services.runtime.log(leaving.length > 0 ? 'warn' : 'info', 'sentinel-cut-off', {
      databases: databases.join(','),
      disconnected: leaving.length,
      why: 'this node reaches too few others, so clients of Sentinel must use another one',
    });
  }
}
