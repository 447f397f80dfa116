/**
 * Which of this node's copies of slots are in sync; kept in the node-local area (docs/internals/formats.md "Node-local
 * area").
 *
 *   in sync    the copy holds everything that this node has ever acknowledged
 *   stale      it may lack the last of it: the end of the log was in doubt. It answers reads, and counts for no strict quorum
 *   missing    it lacks more: the directory is new or an old copy, data could not be read, or the slot has only now become this node's.
 *              It takes writes, and answers no reads
 *   left       the slot is others' now. What is held of it is dropped once one of them has it all
 *
 * A copy becomes in sync once it has merged all that every other holder held, in sync or not, when the comparison with that holder
 * began. So two copies that are being rebuilt at the same time cannot vouch for each other: each still waits for the others.
 *
 * Where an owner is gone for long, a missing copy answers sloppy reads as soon as it has merged all other owners, if one of these
 * was in sync, or if nobody has ever heard of the absent one.
 *
 * Where none of the others in this data centre was in sync, a missing copy waits for the other data centres as well (remote-replicas.ts).
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { sliceOf } from '@kvd/redis';
import { FAMILY, type Filling, localKey } from '@kvd/replication';
import { type Ring, SLOT_COUNT } from '@kvd/ring';
import { RemoteReplicas, type RemoteReplicasDependencies } from './remote-replicas.ts';
import type { Placement, RingChanged } from '../placement.ts';

const IN_SYNC = 0;
const POSSIBLY_STALE = 1;
const MISSING = 2;
const LEFT = 3;
/** Only on disk: missing, but fetched from an owner in sync. After a restart it is compared, and not fetched again. */
const FETCHED = 4;

// On disk.
const KEY = localKey(FAMILY.nodeState, Buffer.from('copies'));
/** The slots in which this node may not vote on decisions. Without this key, they are those of the missing copies. */
export const UNENROLLED_KEY = localKey(FAMILY.nodeState, Buffer.from('decisions/unenrolled'));
const FORMAT = 1;
const RUN_BYTES = 5;

/** Copies that become in sync are noted on disk this many slots at a time, and when the last one has. */
const SAVE_SLOTS = 512;

/** What a start does to copies that were in sync. */
export type Loss = 'nothing' | 'doubtful' | 'missing';

/** The states as the next start will find them, in the batch of what makes them so. */
export function noteLoss(engine: Engine, loss: Loss, batch: WriteBatch): void {
  if (loss !== 'nothing') batch.put(KEY, encodeStates(statesAfter(engine, loss)));
  if (loss === 'missing') batch.delete(UNENROLLED_KEY);
}

/**
 * Marks all slots as left, for data taken over from a directory whose ring may be outdated. Data of other nodes' slots
 * is dropped once they have it.
 */
export function noteTakenOver(batch: WriteBatch): WriteBatch {
  return batch.put(KEY, encodeStates(new Uint8Array(SLOT_COUNT).fill(LEFT)));
}

function statesAfter(engine: Engine, loss: Loss): Uint8Array {
  const least = { nothing: IN_SYNC, doubtful: POSSIBLY_STALE, missing: MISSING }[loss];
  return loadStates(engine).map((state) =>
    state === FETCHED && loss === 'missing' ? MISSING : Math.max(state, least),
  );
}

export interface ReplicaStatesDependencies {
  readonly engine: Engine;
  readonly placement: Placement;
  /** The loss caused by this start. It may not be on disk yet. */
  readonly loss: Loss;
  /** Whether the slot's leaf may include lost records. If so, equal leaves do not prove equal data. */
  readonly isUncounted: (slot: number) => boolean;
  /** The owner has been away for so long that it is not waited for. */
  readonly isGone: (node: string) => boolean;
  /** Whether anybody has ever heard of the owner. */
  readonly isKnown: (node: string) => boolean;
  /** The owner's own copies are being rebuilt. */
  readonly isRebuilding: (node: string) => boolean;
  readonly remote: Omit<RemoteReplicasDependencies, 'placement'>;
}

