/**
 * One node: builds the parts, starts and stops them in order. All that it does is done by the parts.
 *
 *   engine ─► local state (identity, ring, incarnation) ─► replica ─► transport ─► driver ─► RESP server
 */
import { DEFAULTS, type Engine, type EngineStats } from '@kvd/lsm';
import {
  type Consistency,
  type HybridClock,
  type HybridTime,
  hashOfCluster,
  leafBytes,
  type MemberAddress,
  murmur3,
  SLOT_MAX,
  wallMsOf,
} from '@kvd/replication';
import { parseInitialMembers, Ring } from '@kvd/ring';
import type { Phase } from './admin/http.ts';
import type { MetricSources } from './admin/metrics.ts';
import { FillWatch, NOT_FILLED } from './background/fill-watch.ts';
import { DamageRepair } from './background/damage-repair.ts';
import { advertisedAddress, configIn, type NodeConfig, replicasOf, resolveConfig } from './settings/config.ts';
import { commandsAtCoordinator, lookedAt } from './commands/execution/at-coordinator.ts';
import { takeSettings } from './commands/server/config.ts';
import { Access } from './settings/access.ts';
import { liveSettings } from './settings/live-settings.ts';
import { Driver } from './requests/driver.ts';
import { Entry } from './requests/entry.ts';
import { NodeError } from './errors.ts';
import { KeyspaceRegistry } from './keyspaces/registry.ts';
import { CONNECTIONS_MAX } from './resp/limits.ts';
import { memoryShares } from './settings/memory-shares.ts';
import type { NodeParts } from './requests/node-parts.ts';
import { AWAITING_CLUSTER, ClusterState } from './placement/cluster-state.ts';
import { Copies } from './placement/copies.ts';
import { refuse, takeOver, unfinishedRefusal } from './shard/refused-directory.ts';
import { AFTER_ALL_OWNERS, EmptiedCollections } from './background/emptied-collections.ts';
import { Expiry } from './background/tombstones-and-expiry.ts';
import { ALL_SLOTS, CountWalk } from './shard/count-walk.ts';
import { AgreedClock } from './peers/agreed-clock.ts';
import { DatabasesInUse } from './shard/databases-in-use.ts';
import { checkFormat } from './shard/directory-format.ts';
import { openNodeEngine } from './shard/node-engine.ts';
import { DotIssuer } from './shard/dot-issuer.ts';
import { ExpiryIndex } from './shard/expiry-index.ts';
import { GenerationSweeper } from './background/generation-sweeper.ts';
import { HintStore } from './shard/hint-store.ts';
import { KnownIncarnations } from './placement/known-incarnations.ts';
import { LocalReplicaStore } from './shard/local-replica-store.ts';
import {
  type FirstStart,
  type LocalState,
  type Outgrown,
  hasWrittenNothing,
  openLocalState,
  outgrow,
  saveLocalState,
  type StartOfNode,
} from './shard/local-state.ts';
import { RecordKeeper } from './shard/record-keeper.ts';
import { RecordRules } from './shard/record-rules.ts';
import { PartLedger } from './shard/part-ledger.ts';
import { OpenReads } from './shard/open-reads.ts';
import { Replica } from './shard/replica.ts';
import { parseClientAddress, ringWithMember, waitToJoin } from './join.ts';
import { Applicants } from './placement/applicants.ts';
import { LeftSlots } from './background/left-slots.ts';
import { StableTime } from './background/stable-time.ts';
import { ForcedRing } from './placement/forced-ring.ts';
import { isReplaced, Placement } from './placement/placement.ts';
import type { Identity } from './placement/identity.ts';
import { presentAddresses, whoIsThere } from './placement/member-addresses.ts';
import { newDirectoryNumber, RingVotes } from './placement/ring-votes.ts';
import { CurrentSlots } from './placement/current-slots.ts';
import { MERGE_OPERATOR, SlotSums } from './shard/slot-sums.ts';
import type { Runtime } from './runtime/runtime.ts';
import { type FileShares, shareOpenFiles } from './runtime/open-files.ts';
import { TurnBudget } from './runtime/turn-budget.ts';
import { RespServer } from './clients/server.ts';
import type { NodeServices, NodeStats } from './requests/services.ts';
import { nodeStats } from './node-stats.ts';
import { REFUSAL } from './peers/hello.ts';
import {
  notAMember,
  runsAlready,
  refuseOtherConfigThanStored,
  refuseOtherPlaceThanGiven,
} from './placement/stored-ring.ts';
import { RECONNECT_MAX_MS } from './peers/peer-link.ts';
import { refusedByAll } from './peers/membership-check.ts';
import { Transport } from './peers/transport.ts';

const TIME_LOOKED_FOR_MS = 10;
const ROOM_LOOKED_FOR_MS = 500;
const ADVERTISED =
  'give --advertise the address of this node; if that member has moved, too, say where to with --initial-members';
/** The hint ids of an incarnation start at this number times the incarnation. */
const HINT_IDS_PER_INCARNATION = 2 ** 32;

/** How long a node with a new directory waits to hear from members that do not answer. */
const HEAR_MS_MAX = 3000;
const HEAR_EVERY_MS = 5;
/** The longest wait between two connection attempts of a peer, with jitter, plus time to connect. */
const CALLED_MS_MAX = 1.5 * RECONNECT_MAX_MS + 250;
/** Writes that take longer than this are left to their entry nodes, which look for another coordinator. */
const DISMISS_MS = 2000;
/** Data that is unreadable for this long counts as damaged. A shorter failure may be a cable or a controller reset. */
const UNREADABLE_MS = 10_000;
/**
 * Another process that runs as this node answers within this time. If nothing listens, the connection usually fails at
 * once.
 */
