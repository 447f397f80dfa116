/**
 * Joins the machines to the world: an event comes in, a machine decides, its effects are carried out.
 *
 *   transport ──► receive ─┐                    ┌─► transport.send
 *   commands  ──► read     ├─► machine ─► sink ─┼─► replica (own share, by direct call)
 *   alarm     ──► tick     │                    ├─► done callbacks of requests
 *   replica   ──► merged…  ┘                    └─► alarm.at
 *
 * One event runs to its end before the next: what a machine sends to this very node waits in `#events` until the machine has
 * returned, so that none is entered twice.
 */
import {
  type CommandsOperation,
  type AntiEntropy,
  buildsOnHeld,
  checkConsistency,
  type Consistency,
  type ConsultMessage,
  type CoordinateRequest,
  databaseOfAddress,
  datacenterOf,
  decodeAddress,
  type FetchMessage,
  type GossipMessage,
  type GossipReplyMessage,
  type HintedHandoff,
  hintTargetOf,
  itemsOf,
  type Membership,
  type Message,
  ReadCoordinator,
  restsOnHeld,
  type ReadRequest,
  type RefusedItem,
  type ReplicaItem,
  OVERTAKEN,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
  type ScanMessage,
  type ScanReplyMessage,
  type Sending,
  slotOfAddress,
  wallMsOf,
  WriteCoordinator,
  WriteGroups,
  type WriteOperation,
  type WriteOutcome,
  type WriteRequest,
  type ForceMessage,
} from '@kvd/replication';
import { type PreferenceList, preferenceList, type Ring, SLOT_COUNT } from '@kvd/ring';
import { Alarm } from '../background/alarm.ts';
import { isFillingBy } from '../background/fill-watch.ts';
import { fitted, inheritedBy } from '../keyspaces/consistency.ts';
import { memoryShares } from '../settings/memory-shares.ts';
import { KeyspaceSpread } from '../keyspaces/spread.ts';
import { RingChanges } from '../background/ring-changes.ts';
import { CLOCKS_APART_MS } from '../peers/agreed-clock.ts';
import { AWAITING_CLUSTER } from '../placement/cluster-state.ts';
import type { ForcedPlan } from '../placement/forced-ring.ts';
import { type PlacementChanged, type WriteHolders, writeHolders } from '../placement/placement.ts';
import { isAddress, isCurrent } from '../shard/known-address.ts';
import { refusedFetch, refusedScan } from '../shard/replica-contract.ts';
import { AcrossDatacenters } from './across-datacenters.ts';
import { BypassedOwners } from './bypassed-owners.ts';
import { backgroundMachines } from './background-machines.ts';
import { CopyCounter, type CountRequest } from './copy-counter.ts';
import { KeyCounter, type KeyCountOutcome, type KeyCountRequest } from './key-count.ts';
import type { NodeParts } from './node-parts.ts';
import { refusalOfOutdated, withoutOutdatedData } from './outdated-peers.ts';
import { PeerWatch } from './peer-watch.ts';
import { RequestHeaders, RequestMemory } from './request-memory.ts';
import { RequestTraces, Trace } from './request-traces.ts';
import { type DatabaseScan, type ScanOutcome, ScanReader } from './scan-reader.ts';
import {
  STREAM_BACKGROUND,
  STREAM_FORWARD,
  STREAM_GROUP,
  STREAM_READ,
  STREAM_WRITE,
  streamKind,
  Streams,
  tellUndelivered,
} from './streams.ts';
import { IDS_MAX, UnreadAnswers } from './unread-answers.ts';
import { EventQueue } from './event-queue.ts';
import { WholeCollections } from './whole-collections.ts';
import { FORWARD_AGE_MAX_MS, type RoutedWrite, WriteRouter } from './write-router.ts';

// How this node ends requests that it does not run: certainly nothing happened.

/** The write fails before the replica is asked, so another node may run it. */
const ENGINE_FAILED: WriteOutcome = {
  status: 'failed',
  reason: 'engine',
  detail: 'the storage engine of the coordinator takes no more writes',
};
/** Requests that this node has in flight, as entry and as coordinator. One more is refused. */
const IN_FLIGHT_MAX = 50_000;
const OVERLOADED = {
  status: 'failed',
  reason: 'overload',
  detail: `${IN_FLIGHT_MAX} requests are in flight here`,
} as const;
const STALE: WriteOutcome = {
  status: 'failed',
  reason: 'refused',
  detail: `the request is older than ${FORWARD_AGE_MAX_MS} ms by the coordinator's clock, or one of the two does not know the time`,
};
const NO_OWNER: WriteOutcome = {
  status: 'failed',
  reason: 'refused',
  detail: 'the node that was asked does not own the slot; collections are read and changed by owners',
};
const NO_ROOM: WriteOutcome = {
  status: 'failed',
  reason: 'overload',
  detail: 'there is no room on the disk of the node that coordinates the request',
};
const NOT_ACROSS: WriteOutcome = {
  status: 'failed',
  reason: 'rejected',
  detail:
    'ERR kvd: what collections hold is told by the owners in one data centre, and so are pops, and EXEC after WATCH; ask with the preset local-quorum',
};
/** How long the members have to say whether they may vote. */
const VOTERS_TELL_MS = 500;
/**
 * How long a write waits for its collection to be brought up to date; a later write will find it so. No write may wait
 * longer, because its client may have had it run elsewhere.
 */
const WHOLE_WITHIN_MS = 900;
const NOT_WHOLE: WriteOutcome = {
  status: 'failed',
  reason: 'filling',
  detail:
    'the coordinator is still comparing its copy of the collection with those of other owners, or they do not answer; try again in a few seconds',
};
const NOT_UNDERSTOOD: WriteOutcome = {
  status: 'failed',
  reason: 'refused',
  detail: 'the coordinator does not know the keyspace, or cannot meet the consistency',
};
/** The client's request is made again, once the two nodes have told each other what they know. */
const OTHER_GENERATION: WriteOutcome = {
  status: 'failed',
  reason: 'outdated',
  detail: 'the database was emptied meanwhile, or a member has not heard of it yet; try again',
};
const OTHER_RING: WriteOutcome = {
  status: 'failed',
  reason: 'outdated',
  detail: 'the slot has other owners now; try again',
};
const UNSURE_AND_ALONE: WriteOutcome = {
  status: 'failed',
  reason: 'outdated',
  detail:
    'this node has a new or damaged directory and has not heard from another member yet, so it cannot know ' +
    'whether the database was flushed; nothing was done; try again when another member is up',
};
const NEW_AND_ALONE = {
  status: 'failed',
  reason: 'outdated',
  detail:
    'this node has a new or damaged directory and has not heard from another member yet, so it cannot know ' +
    'which keys there are; try again when another member is up',
} as const;
const NO_CLUSTER = { status: 'failed', reason: 'unreachable', detail: AWAITING_CLUSTER } as const;
const STOPPING = { status: 'failed', reason: 'stopping', detail: 'the node is stopping' } as const;

/** Requests are remembered this long after they began: longer than any of them may take. */
const REMEMBER_MS = 60_000;

/** Nodes that can reach each other reconnect within this time. */
const COMING_MS = 400;
const COMING_LOOK_MS = 10;

/** The most turns of the event loop by which a tick is postponed. */
const TICKS_PUT_OFF_MAX = 200;

/** The most requests that wait for this node to learn their sender's ring. Beyond that, the oldest are dropped. */
const AHEAD_MAX = 16_384;

