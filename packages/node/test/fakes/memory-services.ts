/**
 * DatabaseServices over a map: one replica, no cluster. Answers come at once, unless the test holds them back with
 * `hold` and lets them go one by one; an outcome may be planted for the next requests.
 */

import {
  applyOperation,
  type CommandsOperation,
  type Consistency,
  type DottedRecord,
  decodeAddress,
  decodeRecord,
  encodeAddress,
  encodeRecord,
  encodeResults,
  hybridTimeOf,
  type Keyspace,
  KeyspaceTable,
  type LiveValue,
  type MemberView,
  makeActor,
  type OperationResult,
  type ReadOutcome,
  type SequenceResult,
  typeOfValue,
  VersionVector,
  type WriteOperation,
  type WriteOutcome,
  hasConflict,
  winner,
} from '@kvd/replication';
import { parseInitialMembers, Ring, slotOf } from '@kvd/ring';
import { Refused } from '../../../redis/src/errors.ts';
import type { Interpreter } from '../../../redis/src/lua/interpreter.ts';
import { AlwaysWritableDatabase } from '../../src/always-writable/commands/always-writable-database.ts';
import type { CopiesRequest } from '../../src/always-writable/driver/entry.ts';
import type { KeyCountOutcome } from '../../src/always-writable/quorum/reads/key-count.ts';
import type { ScanOutcome, ScanRequest } from '../../src/always-writable/quorum/reads/scan-reader.ts';
import { commandsAtCoordinator } from '../../src/always-writable/replica/commands/coordinated-commands.ts';
import { ReplicatedStore } from '../../src/always-writable/replica/store/replicated-store.ts';
import { DELETE_HELD } from '../../src/always-writable/replica/transactions/touched-record.ts';
import { isOfPipeline } from '../../src/always-writable/requests/internal-operations.ts';
import { Applicants } from '../../src/cluster/applicants.ts';
import {
  type ConsistencyOverrides,
  checkedTable,
  consistencyOver,
  inheritedBy,
} from '../../src/cluster/keyspaces/consistency.ts';
import type { FlushOutcome } from '../../src/cluster/databases/flush.ts';
import type { TableChange } from '../../src/cluster/keyspaces/registry.ts';
import { ConsistentDatabase } from '../../src/consistent/commands/consistent-database.ts';
import type { Copies, DatabaseServices } from '../../src/database/database.ts';
import { keyWriter } from '../../src/database/executor/key-operations.ts';
import { OpenReads } from '../../src/database/executor/open-reads.ts';
import type { NodeStats } from '../../src/database/node-stats.ts';
import { interpreterFor } from '../../src/database/scripts/script-run.ts';
import { Broker } from '../../src/messaging/broker.ts';
import { KeyspaceEvents } from '../../src/messaging/keyspace-events.ts';
import { ScriptBridge } from '../../src/messaging/script-bridge.ts';
import { SharedScripts } from '../../src/messaging/shared-scripts.ts';
import { Subscriptions } from '../../src/messaging/subscriptions.ts';
import { TrackingTable } from '../../src/messaging/tracking/tracking-table.ts';
import { MemoryAccount } from '../../src/resources/memory-account.ts';
import { RequestBudget, UNLIMITED } from '../../src/resources/request-budget.ts';
import { Scheduler } from '../../src/resources/scheduler.ts';
import { nodeMac } from '../../src/runtime/node-mac.ts';
import type { Runtime } from '../../src/runtime/runtime.ts';
import { Access } from '../../src/settings/access.ts';
import { type NodeConfig, resolveConfig } from '../../src/settings/config.ts';
import { CommandStats } from '../../src/stats/command-stats.ts';
import { DenialLog } from '../../src/stats/denial-log.ts';
import { HotKeys } from '../../src/stats/hot-keys.ts';
import { COMMAND_TABLE } from '../../../../test/simulation/world/command-table.ts';
import { ManualTime } from './manual-time.ts';
import { ALL_CURRENT } from './member-versions.ts';
import { NO_CONSISTENT_DATABASES } from './no-consistent-databases.ts';

const MEMBERS = 'n1=127.0.0.1:7379,n2=127.0.0.1:7380,n3=127.0.0.1:7381';
const ACTOR = makeActor({ memberNumber: 1, tenureHigh: 0, tenureLow: 1 });