const TWIN_MS = 1000;
/** How long a node keeps running after it has stopped being a member. */
const LEAVE_MS = 1000;
/** The longest wait for a newer ring that other members use. */
const RING_MS_MAX = 1000;
/** How often one process may take a later incarnation. More often means that another process runs as this node. */
const REBIRTHS_MAX = 3;

interface Loaded {
  readonly engine: Engine;
  readonly parts: NodeParts;
  readonly identity: Identity;
}

export class KvdNode {
  readonly config: Required<NodeConfig>;
  /** Resolves when the engine can take no more writes: the process should end after a short drain, non-zero. */
  readonly failed: Promise<Error>;
  /** Resolves when this node is no member any more: the process should end. */
  readonly left: Promise<void>;
  readonly #runtime: Runtime;
  readonly #budget: TurnBudget;
  readonly #applicants: Applicants;
  #fail: (error: Error) => void = () => {};
  #leaveCluster: () => void = () => {};
  #failure: Error | undefined;
  /** The incarnation that others know of this node, while it is later than its own. */
  #outgrownBy: number | undefined;
  /** True if this process has created the data directory, with the directory number that the ring names. */
  #hasNewDirectory = false;
  /** True if, at the start, the ring in the data directory no longer had this node. */
  hadLeft = false;
  /** True if this node is no longer a member because another node has its name. */
  isReplaced = false;
  #isLeaving = false;
  /** What is known about that later incarnation and is not stored in the directory. */
  #outgrownState: Outgrown | undefined;
  /** The stable time that has shown the directory to be an old copy; 0 if none has. */
  #outdatedBy: HybridTime = 0;
  /** True if this process has found the data directory empty. */
  #beganEmpty = false;
  #rebirths = 0;
  /** The start or the latest restart of the node. It never rejects. */
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #copies: Copies | undefined;
  #clusterState: ClusterState | undefined;
  #fillWatch: FillWatch | undefined;
  #damageRepair: DamageRepair | undefined;
  #engine: Engine | undefined;
  #driver: Driver | undefined;
  #transport: Transport | undefined;
  #server: RespServer | undefined;
  /** What runs in the background beside the driver. */
  #jobs: readonly { stop(): void }[] = [];
  #services: NodeServices | undefined;
  /** Changes by CONFIG SET last until the process ends, even if the node restarts within the process. */
  readonly #liveSettings = liveSettings();
  readonly #access: Access;
  #startedMs = 0;
  #files: FileShares = { tables: DEFAULTS.openTablesMax, clients: CONNECTIONS_MAX };
  #phase: Phase = 'starting';

  /** Throws NodeError NODE_BAD_CONFIG. */
  constructor(config: NodeConfig, runtime: Runtime) {
    this.config = resolveConfig(config);
    this.#runtime = runtime;
    this.#budget = new TurnBudget(runtime);
    this.#access = new Access(this.config, runtime);
    this.#applicants = new Applicants(runtime.clock);
    this.left = new Promise((resolve) => {
      this.#leaveCluster = resolve;
    });
    this.failed = new Promise((resolve) => {
      this.#fail = resolve;
    });
  }

  /** Ready from the moment that clients are served until it is told to stop. */
  get phase(): Phase {
    return this.#phase;
  }

