/**
 * Coordinates writes on this node, for its own clients and for other nodes. It sorts them into batches by their
 * replicas and their plan (planner.ts), and joins the batch coordinator to the local replica. The batches of one turn
 * share a commit (shared-commit.ts), and a message to each peer (WriteGroups).
 *
 *   coordinate ─► prefetch ─► refuse, or lease ─► plan ─► batch ─► pre-read ─► replica runs it ─► replicate ─► outcome
 */
import {
  buildsOnHeld,
  type CommandsOperation,
  type Durability,
  hintTargetOf,
  isElement,
  type RequestHeader,
  restsOnHeld,
  slotOfAddress,
  type WriteOutcome,
  wallMsOf,
} from '@kvd/replication';
import { localDurability, valueBytesOf, WriteBatches, type WriteBatchRequest } from '@kvd/replication/internal';
import { fitted } from '../../keyspaces/consistency.ts';
import type { KeyspaceRegistry } from '../../keyspaces/registry.ts';
import type { AgreedClock } from '../../peers/agreed-clock.ts';
import { collectionReads } from '../further-reads.ts';
import type { PrefetchQueue } from '../prefetch-queue.ts';
import type { RequestTraces } from '../../requests/request-traces.ts';
import type { NodeConfig } from '../../settings/config.ts';
import { memoryShares } from '../../settings/memory-shares.ts';
import { isCurrent } from '../../replica/records/known-address.ts';
import type { WriteListener } from '../../replica/replica-contract.ts';
import type { AcrossDatacenters } from '../datacenters/across-datacenters.ts';
import { CoordinatedReads, type CoordinatedReadsDependencies } from '../reads/coordinated-reads.ts';
import type { Fence } from '../routing/fence.ts';
import type { PeerWatch } from '../routing/peer-watch.ts';
import { type WriteReplicas, type WritePlan, planWrite, preReadOf } from '../routing/planner.ts';
import {
  ENGINE_FAILED,
  HANDING_OVER,
  STOPPING,
  OVERLOADED,
  NO_OWNER,
  DISK_FULL,
  NOT_ACROSS,
  NOT_IN_SYNC,
  OTHER_GENERATION,
  OTHER_RING,
  PASSED_OVER,
  SCRIPTS_WAITING,
  type Refusal,
} from '../../requests/refusals.ts';
import type { LookedAt, Write, WriteMessages, WriteOrigin } from '../../requests/request.ts';
import type { Routes } from '../routing/routes.ts';
import { sharedListener } from './shared-commit.ts';
import { SlotLeases, type WaitingWrite } from './slot-leases.ts';
import { STREAM_WRITE } from '../../requests/stream-ids.ts';
import { UndeclaredKeys } from './undeclared-keys.ts';
import { UnreadAnswers } from '../../retries/unread-answers.ts';
import type { CollectionSync } from '../reads/collection-sync.ts';
import type { SlotComparison } from '../reads/slot-comparison.ts';

/**
 * How long a write waits for its collection to be brought up to date; a later write will find it so. No write may wait
 * longer, because its client may have had it run elsewhere.
 */
const COMPARE_WITHIN_MS = 900;

/** All nodes have heard within this time that a member has become slow or steady, or has begun or ended a rebuild. */
const REPORT_MS = 200;

interface PlannedBatch {
  readonly replicas: WriteReplicas;
  readonly plan: WritePlan;
  /** Whether coordinated-reads.ts runs the batch. */
  readonly isRead: boolean;
  readonly writes: Write[];
}

/** A batch that the local replica is about to run. */
interface ReadyBatch {
  readonly batch: WriteBatchRequest<Write>;
  readonly absentOwners: readonly string[];
  readonly deadline: number;
}

export interface WriteCoordinationDependencies extends CoordinatedReadsDependencies {
  readonly config: Required<NodeConfig>;
  readonly clock: AgreedClock;
  readonly keyspaces: KeyspaceRegistry;
  readonly messages: WriteMessages;
  readonly routes: Routes;
  readonly fence: Fence;
  readonly prefetches: PrefetchQueue;
  readonly traces: RequestTraces;
  readonly across: AcrossDatacenters;
  readonly failed: () => boolean;
  readonly lookedAt: (operation: CommandsOperation, address: Uint8Array) => LookedAt;
  readonly collectionSync: CollectionSync;
  readonly slotComparison: SlotComparison;
  readonly watch: PeerWatch;
  /** Called when this node coordinates in place of a reachable first owner, until that time. */
  readonly bypasses: (firstOwner: string, untilMs: number) => void;
  readonly isOverloaded: () => boolean;
  /** Whether every member takes `lease` messages. */
  readonly hasLeases: () => boolean;
}

