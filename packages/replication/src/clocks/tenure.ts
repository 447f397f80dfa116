/**
 * Tracks the actor that this node writes as in each slot.
 *
 * A tenure is a random number that a node mints for one slot, stores durably, and never reuses. An entry (A, c) in a
 * context covers all writes that A issued for this record up to c. That is true only while A's node holds all of A's
 * writes, or their descendants. As soon as it may be false, the node must stop writing as A. Otherwise its next dot
 * claims to have seen a write that it has lost, and a merge elsewhere throws that write away. So a tenure is retired,
 * and a new one is minted before the node's next dot in the slot, because of:
 *
 *   first-use         the slot has never had one here
 *   drop              data of the slot was dropped: released, hints delivered and removed, quarantine
 *   failed-read       a record of the slot could not be read
 *   tail-doubt        the log's tail may have lost writes that peers have seen
 *   engine-failure    a sync or write failed before
 *   new-directory     the data directory is new, restored or copied
 *   peer-knows-more   a peer names a counter that this node has not issued, or a tenure of this node that is unknown
 *                     here
 *   missing-locally   a peer names a dot of the current tenure for a record in which this node does not hold it
 *
 * Invariants: an actor that was retired never becomes current again. A slot has no current actor, or one minted in the
 * table's era. This table is pure: the node stores `encode(slot)` in the same batch as the cause of the change (the
 * first dot of a new tenure, or the drop). It stores and syncs the era before the first dot after `retireAll`.
 * docs/internals/formats.md "Node-local area".
 *
 * A node remembers up to 512 former tenures per slot. If a record names one that it has forgotten, it starts a new
 * tenure. Forgetting therefore costs an extra actor, but never a write.
 */
import { Buffer } from 'node:buffer';
import { SLOT_MAX } from '../records/address.ts';
import { ACTOR_BYTES, type Actor, formatActor, makeActor, memberNumberOf } from './dot.ts';
import { ByteReader, ByteWriter } from '../wire/encoding.ts';
import type { Random } from '../random.ts';
import type { VersionVector } from './version-vector.ts';

export type TenureReason =
  | 'first-use'
  | 'drop'
  | 'failed-read'
  | 'tail-doubt'
  | 'engine-failure'
  | 'new-directory'
  | 'peer-knows-more'
  | 'missing-locally';

export interface TenureTableOptions {
  /** The node's permanent number in the ring, u16. */
  readonly memberNumber: number;
  /** The stored era, or 0 in a new directory. Tenures of earlier eras are never resumed. */
  readonly era: number;
  /** Why the current era began. It is used only for display. */
  readonly eraReason?: TenureReason;
}

/** The facts about one record, received from a peer, that show whether this node has lost some of its own writes. */
export interface TenureEvidence {
  readonly incoming: VersionVector;
  /** The context of the local copy of the record. Undefined if that copy is absent or cannot be read. */
  readonly held: VersionVector | undefined;
  /**
   * The highest counter that this node may have issued in a dot. After a restart, it is the end of the range of
   * counters that the node had reserved.
   */
  readonly issuedUpTo: number;
}

interface SlotTenures {
  current: Actor | undefined;
  /**
   * This node's retired tenures of the slot, which must not be used again, with the latest last. They are packed into a
   * buffer as on disk, because a node that was often killed has hundreds in each slot, and strings would fill its heap.
   */
  former: Buffer;
  due: TenureReason;
}

/**
 * The most former tenures remembered for one slot. Beyond this limit, the oldest is forgotten. Forgetting is safe: a
 * record that names a forgotten tenure counts as evidence of lost data, so the node starts a new tenure.
 */
const FORMER_MAX = 512;
const NONE = Buffer.alloc(0);

// The version of the format in which a slot's tenures are stored. This number is itself stored on disk.
const FORMAT = 1;
const STATE_BYTES = 16;

export class TenureTable {
  readonly #memberNumber: number;
  #era: number;
  #eraReason: TenureReason;
  /** The current and former tenures of each slot, indexed by slot number. */
  readonly #slots = new Array<SlotTenures | undefined>(SLOT_MAX + 1).fill(undefined);

  constructor(options: TenureTableOptions) {
    this.#memberNumber = options.memberNumber;
    this.#era = options.era;
    this.#eraReason = options.eraReason ?? 'tail-doubt';
  }

  get era(): number {
    return this.#era;
  }

  /** Returns the actor for this node's dots in the slot. If it returns undefined, call `mint` before issuing a dot. */
  current(slot: number): Actor | undefined {
    return this.#slots[slot]?.current;
  }

  /** Returns why the slot needs a new tenure before its next dot, or undefined if the slot has a current tenure. */
  dueBecause(slot: number): TenureReason | undefined {
    const tenures = this.#slots[slot];
    if (tenures === undefined) return 'first-use';
    return tenures.current === undefined ? tenures.due : undefined;
  }

  /**
   * Starts a tenure for a slot that has none, and returns its actor. The caller must store `encode(slot)` in the same
   * batch as the tenure's first dot.
   */
  mint(slot: number, random: Random): Actor {
    const tenures = this.#at(slot);
    if (tenures.current !== undefined) throw new Error(`slot ${slot} has tenure ${formatActor(tenures.current)}`);
    const actor = makeActor({
      memberNumber: this.#memberNumber,
      tenureHigh: random.uint32(),
      tenureLow: random.uint32(),
    });
    if (placeOf(tenures.former, actor) >= 0) return this.mint(slot, random);
    tenures.current = actor;
    return actor;
  }

