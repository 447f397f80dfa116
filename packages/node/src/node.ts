/**
 * One node: builds the parts, starts and stops them in order. The steps are in lifecycle/.
 *
 *   engine ─► local state (identity, ring, incarnation) ─► replica ─► transport ─► driver ─► RESP server
 */
import { promisify } from 'node:util';
import { DEFAULTS, type Engine } from '@kvd/lsm';
import { type HybridTime, SLOT_MAX } from '@kvd/replication';
import type { Ring } from '@kvd/ring';
import type { Phase } from './admin/http.ts';
import type { MetricSources } from './admin/metrics.ts';
import { RenameRecovery } from './always-writable/commands/steps/rename-recovery.ts';
import { QuorumDriver } from './always-writable/driver/quorum-driver.ts';
import { RespServer, SERVER_VIEWS } from './clients/server.ts';
import { Applicants } from './cluster/applicants.ts';
import { Cluster } from './cluster/cluster.ts';
import { checkFormat } from './cluster/directory/directory-format.ts';
import {
  type FirstStart,
  type LocalState,
  type Outgrown,
  openLocalState,
  outgrow,
} from './cluster/directory/local-state.ts';
import { dialledHost, whoIsThere } from './cluster/member-addresses.ts';
import { readHealth } from './cluster/replicas/rebuild-progress.ts';
import { buildCommandTable } from './commands/command-table.ts';
import { announcePort } from './commands/cluster/cluster-ports.ts';
import { withViews } from './commands/grants.ts';
import { CONFIG_VIEWS, takeSettings } from './commands/server/config-command.ts';
import { conflictsHere, keysHere } from './commands/server/info.ts';
import type { CommandTable } from './database/database.ts';
import type { NodeStats } from './database/node-stats.ts';
import { NodeError } from './errors.ts';
import { FirstLeaders } from './lifecycle/first-leaders.ts';
import { FirstStarts, refuseTwin } from './lifecycle/first-start.ts';
import {
  NODE_CONTEXTS,
  type NodeContext,
  type NodeServices,
  pause,
  reportHealth,
  type Running,
  throwIfStopped,
  waitWhile,
} from './lifecycle/node-context.ts';
import type { NodeParts } from './lifecycle/node-parts.ts';
import { nodeStats } from './lifecycle/collect-stats.ts';
import {
  DISK_RETRY_MS,
  isDiskFull,
  openDirectory,
  shareFiles,
  staggerAmongMembers,
} from './lifecycle/open-directory.ts';
import { buildServices } from './lifecycle/services.ts';
import { awaitCallers, awaitProtection, hearOthers, learnRing } from './lifecycle/startup-waits.ts';
import { WarmUp } from './lifecycle/warm-up.ts';
import { buildParts, forgetCopies, type Host } from './lifecycle/wiring.ts';
import { Messaging } from './messaging/node-messaging.ts';
import { SentinelState } from './messaging/sentinel-state.ts';
import type { FileShares } from './runtime/open-files.ts';
import type { Runtime, Socket } from './runtime/runtime.ts';
import { heavyClients } from './sessions/heavy-clients.ts';
import { Access } from './settings/access.ts';
import { CONNECTIONS_MAX } from './settings/client-limits.ts';
import { type NodeConfig, resolveConfig } from './settings/config.ts';
import { type LiveSettings, liveSettings } from './settings/live-settings.ts';

const CLOCK_POLL_MS = 10;
const ADVERTISED =
  'give --advertise the address of this node; if that member has moved, too, say where to with --initial-members';

/**
 * How long a stopping node waits for writes in progress, and for the handover of the shards that it leads. Writes that
 * take longer are left to their entry nodes, which look for another coordinator.
 */
const DISMISS_MS = 2000;
/** How long a node keeps running after it has stopped being a member. */
const LEAVE_MS = 1000;
/**
 * How many times one process may restart the node with a later incarnation because its directory is out of date.
 * Needing more restarts means that another process runs under this node's id.
 */
const REBIRTHS_MAX = 3;

