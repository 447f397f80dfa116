/**
 * Plans the requests of one event at their coordinator (planner.ts), and sorts them into batches by replicas and plan.
 *
 * A coordinator that may be behind first brings the collections that commands read up to date, and keeps scripts from
 * reading stale keys (undeclared-keys.ts).
 */
import {
  type CommandsOperation,
  type Consistency,
  databaseOfAddress,
  isElement,
  type RequestHeader,
  type WriteOutcome,
  wallMsOf,
} from '@kvd/replication';
import { NOT_RUN, type WriteBatchRequest } from '@kvd/replication/internal';
import { flushTimeOf } from '../../cluster/databases/flush-times.ts';
import { STREAM_WRITE } from '../../cluster/driver/stream-ids.ts';
import { fitted } from '../../cluster/keyspaces/consistency.ts';
import { REQUEST_KEPT_MS } from '../../key-formats/request-keys.ts';
import type { MemberVersions } from '../../peers/member-versions.ts';
import { MERGES_VERSION, needsNoOwner } from '../requests/command-classes.ts';
import { lookedAt } from '../requests/internal-operations.ts';
import { areEqual } from '../requests/open-batches.ts';
import {
  COMPARING,
  DISK_FULL,
  NO_MEMORY,
  NO_OWNER,
  NOT_IN_SYNC,
  OTHER_RING,
  type Refusal,
  SCRIPTS_WAITING,
} from '../requests/refusals.ts';
import { markerAddressOf } from '../requests/request-markers.ts';
import { isReadOnly, type LookedAt, type PlannedWrite, type Received, type Scope } from '../requests/stages.ts';
import { afterWait } from '../retries/request-ids.ts';
import { ADVANCING, type CollectionSync } from './reads/collection-sync.ts';
import { isVoteEnough } from './reads/entry-votes.ts';
import type { SlotComparison } from './reads/slot-comparison.ts';
import { planWrite, preReadOf, type WritePlan, type WriteReplicas } from './routing/planner.ts';
import type { StageDependencies } from './stage.ts';
import { UndeclaredKeys } from './undeclared-keys.ts';

const NONE: readonly never[] = [];
const ONE_RECORD: Scope = {};

/**
 * Requests from different entry nodes share a batch if their deadlines are this close. The batch uses the earliest one.
 */
const DEADLINES_APART_MS = 20;

/**
 * How long a write waits for the local replica of its collection to be brought up to date. After this time the write is
 * refused, because its client may have retried it elsewhere. A later write will find the collection up to date.
 */
const COMPARE_WITHIN_MS = 900;

interface CommandPlan extends Scope {
  readonly plan: WritePlan;
}

/** The usual plan for commands: run them without a pre-read, because the local replica is up to date. */
const ON_OWN_COPY: CommandPlan = { plan: 'write' };

interface PlannedBatch {
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  deadline: number;
  readonly replicas: WriteReplicas;
  readonly plan: WritePlan;
  readonly writes: PlannedWrite[];
}

/** The dependencies that the coordinator's read path and write path share. */
export interface PathDependencies extends StageDependencies {
  readonly collectionSync: CollectionSync;
  readonly slotComparison: SlotComparison;
  readonly versions: MemberVersions;
  /** Returns the reason why this node refuses to coordinate the request, or undefined if there is none. */
  readonly refusalOf: (request: Received) => Refusal | undefined;
}

interface Path {
  mustPreRead(request: Received): boolean;
  refuse(request: Received, refusal: Refusal): void;
  start(batch: WriteBatchRequest<PlannedWrite>, now: number): void;
}

export class PlannedBatches {
  readonly undeclared: UndeclaredKeys;
  readonly #deps: PathDependencies;
  readonly #out: Path;
  #planned: PlannedBatch[] = [];