  /**
   * Ends the slot's tenure, if it has one. Store `encode(slot)` in the same batch as the change that ends the tenure.
   */
  retire(slot: number, reason: TenureReason): void {
    const tenures = this.#slots[slot];
    if (tenures?.current === undefined) return;
    tenures.former = withLatest(tenures.former, tenures.current);
    tenures.current = undefined;
    tenures.due = reason;
  }

  /**
   * Ends the tenures of all slots, including slots that are not loaded, by raising the era. Returns the new era, which
   * the caller must store and sync before it issues the next dot.
   */
  retireAll(reason: TenureReason): number {
    for (const slot of this.#slots.keys()) this.retire(slot, reason);
    this.#eraReason = reason;
    this.#era++;
    return this.#era;
  }

  /**
   * Checks a record from a peer for evidence that this node has lost some of its own writes. If there is such evidence,
   * retires the slot's tenure and returns the reason. Call this before the record is merged. If a reason is returned,
   * store `encode(slot)` together with the merged record.
   */
  observe(slot: number, evidence: TenureEvidence): TenureReason | undefined {
    const { incoming } = evidence;
    let reason: TenureReason | undefined;
    for (let i = 0; i < incoming.size; i++) {
      const actor = incoming.actorAt(i);
      if (memberNumberOf(actor) !== this.#memberNumber) continue;
      reason = this.#examine(slot, actor, incoming.counterAt(i), evidence) ?? reason;
    }
    if (reason !== undefined) this.retire(slot, reason);
    return reason;
  }

  #examine(slot: number, actor: Actor, counter: number, evidence: TenureEvidence): TenureReason | undefined {
    const tenures = this.#at(slot);
    if (actor === tenures.current) {
      if (counter > evidence.issuedUpTo) return 'peer-knows-more';
      return counter > (evidence.held?.get(actor) ?? 0) ? 'missing-locally' : undefined;
    }
    const isKnown = placeOf(tenures.former, actor) >= 0;
    // Add an unknown tenure to the list, so that it counts as evidence of lost data only once. If the list is full,
    // move a known tenure to the end of the list, so that tenures still in use by records are forgotten last.
    if (!isKnown || tenures.former.length >= FORMER_MAX * ACTOR_BYTES) {
      tenures.former = withLatest(tenures.former, actor);
    }
    return isKnown ? undefined : 'peer-knows-more';
  }

  #at(slot: number): SlotTenures {
    let tenures = this.#slots[slot];
    if (tenures === undefined) {
      tenures = { current: undefined, former: NONE, due: 'first-use' };
      this.#slots[slot] = tenures;
    }
    return tenures;
  }

  /** Encodes the slot's current and former tenures, with the era, for storage. */
  encode(slot: number): Buffer {
    const tenures = this.#at(slot);
    const writer = new ByteWriter(STATE_BYTES + tenures.former.length);
    writer.uint8(FORMAT);
    writer.uint32(this.#era);
    writer.uint8(tenures.current === undefined ? 0 : 1);
    if (tenures.current !== undefined) writer.latin1(tenures.current);
    writer.varint(tenures.former.length / ACTOR_BYTES);
    writer.latin1(tenures.former.toString('latin1'));
    return writer.finish();
  }

  /**
   * Loads a state that `encode` has returned. A tenure of an earlier era becomes a former one. Throws
   * REPLICATION_BAD_STATE.
   */
  loadEncoded(slot: number, bytes: Uint8Array): void {
    const reader = new ByteReader(bytes, 'REPLICATION_BAD_STATE');
    const format = reader.uint8();
    if (format !== FORMAT) reader.fail(`tenure format ${format}, expected ${FORMAT}`);
    const era = reader.uint32();
    if (era > this.#era) reader.fail(`tenure of era ${era}, the present one is ${this.#era}`);
    const hasCurrent = reader.uint8();
    if (hasCurrent > 1) reader.fail('an invalid tenure flag');
    const actor = hasCurrent === 1 ? (reader.latin1(ACTOR_BYTES) as Actor) : undefined;
    const former = reader.view(reader.count(ACTOR_BYTES) * ACTOR_BYTES);
    reader.end();
    this.#slots[slot] = { current: actor, former: ownCopy(former, former.length), due: 'drop' };
    if (era < this.#era) this.retire(slot, this.#eraReason);
  }
}

/** Returns the byte offset of the actor in the list, or -1 if the list does not contain it. */
function placeOf(former: Buffer, actor: Actor): number {
  let at = former.indexOf(actor, 0, 'latin1');
  while (at % ACTOR_BYTES > 0) at = former.indexOf(actor, at + 1, 'latin1');
  return at;
}

/** Returns the list with the actor at its end. The list is changed in place unless it must grow. */
function withLatest(former: Buffer, actor: Actor): Buffer {
  const at = placeOf(former, actor);
  const isToGrow = at < 0 && former.length < FORMER_MAX * ACTOR_BYTES;
  const list = isToGrow ? ownCopy(former, former.length + ACTOR_BYTES) : former;
  if (!isToGrow) list.copyWithin(Math.max(at, 0), Math.max(at, 0) + ACTOR_BYTES);
  list.write(actor, list.length - ACTOR_BYTES, 'latin1');
  return list;
}

/** Copies the list to its own memory. A slice of a shared block would keep the whole block alive. */
function ownCopy(list: Buffer, lengthBytes: number): Buffer {
  if (lengthBytes === 0) return NONE;
  const copy = Buffer.allocUnsafeSlow(lengthBytes);
  copy.set(list.subarray(0, lengthBytes));
  return copy;
}