export class KvdNode {
  readonly #failed = Promise.withResolvers<Error>();
  readonly #left = Promise.withResolvers<void>();
  readonly config: Required<NodeConfig>;
  /**
   * Resolves when the engine can take no more writes. The process should then drain briefly and exit with a non-zero
   * code.
   */
  readonly failed: Promise<Error> = this.#failed.promise;
  /** Resolves when this node is no longer a member. The process should then exit. */
  readonly left: Promise<void> = this.#left.promise;
  readonly #runtime: Runtime;
  readonly #applicants: Applicants;
  /** The incarnation of this node that other members know, if it is later than the one that this node runs with. */
  #outgrownBy: number | undefined;
  /** True if, at the start, the ring in the data directory no longer had this node. */
  hadLeft = false;
  /** True if this node is no longer a member because another node has its name. */
  isReplaced = false;
  #isLeaving = false;
  /**
   * The later incarnation that other members know for this node, and whether this node has lost data. It is kept here
   * while the data directory does not record it.
   */
  #outgrownState: Outgrown | undefined;
  /**
   * The stable time, reported by other members, that proved this node's directory to be an old copy. 0 if there is
   * none.
   */
  #outdatedBy: HybridTime = 0;
  /** True if this process has found the data directory empty. */
  #beganEmpty = false;
  #rebirths = 0;
  /** Resolves when the node's start, or its latest restart, has ended. It never rejects. */
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  readonly #running: Running = { jobs: [] };
  readonly #context: NodeContext;
  readonly #firstStarts: FirstStarts;
  /**
   * The settings that CONFIG SET can change. Changes last until the process ends, even if the node restarts within it.
   */
  readonly #liveSettings: LiveSettings;
  readonly #access: Access;
  readonly #commandTable: CommandTable = buildCommandTable(() => this.#services.grants);
  #startedMs = 0;
  #files: FileShares = { tables: DEFAULTS.openTablesMax, clients: CONNECTIONS_MAX };
  #firstLeaders: FirstLeaders | undefined;
  #warmUp: WarmUp | undefined;
  #phase: Phase = 'starting';

  /** Creates a node that is not started yet. Throws NodeError NODE_BAD_CONFIG if the configuration is invalid. */
  constructor(config: NodeConfig, runtime: Runtime) {
    this.config = resolveConfig(config);
    if (this.config.tlsCertFile !== '' && runtime.tls === undefined) {
      throw new NodeError('NODE_BAD_CONFIG', 'a certificate is given, but the runtime has no TLS; use startNode');
    }
    this.#runtime = runtime;
    this.#liveSettings = liveSettings(this.config);
    this.#access = new Access(this.config, runtime);
    this.#applicants = new Applicants(runtime.clock);
    this.#context = {
      config: this.config,
      runtime,
      running: this.#running,
      isStarting: () => this.#phase === 'starting',
      isOutgrown: () => this.#outgrownBy !== undefined,
    };
    NODE_CONTEXTS.set(this, this.#context);
    this.#firstStarts = new FirstStarts(this.#context);
  }

  /** The phase is `ready` from the moment that the node serves clients until it is asked to stop. */
  get phase(): Phase {
    return this.#phase;
  }

  /** Why the engine takes no more writes, or undefined if it has not failed. */
  get failure(): Error | undefined {
    return this.#running.failure;
  }