interface AheadOfRing {
  readonly epoch: number;
  readonly run: () => void;
}

/** A write as its coordinator gets it. */
type WriteToRun = Pick<RoutedWrite, 'header' | 'consistency' | 'address' | 'operation'> & {
  readonly sending?: Sending;
};

export class Driver {
  readonly membership: Membership;
  readonly handoff: HintedHandoff;
  readonly antiEntropy: AntiEntropy;
  readonly writes: WriteCoordinator;
  readonly reads: ReadCoordinator;
  readonly groups: WriteGroups;
  readonly across: AcrossDatacenters;
  readonly router: WriteRouter;
  readonly scans: ScanReader;
  readonly copies: CopyCounter;
  readonly keys: KeyCounter;
  readonly keyspaces: KeyspaceSpread;
  readonly whole: WholeCollections;
  readonly changes: RingChanges;
  readonly traces: RequestTraces;
  readonly #parts: NodeParts;
  readonly #headers: RequestHeaders;
  readonly #alarm: Alarm;
  readonly #streams = new Streams();
  readonly #memory = new RequestMemory(REMEMBER_MS);
  /** Writes that this node coordinates and has not answered. */
  #coordinating = 0;
  /** For each slot, the number of unanswered requests. Each may be an addition with its own id. */
  readonly #unanswered = new Uint32Array(SLOT_COUNT);
  readonly #unread = new UnreadAnswers();
  readonly #events = new EventQueue();
  /** Members not heard from since they last connected. They may have restarted with another disk. */
  readonly #unheard = new Set<string>();
  readonly #settle: (now: number) => void;
  readonly #watch: PeerWatch;
  /** In the order in which they came. */
  #ahead: AheadOfRing[] = [];
  readonly #bypassed = new BypassedOwners();
  #stopped = false;
  #takesRequests = true;
  #isLeaving = false;
  /** When this node last resumed after a pause. */
  #awakeSinceMs = -Infinity;
  /** When each member has made its connection to this node. */
  readonly #calledAtMs = new Map<string, number>();
  #ticksPutOff = 0;
  #isFlushAsked = false;