/** The progress of the copies that are not in sync. Slots that are only moving to this node are not counted. */
export interface RebuildProgress {
  /** Copies of slots that are not in sync. */
  readonly left: number;
  /** How many of those are missing. */
  readonly missing: number;
  /** The rebuilt fraction of what was missing at the start, from 0 to 1. */
  readonly share: number;
}

export class ReplicaStates implements Filling {
  /** Called by `lost`, before anything is stored. */
  onLost: (slots: readonly number[]) => void = () => {};
  readonly #deps: ReplicaStatesDependencies;
  readonly #self: string;
  #states: Uint8Array;
  /** The ring change that is being written. */
  #change: RingChanged | undefined;
  /** Per slot a bit for each holder that was merged since the copy was not in sync; there are at most 32. */
  readonly #merged = new Uint32Array(SLOT_COUNT);
  /** Slots for which one of those that were merged was in sync itself. */
  readonly #fromInSync = new Uint8Array(SLOT_COUNT);
  /** The same for owners in any data centre. */
  readonly #confirmed = new Uint8Array(SLOT_COUNT);
  readonly #remote: RemoteReplicas;
  /** The number of owned slots whose copy is not in sync. */
  #left = 0;
  #missing = 0;
  /** The number of slots that this node will own and whose copy is not in sync yet. */
  #coming = 0;
  /** Slots that are others' now. */
  #leaving = 0;
  /** Left slots that an owner now has in full, and that owner's name. */
  readonly #handedOver = new Map<number, string>();
  /** Missing copies for which no owner has been merged yet, and how many there were when that began. */
  #untouched = 0;
  #begun = 0;
  #unsaved = 0;
  #latest: { readonly ring?: Ring; readonly holders?: readonly string[]; readonly others: number } = { others: 0 };

