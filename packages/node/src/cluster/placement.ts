/**
 * The ring that this node uses, and how it adopts the next one. No other module keeps a ring: each asks here every
 * time.
 *
 *   a later ring ─► who keeps something for each slot says what follows from it ─► one batch, synced ─► the ring ─► listeners
 *
 * Invariants: the epoch never falls, in any life of this node. A ring takes effect only once it is durable here, with
 * all that follows from it. So a peer that was told that this node uses a ring can rely on that after any crash.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { datacenterOf, FAMILY, localKey } from '@kvd/replication';
import type { Holders } from '@kvd/replication/internal';
import { type ChangedRun, changedRuns, preferenceList, type Ring, SLOT_COUNT } from '@kvd/ring';

export const RING_KEY = localKey(FAMILY.nodeState, Buffer.from('ring'));
/** Exists once a ring has given this node's name to another node. The next start could not tell from the ring alone. */
const REPLACED_KEY = localKey(FAMILY.nodeState, Buffer.from('replaced'));

export interface RingChanged {
  readonly before: Ring;
  readonly after: Ring;
  /** Where they differ, in order of slots. */
  readonly runs: readonly ChangedRun[];
}

/**
 * Adds the change for this node's data centre, the only one that owns data kept here. If members name no data centre,
 * `near` is the change itself.
 */
export interface PlacementChanged extends RingChanged {
  readonly near: RingChanged;
}

/**
 * Puts the local changes that follow from a ring into the batch that stores the ring. May return a function to call if
 * the batch is refused.
 */
export type Preparer = (change: PlacementChanged, batch: WriteBatch) => (() => void) | undefined;

export interface PlacementDependencies {
  readonly engine: Engine;
  readonly self: string;
  readonly ring: Ring;
  /** The ring was made from the list of first members, by a node that may have joined later. */
  readonly isGuessed?: boolean;
}

/** Whether the directory belongs to a node whose name another node now has. */
export function isReplaced(engine: Engine): boolean {
  return engine.getSync(REPLACED_KEY) !== undefined;
}

const [NO_ROLE, HOLDER, OWNER] = [0, 1, 2];

function rolesIn(ring: Ring, self: string): Uint8Array {
  const roles = new Uint8Array(SLOT_COUNT);
  for (const { from, to, row } of ring.runs())
    if (ring.holders(from).includes(self)) roles.fill(row.includes(self) ? OWNER : HOLDER, from, to + 1);
  return roles;
}

export class Placement {
  readonly self: string;
  readonly #engine: Engine;
  /**
   * This node's permanent member number; another node with its name has another number. Undefined until it is known.
   */
  #number: number | undefined;
  #isReplaced: boolean;
  #ring: Ring;
  #near: Ring;
  /** By slot: the epoch from which on its owners have been what they are now. */
  readonly #since = new Float64Array(SLOT_COUNT);
  /** By slot: what this node is to it. Every request asks. */
  #roles: Uint8Array;
  #copiesMin: number;
  /** The highest of these epochs. */
  #latest: number;
  readonly #preparers: Preparer[] = [];
  readonly #listeners: ((change: PlacementChanged) => void)[] = [];
  /** The latest ring that has been heard of, while an earlier one is being written. */
  #next: Ring | undefined;
  /** The ring that is being written. It takes effect as soon as it is on disk. */
  #writing: Ring | undefined;

  constructor({ engine, self, ring, isGuessed = false }: PlacementDependencies) {
    this.#engine = engine;
    this.self = self;
    this.#number = isGuessed ? undefined : ring.member(self)?.number;
    this.#isReplaced = isReplaced(engine);
    this.#ring = ring;
    this.#near = ring.near(self);
    // Nothing is known about earlier rings, so any node that uses one is told of this ring.
    this.#since.fill(ring.epoch);
    this.#latest = ring.epoch;
    this.#copiesMin = shortestRow(this.#near);
    this.#roles = rolesIn(this.#near, this.self);
  }

  get ring(): Ring {
    return this.#ring;
  }

  /**
   * The ring of this node's data centre, by which it answers its clients: slots have no owner elsewhere. Where members name no data centre, it is `ring`.
   */
  get near(): Ring {
    return this.#near;
  }

  /** This node's data centre; undefined if members name none. */
  get datacenter(): string | undefined {
    return this.#near === this.#ring ? undefined : this.#near.members[0]?.datacenter;
  }

  /** Every slot has at least this many owners. It is below the ring's replicas while the cluster grows to that size. */
  get copiesMin(): number {
    return this.#copiesMin;
  }

  /**
   * Whether the ring no longer has this node, or has another node with its name. A leaving node hands over all its data
   * first. So a node that is out and still has data was given up, and deletes made meanwhile may be forgotten.
   */
  get isOut(): boolean {
    return this.#isReplaced || this.ring.member(this.self) === undefined;
  }

  /** This node owns the slot, or will, or did a step ago: it keeps what is written there. */
  holds(slot: number): boolean {
    return this.#roles[slot] !== NO_ROLE;
  }

  owns(slot: number): boolean {
    return this.#roles[slot] === OWNER;
  }

  /** Whether the target, a node or another data centre, stores writes to the slot. */
  isHolder(slot: number, target: string): boolean {
    const datacenter = datacenterOf(target);
    return datacenter === undefined
      ? this.#near.holders(slot).includes(target)
      : datacenter !== this.datacenter && this.#ring.datacenters.has(datacenter);
  }