  constructor(parts: NodeParts) {
    this.#parts = parts;
    const { self, runtime } = parts;
    this.#headers = new RequestHeaders(parts);
    this.traces = new RequestTraces(self);
    this.#alarm = new Alarm(runtime.clock, runtime.timers, (dueMs) => {
      if (!this.#stopped) this.#events.run(() => this.#noticeStandstill(this.now(), dueMs));
      this.tick();
    });
    const reach = {
      reachable: (node: string) => this.reachable(node),
      isFilling: (node: string) => this.#saysItIsFilling(node),
    };
    const out = {
      send: (to: string, message: Message) => this.#send(to, message),
      wakeAt: (at: number) => this.#alarm.at(at),
    };
    const background = {
      out,
      reach,
      reachable: reach.reachable,
      random: runtime.random,
      store: parts.store,
      nextStream: () => this.#streams.next(STREAM_BACKGROUND),
      now: () => this.now(),
      header: (remainingMs: number) => this.header(remainingMs),
      bypassed: this.#bypassed,
      moved: (member: string) => {
        parts.transport.redial(member);
        this.changes.newsOfMember(this.now());
      },
    };
    const machines = backgroundMachines(parts, background);
    this.membership = machines.membership;
    this.handoff = machines.handoff;
    this.antiEntropy = machines.antiEntropy;
    this.#settle = machines.settle;
    const calledBack = { now: () => this.now(), run: (work: () => void) => this.#events.run(work) };
    this.#watch = new PeerWatch(parts, { ...machines, ...calledBack, ...reach, wakeAt: out.wakeAt });
    const memory = memoryShares(parts.config.maxMemoryBytes);
    this.writes = new WriteCoordinator({
      self,
      reach,
      options: { awaitingBytesMax: memory.awaitingBytes },
      out: {
        ...out,
        coordinate: (stream, request) => this.#events.run(() => this.#runHere(stream, request)),
        keepHint: (target, address, record) => this.#keepHint(target, address, record),
      },
      reroute: (request) => this.#reroute(request),
    });
    this.groups = new WriteGroups({
      out: {
        send: (to, message) => parts.transport.send(to, message),
        wakeAt: out.wakeAt,
        flushSoon: () => this.#flushSoon(),
      },
      nextStream: () => this.#streams.next(STREAM_GROUP),
      told: (from, stream, reply) => {
        if (reply === undefined) this.writes.undelivered(stream, from, this.now());
        else this.#dispatch(from, reply);
      },
    });
    this.reads = new ReadCoordinator({
      self,
      reach,
      options: { readBytesMax: memory.readBytes },
      out,
    });
    this.across = new AcrossDatacenters({
      self,
      ring: () => parts.placement.ring,
      reachable: reach.reachable,
      nextStream: background.nextStream,
      header: background.header,
      now: background.now,
      out: {
        send: (to, message) => parts.transport.send(to, message),
        wakeAt: out.wakeAt,
        flushSoon: () => this.#flushSoon(),
      },
      keepHint: (datacenter, address, record) => this.#keepHint(hintTargetOf(datacenter), address, record),
      copiesOf: (datacenter, address) => this.#copiesOf(datacenter, address),
      mergeHere: (address, record, done) => this.#merge({ address, record }, 'strict', done),
    });
    this.scans = new ScanReader({ ...background, self, ring: () => this.#parts.placement.near });
    this.copies = new CopyCounter(background);
    this.keys = new KeyCounter({ ...background, ring: () => this.#parts.placement.near });
    this.keyspaces = new KeyspaceSpread({
      ...background,
      registry: parts.keyspaces,
      hasLostData: () => parts.copies.hasLostData,
      others: () => this.#parts.placement.ring.members.map(({ id }) => id).filter((id) => id !== self),
      ...calledBack,
    });
    this.whole = new WholeCollections({
      ...background,
      self,
      ring: () => parts.placement.ring,
      owners: (slot) => parts.placement.near.row(slot),
      isFilling: (node, slot) => (node === self ? parts.copies.isMissing(slot) : !parts.copies.isWhole(node)),
      run: calledBack.run,
      probe: (name) => runtime.probe?.(name),
    });
    parts.replica.store.events = {
      onForeign: (address) => this.whole.changed(address),
      onBehind: (address) => this.whole.foundBehind(address),
      onMisplacedHint: () => parts.leftSlots.wake(),
      isApart: (slot) => this.#isApart(slot),
    };
    this.changes = new RingChanges({
      ...background,
      parts,
      addressOf: (id) => {
        const member = this.membership.member(id);
        return member === undefined || member.heartbeat === 0 ? undefined : member;
      },
    });
    this.router = new WriteRouter(self, reach, {
      ...out,
      coordinateHere: (write, remainingMs, sending) =>
        this.#events.run(() => this.#coordinateHere({ ...write, sending, header: { ...write.header, remainingMs } })),
      hybridNow: () => parts.hybridNow(),
    });
  }

  /** Sends what other nodes would have coordinated here on to the next owner. */
  leaveWritesToOthers(): void {
    this.#isLeaving = true;
  }

  /** Writes that this node coordinates and has not answered. */
  get coordinating(): number {
    return this.#coordinating;
  }

  get inFlight(): number {
    return this.reads.unanswered + this.router.inFlight + this.#coordinating;
  }

  /** A node is reachable while a connection to it stands; this node always is, unless its engine takes no writes. */
  reachable(node: string): boolean {
    const datacenter = datacenterOf(node);
    if (datacenter !== undefined) return this.across.isReachable(datacenter);
    return node === this.#parts.self ? !this.#stopped && !this.#parts.failed() : this.#parts.transport.reachable(node);
  }

  /**
   * Whether the node has been away so long that its copies are not waited for. True at once if it was never heard of.
   */
  isGone(node: string): boolean {
    if (this.reachable(node)) return false;
    return this.membership.member(node)?.state === 'dead' || this.#parts.incarnations.of(node) === 0;
  }

  /** Whether the node's copies lack data, or it has not reported its health yet. */
  isFilling(node: string): boolean {
    const health = this.healthOf(node);
    return health === '' || isFillingBy(health);
  }

  /**
   * The nodes that may coordinate a write, best first. An owner that lacks data comes after the other owners, because
   * it would have to ask them each time.
   */
  coordinators({ owners, fallbacks }: PreferenceList, mode: Consistency['mode']): readonly string[] {
    const isFilling = (node: string): boolean => this.#saysItIsFilling(node);
    const able = owners.some(isFilling)
      ? [...owners.filter((node) => !isFilling(node)), ...owners.filter(isFilling)]
      : owners;
    return mode === 'strict' ? able : [...able, ...this.#standIns(owners, fallbacks)];
  }

  /**
   * The nodes that may keep a write for its owners. Leaving members do so only if an owner is unreachable. Otherwise,
   * with overloaded owners, they could never hand off their hints and would never leave.
   */
  #standIns(owners: readonly string[], fallbacks: readonly string[]): readonly string[] {
    const { change } = this.#parts.placement.near;
    const isMoving = change !== undefined && change.state !== 'staged';
    if (!isMoving || !owners.every((node) => this.reachable(node))) return this.fallbacksOf({ owners, fallbacks });
    return fallbacks.filter((node) => change.members.some(({ id }) => id === node));
  }

  /** If a core that owns the slot is away, another core of its machine may stand in, as no other copy is there. */
  fallbacksOf({ owners, fallbacks }: PreferenceList): readonly string[] {
    const { cores } = this.#parts.placement.near;
    if (cores.size === 0) return fallbacks;
    const beside = owners.flatMap((owner) => {
      const others = this.reachable(owner) ? [] : (cores.get(owner) ?? []);
      if (others.some((core) => fallbacks.includes(core) || owners.includes(core))) return [];
      return others.find((core) => this.reachable(core)) ?? [];
    });
    return beside.length === 0 ? fallbacks : [...beside, ...fallbacks];
  }

  #holders(slot: number, copies: number): WriteHolders {
    const holders = writeHolders(this.#parts.placement.near, slot, copies);
    const fallbacks = this.#standIns(holders.row, holders.fallbacks);
    return fallbacks === holders.fallbacks ? holders : { ...holders, fallbacks };
  }

  #saysItIsFilling(node: string): boolean {
    return isFillingBy(this.membership.member(node)?.health);
  }

  /**
   * Whether some node of the data centre may have data: it is reachable, has been heard of, or has not been dialled
   * yet. While this node's own data centre is new, that is certain even if no node there was ever heard: the ring came
   * through a client port, and the peer ports may still be closed.
   */
  mayHold(datacenter: string): boolean {
    const { placement, incarnations, transport } = this.#parts;
    const members = placement.ring.datacenters.get(datacenter)?.members ?? [];
    const standing = placement.ring.standings.get(placement.datacenter ?? '');
    if (standing === 'coming' || standing === 'filling') return members.some(({ isLost }) => isLost !== true);
    return members.some(({ id }) => this.reachable(id) || incarnations.of(id) > 0 || !transport.hasFailed(id));
  }

  /** All nodes of the data centre that can be reached have said that their copies lack data. */
  isFillingAfar(datacenter: string): boolean {
    const members = this.#parts.placement.ring.datacenters.get(datacenter)?.members ?? [];
    return members.every(({ id }) => !this.reachable(id) || isFillingBy(this.healthOf(id)));
  }

  /** What the node says of itself; '' as long as it has not since it was linked. */
  healthOf(node: string): string {
    const member = this.membership.member(node);
    const incarnation = this.#parts.transport.incarnation(node);
    const isOld = node !== this.#parts.self && incarnation !== undefined && incarnation !== member?.incarnation;
    return isOld || this.#unheard.has(node) ? '' : (member?.health ?? '');
  }

  /** Called when local copies are no longer whole. */
  fill(): void {
    this.#events.run(() => this.antiEntropy.fill(this.now()));
  }

  now(): number {
    return this.#parts.runtime.clock.monotonicMs();
  }

  /** `keyspaceVersion` is the version of the settings that the request uses. */
  header(remainingMs: number, keyspace = 0, keyspaceVersion = 0, requests = 1): RequestHeader {
    return this.#headers.next(remainingMs, keyspace, keyspaceVersion, requests);
  }

  /** Runs a coordinated read from here. */
  read(request: Omit<ReadRequest, 'stream'>): void {
    const refusal = this.#refusal();
    if (refusal !== undefined) return request.done(refusal);
    if (request.consistency.r <= 1 && this.keyspaces.mayHaveMissedFlush()) return this.#refuseAlone(request.done);
    if (!this.across.crosses('read', request.consistency, request.address)) return this.#readHere(request);
    this.#events.run(() => this.across.read(request, (near) => this.#readHere(near)));
  }

  /** Refuses a read that this node would answer from its own copy alone, while that may be empty only because it is new. */
  #refuseAlone(done: (outcome: typeof NEW_AND_ALONE) => void): void {
    this.#events.run(() => {
      this.keyspaces.exchangeWithAll();
      done(NEW_AND_ALONE);
    });
  }

