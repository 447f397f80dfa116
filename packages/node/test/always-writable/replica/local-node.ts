/**
 * The local copy of one node on a disk in memory: engine, identity, dots, hints, leaves, replica, as node.ts joins them. Nothing
 * moves by itself: `turn` runs what was deferred, `sync` lets the disk answer, `settle` does both until all is quiet.
 */
import { Engine, type EngineOptions, WriteBatch } from '@kvd/lsm';
import { InlineRunner, ManualTimers, MemoryFileSystem, SeededRandom } from '@kvd/lsm/testing';
import {
  addHashes,
  decodeRecord,
  encodeAddress,
  type Hash128,
  type Hint,
  hashOfCluster,
  type OperationResult,
  type ReplicateMessage,
  recordHash,
  slotOfAddress,
  winner,
  ZERO_HASH,
} from '@kvd/replication';
import type { CoordinateRequest } from '../../../../replication/test/coordinator/writes/single-writes.ts';
import { NOT_RUN } from '@kvd/replication/internal';
import { parseInitialMembers, Ring, slotOf } from '@kvd/ring';
import { LocalReplicaStore } from '../../../src/always-writable/maintenance/anti-entropy/local-replica-store.ts';
import { FormerSlots } from '../../../src/always-writable/maintenance/bootstrap/former-slots.ts';
import { GenerationSweeper } from '../../../src/always-writable/maintenance/expiry/generation-sweeper.ts';
import { Expiry } from '../../../src/always-writable/maintenance/expiry/tombstones-and-expiry.ts';
import { ConflictIndex } from '../../../src/always-writable/replica/records/conflict-index.ts';
import { Recount } from '../../../src/always-writable/maintenance/scrub/recount.ts';
import { Summaries } from '../../../src/always-writable/replica/collections/summaries.ts';
import { CoordinatorMemory } from '../../../src/always-writable/replica/coordinator-memory.ts';
import type { ReplicaDependencies } from '../../../src/always-writable/replica/dependencies.ts';
import { DotIssuer } from '../../../src/always-writable/replica/dot-issuer.ts';
import { HintStore } from '../../../src/always-writable/replica/hint-store.ts';
import { LONG_WRITE_SIZES } from '../../../src/always-writable/replica/long-writes/step-sizes.ts';
import { DatabasesInUse } from '../../../src/always-writable/replica/records/databases-in-use.ts';
import { ExpiryIndex } from '../../../src/always-writable/replica/records/expiry-index.ts';
import { RecordKeeper } from '../../../src/always-writable/replica/records/record-keeper.ts';
import { RecordRules } from '../../../src/always-writable/replica/records/record-rules.ts';
import { SlotSums } from '../../../src/always-writable/replica/records/slot-sums.ts';
import { RecordFetch, readAtOnce } from '../../../src/always-writable/replica/record-fetch.ts';
import { Replica } from '../../../src/always-writable/replica/replica.ts';
import { RingVotes } from '../../../src/cluster/consensus/ring-votes.ts';
import { type LocalState, openLocalState } from '../../../src/cluster/directory/local-state.ts';
import { KeyspaceRegistry } from '../../../src/cluster/keyspaces/registry.ts';
import { Placement } from '../../../src/cluster/placement.ts';
import { ReplicaStates } from '../../../src/cluster/replicas/replica-states.ts';
import { AgreedClock } from '../../../src/peers/agreed-clock.ts';
import { MemoryAccount } from '../../../src/resources/memory-account.ts';
import { Scheduler } from '../../../src/resources/scheduler.ts';
import { CHANGES_MAX } from '../../../src/settings/memory-shares.ts';
import { COMMAND_TABLE } from '../../../../../test/simulation/world/command-table.ts';
import { ManualTime } from '../../fakes/manual-time.ts';

export const CLUSTER_ID = Buffer.alloc(16, 7);
const SEED = hashOfCluster(CLUSTER_ID);
const PATH = '/n1';

export interface LocalNodeOptions {
  /** @default 'n1' */
  readonly self?: string;
  readonly members?: number;
  /** Of each member. */
  readonly datacenters?: readonly string[];
  readonly replicas?: number;
  /** So many members are the cores of one machine. */
  readonly cores?: number;
  readonly leaseCounters?: number;
  readonly maxValueBytes?: number;
  readonly changesMax?: number;
  /** By which the sweeper works. */
  readonly time?: ManualTime;
  readonly engine?: EngineOptions;
}

