/**
 * The coordinator's side of a joint write, which replaces keys of several slots under one time
 * (commands/across-slots/joint-write.ts). All its values rank by that time, and it replaces only older ones. So the same write
 * wins on every key, whichever nodes coordinate them, and whether the values meet here or as siblings.
 *
 * The coordinator also remembers the last joint write of each key. That orders the writes whose time is ahead of this
 * node's clock, and keeps a second round from undoing what clients have written on top of the first.
 */
import { Buffer } from 'node:buffer';
import {
  type DottedRecord,
  type HybridTime,
  hybridTimeOf,
  type Joint,
  memberNumberOf,
  murmur3,
} from '@kvd/replication';
import { rankingTimeOf } from '@kvd/replication/internal';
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

  judge(joint: Joint, address: Uint8Array, held: DottedRecord | undefined): Verdict {
    const { time, firstTime } = joint;
    const last = this.#lastOf(address);
    const latest = Math.max(last, ...(held?.values.map(rankingTimeOf) ?? []));
    const rival = Buffer.from(latest > time ? String(latest) : '');
    if (held === undefined) return { isKept: false, rival };
    const isBuiltOn = time !== firstTime && (last === firstTime || last === time) && this.#hasValueBetween(held, joint);
    // The second round counts as written then, so that the writes that it beats do not replace the key either.
    if (isBuiltOn) this.note(address, joint);
    return { isKept: latest > time || isBuiltOn, rival };
  }

  /** Whether this node has written a value whose time lies between those of the two rounds. */
  #hasValueBetween({ values }: DottedRecord, { firstTime, time }: Joint): boolean {
    const { ring, self } = this.#placement;
    return values
      .filter(({ dot }) => memberNumberOf(dot.actor) === ring.member(self)?.number)
      .map(rankingTimeOf)
      .some((written) => written > firstTime && written < time);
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
 * Returns the write's time, and whether its values may have it as their hybrid time. That may lie before the request by at
 * most the request's timeout, because an older value could be mistaken for one that was deleted since.
 */
export function timeOfValues(
  { time }: Joint,
  { sending, received }: Planned,
): { readonly time: HybridTime; readonly isRecent: boolean } {
  const age = sending === undefined ? -1 : sending.since - time;
  return { time, isRecent: age >= 0 && age <= hybridTimeOf(received.consistency.timeoutMs) };
}

/** 53 bits of a hash. */
function nameOf(address: Uint8Array): number {
  const [high, low] = murmur3(address, address.length, 0);
  return (high >>> 0) * 2 ** 21 + (low >>> 11);
}
