/** The machines that work behind the requests, as this node configures them: membership, handoff, anti-entropy. */
import {
  AntiEntropy,
  type AntiEntropyDependencies,
  datacenterOf,
  HintedHandoff,
  type HandoffDependencies,
  hintTargetOf,
  Membership,
  type Message,
  SLOT_MAX,
} from '@kvd/replication';
import { reportsRebuild, takesWrites } from '../../cluster/replicas/rebuild-progress.ts';
import { ScheduledTicks } from '../maintenance/scheduled-ticks.ts';
import { ownSlots, slotsToCompare } from '../../cluster/replicas/shared-slots.ts';
import { isSameAddress, whereabouts } from '../../cluster/member-addresses.ts';
import type { DriverParts } from './driver-parts.ts';
import { STREAM_BACKGROUND, streamKind } from '../../cluster/driver/stream-ids.ts';

/** What all three need of the driver. */
export type BackgroundNeeds = HandoffDependencies &
  Pick<AntiEntropyDependencies, 'reach'> & {
    readonly now: () => number;
    /** Runs the event as a step of the background scheduler. */
    readonly inBackground: (event: (now: number) => void) => void;
    /** Called when what a member, or this node, says of its health has changed. */
    readonly changed: () => void;
    /** Called when a member, or this node, has begun or ended a rebuild. */
    readonly rebuildChanged: (member: string) => void;
    /** Called when the member has announced a new address. */
    readonly moved: (member: string) => void;
  };

