/** Builds the state machines of a node, and connects them to each other. The driver feeds them events. */
import {
  type AntiEntropy,
  datacenterOf,
  type HintedHandoff,
  hintTargetOf,
  type Membership,
  type Message,
  WriteGroups,
} from '@kvd/replication';
import type { PreReads, ReadBatches, WriteBatches } from '@kvd/replication/internal';
import { RingAdmin } from '../../cluster/consensus/ring-admin.ts';
import { RingChanges } from '../../cluster/consensus/ring-changes.ts';
import type { RequestEffects } from '../../cluster/driver/effects.ts';
import { STREAM_BACKGROUND, STREAM_GROUP, STREAM_READ } from '../../cluster/driver/stream-ids.ts';
import { KeyspaceSpread } from '../../cluster/keyspaces/spread.ts';
import { MemberStatus } from '../../cluster/member-status.ts';
import type { Placement } from '../../cluster/placement.ts';
import { type Messaging, nodeMessaging } from '../../messaging/node-messaging.ts';
import { SharedScripts } from '../../messaging/shared-scripts.ts';
import { SlowMembers } from '../../peers/slow-members.ts';
import { Coordination } from '../quorum/coordination.ts';
import { AcrossDatacenters } from '../quorum/datacenters/across-datacenters.ts';
import { DatacenterGateway } from '../quorum/datacenters/datacenter-gateway.ts';
import { PrefetchQueue } from '../quorum/prefetch-queue.ts';
import { CollectionSync } from '../quorum/reads/collection-sync.ts';
import { KeyCounter } from '../quorum/reads/key-count.ts';
import { ReadRouter } from '../quorum/reads/read-router.ts';
import { ScanReader } from '../quorum/reads/scan-reader.ts';
import { SlotComparison } from '../quorum/reads/slot-comparison.ts';
import { ReplicaRequests } from '../quorum/replica-requests.ts';
import { Fence } from '../quorum/routing/fence.ts';
import { PeerWatch } from '../quorum/routing/peer-watch.ts';
import { Routes } from '../quorum/routing/routes.ts';
import { CopyCounter } from '../quorum/writes/copy-counter.ts';
import { ForwardedWrites } from '../quorum/writes/forwarded-writes.ts';
import { WriteRouter } from '../quorum/writes/write-router.ts';
import { IN_FLIGHT_MAX } from '../requests/refusals.ts';
import { RequestTraces } from '../requests/request-traces.ts';
import type { Read } from '../requests/request.ts';
import type { Planned, PlannedWrite } from '../requests/stages.ts';
import { RequestIds } from '../retries/request-ids.ts';
import { backgroundMachines } from './background-machines.ts';
import { BulkLoads } from './bulk-loads.ts';
import type { DriverParts } from './driver-parts.ts';

export interface DriverHooks {
  /** Gives the message to the transport as it is. Returns false if it will not arrive. */
  readonly transmit: (to: string, message: Message) => boolean;
  /** Passes the message to its machine, within the running event. */
  readonly deliver: (from: string, message: Message) => void;
  /** Runs the event as a step of the background scheduler. */
  readonly inBackground: (event: (now: number) => void) => void;
}

export class Machines {
  readonly status: MemberStatus;
  readonly routes: Routes;
  readonly fence: Fence;
  readonly prefetches: PrefetchQueue;
  readonly ids: RequestIds;
  readonly traces: RequestTraces;
  readonly membership: Membership;
  readonly handoff: HintedHandoff;
  readonly antiEntropy: AntiEntropy;
  readonly keyspaces: KeyspaceSpread;
  readonly changes: RingChanges;
  readonly ringAdmin: RingAdmin;
  readonly across: AcrossDatacenters;
  readonly collectionSync: CollectionSync;
  readonly slotComparison: SlotComparison;
  readonly router: WriteRouter;
  readonly readRouter: ReadRouter;
  readonly writes: WriteBatches<PlannedWrite>;
  readonly reads: ReadBatches<Read>;
  /** Those of commands that only read; `writes` has its own. */
  readonly preReads: PreReads<Planned>;
  readonly groups: WriteGroups;
  readonly scans: ScanReader;
  readonly copies: CopyCounter;
  readonly keys: KeyCounter;
  readonly messaging: Messaging;
  readonly scripts: SharedScripts;
  readonly local: Coordination;
  readonly forwarded: ForwardedWrites;
  readonly replicaRequests: ReplicaRequests;
  readonly gateway: DatacenterGateway;
  readonly watch: PeerWatch;
  readonly bulkLoads: BulkLoads;
  readonly settle: (now: number) => void;
  readonly tickInBackground: (now: number) => void;
  readonly #placement: Placement;