  /**
   * Why no other node may be stopped now: some local replicas lack data that other nodes hold. `undefined` if no local
   * replica lacks data.
   */
  get filling(): string | undefined {
    const copies = this.#running.copies;
    if (this.#running.clusterState?.isWaiting) return this.#running.clusterState.obstacle;
    if (copies === undefined || copies.answer(0, SLOT_MAX)) return undefined;
    const seconds = readHealth(this.#running.rebuildWatch?.health() ?? '').filling?.secondsLeft;
    const pace = this.#running.parts?.scheduler.catchUp.isGivingWay ? ', giving way to clients' : '';
    const time = typeof seconds === 'number' ? `, about ${seconds} s left` : '';
    return `being rebuilt, ${Math.floor(copies.progress.share * 100)} %${pace}${time}; do not stop another node`;
  }

  /**
   * Why the node rejects all clients. `undefined` unless another member requires more protection than this node does.
   */
  get unprotected(): string | undefined {
    return this.#running.cluster?.protection.refusalOf(false);
  }

  /**
   * Why a node that has just started cannot serve a consistent database yet. `undefined` if the node is not waiting for
   * any database.
   */
  get awaitedDatabase(): string | undefined {
    return this.#phase === 'ready' ? this.#firstLeaders?.awaited() : undefined;
  }

  /** True while a node that has just started finds out whether it has to warm up. That takes a second at most. */
  get mayWarmUp(): boolean {
    return this.#phase === 'ready' && this.#warmUp?.isAsking === true;
  }

  /** Why clients should not be sent to this node yet. `undefined` once the node has warmed up, or if it need not. */
  get warmingUp(): string | undefined {
    if (this.mayWarmUp) return 'finding out whether to warm up';
    const seconds = this.#warmUp?.secondsLeft;
    return seconds === undefined ? undefined : `warming up, about ${seconds} s left`;
  }

  /** True while the node serves and none of its replicas lacks data. */
  get hasAllData(): boolean {
    return this.#phase === 'ready' && this.#running.copies?.progress.missing === 0;
  }

  /** The sources of the metrics; `undefined` while the node is not running. */
  metricSources(): MetricSources | undefined {
    const server = this.#running.server;
    if (server === undefined || this.#phase === 'stopped') return undefined;
    const { services } = this;
    const others = services.ring().members.filter(({ id }) => id !== this.config.id);
    return {
      stats: () => services.stats(),
      clients: server.clients,
      heaviestCost: () =>
        heavyClients(server.clients.sessions(), this.#runtime.clock.monotonicMs(), 1)[0]?.costPerSecond ?? 0,
      tls: this.#runtime.tls,
      lastBackupMs: () => services.checkpoints.lastBackupMs,
      memoryMaxBytes: this.config.maxMemoryBytes,
      cpu: this.#runtime.cpu,
      keys: () => keysHere(services),
      conflicts: () => conflictsHere(services),
      shards: () => (this.#running.consistent?.groups ?? []).map(({ status }) => status),
      caches: () =>
        services.cacheStatuses().map((status) => ({ ...status, ...services.caches[status.database]?.counters })),
      clockAheadMs: () => services.clockAheadMs(this.config.id) ?? 0,
      peers: () => others.map(({ id }) => ({ id, reachable: services.reachable(id) })),
    };
  }

  /**
   * The services of database 0, with access to all administrative interfaces of the node (commands/grants.ts). Throws
   * NODE_NOT_STARTED before the start.
   */
  get services(): NodeServices['unrestricted'] {
    return this.#services.unrestricted;
  }

  get #services(): NodeServices {
    if (this.#running.services === undefined) throw new NodeError('NODE_NOT_STARTED', 'the node has not been started');
    return this.#running.services;
  }

  /**
   * Opens the data, joins the cluster, serves clients. Rejects with NodeError (NODE_PORT_IN_USE, NODE_WRONG_DIRECTORY,
   * NODE_NEWER_FORMAT, NODE_BAD_CONFIG) or LsmError (LSM_LOCKED, LSM_INCOMPATIBLE_FORMAT, LSM_CORRUPTION, …), with
   * everything closed again.
   */
  async start(): Promise<void> {
    const opened = this.#open();
    this.#starting = opened.catch(() => {});
    try {
      await opened;
    } catch (error) {
      // The reason why the start failed matters more than an error while stopping.
      await this.stop().catch((also: Error) => this.#runtime.log('warn', 'stop-failed', { error: also.message }));
      throw error;
    }
  }

  /** Serves a connection as if the client port had accepted it. Throws NODE_NOT_STARTED unless the node is ready. */
  acceptClient(socket: Socket): void {
    const { server } = this.#running;
    if (server === undefined || this.#phase !== 'ready')
      throw new NodeError('NODE_NOT_STARTED', `the node is ${this.#phase}`);
    server.accept(socket);
  }

  /** Stops accepting commands from clients, and answers the commands in progress. Other members are still served. */
  async dismissClients(): Promise<void> {
    await this.#running.server?.stop();
  }

  /** Stops accepting writes that other members forward, and answers the writes in progress. */
  async dismissOthers(): Promise<void> {
    this.#running.quorum?.machines.forwarded.refuseAll();
    await waitWhile(this.#context, DISMISS_MS, () => (this.#running.quorum?.machines.local.inFlight ?? 0) > 0);
  }

  /** Stops accepting requests, ends the requests in flight, and closes the data. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#phase = 'stopping';
    // Wait for a start in progress, which ends when it sees the new phase. Until then it may open more parts that must
    // be closed.
    await this.#starting;
    await this.#leave();
    await this.#running.engine?.close();
    this.#phase = 'stopped';
  }

  /** Stops answering clients and peers. The data stays open. */
  async #leave(): Promise<void> {
    await Promise.all([this.dismissClients(), this.#warmUp?.stop()]);
    const { consistent } = this.#running;
    if (consistent !== undefined && consistent.numbers.length > 0)
      await waitWhile(this.#context, DISMISS_MS, () => consistent.handOver());
    const closed = consistent?.stop();
    this.#running.rebuildWatch?.stop();
    this.#running.corruptionRepair?.stop();
    this.#running.cluster?.driver.stop();
    for (const job of this.#running.jobs) job.stop();
    await new Promise<void>((resolve) => {
      if (this.#running.transport === undefined) resolve();
      else this.#running.transport.stop(resolve);
    });
    await closed;
  }

  async #open(): Promise<void> {
    this.#startedMs = this.#runtime.clock.monotonicMs();
    checkFormat({ fileSystem: this.#runtime.fileSystem, path: this.config.dataDirectory });
    this.#files = shareFiles(this.#context);
    const begun = this.#runtime.fileSystem.size(`${this.config.dataDirectory}/engine/CURRENT`) !== undefined;
    this.#beganEmpty = !begun;
    await this.#run(begun ? this.#firstStarts.asBefore() : await this.#firstStarts.ofNewDirectory());
  }

  async #loadFrom(engine: Engine, first: FirstStart | undefined): Promise<NodeParts> {
    const { random } = this.#runtime;
    const { tailDoubt } = engine.recovery;
    const start = this.#firstStarts.startOf(first, this.#outgrownState);
    const state = await openLocalState(engine, this.config.id, start, tailDoubt, random);
    if (engine.state !== 'full') this.#outgrownState = undefined;
    const host: Host = {
      access: this.#access,
      applicants: this.#applicants,
      beganEmpty: this.#beganEmpty,
      commandTable: this.#commandTable,
      servicesOf: (database) => (this.#running.services as NodeServices).executorServices(database),
      // The delay lets this node send its last messages to the other members.
      onLeft: (ring) => this.#leftCluster(ring, LEAVE_MS),
      onOutgrown: (known, hasLostData) => this.#outgrown(engine, known, hasLostData, state),
      onOutdated: (stable) => {
        this.#outdatedBy = Math.max(this.#outdatedBy, stable);
        this.#outgrown(engine, state.incarnation, true, state);
      },
    };
    staggerAmongMembers(engine, state.ring, this.config.id);
    const parts = buildParts(this.#context, host, engine, state);
    await parts.counting.load();
    parts.conflictUpkeep.load();
    return parts;
  }

  /**
   * Opens the data directory, builds and starts the node's parts, and serves clients. `first` is the initial state for
   * a new directory. It is undefined if the node has joined before and has a directory.
   */
  async #run(first: FirstStart | undefined): Promise<void> {
    throwIfStopped(this.#context);
    const parts = await openDirectory(this.#context, {
      first,
      openTablesMax: this.#files.tables,
      load: (opened) => this.#loadFrom(opened, first),
      leave: () => this.#leave(),
    });
    const { engine } = parts;
    this.hadLeft = parts.placement.isOut;
    if (this.hadLeft) return this.#leftCluster(parts.placement.ring);
    const there = whoIsThere(parts.placement.ring, this.config);
    if (there !== undefined)
      this.#runtime.log('warn', 'address-of-another-member', { member: there, todo: ADVERTISED });
    await this.#runtime.tls?.verify?.(() => dialledHost(parts.placement.ring, this.config));
    await refuseTwin(this.#context, parts.forced.identity, parts.placement.ring);
    throwIfStopped(this.#context);
    const cluster = new Cluster(parts);
    const messaging = new Messaging(parts, cluster);
    const machines = { cluster, messaging, quorum: new QuorumDriver(parts, cluster, messaging) };
    Object.assign(this.#running, { parts, cluster, quorum: machines.quorum });
    announcePort(messaging.broker, this.config.announcedPort);
    const sentinel = new SentinelState(messaging.broker, this.#runtime.timers, this.config.sentinelPort);
    parts.stable.adopt(this.#outdatedBy);
    const stats = (): NodeStats => nodeStats(parts, machines, this.#running, this.#startedMs);
    this.#running.services = buildServices(parts, machines, stats);
    const { services, grants, nodeCaches } = this.#running.services;
    engine.onFailure((error) => {
      if (this.#phase === 'ready' && isDiskFull(error)) this.#starting = this.#openAgain(engine, error);
      else this.#engineFailed(error);
    });
    // Report the health to the other members at once, also when a problem has ended.
    engine.events.subscribe(() => void reportHealth(this.#running));
    this.#running.rebuildWatch?.wake();
    await promisify((done: (error?: Error) => void) => parts.transport.start(done))();
    cluster.driver.tick();
    cluster.closedDatabases.start();
    cluster.protection.publish();
    // A replica cannot be in sync before its records are counted.
    parts.counting.wake();
    if (parts.votes.mayHaveForgottenOthers(parts.placement.ring)) {
      await awaitCallers(this.#context, parts);
      // The node has turned out to belong to a larger cluster, so declare its replicas missing: they lack what the
      // other members have written. Those members may report only later that they already knew this node.
      if (parts.placement.ring.members.length > 1) forgetCopies(this.#running, parts.copies);
    }
    if (parts.copies.progress.missing > 0 || parts.clusterState.isWaiting)
      await hearOthers(this.#context, parts, cluster);
    await awaitProtection(this.#context, cluster);
    while (!parts.clock.isKnown && this.#phase === 'starting') await pause(this.#context, CLOCK_POLL_MS);
    throwIfStopped(this.#context);
    if (this.#outgrownBy !== undefined) return this.#beginAgain(first, engine);
    this.#running.jobs = [...this.#running.jobs, nodeCaches, new RenameRecovery(services, engine)];
    nodeCaches.start();
    parts.flushes.start();
    parts.consistent.start();
    parts.lateWrites.wake();
    parts.sweeper.wake();
    parts.conflictUpkeep.start();
    parts.formerSlots.wake();
    parts.expiry.start();
    parts.emptiedCollections.start();
    this.#running.corruptionRepair?.start();
    const server = new RespServer(withViews(services, grants, SERVER_VIEWS), this.#files.clients, this.#liveSettings);
    this.#running.server = server;
    parts.keyspaces.onChange(() => server.closeUnprotected());
    cluster.protection.onChange(() => void reportHealth(this.#running));
    this.#runtime.sharedSettings?.take((settings) =>
      takeSettings(withViews(services, grants, CONFIG_VIEWS), server.clients, settings),
    );
    await server.start();
    throwIfStopped(this.#context);
    await server.startSentinel(sentinel);
    throwIfStopped(this.#context);
    this.#firstLeaders = new FirstLeaders(this.#context);
    this.#phase = 'ready';
    if (this.#outgrownBy !== undefined) return this.#beginAgain(first, engine);
    this.#running.warmUp = this.#warmUp = new WarmUp(this.#context, parts, messaging.reports);
    this.#warmUp.start();
  }

  /**
   * Restarts the node within this process, with a later incarnation. Other members know a later incarnation than the
   * data directory does, so the current incarnation must not write any more.
   */
  async #beginAgain(first: FirstStart | undefined, engine: Engine): Promise<void> {
    const known = this.#outgrownBy as number;
    this.#phase = 'starting';
    await learnRing(this.#context);
    if (this.#isLeaving) return;
    await this.#leave();
    const isOld = this.#outgrownState?.isOld !== false;
    if (engine.state !== 'full' && isOld) await outgrow(engine, known, this.#firstStarts.hasNewDirectory);
    this.#runtime.log('warn', 'node-begins-again', {
      known,
      next: known + 1,
      why: isOld ? 'its data directory is new, or an old copy' : 'it was started while the disk was full',
    });
    await engine.close();
    this.#outgrownBy = undefined;
    await this.#run(first);
  }

  /**
   * Reopens the engine after the disk filled up without warning, which makes the current log unusable. The reopened
   * engine serves reads, and takes writes as soon as there is space.
   */
  async #openAgain(engine: Engine, error: Error): Promise<void> {
    this.#phase = 'starting';
    this.#runtime.log('error', 'disk-full', {
      error: error.message,
      next: 'the data is reopened read-only; writes resume when space is freed',
    });
    this.#running.cluster?.membership.setHealth('READ_ONLY');
    await this.#leave();
    // Ignore an error from `close`: it only repeats the disk-full error that was logged above.
    await engine.close().catch(() => {});
    while (this.#phase === 'starting') {
      try {
        return await this.#run(this.#firstStarts.asBefore());
      } catch (failure) {
        if (!isDiskFull(failure)) return this.#engineFailed(failure as Error);
        // The disk is still full. Close what this attempt has opened, and retry after a pause.
        await this.#leave();
        await this.#running.engine?.close().catch(() => {});
        await pause(this.#context, DISK_RETRY_MS);
      }
    }
  }

  /**
   * Logs that the ring no longer has this node, and resolves `left` after `afterMs`. If another node has taken this
   * node's name, there is no delay, so that this node does not disturb the other one.
   */
  #leftCluster(ring: Ring, afterMs = 0): void {
    const { id, dataDirectory } = this.config;
    const other = ring.member(id);
    this.isReplaced = other !== undefined;
    const todo =
      other === undefined
        ? `nothing in ${dataDirectory}/engine is needed any more; to join again, start with --join HOST:PORT`
        : `it was declared lost, and ${other.host}:${other.port} is '${id}' now; to join again, start with another --id, another --data and --join HOST:PORT`;
    this.#runtime.log('warn', 'left-the-cluster', { id, todo });
    this.#isLeaving = true;
    this.#runtime.timers.set(other === undefined ? afterMs : 0, this.#left.resolve);
  }

  /**
   * Restarts the node with a later incarnation than `known`, the one that other members know. `hasLostData` is true if
   * the node's directory is new or an old copy.
   */
  #outgrown(engine: Engine, known: number, hasLostData: boolean, { incarnation }: LocalState): void {
    if (this.#outgrownBy !== undefined) return;
    this.#outgrownBy = known;
    const isOld = this.#outgrownState?.isOld === true || hasLostData;
    this.#outgrownState = engine.state === 'full' || !isOld ? { incarnation: known, isOld } : undefined;
    if (isOld && ++this.#rebirths > REBIRTHS_MAX) {
      const { id } = this.config;
      const text = `other members know incarnation ${known} of '${id}' and this one runs as ${incarnation}, for the ${this.#rebirths}th time: another process runs as '${id}' from another directory; stop one of them`;
      const fail = (): void => this.#engineFailed(new NodeError('NODE_IDENTITY_CONFLICT', text));
      outgrow(engine, known).then(fail, fail);
      return;
    }
    // If the node is still starting, the start sequence takes the later incarnation, so no restart is needed here.
    if (this.#phase !== 'ready') return;
    this.#starting = this.#beginAgain(this.#firstStarts.asBefore(), engine).catch((error: Error) =>
      this.#engineFailed(error),
    );
  }

  #engineFailed(error: Error): void {
    const wasStopped = error instanceof NodeError && error.code === 'NODE_STOPPED';
    if (wasStopped || this.#running.failure !== undefined) return;
    this.#running.failure = error;
    const { cause } = error;
    this.#runtime.log('error', 'node-failed', {
      error: error.message,
      ...(cause instanceof Error ? { cause: cause.message } : undefined),
    });
    this.#running.cluster?.membership.setHealth('FAILED');
    this.#failed.resolve(error);
  }
}
