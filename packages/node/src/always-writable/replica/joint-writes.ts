/**
 * The coordinator's side of a joint write, which replaces keys of several slots under one time
 * (commands/across-slots/joint-write.ts). All its values get that time, and it replaces only older ones. So the same write
 * wins on every key, whichever nodes coordinate them, and whether the values meet here or as siblings.
 *
 * The coordinator also remembers the last joint write of each key. That orders the writes that are too old to give their
 * values their time, and keeps a second round from undoing what clients have written on top of the first.
 */
import { Buffer } from 'node:buffer';
import {
  type DottedRecord,
  type HybridTime,
  hybridTimeOf,
  type Joint,
  memberNumberOf,
  murmur3,
  newestTimeOf,
} from '@kvd/replication';
import type { Placement } from '../../cluster/placement.ts';
import type { Planned } from '../requests/stages.ts';

/** Between one and two times this many keys are remembered. */
const KEYS_KEPT = 16_384;

export interface Verdict {
  /** The key stays as it is. */
  readonly isKept: boolean;
  /** For the entry node: the time that a second round must exceed, or no bytes. */
  readonly rival: Buffer;
}

export class JointWrites {
  readonly #placement: Placement;
  #recent = new Map<number, HybridTime>();
  #older = new Map<number, HybridTime>();

  constructor(placement: Placement) {
    this.#placement = placement;
  }

  judge(request: Planned, joint: Joint, address: Uint8Array, held: DottedRecord | undefined): Verdict {
    const { time, firstTime } = joint;
    const last = this.#lastOf(address);
    // A write may name a key twice. What it finds then is its own.
    const newest = held === undefined || last === time ? 0 : newestTimeOf(held);
    const latest = Math.max(last, newest);
    const rival = Buffer.from(latest > time ? String(latest) : '');
    if (held === undefined) return { isKept: false, rival };
    const isLater = last > time || (newest > time && timeOfValues(joint, request) !== undefined);
    const isBuiltOn = last === firstTime && time !== firstTime && this.#hasOwnValueAfter(held, firstTime);
    return { isKept: isLater || isBuiltOn, rival };
  }

  #hasOwnValueAfter({ values }: DottedRecord, time: HybridTime): boolean {
    const { ring, self } = this.#placement;
    return values.some(
      ({ dot, hybridTime }) => hybridTime > time && memberNumberOf(dot.actor) === ring.member(self)?.number,
    );
  }

  /** The time of the last joint write that has replaced the key here, or 0. */
  #lastOf(address: Uint8Array): HybridTime {
    const name = nameOf(address);
    return this.#recent.get(name) ?? this.#older.get(name) ?? 0;
  }

  /** Call it once the write is certain to replace the key here. */
  note(address: Uint8Array, { time }: Joint): void {
    if (time <= this.#lastOf(address)) return;
    if (this.#recent.size >= KEYS_KEPT) [this.#older, this.#recent] = [this.#recent, new Map()];
    this.#recent.set(nameOf(address), time);
  }
}

/**
 * The time for the values. It may lie before the request by at most the request's timeout, because an older value could be
 * mistaken for one that was deleted since.
 */
export function timeOfValues({ time }: Joint, { sending, received }: Planned): HybridTime | undefined {
  const age = sending === undefined ? -1 : sending.since - time;
  return age >= 0 && age <= hybridTimeOf(received.consistency.timeoutMs) ? time : undefined;
}

/** 53 bits of a hash. */
function nameOf(address: Uint8Array): number {
  const [high, low] = murmur3(address, address.length, 0);
  return (high >>> 0) * 2 ** 21 + (low >>> 11);
}
