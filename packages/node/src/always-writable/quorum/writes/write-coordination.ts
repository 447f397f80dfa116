/**
 * The path of a write at its coordinator.
 *
 *   refuse, or lease ─► planned-batches.ts ─► WriteBatches ─┬─► local-commits.ts  ─► outcome
 *                                                           └─► decision-queue.ts ─► outcome
 */
import { DecisionQueue, type DecisionQueueDependencies } from '../decisions/decision-queue.ts';
import { isCarrier } from '../decisions/decision-spread.ts';
import { buildsOnHeld, type RequestHeader, restsOnHeld, type WriteOutcome, wallMsOf } from '@kvd/replication';
import { WriteBatches } from '@kvd/replication/internal';
import { memoryShares } from '../../../settings/memory-shares.ts';
import type { CoordinatedReads } from '../reads/coordinated-reads.ts';
import type { WriteReplicas } from '../routing/planner.ts';
import { decides } from '../../requests/command-classes.ts';
import { HANDING_OVER, STOPPING, PASSED_OVER, type Refusal } from '../../requests/refusals.ts';
import { LocalCommits, type LocalCommitsDependencies } from './local-commits.ts';
import { SlotLeases, type WaitingWrite } from './slot-leases.ts';
import { STREAM_WRITE } from '../../../cluster/driver/stream-ids.ts';
import { UnreadAnswers } from '../../retries/unread-answers.ts';
import { isReadOnly, type PlannedWrite, type Received } from '../../requests/stages.ts';
import { afterWait } from '../../retries/request-ids.ts';
import { type PathDependencies, PlannedBatches } from '../planned-batches.ts';

/** Within this time, all nodes learn that a member has become slow or recovered, or has begun or ended a rebuild. */
const REPORT_MS = 200;

export interface WriteCoordinationDependencies
  extends PathDependencies,
    LocalCommitsDependencies,
    Omit<DecisionQueueDependencies, 'batches' | 'onRan' | 'finish'> {
  /** Called when this node coordinates in place of a reachable first owner. It does so until `untilMs`. */
  readonly bypasses: (firstOwner: string, untilMs: number) => void;
}

export class WriteCoordination {
  /** Writes that this node coordinates and has not answered. */
  inFlight = 0;
  readonly batches: WriteBatches<PlannedWrite>;
  readonly leases: SlotLeases;
  readonly decisions: DecisionQueue;
  readonly additions = new UnreadAnswers();
  readonly #deps: WriteCoordinationDependencies;
  readonly #planned: PlannedBatches;
  readonly #reads: CoordinatedReads;

