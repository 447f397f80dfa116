/** The machines that repair replicas in the background: hinted handoff and anti-entropy. */
import {
  AntiEntropy,
  type AntiEntropyDependencies,
  datacenterOf,
  type HandoffDependencies,
  HintedHandoff,
  hintTargetOf,
  type Membership,
  type MemberView,
  type Message,
  SLOT_MAX,
} from '@kvd/replication';
import { STREAM_BACKGROUND, streamKind } from '../../cluster/driver/stream-ids.ts';
import { HINTS_GAP_MS } from '../../cluster/replicas/current-slots.ts';
import { reportsRebuild, takesWrites } from '../../cluster/replicas/rebuild-progress.ts';
import { ownSlots, slotsToCompare } from '../../cluster/replicas/shared-slots.ts';
import { ScheduledTicks } from '../maintenance/scheduled-ticks.ts';
import type { DriverParts } from './driver-parts.ts';

/** The scheduler ends a batch earlier if the node is short of time. */
const HINTS_PER_BATCH = 256;

/** What both need of the driver. */
export type BackgroundNeeds = HandoffDependencies &
  Pick<AntiEntropyDependencies, 'reach'> & {
    readonly now: () => number;
    /** Runs the event as a step of the background scheduler. */
    readonly inBackground: (event: (now: number) => void) => void;
    readonly membership: Membership;
  };

/** Call `tick` whenever the node's alarm rings. */
export function backgroundMachines(parts: DriverParts, needs: BackgroundNeeds) {
  const [{ self, config, placement, copies, currentSlots, stable }, { membership }] = [parts, needs];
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
    // Late writes become hints for the other owners, so none of them may build on its own copy alone.
    if (parts.lateWrites.pending > 0) return [to];
    const hinted = needs.store.hintTargets();
    return keeping().filter(
      (target) => datacenterOf(target) === undefined && (target === to || hinted.includes(target)),
    );
  };
  parts.keyspaces.onChange(() => {
    if (parts.lateWrites.pending > 0) for (const { id } of placement.near.members) membership.keepsFor(id);
  });
  const memberChanged = ({ id, health }: MemberView, before: MemberView | undefined, now: number): void => {
    // While the member was being rebuilt, it refused anti-entropy.
    if (reportsRebuild(before?.health) && !reportsRebuild(health)) antiEntropy.memberReturned(id, now);
    if (takesWrites(before?.health) || !takesWrites(health)) return;
    handoff.takesWritesAgain(id, now);
    const datacenter = placement.ring.member(id)?.datacenter;
    if (datacenter !== undefined) handoff.takesWritesAgain(hintTargetOf(datacenter), now);
  };
  const keepingReported = (from: string, targets: readonly string[], now: number): void => {
    if (currentSlots.reported(from, targets, now))
      for (const { peer } of shared()) antiEntropy.memberReturned(peer, now);
  };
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
    areHintsMoving: (peer) =>
      needs.now() < Math.max(currentSlots.hintsCameMs, handoff.deliveredMs(peer)) + HINTS_GAP_MS,
    onCompared: (peer, sinceMs) => stable.compared(peer, sinceMs),
    onAgreed: ({ peer, fromSlot, toSlot, sinceMs }) => {
      // Empty replicas must not vouch for each other.
      if (parts.clusterState.isWaiting) return;
      copies.agreed(peer, fromSlot, toSlot);
      currentSlots.agreed(peer, fromSlot, toSlot, sinceMs);
    },
  });
  const handoff: HintedHandoff = new HintedHandoff({
    ...needs,
    out: outOf(handoffTicks),
    options: { pauseMs: 0, batchCount: HINTS_PER_BATCH },
  });
  return {
    handoff,
    antiEntropy,
    bypasses,
    memberChanged,
    keeping: keepingForNodes,
    keepingReported,
    tick: (now: number) => {
      handoffTicks.rang(now);
      antiEntropyTicks.rang(now);
      stable.advance(now, keeping, shared(), () => parts.replica.intents.oldestTime);
    },
  };
}

/**
 * Whether the message belongs to handoff or anti-entropy. Comparisons that a client waits for use the same kinds of
 * message, but not a background stream.
 *
 * While a membership change moves slots, leaves are compared at once, and do not queue behind its transfers. That is cheap,
 * and until it is done a primary may have to read before each write (current-slots.ts).
 */
export function isBackgroundWork(message: Message, areSlotsMoving: boolean): boolean {
  switch (message.kind) {
    case 'replicate':
      return message.purpose === 'handoff' || message.purpose === 'exchange';
    case 'exchange-leaves':
    case 'exchange-leaves-reply':
      return !areSlotsMoving && streamKind(message.stream) === STREAM_BACKGROUND;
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
