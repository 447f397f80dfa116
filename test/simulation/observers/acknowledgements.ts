/**
 * What an acknowledgement promises, checked when it is given and when a disk is lost:
 *
 *   I1   an acknowledged write is on the disks of as many machines as the reply says, W at least; on W while slots move
 *        a write of which the last disk is taken away is excused from all that follows; one that W ≥ 2 disks held never is,
 *        when a single disk goes
 *   I3   what GETSET, GETDEL and SET GET answer with was written, under that key
 *   I30  no acknowledged write depends on the disk of a node that has left, or of any while kvctl status says that all is well
 *   I27  SET NX is refused, and SET XX done, only where somebody has written before
 */
import { decodeSeen, type OperationResult, VersionVector, type WriteOutcome } from '@kvd/replication';
import type { History, WriteRecord } from '../models/history.ts';
import { examined } from './examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { addressOfName, keyOfName } from '../models/key-names.ts';
import type { Scheduler } from '../world/scheduler.ts';
import { BEGINNING_MS } from '../world/simulated-runtime.ts';
import { mark } from './probes.ts';
import type { StoreTap } from './store-tap.ts';

const PROMISES = { well: 'kvctl status said that all is well', left: 'the node had left the cluster' };
/** Why nothing may depend on a disk. */
export type Promised = keyof typeof PROMISES;

export class Acknowledgements {
  readonly counters = { ok: 0, failed: 0, indeterminate: 0, excused: 0, checked: 0 };
  readonly #history: History;
  readonly #tap: StoreTap;
  readonly #scheduler: Scheduler;
  #lastDiskLostMs = Number.NEGATIVE_INFINITY;
  #lastDiskLost = -1;
  /** What the cluster has said of the disk that was lost last. */
  #promise: Promised | undefined;
  #disksLost = 0;
  readonly #disksLostAtMs: number[] = [];

  constructor(history: History, tap: StoreTap, scheduler: Scheduler) {
    this.#history = history;
    this.#tap = tap;
    this.#scheduler = scheduler;
  }

  /** `slotsMoved`: meanwhile nodes may have left their slots, and dropped what they had acknowledged. */
  ended(write: WriteRecord, outcome: WriteOutcome, slotsMoved: boolean): void {
    write.endMs = this.#scheduler.nowMs;
    const isVoid = outcome.status === 'ok' && !outcome.result.applied;
    write.result = isVoid ? 'failed' : outcome.status;
    this.counters[write.result]++;
    if (outcome.status === 'ok') this.#checkResult(write, outcome.result);
    if (isVoid) write.detail = 'there was nothing to do';
    else if (outcome.status === 'ok') this.#acknowledged(write, outcome, slotsMoved);
    else write.detail = `${outcome.reason}: ${outcome.detail}`;
  }

  #checkResult(write: WriteRecord, { applied, value }: OperationResult): void {
    const { type, key, condition } = write;
    if ((type === 'put' || type === 'delete') && !write.isJoint && value !== undefined && value.length > 0) {
      this.#history.checkShown(key, value, `the reply to write ${write.number}`);
    }
    if (condition === undefined || applied === (condition === 'absent')) return;
    examined('I27 conditions that found a value');
    const isCause = (other: WriteRecord): boolean =>
      other !== write && other.value !== undefined && other.result !== 'failed' && other.startMs <= write.endMs;
    if (this.#history.writesOf(key).some(isCause)) return;
    const message = `write ${write.number} found a value where nobody had written any`;
    throw new InvariantViolation('I27 conditions', message, key);
  }

