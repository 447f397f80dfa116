/**
 * Coordinates requests on this node, for its own clients and for other nodes. It admits them, sorts them into batches
 * by their replicas and their plan (planner.ts), and gives each outcome to its origin.
 *
 *   prefetch ─► refuse, or lease ─► plan ─┬─► WriteBatches ─► local-commits.ts ─┬─► outcome
 *                                         └─► coordinated-reads.ts ─────────────┘
 */
import {
  buildsOnHeld,
  type RequestHeader,
  restsOnHeld,
  slotOfAddress,
  VersionVector,
  type WriteOutcome,
  wallMsOf,
  type ForwardedWrite,
  type Consistency,
} from '@kvd/replication';
import { valueBytesOf, WriteBatches, NOT_RUN, needsNoValue } from '@kvd/replication/internal';
import { collectionReads } from '../further-reads.ts';
import { memoryShares } from '../../../settings/memory-shares.ts';
import { isCurrent } from '../../replica/records/known-address.ts';
import type { PermitAnswer } from '../../replica/memory-permits.ts';
import { isPermitRequest } from '../../../requests/internal-operations.ts';
import { CoordinatedReads } from '../reads/coordinated-reads.ts';
import { type WriteReplicas, type WritePlan, planWrite, preReadOf } from '../routing/planner.ts';
import {
  ENGINE_FAILED,
  HANDING_OVER,
  STOPPING,
  OVERLOADED,
  NO_MEMORY,
  NOT_ACROSS,
  OTHER_GENERATION,
  OTHER_RING,
  PASSED_OVER,
  type Refusal,
} from '../../../requests/refusals.ts';
import { type CommandPlan, CommandPlans, type CommandPlansDependencies } from './command-plans.ts';
import { LocalCommits, type LocalCommitsDependencies } from './local-commits.ts';
import { SlotLeases, type WaitingWrite } from './slot-leases.ts';
import { STREAM_WRITE } from '../../../requests/stream-ids.ts';
import { UnreadAnswers } from '../../retries/unread-answers.ts';
import { isReadOnly, type Origin, type PlannedWrite, type Received, type Scope } from '../../../requests/stages.ts';
import { afterWait } from '../../retries/request-ids.ts';
import { areEqual } from '../../../requests/open-batches.ts';

/** All nodes have heard within this time that a member has become slow or steady, or has begun or ended a rebuild. */
const REPORT_MS = 200;

const NONE: readonly never[] = [];
const ONE_RECORD: Scope = {};

/** Requests of several entry nodes share a batch, and the earliest of their deadlines, if these are this close. */
const DEADLINES_APART_MS = 20;

interface PlannedBatch {
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  deadline: number;
  readonly replicas: WriteReplicas;
  readonly plan: WritePlan;
  /** Whether coordinated-reads.ts runs the batch. */
  readonly isRead: boolean;
  readonly writes: PlannedWrite[];
}

export interface WriteCoordinationDependencies extends CommandPlansDependencies, LocalCommitsDependencies {
  readonly failed: () => boolean;
  /** Called when this node coordinates in place of a reachable first owner, until that time. */
  readonly bypasses: (firstOwner: string, untilMs: number) => void;
  readonly isOverloaded: () => boolean;
  /** Whether every member takes `lease` messages. */
  readonly hasLeases: () => boolean;
}

export class WriteCoordination {
  /** Writes that this node coordinates and has not answered. */
  inFlight = 0;
  readonly batches: WriteBatches<PlannedWrite>;
  readonly reads: CoordinatedReads;
  readonly leases: SlotLeases;
  readonly additions = new UnreadAnswers();
  readonly #deps: WriteCoordinationDependencies;
  readonly #commands: CommandPlans;
  /** The batches of this event. */
  #planned: PlannedBatch[] = [];