  /** The member with this number is in another data centre. */
  isElsewhere(number: number): boolean {
    const member = this.#ring === this.#near ? undefined : this.#ring.memberByNumber(number);
    return member !== undefined && this.#near.member(member.id) === undefined;
  }

  /** Whether the slot's owners have changed since the ring of that epoch. */
  isOutdated(slot: number, epoch: number): boolean {
    return epoch < this.#latest && epoch < (this.#since[slot] as number);
  }

  isAnyOutdated(fromSlot: number, toSlot: number, epoch: number): boolean {
    if (epoch >= this.#latest) return false;
    for (let slot = fromSlot; slot <= toSlot; slot++) if (this.isOutdated(slot, epoch)) return true;
    return false;
  }

  /** The node's data centre; undefined if it is the same as this node's. */
  remoteDatacenterOf(node: string): string | undefined {
    return this.near.member(node) === undefined ? this.ring.member(node)?.datacenter : undefined;
  }

  /** Whether this node is the slot's first owner, in both replica sets if the slot is moving. */
  isFirst(slot: number): boolean {
    const { row, move } = this.#near.run(slot);
    return row[0] === this.self && (move === undefined || move.row[0] === this.self);
  }

  onPrepare(preparer: Preparer): void {
    this.#preparers.push(preparer);
  }

  /** Listeners are called once a ring takes effect, in the order in which they were added. */
  onChange(listener: (change: PlacementChanged) => void): void {
    this.#listeners.push(listener);
  }

  /** Writes the ring again, because the stored one may be lost. */
  save(batch: WriteBatch): void {
    batch.put(RING_KEY, (this.#writing ?? this.#ring).encode());
  }

  /** Uses the ring as soon as it is durable. A ring that is not later than the current one is ignored. */
  adopt(ring: Ring): void {
    if (ring.epoch <= Math.max(this.#ring.epoch, this.#next?.epoch ?? 0)) return;
    this.#next = ring;
    if (this.#writing === undefined) this.#write();
  }

  #write(): void {
    const after = this.#next;
    if (after === undefined || after.epoch <= this.#ring.epoch) return;
    const change = this.#changeTo(after);
    const batch = new WriteBatch().useReserve().put(RING_KEY, after.encode());
    const number = after.member(this.self)?.number ?? this.#number;
    const isReplaced = this.#number !== undefined && number !== this.#number;
    if (isReplaced) batch.put(REPLACED_KEY, Buffer.alloc(0));
    const undo: ReturnType<Preparer>[] = [];
    // After a failure the ring will arrive again: members compare their epochs with each gossip.
    const failed = (): void => {
      this.#next = undefined;
      for (const each of undo) each?.();
    };
    try {
      for (const prepare of this.#preparers) undo.push(prepare(change, batch));
    } catch {
      // Something that is kept for the slots cannot be read now.
      return failed();
    }
    this.#writing = after;
    this.#engine.commit(batch, 'sync', (error) => {
      this.#writing = undefined;
      if (error === undefined) {
        this.#isReplaced ||= isReplaced;
        this.#number = number;
        this.#count(change);
      } else failed();
      this.#write();
    });
  }

  #changeTo(after: Ring): PlacementChanged {
    const whole = { before: this.#ring, after, runs: changedRuns(this.#ring, after) };
    // A node that has left the ring is in no data centre.
    const near = {
      before: this.#near,
      after: after.near(after.member(this.self) === undefined ? this.#peer(after) : this.self),
    };
    const isOne = near.before === whole.before && near.after === whole.after;
    return { ...whole, near: isOne ? whole : { ...near, runs: changedRuns(near.before, near.after) } };
  }

  /** Some member of this node's data centre. */
  #peer(ring: Ring): string {
    return this.#near.members.find(({ id }) => ring.member(id) !== undefined)?.id ?? '';
  }

  #count(change: PlacementChanged): void {
    this.#ring = change.after;
    this.#near = change.near.after;
    this.#copiesMin = shortestRow(this.#near);
    this.#roles = rolesIn(this.#near, this.self);
    const { runs } = change.near;
    if (runs.length > 0) this.#latest = change.after.epoch;
    for (const { from, to } of runs) this.#since.fill(change.after.epoch, from, to + 1);
    for (const listener of this.#listeners) listener(change);
  }
}

function shortestRow(ring: Ring): number {
  return Math.min(...ring.runs().map(({ row }) => row.length));
}

/** The holders for `n` copies. If the cluster has only just grown to that size, some slots still have fewer. */
export function writeHolders(ring: Ring, slot: number, n: number): Holders {
  const { owners, fallbacks } = preferenceList(ring, slot, n);
  const { move } = ring.run(slot);
  if (move === undefined)
    return owners.length === n ? { row: owners, fallbacks } : { row: owners, rows: [owners], fallbacks };
  const others = move.row.slice(0, n);
  return { row: [...new Set([...owners, ...others])], rows: [owners, others], fallbacks };
}

/** Whether the slot is being moved or copied by a change, while none of its owners is lost. */
export function isPlannedMove(ring: Ring, slot: number): boolean {
  const parts = [...ring.datacenters.values()];
  const isChanging = ring.standings.size > 0 || [ring, ...parts].some((part) => part.run(slot).move !== undefined);
  return isChanging && !ring.members.some(({ isLost }) => isLost);
}
