/** Builds the parts of a node on an open engine, and connects them. It starts none of them. */
import { DECISIONS_VERSION } from '../always-writable/quorum/decisions/deciders.ts';
import { MERGES_VERSION } from '../always-writable/requests/command-classes.ts';
import type { Engine, WriteBatch } from '@kvd/lsm';
import { type Consistency, DATABASES, hashOfCluster, SLOT_MAX, wallMsOf } from '@kvd/replication';
import { TransferThrottle } from '@kvd/replication/internal';
import type { Ring } from '@kvd/ring';
import { entryOf } from '../always-writable/commands/key-requests.ts';
import { LocalReplicaStore } from '../always-writable/maintenance/anti-entropy/local-replica-store.ts';
import { FormerSlots } from '../always-writable/maintenance/bootstrap/former-slots.ts';
import { BootstrapTables } from '../always-writable/maintenance/bootstrap/table-transfer.ts';
import { TransferMeter } from '../always-writable/maintenance/bootstrap/transfer-meter.ts';
import { LoadTables } from '../always-writable/maintenance/bulk-load/load-tables.ts';
import { AFTER_ALL_OWNERS, EmptiedCollections } from '../always-writable/maintenance/expiry/emptied-collections.ts';
import { GenerationSweeper } from '../always-writable/maintenance/expiry/generation-sweeper.ts';
import { LateWrites } from '../always-writable/maintenance/expiry/late-writes.ts';
import { Expiry } from '../always-writable/maintenance/expiry/tombstones-and-expiry.ts';
import { CorruptionRepair } from '../always-writable/maintenance/scrub/corruption-repair.ts';
import { ALL_SLOTS, Recount } from '../always-writable/maintenance/scrub/recount.ts';
import { TransactionMessages } from '../always-writable/quorum/writes/transaction-messages.ts';
import { type ClusterFacts, Summaries } from '../always-writable/replica/collections/summaries.ts';
import { commandsAtCoordinator } from '../always-writable/replica/commands/coordinated-commands.ts';
import { CoordinatorMemory } from '../always-writable/replica/coordinator-memory.ts';
import type { ReplicaParts } from '../always-writable/replica/dependencies.ts';
import { DotIssuer } from '../always-writable/replica/dot-issuer.ts';
import { HintStore } from '../always-writable/replica/hint-store.ts';
import { LONG_WRITE_SIZES, TINY_LONG_WRITES } from '../always-writable/replica/long-writes/step-sizes.ts';
import { DatabasesInUse } from '../always-writable/replica/records/databases-in-use.ts';
import { ExpiryIndex } from '../always-writable/replica/records/expiry-index.ts';
import { RecordKeeper } from '../always-writable/replica/records/record-keeper.ts';
import { RecordRules } from '../always-writable/replica/records/record-rules.ts';
import { SlotSums } from '../always-writable/replica/records/slot-sums.ts';
import { Replica } from '../always-writable/replica/replica.ts';
import type { OpenRead } from '../always-writable/replica/replica-contract.ts';
import type { Applicants } from '../cluster/applicants.ts';
import { ClusterState } from '../cluster/cluster-state.ts';
import { ForcedRing } from '../cluster/consensus/forced-ring.ts';
import { RingVotes } from '../cluster/consensus/ring-votes.ts';
import { hasWrittenNothing, type LocalState, saveLocalState } from '../cluster/directory/local-state.ts';
import { Origin } from '../cluster/directory/origin.ts';
import { followClosers } from '../cluster/databases/closed-databases.ts';
import { followHistories } from '../cluster/databases/history-settings.ts';
import { KeyspaceRegistry } from '../cluster/keyspaces/registry.ts';
import { currentLimit, transferPace } from '../cluster/transfer-limit.ts';
import { KnownIncarnations } from '../cluster/known-incarnations.ts';
import { presentAddresses } from '../cluster/member-addresses.ts';
import { isPlannedMove, Placement } from '../cluster/placement.ts';
import { CurrentSlots } from '../cluster/replicas/current-slots.ts';
import { RebuildWatch } from '../cluster/replicas/rebuild-progress.ts';
import { ReplicaStates } from '../cluster/replicas/replica-states.ts';
import { StableTime } from '../cluster/replicas/stable-time.ts';
import { CommandsAtLeader } from '../consistent/commands/leader-commands.ts';
import { TICK_MS } from '../consistent/context.ts';
import { ConsistentDatabases } from '../consistent/databases.ts';
import type { CommandTable, ExecutorServices } from '../database/database.ts';
import { OpenReads } from '../database/executor/open-reads.ts';
import { interpreterFor } from '../database/scripts/script-run.ts';
import { AgreedClock } from '../peers/agreed-clock.ts';
import { FileTransfer } from '../peers/file-transfer.ts';
import { ConflictUpkeep } from '../always-writable/maintenance/conflict-upkeep.ts';
import { ConflictIndex } from '../always-writable/replica/records/conflict-index.ts';
import { CONFLICT_INDEX, MemberVersions } from '../peers/member-versions.ts';
import { Transport } from '../peers/transport.ts';
import type { Backlog } from '../resources/background.ts';
import { MemoryAccount } from '../resources/memory-account.ts';
import { memoryPlan } from '../resources/memory-plan.ts';
import { tooManyBytes } from '../resources/request-budget.ts';
import { Scheduler } from '../resources/scheduler.ts';
import type { Access } from '../settings/access.ts';
import { configIn, type NodeConfig } from '../settings/config.ts';
import { keepConsistentFlush, keepFlushes } from './flush-keeping.ts';
import { type NodeContext, type Running, reportHealth } from './node-context.ts';
import type { NodeParts } from './node-parts.ts';
import { hasOtherCopies, openDatabaseEngine } from './open-directory.ts';