  constructor(deps: WriteCoordinationDependencies) {
    this.#deps = deps;
    const { self, config, placement, traces } = deps;
    this.#commands = new CommandPlans(deps, {
      mustPreRead: (request) => this.leases.mustPreRead(request),
      resume: (request, header, seen, plan) => this.#startAlone(request, header, seen, plan),
      refuse: (request, refusal) => this.#finish(request, refusal),
    });
    this.leases = new SlotLeases({
      ...deps,
      reachable: (node) => deps.status.reachable(node),
      isReplicatingTo: (node, slots) => this.batches.awaitsOwner(node, ({ slot }) => slots.has(slot)),
      resume: (writes) => this.#resume(writes),
      refuse: (write) => this.#finish(write, HANDING_OVER),
    });
    this.reads = new CoordinatedReads(deps, ({ received }, outcome) => {
      if (!this.#runsAgain(received, outcome)) this.#finish(received, outcome);
    });
    this.batches = new WriteBatches<PlannedWrite>({
      self: self,
      reach: deps.status,
      options: { awaitingBytesMax: memoryShares(config.maxMemoryBytes).awaitingBytes },
      out: {
        send: deps.send,
        wakeAt: deps.wakeAt,
        coordinate: (batch, absentOwners, deadline) => commits.add(batch, absentOwners, deadline),
        keepHint: (target, address, record) => {
          if (!traces.isIdle) traces.hint(target, address);
          deps.watch.hints.keep(target, address, record);
        },
        finish: (write, outcome) => this.#written(write, outcome),
      },
      nextStream: () => deps.nextStream(STREAM_WRITE),
      mayOverrun: deps.mayOverrun,
      headerToCheck: (address) => deps.replica.headerToCheck(address),
      withValues: (item) => deps.replica.store.withValues(item),
      reroute: ({ header, consistency }, { slot }) => {
        if (!placement.isOutdated(slot, header.ringEpoch)) return undefined;
        const { holders } = deps.routes.of(slot, consistency.n).writes;
        return { header: { ...header, ringEpoch: placement.ring.epoch }, holders };
      },
    });
    const { batches, additions } = this;
    const refusalOf = (write: Received): Refusal | undefined => this.#refusalIfHandedOver(write);
    const commits = new LocalCommits({ ...deps, batches, additions, refusalOf, undeclared: this.#commands.undeclared });
  }

  /** The origin gets one answer for each request. Call it within an event. */
  coordinate(header: RequestHeader, writes: readonly ForwardedWrite[], origin: Origin): void {
    const { prefetches, lookedAt } = this.#deps;
    this.inFlight += writes.length;
    if (!prefetches.isNeeded) return this.#receive(header, writes, origin);
    const reads = writes.flatMap(({ address, operation }) =>
      operation.type === 'commands' ? lookedAt(operation, address) : [],
    );
    const addresses = [...writes.map(({ address }) => address), ...reads.flatMap(({ records }) => records)];
    const bytes = writes.reduce((sum, { operation }) => sum + valueBytesOf(operation), 0);
    const begunMs = this.#deps.now();
    const run = (): void => this.#receive(afterWait(header, this.#deps.now() - begunMs), writes, origin);
    const values =
      reads.some(({ needsValues }) => needsValues) ||
      writes.some(({ operation }) => operation.type !== 'commands' && !needsNoValue(operation));
    const further = collectionReads(reads.flatMap(({ collections }) => collections));
    prefetches.add(addresses, bytes, run, { values, further });
  }

  #receive(header: RequestHeader, writes: readonly ForwardedWrite[], origin: Origin): void {
    const { consistency } = origin;
    const all = new Array<Received>(writes.length);
    for (let item = 0; item < all.length; item++) {
      const { n, address, operation, sending: sent } = writes[item] as ForwardedWrite;
      const slot = slotOfAddress(address);
      const sending = operation.type === 'merge' ? undefined : sent;
      all[item] = { origin, item, n, slot, address, operation, consistency, sending, status: 'new', remoteStream: 0 };
      this.additions.begins(all[item] as Received);
    }
    this.#begin(header, all, this.#deps.now());
  }

  /** For new requests, and for those that have waited for a lease. */
  #begin(header: RequestHeader, requests: readonly Received[], now: number): void {
    const { failed, across, routes } = this.#deps;
    const ofAll = failed() ? ENGINE_FAILED : this.#deps.isOverloaded() ? OVERLOADED : undefined;
    const hasLeases = this.#deps.hasLeases();
    this.#deps.noticePause(now);
    for (let i = 0; i < requests.length; i++) {
      const request = requests[i] as Received;
      const { slot, address, consistency, operation } = request;
      if (operation.type === 'commands' && isPermitRequest(operation)) {
        this.#deps.replica.memory.permits.ask(request, this.#answerPermit.bind(this, request));
        continue;
      }
      const refusal = ofAll ?? this.#refusalOf(request);
      const replicas = routes.of(slot, consistency.n).writes;
      if (refusal !== undefined) this.#finish(request, refusal);
      else if (operation.type === 'merge') this.#plan(request, header, replicas, now);
      else if (hasLeases && !this.#admit(request, header, replicas, now)) continue;
      else if (across.crosses('write', consistency, address)) this.#consultDatacenters(request, header, now);
      else this.#plan(request, header, replicas, now);
    }
  }

  #answerPermit(request: Received, answer: PermitAnswer): void {
    const result = { applied: answer === 'send', value: undefined };
    const outcome = {
      status: 'ok',
      context: VersionVector.EMPTY.encode(),
      acknowledged: 0,
      hinted: 0,
      result,
    } as const;
    this.#deps.run(() => this.#finish(request, answer === 'stuck' ? NO_MEMORY : outcome));
  }

  /** Returns false if the write waits for the lease of its slot, or is refused. */
  #admit(write: Received, header: RequestHeader, { isOwner, holders }: WriteReplicas, now: number): boolean {
    if (write.status === 'admitted' || !isOwner || isReadOnly(write.operation)) return true;
    if (this.leases.admits(write, header, holders.row, now)) return true;
    const refusal = this.#refusalIfHandedOver(write);
    if (refusal === undefined) this.leases.wait(write, header, holders.row, now);
    else this.#finish(write, refusal);
    return false;
  }

  #resume(all: readonly WaitingWrite[]): void {
    const now = this.#deps.now();
    for (const [header, waiting] of Map.groupBy(all, (each) => each.header)) {
      const writes = waiting.map(({ write }) => write);
      this.#begin(afterWait(header, now - (waiting[0] as WaitingWrite).sinceMs), writes, now);
    }
  }

  /** Refuses the writes that wait for a lease. */
  stop(): void {
    for (const write of this.leases.stop()) this.#finish(write, STOPPING);
    this.#deps.replica.memory.permits.stop();
  }

  #refusalOf({ address, consistency, operation }: Received): Refusal | undefined {
    const { keyspaces, lookedAt, across } = this.#deps;
    if (!isCurrent(address, keyspaces)) return OTHER_GENERATION;
    if (operation.type !== 'commands' || !across.crosses(operation.isReadOnly ? 'read' : 'write', consistency, address))
      return undefined;
    // The client asks for an answer from all data centres, and these commands answer from only one.
    const readsHere = operation.isReadOnly || operation.watched.length > 0 || lookedAt(operation, address).isTaking;
    return readsHere ? NOT_ACROSS : undefined;
  }

  /** Reads what the other data centres hold, and then runs the write alone. */
  #consultDatacenters(write: Received, header: RequestHeader, begunMs: number): void {
    const deps = this.#deps;
    const { consistency, address, operation } = write;
    write.remoteStream = deps.nextStream(STREAM_WRITE);
    deps.across.prepare({ stream: write.remoteStream, header, consistency, address, operation }, (seen, problem) =>
      deps.run(() => {
        if (problem === undefined) this.#startAlone(write, afterWait(header, deps.now() - begunMs), seen);
        else this.#finish(write, problem);
      }),
    );
  }

  /** For a request that has waited. `seen`: what other data centres hold. */
  #startAlone(request: Received, header: RequestHeader, seen: readonly Uint8Array[], made?: CommandPlan): void {
    const now = this.#deps.now();
    this.#deps.noticePause(now);
    this.#plan(request, header, this.#deps.routes.of(request.slot, request.consistency.n).writes, now, seen, made);
  }

  /** Adds the request to the batch with its replicas and plan, unless it is refused or has to wait. */
  #plan(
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
      return this.#finish(received, OTHER_RING);
    if (operation.type === 'commands') {
      made ??= this.#commands.plan(received, header, replicas, seen);
      if (made === undefined) return;
    }
    const plan = made?.plan ?? planWrite(replicas, received, this.leases.mustPreRead(received));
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
    const isRead = isReadOnly(operation) && consistency.mode === 'sloppy';
    const deadline = now + header.remainingMs;
    for (let i = 0; i < this.#planned.length; i++) {
      const batch = this.#planned[i] as PlannedBatch;
      if (batch.replicas !== replicas || batch.plan !== plan || batch.isRead !== isRead) continue;
      if (batch.header !== header && !mayJoin(batch, header, consistency)) continue;
      batch.deadline = Math.min(batch.deadline, deadline);
      return void batch.writes.push(write);
    }
    const { epoch } = this.#deps.placement.ring;
    const routed = header.ringEpoch === epoch ? header : { ...header, ringEpoch: epoch };
    const batch = { header: routed, consistency, deadline, replicas, plan, isRead, writes: [write] };
    if (this.#planned.push(batch) === 1) this.#deps.run(this.#startPlanned);
  }

  readonly #startPlanned = (): void => {
    const planned = this.#planned;
    this.#planned = [];
    // Each begins at the time from which its header's timeout leads to its deadline.
    for (const batch of planned) this.#start(batch, batch.deadline - batch.header.remainingMs);
  };

  #start({ header, consistency, replicas, plan, isRead, writes }: PlannedBatch, now: number): void {
    const { self, status, traces } = this.#deps;
    const { holders, freshness } = replicas;
    const stream = this.#deps.nextStream(STREAM_WRITE);
    const [first = self] = holders.row;
    if (!isRead && first !== self && status.reachable(first)) this.#deps.bypasses(first, now + header.remainingMs);
    if (!traces.isIdle) traces.coordinates(header, stream, plan === 'write' ? '' : 'asks others first');
    const preRead = preReadOf(plan, replicas);
    const batch = { stream, header, consistency, holders, isApart: freshness !== 'current', preRead, writes };
    (isRead ? this.reads : this.batches).start(batch, now);
  }

  /**
   * Refuses a write that was sent here before its entry node heard that another owner comes first. Later ones are
   * run, because their entry node may be unable to reach the better coordinator.
   */
  #refusalIfHandedOver({ slot, operation, sending, consistency, status: stage }: Received): Refusal | undefined {
    const { status, routes, self, clock } = this.#deps;
    // The next coordinator waits for a conditional write that was admitted.
    if (sending?.repeated !== false || isReadOnly(operation) || (stage === 'admitted' && restsOnHeld(operation)))
      return undefined;
    const { candidates, coordinator } = routes.of(slot, consistency.n).owners;
    if (coordinator === self || !candidates.includes(self)) return undefined;
    const sentMs = this.#deps.now() - Math.max(0, clock.wallMs() - wallMsOf(sending.since));
    // A plain write does no harm at a second healthy coordinator.
    const changedMs = Math.max(status.slow.changedMs, restsOnHeld(operation) ? status.rebuildChangedMs : -Infinity);
    return sentMs > changedMs + REPORT_MS + status.lateMs ? undefined : PASSED_OVER;
  }

  #runsAgain(request: Received, outcome: WriteOutcome): boolean {
    return outcome.status === 'failed' && this.#commands.undeclared.runsAgain(request);
  }

  #written(write: PlannedWrite, outcome: WriteOutcome): void {
    if (this.#runsAgain(write.received, outcome)) return;
    const batch = write.batch?.request;
    const isUnchecked = batch && batch.preRead === undefined && batch.consistency.r > 1 && batch.holders.row.length > 1;
    if (isUnchecked && isLocalAnswer(write, outcome)) this.reads.confirm(write, batch, outcome);
    else this.#finish(write.received, outcome);
  }

  #finish(request: Received, outcome: WriteOutcome): void {
    this.#commands.undeclared.release(request);
    this.leases.ended(request);
    this.#deps.replica.memory.release(request);
    request.status = 'answered';
    if (this.#deps.messages.has(request)) return this.#finishWithMessages(request, outcome);
    this.inFlight--;
    this.additions.ends(request);
    if (request.remoteStream === 0) request.origin.answer(request, outcome);
    else this.#deps.across.settle(request.remoteStream, outcome, request.origin.answer.bind(request.origin, request));
  }

  /** The write stays in flight until its messages are delivered. */
  #finishWithMessages(write: Received, outcome: WriteOutcome): void {
    const deps = this.#deps;
    const reply = (final: WriteOutcome): void =>
      deps.run(() => {
        this.inFlight--;
        this.additions.ends(write);
        write.origin.answer(write, final);
      });
    const publish = (final: WriteOutcome): void => deps.run(() => deps.messages.settle(write, final, reply));
    if (write.remoteStream === 0) publish(outcome);
    else deps.across.settle(write.remoteStream, outcome, publish);
  }
}

/** Whether the outcome says something about the data, and no other replica has had a part in it. */
function isLocalAnswer({ operation, effect }: PlannedWrite, outcome: WriteOutcome): boolean {
  return (
    (outcome.status === 'ok' ? effect.state === undefined : outcome.reason === 'rejected') && buildsOnHeld(operation)
  );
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