/** What the replica has said to a coordinator, in order. */
export interface Coordinated {
  readonly events: string[];
  state: Buffer | undefined;
  result: OperationResult | undefined;
  /** What the client has seen then. */
  context: Uint8Array | undefined;
  /** Why it failed. */
  detail?: string;
}

export const ringOf = (members: number, replicas: number, datacenters: readonly string[] = [], cores = 1): Ring => {
  const placeOf = (i: number) => (datacenters[i] === undefined ? '' : `+${datacenters[i]}:`);
  const names = Array.from({ length: members }, (_, i) => `n${i + 1}=127.0.0.1:${7001 + i}${placeOf(i)}`);
  const all = parseInitialMembers(names.join(','));
  return Ring.initial(
    all.map((member, i) => ({ ...member, port: 7001 + Math.floor(i / cores) })),
    { replicas },
  );
};

export const addressOf = (key: string): Buffer =>
  encodeAddress({
    slot: slotOf(Buffer.from(key)),
    keyspace: 0,
    generation: 0,
    key: Buffer.from(key),
    subkey: Buffer.alloc(0),
  });

export const textOf = (record: Uint8Array | undefined): string | undefined => {
  const value = record === undefined ? undefined : winner(decodeRecord(record));
  return value === undefined ? undefined : Buffer.from(value.bytes).toString();
};

export class LocalNode {
  readonly disk: MemoryFileSystem;
  readonly ring: Ring;
  readonly probes: string[] = [];
  readonly unreadable: unknown[] = [];
  /** Nodes that have been away for long. */
  readonly gone = new Set<string>();
  timers = new ManualTimers();
  wallMs = 1_700_000_000_000;
  /** Deletes from before are forgotten. */
  stable = 0;
  /** The clocks of the cluster agree: what is over by them may be destroyed. */
  isTimeAgreed = true;
  readonly time: ManualTime;
  engine!: Engine;
  state!: LocalState;
  dots!: DotIssuer;
  hints!: HintStore;
  copies!: ReplicaStates;
  sums!: SlotSums;
  index!: ExpiryIndex;
  keeper!: RecordKeeper;
  summaries!: Summaries;
  counting!: Recount;
  expiry!: Expiry;
  keyspaces!: KeyspaceRegistry;
  databases!: DatabasesInUse;
  background!: BackgroundGroup;
  sweeper!: GenerationSweeper;
  rules!: RecordRules;
  clock!: AgreedClock;
  replica!: Replica;
  store!: LocalReplicaStore;
  placement!: Placement;
  votes!: RingVotes;
  formerSlots!: FormerSlots;
  /** What the tests make of the commands of an operation. */
  commands: ReplicaDependencies['commands'] = () => [];
  readonly self: string;
  readonly #options: LocalNodeOptions;
  readonly #random = new SeededRandom(5);
  readonly chance = new SeededRandom(6);
  #completions: (() => void)[] = [];
  #requests = 0;