  /** Reads from the owners in this data centre. */
  #readHere(request: Omit<ReadRequest, 'stream'>): void {
    const stream = this.#streams.next(STREAM_READ);
    const { consistency, address } = request;
    const isStrict = consistency.mode === 'strict';
    const rows = isStrict ? this.#holders(slotOfAddress(address), consistency.n).rows : undefined;
    this.#events.run(() => this.reads.start({ ...request, rows, stream }, this.now()));
  }

  /** Reads a page of keys from R owners. */
  scan(request: DatabaseScan, done: (outcome: ScanOutcome) => void): void {
    const refusal = this.#refusal();
    if (refusal !== undefined) return done(refusal);
    if (request.consistency.r <= 1 && this.keyspaces.mayHaveMissedFlush()) return this.#refuseAlone(done);
    this.#events.run(() => this.scans.start(request, this.now(), done));
  }

  /** The keys of a database in the whole cluster. */
  countKeys(request: KeyCountRequest, done: (outcome: KeyCountOutcome) => void): void {
    const refusal = this.#refusal();
    if (refusal !== undefined) return done(refusal);
    if (this.keyspaces.mayHaveMissedFlush()) return this.#refuseAlone(done);
    this.#events.run(() => this.keys.start(request, this.now(), done));
  }

  /** Which owners hold a record. */
  countCopies(request: CountRequest, done: (holders: ReadonlySet<string>) => void): void {
    if (this.#refusal() === STOPPING) return done(new Set());
    this.#events.run(() => this.copies.start(request, this.now(), done));
  }

  /** Routes a write to its coordinator. */
  write(write: Omit<RoutedWrite, 'stream'>): void {
    const refusal = this.#refusal();
    // Answer asynchronously: otherwise each refusal would start the pipeline's next write, and recurse.
    if (refusal !== undefined) return this.#events.run(() => write.done(refusal));
    // With W above 1, the second node refuses a generation that a flush has ended.
    if (write.consistency.w <= 1 && this.keyspaces.mayHaveMissedFlush()) {
      return this.#events.run(() => {
        this.keyspaces.exchangeWithAll();
        write.done(UNSURE_AND_ALONE);
      });
    }
    if (restsOnHeld(write.operation) && this.#isFirstOwnerComing(write)) return this.#writeOnceItIsThere(write);
    this.#route(write);
  }

  #route(write: Omit<RoutedWrite, 'stream'>): void {
    const stream = this.#streams.next(STREAM_FORWARD);
    this.#events.run(() => {
      const { self } = this.#parts;
      if (write.candidates[0] === self && this.reachable(self)) this.#coordinateOwn(write, stream);
      else this.router.start({ ...write, stream }, this.now());
    });
  }

  /**
   * Runs a write that this node is first to coordinate. The router gets it only if it fails. So each wait on its way
   * must end by the write's deadline, and when the node stops.
   */
  #coordinateOwn(write: Omit<RoutedWrite, 'stream'>, stream: number): void {
    const { header, consistency, address, operation } = write;
    const begunMs = this.now();
    const sending = { since: this.#parts.hybridNow(), repeated: false };
    this.#startWrite({ header, consistency, address, operation, sending }, (outcome) =>
      this.#events.run(() => {
        if (outcome.status === 'failed') this.router.takeOver({ ...write, stream }, begunMs, outcome, this.now());
        else write.done(outcome);
      }),
    );
  }

  /**
   * Whether the first owner is only briefly disconnected: this node was paused, or that owner has just dialled in. It
   * still coordinates for other nodes, and a second coordinator would not see its writes.
   */
  #isFirstOwnerComing({ candidates: [first] }: Omit<RoutedWrite, 'stream'>): boolean {
    if (first === undefined || this.reachable(first)) return false;
    const now = this.now();
    this.#events.run(() => this.#noticeStandstill(now, this.#alarm.dueMs));
    return now - Math.max(this.#awakeSinceMs, this.#calledAtMs.get(first) ?? -Infinity) < COMING_MS;
  }

  #writeOnceItIsThere(write: Omit<RoutedWrite, 'stream'>): void {
    const begunMs = this.now();
    const untilMs = begunMs + Math.min(COMING_MS, write.header.remainingMs / 4);
    const go = (): void => {
      const remainingMs = write.header.remainingMs - (this.now() - begunMs);
      if (remainingMs > 0) return this.#route({ ...write, header: { ...write.header, remainingMs } });
      write.done({ status: 'failed', reason: 'unreachable', detail: `${write.candidates[0]} was waited for` });
    };
    const look = (): void => {
      const refusal = this.#refusal();
      if (refusal !== undefined) write.done(refusal);
      else if (this.now() >= untilMs || !this.#isFirstOwnerComing(write)) go();
      else this.#parts.runtime.timers.set(COMING_LOOK_MS, look);
    };
    this.#parts.runtime.timers.set(COMING_LOOK_MS, look);
  }

  /** Why this node takes no request now. */
  #refusal(): typeof STOPPING | typeof OVERLOADED | typeof NO_CLUSTER | undefined {
    if (this.#stopped || !this.#takesRequests) return STOPPING;
    if (this.#parts.clusterState.isWaiting) return NO_CLUSTER;
    return this.#isOverloaded() ? OVERLOADED : undefined;
  }

  #isOverloaded(): boolean {
    return this.inFlight >= IN_FLIGHT_MAX;
  }

  /** A message from another node, sent at that hybrid time. */
  receive(from: string, received: Message, sentAt: number): void {
    if (this.#stopped) return;
    this.#doing(received.kind);
    this.#unread.heard(from);
    this.#events.run(() => {
      const isOutdated = this.#parts.stable.isOutdated(from);
      const refusal = isOutdated ? refusalOfOutdated(received) : undefined;
      const message = isOutdated ? withoutOutdatedData(received) : received;
      if (refusal !== undefined) this.#send(from, refusal);
      else if (message.kind === 'forward' && this.#isStale(sentAt)) this.#refuseStale(from, message.stream);
      else if ('header' in message && message.header.ringEpoch > this.#parts.placement.ring.epoch) {
        this.#waitForRing(message.header.ringEpoch, () => this.#dispatch(from, message));
        this.changes.behind(from, this.now());
      } else this.#dispatch(from, message);
    });
    this.#doing('');
  }

  /** The sender has a later ring. The request waits until this node has learned it. */
  #waitForRing(epoch: number, run: () => void): void {
    if (this.#ahead.length === AHEAD_MAX) this.#ahead.shift();
    this.#ahead.push({ epoch, run });
  }

  /** See RingChanges. */
  changeRing(make: (ring: Ring) => Ring, done: (error?: Error) => void): void {
    if (this.#stopped) return done(new Error(STOPPING.detail));
    if (this.#parts.clusterState.isWaiting) return done(new Error(AWAITING_CLUSTER));
    this.#events.run(() => this.changes.change(make, this.now(), done));
  }

  /**
   * Forces a ring of only the reachable members. `done` gets the plan, or the reason against it. If `isMeant` is false,
   * this is a dry run.
   */
  forceRing(isMeant: boolean, done: (told: ForcedPlan | Error) => void): void {
    if (this.#stopped) return done(new Error(STOPPING.detail));
    if (this.#parts.clusterState.isWaiting) return done(new Error(AWAITING_CLUSTER));
    this.#events.run(() => this.changes.askAnew(this.now()));
    this.#parts.runtime.timers.set(VOTERS_TELL_MS, () => {
      let told: ForcedPlan | Error;
      try {
        told = this.#force(isMeant);
      } catch (error) {
        told = error as Error;
      }
      done(told);
    });
  }

  #force(isMeant: boolean): ForcedPlan {
    if (this.#stopped) throw new Error(STOPPING.detail);
    const { forced } = this.#parts;
    const silentMs = (id: string): number => this.now() - (this.membership.member(id)?.movedAtMs ?? 0);
    const mayVote = (id: string): boolean => this.changes.mayVote(id);
    const plan = forced.plan({ reachable: (id) => this.reachable(id), silentMs, mayVote });
    const send = (to: string, message: Omit<ForceMessage, 'stream'>): void =>
      void this.#send(to, { ...message, stream: this.#streams.next(STREAM_BACKGROUND) });
    if (isMeant) this.#events.run(() => forced.force(plan, send));
    return plan;
  }

  /** Called when this node has adopted a new ring. */
  ringChanged(change: PlacementChanged): void {
    if (this.#stopped) return;
    this.#events.run(() => {
      const now = this.now();
      const { transport, currentSlots } = this.#parts;
      currentSlots.ringChanged(change.near, now);
      this.membership.membersChanged(change.after.members, now);
      // Before the links to those that have left are closed: they are told as well.
      this.changes.ringChanged(change, now);
      transport.refresh();
      this.writes.ringChanged(now);
      this.whole.forget();
      this.antiEntropy.fill(now);
      const ahead = this.#ahead;
      this.#ahead = [];
      for (const { epoch, run } of ahead) {
        if (epoch <= change.after.epoch) this.#events.run(run);
        else this.#waitForRing(epoch, run);
      }
    });
  }

  connected(node: string): void {
    this.#events.run(() => {
      this.#watch.connected(node, this.now());
      const datacenter = this.#datacenterOf(node);
      if (datacenter !== undefined) this.handoff.reachable(hintTargetOf(datacenter), this.now());
      this.keyspaces.connected(node);
      this.changes.connected(node, this.now());
    });
  }

  /** Called when the connection that carries the node's requests opens or closes. */
  calledBy(node: string, isThere: boolean): void {
    if (isThere) this.#calledAtMs.set(node, this.now());
    else this.#calledAtMs.delete(node);
    this.#events.run(() => this.#watch.calledBy(node, isThere, this.now()));
  }

  disconnected(node: string): void {
    this.#events.run(() => {
      const now = this.now();
      this.#unheard.add(node);
      this.traces.lost(node);
      this.groups.unreachable(node);
      this.across.unreachable(node);
      const datacenter = this.#datacenterOf(node);
      if (datacenter !== undefined && !this.across.isReachable(datacenter)) {
        this.handoff.unreachable(hintTargetOf(datacenter), now);
      }
      this.writes.unreachable(node, now);
      this.reads.unreachable(node, now);
      this.router.unreachable(node, now);
      this.scans.unreachable(node, now);
      this.keys.unreachable(node, now);
      this.whole.unreachable(node);
      this.#watch.disconnected(node, now);
      this.keyspaces.unreachable(node);
      this.changes.unreachable(node, now);
    });
  }

  /** The node's data centre; undefined if it is the same as this node's. */
  #datacenterOf(node: string): string | undefined {
    const { ring, near } = this.#parts.placement;
    return near.member(node) === undefined ? ring.member(node)?.datacenter : undefined;
  }

  /**
   * Incoming messages are handled first, so that no peer counts as silent while its answer waits here. A flood of
   * messages postpones the tick only up to a limit.
   */
  tick(): void {
    if (this.#stopped) return;
    if (this.#parts.transport.isBehind && this.#ticksPutOff < TICKS_PUT_OFF_MAX) {
      this.#ticksPutOff++;
      return this.#parts.runtime.timers.defer(() => this.tick());
    }
    this.#ticksPutOff = 0;
    this.#events.run(() => {
      const now = this.now();
      this.#doing('membership');
      this.membership.tick(now);
      this.#doing('handoff');
      this.handoff.tick(now);
      this.#watch.tick(now);
      this.#doing('anti-entropy');
      this.antiEntropy.tick(now);
      this.#settle(now);
      this.#doing('requests that are due');
      this.groups.tick(now);
      this.across.tick(now);
      this.writes.tick(now);
      this.reads.tick(now);
      this.scans.tick(now);
      this.keys.tick(now);
      this.copies.tick(now);
      this.keyspaces.tick(now);
      this.whole.tick(now);
      this.changes.tick(now);
      // Tick the router after it has received the local coordinator's latest outcomes: they say more than "no answer".
      this.#events.run(() => this.router.tick(now));
    });
    this.#doing('');
  }

  #noticeStandstill(now: number, dueMs: number): void {
    if (!this.#watch.noticeStandstill(now, dueMs)) return;
    this.#awakeSinceMs = now;
    this.writes.stoodStill(now);
  }

  /** For the watchdog of the event loop. */
  #doing(what: string): void {
    this.#parts.runtime.doing?.(what);
  }

  stop(): void {
    if (this.#stopped) return;
    this.#events.run(() => {
      this.#stopRequests();
      this.keyspaces.stop();
      this.changes.stop();
    });
    this.#watch.stop();
    this.#stopped = true;
    this.#alarm.stop();
  }

  /** Ends all requests in flight, and refuses later ones. */
  #stopRequests(): void {
    this.#takesRequests = false;
    this.across.stop();
    this.whole.stop();
    this.writes.stop(this.now());
    this.reads.stop(this.now());
    this.router.stop();
    this.scans.stop();
    this.keys.stop();
    this.copies.stop();
  }

  #send(to: string, message: Message): void {
    if (!this.traces.isIdle) this.traces.sending(to, message);
    const datacenter = datacenterOf(to);
    if (datacenter !== undefined) this.#sendAcross(datacenter, message as ReplicateMessage);
    else if (to === this.#parts.self) this.#events.run(() => this.#dispatch(to, message));
    else if (!this.#sendOn(to, message)) this.#events.run(() => tellUndelivered(this, to, message, this.now()));
  }

  /** Hints for a data centre go to one of its nodes, which gives them to the owners there. */
  #sendAcross(datacenter: string, message: ReplicateMessage): void {
    const slot = slotOfAddress((message.items[0] as ReplicaItem).address);
    const to = this.across.gatewayOf(datacenter, slot);
    // Handoff tries again by itself.
    if (to !== undefined) this.#parts.transport.send(to, { ...message, purpose: 'datacenter' });
  }

  /** The node answers for itself, or for its data centre. */
  #handedOver(from: string, reply: ReplicateReplyMessage, now: number): void {
    const datacenter = this.#datacenterOf(from);
    this.handoff.receive(from, reply, now);
    if (datacenter !== undefined) this.handoff.receive(hintTargetOf(datacenter), reply, now);
  }

  /** Returns false if the message will not arrive. */
  #sendOn(to: string, message: Message): boolean {
    const isGrouped = message.kind === 'replicate' && this.groups.takes(message);
    return isGrouped ? this.groups.add(to, message, this.now()) : this.#parts.transport.send(to, message);
  }

  /** Flushes at the end of the turn, together with everything else that the turn produces. */
  #flushSoon(): void {
    if (this.#isFlushAsked) return;
    this.#isFlushAsked = true;
    this.#parts.runtime.timers.defer(() => {
      this.sendGroups();
      if (!this.#stopped) this.#parts.transport.flush();
    });
  }

  /** Hands the groups that wait for the end of the turn to the transport, which is about to write. */
  sendGroups(): void {
    if (!this.#isFlushAsked || this.#stopped) return;
    this.#isFlushAsked = false;
    this.#events.run(() => this.groups.flush(this.now()));
    this.#events.run(() => this.across.writes.flush(this.now()));
  }

  #dispatch(from: string, message: Message): void {
    const now = this.now();
    if (!this.traces.isIdle) this.traces.receiving(from, message);
    switch (message.kind) {
      case 'replicate':
        if (message.purpose === 'datacenter') return this.#takeFromAfar(from, message, 'sloppy');
        if (message.purpose === 'datacenter-strict') return this.#takeFromAfar(from, message, 'strict');
        return this.#parts.replica.merges.replicate(from, message, (reason, refused) =>
          this.#replicated(from, message, reason, refused),
        );
      case 'fetch':
        return this.#fetched(from, message);
      case 'replicate-reply':
        if (streamKind(message.stream) === STREAM_WRITE) return this.writes.receive(from, message, now);
        if (streamKind(message.stream) === STREAM_READ) return this.reads.receive(from, message, now);
        if (streamKind(message.stream) === STREAM_GROUP) return this.groups.receive(from, message);
        this.copies.receive(from, message);
        this.across.writes.receive(from, message);
        this.#handedOver(from, message, now);
        return this.antiEntropy.receive(from, message, now);
      case 'fetch-reply':
        if (streamKind(message.stream) === STREAM_WRITE) return this.writes.receive(from, message, now);
        return this.reads.receive(from, message, now);
      case 'exchange-keys-reply':
      case 'exchange-leaves-reply':
        if (!this.whole.receive(from, message)) this.antiEntropy.receive(from, message, now);
        return;
      case 'consult':
        return this.#consulted(from, message);
      case 'consult-reply':
        return this.across.receive(from, message);
      case 'scan':
        return this.#shown(from, { kind: 'scan-reply', stream: message.stream, ...this.#scanned(message) });
      case 'scan-reply':
        this.keys.receive(from, message, now);
        return this.scans.receive(from, message, now);
      case 'forward':
        return this.#coordinateFor(from, message.stream, message);
      case 'forward-reply':
        return this.router.receive(from, message, now);
      case 'gossip':
      case 'gossip-reply':
        return this.#gossiped(from, message, now);
      case 'keyspaces':
      case 'keyspaces-reply':
        return this.keyspaces.receive(from, message);
      case 'force':
        return this.#parts.forced.take(message);
      case 'ring':
      case 'ring-reply':
      case 'ring-vote':
      case 'ring-vote-reply':
        return this.changes.receive(from, message, now);
      default:
        return this.antiEntropy.receive(from, message, now);
    }
  }

  #gossiped(from: string, message: GossipMessage | GossipReplyMessage, now: number): void {
    const { stable, clusterState } = this.#parts;
    const isOutdated = stable.isOutdatedBy(message);
    // First, so that the reply shows that this node knows the sender's stable time.
    if (!isOutdated) stable.heard(from, message);
    this.membership.receive(from, message, now);
    this.#unheard.delete(from);
    this.changes.heard(from, message.ringEpoch, now);
    this.keyspaces.heard(from, message);
    clusterState.heard(from, !this.isFilling(from), now);
    // A node with a new directory is behind only until it has heard this one.
    if (message.kind === 'gossip' && stable.isOutdated(from)) this.membership.reachable(from);
    if (!isOutdated) return;
    this.#stopRequests();
    this.#parts.onOutdated(message.stable);
  }

  #scanned(message: ScanMessage): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { replica, placement } = this.#parts;
    const runs = message.counted ?? [{ from: message.fromSlot, to: message.toSlot }];
    if (runs.some(({ from, to }) => placement.isAnyOutdated(from, to, message.header.ringEpoch)))
      return refusedScan('epoch');
    return message.counted === undefined ? replica.scan(message) : replica.countKeys(message, message.counted);
  }

  /** A strict reader sees only what has reached the disk. */
  #fetched(from: string, { stream, header, addresses, durability }: FetchMessage): void {
    const found = this.#parts.replica.fetch(addresses, header.ringEpoch);
    const reply = { kind: 'fetch-reply', stream, ...found } as const;
    if (durability === undefined || reply.status === 'refused') return this.#shown(from, reply);
    this.#parts.replica.settled(durability, (error) =>
      this.#events.run(() => this.#shown(from, error === undefined ? reply : { ...reply, ...refusedFetch('failed') })),
    );
  }

  #replicated(from: string, message: ReplicateMessage, reason: string, refused: readonly RefusedItem[]): void {
    this.#watch.replicated(
      message,
      refused.filter((item) => item.reason !== OVERTAKEN),
      this.now(),
    );
    const status = reason === '' ? 'stored' : 'refused';
    this.#shown(from, { kind: 'replicate-reply', stream: message.stream, status, reason, refused });
  }

  /**
   * Sends the reply. If the member is in another generation of a database, the two nodes exchange their generations.
   */
  #shown(to: string, reply: Message & { readonly reason: string }): void {
    this.#send(to, reply);
    if (to === this.#parts.self) return;
    if (reply.reason === 'generation') this.keyspaces.exchangeWith(to);
    else if (reply.reason === 'epoch') this.changes.teach(to, this.now());
  }

  /**
   * Takes states from another data centre. Each runs like a local client's write, except that nothing new is written.
   */
  #takeFromAfar(from: string, { stream, items }: ReplicateMessage, mode: Consistency['mode']): void {
    const refused = new Map<number, string>();
    const answer = (): void => {
      const reasons = [...refused].map(([item, reason]) => ({ item, reason }));
      const reason = reasons.at(-1)?.reason ?? '';
      const status = reason === '' ? 'stored' : 'refused';
      this.#shown(from, { kind: 'replicate-reply', stream, status, reason, refused: reasons });
    };
    let records: readonly (ReplicaItem & { readonly item: number })[];
    try {
      // A bundle from the other data centre is merged record by record here.
      records = items.flatMap((bundle, item) => itemsOf(bundle).map((each) => ({ ...each, item })));
    } catch {
      for (const item of items.keys()) refused.set(item, 'corrupt');
      return answer();
    }
    let open = records.length;
    if (open === 0) return answer();
    const { budget } = this.#parts;
    let next = 0;
    const go = (): void => {
      while (next < records.length) {
        const record = records[next++] as (typeof records)[number];
        this.#merge(record, mode, (outcome) => {
          if (outcome.status !== 'ok') refused.set(record.item, reasonAfar(outcome));
          if (--open === 0) answer();
        });
        if (budget.isSpent && next < records.length) return budget.later(go);
      }
    };
    go();
  }

  /**
   * Calls `done` once a quorum of this data centre's owners holds the whole state. In sloppy mode, fallbacks count too.
   */
  #merge({ address, record }: ReplicaItem, mode: Consistency['mode'], done: (outcome: WriteOutcome) => void): void {
    const { placement, keyspaces } = this.#parts;
    if (!isAddress(address)) return done(NOT_UNDERSTOOD);
    if (!isCurrent(address, keyspaces)) return done(OTHER_GENERATION);
    const consistency = this.#quorumHere(address, mode);
    const owners = preferenceList(placement.near, slotOfAddress(address), consistency.n);
    const header = this.header(consistency.timeoutMs, databaseOfAddress(address));
    const candidates = this.coordinators(owners, consistency.mode);
    this.write({ header, consistency, address, operation: { type: 'merge', record }, candidates, done });
  }

  #copiesOf(datacenter: string, address: Uint8Array): number {
    const { placement, keyspaces, config } = this.#parts;
    const { settings } = keyspaces.table.settingsOf(decodeAddress(address).key);
    const { n } = inheritedBy(config.consistency as Consistency, settings, datacenter);
    return Math.min(n, placement.ring.datacenters.get(datacenter)?.copies ?? 0);
  }

  /** A consistency that needs a majority of the key's owners in this data centre. */
  #quorumHere(address: Uint8Array, mode: Consistency['mode']): Consistency {
    const { placement, keyspaces, config } = this.#parts;
    const { settings } = keyspaces.table.settingsOf(decodeAddress(address).key);
    const inherited = inheritedBy(config.consistency as Consistency, settings, placement.datacenter);
    const n = Math.min(inherited.n, placement.near.row(slotOfAddress(address)).length);
    const quorum = Math.floor(n / 2) + 1;
    const { timeoutMs } = config.consistency as Consistency;
    return { ...inherited, n, r: quorum, w: quorum, pr: 0, pw: 0, dw: 0, mode, timeoutMs, datacenters: 'local' };
  }

  /** Another data centre asks what the owners here hold. */
  #consulted(from: string, { stream, header, address, mode }: ConsultMessage): void {
    const { placement, keyspaces, self } = this.#parts;
    const refuse = (reason: string): void =>
      this.#shown(from, { kind: 'consult-reply', stream, status: 'refused', reason, record: undefined });
    if (!isAddress(address)) return refuse('corrupt');
    if (!isCurrent(address, keyspaces)) return refuse('generation');
    const consistency = this.#quorumHere(address, mode);
    const owners = preferenceList(placement.near, slotOfAddress(address), consistency.n);
    const { owners: row } = owners;
    const { remainingMs, keyspace } = header;
    this.read({
      header: this.header(remainingMs, keyspace),
      ...{ consistency, address, row, fallbacks: this.fallbacksOf(owners) },
      isOwner: row.includes(self),
      rule: keyspaces.ruleOf(address),
      repair: false,
      done: (outcome) => {
        if (outcome.status !== 'ok') return refuse(outcome.reason === 'outdated' ? 'generation' : outcome.reason);
        this.#shown(from, { kind: 'consult-reply', stream, status: 'ok', reason: '', record: outcome.record });
      },
    });
  }

  /**
   * Whether a forwarded write is too old to run. If this node or the link was paused, another node may have run the
   * write by now, and its client may have written again. Also true if either node does not know the time.
   */
  #isStale(sentAt: number): boolean {
    const { clock, stable } = this.#parts;
    // No message has a time before the stable time, however far the clocks were set back.
    const ageMs = Math.max(clock.wallMs(), wallMsOf(stable.now)) - wallMsOf(sentAt);
    return !clock.isKnown || ageMs > FORWARD_AGE_MAX_MS || ageMs < -CLOCKS_APART_MS;
  }

  #refuseStale(from: string, stream: number): void {
    this.#parts.runtime.probe?.('stale-forward');
    this.#send(from, { kind: 'forward-reply', stream, outcome: STALE });
  }

  #coordinateFor(from: string, stream: number, message: WriteToRun): void {
    const { address, consistency, header } = message;
    if (!isAddress(address) || checkConsistency(consistency, this.#parts.placement.near.members.length) !== undefined) {
      return this.#send(from, { kind: 'forward-reply', stream, outcome: NOT_UNDERSTOOD });
    }
    const known = this.#memory.begin(header.id, this.now());
    if (known === 'running') return;
    if (known !== 'new') return this.#send(from, { kind: 'forward-reply', stream, outcome: known });
    if (this.#isLeaving) {
      this.#memory.forget(header.id);
      return this.#send(from, { kind: 'forward-reply', stream, outcome: STOPPING });
    }
    if (header.traceId !== 0) this.traces.begin(header, address, new Trace(() => this.now()));
    const untilMs = this.now() + header.remainingMs;
    this.#startWrite(message, (outcome) => {
      const slot = slotOfAddress(address);
      if (mayAdd(message.operation)) {
        const underWay = (this.#unanswered[slot] as number) + idsIn(message.operation);
        this.#unread.answered(from, slot, underWay, untilMs);
      }
      this.#replyTo(from, stream, header, outcome);
    });
  }

  #coordinateHere(write: RoutedWrite & { readonly sending: Sending }): void {
    this.#startWrite(write, (outcome) =>
      this.#events.run(() => this.router.answer(this.#parts.self, write.stream, outcome, this.now())),
    );
  }

  /** `tell` is called once. */
  #startWrite(write: WriteToRun, tell: (outcome: WriteOutcome) => void): void {
    if (this.#parts.failed()) return tell(ENGINE_FAILED);
    if (this.#isOverloaded()) return tell(OVERLOADED);
    if (!isCurrent(write.address, this.#parts.keyspaces)) return tell(OTHER_GENERATION);
    const { address, consistency, operation, header } = write;
    if (operation.type === 'commands' && this.#answersFromHere(operation, consistency, address)) {
      return tell(NOT_ACROSS);
    }
    const slot = slotOfAddress(address);
    const stream = this.#streams.next(STREAM_WRITE);
    const ids = idsIn(operation);
    this.#coordinating++;
    this.#unanswered[slot] = (this.#unanswered[slot] as number) + ids;
    this.#unread.begins(slot, ids);
    const done = (outcome: WriteOutcome): void => {
      this.#coordinating--;
      this.#unanswered[slot] = (this.#unanswered[slot] as number) - ids;
      this.across.settle(stream, outcome, tell);
    };
    if (operation.type === 'merge' || !this.across.crosses('write', consistency, address)) {
      return this.#beginWrite(write, stream, done);
    }
    const begunMs = this.now();
    this.across.prepare({ stream, header, consistency, address, operation }, (seen, problem) =>
      this.#events.run(() => {
        if (problem !== undefined) done(problem);
        else this.#beginWrite({ ...write, header: this.#afterWait(header, begunMs) }, stream, done, seen);
      }),
    );
  }

  /** The header with the remaining time. A write that runs after that time could replace the client's later writes. */
  #afterWait(header: RequestHeader, begunMs: number): RequestHeader {
    return { ...header, remainingMs: Math.max(0, Math.floor(header.remainingMs - (this.now() - begunMs))) };
  }

  /**
   * Uses the current state, because the write may have waited for other data centres. `seen` is what they hold of the
   * record.
   */
  #beginWrite(
    write: WriteToRun,
    stream: number,
    done: (outcome: WriteOutcome) => void,
    seen?: readonly Uint8Array[],
  ): void {
    const { placement, self, currentSlots } = this.#parts;
    const { address, consistency, operation, header } = write;
    // A write from another data centre is never late here, whoever has written since.
    const sending = operation.type === 'merge' ? undefined : write.sending;
    const slot = slotOfAddress(address);
    const { near: ring } = placement;
    const route = this.#holders(slot, consistency.n);
    const isOwner = route.row.includes(self);
    if (consistency.mode === 'strict' && !isOwner && placement.isOutdated(slot, header.ringEpoch)) {
      return done(OTHER_RING);
    }
    const ofCommands = operation.type === 'commands' ? operation : undefined;
    if (ofCommands !== undefined && !isOwner) return done(NO_OWNER);
    // A read-only node could not even store the records that it must fetch for the commands.
    if (ofCommands?.isReadOnly === false && this.healthOf(self) === 'READ_ONLY') return done(NO_ROOM);
    const now = this.now();
    this.#noticeStandstill(now, this.#alarm.dueMs);
    // A strict write always needs the pre-read, so that a register reads its last write. So do read-only commands, and
    // a write that may have been run before.
    const isApart = this.#isApart(slot);
    const isMute = !this.#parts.copies.answer(slot);
    const isQuorumRead = ofCommands?.isReadOnly === true && (consistency.r > 1 || isMute);
    const isBehind = ofCommands !== undefined && this.whole.isBehind(address);
    const mayLack = isApart || isQuorumRead || isBehind || consistency.mode === 'strict';
    const isRepeated = sending?.repeated === true && ofCommands?.isReadOnly !== true;
    const preRead = isRepeated || (buildsOnHeld(operation) && mayLack);
    const looked = preRead && ofCommands ? this.#parts.lookedAt(ofCommands, address) : undefined;
    const [first = self] = route.row;
    if (first !== self && this.reachable(first)) {
      this.#bypassed.note(first, now + header.remainingMs);
      this.membership.keepsFor(first);
    }
    if (!this.traces.isIdle) this.traces.coordinates(header, stream, preRead ? 'asks others first' : '');
    const request = {
      ...route,
      stream,
      header: header.ringEpoch === ring.epoch ? header : { ...header, ringEpoch: ring.epoch },
      consistency,
      address,
      operation,
      sending,
      isApart,
      preRead,
      parts: looked?.records,
      isWhole: looked !== undefined && looked.collections.length > 0,
      isQuorumRead: isQuorumRead && (isMute || !this.#isReadByStandIns(route, consistency)),
      done,
    };
    const start = (isPartial = isApart, left = request.header): void => {
      const { copies } = this.#parts;
      const isLacking = copies.isMissing(slot);
      const known = { ...request, header: left, isPartial, isLacking, ...(seen === undefined ? {} : { seen }) };
      if (!preRead) return this.writes.start(known, this.now());
      const isInDoubt = !copies.areWhole(slot);
      this.writes.start({ ...known, suspects: currentSlots.suspects(slot), isInDoubt, isMute }, this.now());
    };
    const toCompare = looked?.collections.filter((each) => isApart || this.whole.isBehind(each)) ?? [];
    // A node with a full disk cannot store what the others have. Another node will answer.
    if (toCompare.length > 0 && this.healthOf(self) === 'READ_ONLY') return done(NO_ROOM);
    if (toCompare.length === 0) start();
    else this.#makeWhole(toCompare, request, (isPartial) => start(isPartial, this.#afterWait(request.header, now)));
    if (isBehind && this.healthOf(self) !== 'READ_ONLY') this.whole.catchUp(address);
  }

  /** Whether other nodes may write to the slot without this node, or have done so. */
  #isApart(slot: number): boolean {
    const { placement, currentSlots, copies } = this.#parts;
    return !placement.isFirst(slot) || !currentSlots.isCurrent(slot) || copies.isMissing(slot);
  }

  /** Whether the client asks for an answer from all data centres, while the commands answer from only one. */
  #answersFromHere(operation: CommandsOperation, consistency: Consistency, address: Uint8Array): boolean {
    if (operation.isReadOnly) return this.across.crosses('read', consistency, address);
    if (!this.across.crosses('write', consistency, address)) return false;
    return operation.watched.length > 0 || this.#parts.lookedAt(operation, address).isTaking;
  }

  /** Too few owners can be reached for a read, and others may answer for them. */
  #isReadByStandIns({ row, fallbacks }: WriteHolders, { mode, r }: Consistency): boolean {
    if (mode === 'strict') return false;
    const owners = row.filter((node) => this.reachable(node) && !this.#saysItIsFilling(node)).length;
    return owners < r && owners + fallbacks.filter((node) => this.reachable(node)).length >= r;
  }

  /** Brings collections up to date before commands read them: other nodes may have written to them without this one. */
  #makeWhole(
    collections: readonly Uint8Array[],
    { address: asked, header, consistency: wanted, operation, isQuorumRead, done }: WriteRequest,
    go: (isPartial: boolean) => void,
  ): void {
    const consistency = fitted(wanted, this.#parts.placement.near.row(slotOfAddress(asked)).length);
    const begunMs = this.now();
    let open = collections.length;
    let [least, leastWhole] = [Infinity, Infinity];
    for (const address of collections) {
      this.whole.ensure(address, { enough: consistency.r, withinMs: header.remainingMs }, (compared) => {
        least = Math.min(least, compared.nodes);
        leastWhole = Math.min(leastWhole, compared.whole);
        if (--open > 0) return;
        const isLate = this.now() - begunMs > WHOLE_WITHIN_MS;
        const isWrite = operation.type === 'commands' && !operation.isReadOnly;
        const mayLack = consistency.mode === 'sloppy' && (isWrite || !isQuorumRead);
        const isEnough = least >= consistency.r || (least > 0 && mayLack);
        // Any N - W + 1 whole copies together hold every write that W nodes have acknowledged.
        if (isEnough && !isLate) go(leastWhole < consistency.n - consistency.w + 1);
        else done(NOT_WHOLE);
      });
    }
  }

  #reroute(request: WriteRequest): WriteRequest | undefined {
    const { placement } = this.#parts;
    const slot = slotOfAddress(request.address);
    if (!placement.isOutdated(slot, request.header.ringEpoch)) return undefined;
    const { rows: _, ...rest } = request;
    const header = { ...request.header, ringEpoch: placement.ring.epoch };
    return { ...rest, header, ...this.#holders(slot, request.consistency.n) };
  }

  #keepHint(target: string, address: Uint8Array, record: Uint8Array): void {
    if (!this.traces.isIdle) this.traces.hint(target, address);
    this.#watch.keepHint(target, address, record);
  }

  /** The outcome of a write that was forwarded to this node. */
  #replyTo(from: string, stream: number, header: RequestHeader, outcome: WriteOutcome): void {
    // It has not been run, and may be sent here again.
    const isToComeAgain = outcome.status === 'failed' && (outcome.reason === 'late' || outcome.reason === 'busy');
    if (isToComeAgain) this.#memory.forget(header.id);
    else this.#memory.end(header.id, outcome);
    const trace = this.traces.isIdle ? undefined : this.traces.finish(header);
    const traced = trace === undefined ? undefined : { trace };
    this.#send(from, { kind: 'forward-reply', stream, outcome, ...traced });
    if (outcome.status !== 'failed' || outcome.reason !== 'outdated') return;
    this.keyspaces.exchangeWith(from);
    this.changes.teach(from, this.now());
  }

  /** The replica may call back synchronously, so the coordinator is told through the event queue. */
  #runHere(stream: number, request: CoordinateRequest): void {
    const { writes, traces } = this;
    const { address, operation } = request;
    const slot = slotOfAddress(address);
    const underWay = this.#unanswered[slot] as number;
    const unanswered = mayAdd(operation) ? Math.max(underWay, this.#unread.since(slot, this.now())) : underWay;
    const isFromAfar = operation.type === 'merge';
    const { absent } = this.across;
    const hintFor =
      isFromAfar || absent.length === 0 ? request.hintFor : [...request.hintFor, ...absent.map(hintTargetOf)];
    if (!traces.isIdle) traces.operation(stream, hintFor);
    // Replicate the whole incoming state, even if this node already holds it: the other owners may not.
    const merged = isFromAfar ? { seen: [...request.seen, operation.record], strict: true } : undefined;
    const counted = { ...request, hintFor, unanswered, ...merged };
    this.#parts.replica.writes.coordinate(counted, {
      merged: (state, context, result) =>
        this.#events.run(() => {
          if (!traces.isIdle) traces.merged(stream, state);
          writes.merged(stream, state, context, this.now(), result);
          if (!isFromAfar) this.across.spread(stream, address, state, absent);
          for (const target of hintFor) this.#watch.kept(target, this.now());
        }),
      unchanged: (context, result) => this.#events.run(() => writes.unchanged(stream, context, result)),
      failed: (reason, detail) => this.#events.run(() => writes.coordinateFailed(stream, reason, detail, this.now())),
      stored: (error) =>
        this.#events.run(() => {
          if (!traces.isIdle) traces.stored(stream, error);
          writes.stored(stream, error, this.now());
        }),
    });
  }
}

/** Whether the write may add to a counter, which remembers each request by its id. */
function mayAdd(operation: WriteOperation): boolean {
  const { type } = operation;
  return type === 'add' || type === 'add-float' || type === 'sequence' || idsIn(operation) > 1;
}

/** The number of ids by which counters may have to remember the write. Several pipelined INCRs are one addition. */
function idsIn(operation: WriteOperation): number {
  if (operation.type === 'commands') return operation.isReadOnly ? 1 : Math.min(operation.commands.length, IDS_MAX);
  if (operation.type !== 'sequence' || operation.operations.every(({ type }) => type === 'add')) return 1;
  return operation.operations.length;
}

/** Translates the outcome into a replica's reason for refusing. */
function reasonAfar(outcome: WriteOutcome & { readonly status: 'failed' | 'indeterminate' }): string {
  if (outcome === OTHER_GENERATION || outcome.reason === 'outdated') return 'generation';
  if (outcome === NOT_UNDERSTOOD) return 'corrupt';
  // This record alone may be at fault, so the others should be retried without it.
  return outcome.reason === 'engine' ? 'failed' : outcome.reason;
}
