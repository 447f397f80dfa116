/** Builds the state machines of always-writable databases, and connects them to each other and to the replica. */
import { slotOfAddress } from '@kvd/replication';
import type { DecisionQueue } from '../quorum/decisions/decision-queue.ts';
import { datacenterOf, hintTargetOf, type Message, WriteGroups } from '@kvd/replication';
import type { PreReads, ReadBatches, WriteBatches } from '@kvd/replication/internal';
import type { Cluster } from '../../cluster/cluster.ts';
import { STREAM_BACKGROUND, STREAM_GROUP, STREAM_READ } from '../../cluster/driver/stream-ids.ts';
import type { MemberStatus } from '../../cluster/member-status.ts';
import { reportsRebuild } from '../../cluster/replicas/rebuild-progress.ts';
import type { Messaging } from '../../messaging/node-messaging.ts';
import { Coordination } from '../quorum/coordination.ts';
import { AcrossDatacenters } from '../quorum/datacenters/across-datacenters.ts';
import { DatacenterGateway } from '../quorum/datacenters/datacenter-gateway.ts';
import { HomeRequests } from '../quorum/datacenters/home-requests.ts';
import { RemoteRequests } from '../quorum/datacenters/remote-requests.ts';
import { ForwardedRequests } from '../quorum/forwarded-requests.ts';
import { WaitingMerges } from '../quorum/waiting-merges.ts';
import { CollectionSync } from '../quorum/reads/collection-sync.ts';
import { KeyCounter } from '../quorum/reads/key-count.ts';
import { ReadRouter } from '../quorum/reads/read-router.ts';
import { ScanReader } from '../quorum/reads/scan-reader.ts';
import { SlotComparison } from '../quorum/reads/slot-comparison.ts';
import { ReplicaRequests } from '../quorum/replica-requests.ts';
import { CoordinatorRouter } from '../quorum/routing/coordinator-router.ts';
import { Fence } from '../quorum/routing/fence.ts';
import { PeerWatch } from '../quorum/routing/peer-watch.ts';
import { Routes } from '../quorum/routing/routes.ts';
import { CopyCounter } from '../quorum/writes/copy-counter.ts';
import { IN_FLIGHT_MAX } from '../requests/refusals.ts';
import type { Read } from '../requests/request.ts';
import { RequestTraces } from '../requests/request-traces.ts';
import type { Planned, PlannedWrite, RequestEffects } from '../requests/stages.ts';
import { RequestIds } from '../retries/request-ids.ts';
import { backgroundMachines } from './background-machines.ts';
import { BulkLoads } from './bulk-loads.ts';
import type { DriverParts } from './driver-parts.ts';
import { ExpiryReports } from './expiry-reports.ts';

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
  readonly repair: ReturnType<typeof backgroundMachines>;
  readonly routes: Routes;
  readonly fence: Fence;
  readonly waitingMerges: WaitingMerges;
  readonly ids: RequestIds;
  readonly traces: RequestTraces;
  readonly across: AcrossDatacenters;
  readonly collectionSync: CollectionSync;
  readonly slotComparison: SlotComparison;
  readonly router: CoordinatorRouter;
  readonly readRouter: ReadRouter;
  readonly writes: WriteBatches<PlannedWrite>;
  readonly reads: ReadBatches<Read>;
  /** The pre-reads of read-only commands. `writes` has its own pre-reads. */
  readonly preReads: PreReads<Planned>;
  readonly groups: WriteGroups;
  readonly scans: ScanReader;
  readonly copies: CopyCounter;
  readonly keys: KeyCounter;
  readonly local: Coordination;
  readonly decisions: DecisionQueue;
  readonly forwarded: ForwardedRequests;
  readonly replicaRequests: ReplicaRequests;
  readonly gateway: DatacenterGateway;
  readonly toHome: HomeRequests;
  readonly watch: PeerWatch;
  readonly bulkLoads: BulkLoads;

  constructor(parts: DriverParts, cluster: Cluster, messaging: Messaging, effects: RequestEffects & DriverHooks) {
    const { self, runtime, placement } = parts;
    const { now, run, wakeAt, send, nextStream, flushSoon, transmit, deliver, inBackground } = effects;
    const { status, membership, changes, keyspaces: spread } = cluster;
    this.status = status;
    this.fence = new Fence(placement, this.status);
    this.routes = new Routes(parts, this.status);
    this.ids = new RequestIds(parts);
    this.traces = new RequestTraces(self);
    const reachable = (node: string): boolean => this.reachable(node);
    const shared = {
      self,
      out: { send, wakeAt },
      reach: { reachable, isKnownToRebuild: (node: string) => this.status.isKnownToRebuild(node) },
      reachable,
      isSlow: (node: string) => status.isSlow(node),
      random: runtime.random,
      store: parts.store,
      nextStream: () => nextStream(STREAM_BACKGROUND),
      now,
      run,
      header: (remainingMs: number) => this.ids.header(remainingMs),
    };
    this.repair = backgroundMachines(parts, { ...shared, inBackground, membership });
    const { handoff, bypasses } = this.repair;
    this.watch = new PeerWatch({ ...parts, ...effects, membership, handoff, reachable });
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
    parts.replica.store.events = {
      onForeign: (address) => this.collectionSync.changed(address),
      onBehind: (address) => this.collectionSync.foundBehind(address),
      onMissed: (address, coordinator, ageMs) => this.collectionSync.foundMissed(address, coordinator, ageMs),
      isArriving: (address) => this.collectionSync.isArriving(address),
      inSyncCopies: (address, enough) => this.collectionSync.inSyncCopies(address, enough),
      hasWritesOf: (address, member) => {
        const slot = slotOfAddress(address);
        if (!placement.near.row(slot).includes(member))
          return this.status.reachable(member) && !parts.currentSlots.suspects(slot).includes(member);
        return this.routes.freshnessOf(slot) === 'current' || this.collectionSync.wasComparedWith(address, member);
      },
      onMisplacedHint: () => parts.formerSlots.wake(),
      isApart: (slot) => this.routes.freshnessOf(slot) !== 'current',
    };
    const { routes, fence, ids, traces, across, collectionSync, slotComparison, watch } = this;
    this.waitingMerges = new WaitingMerges(parts.engine, effects);
    const ofMachines = { status, routes, fence, waitingMerges: this.waitingMerges, ids, traces, spread, across };
    const stage = { ...parts, ...effects, ...ofMachines };
    const isOverloaded = (): boolean => this.inFlight > IN_FLIGHT_MAX;
    this.local = new Coordination({ ...stage, changes, collectionSync, slotComparison, watch, bypasses, isOverloaded });
    this.decisions = this.local.writes.decisions;
    this.router = new CoordinatorRouter(stage, this.local);
    this.readRouter = new ReadRouter(stage);
    this.writes = this.local.writes.batches;
    this.reads = this.readRouter.batches;
    this.preReads = this.local.reads.preReads;
    this.replicaRequests = new ReplicaRequests({ ...stage, reads: this.reads }, watch);
    this.gateway = new DatacenterGateway(stage, this.router, this.readRouter);
    const { gateway, router, readRouter, local } = this;
    this.toHome = new HomeRequests({ ...stage, gateway, router, readRouter });
    this.forwarded = new ForwardedRequests(
      { ...stage, changes },
      local,
      new RemoteRequests({ ...stage, gateway, local }),
    );
    this.bulkLoads = new BulkLoads(parts, {
      ...effects,
      isCurrent: (slot) => routes.freshnessOf(slot) === 'current',
      hasEvents: () => messaging.events.isOn,
    });
    const { events, waitingClients, tracking } = messaging;
    const { invalidations } = tracking;
    const isServing = (node: string): boolean =>
      (node === self || status.reachable(node)) && !reportsRebuild(status.healthOf(node));
    const expiries = new ExpiryReports({ ...parts, events, invalidations, isServing });
    parts.expiry.listener = expiries;
    parts.keeper.onReplaceExpiring = (address, record) => expiries.replaced(address, record);
    parts.keeper.onDrop = (address) => invalidations.stored(address, undefined);
    parts.keeper.onPut = (address, state) => {
      waitingClients.stored(address);
      invalidations.stored(address, state);
    };
  }

  /** The number of unanswered requests of this node as entry node and as coordinator. A write counts once per role. */
  get inFlight(): number {
    return this.reads.unanswered + this.router.inFlight + this.local.inFlight;
  }

  /** Like `MemberStatus.reachable`, but the target may also be a data centre. */
  reachable(target: string): boolean {
    const datacenter = datacenterOf(target);
    return datacenter === undefined ? this.status.reachable(target) : this.across.isReachable(datacenter);
  }
}
