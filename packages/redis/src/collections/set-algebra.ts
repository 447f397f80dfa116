/**
 * Intersections and differences of sets and sorted sets. One set is read in name order, and each of its
 * members is looked for in the others. So the cost follows the size of that set, however large the others are.
 */
import { Buffer } from 'node:buffer';
import type { Member, Members, Rest } from '../store.ts';
import { READS_PER_ITEM } from '../long-work.ts';
import { after } from './ranks.ts';

/** Looking up one member takes as long as walking past this many. */
const PASSED_FOR_ONE = 8;
/** For the budget: the work of walking past one member, and of comparing two names. */
const MEMBER_BYTES = 1024;
const COMPARISON_BYTES = 64;

/** The order in which `intersection` takes the sets: the smallest first. */
export function bySize(left: Members, right: Members): number {
  return left.size - right.size;
}

/**
 * Yields each member that is in all sets, as each set has it, or else undefined.
 * The smallest set should be first. The caller stops after `limit` members.
 */
export function* intersection(
  [first, ...others]: readonly Members[],
  limit: number = Infinity,
): Generator<readonly Member[] | undefined> {
  if (first === undefined) return;
  using finders = new Finders(first, others);
  for (const member of finders.members(limit)) {
    const found = [member];
    while (found.length <= others.length) {
      const other = finders.find(found.length - 1, member.name);
      if (other === undefined) break;
      found.push(other);
    }
    yield found.length > others.length ? found : undefined;
  }
}

/** Yields the members of the first set that are in none of the others, and undefined for the rest. */
export function* difference([first, ...rest]: readonly Members[]): Generator<Member | undefined> {
  if (first === undefined) return;
  const others = rest.filter(({ size }) => size > 0);
  using finders = new Finders(first, others);
  for (const member of finders.members())
    yield others.every((_, i) => finders.find(i, member.name) === undefined) ? member : undefined;
}

export function* countUpTo(items: Iterable<unknown>, limit: number): Rest<number> {
  let count = 0;
  for (const item of items) {
    if (item !== undefined && ++count === limit) break;
    yield 1 / READS_PER_ITEM;
  }
  return count;
}

interface Walk {
  readonly elements: Iterator<Member, undefined>;
  /** The first member that is not before the name last asked for; undefined after the end. */
  current: Member | undefined;
}

/** Finds ascending names in the other sets: by one walk in a set of similar size, and by lookups in a much larger one. */
class Finders implements Disposable {
  readonly #first: Members;
  readonly #others: readonly Members[];
  readonly #walks = new Map<number, Walk>();

  constructor(first: Members, others: readonly Members[]) {
    this.#first = first;
    this.#others = others;
  }

  *members(limit = Infinity): Generator<Member> {
    const first = this.#first;
    const expectAll = (): boolean =>
      [first, ...this.#others]
        .map((set) => set.expect?.(this.#isProbed(set) ? first : undefined) ?? true)
        .every(Boolean);
    if (limit < first.size) first.limits.guess?.(expectAll);
    else if (!expectAll()) return;
    for (const member of this.#first.members()) {
      this.#count(1);
      yield member;
    }
  }

  find(index: number, name: Buffer): Member | undefined {
    const set = this.#others[index] as Members;
    if (this.#isProbed(set)) {
      this.#count(PASSED_FOR_ONE);
      const [found] = set.members({ from: name, until: after(name) });
      return found;
    }
    const walk = this.#walks.get(index) ?? this.#begin(index);
    this.#first.limits.budget.work(name.length + COMPARISON_BYTES);
    while (walk.current !== undefined && Buffer.compare(walk.current.name, name) < 0) {
      this.#count(1);
      walk.current = walk.elements.next().value;
    }
    return walk.current?.name.equals(name) ? walk.current : undefined;
  }

  #isProbed({ size }: Members): boolean {
    return size > PASSED_FOR_ONE * this.#first.size;
  }

  #begin(index: number): Walk {
    const elements: Walk['elements'] = (this.#others[index] as Members).members()[Symbol.iterator]();
    const walk = { elements, current: elements.next().value };
    this.#walks.set(index, walk);
    return walk;
  }

  #count(members: number): void {
    this.#first.limits.passes(members);
    this.#first.limits.budget.work(members * MEMBER_BYTES);
  }

  [Symbol.dispose](): void {
    for (const { elements } of this.#walks.values()) elements.return?.();
  }
}