  constructor(deps: WriteCoordinationDependencies, reads: CoordinatedReads) {
    this.#deps = deps;
    this.#reads = reads;
    const { self, config, placement, traces } = deps;
    this.#planned = new PlannedBatches(deps, {
      mustPreRead: (request) => this.leases.mustPreRead(request),
      start: (batch, now) => {
        const [first = self] = batch.holders.row;
        if (first !== self && deps.status.reachable(first)) deps.bypasses(first, now + batch.header.remainingMs);
        this.batches.start(batch, now);
      },
      refuse: (request, refusal) => this.#finish(request, refusal),
    });
    this.leases = new SlotLeases({
      ...deps,
      reachable: (node) => deps.status.reachable(node),
      leadsAlike: (slot, { slot: own, consistency: { n } }) => {
        const { writes } = deps.routes.of(slot, n);
        return writes.freshness === 'current' && writes === deps.routes.of(own, n).writes;
      },
      isReplicatingTo: (node, slots) => this.batches.awaitsOwner(node, ({ slot }) => slots.has(slot)),
      resume: (writes) => this.#resume(writes),
      refuse: (write) => this.#finish(write, HANDING_OVER),
    });
    this.batches = new WriteBatches<PlannedWrite>({
      self: self,
      reach: deps.status,
      options: { awaitingBytesMax: memoryShares(config.maxMemoryBytes).awaitingBytes },
      out: {
        send: deps.send,
        wakeAt: deps.wakeAt,
        coordinate: (batch, absentOwners, deadline) => {
          if (!batch.writes[0]?.received.isDecision) return commits.add(batch, absentOwners, deadline);
          this.batches.handOver(batch.stream);
          this.decisions.add(batch, deadline);
        },
        keepHint: (target, address, record) => {
          if (!traces.isIdle) traces.hint(target, address);
          deps.watch.hints.keep(target, address, record);
        },
        finish: (write, outcome) => (isCarrier(write) ? write.done(outcome) : this.#written(write, outcome)),
      },
      nextStream: () => deps.nextStream(STREAM_WRITE),
      mayOverrun: deps.mayOverrun,
      headerToCheck: (address) => deps.replica.headerToCheck(address),
      withValues: (item) => deps.replica.store.withValues(item),
      merges: ({ operation }) => !decides(deps.commandTable, operation),
      ringEpoch: () => placement.ring.epoch,
      reroute: ({ header, consistency }, { slot }) => {
        if (!placement.isOutdated(slot, header.ringEpoch)) return undefined;
        const { holders } = deps.routes.of(slot, consistency.n).writes;
        return { header: { ...header, ringEpoch: placement.ring.epoch }, holders };
      },
    });
    const { batches, additions } = this;
    const refusalOf = (write: Received): Refusal | undefined => this.#refusalIfHandedOver(write);
    const commits = new LocalCommits({ ...deps, batches, additions, refusalOf, undeclared: this.#planned.undeclared });
    this.decisions = new DecisionQueue({
      ...deps,
      batches,
      onRan: (write) => this.#planned.undeclared.release(write),
      finish: (write, outcome) => this.#planned.runsAgain(write, outcome) || this.#finish(write, outcome),
    });
  }

  /** Starts a write. Its origin gets exactly one answer. */
  begin(write: Received, header: RequestHeader, now: number): void {
    this.inFlight++;
    this.additions.begins(write);
    this.#route(write, header, now);
  }

  /** Routes a new write, or a write that has waited for a lease. */
  #route(write: Received, header: RequestHeader, now: number): void {
    const { across, routes, refusalOf } = this.#deps;
    const { slot, address, consistency, operation } = write;
    const refusal = refusalOf(write) ?? (write.isDecision ? this.decisions.refusalOf(slot) : undefined);
    const replicas = routes.of(slot, consistency.n).writes;
    if (refusal !== undefined) this.#finish(write, refusal);
    else if (operation.type === 'merge') this.#planned.add(write, header, replicas, now);
    else if (!this.#admit(write, header, replicas, now)) return;
    else if (across.crosses('write', consistency, address)) this.#consultDatacenters(write, header, now);
    else this.#planned.add(write, header, replicas, now);
  }

  /** Returns true if the write may run now. Otherwise refuses it, or makes it wait for the lease of its slot. */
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
    this.#deps.noticePause(now);
    for (const [header, waiting] of Map.groupBy(all, (each) => each.header)) {
      const later = afterWait(header, now - (waiting[0] as WaitingWrite).sinceMs);
      for (const { write } of waiting) this.#route(write, later, now);
    }
  }

  /** Refuses the writes that wait for a lease. */
  stop(): void {
    for (const write of this.leases.stop()) this.#finish(write, STOPPING);
    this.decisions.stop();
  }

  /** Reads the key's records from the other data centres, and then runs the write in a batch of its own. */
  #consultDatacenters(write: Received, header: RequestHeader, begunMs: number): void {
    const deps = this.#deps;
    const { consistency, address, operation } = write;
    write.remoteStream = deps.nextStream(STREAM_WRITE);
    deps.across.prepare({ stream: write.remoteStream, header, consistency, address, operation }, (seen, problem) =>
      deps.run(() => {
        if (problem === undefined) this.#planned.addAlone(write, afterWait(header, deps.now() - begunMs), seen);
        else this.#finish(write, problem);
      }),
    );
  }

  /**
   * Returns a refusal for a write that was sent here before its entry node could learn that another owner is now the
   * preferred coordinator. Writes that were sent later are run, because their entry node may be unable to reach that
   * owner.
   */
  #refusalIfHandedOver({ slot, operation, sending, consistency, status: stage }: Received): Refusal | undefined {
    const { status, routes, self, clock } = this.#deps;
    // A conditional write that was already admitted under the slot's lease may run here, because the next coordinator
    // waits for that write.
    if (sending?.repeated !== false || isReadOnly(operation) || (stage === 'admitted' && restsOnHeld(operation)))
      return undefined;
    const { candidates, coordinator } = routes.of(slot, consistency.n).owners;
    if (coordinator === self || !candidates.includes(self)) return undefined;
    const sentMs = this.#deps.now() - Math.max(0, clock.wallMs() - wallMsOf(sending.since));
    // The start or end of a rebuild counts only for writes that depend on the stored value. Other writes do no harm if
    // they run at a second healthy coordinator.
    const changedMs = Math.max(status.slow.changedMs, restsOnHeld(operation) ? status.rebuildChangedMs : -Infinity);
    return sentMs > changedMs + REPORT_MS + status.lateMs ? undefined : PASSED_OVER;
  }

  #written(write: PlannedWrite, outcome: WriteOutcome): void {
    if (this.#planned.runsAgain(write.received, outcome)) return;
    const batch = write.batch?.request;
    const isUnchecked = batch && batch.preRead === undefined && batch.consistency.r > 1 && batch.holders.row.length > 1;
    if (isUnchecked && isLocalAnswer(write, outcome))
      this.#reads.confirm(write, batch, this.#confirmed.bind(this, write.received, outcome));
    else this.#finish(write.received, outcome);
  }

  #confirmed(write: Received, outcome: WriteOutcome, failure?: WriteOutcome): void {
    this.#finish(write, failure ?? outcome);
  }

  #finish(request: Received, outcome: WriteOutcome): void {
    this.#planned.undeclared.release(request);
    this.leases.ended(request);
    this.#deps.replica.memory.release(request);
    request.status = 'answered';
    if (this.#deps.messages.has(request)) return this.#finishWithMessages(request, outcome);
    this.inFlight--;
    this.additions.ends(request);
    if (request.remoteStream === 0) request.origin.answer(request, outcome);
    else this.#deps.across.settle(request.remoteStream, outcome, request.origin.answer.bind(request.origin, request));
  }

  /**
   * Answers a write after its keyspace events and other messages are delivered. The write counts as in flight until
   * then.
   */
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

/** Returns whether the outcome depends on the stored data, and no other replica has contributed to it. */
function isLocalAnswer({ operation, effect }: PlannedWrite, outcome: WriteOutcome): boolean {
  return (
    (outcome.status === 'ok' ? effect.state === undefined : outcome.reason === 'rejected') && buildsOnHeld(operation)
  );
}