  /** Why the engine takes no more writes, if it does not. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Why another node must not be stopped now: copies here lack data that others hold. `undefined` if no copy does.
   * Owners that were never heard of are not waited for; otherwise the nodes of a new cluster could not be started one
   * by one.
   */
  get filling(): string | undefined {
    const copies = this.#copies;
    if (this.#clusterState?.isWaiting) return AWAITING_CLUSTER;
    if (copies === undefined || copies.answer(0, SLOT_MAX)) return undefined;
    return `being filled, ${Math.floor(copies.progress.share * 100)} %; do not stop another node`;
  }

  /** The sources of the metrics; `undefined` while the node is not running. */
  metricSources(): MetricSources | undefined {
    const services = this.#services;
    const server = this.#server;
    if (services === undefined || server === undefined || this.#phase === 'stopped') return undefined;
    const others = services.ring().members.filter(({ id }) => id !== this.config.id);
    return {
      stats: () => services.stats(),
      clients: server.clients,
      clockAheadMs: () => services.clockAheadMs(this.config.id) ?? 0,
      peers: () => others.map(({ id }) => ({ id, reachable: services.reachable(id) })),
    };
  }

  /** What commands are run against; after `start`. */
  get services(): NodeServices {
    if (this.#services === undefined) throw new NodeError('NODE_NOT_STARTED', 'the node has not been started');
    return this.#services;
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

  /** Takes no more commands of clients, and answers those that it has. Other members are served as before. */
  async dismissClients(): Promise<void> {
    await this.#server?.stop();
  }

  /** Takes no more writes of other members' clients, and answers those that it has. */
  async dismissOthers(): Promise<void> {
    const { clock } = this.#runtime;
    const untilMs = clock.monotonicMs() + DISMISS_MS;
    this.#driver?.leaveWritesToOthers();
    while ((this.#driver?.coordinating ?? 0) > 0 && clock.monotonicMs() < untilMs) await this.#pause(HEAR_EVERY_MS);
  }

  /** Takes no more requests, ends those in flight, closes the data. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#phase = 'stopping';
    // A start in progress sees the phase and ends. Only then do we know all that it opened and can close it.
    await this.#starting;
    await this.#leave();
    await this.#engine?.close();
    this.#phase = 'stopped';
  }

  /** Throws NODE_STOPPED. */
  #refuseStopped(): void {
    if (this.#phase !== 'starting') throw new NodeError('NODE_STOPPED', 'the node was stopped while it started');
  }

  /** Stops answering clients and peers. The data stays open. */
  async #leave(): Promise<void> {
    await this.dismissClients();
    this.#fillWatch?.stop();
    this.#damageRepair?.stop();
    this.#driver?.stop();
    for (const job of this.#jobs) job.stop();
    await new Promise<void>((resolve) => {
      if (this.#transport === undefined) resolve();
      else this.#transport.stop(resolve);
    });
  }

  async #open(): Promise<void> {
    this.#startedMs = this.#runtime.clock.monotonicMs();
    checkFormat({ fileSystem: this.#runtime.fileSystem, path: this.config.dataDirectory });
    this.#files = this.#shareFiles();
    const begun = this.#runtime.fileSystem.size(`${this.config.dataDirectory}/engine/CURRENT`) !== undefined;
    this.#beganEmpty = !begun;
    if (this.config.join !== '') return this.#run(begun ? undefined : await this.#waitToJoin());
    const first = this.#firstStart(this.#firstRing());
    await this.#run(begun ? first : await this.#checkedBeforeMaking(first));
  }

  /** `place`: where the others find this node, unless `advertise` says it. */
  async #waitToJoin(
    at = parseClientAddress(this.config.join),
    place: MemberAddress = this.config,
    ask = waitToJoin,
  ): Promise<FirstStart> {
    const { id, weight, datacenter, zone, requirepass, advertise } = this.config;
    const { host, port, peerPort } = advertise === '' ? place : advertisedAddress(this.config);
    const directory = newDirectoryNumber(this.#runtime.random);
    const { clusterId, generation, ring, keyspaces } = await ask({
      applicant: {
        ...{ id, host, port, peerPort, weight, directory },
        ...(datacenter === '' ? {} : { datacenter }),
        ...(zone === '' ? {} : { zone }),
      },
      hasMoved: advertise !== '',
      at,
      password: requirepass,
      runtime: this.#runtime,
      isStopped: () => this.#phase !== 'starting',
    });
    this.#hasNewDirectory = true;
    return { identity: { nodeId: id, clusterId, generation }, ring, directory, keyspaces };
  }

  /** `first`: the initial state of a new directory; undefined if the node has joined before and has a directory. */
  async #run(first: FirstStart | undefined): Promise<void> {
    this.#refuseStopped();
    const { engine, parts, identity } = await this.#load(first);
    this.hadLeft = parts.placement.isOut;
    if (this.hadLeft) return this.#left(parts.placement.ring);
    const there = whoIsThere(parts.placement.ring, this.config);
    if (there !== undefined)
      this.#runtime.log('warn', 'address-of-another-member', { member: there, todo: ADVERTISED });
    await this.#refuseTwin(identity, parts.placement.ring);
    this.#refuseStopped();
    const driver = new Driver(parts);
    this.#driver = driver;
    parts.stable.adopt(this.#outdatedBy);
    this.#services = new Entry(parts, driver, () => this.#stats(parts, driver));
    engine.onFailure((error) => {
      if (this.#phase === 'ready' && isForWantOfRoom(error)) this.#starting = this.#openAgain(engine, error);
      else this.#engineFailed(error);
    });
    // Tell the other members at once, also when a problem has ended.
    engine.events.subscribe(() => void this.#health(driver));
    this.#fillWatch?.wake();
    await promised((done) => parts.transport.start(done));
    driver.tick();
    // A copy cannot count as whole before its records are counted.
    parts.counting.wake();
    if (parts.votes.mayHaveForgottenOthers(parts.placement.ring)) {
      await this.#awaitCallers(parts);
      // The node belongs to a larger cluster, so it lacks what the others have written. They may report later that they
      // knew it.
      if (parts.placement.ring.members.length > 1) this.#forgetCopies(parts.copies);
    }
    if (parts.copies.progress.missing > 0) await this.#hearOthers(parts, driver);
    while (!parts.clock.isKnown && this.#phase === 'starting') await this.#pause(TIME_LOOKED_FOR_MS);
    this.#refuseStopped();
    if (this.#outgrownBy !== undefined) return this.#beginAgain(first, engine);
    parts.sweeper.wake();
    parts.leftSlots.wake();
    parts.expiry.start();
    parts.emptiedCollections.start();
    this.#damageRepair?.start();
    const server = new RespServer(this.#services, this.#files.clients, this.#liveSettings);
    this.#server = server;
    this.#runtime.sharedSettings?.take((settings) => takeSettings(this.services, server.clients, settings));
    await server.start();
    this.#refuseStopped();
    this.#phase = 'ready';
    if (this.#outgrownBy !== undefined) return this.#beginAgain(first, engine);
  }

  /**
   * Refuses to start if another process answers as this member at its address in the ring. Then this directory is a
   * copy, and starting would displace that process. If this node listens on that address itself, no check is needed:
   * the port is either free or in use.
   */
  async #refuseTwin({ clusterId, generation }: Identity, ring: Ring): Promise<void> {
    const { id, host, peerPort, peerSecret, dataDirectory } = this.config;
    const member = ring.member(id);
    if (member === undefined || (member.host === host && member.peerPort === peerPort)) return;
    const self = { id, incarnation: 0, clusterId, generation };
    const question = { self, others: [member], peerSecret, runtime: this.#runtime, patienceMs: TWIN_MS };
    const refusal = await refusedByAll(question);
    if (refusal?.code === REFUSAL.self) throw runsAlready(member, dataDirectory);
  }

  /** Damage prevents the start only if no other node has this node's data. */
  async #load(first: FirstStart | undefined): Promise<Loaded> {
    const { fileSystem, clock, random, log } = this.#runtime;
    const directory = { fileSystem, path: this.config.dataDirectory };
    let refused = unfinishedRefusal(directory);
    const untilMs = clock.monotonicMs() + UNREADABLE_MS;
    while (refused === undefined) {
      try {
        return await this.#loadFrom(await this.#openEngine(), first);
      } catch (error) {
        const isAlone = first !== undefined && !hasOtherCopies(first.ring);
        const isUnreadable = isCausedBy(error, UNREADABLE);
        if (isAlone || !(isUnreadable || isCausedBy(error, ['LSM_CORRUPTION']))) throw error;
        await this.#leave();
        await this.#engine?.close().catch(() => {});
        if (isUnreadable && clock.monotonicMs() < untilMs) {
          await this.#pause(ROOM_LOOKED_FOR_MS);
          if (this.#phase !== 'starting') throw error;
          continue;
        }
        refused = refuse(directory, clock.wallMs());
        log('error', 'data-refused', { error: (error as Error).message, movedTo: `${directory.path}/${refused}` });
      }
    }
    const open = (): Promise<Engine> => this.#openEngine();
    const readableBy = clock.monotonicMs() + UNREADABLE_MS;
    const mayPass = async (): Promise<boolean> => {
      await this.#pause(ROOM_LOOKED_FOR_MS);
      return this.#phase === 'starting' && clock.monotonicMs() < readableBy;
    };
    const salvage = { random, mergeOperatorName: MERGE_OPERATOR };
    const { engine, report } = await takeOver(refused, directory, salvage, open, mayPass, () => this.#refuseStopped());
    log('warn', 'data-taken-over', {
      from: `${directory.path}/${refused}`,
      entries: report.entries,
      damagedPlaces: report.losses.length,
      todo: 'what is missing comes from the other nodes; remove that directory once kvctl status says that all is well',
    });
    const loaded = await this.#loadFrom(engine, first);
    this.#damageRepair?.tookOver(report.losses.length);
    return loaded;
  }

  async #loadFrom(engine: Engine, first: FirstStart | undefined): Promise<Loaded> {
    const { random } = this.#runtime;
    const { tailDoubt } = engine.recovery;
    const state = await openLocalState(engine, this.config.id, this.#startOf(first), tailDoubt, random);
    if (engine.state !== 'full') this.#outgrownState = undefined;
    const parts = this.#build(engine, state);
    await parts.counting.load();
    return { engine, parts, identity: state.identity };
  }

  /**
   * Waits for any member that knows this node to connect and send the ring. If none does in time, the node is alone.
   */
  async #awaitCallers({ placement, votes }: NodeParts): Promise<void> {
    const { clock } = this.#runtime;
    const untilMs = clock.monotonicMs() + CALLED_MS_MAX;
    while (placement.ring.members.length === 1 && this.#outgrownBy === undefined && this.#phase === 'starting') {
      if (clock.monotonicMs() >= untilMs) return votes.vouched();
      await this.#pause(HEAR_EVERY_MS);
    }
  }

  /**
   * Runs before a node with copies to fill is ready. It learns what the others know of this node, and whether they have
   * data to fill it with. It does not wait for absent members.
   */
  #hearOthers({ placement, self, transport, copies }: NodeParts, { membership }: Driver): Promise<void> {
    const { clock, timers } = this.#runtime;
    const others = placement.ring.members.map(({ id }) => id).filter((id) => id !== self);
    const untilMs = clock.monotonicMs() + HEAR_MS_MAX;
    const isHeard = (id: string): boolean => (membership.member(id)?.heartbeat ?? 0) > 0 && transport.reachable(id);
    const isOver = (): boolean => {
      if (this.#outgrownBy !== undefined || this.#phase !== 'starting' || clock.monotonicMs() >= untilMs) return true;
      if (!others.every((id) => isHeard(id) || transport.hasFailed(id))) return false;
      const { share } = copies.progress;
      return (share > 0 && share < 1) || !others.some((id) => isHeard(id) && copies.waitsFor(id));
    };
    return new Promise((resolve) => {
      const look = (): void => {
        if (isOver()) resolve();
        else timers.set(HEAR_EVERY_MS, look);
      };
      look();
    });
  }

  /**
   * The directory is older than what others know of this node, so its incarnation must not write any more. All parts
   * are rebuilt with a later incarnation, in the same process.
   */
  async #beginAgain(first: FirstStart | undefined, engine: Engine): Promise<void> {
    const known = this.#outgrownBy as number;
    this.#phase = 'starting';
    await this.#learnRing();
    if (this.#isLeaving) return;
    await this.#leave();
    const isOld = this.#outgrownState?.isOld !== false;
    if (engine.state !== 'full' && isOld) await outgrow(engine, known, this.#hasNewDirectory);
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
   * engine serves reads, and takes writes as soon as there is room.
   */
  async #openAgain(engine: Engine, error: Error): Promise<void> {
    this.#phase = 'starting';
    this.#runtime.log('error', 'disk-full', {
      error: error.message,
      next: 'the data are opened again, to be read; writes go on by themselves once there is room',
    });
    this.#driver?.membership.setHealth('READ_ONLY');
    await this.#leave();
    // Closing only reports the same failure again.
    await engine.close().catch(() => {});
    while (this.#phase === 'starting') {
      try {
        return await this.#run(this.#firstStartAsBefore());
      } catch (failure) {
        if (!isForWantOfRoom(failure)) return this.#engineFailed(failure as Error);
        // The disk is full again.
        await this.#leave();
        await this.#engine?.close().catch(() => {});
        await this.#pause(ROOM_LOOKED_FOR_MS);
      }
    }
  }

  /**
   * Waits for the newer ring. It may have given this node's name to another node, which a later incarnation of this one
   * would displace.
   */
  async #learnRing(): Promise<void> {
    const { clock } = this.#runtime;
    const untilMs = clock.monotonicMs() + RING_MS_MAX;
    const isBehind = (): boolean => this.#driver?.changes.isBehind === true && clock.monotonicMs() < untilMs;
    while (this.#phase === 'starting' && isBehind()) await this.#pause(HEAR_EVERY_MS);
  }

  /**
   * Leaves because the ring no longer has this node. If another node has its name, it leaves at once so as not to
   * disturb that node.
   */
  #left(ring: Ring, afterMs = 0): void {
    const { id, dataDirectory } = this.config;
    const other = ring.member(id);
    this.isReplaced = other !== undefined;
    const todo =
      other === undefined
        ? `nothing in ${dataDirectory}/engine is needed any more; to join again, start with --join HOST:PORT`
        : `it was given up, and ${other.host}:${other.port} is '${id}' now; to join again, start with another --id, another --data and --join HOST:PORT`;
    this.#runtime.log('warn', 'left-the-cluster', { id, todo });
    this.#isLeaving = true;
    this.#runtime.timers.set(other === undefined ? afterMs : 0, this.#leaveCluster);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#runtime.timers.set(ms, resolve));
  }

  /** Shares out the open files, and logs a warning if there is room for fewer clients than wanted. */
  #shareFiles(): FileShares {
    const { openFilesMax, log } = this.#runtime;
    const { openTablesMax } = { ...memoryShares(this.config.maxMemoryBytes).engine, ...this.config.engine };
    const wanted = { tables: openTablesMax, clients: CONNECTIONS_MAX };
    const shares = shareOpenFiles(openFilesMax, wanted);
    if (shares.clients < wanted.clients) {
      const fields = { openFilesMax, maxclients: shares.clients, openTablesMax: shares.tables };
      log('warn', 'few-open-files', { ...fields, todo: 'raise the limit: ulimit -n, or LimitNOFILE of systemd' });
    }
    return shares;
  }

  #firstRing(): Ring {
    const members = parseInitialMembers(this.config.initialMembers);
    if (!members.some((member) => member.id === this.config.id)) {
      const names = members.map((member) => member.id).join(', ');
      throw new NodeError('NODE_BAD_CONFIG', `--id '${this.config.id}' is not among --initial-members (${names})`);
    }
    const { replicas, consistency } = this.config;
    return Ring.initial(members, { replicas: (consistency as Consistency).n, ...replicasOf(replicas) });
  }

  /**
   * Asks the other members before any data is created, so that a refused start creates none. The ring is fetched from a
   * cluster that was forced, and from one that began with another member list: all members may have moved since, which
   * changes the list.
   */
  async #checkedBeforeMaking(first: FirstStart): Promise<FirstStart> {
    const { ring: given, identity } = first;
    const { clusterId, generation } = identity;
    refuseOtherPlaceThanGiven(given, this.config);
    const { id, peerSecret } = this.config;
    const turned = await refusedByAll({
      self: { id, incarnation: 0, clusterId, generation },
      others: given.members.filter((member) => member.id !== id),
      peerSecret,
      runtime: this.#runtime,
    });
    if (turned === undefined) return first;
    const place = given.member(id);
    if (turned.code === REFUSAL.generation) return this.#waitToJoin(turned.by, place);
    if (turned.code === REFUSAL.cluster) {
      const known = await this.#waitToJoin(turned.by, place, ringWithMember).catch(() => undefined);
      // The first ring was made of the first list, which the next start would ask for.
      if (known !== undefined && known.ring.epoch > 1) return known;
      this.#hasNewDirectory = false;
    }
    throw notAMember(id, turned);
  }

  #startOf(given: FirstStart | undefined): StartOfNode {
    return {
      outgrown: this.#outgrownState,
      first: async () => {
        // The node was killed at the very start, or damage destroyed its identity. The members know who it is.
        const first = given ?? (await this.#waitToJoin());
        refuseOtherPlaceThanGiven(first.ring, this.config);
        return first;
      },
      check: (stored) => {
        // The address stored under this node's name belongs to another node.
        if (this.#engine !== undefined && isReplaced(this.#engine)) return;
        refuseOtherConfigThanStored(stored, this.config, given?.ring.members ?? stored.members);
      },
    };
  }

  /** The cluster's id comes from its first ring: nodes that were started with other members do not join each other. */
  #firstStart(ring: Ring): FirstStart {
    const encoded = ring.encode();
    const clusterId = leafBytes(murmur3(encoded, encoded.length, 0));
    const awaitsCluster = this.config.clusterState === 'existing';
    return { identity: { nodeId: this.config.id, clusterId, generation: 1 }, ring, awaitsCluster };
  }

  #engineSays(message: string, level: 'warning' | 'error', cause: unknown): void {
    const fields = cause instanceof Error ? { message, error: cause.message } : { message };
    this.#runtime.log(level === 'error' ? 'error' : 'warn', 'engine', fields);
    if (this.#driver !== undefined) this.#health(this.#driver);
  }

  async #openEngine(): Promise<Engine> {
    const { clock, timers, random, fileSystem, tasks, doing } = this.#runtime;
    const named = (work: () => void) => () => {
      doing?.('engine');
      work();
      doing?.('');
    };
    this.#engine = await openNodeEngine(
      { fileSystem, path: this.config.dataDirectory },
      {
        mergeOperatorName: MERGE_OPERATOR,
        // Twice the engine's default. Keys are spread by their hash, so each compaction of level 0 rewrites all of level 1.
        level0CompactionTables: 8,
        ...memoryShares(this.config.maxMemoryBytes).engine,
        ...this.config.engine,
        openTablesMax: this.#files.tables,
      },
      {
        tasks,
        random,
        timers: {
          monotonicMs: () => clock.monotonicMs(),
          setTimer: (delayMs, callback) => timers.set(delayMs, named(callback)),
          clearTimer: (handle) => timers.clear(handle as number | object),
          defer: (callback) => timers.defer(named(callback)),
        },
        log: (message, level, cause) => this.#engineSays(message, level, cause),
      },
    );
    return this.#engine;
  }

  #build(engine: Engine, state: LocalState): NodeParts {
    const runtime = this.#runtime;
    const { ring, identity, incarnation } = state;
    const config = this.#configIn(ring);
    const self = config.id;
    const isGuessed = ring.epoch === 1 && state.directory.standing !== 'first';
    const placement = new Placement({ engine, self, ring, isGuessed });
    const forced = new ForcedRing({
      ...{ identity, placement, random: runtime.random, timers: runtime.timers },
      began: (generation) => {
        runtime.log('warn', 'cluster-forced', { generation, members: placement.ring.members.map(({ id }) => id) });
        this.#transport?.beginGeneration(generation);
      },
    });
    placement.onPrepare((change, batch) => {
      forced.prepare(change, batch);
      return () => {};
    });
    placement.onChange((change) => forced.ringChanged(change));
    const votes = new RingVotes(engine, self, state.directory);
    const clock = new AgreedClock({
      clock: runtime.clock,
      self,
      members: () => placement.ring.members,
      askOthers: () => this.#transport?.askTime(),
      log: runtime.log,
    });
    let stableTime: StableTime | undefined;
    const dots = new DotIssuer({
      stable: () => stableTime?.now ?? 0,
      engine,
      clock,
      secrets: runtime.secrets,
      memberNumber: ring.member(self)?.number ?? 0,
      era: state.tenureEra,
      isElsewhere: (number) => placement.isElsewhere(number),
      probe: (name) => runtime.probe?.(name),
    });
    clock.ranAt(wallMsOf(dots.hybrid.highWater));
    const hybridNow = () => dots.hybrid.now(clock.wallMs());
    const keyspaces = new KeyspaceRegistry({ engine, self, hybridNow });
    const databases = new DatabasesInUse();
    databases.load(engine);
    const unreadable = (error: unknown) => engine.report(error);
    const known = { engine, databases, generations: keyspaces, unreadable };
    const hints = new HintStore({ ...known, firstId: incarnation * HINT_IDS_PER_INCARNATION, old: () => stable.old });
    const seed = hashOfCluster(identity.clusterId);
    const sums = new SlotSums(known);
    const index = new ExpiryIndex({ ...known, name: 'due/' });
    const over = new ExpiryIndex({ ...known, name: 'over/' });
    const gone = new ExpiryIndex({ ...known, name: 'gone/' });
    const emptied = new ExpiryIndex({ ...known, name: 'emptied/' });
    const parts = new PartLedger({ engine, gone, emptied });
    const keeper = new RecordKeeper({ ...known, sums, expiry: index, over, parts, seed });
    // Use the ring's value, not this node's configuration: all owners must compute the same sums.
    const group = ring.replicas;
    const { timers } = runtime;
    const counting = new CountWalk({ ...known, timers, sums, keeper, hints, group });
    const expiry = new Expiry({
      ...{ ...known, clock: runtime.clock, timers, index, over, gone, keeper },
      nowMs: () => clock.passedMs(),
      stable: () => stable.known,
    });
    const emptiedCollections = new EmptiedCollections({
      ...{ ...known, timers, emptied, parts, placement },
      write: (database, key, operation, done) => {
        const consistency = this.services.consistency(AFTER_ALL_OWNERS, key);
        if (typeof consistency === 'string') done();
        else this.services.inDatabase(database).write(key, operation, consistency, done);
      },
      nowMs: () => clock.wallMs(),
      stable: () => stable.now,
    });
    const sweeper = new GenerationSweeper({ ...known, timers, keeper, budget: this.#budget });
    keyspaces.onGeneration((database, generation) => {
      if (databases.list.includes(database)) runtime.log('info', 'database-emptied', { database, generation });
      keeper.raised(database);
      // A lost table is learned again from the others, so records may already exist that belonged to no known
      // generation.
      if (!copies.areWhole(0, SLOT_MAX)) counting.recount(ALL_SLOTS);
      sweeper.wake();
    });
    const incarnations = new KnownIncarnations(engine);
    const isUncounted = (slot: number) => counting.isDue(slot);
    const copies = new Copies({
      engine,
      placement,
      loss: state.loss,
      isUncounted,
      isGone: (node) => this.#driver?.isGone(node) === true,
      isKnown: (node) => incarnations.of(node) > 0,
      isFilling: (node) => this.#driver?.isFilling(node) !== false,
      afar: {
        mayHold: (datacenter) => this.#driver?.mayHold(datacenter) !== false,
        isFilling: (datacenter) => this.#driver?.isFillingAfar(datacenter) === true,
      },
    });
    this.#copies = copies;
    const stable = (stableTime = new StableTime({
      ...{ engine, clock, placement, copies, graceMs: config.deleteGraceMs, isNew: this.#beganEmpty },
      onOldDirectory: () => this.#forgetCopies(copies),
    }));
    const unheard = (): string[] =>
      placement.ring.members.flatMap(({ id }) => (id === self || incarnations.of(id) > 0 ? [] : id));
    const clusterState = new ClusterState({
      ...{ engine, setting: config.clusterState, log: runtime.log },
      unheard: () => (copies.isAnyMissing() ? unheard() : []),
    });
    this.#clusterState = clusterState;
    const received = () => this.#driver?.antiEntropy.counters.recordsReceived ?? 0;
    const changed = () => this.#driver && this.#health(this.#driver);
    this.#fillWatch = new FillWatch({ copies, runtime, received, changed });
    hints.load();
    const rules = new RecordRules(keyspaces);
    const openReads = new OpenReads(runtime);
    const replica = new Replica({
      ...known,
      budget: this.#budget,
      placement,
      clock,
      dots,
      hints,
      keeper,
      copies,
      isUncounted,
      isRebuildingCounts: () => counting.isRebuilding,
      countNow: (slot) => counting.countNow(slot),
      rules,
      parts,
      commands: commandsAtCoordinator(() => this.services, openReads),
      seed,
      stable: () => stable.now,
      settled: () => stable.said,
      probe: (name) => runtime.probe?.(name),
      maxValueBytes: config.maxValueBytes,
      changesMax: memoryShares(config.maxMemoryBytes).changesMax,
    });
    this.#damageRepair = new DamageRepair({
      ...{ engine, copies, dots, counting, runtime, hasOtherCopies: () => hasOtherCopies(placement.ring) },
      changed: () => {
        this.#fillWatch?.wake();
        this.#driver?.fill();
      },
      saveSelf: (batch, done) => {
        saveLocalState({ ...state, identity: forced.identity }, batch);
        for (const part of [placement, databases, hints, counting, copies]) part.save(batch);
        keyspaces.saveAgain((error) => (error === undefined ? dots.renewLease(done) : done(error)));
      },
    });
    const store = new LocalReplicaStore({
      ...known,
      replica,
      sums,
      hints,
      dots,
      placement,
      keeper,
      copies,
      seed,
      stable: () => stable.now,
      old: () => stable.old,
    });
    const leftSlots = new LeftSlots({ ...known, placement, copies, keeper, dots, hints, replica, store, timers });
    this.#jobs = [sweeper, counting, expiry, emptiedCollections, leftSlots, openReads];
    placement.onPrepare((change, batch) => copies.prepare(change.near, batch));
    placement.onPrepare((change, batch) => dots.prepare(change.runs, self, batch));
    placement.onChange((change) => {
      copies.ringChanged(change.near);
      this.#driver?.ringChanged(change);
      this.#server?.ringChanged(change);
      leftSlots.wake();
      this.#fillWatch?.wake();
      // The delay lets its last messages to the others go out.
      if (placement.isOut) this.#left(change.after, LEAVE_MS);
    });
    this.#transport = this.#makeTransport(state, placement, dots.hybrid, clock);
    return {
      self,
      incarnation,
      life: state.life,
      config,
      access: this.#access,
      runtime,
      budget: this.#budget,
      clock,
      placement,
      forced,
      votes,
      leftSlots,
      applicants: this.#applicants,
      replica,
      lookedAt,
      store,
      copies,
      clusterState,
      currentSlots: new CurrentSlots(placement.near, self),
      stable,
      keyspaces,
      rules,
      hybridNow,
      databases,
      keeper,
      counting,
      expiry,
      emptiedCollections,
      sweeper,
      incarnations,
      onAllHeard: () => {
        if (this.#outgrownBy !== undefined) return;
        dots.vouched();
        votes.vouched();
      },
      transport: this.#transport,
      clusterId: identity.clusterId,
      hintSlots: (target) => hints.slotsOf(target),
      failed: () => this.#failure !== undefined || this.#outgrownBy !== undefined,
      onNewerSelf: (known, life) => this.#outgrown(engine, known, !hasWrittenNothing(life, state.mark), state),
      onOutdated: (stable) => {
        this.#outdatedBy = Math.max(this.#outdatedBy, stable);
        this.#outgrown(engine, incarnation, true, state);
      },
    };
  }

  /**
   * The ring overrides the configuration, and a difference is logged. `3` replicas is not logged, because it may be the
   * default.
   */
  #configIn(ring: Ring): Required<NodeConfig> {
    const config = configIn(ring, this.config);
    const member = ring.member(config.id);
    if (member !== undefined && config.zone !== '' && config.zone !== member.zone) {
      const todo = `kvctl cluster zone ${config.id} ${config.zone}, if that is where it is`;
      this.#runtime.log('warn', 'zone-not-taken', { given: config.zone, zone: member.zone, todo });
    }
    const [given, copies] = [this.config, config].map(({ consistency }) => (consistency as Consistency).n);
    if (given !== copies && this.config.replicas !== '3') {
      const todo = 'kvctl keyspace set --n sets how many copies keys have, up to those that the cluster was made with';
      this.#runtime.log('warn', 'replicas-not-taken', { given: this.config.replicas, copies, todo });
    }
    return config;
  }

  #makeTransport(state: LocalState, placement: Placement, hybrid: HybridClock, clock: AgreedClock): Transport {
    const { config } = this;
    const runtime = this.#runtime;
    const { identity, incarnation } = state;
    return new Transport({
      self: { id: config.id, host: config.host, peerPort: config.peerPort, incarnation },
      cluster: { id: identity.clusterId, generation: identity.generation },
      runtime,
      budget: this.#budget,
      peerSecret: config.peerSecret,
      isFar: (node) => placement.near !== placement.ring && placement.near.member(node) === undefined,
      isSameHost: (node) => placement.ring.cores.get(config.id)?.includes(node) === true,
      farBytesPerSecond: config.linkBytesPerSecond,
      peers: () => presentAddresses(placement.ring.members, this.#driver?.membership.members() ?? []),
      clock,
      hybridNow: () => hybrid.now(clock.wallMs()),
      onMessage: (from, message, hybridTime) => {
        hybrid.observe(hybridTime, clock.wallMs());
        this.#driver?.receive(from, message, hybridTime);
      },
      onReachable: (node) => this.#driver?.connected(node),
      onUnreachable: (node) => this.#driver?.disconnected(node),
      onCaller: (node, isThere) => this.#driver?.calledBy(node, isThere),
      onTurnEnd: () => this.#driver?.sendGroups(),
    });
  }

  /** The directory may hold data that the others have since deleted and forgotten, so their copies take precedence. */
  #forgetCopies(copies: Copies): void {
    copies.lost(allSlots());
    this.#fillWatch?.wake();
    this.#driver?.fill();
  }

  /** The node must restart with a later incarnation than `known`. `hasLostData`: its directory is new or an old copy. */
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
    // A node that is still starting handles this itself.
    if (this.#phase !== 'ready') return;
    this.#starting = this.#beginAgain(this.#firstStartAsBefore(), engine).catch((error: Error) =>
      this.#engineFailed(error),
    );
  }

  #firstStartAsBefore(): FirstStart | undefined {
    return this.config.join === '' ? this.#firstStart(this.#firstRing()) : undefined;
  }

  #engineFailed(error: Error): void {
    const wasStopped = error instanceof NodeError && error.code === 'NODE_STOPPED';
    if (wasStopped || this.#failure !== undefined) return;
    this.#failure = error;
    const { cause } = error;
    this.#runtime.log('error', 'node-failed', {
      error: error.message,
      ...(cause instanceof Error ? { cause: cause.message } : undefined),
    });
    this.#driver?.membership.setHealth('FAILED');
    this.#fail(error);
  }

  /** Returns the current health, and also tells it to the other members. */
  #health(driver: Driver): string {
    const ofCopies = this.#clusterState?.isWaiting ? NOT_FILLED : this.#fillWatch?.health(this.#damageRepair?.healing);
    const ofData = ofCopies ?? this.#damageRepair?.health();
    const health = this.#failure === undefined ? healthOf(this.#engine?.stats(), ofData) : 'FAILED';
    driver.membership.setHealth(health);
    return health;
  }

  #stats(parts: NodeParts, driver: Driver): NodeStats {
    return nodeStats({
      uptimeMs: this.#runtime.clock.monotonicMs() - this.#startedMs,
      health: this.#health(driver),
      engine: this.#engine as Engine,
      parts,
      driver,
      damage: this.#damageRepair?.counters ?? {},
    });
  }
}