export class WriteCoordination {
  /** Writes that this node coordinates and has not answered. */
  inFlight = 0;
  readonly batches: WriteBatches<Write>;
  readonly reads: CoordinatedReads;
  readonly leases: SlotLeases;
  readonly additions = new UnreadAnswers();
  readonly #deps: WriteCoordinationDependencies;
  readonly #undeclared: UndeclaredKeys;
  #ready: ReadyBatch[] = [];

  constructor(deps: WriteCoordinationDependencies) {
    this.#deps = deps;
    const { self, config, placement, traces } = deps;
    this.#undeclared = new UndeclaredKeys({
      now: () => deps.now(),
      replan: (write, header, begunMs) => deps.run(() => this.#replan(write, header, begunMs)),
      compareSlot: (write, done) => this.#compareSlot(write, done),
    });
    this.leases = new SlotLeases({
      ...deps,
      reachable: (node) => deps.status.reachable(node),
      isReplicatingTo: (node, slots) =>
        this.batches.awaitsOwner(node, ({ address }) => slots.has(slotOfAddress(address))),
      resume: (writes) => this.#resume(writes),
      refuse: (write) => this.#finish(write, HANDING_OVER),
    });
    this.reads = new CoordinatedReads(deps, (read, outcome) => this.#finish(read, outcome));
    this.batches = new WriteBatches<Write>({
      self: self,
      reach: deps.status,
      options: { awaitingBytesMax: memoryShares(config.maxMemoryBytes).awaitingBytes },
      out: {
        send: (to, message) => deps.send(to, message),
        wakeAt: (at) => deps.wakeAt(at),
        coordinate: (batch, absentOwners, deadline) => {
          if (this.#ready.push({ batch, absentOwners, deadline }) === 1) deps.run(() => this.#runOnReplica());
        },
        keepHint: (target, address, record) => {
          if (!traces.isIdle) traces.hint(target, address);
          deps.watch.keepHint(target, address, record);
        },
        finish: (write, outcome) => this.#finish(write, outcome),
      },
      nextStream: () => deps.nextStream(STREAM_WRITE),
      reroute: ({ header, consistency }, { address }) => {
        const slot = slotOfAddress(address);
        if (!placement.isOutdated(slot, header.ringEpoch)) return undefined;
        const { holders } = deps.routes.of(slot, consistency.n).writes;
        return { header: { ...header, ringEpoch: placement.ring.epoch }, holders };
      },
    });
  }

  /** The writes have one consistency. Each one's `origin` gets its outcome. Call it within an event. */
  coordinate(header: RequestHeader, writes: readonly Write[]): void {
    const { prefetches, lookedAt } = this.#deps;
    if (!prefetches.isNeeded) return this.#coordinate(header, writes);
    const reads = writes.flatMap(({ address, operation }) =>
      operation.type === 'commands' ? lookedAt(operation, address) : [],
    );
    const addresses = [...writes.map(({ address }) => address), ...reads.flatMap(({ records }) => records)];
    const bytes = writes.reduce((sum, { operation }) => sum + valueBytesOf(operation), 0);
    const begunMs = this.#deps.now();
    this.inFlight += writes.length;
    const run = (): void => {
      this.inFlight -= writes.length;
      this.#coordinate(afterWait(header, this.#deps.now() - begunMs), writes);
    };
    prefetches.add(addresses, bytes, run, collectionReads(reads.flatMap(({ collections }) => collections)));
  }

  #coordinate(header: RequestHeader, writes: readonly Write[]): void {
    const now = this.#deps.now();
    this.inFlight += writes.length;
    for (const write of writes) {
      this.additions.begins(write);
      write.hasOutcome = false;
      // A record from another data centre is never late here, whoever has written since.
      if (write.operation.type === 'merge') write.sending = undefined;
    }
    this.#begin(header, writes, now);
  }