  constructor(parts: DriverParts, effects: RequestEffects, { transmit, deliver, inBackground }: DriverHooks) {
    const { self, config, runtime, placement, transport, replica, keyspaces, clock, scheduler } = parts;
    const { now, run, wakeAt, send, nextStream, flushSoon } = effects;
    this.#placement = placement;
    const slow = new SlowMembers({
      ...{ self, clock: runtime.clock, cpu: runtime.cpu, log: runtime.log, limitMinMs: parts.config.slowMemberMs },
      timers: {
        defer: (event) => runtime.timers.defer(event),
        clear: (timer) => runtime.timers.clear(timer),
        set: (delayMs, event) => runtime.timers.set(delayMs, () => run(event)),
      },
      send,
      nextStream: () => nextStream(STREAM_BACKGROUND),
      // A node without clients of its own learns in this way that requests are late.
      sampled: (tookMs, nowMs) => scheduler.clients.noteSmallAnswer(tookMs, nowMs),
      hasUnread: (member) => transport.hasUnread(member),
      changed: (slowed) => {
        this.status.changed();
        if (slowed.length > 0) run(() => this.#passOver(slowed, now()));
      },
    });
    this.status = new MemberStatus(parts, () => this.membership, slow);
    this.fence = new Fence(placement, this.status);
    this.routes = new Routes(parts, this.status);
    this.ids = new RequestIds(parts);
    this.traces = new RequestTraces(self);
    const reachable = (node: string): boolean => this.reachable(node);
    const shared = {
      self,
      out: { send, wakeAt },
      reach: { reachable, isFilling: (node: string) => this.status.isKnownToRebuild(node) },
      reachable,
      isSlow: (node: string) => slow.isSlow(node),
      random: runtime.random,
      store: parts.store,
      nextStream: () => nextStream(STREAM_BACKGROUND),
      now,
      run,
      header: (remainingMs: number) => this.ids.header(remainingMs),
    };
    const machines = backgroundMachines(parts, {
      ...shared,
      inBackground,
      changed: () => this.status.changed(),
      rebuildChanged: (member) => {
        this.status.rebuildChangedMs = now();
        // Gossip would take seconds, during which nodes would choose different coordinators.
        if (member !== self) return;
        for (const { id } of placement.near.members)
          if (transport.reachable(id)) run(() => this.membership.reachable(id));
      },
      moved: (member) => {
        transport.redial(member);
        this.changes.newsOfMember(now());
      },
    });
    this.membership = machines.membership;
    this.handoff = machines.handoff;
    this.antiEntropy = machines.antiEntropy;
    this.settle = machines.settle;
    this.tickInBackground = machines.tickInBackground;
    this.watch = new PeerWatch({ ...parts, ...machines, ...effects, reachable });
    const direct = { send: transmit, wakeAt, flushSoon };
    this.groups = new WriteGroups({
      out: direct,
      nextStream: () => nextStream(STREAM_GROUP),
      mayOverrun: (sinceMs, at) => effects.mayOverrun(sinceMs, Infinity, at),
      told: (from, stream, reply) => {
        if (reply === undefined) this.writes.undelivered(stream, from, now());
        else deliver(from, reply);
      },
    });
    this.across = new AcrossDatacenters({
      ...shared,
      ring: () => placement.ring,
      out: direct,
      keepHint: (datacenter, address, record) => this.watch.hints.keep(hintTargetOf(datacenter), address, record),
      copiesOf: (datacenter, address) => this.gateway.copiesOf(datacenter, address),
      mergeHere: (address, record, done) => this.gateway.merge({ address, record }, 'strict', done),
    });
    this.scans = new ScanReader({ ...shared, ring: () => placement.near });
    this.copies = new CopyCounter(shared);
    this.keys = new KeyCounter({ ...shared, ring: () => placement.near, mayOverrun: effects.mayOverrun });
    this.keyspaces = new KeyspaceSpread({
      ...shared,
      registry: parts.keyspaces,
      hasLostData: () => parts.copies.hasLostData,
      others: () => placement.ring.members.map(({ id }) => id).filter((id) => id !== self),
    });
    this.scripts = new SharedScripts({
      ...shared,
      peers: () => placement.ring.members.map(({ id }) => id).filter((id) => id !== self && transport.reachable(id)),
      hybridNow: parts.hybridNow,
    });
    this.collectionSync = new CollectionSync({
      ...shared,
      nextStream: () => nextStream(STREAM_READ),
      ring: () => placement.ring,
      owners: (slot) => placement.near.row(slot),
      isRebuilding: (node, slot) => (node === self ? parts.copies.isMissing(slot) : !parts.copies.isWhole(node)),
      calledAtMs: (node) => this.status.calledAtMs(node),
      probe: (name) => runtime.probe?.(name),
    });
    this.slotComparison = new SlotComparison({
      ...shared,
      nextStream: () => nextStream(STREAM_READ),
      ring: () => placement.ring,
      timers: runtime.timers,
    });
    this.changes = new RingChanges({
      ...shared,
      parts,
      addressOf: (id) => {
        const member = this.membership.member(id);
        return member === undefined || member.heartbeat === 0 ? undefined : member;
      },
    });
    parts.replica.store.events = {
      onForeign: (address) => this.collectionSync.changed(address),
      onBehind: (address) => this.collectionSync.foundBehind(address),
      onMissed: (address, coordinator, ageMs) => this.collectionSync.foundMissed(address, coordinator, ageMs),
      isArriving: (address) => this.collectionSync.isArriving(address),
      inSyncCopies: (address, enough) => this.collectionSync.inSyncCopies(address, enough),
      onMisplacedHint: () => parts.formerSlots.wake(),
      isApart: (slot) => this.routes.freshnessOf(slot) !== 'current',
    };
    const { status, routes, fence, ids, traces, across, changes, collectionSync, watch, keyspaces: spread } = this;
    const { messages, failed, lookedAt, hybridNow, stable, clusterState, forced } = parts;
    this.prefetches = new PrefetchQueue(parts.engine, runtime.timers, effects);
    const ofNode = { self, config, runtime, scheduler, clock, placement, keyspaces, replica };
    const ofMachines = { status, routes, fence, prefetches: this.prefetches, ids, traces, spread, across };
    const stage = { ...effects, ...ofNode, ...ofMachines };
    const isOverloaded = (): boolean => this.inFlight > IN_FLIGHT_MAX;
    this.local = new Coordination({
      ...{ ...stage, messages, failed, lookedAt, collectionSync, watch },
      slotComparison: this.slotComparison,
      bypasses: machines.bypasses,
      isOverloaded,
    });
    this.router = new WriteRouter({ ...stage, transport, hybridNow }, this.local);
    this.readRouter = new ReadRouter(stage);
    this.writes = this.local.writes.batches;
    this.reads = this.readRouter.batches;
    this.preReads = this.local.reads.preReads;
    this.forwarded = new ForwardedWrites({ ...stage, stable, changes }, this.local);
    this.replicaRequests = new ReplicaRequests({ ...stage, engine: parts.engine }, watch);
    this.gateway = new DatacenterGateway(stage, this.router, this.readRouter);
    this.ringAdmin = new RingAdmin({ ...stage, clusterState, forced, changes }, this.membership);
    this.bulkLoads = new BulkLoads(parts, {
      ...effects,
      isCurrent: (slot) => routes.freshnessOf(slot) === 'current',
      hasEvents: () => this.messaging.events.isOn,
    });
    this.messaging = nodeMessaging(parts, effects, {
      reaches: (id) => id === parts.self || this.reachable(id),
      healthOf: (id) => this.status.healthOf(id),
    });
  }

  /** Unanswered requests, as entry node and as coordinator. A write counts for each of these roles. */
  get inFlight(): number {
    return this.reads.unanswered + this.router.inFlight + this.local.inFlight;
  }

  /** Like `MemberStatus.reachable`, but the target may also be a data centre. */
  reachable(target: string): boolean {
    const datacenter = datacenterOf(target);
    return datacenter === undefined ? this.status.reachable(target) : this.across.isReachable(datacenter);
  }

  /** The node's data centre; undefined if it is the same as this node's. */
  remoteDatacenterOf(node: string): string | undefined {
    const { ring, near } = this.#placement;
    return near.member(node) === undefined ? ring.member(node)?.datacenter : undefined;
  }

  #passOver(slowed: readonly string[], now: number): void {
    this.writes.slowed(now);
    this.preReads.slowed(now);
    this.collectionSync.tick(now);
    for (const node of slowed) this.router.slowed(node, now);
  }
}
