/**
 * The state machines that every database needs: gossip, the health of members, the settings of keyspaces, and changes of
 * the ring. They know the databases only as participants of the driver.
 */
import type { Engine } from '@kvd/lsm';
import {
  type Consistency,
  type GossipMessage,
  type GossipReplyMessage,
  type HybridTime,
  Membership,
  type MemberView,
  type Message,
} from '@kvd/replication';
import type { AgreedClock } from '../peers/agreed-clock.ts';
import type { MemberVersions } from '../peers/member-versions.ts';
import { SlowMembers } from '../peers/slow-members.ts';
import { isReply, type Transport } from '../peers/transport.ts';
import type { Scheduler } from '../resources/scheduler.ts';
import type { Timers } from '../runtime/runtime.ts';
import type { Access } from '../settings/access.ts';
import type { ForcedRing } from './consensus/forced-ring.ts';
import { RingAdmin } from './consensus/ring-admin.ts';
import { type RingChangeParts, RingChanges } from './consensus/ring-changes.ts';
import { Driver, type Participant } from './driver/driver.ts';
import { STREAM_BACKGROUND } from './driver/stream-ids.ts';
import { ClosedDatabases } from './databases/closed-databases.ts';
import { OrderedChanges } from './keyspaces/ordered-changes.ts';
import type { TableChange } from './keyspaces/registry.ts';
import { KeyspaceSpread, type SpreadDone } from './keyspaces/spread.ts';
import type { KnownIncarnations } from './known-incarnations.ts';
import { isSameAddress, whereabouts } from './member-addresses.ts';
import { MemberStatus } from './member-status.ts';
import type { PlacementChanged } from './placement.ts';
import { PrimaryRamp } from './primary-ramp.ts';
import { Protection } from './protection.ts';
import { reportsRebuild } from './replicas/rebuild-progress.ts';
import type { StableTime } from './replicas/stable-time.ts';

export interface ClusterParts extends RingChangeParts {
  readonly incarnation: number;
  /** See MemberDigest. */
  readonly life: number;
  readonly engine: Engine;
  readonly access: Access;
  readonly scheduler: Scheduler;
  readonly clock: AgreedClock;
  readonly forced: ForcedRing;
  readonly stable: StableTime;
  readonly incarnations: KnownIncarnations;
  readonly transport: Transport;
  readonly versions: MemberVersions;
  /** Takes the next `count` times of this node's hybrid clock, and returns the first. */
  readonly hybridNow: (count?: number) => HybridTime;
  /** Whether the engine takes no more writes. */
  readonly failed: () => boolean;
  /** Called, perhaps repeatedly, once every other member has said what it knows of this node. */
  readonly onAllHeard: () => void;
  /** Called when a member knows a later incarnation of this node than the one it runs with. */
  readonly onNewerSelf: (incarnation: number, life: number) => void;
  /** Called when the other members have reached this stable time without this directory, so that it is an old copy. */
  readonly onOutdated: (stable: HybridTime) => void;
}

const MESSAGE_KINDS =
  'gossip gossip-reply health health-reply keyspaces keyspaces-reply force ring ring-reply ring-vote ring-vote-reply';

export class Cluster implements Participant {
  readonly driver: Driver;
  readonly status: MemberStatus;
  readonly primaries: PrimaryRamp;
  readonly membership: Membership;
  readonly keyspaces: KeyspaceSpread;
  readonly orderedChanges: OrderedChanges;
  readonly closedDatabases: ClosedDatabases;
  readonly protection: Protection;
  readonly changes: RingChanges;
  readonly ringAdmin: RingAdmin;
  readonly #parts: ClusterParts;

