/**
 * The entry node's side of a write or a query, which the coordinator of its slot runs. The requests of one turn that
 * have the same coordinator are sent as one batch, in one message and with one deadline. If a write's coordinator
 * fails, disconnects or is slow, the write continues on its own (failovers.ts).
 *
 *   write ─► pending batch ─► end of the turn, or full ─┬─► coordination.ts
 *                                                       └─► forward-batch ─► another node ─► forward-batch-reply
 */
import {
  DeadlineQueue,
  type ForwardBatchReplyMessage,
  type ForwardedOutcome,
  type HybridTime,
  restsOnHeld,
  type WriteOutcome,
} from '@kvd/replication';
import { valueBytesOf, OVERRUN_STEP_MS } from '@kvd/replication/internal';
import type { Transport } from '../../../peers/transport.ts';
import { Failovers, failoverDelayOf } from '../../retries/failovers.ts';
import type { Coordination } from '../coordination.ts';
import { type Batch, OpenBatches } from '../../requests/open-batches.ts';
import { failed, UNSURE_AND_ALONE, STOPPING, type Refusal } from '../../requests/refusals.ts';
import type { Failover, Routed } from '../../requests/request.ts';
import { STREAM_FORWARD } from '../../../cluster/driver/stream-ids.ts';
import type { MemberVersions } from '../../../peers/member-versions.ts';
import { MERGES_VERSION, needsNoOwner } from '../../requests/command-classes.ts';
import type { Route } from './planner.ts';
import { voteFor } from '../reads/entry-votes.ts';
import { isReadOnly, type Origin } from '../../requests/stages.ts';
import type { StageDependencies } from '../stage.ts';

/** Nodes that can reach each other reconnect within this time. */
const RECONNECT_MS = 400;
const RECONNECT_POLL_MS = 10;
/** After a pause, this node learns within this time which of its connections the peers have closed. */
const RESUME_MS = 50;

interface SentBatch {
  readonly node: string;
  readonly deadline: number;
  readonly timeoutMs: number;
  /** The batch's writes, by their index in the message. An entry becomes undefined once its write is answered. */
  readonly writes: (Routed | undefined)[];
  wakeAt: number;
}

export interface CoordinatorRouterDependencies extends StageDependencies {
  readonly transport: Transport;
  readonly versions: MemberVersions;
  /** Reserves `count` consecutive hybrid times, and returns the first. */
  readonly hybridNow: (count?: number) => HybridTime;
}

export class CoordinatorRouter {
  /** Client writes without an outcome. */
  inFlight = 0;
  readonly #deps: CoordinatorRouterDependencies;
  readonly #local: Pick<Coordination, 'coordinate'>;
  readonly #failovers: Failovers;
  readonly #sent = new Map<number, SentBatch>();
  readonly #deadlines: DeadlineQueue;
  readonly #open: OpenBatches<string, Routed>;
  #forwarded = 0;
  #isStopped = false;

