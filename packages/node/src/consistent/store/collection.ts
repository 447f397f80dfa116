/** What all collections have in common. The first tree of a key holds its elements. */
import type {
  Collection,
  Element,
  ElementParts,
  Glob,
  Members,
  PageScan,
  Range,
  RdbElement,
  Rest,
  ValueType,
} from '@kvd/redis';
import { type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import { type Item, ROOT, type Tree, UPDATES_PER_ITEM } from '../pages/tree.ts';
import type { Scope } from './scope.ts';

/** One reply of a scan ends after this many bytes, whatever COUNT says. */
const SCAN_BYTES_MAX = 4 * 1024 * 1024;
const SCAN_COUNT_MAX = 50_000;
/** A collection up to this size is scanned in one reply, as Redis does for its compact collections. */
const AT_ONCE_MAX = 512;
/** Neighbours are removed by whole pages, so this many count as one item. */
const RANKS_PER_ITEM = 32;
/** A bulk change sorts this much at a time, which takes about a millisecond. */
export const SORTED_AT_ONCE = { items: 2048, bytes: 256 * 1024 } as const;

export abstract class PagedCollection implements Collection {
  readonly limits: Scope;
  readonly address: Binary;
  readonly type: ValueType;
  readonly elements: Tree;

  constructor(scope: Scope, address: Binary, type: ValueType) {
    this.limits = scope;
    this.address = address;
    this.type = type;
    this.elements = scope.keys.tree(address, type, 0);
  }

  get size(): number {
    return this.elements.size;
  }

  get exactSize(): number {
    return this.size;
  }

  get certainSize(): number {
    return this.size;
  }

  strings(parts: ElementParts): readonly Binary[] | undefined {
    const { height, names, values, bytes } = this.elements.pages.get(ROOT);
    if (height > 0) return undefined;
    this.limits.budget.borrow(bytes);
    if (parts !== 'both') return parts === 'names' ? names : values;
    const both: Binary[] = [];
    for (let i = 0; i < names.length; i++) both.push(names[i] as Binary, values[i] as Binary);
    return both;
  }

  /** Nobody else writes at the same time. */
  watch(): void {}

  tree(index: number): Tree {
    return this.limits.keys.tree(this.address, this.type, index);
  }

  /** Removes so many elements from both ends. It must be the command's last work. */
  protected removeEnds(left: number, right: number): void {
    if (this.limits.isLong((left + right) / RANKS_PER_ITEM)) return void this.limits.defer(this.#trim(left, right));
    if (right > 0) this.elements.removeAt(this.size - right, right);
    this.elements.removeAt(0, left);
  }

  *#trim(left: number, right: number): Rest {
    const { items } = this.limits.sizes;
    const most = RANKS_PER_ITEM * items;
    for (let done = 0; done < Math.max(left, right); done += most) {
      const part = (count: number): number => Math.max(0, Math.min(most, count - done));
      this.removeEnds(part(left), part(right));
      yield items;
    }
  }

  abstract export(): Iterable<RdbElement>;

  /** Adds an element of a RESTORE payload. Throws Refused if it is invalid. */
  abstract import(element: RdbElement): void;
}

export abstract class PagedMembers<Value> extends PagedCollection implements Members<Value> {
  readonly hasRanks = true;

  abstract remove(name: Buffer): boolean;

  protected abstract decode(value: Binary): Value;

  has(name: Buffer): boolean {
    return this.elements.lengthOf(binaryOf(name)) !== undefined;
  }

  *members({ from, until, reverse = false, omitsValues = false, expected }: Range = {}): Generator<Element<Value>> {
    const edge = (bytes?: Uint8Array): Binary | undefined => bytes && binaryOf(Buffer.from(bytes));
    for (const item of this.elements.range({
      from: edge(from),
      until: edge(until),
      reverse,
      expected,
      omitsValues: omitsValues && this.type === 'hash',
    }))
      yield this.#elementOf(item);
  }

  expect(among?: Members): boolean {
    const { elements } = this;
    if (!elements.pages.isPartial || among === undefined) return !elements.lacksNames({});
    let hasAll = true;
    for (const { name } of among.members({ expected: Infinity })) if (elements.lacks(binaryOf(name))) hasAll = false;
    return hasAll;
  }

  memberAt(rank: number): Element<Value> | undefined {
    const item = this.elements.at(rank);
    return item && this.#elementOf(item);
  }

  nameAt(rank: number): Buffer | undefined {
    const item = this.elements.at(rank, true);
    return item && bufferOf(item[0]);
  }

  /** The cursor is the number of the next leaf (tree.ts). */
  *scan(cursor: number, count: number, match: Glob | undefined, omitsValues = false): PageScan<Value> {
    const most = this.size <= AT_ONCE_MAX ? Infinity : Math.min(count, SCAN_COUNT_MAX);
    const found: Element<Value>[] = [];
    let [seen, seenBytes] = [0, 0];
    for (const [number, { names, values, bytes }] of this.elements.leavesFrom(cursor, omitsValues)) {
      if (seen >= most || seenBytes >= SCAN_BYTES_MAX) return [String(number), found];
      seen += names.length;
      seenBytes += bytes;
      for (const element of this.limits.gather(names.map((name, i) => this.#elementOf([name, values[i] as Binary])))) {
        this.limits.budget.work(match?.stepsFor(element.name) ?? 0);
        if (match === undefined || match.matches(element.name)) found.push(element);
      }
      yield;
    }
    return ['0', found];
  }

  /** Cuts the items into parts, and sums what `change` returns for each. Of items with one name, the last counts. */
  protected *inBulk<Given>(
    all: Iterable<Given>,
    itemOf: (given: Given) => Item,
    change: (values: ReadonlyMap<Binary, Binary>, sortedNames: readonly Binary[]) => Rest<number>,
  ): Rest<number> {
    let [part, bytes, sum] = [new Map<Binary, Binary>(), 0, 0];
    for (const given of all) {
      const [name, value] = itemOf(given);
      part.set(name, value);
      bytes += name.length + value.length;
      yield 1 / UPDATES_PER_ITEM;
      if (part.size < SORTED_AT_ONCE.items && bytes < SORTED_AT_ONCE.bytes) continue;
      sum += yield* change(part, [...part.keys()].sort());
      [part, bytes] = [new Map(), 0];
    }
    return sum + (yield* change(part, [...part.keys()].sort()));
  }

  mayRemove(count: number): void {
    this.limits.mayChange(Math.min(count, this.size));
  }

  removeAll(names: readonly Buffer[]): void {
    if (this.limits.isLong(names.length)) this.limits.defer(this.#removeEach(names));
    else for (const name of names) this.remove(name);
  }

  *#removeEach(names: readonly Buffer[]): Rest {
    for (const name of names) {
      this.remove(name);
      yield 1;
    }
  }

  #elementOf([name, value]: Item): Element<Value> {
    return { name: bufferOf(name), value: this.decode(value) };
  }
}