  /** For new writes, and for those that have waited for a lease. */
  #begin(header: RequestHeader, writes: readonly Write[], now: number): void {
    const { failed, across } = this.#deps;
    const ofAll = failed() ? ENGINE_FAILED : this.#deps.isOverloaded() ? OVERLOADED : undefined;
    const planned: PlannedBatch[] = [];
    this.#deps.noticePause(now);
    for (const write of writes) {
      const { address, consistency, operation } = write;
      const refusal = ofAll ?? this.#refusalOf(write);
      if (refusal !== undefined) this.#finish(write, refusal);
      else if (!this.#admit(write, header, now)) continue;
      else if (operation.type === 'merge' || !across.crosses('write', consistency, address))
        this.#plan(write, header, planned);
      else this.#consultDatacenters(write, header, now);
    }
    for (const batch of planned) this.#start(batch, header, now);
  }

  /** Returns false if the write waits for the lease of its slot, or is refused. */
  #admit(write: Write, header: RequestHeader, now: number): boolean {
    const { address, consistency, operation } = write;
    if (write.isAdmitted || operation.type === 'merge' || isReadOnly(operation) || !this.#deps.hasLeases()) return true;
    const { isOwner, holders } = this.#deps.routes.of(slotOfAddress(address), consistency.n).writes;
    if (!isOwner || this.leases.admits(write, header, holders.row, now)) return true;
    const refusal = this.refusalIfHandedOver(write);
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
  }