  constructor(parts: ClusterParts) {
    const { self, config, runtime, placement, transport, scheduler } = parts;
    const driver = new Driver(self, runtime, transport);
    const { now, run, send, wakeAt } = driver;
    const nextStream = (): number => driver.nextStream(STREAM_BACKGROUND);
    this.#parts = parts;
    this.driver = driver;
    const timers: Timers = {
      defer: (event) => runtime.timers.defer(event),
      clear: (timer) => runtime.timers.clear(timer),
      set: (delayMs, event) => runtime.timers.set(delayMs, () => run(event)),
    };
    const slow = new SlowMembers({
      ...{ self, send, nextStream, timers, clock: runtime.clock, cpu: runtime.cpu, log: runtime.log },
      limitMinMs: config.slowMemberMs,
      // A node without clients of its own learns in this way that requests are late.
      sampled: (tookMs, nowMs) => scheduler.clients.noteSmallAnswer(tookMs, nowMs),
      spare: (nowMs) => scheduler.clients.spare(nowMs),
      hasUnread: (member) => transport.hasUnread(member),
      changed: (slowed) => {
        if (slowed.length > 0) driver.tell((participant, at) => participant.slowed?.(slowed, at));
      },
    });
    this.status = new MemberStatus(parts, () => this.membership, slow);
    const [{ clock }, { clients }] = [runtime, scheduler];
    this.primaries = new PrimaryRamp({
      self,
      clock,
      timers,
      clients,
      status: this.status,
      currentSlots: parts.currentSlots,
    });
    const reachable = (node: string): boolean => this.status.reachable(node);
    const shared = { self, now, run, nextStream, reachable, out: { send, wakeAt }, random: runtime.random };
    this.membership = new Membership({ ...shared, ...this.#gossipOptions() });
    this.keyspaces = new KeyspaceSpread({
      ...shared,
      registry: parts.keyspaces,
      hasLostData: () => parts.copies.hasLostData,
      onCaughtUp: (from) => {
        if (this.status.healthOf(from) !== '') parts.clusterState.heard(from, !this.status.isKnownToRebuild(from));
      },
      others: () => placement.ring.members.map(({ id }) => id).filter((id) => id !== self),
    });
    const { timeoutMs } = config.consistency as Consistency;
    const table = {
      registry: parts.keyspaces,
      change: (change: TableChange, done: SpreadDone) => this.keyspaces.change(change, timeoutMs, done),
    };
    // A turn takes up to three rounds, and each may wait for a silent member until its timeout.
    this.orderedChanges = new OrderedChanges({
      ...table,
      reachable,
      clock,
      timers,
      patienceMs: 3 * timeoutMs,
      obstacle: () => parts.clusterState.obstacle,
    });
    this.closedDatabases = new ClosedDatabases(table);
    this.protection = new Protection({ ...table, config, access: parts.access, ring: () => placement.ring });
    const addressOf = (id: string): MemberView | undefined => {
      const member = this.membership.member(id);
      return member?.heartbeat === 0 ? undefined : member;
    };
    this.changes = new RingChanges({ ...shared, parts, addressOf });
    this.ringAdmin = new RingAdmin(
      { ...parts, ...driver, status: this.status, changes: this.changes },
      this.membership,
    );
    driver.participants.push(this);
    driver.onPause = () => parts.currentSlots.paused();
    driver.handle(MESSAGE_KINDS, (from, message) => run(() => this.#receive(from, message, now())));
  }

  #gossipOptions() {
    const { self, config, placement, currentSlots, stable, incarnation, life, ...parts } = this.#parts;
    const { participants } = this.driver;
    // A single node hears from no peer, so no peer can vouch for its directory.
    const unheard = new Set(placement.ring.members.map(({ id }) => id).filter((id) => id !== self));
    const members = whereabouts(placement.ring, config);
    // Use the address at which others reach this node: it may listen on 0.0.0.0.
    const { host, port, peerPort } = members.find(({ id }) => id === self) ?? config;
    return {
      self: { id: self, host, port, peerPort, incarnation, life },
      members,
      options: { gossipIntervalMs: config.gossipIntervalMs },
      knownLife: (id: string) => parts.incarnations.lifeOf(id),
      onChange: (member: MemberView, before: MemberView | undefined) => this.#memberChanged(member, before),
      keeping: (to: string) => participants.flatMap((participant) => participant.keeping?.(to) ?? []),
      onKeeping: (from: string, keeping: readonly string[], now: number) => {
        unheard.delete(from);
        // Do not wait for nodes that are no longer members.
        for (const id of unheard) if (placement.ring.member(id) === undefined) unheard.delete(id);
        if (unheard.size === 0) parts.onAllHeard();
        for (const participant of participants) participant.keepingReported?.(from, keeping, now);
      },
      curious: () => [
        ...currentSlots.toAsk(),
        ...placement.ring.members.flatMap(({ id }) => (stable.isOutdated(id) ? id : [])),
      ],
      keyspaces: () => parts.keyspaces.table.digest(),
      stability: () => stable.tell(),
      onNewerSelf: parts.onNewerSelf,
    };
  }

  #memberChanged(member: MemberView, before: MemberView | undefined): void {
    const [{ self, placement, transport, incarnations }, now] = [this.#parts, this.driver.now()];
    const { id, incarnation, life, health } = member;
    const hasRebuildChanged = reportsRebuild(health) !== reportsRebuild(before?.health);
    if (health !== before?.health) this.status.changed();
    if (hasRebuildChanged) this.status.rebuildChangedMs = now;
    if (id === self) {
      // Gossip would take seconds, during which nodes would choose different coordinators.
      for (const { id: peer } of hasRebuildChanged ? placement.near.members : [])
        if (transport.reachable(peer)) this.driver.run(() => this.membership.reachable(peer));
      return;
    }
    if (before !== undefined && !isSameAddress(member, before)) {
      transport.redial(id);
      this.changes.newsOfMember(now);
    }
    incarnations.note(id, { incarnation, life });
    for (const participant of this.driver.participants) participant.memberChanged?.(member, before, now);
  }

  #receive(from: string, message: Message, now: number): void {
    if (isReply(message)) this.status.slow.answered(from, message.stream);
    switch (message.kind) {
      case 'gossip':
      case 'gossip-reply':
        return this.#gossiped(from, message, now);
      case 'keyspaces':
      case 'keyspaces-reply':
        return this.keyspaces.receive(from, message);
      case 'health':
        this.status.slow.receive(from, message);
        for (const participant of this.driver.participants) participant.probed?.(from, message);
        return;
      case 'force':
        return this.#parts.forced.take(message);
      case 'ring':
      case 'ring-reply':
      case 'ring-vote':
      case 'ring-vote-reply':
        return this.changes.receive(from, message, now);
    }
  }

  #gossiped(from: string, message: GossipMessage | GossipReplyMessage, now: number): void {
    const { stable } = this.#parts;
    const isOutdated = stable.isOutdatedBy(message);
    // First, so that the reply shows that this node knows the sender's stable time.
    if (!isOutdated) stable.heard(from, message);
    this.membership.receive(from, message, now);
    this.status.heard(from);
    this.changes.heard(from, message.ringEpoch, now);
    this.keyspaces.heard(from, message);
    // A node with a new directory is behind only until it has heard this one.
    if (message.kind === 'gossip' && stable.isOutdated(from)) this.membership.reachable(from);
    if (!isOutdated) return;
    this.driver.stopRequests();
    this.#parts.onOutdated(message.stable);
  }

  /** Reports that the connection to a peer has opened or closed. */
  linkChanged(node: string, isOpen: boolean): void {
    this.status.changed();
    this.driver.tell((each, now) => (isOpen ? each.connected?.(node, now) : each.disconnected?.(node, now)));
  }

  /** Reports that the connection that carries the node's requests has opened or closed. */
  callerChanged(node: string, isThere: boolean): void {
    this.status.calledBy(node, isThere ? this.driver.now() : undefined);
    this.driver.tell((participant, now) => participant.calledBy?.(node, isThere, now));
  }

  /** Reports that the node has announced long work. */
  busy(node: string): void {
    if (!this.driver.isStopped) this.driver.run(() => this.status.slow.busy(node));
  }

  connected(node: string, now: number): void {
    const { currentSlots, placement, transport } = this.#parts;
    currentSlots.linked(node, 'to');
    this.membership.reachable(node);
    if (placement.remoteDatacenterOf(node) === undefined) this.status.slow.connected(node, transport.incarnation(node));
    this.keyspaces.connected(node);
    this.changes.connected(node, now);
  }

  disconnected(node: string, now: number): void {
    this.status.lost(node);
    this.status.slow.disconnected(node);
    this.#parts.currentSlots.lost(node, 'to', now);
    this.#parts.copies.lostTouch(node);
    this.keyspaces.unreachable(node);
    this.changes.unreachable(node, now);
  }

  /** Without that connection, the node acts without this one. */
  calledBy(node: string, isThere: boolean, now: number): void {
    if (!isThere) return this.#parts.currentSlots.lost(node, 'from', now);
    this.#parts.currentSlots.linked(node, 'from');
    if (this.status.reachable(node)) this.membership.reachable(node);
  }

  ringChanged(change: PlacementChanged, now: number): void {
    this.#parts.currentSlots.ringChanged(change.near, now);
    this.membership.membersChanged(change.after.members, now);
    // Members that have left are told as well, before their links are closed.
    this.changes.ringChanged(change, now);
    this.#parts.transport.refresh();
  }

  resumed(): void {
    for (const peer of this.#parts.currentSlots.toAsk()) this.membership.reachable(peer);
  }

  tick(now: number): void {
    this.membership.tick(now);
    this.keyspaces.tick(now);
    this.changes.tick(now);
    this.#parts.clusterState.tick(now);
  }

  stop(): void {
    this.orderedChanges.stop();
    this.keyspaces.stop();
    this.changes.stop();
    this.ringAdmin.stop();
    this.primaries.stop();
    this.status.stop();
  }
}