function* allSlots(): Generator<number> {
  for (let slot = 0; slot <= SLOT_MAX; slot++) yield slot;
}

/** Whether other nodes hold what this one holds. */
function hasOtherCopies(ring: Ring): boolean {
  return ring.copies > 1;
}

/** Reports the most serious problem first: while copies are being filled, it is dangerous to stop another node. */
function healthOf(engine: EngineStats | undefined, ofData: string | undefined): string {
  if (ofData?.startsWith('FILLING')) return ofData;
  // On a full disk the engine's background work fails too.
  if (engine?.state === 'full' || engine?.space.isLow) return 'READ_ONLY';
  return engine?.degraded === undefined ? (ofData ?? 'OK') : 'DEGRADED';
}

function isForWantOfRoom(error: unknown): boolean {
  return isCausedBy(error, ['LSM_NO_SPACE', 'ENOSPC', 'EDQUOT']);
}

/** Errors that mean that the disk cannot read the data. Permission errors are not included. */
const UNREADABLE = ['EIO', 'EUCLEAN', 'EBADMSG', 'EISDIR', 'ENOTDIR'];

function isCausedBy(error: unknown, codes: readonly string[]): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    if ('code' in at && codes.includes(String(at.code))) return true;
  }
  return false;
}

function promised(start: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === undefined ? resolve() : reject(error)));
  });
}