  private constructor(options: LocalNodeOptions) {
    this.#options = options;
    this.time = options.time ?? new ManualTime();
    this.self = options.self ?? 'n1';
    this.ring = ringOf(options.members ?? 3, options.replicas ?? 3, options.datacenters, options.cores);
    this.disk = new MemoryFileSystem({ deferAsync: (completion) => void this.#completions.push(completion) });
  }

  /** In a new directory. */
  static async start(options: LocalNodeOptions = {}): Promise<LocalNode> {
    const node = new LocalNode(options);
    await node.open();
    return node;
  }

  /** What is kept for the target, as far as one look finds it. */
  hintsFor(...asked: Parameters<LocalReplicaStore['hints']>): readonly Hint[] {
    return this.store.hints(...asked).hints;
  }

  async open(): Promise<void> {
    await this.openEngine();
    const first = () => ({ identity: { nodeId: this.self, clusterId: CLUSTER_ID, generation: 1 }, ring: this.ring });
    this.state = await this.run(
      openLocalState(this.engine, this.self, { first, check: () => {} }, this.engine.recovery.tailDoubt, this.chance),
    );
    this.#join();
    await this.run(this.counting.load());
    this.counting.wake();
  }

  async openEngine(): Promise<void> {
    const { disk, timers } = this;
    const tasks = new InlineRunner({ fileSystem: disk, timers });
    const options = { mergeOperatorName: 'uint32-add', writeDelayMaxMs: 0, ...this.#options.engine };
    this.engine = await this.run(Engine.open(PATH, options, { fileSystem: disk, timers, tasks, random: this.#random }));
  }

  #join(): void {
    const { engine, state } = this;
    const { ring } = state;
    let [shownMs, jumps] = [this.wallMs, 0];
    // To set a clock takes a moment.
    const monotonicMs = (): number => {
      if (this.wallMs !== shownMs) jumps++;
      shownMs = this.wallMs;
      return this.timers.monotonicMs() + jumps;
    };
    const wall = { monotonicMs, wallMs: () => this.wallMs };
    // Nobody else's clock is heard.
    const members = () => [{ id: this.self }];
    const clock = new AgreedClock({ clock: wall, self: this.self, members, askOthers: () => {}, log: () => {} });
    this.clock = clock;
    const secrets = {
      fill: (bytes: Uint8Array) => {
        for (let i = 0; i < bytes.length; i++) bytes[i] = this.#random.uint32();
      },
    };
    const { leaseCounters, maxValueBytes = Infinity, changesMax = CHANGES_MAX } = this.#options;
    this.dots = new DotIssuer({
      stable: () => this.stable,
      engine,
      clock,
      secrets,
      memberNumber: ring.member(this.self)?.number ?? 0,
      era: state.tenureEra,
      ...(leaseCounters !== undefined && { leaseCounters }),
    });
    const hybridNow = () => this.dots.hybrid.now(clock.wallMs());
    this.keyspaces = new KeyspaceRegistry({ engine, self: this.self, hybridNow });
    this.databases = new DatabasesInUse();
    this.databases.load(engine);
    const unreadable = (error: unknown) => void this.unreadable.push(error);
    const known = { engine, databases: this.databases, generations: this.keyspaces, unreadable };
    this.hints = new HintStore({ ...known, firstId: state.incarnation * 2 ** 32 });
    this.hints.load();
    const sums = new SlotSums(known);
    const index = new ExpiryIndex({ ...known, name: 'due/' });
    const over = new ExpiryIndex({ ...known, name: 'over/' });
    const gone = new ExpiryIndex({ ...known, name: 'gone/' });
    this.summaries = new Summaries({
      memory: { summariesBytes: 9 << 20, elementsBytes: 4 << 20 },
      engine,
      expiry: index,
      gone,
      emptied: new ExpiryIndex({ ...known, name: 'emptied/' }),
      cluster: { stableMs: () => 0, isOnlyFirst: () => true },
    });
    const keeper = new RecordKeeper({
      ...known,
      sums,
      expiry: index,
      over,
      conflicts: new ConflictIndex({ ...known, clock, rules: this.keyspaces }),
      summaries: this.summaries,
      seed: SEED,
      clock,
    });
    Object.assign(this, { sums, index, keeper });
    const timers = {
      set: this.time.set.bind(this.time),
      clear: this.time.clear.bind(this.time),
      defer: this.timers.defer.bind(this.timers),
    };
    const background = (this.background = new Scheduler({ clock: this.time, timers: this.time }).maintenance);
    this.counting = new Recount({
      ...known,
      timers,
      background,
      sums,
      keeper,
      hints: this.hints,
      group: ring.replicas,
    });
    const stable = () => this.stable;
    this.expiry = new Expiry({
      ...{ ...known, clock: this.time, timers, background, index, over, gone, keeper, stable },
      nowMs: () => (this.isTimeAgreed ? this.replica.nowMs() : 0),
    });
    const scheduler = new Scheduler({ clock: this.time, timers: this.time });
    const sweeper = new GenerationSweeper({ ...known, timers: this.time, background, keeper });
    this.keyspaces.onGeneration((database) => {
      keeper.raised(database);
      sweeper.wake();
    });
    this.sweeper = sweeper;
    this.placement = new Placement({ engine, self: this.self, ring });
    this.votes = new RingVotes(engine, this.self, state.directory);
    this.copies = new ReplicaStates({
      engine,
      placement: this.placement,
      loss: state.loss,
      isUncounted: () => false,
      isGone: (node) => this.gone.has(node),
      isKnown: () => true,
      isRebuilding: () => false,
      remote: { mayHold: () => false, isRebuilding: () => false },
    });
    const { dots, hints, copies } = this;
    const probe = (name: string) => void this.probes.push(name);
    const { placement } = this;
    const parts = { ...known, background, placement, dots, hints, keeper, sums, seed: SEED, stable };
    this.rules = new RecordRules(this.keyspaces);
    this.replica = new Replica({
      commandTable: COMMAND_TABLE,
      closers: [],
      ...parts,
      scheduler,
      copies,
      isUncounted: (slot) => this.counting.isDue(slot),
      isRebuildingCounts: () => this.counting.isRebuilding,
      awaitsLateWrites: () => false,
      hasRequestKeys: () => true,
      keepIfLate: () => {},
      countNow: (slot) => this.counting.countNow(slot),
      clock,
      rules: this.rules,
      summaries: this.summaries,
      commands: (transaction, operation) => this.commands(transaction, operation),
      probe,
      settled: stable,
      maxValueBytes,
      changesMax,
      transactionBytes: Math.max(4096 * changesMax, 5 * maxValueBytes),
      checkWritten: () => {},
      caches: [],
      timers: this.time,
      longWriteSizes: LONG_WRITE_SIZES,
      announceLongWork() {},
      memory: new CoordinatorMemory({
        account: new MemoryAccount(Infinity, { defer() {} }),
        maxValueBytes,
        backlogBytes: () => 0,
        unsentReplyBytes: () => 0,
        lostOwner: () => undefined,
      }),
      onUndone: () => {},
      hasDeadlineOrigins: () => true,
      sendsOutlines: () => false,
    });
    this.store = new LocalReplicaStore({ ...parts, copies, replica: this.replica, old: () => 0 });
    const { store, replica } = this;
    this.formerSlots = new FormerSlots({ ...parts, engine, copies, replica, store, timers: this.time });
  }

  /** All slots have been compared with all other owners. */
  agree(): void {
    for (const { id } of this.ring.members) if (id !== this.self) this.copies.agreed(id, 0, 16383);
  }

  turn(): void {
    this.timers.drain();
  }

  /** The disk answers what was asked of it. */
  sync(): void {
    const completions = this.#completions;
    this.#completions = [];
    for (const completion of completions) completion();
  }

  settle(): void {
    do {
      this.turn();
      this.sync();
    } while (this.#completions.length > 0 || this.timers.turn());
  }

  /** Waits for a promise of the engine, moving everything meanwhile. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const end = () => void (isDone = true);
    work.then(end, end);
    while (!isDone) {
      this.settle();
      this.timers.advance(1);
      await new Promise((resolve) => setImmediate(resolve));
    }
    return work;
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.open();
  }

  /** Lets expiry deal with all that is due. */
  expire(): void {
    const { expiry } = this;
    expiry.start();
    for (let records = -1; records < expiry.counters.records;) {
      records = expiry.counters.records;
      this.time.advance(500);
      this.settle();
    }
  }

  #stopJobs(): void {
    for (const job of [this.background, this.sweeper, this.counting, this.expiry, this.formerSlots]) job.stop();
  }

  stop(): Promise<void> {
    this.#stopJobs();
    return this.run(this.engine.close());
  }

  /** The machine loses power: what was not synced is gone, or may be. */
  crash(mode: 'drop-all' | 'random' | 'keep-all' = 'drop-all'): void {
    this.#stopJobs();
    this.#completions = [];
    this.timers = new ManualTimers();
    this.disk.crash({ mode, random: () => this.#random.uint32() / 2 ** 32 });
  }

  /** Commits fail from now on as the engine says when too much waits for its flush. */
  refuseCommits(error: Error, isRefused: (batch: WriteBatch) => boolean = () => true): () => void {
    const { engine } = this;
    const commit = engine.commit;
    engine.commit = (batch, durability, done) => {
      if (isRefused(batch)) done(error);
      else commit.call(engine, batch, durability, done);
    };
    return () => {
      engine.commit = commit;
    };
  }

  coordinate(
    key: string,
    value: string | undefined,
    more: Partial<CoordinateRequest> = {},
    listener = {},
  ): Coordinated {
    const told: Coordinated = { events: [], state: undefined, result: undefined, context: undefined };
    const request: CoordinateRequest = {
      requestId: { entry: 'n1', incarnation: 1, n: ++this.#requests },
      address: addressOf(key),
      operation:
        value === undefined
          ? { type: 'delete', supersedes: 'held' }
          : { type: 'put', value: Buffer.from(value), supersedes: 'held' },
      seen: [],
      durability: 'sync',
      deadline: Infinity,
      hintFor: [],
      ...more,
    };
    const { address, requestId: id, isPartial, isApart = isPartial } = request;
    const consistency = { mode: request.strict ? 'strict' : 'sloppy' };
    const received = { ...request, slot: slotOfAddress(address), origin: { id }, n: id.n, consistency };
    const batch = {
      deadline: request.deadline,
      hintFor: request.hintFor,
      idsToRemember: () => request.unanswered,
      refusalOf: () => undefined,
      postponed() {},
      refused: (_, { reason, detail }) => {
        told.detail = detail;
        told.events.push(`failed ${reason}`);
      },
      merged: () => {
        told.context = write.effect.context;
        told.result = write.effect.result;
        if (write.effect.state === undefined) return;
        told.state = Buffer.from(write.effect.state);
        told.events.push('merged');
      },
      stored: (error) =>
        told.events.push(error !== undefined ? 'lost' : write.effect.state === undefined ? 'unchanged' : 'stored'),
    };
    const isLacking = request.isLacking ?? this.copies.isMissing(received.slot);
    const freshness = isLacking ? 'incomplete' : isApart ? 'possibly-stale' : 'current';
    const isCompared = request.isWhole || (isLacking && !isPartial);
    const scope = { collections: isCompared ? (isPartial ? 'partial' : 'complete') : undefined };
    const write = { ...received, received, freshness, scope, batch: { ...batch, ...listener }, effect: NOT_RUN };
    this.replica.writes.coordinate([write], request.durability);
    return told;
  }

  replicate(key: string, record: Uint8Array, more: Partial<ReplicateMessage> = {}): string[] {
    const told: string[] = [];
    this.replica.merges.replicate('', replicateOf(addressOf(key), record, more), (reason) =>
      told.push(reason || 'stored'),
    );
    return told;
  }

  read(key: string): string | undefined {
    return textOf(this.replica.read(addressOf(key)));
  }

  /** The leaf as it should be: the sum over what a scan of the slot finds. */
  scannedLeaf(slot: number): Hash128 {
    let sum: Hash128 = ZERO_HASH;
    for (const { hash } of this.store.list(slot, { limit: 1_000_000 }).keys) sum = addHashes(sum, hash);
    return sum;
  }

  hashOf(key: string, record: Uint8Array): Hash128 {
    return recordHash(SEED, addressOf(key), record);
  }
}

export function replicateOf(
  address: Uint8Array,
  record: Uint8Array,
  more: Partial<ReplicateMessage> = {},
): ReplicateMessage {
  return {
    kind: 'replicate',
    stream: 4,
    header: {
      id: { entry: 'n2', incarnation: 1, n: 1 },
      remainingMs: 1000,
      ringEpoch: 1,
      slotPhase: 0,
      keyspace: 0,
      keyspaceVersion: 1,
      traceId: 0,
    },
    purpose: 'write',
    hintFor: undefined,
    durability: 'sync',
    items: [{ address, record }],
    ...more,
  };
}

export { WriteBatch };

/** What the replica shows to a coordinator with this ring epoch. */
export function fetched(replica, addresses, ringEpoch = Infinity) {
  let reply = null;
  const events = { answer: (_, answer) => (reply = answer) };
  readAtOnce(new RecordFetch(replica.fetchParts, { addresses, header: { ringEpoch } }, '', events));
  return reply;
}