export interface Request {
  readonly kind: 'read' | 'write';
  readonly key: string;
  readonly consistency: Consistency;
  readonly finish: () => void;
}

export class MemoryServices implements DatabaseServices {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly scheduler: Scheduler;
  readonly memory: MemoryAccount;
  readonly access: Access;
  readonly commandTable = COMMAND_TABLE;
  readonly reports = {};
  readonly denials = new DenialLog();
  readonly commandStats: CommandStats;
  readonly checkpoints = { end: async () => {} };
  readonly scripts = new SharedScripts({
    out: { send: () => {}, wakeAt: () => {} },
    nextStream: () => 0,
    now: () => 0,
    run: (event) => event(),
    peers: () => [],
    hybridNow: () => 0,
  });
  readonly scriptBridge: ScriptBridge;
  readonly subscriptions: Subscriptions;
  readonly kinds;
  readonly waitingClients = { size: 0 };
  readonly lua: Interpreter;
  readonly time: ManualTime;
  readonly requests: Request[] = [];
  /** Keep requests until `release`. */
  hold = false;
  readFailure: Exclude<ReadOutcome, { status: 'ok' }> | undefined;
  writeFailure: Exclude<WriteOutcome, { status: 'ok' }> | undefined;
  /** Names of members that cannot be reached. */
  readonly unreachable = new Set<string>();
  /** By node, why it is not talked to. */
  readonly refusals = new Map<string, string>();
  readonly logged: { event: string; fields: unknown }[] = [];
  readonly database: number;
  readonly #all: MemoryServices[];
  #generation = 0;
  #keyspaces = KeyspaceTable.EMPTY;
  /** What the next FLUSH ends with, instead of emptying anything. */
  flushOutcome: FlushOutcome | undefined;
  #ring: Ring;
  readonly applicants = new Applicants({ monotonicMs: () => 0, wallMs: () => 0 });
  readonly #records = new Map<string, DottedRecord>();
  #counter = 0;
  #requestNumber = 0;