  #refusalOf({ address, consistency, operation }: Write): Refusal | undefined {
    const { keyspaces, lookedAt, across } = this.#deps;
    if (!isCurrent(address, keyspaces)) return OTHER_GENERATION;
    if (operation.type !== 'commands' || !across.crosses(operation.isReadOnly ? 'read' : 'write', consistency, address))
      return undefined;
    // The client asks for an answer from all data centres, and these commands answer from only one.
    const readsHere = operation.isReadOnly || operation.watched.length > 0 || lookedAt(operation, address).isTaking;
    return readsHere ? NOT_ACROSS : undefined;
  }

  /** Reads what the other data centres hold, and then runs the write alone. */
  #consultDatacenters(write: Write, header: RequestHeader, begunMs: number): void {
    const deps = this.#deps;
    const { consistency, address, operation } = write;
    write.remoteStream = deps.nextStream(STREAM_WRITE);
    deps.across.prepare({ stream: write.remoteStream, header, consistency, address, operation }, (seen, problem) =>
      deps.run(() => {
        if (problem !== undefined) return this.#finish(write, problem);
        const now = deps.now();
        const left = afterWait(header, now - begunMs);
        const planned: PlannedBatch[] = [];
        deps.noticePause(now);
        write.seen = seen;
        this.#plan(write, left, planned);
        for (const batch of planned) this.#start(batch, left, now);
      }),
    );
  }

  /** For scripts that need another round, or have waited for those that do. */
  #replan(write: Write, header: RequestHeader, begunMs: number): void {
    const deps = this.#deps;
    const now = deps.now();
    const isLate = now - begunMs >= Math.min(COMPARE_WITHIN_MS, header.remainingMs);
    const refusal = deps.refusal() ?? (isLate ? SCRIPTS_WAITING : undefined);
    if (refusal !== undefined) return this.#finish(write, refusal);
    const left = afterWait(header, now - begunMs);
    const planned: PlannedBatch[] = [];
    deps.noticePause(now);
    write.seen = [];
    write.acceptsKeys = undefined;
    this.#plan(write, left, planned);
    for (const batch of planned) this.#start(batch, left, now);
  }

  /** Equal leaves say nothing about what is durable, and nothing about the hints of a fallback. */
  #compareSlot({ address, consistency, sending }: Write, done: (isEqual: boolean) => void): void {
    const { routes, status, self, slotComparison } = this.#deps;
    const slot = slotOfAddress(address);
    const { holders, suspects, freshness } = routes.of(slot, consistency.n).writes;
    const owners = holders.row.filter((node) => node !== self && status.reachable(node) && !status.isSlow(node));
    const isInSync = freshness === 'current' || freshness === 'possibly-stale';
    const areEnough = owners.length + 1 >= consistency.r && suspects.every((node) => holders.row.includes(node));
    if (consistency.mode === 'strict' || sending?.repeated || !isInSync || !areEnough) return done(false);
    slotComparison.compare(slot, owners, done);
  }

  /** Adds the write to the batch with its replicas and plan, unless it is refused or has to wait. */
  #plan(write: Write, header: RequestHeader, planned: PlannedBatch[]): void {
    const { placement, routes } = this.#deps;
    const { address, consistency, operation } = write;
    const slot = slotOfAddress(address);
    const replicas = routes.of(slot, consistency.n).writes;
    if (!replicas.isOwner && consistency.mode === 'strict' && placement.isOutdated(slot, header.ringEpoch))
      return this.#finish(write, OTHER_RING);
    write.isPartial = replicas.freshness !== 'current';
    const plan =
      operation.type === 'commands'
        ? this.#planCommands(write, operation, header, replicas)
        : planWrite(replicas, write, this.leases.mustPreRead(write));
    if (plan === undefined) return;
    const isRead = isSloppyRead(write);
    for (const batch of planned)
      if (batch.replicas === replicas && batch.plan === plan && batch.isRead === isRead)
        return void batch.writes.push(write);
    planned.push({ replicas, plan, isRead, writes: [write] });
  }

  /** Undefined if the commands are refused, or wait until their collections are up to date. */
  #planCommands(
    write: Write,
    operation: CommandsOperation,
    header: RequestHeader,
    replicas: WriteReplicas,
  ): WritePlan | undefined {
    const { lookedAt, self, status } = this.#deps;
    const { collectionSync } = this.#deps;
    const { address } = write;
    if (!replicas.isOwner) return void this.#finish(write, NO_OWNER);
    const slot = slotOfAddress(address);
    const undeclared = this.#undeclared;
    const look = (): LookedAt => undeclared.withFound(write, lookedAt(operation, address));
    if (undeclared.hasLine(slot) && look().hasScripts && undeclared.waits(write, header)) return undefined;
    const suspect = collectionSync.mayBeBehind(slot) ? look() : undefined;
    const behind =
      suspect === undefined
        ? []
        : [address, ...suspect.records].filter((each) => !isElement(each) && collectionSync.isBehind(each));
    const plan = planWrite(replicas, write, behind.length > 0 || this.leases.mustPreRead(write));
    const looked = plan === 'write' ? undefined : (suspect ?? look());
    if ((looked ?? suspect)?.hasScripts) {
      const mayBeStale = (key: Uint8Array): boolean => plan !== 'write' || collectionSync.isBehind(key);
      undeclared.guard(write, header, { fresh: looked?.collections ?? [], mayBeStale });
    }
    const stale = looked?.collections.filter((each) => write.isPartial || collectionSync.isBehind(each)) ?? [];
    // A node with a full disk could not even store what the others have. Another node will answer.
    const isFull = status.healthOf(self) === 'READ_ONLY';
    if (isFull && stale.length > 0) return void this.#finish(write, DISK_FULL);
    write.parts = looked?.records;
    write.isWhole = looked !== undefined && looked.collections.length > 0;
    if (stale.length > 0)
      this.#compareFirst(stale, { replicas, plan, isRead: isSloppyRead(write), writes: [write] }, header);
    if (!isFull) for (const key of behind) collectionSync.catchUp(key);
    return stale.length > 0 ? undefined : plan;
  }

  /** Brings collections up to date before commands read them: other nodes may have written to them without this one. */
  #compareFirst(collections: readonly Uint8Array[], batch: PlannedBatch, header: RequestHeader): void {
    const deps = this.#deps;
    const { placement } = deps;
    const write = batch.writes[0] as Write;
    const slot = slotOfAddress(write.address);
    const { n, r, w, mode } = fitted(write.consistency, placement.near.row(slot).length);
    const isWrite = write.operation.type === 'commands' && !write.operation.isReadOnly;
    const mayLack = mode === 'sloppy' && (isWrite || batch.plan === 'read-first');
    const [begunMs, { epoch }] = [deps.now(), placement.ring];
    let open = collections.length;
    let [least, leastInSync] = [Infinity, Infinity];
    for (const address of collections) {
      this.#deps.collectionSync.ensure(address, { enough: r, withinMs: header.remainingMs }, (compared) => {
        least = Math.min(least, compared.nodes);
        leastInSync = Math.min(leastInSync, compared.inSync);
        if (--open > 0) return;
        const now = deps.now();
        if (least < (mayLack ? 1 : r) || now - begunMs > COMPARE_WITHIN_MS) return this.#finish(write, NOT_IN_SYNC);
        // The comparison was with the earlier owners.
        if (placement.isOutdated(slot, epoch)) return this.#finish(write, OTHER_RING);
        // Any N - W + 1 in-sync copies together hold every write that W nodes have acknowledged.
        write.isPartial = leastInSync < n - w + 1;
        const replicas = deps.routes.of(slot, write.consistency.n).writes;
        this.#start({ ...batch, replicas }, afterWait(header, now - begunMs), now);
      });
    }
  }

  #start({ replicas, plan, isRead, writes }: PlannedBatch, sent: RequestHeader, now: number): void {
    const { placement, self, status, traces } = this.#deps;
    const { holders, freshness } = replicas;
    const { epoch } = placement.ring;
    const header = sent.ringEpoch === epoch ? sent : { ...sent, ringEpoch: epoch };
    const stream = this.#deps.nextStream(STREAM_WRITE);
    const [first = self] = holders.row;
    if (!isRead && first !== self && status.reachable(first)) this.#deps.bypasses(first, now + header.remainingMs);
    if (!traces.isIdle) traces.coordinates(header, stream, plan === 'write' ? '' : 'asks others first');
    const isLacking = freshness === 'incomplete' || freshness === 'rebuilding';
    const { consistency } = writes[0] as Write;
    const [isApart, preRead] = [freshness !== 'current', preReadOf(plan, replicas)];
    const batch = { stream, header, consistency, holders, isApart, preRead, writes };
    const unchecked = preRead === undefined && consistency.r > 1 && holders.row.length > 1 ? batch : undefined;
    for (const write of writes) {
      write.isLacking = isLacking;
      write.unchecked = unchecked;
    }
    (isRead ? this.reads : this.batches).start(batch, now);
  }

  /**
   * Refuses a write that was sent here before its entry node heard that another owner comes first. Later ones are
   * run, because their entry node may be unable to reach the better coordinator.
   */
  refusalIfHandedOver({ address, operation, sending, consistency, isAdmitted }: Write): Refusal | undefined {
    const { status, routes, self, clock } = this.#deps;
    // The next coordinator waits for a conditional write that was admitted.
    if (sending?.repeated !== false || isReadOnly(operation) || (isAdmitted && restsOnHeld(operation)))
      return undefined;
    const { candidates, coordinator } = routes.of(slotOfAddress(address), consistency.n).owners;
    if (coordinator === self || !candidates.includes(self)) return undefined;
    const sentMs = this.#deps.now() - Math.max(0, clock.wallMs() - wallMsOf(sending.since));
    // A plain write does no harm at a second healthy coordinator.
    const changedMs = Math.max(status.slow.changedMs, restsOnHeld(operation) ? status.rebuildChangedMs : -Infinity);
    return sentMs > changedMs + REPORT_MS + status.lateMs ? undefined : PASSED_OVER;
  }

  /** Runs the batches that have become ready, in one commit for each durability. */
  #runOnReplica(): void {
    const ready = this.#ready;
    const commits = new Map<Durability, Map<Write, WriteListener<Write>>>();
    this.#ready = [];
    for (const each of ready) {
      const durability = localDurability(each.batch.consistency);
      if (!commits.has(durability)) commits.set(durability, new Map());
      this.#prepare(each, commits.get(durability) as Map<Write, WriteListener<Write>>);
    }
    for (const listeners of commits.values())
      if (listeners.size > 0) this.#deps.replica.writes.coordinate([...listeners.keys()], sharedListener(listeners));
  }

  /** Tells the writes of the batch how to run, and adds them to the commit. */
  #prepare({ batch, absentOwners, deadline }: ReadyBatch, commit: Map<Write, WriteListener<Write>>): void {
    const { self, across, traces } = this.#deps;
    const { stream, consistency, isApart } = batch;
    for (const write of this.batches.awaitingReplica(stream) ?? []) {
      const refusal = this.refusalIfHandedOver(write);
      if (refusal !== undefined) this.batches.refused(stream, write, refusal.reason, refusal.detail);
    }
    // Undefined if the node has stopped meanwhile.
    const writes = this.batches.awaitingReplica(stream);
    if (writes === undefined) return;
    const { absent } = across;
    const hintFor = absent.length === 0 ? absentOwners : [...absentOwners, ...absent.map(hintTargetOf)];
    const [durability, now] = [localDurability(consistency), this.#deps.now()];
    const listener = this.#listenerFor(stream, writes.length, absent);
    for (const write of writes) {
      const { operation } = write;
      commit.set(write, listener);
      write.durability = durability;
      write.coordinator = this;
      write.deadline = deadline;
      write.isApart = isApart;
      write.unanswered = this.additions.idsToRemember(write, now);
      // A record from another data centre is replicated even if this node holds it already: the other owners may not.
      write.strict = consistency.mode === 'strict' || operation.type === 'merge';
      write.hintFor = operation.type === 'merge' ? absentOwners : hintFor;
      if (operation.type === 'merge') write.seen = [...write.seen, operation.record];
    }
    if (!traces.isIdle) traces.operation(stream, hintFor);
    this.#deps.status.slow.asked(self, stream, true);
  }

  /** The replica may call back synchronously, so the coordinator is told through the event queue. */
  #listenerFor(stream: number, count: number, absent: readonly string[]): WriteListener<Write> {
    const deps = this.#deps;
    const { batches } = this;
    let left = count;
    const listener: WriteListener<Write> = {
      refused: (write, reason, detail) => {
        left--;
        deps.run(() => batches.refused(stream, write, reason, detail));
      },
      postponed: (writes) => {
        if (writes.length === left) return listener;
        const to = deps.nextStream(STREAM_WRITE);
        left -= writes.length;
        deps.run(() => batches.detach(stream, writes, to));
        return this.#listenerFor(to, writes.length, absent);
      },
      merged: (writes) => deps.run(() => this.#merged(stream, writes, absent)),
      stored: (error) =>
        deps.run(() => {
          deps.status.slow.answered(deps.self, stream);
          if (!deps.traces.isIdle) deps.traces.stored(stream, error);
          batches.stored(stream, error, deps.now());
        }),
    };
    return listener;
  }

  #merged(stream: number, writes: readonly Write[], absent: readonly string[]): void {
    const { messages, self, across, traces, fence } = this.#deps;
    const now = this.#deps.now();
    const hasOthers = across.others.length > 0;
    const { state: first } = writes[0] as Write;
    if (!traces.isIdle && first !== undefined) traces.merged(stream, first);
    for (const write of writes) if (!write.hasOutcome) messages.ran(write);
    this.batches.merged(stream, now);
    for (const write of writes) this.#undeclared.release(write);
    for (const { state, address, operation, remoteStream, hintFor } of writes) {
      if (state === undefined) continue;
      if (operation.type !== 'merge') fence.wrote(self, slotOfAddress(address), now);
      if (hasOthers && operation.type !== 'merge') across.spread(remoteStream, address, state, absent);
      for (const target of hintFor) this.#deps.watch.kept(target, now);
    }
  }

  #finish(write: Write, outcome: WriteOutcome): void {
    if (outcome.status === 'failed' && this.#undeclared.runsAgain(write)) return;
    const { unchecked } = write;
    write.unchecked = undefined;
    if (unchecked !== undefined && isLocalAnswer(write, outcome)) return this.reads.confirm(write, unchecked, outcome);
    const origin = write.origin as WriteOrigin;
    this.#undeclared.release(write);
    this.leases.ended(write, this.#deps.now());
    this.#deps.replica.memory.release(write);
    write.hasOutcome = true;
    if (this.#deps.messages.has(write)) return this.#finishWithMessages(write, outcome);
    this.inFlight--;
    this.additions.ends(write);
    if (write.remoteStream === 0) origin.coordinated(write, outcome);
    else this.#deps.across.settle(write.remoteStream, outcome, (final) => origin.coordinated(write, final));
  }

  /** The write stays in flight until its messages are delivered. */
  #finishWithMessages(write: Write, outcome: WriteOutcome): void {
    const deps = this.#deps;
    const reply = (final: WriteOutcome): void =>
      deps.run(() => {
        this.inFlight--;
        this.additions.ends(write);
        write.origin?.coordinated(write, final);
      });
    const publish = (final: WriteOutcome): void => deps.run(() => deps.messages.settle(write, final, reply));
    if (write.remoteStream === 0) publish(outcome);
    else deps.across.settle(write.remoteStream, outcome, publish);
  }
}

/** Whether the outcome says something about the data, and no other replica has had a part in it. */
function isLocalAnswer({ operation, state }: Write, outcome: WriteOutcome): boolean {
  return (outcome.status === 'ok' ? state === undefined : outcome.reason === 'rejected') && buildsOnHeld(operation);
}

function isReadOnly(operation: Write['operation']): boolean {
  return operation.type === 'commands' && operation.isReadOnly;
}

function isSloppyRead({ operation, consistency }: Write): boolean {
  return isReadOnly(operation) && consistency.mode === 'sloppy';
}

/** The header with the remaining time. A write that runs after that time could replace the client's later writes. */
export function afterWait(header: RequestHeader, waitedMs: number): RequestHeader {
  return { ...header, remainingMs: Math.max(0, Math.floor(header.remainingMs - waitedMs)) };
}
