/**
 * Keeps the sorted-set members that a transaction has looked at in score order while it changes them. The other members
 * are already stored in this order in the engine (part-ledger.ts, family `scores`).
 */
import { Buffer } from 'node:buffer';
import type { ElementRange } from './collection.ts';

const NOTHING = Buffer.alloc(0);
/** With more changes than this, all members are sorted again. */
const ONE_BY_ONE_MAX = 64;

export interface RankedMember {
  readonly member: Buffer;
  /** Its place among the others (part-ledger.ts orderOfScore); undefined: it is not in the set. */
  readonly order: Buffer | undefined;
}

export class MemberRanks<Changed> {
  readonly #orders: Buffer[] = [];
  readonly #orderOf = new Map<string, Buffer | undefined>();
  #changed: Changed[];

  constructor(changed: readonly Changed[]) {
    this.#changed = [...changed];
  }

  /** Notes a member whose score may have changed, or that may have been removed. */
  note(changed: Changed): void {
    this.#changed.push(changed);
  }

  /** Applies the noted changes. `place` returns undefined for a part that is not a member of a sorted set. */
  update(place: (changed: Changed) => RankedMember | undefined): void {
    const isMuch = this.#changed.length > ONE_BY_ONE_MAX;
    for (const each of this.#changed) {
      const found = place(each);
      if (found === undefined) continue;
      const name = nameOf(found.member);
      const before = this.#orderOf.get(name);
      this.#orderOf.set(name, found.order);
      if (isMuch) continue;
      if (before !== undefined) this.#orders.splice(placeIn(this.#orders, before), 1);
      if (found.order !== undefined) this.#orders.splice(placeIn(this.#orders, found.order), 0, found.order);
    }
    this.#changed = [];
    if (!isMuch) return;
    this.#orders.length = 0;
    for (const order of this.#orderOf.values()) if (order !== undefined) this.#orders.push(order);
    this.#orders.sort(Buffer.compare);
  }

  /** Whether the transaction has looked at this name, member or not. */
  has(member: Uint8Array): boolean {
    return this.#orderOf.has(nameOf(member));
  }

  /** Places of members, ascending. */
  within({ from = NOTHING, until }: ElementRange): readonly Buffer[] {
    return this.#orders.slice(placeIn(this.#orders, from), until && placeIn(this.#orders, until));
  }
}

/** Binary search: the index at which `wanted` is, or would be inserted. */
export function placeIn(sorted: readonly Uint8Array[], wanted: Uint8Array): number;
export function placeIn<Item>(sorted: readonly Item[], wanted: Uint8Array, bytesOf: (item: Item) => Uint8Array): number;
export function placeIn(
  sorted: readonly unknown[],
  wanted: Uint8Array,
  bytesOf = (item: unknown) => item as Uint8Array,
): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (Buffer.compare(bytesOf(sorted[middle]), wanted) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function nameOf(bytes: Uint8Array): string {
  return Buffer.prototype.latin1Slice.call(bytes);
}