  constructor(deps: CoordinatorRouterDependencies, local: Pick<Coordination, 'coordinate'>) {
    this.#deps = deps;
    this.#local = local;
    this.#open = new OpenBatches(deps, (batch) => this.#start(batch));
    this.#deadlines = new DeadlineQueue(deps, (stream, at) => this.#sent.get(stream)?.wakeAt === at);
    const coordinators = {
      reachable: (node: string) => deps.status.reachable(node),
      isResponsive: (node: string) => deps.status.slow.isResponsive(node),
    };
    this.#failovers = new Failovers(deps.self, coordinators, {
      send: (node, attempt, now) => this.#send(node, [attempt], attempt.deadline, now),
      finish: (write, outcome) => this.#finish(write, outcome),
      hybridNow: () => deps.hybridNow(),
      wakeAt: deps.wakeAt,
      mayOverrun: deps.mayOverrun,
    });
  }

  get counters(): { readonly forwarded: number; readonly rerouted: number } {
    return { forwarded: this.#forwarded, rerouted: this.#failovers.counters.rerouted };
  }

  /**
   * Sends a request to the coordinator of its slot. The request gets exactly one outcome, possibly before this call
   * returns.
   */
  route(write: Routed): void {
    const { routes, spread, status } = this.#deps;
    const { consistency, operation } = write;
    const refusal = this.#deps.refusal();
    this.inFlight++;
    if (refusal !== undefined) return this.#refuse(write, refusal);
    // Refuse a write with W ≤ 1 if this node may have missed a flush. A larger W is safe, because the second node
    // refuses a write to a flushed generation.
    if (consistency.w <= 1 && spread.mayHaveMissedFlush()) return this.#refuse(write, UNSURE_AND_ALONE);
    const route = routes.of(write.slot, write.forHome?.copies ?? consistency.n);
    const needsOwner = consistency.mode === 'strict' || (operation.type !== 'put' && !this.#mayFallBack(write, route));
    const usual = write.isDecision ? route.deciders : needsOwner ? route.owners : route.ownersOrFallbacks;
    const at = write.options?.at;
    const { candidates, coordinator } =
      at === undefined ? usual : { candidates: [at], coordinator: status.reachable(at) ? at : undefined };
    write.candidates = candidates;
    write.ringEpoch = this.#deps.placement.ring.epoch;
    if (coordinator === undefined || (coordinator !== candidates[0] && this.#awaitsFirstOwner(write)))
      this.#routeAlone(write);
    else this.#open.add(write, coordinator, write.address.length + valueBytesOf(operation));
  }

  /**
   * Returns whether a fallback may coordinate the request. A fallback knows nothing of a collection, so it gets
   * commands only if no owner can be reached.
   */
  #mayFallBack({ operation }: Routed, { owners }: Route): boolean {
    if (operation.type !== 'commands') return needsNoOwner(this.#deps.commandTable, operation);
    return (
      owners.coordinator === undefined &&
      needsNoOwner(this.#deps.commandTable, operation) &&
      !this.#deps.versions.hasMemberBelow(MERGES_VERSION)
    );
  }

  #refuse(write: Routed, refusal: Refusal): void {
    write.deadline = this.#deps.now() + write.consistency.timeoutMs;
    // Refuse in a separate event. Otherwise each refusal would start the pipeline's next write recursively.
    this.#deps.run(() => {
      if (refusal === UNSURE_AND_ALONE) this.#deps.spread.exchangeWithAll();
      this.#finish(write, refusal);
    });
  }

  /** Starts the batches of this turn. */
  flush(): void {
    this.#open.flush();
  }

  #start({ target: node, requests: writes, deadline }: Batch<string, Routed>): void {
    const { hybridNow, status } = this.#deps;
    const now = this.#deps.now();
    if (this.#isStopped) for (const write of writes) this.#finish(write, STOPPING);
    else if (now >= deadline || !status.reachable(node) || this.#hasJustResumed(now))
      for (const write of writes) this.#routeAlone(write);
    else {
      // Each write gets its own time, which identifies the write if two coordinators run it.
      let since = hybridNow(writes.length);
      for (const write of writes) write.sending = { since: since++, repeated: false, isDecision: write.isDecision };
      this.#send(node, writes, deadline, now);
    }
  }

  #send(node: string, writes: readonly Routed[], deadline: number, now: number): void {
    const deps = this.#deps;
    const first = writes[0] as Routed;
    const { consistency } = first;
    const header = deps.ids.headerOf(first, Math.max(1, Math.floor(deadline - now)));
    if (node === deps.self) {
      const answer: Origin['answer'] = ({ item }, outcome) => this.#answered(writes[item] as Routed, node, outcome);
      return deps.run(() => this.#local.coordinate(header, writes, { id: header.id, consistency, answer }));
    }
    const patience = failoverDelayOf(deadline - now);
    const stream = deps.nextStream(STREAM_FORWARD);
    this.#sent.set(stream, {
      node,
      deadline,
      timeoutMs: first.timeoutMs,
      writes: [...writes],
      wakeAt: now + patience,
    });
    this.#deadlines.schedule(now + patience, stream);
    this.#forwarded += writes.length;
    const message = { kind: 'forward-batch', stream, header, consistency, writes } as const;
    const held = this.#heldFor(node, writes);
    deps.send(node, held?.some(Boolean) ? { ...message, held } : message);
  }

  /** Returns, for each request, what this node or its data centre holds of the request's keys. */
  #heldFor(node: string, writes: readonly Routed[]): readonly (Uint8Array | undefined)[] | undefined {
    const deps = this.#deps;
    if (deps.placement.remoteDatacenterOf(node) !== undefined)
      return writes.map((write) => (write.failover?.write ?? write).forHome?.held);
    return isReadOnly((writes[0] as Routed).operation) ? writes.map((read) => voteFor(deps, read)) : undefined;
  }

  receive(from: string, { stream, outcomes, isLast }: ForwardBatchReplyMessage): void {
    const sent = this.#sent.get(stream);
    if (sent?.node !== from) return;
    for (let i = 0; i < outcomes.length; i++) {
      const { item, outcome } = outcomes[i] as ForwardedOutcome;
      const write = sent.writes[item];
      if (write === undefined) continue;
      sent.writes[item] = undefined;
      this.#answered(write, from, outcome);
    }
    // Keep the batch after its last reply if some writes are unanswered, because an earlier reply may have been
    // dropped. Those writes are treated as if the coordinator had not answered.
    if (isLast && sent.writes.every((write) => write === undefined)) this.#sent.delete(stream);
  }

  #answered(write: Routed, from: string, outcome: WriteOutcome): void {
    if (write.failover === undefined && (outcome.status !== 'failed' || this.#isStopped))
      return this.#finish(write, outcome);
    const failover = write.failover ?? this.#failovers.adopt(write, from);
    this.#failovers.answer(failover, from, outcome, this.#deps.now());
  }

  unreachable(node: string, now: number): void {
    for (const [stream, sent] of this.#sent) {
      if (sent.node !== node) continue;
      this.#sent.delete(stream);
      this.#handOver(sent);
    }
    this.#failovers.unreachable(node, now);
  }

  slowed(node: string, now: number): void {
    if (node === this.#deps.self) return;
    for (const sent of this.#sent.values()) if (sent.node === node) this.#handOver(sent);
    this.#failovers.slowed(node, now);
  }

  tick(now: number): void {
    this.#deadlines.drain(now, (stream) => {
      const sent = this.#sent.get(stream) as SentBatch;
      // Keep the batch until its deadline, because the silent node may still answer.
      const overruns = now >= sent.deadline && this.#deps.mayOverrun(sent.deadline, sent.timeoutMs, now);
      sent.wakeAt = overruns ? now + OVERRUN_STEP_MS : sent.deadline;
      if (now < sent.wakeAt) this.#deadlines.schedule(sent.wakeAt, stream);
      else this.#sent.delete(stream);
      for (const failover of this.#handOver(sent)) this.#failovers.silent(failover, now);
    });
    this.#failovers.tick(now);
  }

  stop(): void {
    this.#isStopped = true;
    this.flush();
    for (const sent of this.#sent.values()) this.#handOver(sent);
    this.#sent.clear();
    this.#failovers.stop();
  }

  /** Starts a failover for each unanswered write of the batch that does not have one yet. */
  #handOver({ writes, node }: SentBatch): readonly Failover[] {
    return writes.flatMap((write) =>
      write === undefined || write.failover !== undefined ? [] : this.#failovers.adopt(write, node),
    );
  }

  #finish(write: Routed, outcome: WriteOutcome): void {
    this.inFlight--;
    write.end(outcome);
  }

  /**
   * Returns whether this process has just resumed after a pause. Peers may have closed their connections during the
   * pause, and a write that is sent on a closed connection has an unknown outcome.
   */
  #hasJustResumed(now: number): boolean {
    const sinceMs = now - this.#deps.noticePause(now);
    return sinceMs < RESUME_MS || (sinceMs < RECONNECT_MS && this.#deps.transport.isBehind);
  }

  /**
   * Returns whether the write should wait for its first owner to reconnect. The disconnection is probably brief if this
   * node was just paused, or if the owner has just dialled this node. The owner still coordinates the writes of other
   * nodes, which a second coordinator would not see.
   */
  #awaitsFirstOwner({ operation, candidates: [first] }: Routed): boolean {
    const { status } = this.#deps;
    if (first === undefined || !restsOnHeld(operation) || status.reachable(first)) return false;
    const now = this.#deps.now();
    return now - Math.max(this.#deps.noticePause(now), status.calledAtMs(first)) < RECONNECT_MS;
  }

  /** Routes a write that cannot go to its coordinator now. The write may wait briefly for connections. */
  #routeAlone(write: Routed): void {
    const deps = this.#deps;
    const { timeoutMs } = write.consistency;
    write.deadline ||= deps.now() + timeoutMs;
    const untilMs = deps.now() + Math.min(RECONNECT_MS, timeoutMs / 4);
    const poll = (): void => {
      const now = deps.now();
      if (this.#isStopped) this.#finish(write, STOPPING);
      else if (now >= write.deadline)
        this.#finish(write, failed('unreachable', `${write.candidates[0]} was waited for`));
      else if (now >= untilMs || !(this.#hasJustResumed(now) || this.#awaitsFirstOwner(write)))
        this.#failovers.start(write, now);
      else deps.runtime.timers.set(RECONNECT_POLL_MS, () => deps.run(poll));
    };
    deps.run(poll);
  }
}