/** The hint ids of an incarnation start at this number times the incarnation. */
const HINT_IDS_PER_INCARNATION = 2 ** 32;

/** The state and callbacks that a node provides to its parts. The node outlives the parts, which a restart rebuilds. */
export interface Host {
  readonly access: Access;
  readonly applicants: Applicants;
  /** True if this process has found the data directory empty. */
  readonly beganEmpty: boolean;
  readonly commandTable: CommandTable;
  /**
   * Returns a database's services. Call this only once the node runs, because the services are built from the parts.
   */
  readonly servicesOf: (database: number) => ExecutorServices;
  /** Called when this node is no longer in the ring. */
  readonly onLeft: (ring: Ring) => void;
  /** Called when the node must restart with a later incarnation than `known`, the one that other members know. */
  readonly onOutgrown: (known: number, hasLostData: boolean) => void;
  readonly onOutdated: NodeParts['onOutdated'];
}

export function buildParts(node: NodeContext, host: Host, engine: Engine, state: LocalState): NodeParts {
  const { runtime, running } = node;
  const scheduler = new Scheduler(runtime, () => keepAlive(running));
  const { ring, identity, incarnation } = state;
  const config = effectiveConfig(node, ring);
  const self = config.id;
  const isGuessed = ring.epoch === 1 && state.directory.standing !== 'first';
  const placement = new Placement({ engine, self, ring, isGuessed });
  const forced = new ForcedRing({
    ...{ identity, placement, random: runtime.random, timers: runtime.timers },
    began: (generation) => {
      runtime.log('warn', 'cluster-forced', { generation, members: placement.ring.members.map(({ id }) => id) });
      running.transport?.beginGeneration(generation);
    },
  });
  placement.onPrepare((change, batch) => void forced.prepare(change, batch));
  placement.onChange((change) => forced.ringChanged(change));
  const votes = new RingVotes(engine, self, state.directory);
  const clock = new AgreedClock({
    clock: runtime.clock,
    self,
    members: () => placement.ring.members,
    askOthers: () => running.transport?.askTime(),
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
  const hybridNow = (count?: number) => dots.takeTimes(count);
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
  const cluster: ClusterFacts = {
    stableMs: () => wallMsOf(stable.known),
    isOnlyFirst: (slot) =>
      placement.isFirst(slot) && placement.ring.datacenters.size <= 1 && placement.near.run(slot).move === undefined,
  };
  const summaries = new Summaries({ engine, expiry: index, gone, emptied, cluster, memory: memoryPlan(config) });
  const conflicts = new ConflictIndex({ ...known, clock, rules: keyspaces });
  keyspaces.onChange(() => conflicts.recount({ from: 0, to: SLOT_MAX }));
  const keeper = new RecordKeeper({ ...known, sums, expiry: index, over, conflicts, summaries, seed, clock });
  // Take the number of replicas from the ring, not from this node's configuration, because all owners must compute the
  // same anti-entropy sums.
  const group = ring.replicas;
  const { timers } = runtime;
  const background = scheduler.maintenance;
  const counting = new Recount({ ...known, timers, background, sums, keeper, hints, group });
  const conflictUpkeep = new ConflictUpkeep({ ...known, timers, background, keeper });
  const expiry = new Expiry({
    ...{ ...known, clock: runtime.clock, timers, background, index, over, gone, keeper },
    nowMs: () => clock.passedMs(),
    stable: () => stable.known,
  });
  const emptiedCollections = new EmptiedCollections({
    ...{ ...known, timers, background, emptied, summaries, placement },
    write: (database, key, operation, done) => {
      const consistency = host.servicesOf(0).consistency(AFTER_ALL_OWNERS, key);
      if (typeof consistency === 'string') done();
      else entryOf(host.servicesOf(database)).write(key, operation, consistency, done);
    },
    nowMs: () => clock.wallMs(),
    stable: () => stable.now,
  });
  const flushes = keepFlushes(node, { ...known, clock, keyspaces, placement, keeper, hints, counting }, () =>
    sweeper.wake(),
  );
  const probe = (name: string): void => runtime.probe?.(name);
  const announceLongWork = (): void => {
    noteLongWork(running);
    running.transport?.announceLongWrite();
  };
  const lateWrites: LateWrites = new LateWrites({
    ...{ ...known, timers, background: scheduler.catchUp, keyspaces, placement, dots, log: runtime.log },
    merges: () => replica.merges,
    old: () => stable.old,
    onReleased: () => sweeper.wake(),
    onDelay: announceLongWork,
  });
  const needed = {
    oldestNeeded: (database?: number) => Math.min(flushes.oldestNeeded(database), lateWrites.oldestNeeded(database)),
  };
  const sweeper = new GenerationSweeper({ ...known, timers, background, keeper, flushes: needed, probe });
  keyspaces.onGeneration((database, generation) => {
    if (databases.list.includes(database)) runtime.log('info', 'database-emptied', { database, generation });
    keeper.raised(database);
    // Count the records again unless all replicas are in sync. A node that has lost its keyspace table learns the
    // generations from other nodes, so it may already hold records of the generation that it has just learned.
    if (!copies.areInSync(0, SLOT_MAX)) counting.recount(ALL_SLOTS);
    sweeper.wake();
  });
  const incarnations = new KnownIncarnations(engine);
  const isUncounted = (slot: number) => counting.isDue(slot);
  const copies = new ReplicaStates({
    engine,
    placement,
    loss: state.loss,
    isUncounted,
    isGone: (node) => running.cluster?.status.isGone(node) === true,
    isKnown: (node) => incarnations.of(node) > 0,
    isRebuilding: (node) => running.cluster?.status.mayBeRebuilding(node) !== false,
    remote: {
      mayHold: (datacenter) => running.cluster?.status.mayHold(datacenter) !== false,
      isRebuilding: (datacenter) => running.cluster?.status.isDatacenterRebuilding(datacenter) === true,
    },
  });
  running.copies = copies;
  const stable = (stableTime = new StableTime({
    ...{ engine, clock, placement, copies, graceMs: config.deleteGraceMs, isNew: host.beganEmpty },
    hasLateWrites: () => lateWrites.pending > 0,
    onOldDirectory: () => forgetCopies(running, copies),
  }));
  const others = (): string[] => placement.ring.members.flatMap(({ id, isLost }) => (id === self || isLost ? [] : id));
  const clusterState = new ClusterState({
    ...{ engine, others, setting: config.clusterState, log: runtime.log },
    origin: new Origin(runtime, config.dataDirectory),
    onFound: () => void reportHealth(running),
  });
  running.clusterState = clusterState;
  const received = () => running.quorum?.machines.repair.antiEntropy.counters.recordsReceived ?? 0;
  const changed = () => void reportHealth(running);
  const isEnrolling = () => running.quorum?.machines.decisions.deciders.isRecovering === true;
  running.rebuildWatch = new RebuildWatch({ copies, runtime, received, isEnrolling, changed });
  hints.load();
  const rules = new RecordRules(keyspaces);
  const openReads = new OpenReads<OpenRead>(runtime);
  const cores = (): number => 1 + (placement.ring.cores.get(config.id)?.length ?? 0);
  const spareBytes = (): number => runtime.spareMemoryBytes?.(cores()) ?? 0;
  const plan = memoryPlan(config);
  const memory = new MemoryAccount(plan.accountBytes, timers, spareBytes);
  const scheduling = { timers, scheduler, background };
  const shard = {
    ...known,
    ...scheduling,
    clock,
    placement,
    copies,
    dots,
    hints,
    sums,
    keeper,
    summaries,
    rules,
    seed,
  };
  const caches: NodeParts['caches'] = new Array(DATABASES).fill(undefined);
  const lua = interpreterFor(config, () => {
    scheduler.keepAlive();
    scheduler.times.noteLongWork();
  });
  const closers = followClosers(keyspaces, placement);
  const replica = new Replica({
    ...shard,
    closers,
    caches,
    isUncounted,
    awaitsLateWrites: (database, slot) => lateWrites.delays(database, slot),
    isRebuildingCounts: () => counting.isRebuilding,
    countNow: (slot) => counting.countNow(slot),
    commands: commandsAtCoordinator(host.servicesOf, openReads),
    commandTable: host.commandTable,
    onUndone: () => lua.resetLibraries(),
    hasDeadlineOrigins: () => !versions.hasMemberBelow(MERGES_VERSION),
    hasRequestKeys: () => !versions.hasMemberBelow(MERGES_VERSION),
    keepIfLate: (items, decidedAt) => lateWrites.keepIfLate(items, decidedAt),
    sendsOutlines: () => placement.ring.datacenters.size <= 1,
    stable: () => stable.now,
    settled: () => stable.said,
    probe: (name) => runtime.probe?.(name),
    maxValueBytes: config.maxValueBytes,
    changesMax: plan.changesMax,
    transactionBytes: plan.coordinatedBytes,
    checkWritten: (bytes) => {
      if (!memory.affords(bytes, plan.assuredWrittenBytes)) throw tooManyBytes(plan.assuredWrittenBytes);
    },
    longWriteSizes: runtime.hasTinySteps ? TINY_LONG_WRITES : LONG_WRITE_SIZES,
    announceLongWork,
    memory: new CoordinatorMemory({
      timers,
      runBytes: plan.coordinatedBytes,
      account: memory,
      maxValueBytes: config.maxValueBytes,
      backlogBytes: () => flushingBytes(engine) + (running.transport?.unsentBytes() ?? 0),
      unsentReplyBytes: () => running.transport?.unsentReplyBytes() ?? 0,
      lostOwner: (slot) => placement.near.row(slot).find((id) => running.transport?.reachable(id) === false),
    }),
  });
  running.corruptionRepair = new CorruptionRepair({
    ...{ engine, copies, dots, counting, runtime, hasOtherCopies: () => hasOtherCopies(placement.ring) },
    changed: () => {
      running.rebuildWatch?.wake();
      running.quorum?.rebuild();
    },
    saveSelf: (batch, done) => {
      saveLocalState({ ...state, identity: forced.identity }, batch);
      for (const part of [placement, databases, hints, counting, copies]) part.save(batch);
      running.quorum?.machines.decisions.deciders.save(batch);
      const then = (next: () => void) => (error?: Error) => (error === undefined ? next() : done(error));
      votes.saveAgain(then(() => keyspaces.saveAgain(then(() => dots.renewLease(done)))));
    },
  });
  const storeParts = {
    ...shard,
    background: scheduler.catchUp,
    replica,
    probe,
    stable: () => stable.now,
    old: () => stable.old,
  };
  const store = new LocalReplicaStore(storeParts);
  const backgroundStore = new LocalReplicaStore({ ...storeParts, isBackground: true });
  const formerSlots = new FormerSlots({ ...shard, replica, store, flushes: needed });
  running.jobs = [
    scheduler,
    lateWrites,
    sweeper,
    counting,
    conflictUpkeep,
    expiry,
    emptiedCollections,
    formerSlots,
    openReads,
    flushes,
    replica.longWrites,
  ];
  replica.longWrites.replay();
  placement.onPrepare((change, batch) => copies.prepare(change.near, batch));
  placement.onPrepare((change, batch) => dots.prepare(change.runs, self, batch));
  const versions = new MemberVersions(engine, others);
  placement.onChange((change) => {
    versions.refresh();
    copies.ringChanged(change.near);
    running.cluster?.driver.tell((participant, now) => participant.ringChanged?.(change, now));
    running.server?.ringChanged(change);
    formerSlots.wake();
    running.rebuildWatch?.wake();
    if (placement.isOut) host.onLeft(change.after);
  });
  running.transport = makeTransport(node, state, shard, { versions, forced });
  const throttle = new TransferThrottle(() => currentLimit(placement.ring, keyspaces.table) * 2 ** 20);
  const fileTransfer = new FileTransfer({ clock: runtime.clock, background: scheduler.catchUp, throttle });
  const backlogOfTransfer = (isPlanned: boolean): Backlog =>
    transferPace(keyspaces.table) === 'fast' ? 'blocking' : isPlanned ? 'planned' : 'repair';
  const tableParts = {
    backlogOfRebuild: (slots: readonly number[]) =>
      backlogOfTransfer(slots.every((slot) => isPlannedMove(placement.ring, slot))),
    ...{ ...storeParts, store: backgroundStore, counting, isUncounted, fileTransfer },
    onFetched: (slots: readonly number[], batch: WriteBatch) => {
      if (versions.lowest < CONFLICT_INDEX.version) conflictUpkeep.searchFrom(Math.min(...slots), batch);
    },
    probe: (name: string) => runtime.probe?.(name),
  };
  const consistent = new ConsistentDatabases({
    facilities: {
      ...{ config, runtime, clusterId: identity.clusterId.toString('hex'), directoryNumber: votes.directory },
      commands: new CommandsAtLeader(host.servicesOf),
      commandTable: host.commandTable,
      fileTransfer,
      backlogOfTransfer,
      isSlow: (id) => running.cluster?.status.isSlow(id) === true,
      scheduler,
      memory,
      caches,
      histories: followHistories(keyspaces),
      events: () => host.servicesOf(0).events,
      invalidations: () => host.servicesOf(0).tracking.invalidations,
      ring: () => placement.ring,
      nowMs: () => clock.wallMs(),
      keepAlive: () => keepAlive(running, TICK_MS),
      keepFlushed: config.keepFlushedMs === 0 ? undefined : keepConsistentFlush(flushes, clock),
      openEngine: (path, options) => openDatabaseEngine(node, path, options),
    },
    keyspaces,
    transport: running.transport,
    isSuspect: () => node.isOutgrown() || clusterState.isWaiting,
    leftBehindBy: () => forced.leftBehindBy,
  });
  running.consistent = consistent;
  return {
    consistent,
    holdsShards: () => consistent.mayHoldData,
    leaders: () =>
      consistent.groups.map(
        ({ forwarder: { leader } }) => leader && { node: leader.node, term: leader.announcement.term },
      ),
    holds: (database, key) => replica.mayHold(database, key),
    self,
    incarnation,
    life: state.life,
    config,
    access: host.access,
    runtime,
    scheduler,
    memory,
    background,
    clock,
    placement,
    forced,
    votes,
    formerSlots,
    applicants: host.applicants,
    commandTable: host.commandTable,
    replica,
    messages: new TransactionMessages(() => host.servicesOf(0)),
    lua,
    store,
    backgroundStore,
    transferMeter: new TransferMeter(runtime.clock),
    throttle,
    fileTransfer,
    tables: new BootstrapTables(tableParts),
    loadTables: new LoadTables({
      ...{ ...tableParts, clock, secrets: runtime.secrets, valueBytesMax: config.maxValueBytes },
      keepHint: (target, { address, record }, done) => replica.merges.keepHint(target, address, record, () => done()),
    }),
    copies,
    clusterState,
    closers,
    currentSlots: new CurrentSlots(placement.near, self),
    stable,
    keyspaces,
    rules,
    hybridNow,
    databases,
    keeper,
    counting,
    expiry,
    gone,
    caches,
    emptiedCollections,
    lateWrites,
    sweeper,
    conflictUpkeep,
    flushes,
    incarnations,
    versions,
    isEnrolled: (slot) => replica.decisions.isEnrolled(slot),
    hasExactDecisions: () => !versions.hasMemberBelow(DECISIONS_VERSION),
    onAllHeard: () => {
      if (node.isOutgrown()) return;
      dots.vouched();
      votes.vouched();
    },
    transport: running.transport,
    clusterId: identity.clusterId,
    engine,
    hints,
    failed: () => running.failure !== undefined || node.isOutgrown(),
    onNewerSelf: (known, life) => host.onOutgrown(known, !hasWrittenNothing(life, state.mark)),
    onOutdated: host.onOutdated,
  };
}

/**
 * Returns the node's configuration with the ring's values taking precedence, and logs a differing zone or number of
 * replicas. A configured value of `3` replicas is not logged, because it may be only the default.
 */
function effectiveConfig(node: NodeContext, ring: Ring): Required<NodeConfig> {
  const config = configIn(ring, node.config);
  const member = ring.member(config.id);
  if (member !== undefined && config.zone !== '' && config.zone !== member.zone) {
    const todo = `kvctl cluster zone ${config.id} ${config.zone}, if that is where it is`;
    node.runtime.log('warn', 'zone-not-taken', { given: config.zone, zone: member.zone, todo });
  }
  const [given, copies] = [node.config, config].map(({ consistency }) => (consistency as Consistency).n);
  if (given !== copies && node.config.replicas !== '3') {
    const todo = 'kvctl keyspace set --n sets how many copies keys have, up to those that the cluster was made with';
    node.runtime.log('warn', 'replicas-not-taken', { given: node.config.replicas, copies, todo });
  }
  return config;
}

function makeTransport(
  node: NodeContext,
  state: LocalState,
  shard: Omit<ReplicaParts, 'stable'>,
  { versions, forced }: Pick<NodeParts, 'versions' | 'forced'>,
): Transport {
  const { config, runtime, running } = node;
  const { identity, incarnation } = state;
  const { scheduler, placement, clock } = shard;
  const { hybrid } = shard.dots;
  return new Transport({
    self: { id: config.id, host: config.host, peerPort: config.peerPort, incarnation },
    cluster: { id: identity.clusterId, generation: identity.generation },
    runtime,
    scheduler,
    options: { queueBytesMax: memoryPlan(config).peerQueueBytes },
    peerSecret: config.peerSecret,
    isFar: (node) => placement.near !== placement.ring && placement.near.member(node) === undefined,
    isSameHost: (node) => placement.ring.cores.get(config.id)?.includes(node) === true,
    farBytesPerSecond: config.linkBytesPerSecond,
    peers: () => presentAddresses(placement.ring.members, running.cluster?.membership.members() ?? []),
    clock,
    hybridNow: () => hybrid.now(clock.wallMs()),
    onMessage: (from, message, hybridTime) => {
      hybrid.observe(hybridTime, clock.wallMs());
      if (message.kind !== 'consistent') running.cluster?.driver.receive(from, message, hybridTime);
      running.consistent?.receive(from, message);
    },
    onHandshake: (peer) => versions.note(peer.id, peer.version),
    wantsEvidence: () => (running.consistent?.numbers.length ?? 0) > 0,
    onOtherGeneration: (peer, generation) => forced.noteGeneration(peer, generation),
    onReachable: (node) => {
      running.cluster?.linkChanged(node, true);
      running.consistent?.connected(node);
    },
    onUnreachable: (node) => {
      running.cluster?.linkChanged(node, false);
      running.consistent?.disconnected(node);
    },
    onCaller: (node, isThere) => running.cluster?.callerChanged(node, isThere),
    onBusy: (node) => {
      running.cluster?.busy(node);
      running.consistent?.busy(node);
    },
    onLongWrite: () => noteLongWork(running),
    onTurnEnd: () => running.cluster?.driver.endTurn(),
  });
}

/**
 * Declares all local replicas missing. The directory may hold data that the other nodes have since deleted and
 * forgotten, so their replicas take precedence.
 */
export function forgetCopies(running: Running, copies: ReplicaStates): void {
  copies.lost(ALL_SLOTS);
  running.rebuildWatch?.wake();
  running.quorum?.rebuild();
}

function noteLongWork({ cluster }: Running): void {
  if (cluster !== undefined) cluster.driver.longWorkMs = cluster.driver.now();
}

function keepAlive({ transport, cluster }: Running, intervalMs?: number): void {
  const isAnnounced = transport?.keepAlive(intervalMs) === true;
  cluster?.driver.working(isAnnounced);
}

/** The bytes of memtables that wait for a flush. Returns 0 if the flush cannot finish, so that nothing waits for it. */
function flushingBytes(engine: Engine): number {
  const { sealedBytes, degraded, space } = engine.stats();
  return degraded === undefined && !space.isLow ? sealedBytes : 0;
}
