/**
 * Assigns the roles in a write. It only decides, and sends no messages. Invariants: a node has at most one role in a
 * request. A fallback is taken only in sloppy mode, only if it is reachable now, and never twice.
 */
import { remainingMs } from '../../deadline-queue.ts';
import type { Millis, Reachability } from '../../effects.ts';
import type { Consistency, Durability, NodeId, ReplicateMessage } from '../../wire/messages.ts';
import type { WriteBatchRequest } from './write-batch.ts';
import type { Place, WriteEntry } from './write-entry.ts';

const NOBODY: readonly NodeId[] = [];

/** Chooses who is to hold the write: each owner that is reachable now, or else the next fallback in its place. */
export function assignRoles(entry: WriteEntry, self: NodeId, reach: Reachability): void {
  const { tally } = entry;
  tally.reset(entry.request.consistency, entry.rowPlaces);
  entry.nextFallback = 0;
  const own = entry.placeOfOwner(self);
  for (let i = 0; i < entry.placeCount; i++) {
    const place = entry.place(i);
    if (place !== own) place.ownerState = reach.reachable(place.owner) ? 'planned' : 'none';
  }
  const mine = own ?? takeFallbackRole(entry, self);
  const durable = localDurability(entry.request.consistency) === 'sync';
  tally.expect(self, own === undefined ? 'fallback' : 'owner', durable, mine.index);
  for (let i = 0; i < entry.placeCount; i++) {
    const place = entry.place(i);
    if (place !== own) assignPlace(entry, place, self, reach);
  }
}

/** Assigns roles by the current ring. A node that has acknowledged the write need not be sent it again. */
export function reassignRoles(entry: WriteEntry, request: WriteBatchRequest, self: NodeId, reach: Reachability): void {
  const stored = entry.storedAtOwners();
  entry.reroute(request);
  const isOwner = entry.placeOfOwner(self) !== undefined;
  assignRoles(entry, self, reach);
  for (let i = 0; i < entry.placeCount; i++) {
    const place = entry.place(i);
    if (place.owner === self) place.ownerState = entry.selfState;
    // The copy that the coordinator holds as an owner does not count as a hint for another owner.
    else if (!isOwner && place.fallback === self) {
      place.fallback = undefined;
      assignPlace(entry, place, self, reach);
    }
    if (stored.includes(place.owner)) place.ownerState = 'stored';
  }
  if (!isOwner || entry.selfState === 'lost') entry.tally.lose(self);
  for (const node of stored) entry.tally.acknowledge(node);
}

/** The next fallback for the place that can be reached and has no role yet; the tally expects it from now on. */
export function takeFallback(entry: WriteEntry, place: Place, self: NodeId, reach: Reachability): NodeId | undefined {
  const {
    holders: { fallbacks },
    consistency,
  } = entry.request;
  if (!entry.sloppy) return undefined;
  while (entry.nextFallback < fallbacks.length) {
    const node = fallbacks[entry.nextFallback++] as NodeId;
    if (node === self || entry.placeOfOwner(node) !== undefined || !reach.reachable(node)) continue;
    const durable = remoteDurability(consistency) === 'sync';
    if (entry.tally.expect(node, 'fallback', durable, place.index)) return node;
  }
  return undefined;
}

/** The owners whose hints go into the same batch as the local write. */
export function hintsOfTheBatch(entry: WriteEntry, self: NodeId): readonly NodeId[] {
  let hintFor: NodeId[] | undefined;
  for (let i = 0; i < entry.placeCount; i++) {
    const place = entry.place(i);
    const absent = place.ownerState === 'none' && place.fallback === undefined;
    if (!absent && place.fallback !== self) continue;
    place.hinted = true;
    hintFor ??= [];
    hintFor.push(place.owner);
  }
  return hintFor ?? NOBODY;
}

/** The records on their way to an owner, or to a fallback with the owner that the hint is for. */
export function replicateMessage(
  entry: WriteEntry,
  hintFor: NodeId | undefined,
  now: Millis,
  ringEpoch = entry.request.header.ringEpoch,
): ReplicateMessage {
  const { stream, header, consistency } = entry.request;
  return {
    kind: 'replicate',
    stream,
    header: { ...header, ringEpoch, remainingMs: remainingMs(entry.deadline, now) },
    purpose: 'write',
    hintFor,
    durability: remoteDurability(consistency),
    items: entry.items,
  };
}

/** DW=1 is met by the coordinator's own sync; only a larger one makes the others sync too. */
export function localDurability(consistency: Consistency): Durability {
  return consistency.dw > 0 ? 'sync' : consistency.durability;
}

function remoteDurability(consistency: Consistency): Durability {
  return consistency.dw > 1 ? 'sync' : consistency.durability;
}

/** The coordinator is a fallback itself: its copy is a hint, for the first absent owner or else for the primary. */
function takeFallbackRole(entry: WriteEntry, self: NodeId): Place {
  const before = entry.placeOfFallback(self);
  if (before !== undefined) return before;
  let chosen = entry.place(0);
  for (let i = entry.placeCount - 1; i >= 0; i--) if (entry.place(i).ownerState === 'none') chosen = entry.place(i);
  chosen.fallback = self;
  return chosen;
}

function assignPlace(entry: WriteEntry, place: Place, self: NodeId, reach: Reachability): void {
  const reachable = place.ownerState === 'planned';
  const durable = remoteDurability(entry.request.consistency) === 'sync';
  if (reachable) entry.tally.expect(place.owner, 'owner', durable, place.index);
  if (place.fallback === self) return;
  place.fallback = reachable ? undefined : takeFallback(entry, place, self, reach);
  place.fallbackState = place.fallback === undefined ? 'none' : 'planned';
}
