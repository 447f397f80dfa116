/**
 * The entry point of requests to an always-writable database. It turns a key into an address and passes the request to
 * a router. Each attempt puts the database's current generation into the address (backoff.ts).
 */
import { decides } from '../requests/command-classes.ts';
import { Buffer } from 'node:buffer';
import {
  type CommandsOperation,
  type Consistency,
  decodeAddress,
  decodeSeen,
  generationOfAddress,
  type ReadOutcome,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { addressOfKey } from '@kvd/replication/internal';
import { preferenceList, slotOf } from '@kvd/ring';
import { layoutOf, onlySlotOf, slotIn } from '../../cluster/databases/database-layout.ts';
import type { Copies, DatabaseServices, KeyCounts, WantedCopies } from '../../database/database.ts';
import type { Cache } from '../../database/eviction/cache.ts';
import type { LastWrite } from '../../sessions/connection-writes.ts';
import type { KeyCountOutcome } from '../quorum/reads/key-count.ts';
import type { ScanOutcome, ScanRequest } from '../quorum/reads/scan-reader.ts';
import { isEviction } from '../requests/internal-operations.ts';
import {
  type Answered,
  type KeyRequests,
  Read,
  type RequestOptions,
  Routed,
  type Written,
} from '../requests/request.ts';
import type { Trace } from '../requests/request-traces.ts';
import { retryOrEnd, withRetries } from '../retries/backoff.ts';
import { awaitMemory } from '../retries/memory-wait.ts';
import type { BulkLoads } from './bulk-loads.ts';
import type { DriverParts } from './driver-parts.ts';
import type { Machines } from './machines.ts';
import type { QuorumDriver } from './quorum-driver.ts';

const BECAME_CONSISTENT = {
  status: 'failed',
  reason: 'outdated',
  detail: 'the database has become consistent',
} as const;

const CONTEXT_KEY_LABEL = Buffer.from('kvd context tokens 1');

export interface CopiesRequest extends WantedCopies, Pick<LastWrite, 'key' | 'context' | 'consistency'> {}

/** Holds back a write that has to wait for eviction. In that case it returns true, and calls `send` later. */
type Delays = (cache: Cache, send: () => void) => boolean;

type Dependencies = Pick<DatabaseServices, 'database' | 'generation' | 'hot' | 'keyspaceOf' | 'lua'>;

export class Entry implements KeyRequests {
  readonly bulkLoads: BulkLoads;
  readonly #services: Dependencies;
  readonly #driver: QuorumDriver;
  readonly #parts: DriverParts;
  readonly #machines: Machines;
  readonly #delays: Delays;
  #contextKey: Uint8Array | undefined;

  /** `services` belong to the database whose requests this object handles. */
  constructor(services: Dependencies, driver: QuorumDriver, delays: Delays) {
    this.#services = services;
    this.#driver = driver;
    this.#parts = driver.parts;
    this.#machines = driver.machines;
    this.#delays = delays;
    this.bulkLoads = driver.machines.bulkLoads;
  }

  read(
    key: Uint8Array,
    consistency: Consistency,
    done: (outcome: ReadOutcome) => void,
    options?: RequestOptions,
    failed?: Read,
  ): void {
    const generation = this.#services.generation();
    if (layoutOf(generation).kind === 'consistent') return done(BECAME_CONSISTENT);
    const read = new Read(this.#addressOf(key, generation), consistency, done);
    if (failed === undefined) this.#services.hot.note(this.#services.database, read.slot, key);
    else read.follows(failed);
    const { rule, version } = this.#services.keyspaceOf(key);
    read.rule = rule;
    read.keyspaceVersion = version;
    // A retry must still return what the connection has seen, unless the database was flushed after the failed attempt.
    // The flush has removed that data.
    if (failed === undefined) read.includes = options?.includes;
    else if (generationOfAddress(failed.address) === generation) read.includes = failed.includes;
    read.elements = options?.subkeys && elementsOf(read.address, options.subkeys);
    read.onFailure = this.#retryRead;
    if (options !== undefined) this.#apply(options, read);
    this.#machines.readRouter.read(read);
  }

  readonly #retryRead = (failed: Read, failure: ReadOutcome): void =>
    retryOrEnd(
      this.#parts.runtime,
      failed,
      failure,
      (leftMs) => {
        const { address, consistency, done, options } = failed;
        this.read(decodeAddress(address).key, within(consistency, leftMs), done, options, failed);
      },
      this.#driver,
    );

  query(
    key: Uint8Array,
    query: CommandsOperation,
    consistency: Consistency,
    done: Answered,
    options?: RequestOptions,
  ): void {
    this.#route(key, query, consistency, done, options);
  }

  write(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: Written,
    options?: RequestOptions,
  ): void {
    const cache = this.#parts.caches[this.#services.database];
    const mayWait = cache !== undefined && !(operation.type === 'commands' && isEviction(operation));
    if (!mayWait || !this.#delays(cache, this.#route.bind(this, key, operation, consistency, done, options)))
      this.#route(key, operation, consistency, done, options);
  }

  /** Sends the request to the coordinator of its slot. `failed` is its previous attempt. */
  #route(
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: Written,
    options?: RequestOptions,
    failed?: Routed,
  ): void {
    const services = this.#services;
    const { ids, router, toHome } = this.#machines;
    const generation = services.generation();
    if (layoutOf(generation).kind === 'consistent') return done(BECAME_CONSISTENT);
    const id = failed?.hasWaitedForMemory ? failed.n : ids.reserve(requestsIn(operation));
    const request = new Routed(this.#addressOf(key, generation), consistency, done, operation, id);
    if (failed === undefined) services.hot.note(services.database, request.slot, key);
    else request.follows(failed);
    request.isDecision =
      (options?.decides === true || decides(this.#parts.commandTable, operation)) && this.isExact(consistency);
    request.hasWaitedForMemory = failed?.hasWaitedForMemory ?? false;
    request.keyspaceVersion = services.keyspaceOf(key).version;
    request.onFailure = this.#retryRouted;
    if (options !== undefined) this.#apply(options, request);
    if (request.isDecision && toHome.isNeeded) toHome.route(request);
    else router.route(request);
  }

  /**
   * Returns whether writes that decide are exact with this consistency. They are not if the client waits for only one
   * of several copies, because it does not want a majority. With N=1, the copies in other data centres still require
   * exact decisions.
   */
  isExact({ n, w, decisions }: Consistency): boolean {
    const hasOthers = w > 1 || (n === 1 && this.#parts.placement.ring.datacenters.size > 1);
    return hasOthers && decisions !== 'local' && this.#parts.hasExactDecisions();
  }

  readonly #retryRouted = (failed: Routed, failure: WriteOutcome): void => {
    const { runtime } = this.#parts;
    const again = (leftMs: number): void => {
      const { address, operation, consistency, done, options } = failed;
      this.#route(decodeAddress(address).key, operation, within(consistency, leftMs), done, options, failed);
    };
    if (failure.status === 'ok' || failure.cause !== 'memory-in-use')
      return retryOrEnd(runtime, failed, failure, again, this.#driver);
    // Wait for memory. After the wait, the request gets its full timeout and all its retries again.
    [failed.hasWaitedForMemory, failed.tries] = [true, 0];
    const route = (request: Routed): void => this.#machines.router.route(request);
    awaitMemory(route, failed, () => again(failed.timeoutMs));
  };

  #apply(options: RequestOptions, request: Read | Routed): void {
    request.options = options;
    if (options.madeIn !== undefined) options.madeIn.generation = this.#services.generation();
    if (options.trace === undefined) return;
    const id = this.#machines.ids.next();
    request.traceId = id.n;
    this.#machines.traces.begin({ id, traceId: id.n }, request.address, options.trace);
  }

  /** The key that seals context tokens. It is derived from the cluster id, so that tokens of another cluster are invalid here. */
  contextKey(): Uint8Array {
    this.#contextKey ??= this.#parts.runtime.mac(this.#parts.clusterId, CONTEXT_KEY_LABEL);
    return this.#contextKey;
  }

  /** Stops recording into `trace`. Every caller that passed a trace to a request must call this method. */
  endTrace(trace: Trace): void {
    this.#machines.traces.end(trace);
  }

  /**
   * Runs one request of a key scan. If the scan's position is from an older generation, its slot is scanned from the
   * start, because that position sorts before all addresses of the newer generation.
   */
  scan(request: ScanRequest, done: (outcome: ScanOutcome) => void): void {
    const attempt = (timeoutMs: number, ended: typeof done): void => {
      const consistency = within(request.consistency, timeoutMs);
      const scan = {
        ...request,
        consistency,
        database: this.#services.database,
        generation: this.#services.generation(),
      };
      this.#driver.admit(consistency.r <= 1, ended, (now) => this.#machines.scans.start(scan, now, ended));
    };
    withRetries(this.#parts.runtime, request.consistency.timeoutMs, attempt, done, this.#driver);
  }

  keysHeld(): KeyCounts & { readonly progress: number } {
    const { placement, self, keeper, counting, replica } = this.#parts;
    const runs = placement.ring.runs().filter(({ row }) => row.includes(self));
    try {
      // Use the in-memory count while a script runs. A script runs within a batch of writes, and an exact count would
      // move the expiry index past that batch's entries.
      const count = this.#services.lua.isRunning
        ? keeper.keysInMemory(this.#services.database, runs)
        : keeper.keys(this.#services.database, runs, replica.nowMs());
      return { ...count, progress: counting.progress };
    } catch {
      // Return zeros, because the stored counts are corrupt. The node's health status and log report the corruption.
      return { keys: 0, expiring: 0, progress: 0 };
    }
  }

  conflictsHeld(): number {
    const { placement, self, keeper, replica } = this.#parts;
    const [{ conflicts }, { database, lua }] = [keeper.stores, this.#services];
    try {
      // A script runs within a batch of writes, which the engine does not show yet.
      if (!lua.isRunning) conflicts.countSome(database);
    } catch (error) {
      replica.unreadable(error);
    }
    const runs = placement.ring.runs().filter(({ row }) => row.includes(self));
    return conflicts.count(database, runs);
  }

  countKeys(done: (outcome: KeyCountOutcome) => void, onlyConflicts?: true): void {
    const attempt = (timeoutMs: number, ended: typeof done): void => {
      const count = {
        database: this.#services.database,
        generation: this.#services.generation(),
        timeoutMs,
        onlyConflicts,
      };
      this.#driver.admit(true, ended, (now) => this.#machines.keys.start(count, now, ended));
    };
    withRetries(
      this.#parts.runtime,
      (this.#parts.config.consistency as Consistency).timeoutMs,
      attempt,
      done,
      this.#driver,
    );
  }

  /** Reads the record from a replica that holds the write, sends it to all owners, and counts those that store it. */
  countCopies(copies: CopiesRequest, done: (copies: Copies) => void): void {
    const { key, context, durability, isEnough, timeoutMs } = copies;
    const consistency = { ...copies.consistency, r: 1, pr: 0 };
    const slot = slotIn(this.#services, key);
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
          this.#machines.copies.start({ ...request, isEnough: enough }, now, (holders) => done(seen(holders)));
        this.#driver.admit(false, () => done(seen(new Set())), count);
      },
      { includes },
    );
  }

  /**
   * Returns the encoded record from this node's own store. Returns null if there is none and the replica is being
   * rebuilt.
   */
  readLocal(key: Uint8Array): Uint8Array | undefined | null {
    const { replica, copies } = this.#parts;
    const slot = slotIn(this.#services, key);
    return replica.read(this.#addressOf(key)) ?? (copies.isMissing(slot) ? null : undefined);
  }

  #addressOf(key: Uint8Array, generation = this.#services.generation()): Buffer {
    const slot = onlySlotOf(this.#services.database, generation) ?? slotOf(key);
    return addressOfKey(slot, this.#services.database, generation, key);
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