/** Call `tickInBackground` and `settle` whenever the node's alarm rings. */
export function backgroundMachines(parts: DriverParts, needs: BackgroundNeeds) {
  const { self, config, placement, copies, currentSlots, stable } = parts;
  const shared = slotsToCompare(placement, copies);
  const bypassedUntilMs = new Map<string, number>();
  /**
   * Notes a write that this node coordinates instead of a reachable first owner, because the entry node could not reach
   * that owner or found it slow. The first owner is notified before any client is answered, as if a hint for it were kept
   * here until `untilMs`. Otherwise it would build on its own copy, which may lack the write (decision 0010).
   */
  const bypasses = (firstOwner: string, untilMs: number): void => {
    bypassedUntilMs.set(firstOwner, Math.max(untilMs, bypassedUntilMs.get(firstOwner) ?? 0));
    membership.keepsFor(firstOwner);
  };
  const keeping = (): string[] => {
    for (const [node, untilMs] of bypassedUntilMs) if (untilMs <= needs.now()) bypassedUntilMs.delete(node);
    return [...new Set([...needs.store.hintTargets(), ...bypassedUntilMs.keys()])];
  };
  // A bypass concerns the bypassed primary alone. Other primaries would needlessly pre-read.
  const keepingForNodes = (to: string): string[] => {
    const hinted = needs.store.hintTargets();
    return keeping().filter(
      (target) => datacenterOf(target) === undefined && (target === to || hinted.includes(target)),
    );
  };
  // A single node hears from no peer, so no peer can vouch for its directory.
  const unheard = new Set(placement.ring.members.map(({ id }) => id).filter((id) => id !== self));
  const members = whereabouts(placement.ring, config);
  // Use the address at which others reach this node: it may listen on 0.0.0.0.
  const { host, port, peerPort } = members.find(({ id }) => id === self) ?? config;
  const membership = new Membership({
    ...needs,
    self: { id: self, host, port, peerPort, incarnation: parts.incarnation, life: parts.life },
    members,
    options: { gossipIntervalMs: config.gossipIntervalMs },
    knownLife: (id) => parts.incarnations.lifeOf(id),
    onChange: (member, before) => {
      const { id, incarnation, life, health } = member;
      if (health !== before?.health) needs.changed();
      if (reportsRebuild(health) !== reportsRebuild(before?.health)) needs.rebuildChanged(id);
      if (id === self) return;
      if (before !== undefined && !isSameAddress(member, before)) needs.moved(id);
      parts.incarnations.note(id, { incarnation, life });
      // While the member was being rebuilt, it refused anti-entropy.
      if (reportsRebuild(before?.health) && !reportsRebuild(health)) antiEntropy.memberReturned(id, needs.now());
      if (takesWrites(before?.health) || !takesWrites(health)) return;
      handoff.takesWritesAgain(id, needs.now());
      const datacenter = placement.ring.member(id)?.datacenter;
      if (datacenter !== undefined) handoff.takesWritesAgain(hintTargetOf(datacenter), needs.now());
    },
    keeping: keepingForNodes,
    onKeeping: (from, keeping, now) => {
      unheard.delete(from);
      // Do not wait for nodes that are no longer members.
      for (const id of unheard) if (placement.ring.member(id) === undefined) unheard.delete(id);
      if (unheard.size === 0) parts.onAllHeard();
      if (!currentSlots.reported(from, keeping, now)) return;
      for (const { peer } of shared()) antiEntropy.memberReturned(peer, now);
    },
    curious: () => [
      ...currentSlots.toAsk(),
      ...placement.ring.members.flatMap(({ id }) => (stable.isOutdated(id) ? id : [])),
    ],
    keyspaces: () => parts.keyspaces.table.digest(),
    stability: () => stable.tell(),
    onNewerSelf: (incarnation, life) => parts.onNewerSelf(incarnation, life),
  });
  const ticks = { ...needs, wakeAt: (at: number) => needs.out.wakeAt(at) };
  const outOf = (own: ScheduledTicks): BackgroundNeeds['out'] => ({ ...needs.out, wakeAt: (at) => own.wakeAt(at) });
  const antiEntropyTicks = new ScheduledTicks(ticks, (now) => antiEntropy.tick(now));
  const handoffTicks = new ScheduledTicks(ticks, (now) => handoff.tick(now));
  // The scheduler paces both machines, so they need no pauses of their own.
  const antiEntropy: AntiEntropy = new AntiEntropy({
    ...needs,
    out: outOf(antiEntropyTicks),
    store: parts.backgroundStore,
    self,
    peers: shared,
    ringEpoch: () => placement.ring.epoch,
    hasMoved: (slot, epoch) => placement.isOutdated(slot, epoch),
    ownSlots: () => ownSlots(placement.ring, self),
    options: { intervalMs: config.antiEntropyIntervalMs, pauseMs: 0 },
    filling: copies,
    onFetched: (page) => parts.transferMeter.add(page),
    tables: {
      isSupported: () => true,
      read: (request, done) => parts.tables.read(request, (page) => needs.inBackground(() => done(page))),
      merge: (page, done, spans) => parts.tables.merge(page, (error) => needs.inBackground(() => done(error)), spans),
    },
    isFar: (peer) => placement.near.member(peer) === undefined,
    lanesTo: (peer) => lanesFor(parts.transport.roundTripMs(peer)),
    throttle: parts.throttle,
    awaitsComparison: () => !copies.areInSync(0, SLOT_MAX),
    onCompared: (peer, sinceMs) => stable.compared(peer, sinceMs),
    onAgreed: ({ peer, fromSlot, toSlot, sinceMs }) => {
      // Empty replicas must not vouch for each other.
      if (parts.clusterState.isWaiting) return;
      copies.agreed(peer, fromSlot, toSlot);
      currentSlots.agreed(peer, fromSlot, toSlot, sinceMs);
    },
  });
  const handoff: HintedHandoff = new HintedHandoff({ ...needs, out: outOf(handoffTicks), options: { pauseMs: 0 } });
  return {
    membership,
    handoff,
    antiEntropy,
    bypasses,
    tickInBackground: (now: number) => {
      handoffTicks.rang(now);
      antiEntropyTicks.rang(now);
    },
    settle: (now: number) => stable.advance(now, keeping, shared()),
  };
}

/**
 * Whether the message belongs to handoff or anti-entropy. Comparisons that a client waits for use the same kinds of
 * message, but not a background stream.
 */
export function isBackgroundWork(message: Message): boolean {
  switch (message.kind) {
    case 'replicate':
      return message.purpose === 'handoff' || message.purpose === 'exchange';
    case 'exchange-leaves':
    case 'exchange-leaves-reply':
    case 'exchange-keys':
    case 'exchange-keys-reply':
    case 'exchange-table':
    case 'exchange-table-reply':
    case 'exchange-ranges':
    case 'exchange-ranges-reply':
      return streamKind(message.stream) === STREAM_BACKGROUND;
    default:
      return false;
  }
}

/** Building and merging a page of records takes about 10 ms. Enough lanes are used to fill one round trip. */
const PAGE_MS = 10;
const LANES_MAX = 12;

function lanesFor(roundTripMs = 0): number {
  return Math.max(1, Math.min(LANES_MAX, Math.ceil(roundTripMs / PAGE_MS)));
}
