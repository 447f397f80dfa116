/**
 * Requests as they enter the node, from the command layer: a key becomes an address, settings become a consistency, and the
 * driver does the rest. Implements NodeServices, for the keys of one database.
 *
 * An address carries its database's generation at the time of each attempt (backoff.ts).
 */
import { Buffer } from 'node:buffer';
import {
  type Consistency,
  decodeAddress,
  decodeSeen,
  generationOfAddress,
  type HybridTime,
  type Keyspace,
  type KeyspaceTable,
  type MemberView,
  type ReadOutcome,
  wallMsOf,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { preferenceList, type Ring, slotOf } from '@kvd/ring';
import type { Interpreter } from '@kvd/redis';
import { type DatabaseLayout, slotIn, layoutOf, onlySlotOf } from '../../cluster/keyspaces/database-layout.ts';
import {
  checkedTable,
  type ConsistencyLimits,
  consistencyOver,
  type ConsistencyOverrides,
  inheritedBy,
} from '../../cluster/keyspaces/consistency.ts';
import { flush, type FlushOutcome } from '../../cluster/keyspaces/flush.ts';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import type { SpreadDone } from '../../cluster/keyspaces/spread.ts';
import type { SharedScripts } from '../../messaging/shared-scripts.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { Scheduler } from '../../resources/scheduler.ts';
import type { Applicants } from '../../cluster/applicants.ts';
import type { ForcedPlan } from '../../cluster/consensus/forced-ring.ts';
import type { Access } from '../../settings/access.ts';
import type { NodeConfig } from '../../settings/config.ts';
import { CommandStats } from '../../stats/command-stats.ts';
import { DenialLog } from '../../stats/denial-log.ts';
import { HotKeys } from '../../stats/hot-keys.ts';
import type { Driver } from './driver.ts';
import type { KeyCountOutcome } from '../quorum/reads/key-count.ts';
import { NodeCaches } from '../../database/eviction/node-caches.ts';
import type { CacheStatus } from '../../database/eviction/cache-reports.ts';
import type { NodeParts } from '../../lifecycle/node-parts.ts';
import type { Trace } from '../requests/request-traces.ts';
import { Read, type RequestOptions, Routed } from '../requests/request.ts';
import { retryOrEnd, withRetries } from '../retries/backoff.ts';
import { awaitMemory, lacksMemory } from '../retries/memory-wait.ts';
import { Checkpoints } from '../../backup/checkpoints.ts';
import type { ScanPage, ScanRange } from '../replica/records/record-scan.ts';
import type { ScanOutcome, ScanRequest } from '../quorum/reads/scan-reader.ts';
import type { Copies, CopiesRequest, KeysHeld, NodeServices, NodeStats } from '../../database/cluster-services.ts';
import { addressOfKey } from '@kvd/replication/internal';

const BECAME_CONSISTENT = {
  status: 'failed',
  reason: 'generation',
  detail: 'the database has become consistent',
} as const;
const CONTEXT_KEY_LABEL = Buffer.from('kvd context tokens 1');

export class Entry implements NodeServices {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly scheduler: Scheduler;
  readonly budget: Scheduler;
  readonly memory: NodeServices['memory'];
  readonly access: Access;
  readonly reports: NodeServices['reports'];
  readonly scriptBridge: NodeServices['scriptBridge'];
  readonly denials: DenialLog;
  readonly commandStats: CommandStats;
  readonly hot: HotKeys;
  readonly caches: NodeServices['caches'];
  readonly nodeCaches: NodeCaches;
  readonly subscriptions: NodeServices['subscriptions'];
  readonly events: NodeServices['events'];
  readonly tracking: NodeServices['tracking'];
  readonly waitingClients: NodeServices['waitingClients'];
  readonly checkpoints: Checkpoints;
  readonly bulkLoads: NodeServices['bulkLoads'];
  readonly throttle: NodeServices['throttle'];
  readonly applicants: Applicants;
  readonly scripts: SharedScripts;
  readonly lua: Interpreter;
  readonly consistent: NodeServices['consistent'];
  readonly stats: () => NodeStats;
  readonly #parts: NodeParts;
  readonly #driver: Driver;
  readonly database: number;
  /** The entries of all databases used so far, by number. */
  readonly #all: Entry[];
  #contextKey: Uint8Array | undefined;

  /** Creates the entry of database 0. Use `inDatabase` for the others. */
  constructor(
    parts: NodeParts,
    driver: Driver,
    stats: () => NodeStats,
    of?: { readonly database: number; readonly first: Entry },
  ) {
    this.config = parts.config;
    this.runtime = parts.runtime;
    this.scheduler = this.budget = parts.scheduler;
    this.memory = parts.memory;
    this.access = parts.access;
    this.applicants = parts.applicants;
    this.subscriptions = driver.machines.messaging.subscriptions;
    this.events = driver.machines.messaging.events;
    this.tracking = driver.machines.messaging.tracking;
    this.waitingClients = driver.machines.messaging.waitingClients;
    this.scripts = driver.machines.scripts;
    this.lua = parts.lua;
    this.consistent = parts.consistent;
    this.bulkLoads = driver.machines.bulkLoads;
    this.throttle = parts.throttle;
    this.checkpoints = of?.first.checkpoints ?? new Checkpoints(parts, parts.config.dataDirectory);
    this.reports = driver.machines.messaging.reports;
    this.scriptBridge = driver.machines.messaging.scriptBridge;
    this.denials = of?.first.denials ?? new DenialLog();
    this.commandStats = of?.first.commandStats ?? new CommandStats();
    this.hot = of?.first.hot ?? new HotKeys(() => parts.runtime.clock.monotonicMs());
    this.caches = parts.caches;
    this.nodeCaches = of?.first.nodeCaches ?? new NodeCaches(parts, driver.machines.messaging.broker, this);
    this.database = of?.database ?? 0;
    this.#all = of === undefined ? [this] : of.first.#all;
    this.#parts = parts;
    this.#driver = driver;
    this.stats = stats;
  }

  inDatabase(database: number): Entry {
    const first = this.#all[0] as Entry;
    this.#all[database] ??= new Entry(this.#parts, this.#driver, this.stats, { database, first });
    return this.#all[database];
  }

  generation(): number {
    return this.#parts.keyspaces.generationOf(this.database);
  }

  databases(): readonly number[] {
    return [...new Set([...this.#parts.databases.list, ...this.consistent.numbers])].sort((a, b) => a - b);
  }

  flush(
    databases: readonly number[],
    done: (outcome: FlushOutcome) => void,
    layout?: DatabaseLayout,
    shards?: number,
  ): void {
    const { timeoutMs } = this.config.consistency as Consistency;
    flush(this.#driver.machines.keyspaces, { databases, timeoutMs, layout, shards }, done);
  }

  cacheStatuses(): readonly CacheStatus[] {
    return this.nodeCaches.statuses();
  }

  nowMs(): number {
    return this.#parts.replica.nowMs();
  }

  hybridNowMs(): number {
    return this.nowMs();
  }

  scanLocal(range: Omit<ScanRange, 'database' | 'generation'>): ScanPage | undefined {
    const { database } = this;
    const { status, records, covered } = this.#parts.replica.scan({
      ...range,
      database,
      generation: this.generation(),
    });
    return status === 'ok' ? { records, covered } : undefined;
  }

  livesFromMs(): number {
    return this.#parts.clock.livesFromMs();
  }

  mark(): HybridTime {
    return this.#parts.hybridNow();
  }

  isStable(mark: HybridTime): boolean {
    return mark < this.#parts.stable.now;
  }

  collectedUntilMs(): number {
    return wallMsOf(this.#parts.stable.said);
  }

  isTimeAgreed(): boolean {
    return this.#parts.clock.isAgreed;
  }

  ring(): Ring {
    return this.#parts.placement.ring;
  }

  get versions(): NodeServices['versions'] {
    return this.#parts.versions;
  }

  changeRing(make: (ring: Ring) => Ring, done: (error?: Error) => void): void {
    this.#driver.machines.ringAdmin.change(make, done);
  }

  forceRing(isMeant: boolean, done: (plan: ForcedPlan | Error) => void): void {
    this.#driver.machines.ringAdmin.force(isMeant, done);
  }

  ringWaitsFor(): readonly string[] {
    return this.#driver.machines.changes.waitsFor;
  }

  holdsFormerSlots(): boolean {
    return this.#parts.copies.leaving > 0;
  }

  members(): readonly MemberView[] {
    const { membership } = this.#driver.machines;
    return membership
      .members()
      .map((member) => ({ ...member, health: this.#driver.machines.status.healthOf(member.id) }));
  }

  reachable(id: string): boolean {
    return this.#driver.machines.reachable(id);
  }

  refusal(id: string): string | undefined {
    return this.#parts.transport.refusal(id);
  }

  clockAheadMs(id: string): number | undefined {
    return this.reachable(id) ? this.#parts.clock.aheadMs(id) : undefined;
  }

  consistency(overrides: ConsistencyOverrides, key?: Uint8Array): Consistency | string {
    const { settings } = this.keyspaceOf(key);
    const { copiesMin: copies } = this.#parts.placement;
    const inherited = inheritedBy(this.config.consistency as Consistency, settings, this.#parts.placement.datacenter);
    return consistencyOver(inherited, overrides, { ...this.#limits(), copies });
  }

  keyspaceOf(key?: Uint8Array): Keyspace {
    const { table } = this.#parts.keyspaces;
    return key === undefined ? table.default : table.settingsOf(key);
  }

  keyspaces(): KeyspaceTable {
    return this.#parts.keyspaces.table;
  }

  get keyspaceSync(): NodeServices['keyspaceSync'] {
    return this.#driver.machines.keyspaces;
  }

  changeKeyspaces(change: TableChange, done: SpreadDone): void {
    const configured = this.config.consistency as Consistency;
    this.#driver.machines.keyspaces.change(
      (table, stamp) => checkedTable(change(table, stamp), table, { configured, ...this.#limits() }),
      configured.timeoutMs,
      done,
    );
  }

  #limits(): ConsistencyLimits {
    const { near, datacenter } = this.#parts.placement;
    return { owners: near.copies, members: near.members.length, datacenter };
  }

  read(
    key: Uint8Array,
    consistency: Consistency,
    done: (outcome: ReadOutcome) => void,
    options?: RequestOptions,
    failed?: Read,
  ): void {
    const generation = this.generation();
    if (layoutOf(generation) === 'consistent') return done(BECAME_CONSISTENT);
    const read = new Read(this.#addressOf(key, generation), consistency, done);
    if (failed === undefined) this.hot.note(this.database, read.slot, key);
    else read.follows(failed);
    const { rule, version } = this.keyspaceOf(key);
    read.rule = rule;
    read.keyspaceVersion = version;
    // What the connection has seen is gone if the database was emptied since the failed attempt.
    if (failed === undefined) read.includes = options?.includes;
    else if (generationOfAddress(failed.address) === generation) read.includes = failed.includes;
    read.elements = options?.subkeys && elementsOf(read.address, options.subkeys);
    read.onFailure = this.#retryRead;
    if (options !== undefined) this.#apply(options, read);
    this.#driver.machines.readRouter.read(read);
  }

  readonly #retryRead = (failed: Read, failure: ReadOutcome): void =>
    retryOrEnd(
      this.runtime,
      failed,
      failure,
      (leftMs) => {
        const { address, consistency, done, options } = failed;
        this.read(decodeAddress(address).key, within(consistency, leftMs), done, options, failed);
      },
      this.#driver,
    );

  write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
    options?: RequestOptions,
    failed?: Routed,
  ): void {
    const generation = this.generation();
    if (layoutOf(generation) === 'consistent') return done(BECAME_CONSISTENT);
    const cache = failed === undefined ? this.caches[this.database] : undefined;
    if (
      cache &&
      this.nodeCaches.delays(cache, operation, this.write.bind(this, key, operation, consistency, done, options))
    )
      return;
    const id = failed?.hasWaitedForMemory ? failed.n : this.#driver.machines.ids.reserve(requestsIn(operation));
    const write = new Routed(this.#addressOf(key, generation), consistency, done, operation, id);
    if (failed === undefined) this.hot.note(this.database, write.slot, key);
    else write.follows(failed);
    write.hasWaitedForMemory = failed?.hasWaitedForMemory ?? false;
    write.keyspaceVersion = this.keyspaceOf(key).version;
    write.onFailure = this.#retryWrite;
    if (options !== undefined) this.#apply(options, write);
    this.#driver.machines.router.write(write);
  }

  readonly #retryWrite = (failed: Routed, failure: WriteOutcome): void => {
    const { runtime } = this;
    const again = (leftMs: number): void => {
      const { address, operation, consistency, done, options } = failed;
      this.write(decodeAddress(address).key, operation, within(consistency, leftMs), done, options, failed);
    };
    if (!lacksMemory(failure)) return retryOrEnd(runtime, failed, failure, again, this.#driver);
    // After the wait, its timeout and its attempts begin again.
    [failed.hasWaitedForMemory, failed.tries] = [true, 0];
    const route = (request: Routed): void => this.#driver.machines.router.write(request);
    awaitMemory(route, failed, () => again(failed.timeoutMs));
  };

  #apply(options: RequestOptions, request: Read | Routed): void {
    request.options = options;
    if (options.madeIn !== undefined) options.madeIn.generation = this.generation();
    if (options.trace === undefined) return;
    const id = this.#driver.machines.ids.next();
    request.traceId = id.n;
    this.#driver.machines.traces.begin({ id, traceId: id.n }, request.address, options.trace);
  }

  /** Derived from the cluster id, so that tokens of another cluster are invalid here. */
  contextKey(): Uint8Array {
    this.#contextKey ??= this.runtime.mac(this.#parts.clusterId, CONTEXT_KEY_LABEL);
    return this.#contextKey;
  }

  endTrace(trace: Trace): void {
    this.#driver.machines.traces.end(trace);
  }

  /**
   * A position in an older generation sorts before everything in a newer one, so the slot is scanned from its start.
   */
  scan(request: ScanRequest, done: (outcome: ScanOutcome) => void): void {
    const attempt = (timeoutMs: number, ended: typeof done): void => {
      const consistency = within(request.consistency, timeoutMs);
      const scan = { ...request, consistency, database: this.database, generation: this.generation() };
      this.#driver.admit(consistency.r <= 1, ended, (now) => this.#driver.machines.scans.start(scan, now, ended));
    };
    withRetries(this.runtime, request.consistency.timeoutMs, attempt, done, this.#driver);
  }

  keysHeld(): KeysHeld {
    const { placement, self, keeper, counting, replica } = this.#parts;
    const { ring } = placement;
    const runs = ring.runs().filter(({ row }) => row.includes(self));
    const slots = runs.reduce((sum, { from, to }) => sum + to - from + 1, 0);
    const host = this.consistent.host(this.database);
    if (host !== undefined) return { ...host.countKeys(({ replica }) => replica.mayHoldData), slots, progress: 1 };
    try {
      // A script runs within a batch of writes. An exact count would move the expiry index past that batch's entries.
      const count = this.lua.isRunning
        ? keeper.keysInMemory(this.database, runs)
        : keeper.keys(this.database, runs, replica.nowMs());
      return { ...count, slots, progress: counting.progress };
    } catch {
      // The stored counts are corrupt. Health and the log report that.
      return { keys: 0, expiring: 0, slots, progress: 0 };
    }
  }

  countKeys(done: (outcome: KeyCountOutcome) => void): void {
    const attempt = (timeoutMs: number, ended: typeof done): void => {
      const count = { database: this.database, generation: this.generation(), timeoutMs };
      this.#driver.admit(true, ended, (now) => this.#driver.machines.keys.start(count, now, ended));
    };
    withRetries(this.runtime, (this.config.consistency as Consistency).timeoutMs, attempt, done, this.#driver);
  }

  /** The record is read from whoever holds the write, then given to all owners. */
  countCopies(copies: CopiesRequest, done: (copies: Copies) => void): void {
    const { key, context, durability, isEnough, timeoutMs } = copies;
    const consistency = { ...copies.consistency, r: 1, pr: 0 };
    const slot = slotIn(this, key);
    const owners = preferenceList(this.#parts.placement.near, slot, consistency.n).owners;
    const seen = (holders: ReadonlySet<string>): Copies => ({
      nodes: holders.size,
      here: holders.has(this.#parts.self),
    });
    const includes = decodeSeen(context).vector;
    this.read(
      key,
      consistency,
      (outcome) => {
        if (outcome.status !== 'ok' || outcome.record === undefined) return done(seen(new Set()));
        const request = { address: this.#addressOf(key), record: outcome.record, owners, durability, timeoutMs };
        const enough = (holders: ReadonlySet<string>): boolean => isEnough(seen(holders));
        const count = (now: number): void =>
          this.#driver.machines.copies.start({ ...request, isEnough: enough }, now, (holders) => done(seen(holders)));
        this.#driver.admit(false, () => done(seen(new Set())), count);
      },
      { includes },
    );
  }

  readLocal(key: Uint8Array): Uint8Array | undefined | null {
    const { replica, copies } = this.#parts;
    const slot = slotIn(this, key);
    return replica.read(this.#addressOf(key)) ?? (copies.isMissing(slot) ? null : undefined);
  }

  #addressOf(key: Uint8Array, generation = this.generation()): Buffer {
    const slot = onlySlotOf(this.database, generation) ?? slotOf(key);
    return addressOfKey(slot, this.database, generation, key);
  }
}

/** The number of requests in the operation. Each has its own id. */
function requestsIn(operation: WriteOperation): number {
  if (operation.type === 'commands') return operation.commands.length;
  return operation.type === 'sequence' ? operation.operations.length : 1;
}

function within(consistency: Consistency, timeoutMs: number): Consistency {
  return timeoutMs === consistency.timeoutMs ? consistency : { ...consistency, timeoutMs };
}

function elementsOf(address: Uint8Array, subkeys: readonly Uint8Array[]): readonly Uint8Array[] {
  return subkeys.map((subkey) => Buffer.concat([address, subkey]));
}
