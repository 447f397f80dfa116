/**
 * The coordinator's side of a joint write, which replaces keys of several slots under one time
 * (commands/across-slots/joint-write.ts). It remembers the time of the last joint write of each key, so that all
 * coordinators let the same one win. Other writes do not count: they touch one slot, so any order is valid.
 *
 * Nothing here is stored. Only writes that run at the same time are ever compared.
 */
import { Buffer } from 'node:buffer';
import { type HybridTime, hybridTimeOf, type Joint, murmur3, type Sending } from '@kvd/replication';

/** Between one and two times this many keys are remembered. */
const KEYS_KEPT = 16_384;
/** A value may be dated this much before its request. An older one could be mistaken for one that was deleted since. */
const BACKDATED_MAX = hybridTimeOf(500);

export class JointWrites {
  #recent = new Map<number, HybridTime>();
  #older = new Map<number, HybridTime>();

  /** The time of the key's last joint write, or 0. */
  lastOf(address: Uint8Array): HybridTime {
    const name = nameOf(address);
    return this.#recent.get(name) ?? this.#older.get(name) ?? 0;
  }

  /** Call it once the write is certain to be committed here. */
  note(address: Uint8Array, { time }: Joint): void {
    if (time <= this.lastOf(address)) return;
    if (this.#recent.size >= KEYS_KEPT) [this.#older, this.#recent] = [this.#recent, new Map()];
    this.#recent.set(nameOf(address), time);
  }
}

/** Whether the key stays as it is, because a later joint write has replaced it, or the first round of this one. */
export function keepsKey({ time, firstTime }: Joint, last: HybridTime): boolean {
  return last > time || (last === firstTime && firstTime !== time);
}

/** What a coordinator replies for the key: the time that a second round must exceed, or nothing. */
export function rivalOf({ time }: Joint, last: HybridTime, othersWroteAt: HybridTime): Buffer {
  const latest = Math.max(last, othersWroteAt);
  return Buffer.from(latest > time ? String(latest) : '');
}

/** The time for the values. With one time for all keys, concurrent siblings also have the same winner everywhere. */
export function timeOfValues(joint: Joint | undefined, sending: Sending | undefined): HybridTime | undefined {
  if (joint === undefined || sending === undefined) return undefined;
  return joint.time <= sending.since && sending.since - joint.time <= BACKDATED_MAX ? joint.time : undefined;
}

/** 53 bits of a hash. */
function nameOf(address: Uint8Array): number {
  const [high, low] = murmur3(address, address.length, 0);
  return (high >>> 0) * 2 ** 21 + (low >>> 11);
}
