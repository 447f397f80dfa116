/**
 * Tracks what other data centres have given to the copies here. This matters when all of this data centre's copies of a
 * slot are lost: then only a copy elsewhere knows what was written.
 */
import { SLOT_COUNT } from '@kvd/ring';
import type { Placement } from '../placement.ts';

/** One bit for each other data centre. Any beyond this number are not waited for. */
const BITS = 31;

export interface RemoteReplicasDependencies {
  readonly placement: Pick<Placement, 'self' | 'ring' | 'near'>;
  /** Some node there can be reached, or has been heard of, or has yet to be called. */
  readonly mayHold: (datacenter: string) => boolean;
  /** All nodes there that can be reached lack data themselves. */
  readonly isRebuilding: (datacenter: string) => boolean;
}

export class RemoteReplicas {
  readonly #deps: RemoteReplicasDependencies;
  #names: readonly string[];
  /** Per slot the data centres that have given all that they hold. */
  readonly #merged = new Uint32Array(SLOT_COUNT);
  /** A bit for each data centre that may hold data. */
  #awaited = 0;

  constructor(dependencies: RemoteReplicasDependencies) {
    this.#deps = dependencies;
    this.#names = this.#others();
    this.look();
  }

  /** There are other data centres. */
  get isAny(): boolean {
    return this.#names.length > 0;
  }

  /** Checks again which data centres may hold data. */
  look(): void {
    this.#awaited = 0;
    this.#names.forEach((name, i) => {
      if (this.#deps.mayHold(name)) this.#awaited |= 1 << i;
    });
  }

  ringChanged(): void {
    const names = this.#others();
    if (names.join() !== this.#names.join()) this.#merged.fill(0);
    this.#names = names;
    this.look();
  }

  /** Forgets which data centres have given their data for the slots. */
  forget(fromSlot: number, toSlot = fromSlot): void {
    this.#merged.fill(0, fromSlot, toSlot + 1);
  }

  /**
   * The bit of the peer's data centre, if the peer speaks for it: the peer is in sync, or no node there is. Otherwise 0,
   * and also for a peer in this data centre.
   */
  voiceOf(peer: string, isInSync: boolean): number {
    const { ring } = this.#deps.placement;
    const at = this.#names.findIndex((name) => ring.datacenters.get(name)?.member(peer) !== undefined);
    return at >= 0 && (isInSync || this.#deps.isRebuilding(this.#names[at] as string)) ? 1 << at : 0;
  }

  merged(slot: number, voice: number): void {
    this.#merged[slot] = (this.#merged[slot] as number) | voice;
  }

  /** Whether all data centres that may hold data of the slot have given it. */
  hasAll(slot: number): boolean {
    return (this.#awaited & ~(this.#merged[slot] as number)) === 0;
  }

  /** The node has yet to be asked for what its data centre holds of the slot. */
  isToAsk(peer: string, slot: number): boolean {
    const { ring, near, self } = this.#deps.placement;
    const missing = this.#awaited & ~(this.#merged[slot] as number);
    return this.#names.some(
      (name, i) =>
        (missing & (1 << i)) !== 0 &&
        areCounterparts(near.row(slot), self, ring.datacenters.get(name)?.row(slot), peer),
    );
  }

  #others(): readonly string[] {
    const { ring, near } = this.#deps.placement;
    return [...ring.datacenters].flatMap(([name, each]) => (each === near ? [] : name)).slice(0, BITS);
  }
}

/** Whether two owners of a slot, in two data centres, compare their copies. Where one has more owners, its last owners have one in the other owners, too. */
export function areCounterparts(
  owners: readonly string[],
  id: string,
  otherOwners: readonly string[] = [],
  other: string,
): boolean {
  const [place, otherPlace] = [owners.indexOf(id), otherOwners.indexOf(other)];
  const least = Math.min(owners.length, otherOwners.length);
  return place >= 0 && otherPlace >= 0 && place % least === otherPlace % least;
}
