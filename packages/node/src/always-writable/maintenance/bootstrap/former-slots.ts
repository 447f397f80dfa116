/**
 * Gives back what this node keeps of slots that are others' now (cluster/replicas/replica-states.ts `left`).
 *
 *   records of the slot   dropped, once one of its owners has them all
 *   hints for an owner that has left it   go to one of the owners of today
 *   hints for another data centre         go there too, when this node leaves the ring: that data centre may be away for long, and compares with the owners
 *                                         when it is back
 *
 * A member is out of the ring only once nothing of this is left.
 */
import { type Cursor, WriteBatch } from '@kvd/lsm';
import { datacenterOf, FAMILY, type Hint, LOCAL_SLOT, prefixEnd, slotOfAddress, slotPrefix } from '@kvd/replication';
import { clearSlots } from '../../replica/records/slot-recount.ts';
import { BackgroundJob } from '../../../resources/background.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';
import type { Replica } from '../../replica/replica.ts';
import type { LocalReplicaStore } from '../anti-entropy/local-replica-store.ts';

/** Work of one step: about a millisecond. */
const SLOTS_PER_STEP = 64;
const HINTS_PER_STEP = 64;
const HINT_BYTES_PER_STEP = 256 * 1024;
const LOOK_EVERY_MS = 250;

export interface FormerSlotsDependencies extends JobDependencies<'placement' | 'copies' | 'keeper' | 'dots' | 'hints'> {
  readonly flushes?: { oldestNeeded(database?: number): number };
  readonly replica: Pick<Replica, 'merges'>;
  readonly store: Pick<LocalReplicaStore, 'hints' | 'removeHints'>;
}

export class FormerSlots {
  readonly counters = { slotsDropped: 0, hintsRerouted: 0 };
  readonly #deps: FormerSlotsDependencies;
  readonly #next: BackgroundJob;
  /** A step is under way. */
  #isBusy = false;
  #hasUnflushedDrops = false;

  constructor(dependencies: FormerSlotsDependencies) {
    this.#deps = dependencies;
    this.#next = new BackgroundJob(dependencies, () => this.#step());
  }

  /** Nothing is kept here that belongs to others. */
  get isEmptied(): boolean {
    return this.#deps.copies.leaving === 0 && this.#deps.hints.targets().length === 0;
  }