  /** `of`: for the keys of another database; requests are held and failures planted for each by itself. */
  constructor(
    options: { config?: Partial<NodeConfig>; runtime?: Partial<Runtime> } = {},
    of?: { readonly database: number; readonly first: MemoryServices },
  ) {
    // A command that is granted views gets a copy of these services, so the methods must be own properties.
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(MemoryServices.prototype)))
      if (typeof value === 'function' && name !== 'constructor') this[name] = value.bind(this);
    this.time = of?.first.time ?? new ManualTime();
    this.database = of?.database ?? 0;
    this.#all = of === undefined ? [this] : of.first.#all;
    this.config = resolveConfig({
      id: 'n1',
      dataDirectory: '/data',
      initialMembers: MEMBERS,
      unsafeNoAuth: true,
      ...options.config,
    });
    const missing = (): never => {
      throw new Error('no such thing in this test');
    };
    this.runtime = {
      clock: this.time,
      timers: this.time,
      random: { uint32: () => 4 },
      secrets: { fill: (bytes) => bytes.fill(7) },
      mac: nodeMac,
      network: { listen: missing, connect: missing },
      fileSystem: undefined as never,
      tasks: undefined as never,
      log: (_level, event, fields) => void this.logged.push({ event, fields }),
      ...options.runtime,
    };
    this.scheduler = of?.first.scheduler ?? new Scheduler(this.runtime);
    this.memory = of?.first.memory ?? new MemoryAccount(64 * 1024 * 1024, this.runtime.timers);
    const broker = new Broker({ self: 'n1', timers: this.time, flushSoon: () => {} });
    this.subscriptions = of?.first.subscriptions ?? new Subscriptions(broker);
    this.commandStats = of?.first.commandStats ?? new CommandStats();
    this.scriptBridge = of?.first.scriptBridge ?? new ScriptBridge(broker);
    this.events = of?.first.events ?? new KeyspaceEvents(broker, this.subscriptions, '');
    this.tracking =
      of?.first.tracking ?? new TrackingTable({ broker, timers: this.time, bytesMax: 1e6, view: () => '' });
    this.kinds = {
      alwaysWritable: new AlwaysWritableDatabase(this, this),
      consistent: new ConsistentDatabase(NO_CONSISTENT_DATABASES, this.database, this.checkpoints),
    };
    this.lua = of?.first.lua ?? interpreterFor(this.config);
    this.access = of?.first.access ?? new Access(this.config, this.runtime);
    this.#ring = Ring.initial(parseInitialMembers(this.config.initialMembers), { replicas: 2 });
  }

  inDatabase(database: number): MemoryServices {
    const first = this.#all[0] as MemoryServices;
    const { config, runtime } = first;
    this.#all[database] ??= new MemoryServices({ config, runtime }, { database, first });
    return this.#all[database];
  }

  executorServices(database: number): MemoryServices {
    return this.inDatabase(database);
  }

  generation(): number {
    return this.#generation;
  }

  databases(): readonly number[] {
    return [...this.#all.keys()].filter((database) => this.#all[database] !== undefined);
  }

  flush({ databases }, done: (outcome: FlushOutcome) => void): void {
    if (this.flushOutcome !== undefined) return done(this.flushOutcome);
    for (const database of databases) {
      const services = this.inDatabase(database);
      services.#records.clear();
      services.#generation++;
    }
    done({ status: 'ok', members: this.#ring.members.length });
  }

  readonly caches = [];
  readonly cacheStatuses = () => [];
  readonly hot = new HotKeys(() => 0);

  mark(): number {
    return 1;
  }

  isStable(): boolean {
    return false;
  }

  collectedUntilMs(): number {
    return 0;
  }

  nowMs(): number {
    return this.time.wallMs();
  }

  livesFromMs(): number {
    return this.nowMs();
  }

  ring(): Ring {
    return this.#ring;
  }

  forceRing(_isMeant: boolean, done: (told: Error) => void): void {
    done(new Error('all members can be reached'));
  }

  changeRing(make: (ring: Ring) => Ring, done: (error?: Error) => void): void {
    try {
      this.#ring = make(this.#ring);
    } catch (error) {
      return done(error as Error);
    }
    done();
  }

  ringWaitsFor(): readonly string[] {
    return [];
  }

  members(): readonly MemberView[] {
    return this.#ring.members.map(({ id, host, port, peerPort }) => ({
      id,
      host,
      port,
      peerPort,
      life: 1,
      incarnation: 1,
      heartbeat: 1,
      state: this.unreachable.has(id) ? ('suspect' as const) : ('alive' as const),
      suspectedBy: this.unreachable.has(id) ? ['n1'] : [],
      health: id === 'n3' ? '' : 'OK',
      movedAtMs: 0,
    }));
  }

  reachable(id: string): boolean {
    return id === this.config.id || !this.unreachable.has(id);
  }

  isTimeAgreed(): boolean {
    return true;
  }

  versions = ALL_CURRENT;

  clockAheadMs(): number {
    return 0;
  }

  refusal(id: string): string | undefined {
    return this.refusals.get(id);
  }

  stats(): NodeStats {
    return {
      uptimeMs: 90_061_000,
      incarnation: 7,
      clusterId: 'c0ffee',
      generation: 1,
      health: 'OK',
      // Looks at itself, as the real one does: a method that is taken off its object fails here too.
      engine: { arenaBytes: 1024, blockCacheBytes: 1024, records: this.recordCount },
      counters: { write_ok: 3 },
      copies: { left: 0, missing: 0, share: 1 },
      datacenters: [],
      hintsPending: { n2: 2, n3: 1 },
    };
  }

  consistency(overrides: ConsistencyOverrides, key?: Uint8Array): Consistency | string {
    const { settings } = this.keyspaceOf(key);
    const owners = this.#ring.members.length;
    return consistencyOver(inheritedBy(this.config.consistency as Consistency, settings), overrides, {
      owners,
      members: owners,
    });
  }

  keyspaceOf(key?: Uint8Array): Keyspace {
    const table = this.keyspaces();
    return key === undefined ? table.default : table.settingsOf(key);
  }

  keyspaces(): KeyspaceTable {
    return (this.#all[0] as MemoryServices).#keyspaces;
  }

  changeKeyspaces(change: TableChange, done): void {
    const first = this.#all[0] as MemoryServices;
    const before = first.#keyspaces;
    const members = this.#ring.members.map(({ id }) => id);
    const holders = members.filter((id) => this.reachable(id));
    const missing = members.filter((id) => !this.reachable(id));
    if (missing.length >= holders.length)
      return done({ status: 'failed', detail: `${missing.join(', ')} did not answer` });
    const owners = members.length;
    const rest = { configured: this.config.consistency as Consistency, owners, members: owners };
    try {
      const stamp = { hybridTime: ++first.#counter, actor: 'n1' };
      first.#keyspaces = checkedTable(change(before, stamp), before, rest);
    } catch (error) {
      return done({ status: 'refused', error });
    }
    done({ status: 'ok', result: { table: first.#keyspaces, holders, missing } });
  }

  readonly closers = [];
  readonly obstacle = () => undefined;
  readonly protection = { publish: () => {}, refusalOf: () => undefined };

  read(key: Uint8Array, consistency: Consistency, done: (outcome: ReadOutcome) => void): void {
    const name = Buffer.from(key).toString('latin1');
    this.#take('read', name, consistency, () => {
      if (this.readFailure !== undefined) return done(this.readFailure);
      done({ status: 'ok', record: this.readLocal(key), answered: consistency.r, degraded: false });
    });
  }

  write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const name = Buffer.from(key).toString('latin1');
    this.#take('write', name, consistency, () => {
      if (this.writeFailure !== undefined) return done(this.writeFailure);
      if (operation.type === 'commands') return done(this.#runCommands(operation));
      done(this.#apply(name, operation, consistency));
    });
  }

  isExact(): boolean {
    return false;
  }

  query(key, operation, consistency, done): void {
    this.write(key, operation, consistency, done);
  }

  blockedClients(): number {
    return 0;
  }

  holdsFormerSlots(): boolean {
    return false;
  }

  #apply(name: string, operation: WriteOperation, consistency: Consistency): WriteOutcome {
    const applied = applyOperation(this.#records.get(name), operation, {
      stamp: () => {
        const counter = ++this.#counter;
        return { dot: { actor: ACTOR, counter }, hybridTime: hybridTimeOf(counter) };
      },
      nowMs: this.nowMs(),
      requestId: { entry: 'n1', incarnation: 1, n: ++this.#requestNumber },
      valueBytesMax: this.config.maxValueBytes,
    });
    if ('rejected' in applied) return { status: 'failed', reason: 'rejected', detail: applied.rejected };
    const { record, result } = applied;
    // Copied, since the arguments of a command are valid until its reply only.
    if (record !== undefined) this.#records.set(name, decodeRecord(encodeRecord(record)));
    return { status: 'ok', context: Buffer.alloc(0), acknowledged: consistency.w, hinted: 0, result };
  }

  #commands: ReturnType<typeof commandsAtCoordinator> | undefined;

  /** As at a coordinator, on strings alone. */
  #runCommands(operation: CommandsOperation): WriteOutcome {
    const contextOf = (key: Uint8Array): Buffer => {
      const record = this.#records.get(Buffer.from(key).toString('latin1'));
      return (record?.context ?? VersionVector.EMPTY).encode();
    };
    const isAsSeen = operation.watched.every(({ address, context = VersionVector.EMPTY.encode() }) =>
      contextOf(decodeAddress(address).key).equals(context),
    );
    const shown = (key: Uint8Array): LiveValue | undefined => {
      const record = this.#records.get(Buffer.from(key).toString('latin1'));
      return record && winner(record, this.nowMs());
    };
    const change = (key: Uint8Array, single: WriteOperation): OperationResult => {
      const outcome = this.#apply(Buffer.from(key).toString('latin1'), single, this.config.consistency as Consistency);
      if (outcome.status === 'ok') return outcome.result;
      throw new Refused(outcome.detail);
    };
    const transaction = {
      nowMs: this.nowMs(),
      valueBytesMax: this.config.maxValueBytes,
      budget: new RequestBudget(UNLIMITED),
      records: { hasChangedKeys: false, writtenRecords: 0 },
      database: this.database,
      isPipelined: isOfPipeline(operation),
      onLongWork: 'throw',
      isLong: () => false,
      run: (command: () => unknown) => command(),
      write: keyWriter(change),
      peek: (key: Uint8Array) => shown(key)?.bytes,
      winnerOf: shown,
      typeOf: (key: Uint8Array) => (shown(key) === undefined ? undefined : 'string'),
      recordOf: (key: Uint8Array) => this.#records.get(Buffer.from(key).toString('latin1')),
      livesFromMs: () => this.nowMs(),
      liveValueOf: shown,
      find: ReplicatedStore.prototype.find,
      stringsToMerge: ReplicatedStore.prototype.stringsToMerge,
      stringOf: (key: Uint8Array) => shown(key)?.bytes,
      exportRecord: (key: Uint8Array) => this.readLocal(key),
      holds: (key: Uint8Array) => shown(key) !== undefined,
      noteSeenLive: () => {},
      join: () => Buffer.alloc(0),
      change,
      delete: (key: Uint8Array) => change(key, DELETE_HELD).applied,
    } as unknown as ReplicatedStore;
    const value = isAsSeen
      ? encodeResults(
          (this.#commands ??= commandsAtCoordinator(() => this, new OpenReads(this.runtime)))(
            transaction,
            operation,
          ) as readonly SequenceResult[],
        )
      : undefined;
    return { status: 'ok', context: Buffer.alloc(0), acknowledged: 1, hinted: 0, result: { applied: true, value } };
  }

  /** Pages of so many keys as asked for, in the order of their addresses. */
  scan({ place, limit, toSlot = 16383 }: ScanRequest, done: (outcome: ScanOutcome) => void): void {
    if (this.readFailure !== undefined) return done(this.readFailure);
    const all = this.#addresses().filter(
      ({ slot, address }) => slot >= place.slot && slot <= toSlot && Buffer.compare(address, place.after) > 0,
    );
    const page = all.slice(0, limit);
    const keys = page.map(({ key, address, record }) => {
      const value = winner(record, this.nowMs());
      const state = value === undefined ? ('dead' as const) : ('live' as const);
      const type = value === undefined ? 'string' : typeOfValue(value);
      return { key, address, state, expires: (value?.deadlines.length ?? 0) > 0, type };
    });
    const last = page.at(-1);
    const isEnd = page.length === all.length || last === undefined;
    done({ status: 'ok', keys, next: isEnd ? undefined : { slot: last.slot, after: last.address } });
  }

  keysHeld() {
    const values = [...this.#records.values()].map((record) => winner(record, this.nowMs()));
    const live = values.filter((value) => value !== undefined);
    const expiring = live.filter(({ deadlines }) => deadlines.length > 0).length;
    return { keys: live.length, expiring, progress: 1 };
  }

  conflictsHeld(): number {
    return [...this.#records.values()].filter((record) => hasConflict(record, this.nowMs())).length;
  }

  countKeys(done: (outcome: KeyCountOutcome) => void): void {
    done(this.readFailure ?? { status: 'ok', keys: this.keysHeld().keys });
  }

  /** As many as the test says. */
  copies: Copies = { nodes: 2, here: true };
  readonly copiesAsked: CopiesRequest[] = [];

  countCopies(copies: CopiesRequest, done: (copies: Copies) => void): void {
    this.copiesAsked.push(copies);
    done(this.copies);
  }

  #addresses(): { key: Buffer; slot: number; address: Buffer; record: DottedRecord }[] {
    const all = [...this.#records].map(([name, record]) => {
      const key = Buffer.from(name, 'latin1');
      const slot = slotOf(key);
      const place = { slot, keyspace: this.database, generation: this.#generation };
      return { key, slot, record, address: encodeAddress({ ...place, key, subkey: Buffer.alloc(0) }) };
    });
    return all.sort((a, b) => Buffer.compare(a.address, b.address));
  }

  contextKey(): Uint8Array {
    return Buffer.from('key of the test');
  }

  endTrace(): void {}

  readLocal(key: Uint8Array): Uint8Array | undefined {
    const record = this.#records.get(Buffer.from(key).toString('latin1'));
    return record === undefined ? undefined : encodeRecord(record);
  }

  /** How many records are kept, tombstones too. */
  get recordCount(): number {
    return this.#records.size;
  }

  /** What the store holds, without a request. */
  peek(key: string): string | undefined {
    const bytes = this.readLocal(Buffer.from(key, 'latin1'));
    const value = bytes === undefined ? undefined : decodeRecord(bytes).values[0];
    return value?.bytes === undefined ? undefined : Buffer.from(value.bytes).toString('latin1');
  }

  /** Finishes one request that is held, the oldest by default. */
  release(index = 0): void {
    const [request] = this.requests.splice(index, 1);
    if (request === undefined) throw new Error('nothing is held');
    request.finish();
  }

  releaseAll(): void {
    while (this.requests.length > 0) this.release();
  }

  #take(kind: Request['kind'], key: string, consistency: Consistency, finish: () => void): void {
    if (this.hold) this.requests.push({ kind, key, consistency, finish });
    else finish();
  }
}
