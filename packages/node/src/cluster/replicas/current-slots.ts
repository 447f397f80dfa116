/**
 * Tracks the slots for which this node's copy is current: it lacks no write that was acknowledged elsewhere, so a write
 * may build on the local copy alone. See decision 0010.
 *
 * A write misses this node only if its coordinator cannot reach this node, or gets no answer in time. Then a hint for
 * it is kept somewhere, unless the coordinator was lost first; and other owners may hold the write. So a slot is
 * current while
 * - every member near it (its owners, and as many fallbacks) is linked in both directions: else it may act alone;
 * - no linked member keeps hints for an owner of the slot, or has not said yet that it keeps none;
 * - every other owner was compared with, in an exchange that began after the last of these had come true again.
 *
 * No condition is assumed to still hold: a lost link, even for a moment, resets all three. While all is well, the check
 * only reads a few numbers.
 *
 * A pause of this node, or a replicated write that it rejects, also calls for a new comparison. A coordinator that
 * bypasses a reachable but slow primary notifies it before answering the client (`background-machines.ts`), so that the
 * primary pre-reads too.
 */
import { preferenceList, type Ring, SLOT_COUNT } from '@kvd/ring';
import type { RingChanged } from '../placement.ts';

/** A delivery of hints has ended or stalled after this long without a batch. */
export const HINTS_GAP_MS = 2000;
const NOBODY: ReadonlySet<string> = new Set();

/** `to`: this node has dialled; `from`: the peer has. Each node sends its requests on the link that it dialled. */
export type LinkDirection = 'to' | 'from';

interface Peer {
  readonly id: string;
  to: boolean;
  from: boolean;
  /** The nodes that the peer keeps hints for, as reported since it was linked; undefined if it has not reported. */
  keeping: ReadonlySet<string> | undefined;
  /** It was away, and what may have been written without this node has not been asked for. */
  wasAway: boolean;
  /** An exchange counts for slots near this peer only when it began later, monotonic ms. */
  upsetMs: number;
}

/** The times of the last exchanges under an earlier ring: `width` entries per slot, in the order of `holders`. */
interface Agreements {
  readonly holders: readonly string[];
  readonly agreedMs: Float64Array;
  readonly width: number;
}

export class CurrentSlots {
  /** Rises whenever an answer of `isCurrent` or `suspects` may have changed. */
  version = 0;
  /** When another node last delivered hints to this one, monotonic ms. */
  hintsCameMs: number = -Infinity;
  #ring: Ring;
  readonly #self: string;
  readonly #peers = new Map<string, Peer>();
  /** Per slot and holder, when the exchange that agreed on it had begun. */
  #agreedMs: Float64Array;
  #width: number;
  /** By slot, when this node heard that the slot moves. */
  readonly #movedMs = new Float64Array(SLOT_COUNT).fill(-Infinity);
  /** By slot, when a write was last sent here and not taken. */
  readonly #missedMs = new Map<number, number>();
  /** Peers that are not linked, have not reported, or keep any hints. */
  #troubled: readonly Peer[] = [];
  /** The latest `upsetMs` of all peers. */
  #upsetMs = -Infinity;

  constructor(ring: Ring, self: string) {
    this.#ring = ring;
    this.#self = self;
    this.#width = widthOf(ring);
    this.#agreedMs = new Float64Array(SLOT_COUNT * this.#width).fill(-Infinity);
    for (const { id } of ring.members) if (id !== self) this.#peers.set(id, newPeer(id));
    this.#findTroubled();
  }