  /** The node has started, or the ring has changed. */
  wake(): void {
    if (!this.#next.isDue && !this.#isBusy) this.#next.soon();
  }

  stop(): void {
    this.#next.stop();
  }

  #step(): void {
    this.#isBusy = true;
    const again = (isMore: boolean): void => {
      this.#isBusy = false;
      if (isMore) this.#next.soon();
      else if (this.#isLeaving || this.#deps.copies.leaving > 0 || this.#misplaced() !== undefined)
        this.#next.after(LOOK_EVERY_MS);
      else if (this.#deps.placement.near.change === undefined) this.#flushDrops();
    };
    // A drop takes flushed generations with it, which the new owner has not fetched.
    const awaitsCheckpoint = Number.isFinite(this.#deps.flushes?.oldestNeeded());
    const slots = awaitsCheckpoint ? [] : this.#deps.copies.toDrop(SLOTS_PER_STEP);
    if (slots.length > 0) this.#drop(slots, again);
    else this.#reroute(again);
  }

  #drop(slots: readonly number[], done: (isBusy: boolean) => void): void {
    const { engine, copies, keeper, dots, hints } = this.#deps;
    // Use the reserve: this frees space, and a member with a full disk must be able to leave.
    const batch = new WriteBatch().useReserve();
    const failed = (): void => {
      for (const slot of slots) {
        keeper.forget(slot);
        dots.unsaved(slot);
      }
      done(false);
    };
    try {
      using cursor = engine.cursor({ lt: slotPrefix(LOCAL_SLOT) });
      this.#deleteAllButHints(slots, batch, cursor);
      let from: number | undefined;
      for (const [i, slot] of slots.entries()) {
        from ??= slot;
        if (slots[i + 1] !== slot + 1) {
          clearSlots(keeper, batch, from, slot);
          from = undefined;
        }
        hints.dropReferences(slot, batch);
        dots.forget(slot, batch);
      }
    } catch (error) {
      this.#deps.engine.report(error);
      return failed();
    }
    const dropped = copies.drop(slots, batch);
    engine.commit(batch, 'os', (error) => {
      if (error !== undefined) return failed();
      dropped();
      this.#hasUnflushedDrops = true;
      this.counters.slotsDropped += slots.length;
      done(true);
    });
  }

  /** Range deletes free no space before they are in a table, and a quiet node may not fill its memtable for days. */
  #flushDrops(): void {
    if (!this.#hasUnflushedDrops) return;
    // A second sealed memtable would hold writers up.
    if (this.#deps.engine.stats().sealedMemtables > 0) return this.#next.after(LOOK_EVERY_MS);
    // The engine logs a failed flush, and retries it.
    this.#deps.engine.flush().catch(() => {});
    this.#hasUnflushedDrops = false;
  }

  /**
   * Neighbouring slots share a range delete, because every read has to look through those in the memtable. Without gaps,
   * the engine also removes their tables instead of rewriting them.
   */
  #deleteAllButHints(slots: readonly number[], batch: WriteBatch, cursor: Cursor): void {
    const { databases, generations, hints } = this.#deps;
    let from: Buffer | undefined;
    for (const [i, slot] of slots.entries()) {
      from ??= slotPrefix(slot);
      for (const prefix of hints.anyIn(slot) ? databases.prefixes(slot, FAMILY.hints, generations) : []) {
        cursor.seek(prefix);
        if (!cursor.next() || !prefix.equals(cursor.key.subarray(0, prefix.length))) continue;
        batch.deleteRange(from, prefix);
        from = prefixEnd(prefix) as Buffer;
      }
      if (slots[i + 1] === slot + 1) continue;
      batch.deleteRange(from, slotPrefix(slot + 1));
      from = undefined;
    }
  }

  /** Whether the change under way removes this node from the ring. */
  get #isLeaving(): boolean {
    const { near, self } = this.#deps.placement;
    const { change } = near;
    return change !== undefined && change.state !== 'staged' && !change.members.some(({ id }) => id === self);
  }

  /** A target whose hints must go to a current owner instead, and the slots of those hints. */
  #misplaced(): { readonly target: string; readonly slots: readonly number[] } | undefined {
    const { hints, placement, copies } = this.#deps;
    // Until all slots are dropped, an owner has the record already, or is about to fetch it.
    const isLast = this.#isLeaving && copies.leaving === 0;
    for (const target of hints.targets()) {
      const isHandedOn = isLast && datacenterOf(target) !== undefined;
      const slots = hints
        .slotsWith(target)
        .filter((slot) => !placement.isHolder(slot, target) || (isHandedOn && !placement.holds(slot)));
      if (slots.length > 0) return { target, slots };
    }
    return undefined;
  }

  #reroute(done: (isBusy: boolean) => void): void {
    const { store, placement } = this.#deps;
    // A node that is out of the ring lists no hints.
    const misplaced = placement.isOut ? undefined : this.#misplaced();
    if (misplaced === undefined) return done(false);
    let hints: readonly Hint[];
    try {
      const limit = { count: HINTS_PER_STEP, bytes: HINT_BYTES_PER_STEP };
      hints = store.hints(misplaced.target, limit, misplaced.slots).hints;
    } catch {
      return done(false);
    }
    this.#giveToOwners(hints, 0, (isDone) => {
      if (!isDone) return done(false);
      store.removeHints(hints, (error) => {
        if (error === undefined) this.counters.hintsRerouted += hints.length;
        done(error === undefined);
      });
    });
  }

  /** Hands the hints over one by one. If this node has become an owner itself, it has not merged these hints yet. */
  #giveToOwners(hints: readonly Hint[], next: number, done: (isDone: boolean) => void): void {
    const { placement, replica } = this.#deps;
    const hint = hints[next];
    if (hint === undefined) return done(true);
    const slot = slotOfAddress(hint.address);
    const given = (error?: Error): void => {
      if (error !== undefined) done(false);
      else this.#giveToOwners(hints, next + 1, done);
    };
    const [owner] = placement.near.row(slot);
    // An unreadable hint has no bytes.
    if (owner === undefined || hint.record.length === 0) given();
    else if (placement.holds(slot)) replica.merges.merge([hint], given);
    else replica.merges.keepHint(owner, hint.address, hint.record, given);
  }
}