  constructor(dependencies: ReplicaStatesDependencies) {
    this.#deps = dependencies;
    const { placement, remote } = dependencies;
    this.#self = placement.self;
    this.#remote = new RemoteReplicas({ ...remote, placement });
    this.#states = statesAfter(dependencies.engine, dependencies.loss);
    for (const { from, to } of placement.near.runs()) {
      // A slot that no other node holds cannot be compared, and a slot that this node does not hold is not a copy.
      const isHeld = this.#holds(from);
      for (let slot = from; slot <= to; slot++) {
        if (this.#states[slot] === FETCHED) [this.#states[slot], this.#confirmed[slot]] = [MISSING, Number(isHeld)];
        const isLeft = this.#states[slot] === LEFT;
        const isCopy = isHeld && this.#isElsewhere(slot);
        if (isCopy && isLeft) this.#states[slot] = MISSING;
        else if (!isCopy && (isHeld || !isLeft)) this.#states[slot] = IN_SYNC;
      }
    }
    this.#count();
    this.#begun = this.#missing;
  }

  /** Writes the copy states that follow from a new ring, before the ring takes effect. */
  prepare(change: RingChanged, batch: WriteBatch): () => void {
    this.#change = change;
    this.save(batch);
    return () => {
      this.#change = undefined;
      // States stored in the meantime also assumed the new ring.
      this.#save('os');
    };
  }

  /** Called when the prepared ring takes effect. */
  ringChanged(change: RingChanged): void {
    const { runs, before, after } = change;
    this.#states = this.#statesBy(change);
    this.#change = undefined;
    this.#remote.ringChanged();
    for (const { from, to } of runs) {
      if (before.holders(from).join() === after.holders(from).join()) continue;
      // Other holders are to be merged, or the same in another order.
      this.#forgetMerges(from, to);
      const isHeld = this.#holds(from);
      for (let slot = from; slot <= to; slot++) {
        this.#handedOver.delete(slot);
        // No node is left to compare with. Nodes that have left the slot bring what is missing here (`LEFT_SLOTS`).
        if (isHeld && !this.#isElsewhere(slot)) this.#states[slot] = IN_SYNC;
      }
    }
    this.#count();
    this.#begun = Math.max(this.#begun, this.#missing);
  }

  /** The states as they will be once the ring takes effect. */
  #statesBy({ runs, before, after }: RingChanged): Uint8Array {
    const states = Uint8Array.from(this.#states);
    for (const { from, to } of runs) {
      const [was, is] = [before.holders(from).includes(this.#self), after.holders(from).includes(this.#self)];
      if (was !== is) states.fill(is ? MISSING : LEFT, from, to + 1);
    }
    return states;
  }

  #count(): void {
    [this.#left, this.#missing, this.#coming, this.#leaving, this.#untouched] = [0, 0, 0, 0, 0];
    for (const { from, to, row } of this.#deps.placement.near.runs()) {
      const isOwner = row.includes(this.#self);
      for (let slot = from; slot <= to; slot++) {
        const state = this.#states[slot];
        if (state === IN_SYNC) continue;
        if (state === LEFT) this.#leaving++;
        else if (!isOwner) this.#coming++;
        else {
          this.#left++;
          if (state !== MISSING) continue;
          this.#missing++;
          if (this.#merged[slot] === 0) this.#untouched++;
        }
      }
    }
  }

  get progress(): RebuildProgress {
    const share = this.#begun === 0 ? 1 : 1 - this.#untouched / this.#begun;
    return { left: this.#left, missing: this.#missing, share };
  }

  /** Whether this start found the directory new or an old copy, or some copies are still missing. */
  get hasLostData(): boolean {
    return this.#deps.loss === 'missing' || this.#missing > 0;
  }

  /** Slots of which this node has yet to drop what it held. */
  get leaving(): number {
    return this.#leaving;
  }

  /** Runs of slots that are others' now, and that none of them is known to have whole. A member that was given up has nothing to bring. */
  *leftRuns(): Generator<readonly [from: number, to: number]> {
    if (this.#leaving === 0 || this.#deps.placement.isOut) return;
    for (let from = this.#states.indexOf(LEFT); from >= 0; from = this.#states.indexOf(LEFT, from + 1)) {
      let to = from;
      while (to < SLOT_COUNT && this.#states[to] === LEFT && !this.#handedOver.has(to)) to++;
      if (to > from) yield [from, to - 1];
      from = to;
    }
  }

  /** Up to `count` slots whose local data can be dropped. */
  toDrop(count: number): readonly number[] {
    return [...sliceOf(this.#handedOver.keys(), 0, count)];
  }

  /** Called when the link to the owner is lost: it may come back with another disk. */
  lostTouch(owner: string): void {
    for (const [slot, peer] of this.#handedOver) if (peer === owner) this.#handedOver.delete(slot);
  }

  /** Records in the batch that these slots are dropped. Returns a function to call once the batch is accepted. */
  drop(slots: readonly number[], batch: WriteBatch): () => void {
    const states = this.#statesToStore();
    for (const slot of slots) if (states[slot] === LEFT) states[slot] = IN_SYNC;
    batch.put(KEY, encodeStates(states));
    return () => {
      for (const slot of slots) {
        if (this.#states[slot] !== LEFT || !this.#handedOver.delete(slot)) continue;
        this.#states[slot] = IN_SYNC;
        this.#leaving--;
      }
    };
  }

  /** Whether all copies from `fromSlot` to `toSlot`, inclusive, are in sync. */
  areInSync(fromSlot: number, toSlot = fromSlot): boolean {
    if (this.#left + this.#coming === 0) return true;
    for (let slot = fromSlot; slot <= toSlot; slot++) if (this.#states[slot] !== IN_SYNC) return false;
    return true;
  }

  isMissing(slot: number): boolean {
    return this.#states[slot] === MISSING;
  }

  /** Whether the copy is missing and has not been compared with an in-sync one, so that it may hold deleted values. */
  isUnconfirmed(slot: number): boolean {
    return this.#states[slot] === MISSING && this.#confirmed[slot] === 0 && !this.#isAllThereIs(slot);
  }

  isConfirmed(slot: number): boolean {
    return this.#confirmed[slot] === 1;
  }

  /** Whether reads may be answered from the copies, though only sloppy ones where one is not in sync. */
  answer(fromSlot: number, toSlot = fromSlot): boolean {
    if (this.#missing === 0) return true;
    return this.#all(fromSlot, toSlot, (slot) => this.#states[slot] !== MISSING || this.#isAllThereIs(slot));
  }

  #all(fromSlot: number, toSlot: number, test: (slot: number) => boolean): boolean {
    for (let slot = fromSlot; slot <= toSlot; slot++) if (!test(slot)) return false;
    return true;
  }

  lacks(peer: string, slot: number): boolean {
    if (this.#states[slot] !== MISSING) return false;
    const position = this.#holders(slot).indexOf(peer);
    if (position >= 0 && ((this.#merged[slot] as number) & (1 << position)) === 0) return true;
    // The peer was not in sync when it was merged. Only a fetch shows which of the values here were deleted.
    if (position >= 0 && this.#confirmed[slot] === 0 && this.isWhole(peer, slot)) return true;
    if (this.#remote.hasAll(slot) || !this.#isLostHere(slot)) return false;
    // A peer in this data centre may have been rebuilt by now.
    return position >= 0 ? this.isWhole(peer) : this.#remote.isToAsk(peer, slot);
  }

  comesLater(peer: string, slot: number): boolean {
    const { near } = this.#deps.placement;
    const row = near.row(slot);
    if (row.includes(this.#self) || this.#holders(slot).indexOf(peer) < row.length) return false;
    const owners = this.#others(slot) & ((1 << row.length) - 1);
    return owners !== 0 && ((this.#merged[slot] as number) & owners) === 0;
  }

  isFetched(peer: string, slot: number): boolean {
    const isRemote = this.#remote.isAny && this.#deps.placement.near.member(peer) === undefined;
    return isRemote ? this.#states[slot] === MISSING : this.lacks(peer, slot);
  }

  isAnyMissing(): boolean {
    return this.#missing + this.#coming > 0;
  }

  isWhole(peer: string, slot?: number): boolean {
    const isOwner = slot === undefined || this.#deps.placement.ring.isOwner(slot, peer);
    return isOwner && !this.#deps.isRebuilding(peer);
  }

  waitsFor(peer: string): boolean {
    if (this.#missing + this.#coming + this.#leaving === 0) return false;
    this.#remote.look();
    const states = this.#states;
    // This runs for every peer after every round, and in a large cluster a node holds few of the slots.
    for (let slot = states.indexOf(MISSING); slot >= 0; slot = states.indexOf(MISSING, slot + 1)) {
      if (this.lacks(peer, slot) && !this.comesLater(peer, slot)) return true;
    }
    for (let slot = states.indexOf(LEFT); slot >= 0; slot = states.indexOf(LEFT, slot + 1)) {
      if (!this.#handedOver.has(slot) && this.#deps.placement.near.isOwner(slot, peer)) return true;
    }
    return false;
  }

  /** All that the peer held of these slots has been merged here. */
  agreed(peer: string, fromSlot: number, toSlot: number): void {
    // This runs for every slot in every round, and after the first rounds there is nothing left to fill.
    if (this.#left + this.#coming + this.#leaving === 0) return;
    const isInSync = !this.#deps.isRebuilding(peer);
    const voice = this.#remote.voiceOf(peer, isInSync);
    for (let slot = fromSlot; slot <= toSlot; slot++) {
      const state = this.#states[slot];
      if (state === IN_SYNC || this.#deps.isUncounted(slot)) continue;
      if (voice !== 0) this.#remote.merged(slot, voice);
      if (state !== LEFT) this.#merge(peer, slot, isInSync);
      else if (isInSync && this.#deps.placement.near.isOwner(slot, peer)) this.#handedOver.set(slot, peer);
    }
    this.#saveWhole();
  }

  /**
   * Rechecks copies that waited for a data centre that nobody has heard of. Call it regularly while some copies are not
   * in sync.
   */
  settle(): void {
    if (!this.#remote.isAny || this.#missing + this.#coming === 0) return;
    this.#remote.look();
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.#states[slot] === MISSING) this.#judge(slot);
    this.#saveWhole();
  }

  #saveWhole(): void {
    const isLast = this.#left + this.#coming === 0 && this.#unsaved > 0;
    if (this.#unsaved >= SAVE_SLOTS || isLast) this.#save('os');
  }

  /** Marks slots with unreadable data to be rebuilt again. Calls `done` once that is durable. */
  lost(slots: Iterable<number>, done: (error?: Error) => void = () => {}): void {
    const lost = [...slots].filter((slot) => this.#holds(slot) && (this.#others(slot) !== 0 || this.#remote.isAny));
    if (lost.length === 0) return done();
    this.onLost(lost);
    for (const slot of lost) this.#lose(slot);
    // The disk may say FETCHED, also after a ring change has reset that here.
    this.#save('sync', done);
  }

  /** Writes all copy states again, because the stored ones may be lost. */
  save(batch: WriteBatch): void {
    batch.put(KEY, encodeStates(this.#statesToStore()));
  }

  /** Uses the ring that is being written, because it reaches the disk before anything written now. */
  #statesToStore(): Uint8Array {
    const states = (this.#change === undefined ? this.#states : this.#statesBy(this.#change)).slice();
    for (let slot = states.indexOf(MISSING); slot >= 0; slot = states.indexOf(MISSING, slot + 1))
      if (this.isConfirmed(slot)) states[slot] = FETCHED;
    return states;
  }

  #lose(slot: number): void {
    const before = this.#states[slot];
    const wasUntouched = this.#merged[slot] === 0;
    this.#forgetMerges(slot, slot);
    if (before === MISSING && wasUntouched) return;
    if (this.#missing === 0) this.#begun = 0;
    this.#states[slot] = MISSING;
    if (this.#deps.placement.near.isOwner(slot, this.#self)) {
      if (before === IN_SYNC) this.#left++;
      if (before !== MISSING) {
        this.#missing++;
        this.#begun++;
      }
      this.#untouched++;
    } else if (before === IN_SYNC) this.#coming++;
  }

  #forgetMerges(fromSlot: number, toSlot: number): void {
    for (const bySlot of [this.#merged, this.#fromInSync, this.#confirmed]) bySlot.fill(0, fromSlot, toSlot + 1);
    this.#remote.forget(fromSlot, toSlot);
  }

  #merge(peer: string, slot: number, isInSync: boolean): void {
    const position = this.#holders(slot).indexOf(peer);
    if (isInSync && !this.isConfirmed(slot) && this.#deps.placement.ring.isOwner(slot, peer)) {
      this.#confirmed[slot] = 1;
      if (this.isMissing(slot)) this.#unsaved++;
    }
    if (position >= 0) {
      const before = this.#merged[slot] as number;
      this.#merged[slot] = before | (1 << position);
      if (isInSync) this.#fromInSync[slot] = 1;
      const isOwner = this.#deps.placement.near.isOwner(slot, this.#self);
      if (before === 0 && isOwner && this.#states[slot] === MISSING) this.#untouched--;
    }
    this.#judge(slot);
  }

  /** Marks the copy as in sync once all awaited holders have been merged. */
  #judge(slot: number): void {
    const needed = this.#others(slot);
    if (((this.#merged[slot] as number) & needed) !== needed) return;
    const isMissing = this.#states[slot] === MISSING;
    if (isMissing && this.#fromInSync[slot] === 0 && !this.#remote.hasAll(slot)) return;
    const isOwner = this.#deps.placement.near.isOwner(slot, this.#self);
    if (isOwner && isMissing && this.#merged[slot] === 0) this.#untouched--;
    this.#states[slot] = IN_SYNC;
    this.#forgetMerges(slot, slot);
    if (isOwner) this.#left--;
    else this.#coming--;
    if (isOwner && isMissing) this.#missing--;
    this.#unsaved++;
  }

  /** Whether this data centre has lost the slot's data: no copy is in sync, and there is none to wait for. */
  #isLostHere(slot: number): boolean {
    if (!this.#remote.isAny || this.#fromInSync[slot] === 1) return false;
    const merged = this.#merged[slot] as number;
    return this.#holders(slot).every(
      (id, position) => id === this.#self || (merged & (1 << position)) !== 0 || this.#deps.isGone(id),
    );
  }

  #isAllThereIs(slot: number): boolean {
    const { placement, isGone, isKnown } = this.#deps;
    const row = placement.near.row(slot);
    const merged = this.#merged[slot] as number;
    let isKnownToLack = false;
    for (let position = 0; position < row.length; position++) {
      const owner = row[position] as string;
      if (owner === this.#self || (merged & (1 << position)) !== 0) continue;
      if (!isGone(owner)) return false;
      isKnownToLack ||= isKnown(owner);
    }
    return this.#fromInSync[slot] === 1 || (!isKnownToLack && this.#remote.hasAll(slot));
  }

  #holders(slot: number): readonly string[] {
    return this.#deps.placement.near.holders(slot);
  }

  #holds(slot: number): boolean {
    return this.#holders(slot).includes(this.#self);
  }

  /** A bit for each holder, except this node and members that are lost for good. */
  #others(slot: number): number {
    const { near: ring } = this.#deps.placement;
    const holders = ring.holders(slot);
    // All slots of a run have the same holders.
    if (this.#latest.ring === ring && this.#latest.holders === holders) return this.#latest.others;
    let others = 0;
    holders.forEach((id, position) => {
      if (id !== this.#self && ring.member(id)?.isLost !== true) others |= 1 << position;
    });
    this.#latest = { ring, holders, others };
    return others;
  }

  /** Somebody else has a copy of the slot, too. */
  #isElsewhere(slot: number): boolean {
    return this.#others(slot) !== 0 || (this.#remote.isAny && this.#states[slot] === MISSING);
  }

  /** If a slot became in sync and that is not saved, it is only rebuilt once more. */
  #save(durability: 'os' | 'sync', done: (error?: Error) => void = () => {}): void {
    this.#unsaved = 0;
    const batch = new WriteBatch().useReserve();
    this.save(batch);
    this.#deps.engine.commit(batch, durability, done);
  }
}

function loadStates(engine: Engine): Uint8Array {
  const states = new Uint8Array(SLOT_COUNT);
  const stored = engine.getSync(KEY);
  if (stored === undefined) return states;
  const isKnown = stored[0] === FORMAT && (stored.length - 1) % RUN_BYTES === 0;
  // Unreadable states say nothing about any copy.
  if (!isKnown) return states.fill(MISSING);
  for (let at = 1; at < stored.length; at += RUN_BYTES) {
    states.fill(stored[at + 4] as number, stored.readUInt16BE(at), stored.readUInt16BE(at + 2) + 1);
  }
  return states;
}

/** Runs of slots that are not in sync: first and last slot, state. */
function encodeStates(states: Uint8Array): Buffer {
  const runs: number[][] = [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const state = states[slot] as number;
    if (state === IN_SYNC) continue;
    const last = runs.at(-1);
    if (last !== undefined && last[1] === slot - 1 && last[2] === state) last[1] = slot;
    else runs.push([slot, slot, state]);
  }
  const bytes = Buffer.alloc(1 + runs.length * RUN_BYTES);
  bytes[0] = FORMAT;
  runs.forEach(([from = 0, to = 0, state = 0], i) => {
    bytes.writeUInt16BE(from, 1 + i * RUN_BYTES);
    bytes.writeUInt16BE(to, 3 + i * RUN_BYTES);
    bytes[5 + i * RUN_BYTES] = state;
  });
  return bytes;
}