  constructor(deps: PathDependencies, out: Path) {
    this.#deps = deps;
    this.#out = out;
    this.undeclared = new UndeclaredKeys({
      now: deps.now,
      replan: (request, header, begunMs) => deps.run(() => this.#replan(request, header, deps.now() - begunMs)),
      compareSlot: (request, done) => this.#compareSlot(request, done),
    });
  }

  /** Returns true if the request is a failed script that will run again. The caller must then ignore this outcome. */
  runsAgain(request: Received, outcome: WriteOutcome): boolean {
    return outcome.status === 'failed' && this.undeclared.runsAgain(request);
  }

  /** Like `add`, for a single request that resumes after a wait. `seen` holds the records from other data centres. */
  addAlone(request: Received, header: RequestHeader, seen: readonly Uint8Array[], made?: CommandPlan): void {
    const now = this.#deps.now();
    this.#deps.noticePause(now);
    this.add(request, header, this.#deps.routes.of(request.slot, request.consistency.n).writes, now, seen, made);
  }

  /** Adds the request to a batch that has the same replicas and plan, unless the request is refused or has to wait. */
  add(
    received: Received,
    header: RequestHeader,
    replicas: WriteReplicas,
    now: number,
    seen: readonly Uint8Array[] = NONE,
    made?: CommandPlan,
  ): void {
    const { slot, address, consistency, operation, sending } = received;
    const { freshness, isOwner } = replicas;
    if (!isOwner && consistency.mode === 'strict' && this.#deps.placement.isOutdated(slot, header.ringEpoch))
      return this.#out.refuse(received, OTHER_RING);
    if (operation.type === 'commands') {
      made ??= this.#planCommands(received, header, replicas, seen);
      if (made === undefined) return;
    } else if (freshness !== 'current') made = this.#planAfterFlush(received, replicas);
    const plan = made?.plan ?? planWrite(replicas, received, this.#out.mustPreRead(received));
    const scope = made ?? ONE_RECORD;
    const write = {
      received,
      slot,
      address,
      operation,
      sending,
      freshness,
      scope,
      parts: scope.records,
      seen,
      batch: undefined,
      effect: NOT_RUN,
    };
    const deadline = now + header.remainingMs;
    for (let i = 0; i < this.#planned.length; i++) {
      const batch = this.#planned[i] as PlannedBatch;
      if (batch.replicas !== replicas || batch.plan !== plan) continue;
      if (batch.writes[0]?.received.isDecision !== received.isDecision) continue;
      if (batch.header !== header && !mayJoin(batch, header, consistency)) continue;
      batch.deadline = Math.min(batch.deadline, deadline);
      return void batch.writes.push(write);
    }
    const { epoch } = this.#deps.placement.ring;
    const routed = header.ringEpoch === epoch ? header : { ...header, ringEpoch: epoch };
    const batch = { header: routed, consistency, deadline, replicas, plan, writes: [write] };
    if (this.#planned.push(batch) === 1) this.#deps.run(this.#startPlanned);
  }

  /** An operation with a client's id may have run before a recent flush. Other replicas may then have its marker. */
  #planAfterFlush(request: Received, replicas: WriteReplicas): CommandPlan | undefined {
    const { keyspaces, replica, versions } = this.#deps;
    const marker = markerAddressOf(request);
    const flush = marker && flushTimeOf(keyspaces.table, databaseOfAddress(request.address));
    if (!marker || !flush || wallMsOf(flush.answeredBy) + REQUEST_KEPT_MS < replica.nowMs()) return undefined;
    if (request.isDecision || versions.hasMemberBelow(MERGES_VERSION)) return undefined;
    const plan = planWrite(replicas, request, true);
    return { plan: plan === 'write' ? 'read-first' : plan, records: [marker] };
  }

  /**
   * Returns the plan for running the request's commands, or undefined if the request is refused or has to wait. After
   * the wait, the request is passed to `add` again with the records in `seen`.
   */
  #planCommands(
    request: Received,
    header: RequestHeader,
    replicas: WriteReplicas,
    seen: readonly Uint8Array[],
  ): CommandPlan | undefined {
    const { self, status, collectionSync } = this.#deps;
    const { undeclared } = this;
    const { slot, address } = request;
    if (!replicas.isOwner) return this.#planAtFallback(request, replicas);
    if (undeclared.hasLine(slot) && this.#look(request).hasScripts && undeclared.waits(request, header))
      return undefined;
    if (undeclared.isSuspended(request) && this.#look(request).hasScripts)
      return void undeclared.takeOver(request, header);
    const suspect = collectionSync.mayBeBehind(slot) ? this.#look(request) : undefined;
    const behind =
      suspect === undefined
        ? []
        : [address, ...suspect.records].filter((each) => !isElement(each) && collectionSync.isBehind(each));
    const plan = planWrite(replicas, request, behind.length > 0 || this.#out.mustPreRead(request));
    if (plan === 'write') {
      if (!suspect?.hasScripts) return ON_OWN_COPY;
      return { plan, acceptsKeys: undeclared.guard(request, header, [], (key) => collectionSync.isBehind(key)) };
    }
    if (!this.#deps.replica.memory.admitsPreRead(request, request.operation as CommandsOperation))
      return void this.#out.refuse(request, NO_MEMORY);
    const seenKeys = suspect ?? this.#look(request);
    if (behind.length === 0 && isVoteEnough(this.#deps, request, replicas, seenKeys)) return ON_OWN_COPY;
    const { records, collections, hasScripts } = seenKeys;
    const acceptsKeys = hasScripts ? undeclared.guard(request, header, collections, () => true) : undefined;
    const stale = collections.filter((each) => replicas.freshness !== 'current' || collectionSync.isBehind(each));
    // A node with a full disk could not store the records of the other replicas. Another node will answer.
    const isFull = status.healthOf(self) === 'READ_ONLY';
    if (isFull && stale.length > 0) return void this.#out.refuse(request, DISK_FULL);
    const made: CommandPlan = {
      plan,
      records,
      acceptsKeys,
      collections: collections.length > 0 ? 'complete' : undefined,
    };
    if (stale.length > 0) this.#compareFirst(request, header, { stale, seen, made });
    if (!isFull) for (const key of behind) collectionSync.catchUp(key);
    return stale.length > 0 ? undefined : made;
  }

  /**
   * Plans commands that this node coordinates as a fallback, or refuses them and returns undefined. The plan lists the
   * records that the commands name, because other fallbacks may have hints for them. Collections are not compared with
   * other replicas.
   */
  #planAtFallback(request: Received, replicas: WriteReplicas): CommandPlan | undefined {
    const { operation, consistency, isDecision } = request;
    if (isDecision || consistency.mode === 'strict' || !needsNoOwner(this.#deps.commandTable, operation))
      return void this.#out.refuse(request, NO_OWNER);
    if (!this.#deps.replica.memory.admitsPreRead(request, operation as CommandsOperation))
      return void this.#out.refuse(request, NO_MEMORY);
    return { plan: planWrite(replicas, request, true), records: this.#look(request).records, isAtFallback: true };
  }

  #look(request: Received): LookedAt {
    return this.undeclared.withFound(
      request,
      lookedAt(this.#deps.commandTable, request.operation as CommandsOperation, request.address),
    );
  }

  /** Brings the `stale` collections up to date before commands read them, because this node may have missed writes. */
  #compareFirst(
    request: Received,
    header: RequestHeader,
    { stale, seen, made }: { stale: readonly Uint8Array[]; seen: readonly Uint8Array[]; made: CommandPlan },
  ): void {
    const { placement, collectionSync, now } = this.#deps;
    const { n, r, w, mode } = fitted(request.consistency, placement.near.row(request.slot).length);
    const mayLack = mode === 'sloppy' && (!isReadOnly(request.operation) || made.plan === 'read-first');
    const [begunMs, { epoch }] = [now(), placement.ring];
    let [open, least, leastInSync] = [stale.length, Infinity, Infinity];
    let refusal = NOT_IN_SYNC;
    for (const address of stale) {
      collectionSync.ensure(address, { enough: r, withinMs: header.remainingMs }, (compared) => {
        if (compared === ADVANCING) refusal = COMPARING;
        least = Math.min(least, compared.nodes);
        leastInSync = Math.min(leastInSync, compared.inSync);
        if (--open > 0) return;
        const waitedMs = now() - begunMs;
        if (least < (mayLack ? 1 : r) || waitedMs > COMPARE_WITHIN_MS) return this.#out.refuse(request, refusal);
        // Refuse if the slot's owners have changed, because the collections were compared with the former owners.
        if (placement.isOutdated(request.slot, epoch)) return this.#out.refuse(request, OTHER_RING);
        // Any N - W + 1 in-sync copies together hold every write that W nodes have acknowledged.
        const collections = leastInSync < n - w + 1 ? 'partial' : 'complete';
        this.addAlone(request, afterWait(header, waitedMs), seen, { ...made, collections });
      });
    }
  }

  /**
   * Plans a script again after it has touched undeclared keys that may be stale, or after it has waited for other
   * scripts that did so.
   */
  #replan(request: Received, header: RequestHeader, waitedMs: number): void {
    const isLate = waitedMs >= Math.min(COMPARE_WITHIN_MS, header.remainingMs);
    const refusal = this.#deps.refusal() ?? (isLate ? SCRIPTS_WAITING : undefined);
    if (isLate) this.undeclared.suspend(request);
    if (refusal === undefined) this.addAlone(request, afterWait(header, waitedMs), []);
    else this.#out.refuse(request, refusal);
  }

  /**
   * Compares the slot's leaf with the leaves of the other owners, and tells `done` whether they are equal. Reports
   * false without comparing if equal leaves would not be enough for the request. Leaves do not show which writes are
   * durable, or which hints a fallback holds.
   */
  #compareSlot({ slot, consistency, sending }: Received, done: (isEqual: boolean) => void): void {
    const { routes, status, self, slotComparison } = this.#deps;
    const { holders, suspects, freshness } = routes.of(slot, consistency.n).writes;
    const owners = holders.row.filter((node) => node !== self && status.reachable(node) && !status.isSlow(node));
    const isInSync = freshness === 'current' || freshness === 'possibly-stale';
    const areEnough = owners.length + 1 >= consistency.r && suspects.every((node) => holders.row.includes(node));
    if (consistency.mode === 'strict' || sending?.repeated || !isInSync || !areEnough) return done(false);
    slotComparison.compare(slot, owners, done);
  }

  readonly #startPlanned = (): void => {
    const planned = this.#planned;
    this.#planned = [];
    // Each batch gets the start time at which its header's timeout ends exactly at the batch's deadline.
    for (const batch of planned) this.#start(batch, batch.deadline - batch.header.remainingMs);
  };

  #start({ header, consistency, replicas, plan, writes }: PlannedBatch, now: number): void {
    const { traces } = this.#deps;
    const { holders, freshness } = replicas;
    const stream = this.#deps.nextStream(STREAM_WRITE);
    if (!traces.isIdle) traces.coordinates(header, stream, plan === 'write' ? '' : 'asks others first');
    const preRead = preReadOf(plan, replicas, writes[0]?.received.isDecision === true);
    const batch = { stream, header, consistency, holders, isApart: freshness !== 'current', preRead, writes };
    this.#out.start(batch, now);
  }
}

function mayJoin(batch: PlannedBatch, { traceId, remainingMs }: RequestHeader, consistency: Consistency): boolean {
  const isClose = Math.abs(batch.header.remainingMs - remainingMs) <= DEADLINES_APART_MS;
  return (
    isClose &&
    remainingMs > DEADLINES_APART_MS &&
    traceId === 0 &&
    batch.header.traceId === 0 &&
    areEqual(batch.consistency, consistency)
  );
}
