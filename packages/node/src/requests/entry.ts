/**
 * Requests as they enter the node, from the command layer: a key becomes an address, settings become a consistency, and the
 * driver does the rest. Implements NodeServices, for the keys of one database.
 *
 * An address carries its database's generation at the time of each attempt (retries.ts).
 */
import { Buffer } from 'node:buffer';
import {
  type Consistency,
  type HybridTime,
  decodeSeen,
  encodeAddress,
  type Keyspace,
  type KeyspaceTable,
  type MemberView,
  type ReadOutcome,
  type RequestHeader,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { preferenceList, type Ring, slotOf } from '@kvd/ring';
import {
  checkedTable,
  type ConsistencyLimits,
  consistencyOver,
  fitted,
  type ConsistencyOverrides,
  inheritedBy,
} from '../keyspaces/consistency.ts';
import { flush, type FlushOutcome } from '../keyspaces/flush.ts';
import type { TableChange } from '../keyspaces/registry.ts';
import type { SpreadDone } from '../keyspaces/spread.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { TurnBudget } from '../runtime/turn-budget.ts';
import type { Applicants } from '../placement/applicants.ts';
import type { ForcedPlan } from '../placement/forced-ring.ts';
import type { Access } from '../settings/access.ts';
import type { NodeConfig } from '../settings/config.ts';
import { HotKeys } from '../stats/hot-keys.ts';
import type { Driver } from './driver.ts';
import type { KeyCountOutcome } from './key-count.ts';
import type { NodeParts } from './node-parts.ts';
import type { Trace } from './request-traces.ts';
import { withRetries } from './retries.ts';
import type { ScanPage, ScanRange } from '../shard/record-scan.ts';
import type { ScanOutcome, ScanRequest } from './scan-reader.ts';
import type { Copies, CopiesRequest, KeysHeld, NodeServices, NodeStats, RequestOptions } from './services.ts';

const NO_SUBKEY = Buffer.alloc(0);
/**
 * One in this many reads asks all N replicas, so that read repair happens even with a small R. A KVD.EXPLAIN read never
 * does, so that it shows the same behaviour each time.
 */
const REPAIR_ONE_IN = 16;
const CONTEXT_KEY_LABEL = Buffer.from('kvd context tokens 1');

export class Entry implements NodeServices {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly budget: TurnBudget;
  readonly access: Access;
  readonly hot: HotKeys;
  readonly #parts: NodeParts;
  readonly #driver: Driver;
  readonly #stats: () => NodeStats;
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
    this.budget = parts.budget;
    this.access = parts.access;
    this.hot = of?.first.hot ?? new HotKeys(() => parts.runtime.clock.monotonicMs());
    this.database = of?.database ?? 0;
    this.#all = of === undefined ? [this] : of.first.#all;
    this.#parts = parts;
    this.#driver = driver;
    this.#stats = stats;
  }

  inDatabase(database: number): Entry {
    const first = this.#all[0] as Entry;
    this.#all[database] ??= new Entry(this.#parts, this.#driver, this.#stats, { database, first });
    return this.#all[database];
  }

  generation(): number {
    return this.#parts.keyspaces.generationOf(this.database);
  }

  databases(): readonly number[] {
    return this.#parts.databases.list;
  }

  flush(databases: readonly number[], done: (outcome: FlushOutcome) => void): void {
    const { timeoutMs } = this.config.consistency as Consistency;
    flush(this.#driver.keyspaces, { databases, timeoutMs }, done);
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

  isTimeAgreed(): boolean {
    return this.#parts.clock.isAgreed;
  }

  ring(): Ring {
    return this.#parts.placement.ring;
  }

  get applicants(): Applicants {
    return this.#parts.applicants;
  }

  changeRing(make: (ring: Ring) => Ring, done: (error?: Error) => void): void {
    this.#driver.changeRing(make, done);
  }

  forceRing(isMeant: boolean, done: (told: ForcedPlan | Error) => void): void {
    this.#driver.forceRing(isMeant, done);
  }

  ringWaitsFor(): readonly string[] {
    return this.#driver.changes.waitsFor;
  }

  members(): readonly MemberView[] {
    const { membership } = this.#driver;
    return membership.members().map((member) => ({ ...member, health: this.#driver.healthOf(member.id) }));
  }

  reachable(id: string): boolean {
    return this.#driver.reachable(id);
  }

  refusal(id: string): string | undefined {
    return this.#parts.transport.refusal(id);
  }

  clockAheadMs(id: string): number | undefined {
    return this.reachable(id) ? this.#parts.clock.aheadMs(id) : undefined;
  }

  stats(): NodeStats {
    return this.#stats();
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

  changeKeyspaces(change: TableChange, done: SpreadDone): void {
    const configured = this.config.consistency as Consistency;
    this.#driver.keyspaces.change(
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
  ): void {
    const seenIn = this.generation();
    this.hot.note(this.database, slotOf(key), key);
    const attempt = (timeoutMs: number, ended: typeof done): void =>
      this.#read(key, within(consistency, timeoutMs), ended, options, seenIn);
    withRetries(this.runtime, consistency.timeoutMs, attempt, done);
  }

  /** `seenIn`: the generation in which the connection has seen what the answer must include. */
  #read(
    key: Uint8Array,
    consistency: Consistency,
    done: (outcome: ReadOutcome) => void,
    options: RequestOptions | undefined,
    seenIn: number,
  ): void {
    const slot = slotOf(key);
    const keyspace = this.keyspaceOf(key);
    const address = this.#addressOf(slot, key);
    const includes = this.generation() === seenIn ? options?.includes : undefined;
    const list = preferenceList(this.#parts.placement.near, slot, consistency.n);
    const { owners } = list;
    if (options?.madeIn !== undefined) options.madeIn.generation = this.generation();
    this.#driver.read({
      header: this.#header(consistency, address, keyspace.version, options?.trace),
      consistency: fitted(consistency, owners.length),
      address,
      row: owners,
      fallbacks: this.#driver.fallbacksOf(list),
      isOwner: owners.includes(this.#parts.self),
      rule: keyspace.rule,
      repair: options?.trace === undefined && this.runtime.random.uint32() % REPAIR_ONE_IN === 0,
      ...(includes === undefined ? undefined : { includes }),
      done,
    });
  }

  write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
    options?: RequestOptions,
  ): void {
    this.hot.note(this.database, slotOf(key), key);
    const attempt = (timeoutMs: number, ended: typeof done): void =>
      this.#write(key, operation, within(consistency, timeoutMs), ended, options);
    withRetries(this.runtime, consistency.timeoutMs, attempt, done);
  }

  #write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
    options: RequestOptions | undefined,
  ): void {
    const slot = slotOf(key);
    const address = this.#addressOf(slot, key);
    const owners = preferenceList(this.#parts.placement.near, slot, consistency.n);
    // Commands need an owner: a fallback holds only its hints, not the whole collection.
    const mode = operation.type === 'commands' ? 'strict' : consistency.mode;
    if (options?.madeIn !== undefined) options.madeIn.generation = this.generation();
    this.#driver.write({
      header: this.#header(consistency, address, this.keyspaceOf(key).version, options?.trace, requestsIn(operation)),
      consistency,
      address,
      operation,
      candidates: options?.at === undefined ? this.#driver.coordinators(owners, mode) : [options.at],
      done,
    });
  }

  /** Derived from the cluster id, so that tokens of another cluster are invalid here. */
  contextKey(): Uint8Array {
    this.#contextKey ??= this.runtime.mac(this.#parts.clusterId, CONTEXT_KEY_LABEL);
    return this.#contextKey;
  }

  endTrace(trace: Trace): void {
    this.#driver.traces.end(trace);
  }

  /**
   * A position in an older generation sorts before everything in a newer one, so the slot is scanned from its start.
   */
  scan(request: ScanRequest, done: (outcome: ScanOutcome) => void): void {
    const attempt = (timeoutMs: number, ended: typeof done): void => {
      const consistency = within(request.consistency, timeoutMs);
      this.#driver.scan({ ...request, consistency, database: this.database, generation: this.generation() }, ended);
    };
    withRetries(this.runtime, request.consistency.timeoutMs, attempt, done);
  }

  keysHeld(): KeysHeld {
    const { placement, self, keeper, counting, replica } = this.#parts;
    const { ring } = placement;
    const runs = ring.runs().filter(({ row }) => row.includes(self));
    const slots = runs.reduce((sum, { from, to }) => sum + to - from + 1, 0);
    try {
      return { ...keeper.keys(this.database, runs, replica.nowMs()), slots, progress: counting.progress };
    } catch {
      // The stored counts are damaged. Health and the log report that.
      return { keys: 0, expiring: 0, slots, progress: 0 };
    }
  }

  countKeys(done: (outcome: KeyCountOutcome) => void): void {
    const attempt = (timeoutMs: number, ended: typeof done): void =>
      this.#driver.countKeys({ database: this.database, generation: this.generation(), timeoutMs }, ended);
    withRetries(this.runtime, (this.config.consistency as Consistency).timeoutMs, attempt, done);
  }

  /** The record is read from whoever holds the write, then given to all owners. */
  countCopies(copies: CopiesRequest, done: (copies: Copies) => void): void {
    const { key, context, durability, isEnough, timeoutMs } = copies;
    const consistency = { ...copies.consistency, r: 1, pr: 0 };
    const slot = slotOf(key);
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
        const request = { address: this.#addressOf(slot, key), record: outcome.record, owners, durability, timeoutMs };
        const enough = (holders: ReadonlySet<string>): boolean => isEnough(seen(holders));
        this.#driver.countCopies({ ...request, isEnough: enough }, (holders) => done(seen(holders)));
      },
      { includes },
    );
  }

  readLocal(key: Uint8Array): Uint8Array | undefined | null {
    const { replica, copies } = this.#parts;
    const slot = slotOf(key);
    return replica.read(this.#addressOf(slot, key)) ?? (copies.isMissing(slot) ? null : undefined);
  }

  #addressOf(slot: number, key: Uint8Array): Buffer {
    return encodeAddress({ slot, keyspace: this.database, generation: this.generation(), key, subkey: NO_SUBKEY });
  }

  #header(
    { timeoutMs }: Consistency,
    address: Uint8Array,
    keyspaceVersion: number,
    trace: Trace | undefined,
    requests = 1,
  ): RequestHeader {
    const header = this.#driver.header(timeoutMs, this.database, keyspaceVersion, requests);
    if (trace === undefined) return header;
    const traced = { ...header, traceId: header.id.n };
    this.#driver.traces.begin(traced, address, trace);
    return traced;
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