  /** The disk is about to go. `promise`: the cluster has said that nothing depends on it. */
  diskLost(node: number, promise?: Promised): void {
    this.#lastDiskLostMs = this.#scheduler.nowMs;
    this.#lastDiskLost = node;
    this.#promise = promise;
    if (promise === undefined) {
      this.#disksLost++;
      this.#disksLostAtMs.push(this.#lastDiskLostMs);
    }
    for (const write of this.#history.all) {
      if (write.result !== 'ok' || write.context === undefined || write.excused) continue;
      if (this.#isEmptied(write, node)) continue;
      if (this.#isForgotten(write)) {
        // With the last disk goes all that was known of flushes: the database begins again in a generation before that of the write.
        if (this.#generationOf(write, node) < write.madeIn.generation) write.excused = true;
        continue;
      }
      if (promise !== undefined) examined('I30 writes when a disk is given up');
      const left = this.#tap.durableHolders(addressOf(write), write.context);
      if (left.some((holder) => holder !== node)) continue;
      // With the disk goes all that was known of the flush, too: the database begins again in the generation of the write.
      if (this.#isEmptied(write)) write.excused = true;
      else this.#excuse(write, node);
    }
  }

  /** Some member, but for that one, knows of a flush that drops it: nobody need keep it. */
  #isEmptied(write: WriteRecord, butFor?: number): boolean {
    return write.madeIn.generation < this.#generationOf(write, butFor);
  }

  /** The latest that some member, but for that one, knows of the write's database. */
  #generationOf({ key }: WriteRecord, butFor?: number): number {
    return this.#tap.generationOf(keyOfName(key).database, butFor);
  }

  /** It was deleted, or has expired, for so long that nobody need have it. */
  #isForgotten(write: WriteRecord): boolean {
    const { context = VersionVector.EMPTY } = write;
    return this.#history.forgotten.covers(addressOf(write), context, BEGINNING_MS + this.#scheduler.nowMs);
  }

  /** No disk has the write any more. */
  #excuse(write: WriteRecord, node: number): void {
    write.excused = true;
    this.counters.excused++;
    if (this.#promise !== undefined) {
      // Another node shows it, and has it in a log that has rotted: no status can tell.
      const rotten = this.#tap.damagedHolders(addressOf(write), write.context ?? VersionVector.EMPTY);
      if (rotten.some((holder) => holder !== node)) return;
      const message = `${PROMISES[this.#promise]}, and n${node}, whose disk was taken away then, alone had the write on its disk`;
      throw new InvariantViolation('I30 status', message, write.key);
    }
    if (write.consistency.w < 2 || this.#disksLost > 1) return;
    const message = `the write was acknowledged by ${write.consistency.w}, and only n${node} has it on its disk`;
    throw new InvariantViolation('I1 durability', message, write.key);
  }

  /** Infinity: none was taken away. */
  get firstDiskLostMs(): number {
    return this.#disksLostAtMs[0] ?? Infinity;
  }

  /** Disks taken away since that time. */
  disksLostSince(sinceMs: number): number {
    return this.#disksLostAtMs.filter((atMs) => atMs >= sinceMs).length;
  }

  #acknowledged(write: WriteRecord, outcome: WriteOutcome & { readonly status: 'ok' }, slotsMoved: boolean): void {
    const told = decodeSeen(outcome.context).vector;
    // The reply to a retried decision has the key's current context, which may cover later writes that are under way.
    const own =
      write.decides && write.type === 'put' ? write.births.findLast(({ dot }) => told.covers(dot)) : undefined;
    write.context = own !== undefined && told.includes(own.context) ? own.context : told;
    if (write.consistency.durability !== 'sync') {
      // The next power failure may take it away: it is promised to nobody.
      write.excused = true;
      return;
    }
    if (this.#isForgotten(write)) return;
    const holders = this.#tap.durableHolders(addressOf(write), write.context);
    // The disk may have been taken away between the coordinator's reply and the client's.
    if (this.#lastDiskLostMs >= write.startMs) {
      if (holders.length > 0) return;
      mark(this.#tap.probes, 'disk-lost-before-reply');
      return this.#excuse(write, this.#lastDiskLost);
    }
    examined('I1 acknowledged writes');
    this.counters.checked++;
    const { w } = write.consistency;
    const promised = slotsMoved ? w : Math.max(w, outcome.acknowledged);
    if (holders.length >= promised) return;
    // A flush has overtaken the reply. Whether it may drop the write is checked at the end (I24).
    if (this.#isEmptied(write)) return mark(this.#tap.probes, 'flush-before-reply');
    // A reply that rests on what was written before the damage: the next reading may find that it is gone.
    const damaged = this.#tap.damagedHolders(addressOf(write), write.context).filter((node) => !holders.includes(node));
    if (holders.length + damaged.length >= promised) {
      if (holders.length === 0) write.excused = true;
      return;
    }
    const names = holders.map((node) => `n${node}`).join(', ');
    const message = `acknowledged by ${promised}, but durable only at ${names === '' ? 'none' : names}`;
    throw new InvariantViolation('I1 durability', message, write.key);
  }
}

function addressOf({ key, madeIn }: WriteRecord): Buffer {
  return addressOfName(key, madeIn.generation);
}