  /**
   * Keeps what is known about the owners. If this node was already an owner, it also has whatever a new owner has: the
   * new owner gets its data from the others, and takes the same writes.
   */
  ringChanged({ before, after, runs }: RingChanged, nowMs: number): void {
    const [agreedMs, width] = [this.#agreedMs, this.#width];
    this.#ring = after;
    this.#width = widthOf(after);
    if (this.#width !== width) this.#agreedMs = new Float64Array(SLOT_COUNT * this.#width).fill(-Infinity);
    const changed = this.#width === width ? runs : [{ from: 0, to: SLOT_COUNT - 1 }];
    for (const { from, to } of changed) {
      for (let slot = from; slot <= to;) {
        const last = Math.min(to, before.run(slot).to, after.run(slot).to);
        this.#carryOver(slot, last, { holders: before.holders(slot), agreedMs, width });
        slot = last + 1;
      }
    }
    for (const { from, to, after: run } of runs)
      if (run.move?.phase === 'filling') this.#movedMs.fill(nowMs, from, to + 1);
    const members = new Set(after.members.map(({ id }) => id));
    for (const id of this.#peers.keys()) if (!members.has(id)) this.#peers.delete(id);
    for (const id of members) if (id !== this.#self && !this.#peers.has(id)) this.#peers.set(id, newPeer(id));
    this.#findTroubled();
  }

  /** For slots that share their holders, both before and after the change. */
  #carryOver(fromSlot: number, toSlot: number, before: Agreements): void {
    const ownPosition = before.holders.indexOf(this.#self);
    const positions = this.#ring.holders(fromSlot).map((id) => before.holders.indexOf(id));
    // A copy, because the old and the new times may be in the same array.
    const known = new Float64Array(before.holders.length);
    for (let slot = fromSlot; slot <= toSlot; slot++) {
      let ofNew = ownPosition < 0 ? -Infinity : Infinity;
      for (let i = 0; i < known.length; i++) {
        known[i] = before.agreedMs[slot * before.width + i] as number;
        if (i !== ownPosition) ofNew = Math.min(ofNew, known[i] as number);
      }
      for (let i = 0; i < positions.length; i++) {
        const position = positions[i] as number;
        this.#agreedMs[slot * this.#width + i] = position < 0 ? ofNew : (known[position] as number);
      }
    }
  }

  /** For the slots of one run: whether all holders have been compared with since the slot began to move. */
  comparedInRunOf(first: number): (slot: number) => boolean {
    const holders = this.#ring.holders(first);
    const own = holders.indexOf(this.#self);
    return (slot) => {
      for (let at = 0; at < holders.length; at++)
        if (at !== own && !((this.#agreedMs[slot * this.#width + at] as number) > (this.#movedMs[slot] as number)))
          return false;
      return true;
    };
  }

  linked(id: string, direction: LinkDirection): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    peer[direction] = true;
    this.#findTroubled();
  }

  lost(id: string, direction: LinkDirection, nowMs: number): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    peer[direction] = false;
    peer.keeping = undefined;
    peer.wasAway = true;
    this.#upset(peer, nowMs);
    this.#findTroubled();
  }

  /**
   * Notes the nodes for which the peer keeps hints. Returns true if the peer was away, or has delivered hints to
   * another owner. The other owners may then hold what this node lacks, so a comparison is due.
   */
  reported(id: string, keeping: readonly string[], nowMs: number): boolean {
    const peer = this.#peers.get(id);
    if (peer === undefined || !isLinked(peer)) return false;
    const isNews = peer.wasAway || this.#hasBrought(peer, keeping);
    if (!isNews && peer.keeping?.size === keeping.length && keeping.every((id) => peer.keeping?.has(id))) return false;
    peer.keeping = keeping.length === 0 ? NOBODY : new Set(keeping);
    peer.wasAway = false;
    if (isNews) this.#upset(peer, nowMs);
    this.#findTroubled();
    return isNews;
  }

  /** The linked members that may keep writes for this node. */
  get keepers(): readonly string[] {
    return this.#troubled
      .filter((peer) => isLinked(peer) && peer.keeping?.has(this.#self) !== false)
      .map(({ id }) => id);
  }

  /**
   * Called after a pause so long that other nodes may have acted without this one. All peers count as having been away:
   * what they sent meanwhile may be read later than their answers to new requests.
   */
  paused(): void {
    for (const peer of this.#peers.values()) {
      peer.keeping = undefined;
      peer.wasAway = true;
    }
    this.#findTroubled();
  }

  /** A write was sent here and not taken. */
  missed(slot: number, nowMs: number): void {
    this.version++;
    this.#missedMs.set(slot, nowMs);
    this.#agreedMs.fill(-Infinity, slot * this.#width, (slot + 1) * this.#width);
  }

  /** This node holds all that the peer held of these slots at `sinceMs`, monotonic. */
  agreed(peer: string, fromSlot: number, toSlot: number, sinceMs: number): void {
    for (let slot = fromSlot; slot <= toSlot;) {
      const { to } = this.#ring.run(slot);
      const position = this.#ring.holders(slot).indexOf(peer);
      const last = Math.min(to, toSlot);
      if (position < 0) slot = last + 1;
      else for (; slot <= last; slot++) this.#agree(slot, position, sinceMs);
    }
  }

  isCurrent(slot: number): boolean {
    if (this.#troubled.length > 0 && this.#isTroubled(slot)) return false;
    const owners = this.#owners(slot);
    const agreedMs = this.#earliestOf(slot, owners);
    return agreedMs > this.#upsetMs || agreedMs > this.#upsetMsOf(slot, owners);
  }

  /**
   * The reachable nodes that may hold an acknowledged write of the slot that this node lacks: owners that have not been
   * compared recently enough, and members that keep hints or have not reported.
   */
  suspects(slot: number): string[] {
    const owners = this.#owners(slot);
    const isOwner = owners.includes(this.#self);
    if (this.#troubled.length === 0 && (!isOwner || this.#earliestOf(slot, owners) > this.#upsetMs)) return [];
    const upsetMs = isOwner ? this.#upsetMsOf(slot, owners) : Infinity;
    const found: string[] = [];
    for (const peer of this.#peers.values()) {
      if (!peer.to) continue;
      const isOld = isOwner && !(this.#agreedWith(slot, owners, peer.id) > upsetMs);
      if (isOld || keepsFor(peer, owners)) found.push(peer.id);
    }
    return found;
  }

  /** Linked peers that keep hints or have not said: worth asking. */
  toAsk(): string[] {
    return this.#troubled.filter(isLinked).map(({ id }) => id);
  }

  /**
   * Keeps the exchange that began later, whichever ends first. An exchange that began before a missed write is ignored.
   */
  #agree(slot: number, position: number, sinceMs: number): void {
    if (this.#missedMs.size > 0 && sinceMs <= (this.#missedMs.get(slot) ?? -Infinity)) return;
    const at = slot * this.#width + position;
    const beforeMs = this.#agreedMs[at] as number;
    if (beforeMs >= sinceMs) return;
    this.#agreedMs[at] = sinceMs;
    if (beforeMs <= this.#upsetMs) this.version++;
  }

  /**
   * The nodes that may be the only holder of an acknowledged write. A node that is still being rebuilt gets its data
   * from them.
   */
  #owners(slot: number): readonly string[] {
    const { row: owners, move } = this.#ring.run(slot);
    return move?.phase === 'leaving' ? this.#ring.holders(slot) : owners;
  }

  #isTroubled(slot: number): boolean {
    const owners = this.#owners(slot);
    return this.#troubled.some((peer) =>
      isLinked(peer) ? keepsFor(peer, owners) : this.#isNear(slot, owners, peer.id),
    );
  }

  /** Whether the peer has delivered its hints to an owner other than this node. */
  #hasBrought({ keeping }: Peer, still: readonly string[]): boolean {
    if (keeping === undefined) return false;
    for (const id of keeping) if (id !== this.#self && !still.includes(id)) return true;
    return false;
  }

  /** Whether the node may coordinate writes of the slot: it is an owner, or one of the same number of fallbacks. */
  #isNear(slot: number, owners: readonly string[], id: string): boolean {
    return owners.includes(id) || this.#nearFallbacks(slot, owners).includes(id);
  }

  #nearFallbacks(slot: number, owners: readonly string[]): readonly string[] {
    const near = preferenceList(this.#ring, slot, owners.length).fallbacks.slice(0, owners.length);
    const { cores } = this.#ring;
    return cores.size === 0 ? near : [...near, ...owners.flatMap((owner) => cores.get(owner) ?? [])];
  }

  /**
   * When the copy was last compared with each other owner: the earliest of these times. Infinity when nobody else owns the
   * slot.
   */
  #earliestOf(slot: number, owners: readonly string[]): number {
    let earliest = Infinity;
    // The owners are the first of the holders.
    for (let position = 0; position < owners.length; position++) {
      if (owners[position] === this.#self) continue;
      earliest = Math.min(earliest, this.#agreedMs[slot * this.#width + position] as number);
    }
    return earliest;
  }

  /** Infinity for a node that does not own the slot: there is nothing to compare. */
  #agreedWith(slot: number, owners: readonly string[], id: string): number {
    const position = owners.indexOf(id);
    return position < 0 ? Infinity : (this.#agreedMs[slot * this.#width + position] as number);
  }

  #upsetMsOf(slot: number, owners: readonly string[]): number {
    let latest = -Infinity;
    for (const id of owners) latest = Math.max(latest, this.#peers.get(id)?.upsetMs ?? latest);
    for (const id of this.#nearFallbacks(slot, owners))
      latest = Math.max(latest, this.#peers.get(id)?.upsetMs ?? latest);
    return latest;
  }

  #upset(peer: Peer, nowMs: number): void {
    peer.upsetMs = nowMs;
    this.#upsetMs = Math.max(this.#upsetMs, nowMs);
  }

  #findTroubled(): void {
    this.version++;
    this.#troubled = [...this.#peers.values()].filter((peer) => !isLinked(peer) || peer.keeping !== NOBODY);
  }
}

function widthOf(ring: Ring): number {
  return Math.max(...ring.runs().map(({ from }) => ring.holders(from).length));
}

function newPeer(id: string): Peer {
  return { id, to: false, from: false, keeping: undefined, wasAway: true, upsetMs: -Infinity };
}

function isLinked(peer: Peer): boolean {
  return peer.to && peer.from;
}

/**
 * Whether the peer may keep hints for any owner. A hint for this node is a write that it lacks; a hint for another
 * owner may be the only copy of a write.
 */
function keepsFor({ keeping }: Peer, owners: readonly string[]): boolean {
  return keeping === undefined || owners.some((owner) => keeping.has(owner));
}
