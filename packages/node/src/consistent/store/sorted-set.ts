/** A sorted set has two trees: from member to score, and by score and member. A score is 8 bytes that sort as it does. */
import {
  atOnce,
  BAD_DATA,
  formatDouble,
  NOTHING,
  type Range,
  type RdbElement,
  Refused,
  type Rest,
  type Scored,
  type ScoreEdge,
  type SortedSet,
} from '@kvd/redis';
import { memberAt, orderOfScore } from '../../key-formats/score-order.ts';
import { afterPrefix, type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import { lengthOf } from '../pages/records.ts';
import { type Item, type Tree, UPDATES_PER_ITEM } from '../pages/tree.ts';
import { PagedMembers, SORTED_AT_ONCE } from './collection.ts';

const SCORE_BYTES = 8;

export class PagedSortedSet extends PagedMembers<number> implements SortedSet {
  readonly #byScore: Tree = this.tree(1);

  protected decode(value: Binary): number {
    return memberAt(bufferOf(value)).score;
  }

  score(member: Buffer): number | undefined {
    const value = this.elements.get(binaryOf(member));
    return value === undefined ? undefined : this.decode(value);
  }

  setScore(member: Buffer, score: number): void {
    const name = this.limits.stored(member);
    const value = binaryOf(orderOfScore(score, NOTHING));
    const before = this.elements.get(name);
    if (before === value) return;
    if (before !== undefined) this.#byScore.remove(before + name);
    this.elements.put(name, value);
    this.limits.log?.addElement('ZADD', this.address, formatDouble(score || 0), name);
    this.#byScore.put([value, name].join(''), '');
  }

  setScores(members: Iterable<Scored>): Rest<number> {
    const itemOf = ({ member, score }: Scored): Item => [
      this.limits.stored(member),
      binaryOf(orderOfScore(score, NOTHING)),
    ];
    return this.inBulk(members, itemOf, this.#setSorted.bind(this));
  }

  *#setSorted(scores: ReadonlyMap<Binary, Binary>, names: readonly Binary[]): Rest<number> {
    const [removed, added]: [Binary[], Binary[]] = [[], []];
    yield* this.elements.update(names, (name, before) => {
      const score = scores.get(name) as Binary;
      if (before === score) return score;
      if (before !== undefined) removed.push(before + name);
      this.limits.log?.addElement('ZADD', this.address, formatDouble(this.decode(score)), name);
      // A joined string is one object, and a sum is three.
      added.push([score, name].join(''));
      return score;
    });
    yield* this.#byScore.update(removed.sort(), () => undefined);
    yield* this.#byScore.update(added.sort(), () => '');
    return added.length - removed.length;
  }

  addScore(member: Buffer, delta: number): number {
    const sum = (this.score(member) ?? 0) + delta;
    this.setScore(member, sum);
    return sum;
  }

  remove(member: Buffer): boolean {
    const name = binaryOf(member);
    const value = this.elements.remove(name);
    if (value === undefined) return false;
    this.#byScore.remove(value + name);
    this.limits.log?.addElement('ZREM', this.address, name);
    return true;
  }

  rankOf(edge: ScoreEdge): number {
    return this.#byScore.rankOf(nameAt(edge));
  }

  byScore(range: Range<ScoreEdge> = {}): Iterable<Scored> {
    return scored(this.#byScore.range(namesOf(range)));
  }

  byRank(first: number, count: number): Iterable<Scored> {
    this.#byScore.lacksRanks(first, count);
    return scored(this.#byScore.slice(first, count));
  }

  removeRange(range: Range<ScoreEdge>): number {
    const [first, count] = this.#byScore.ranksOf(namesOf(range));
    if (count > 0) this.limits.log?.add('ZREMRANGEBYRANK', this.address, String(first), String(first + count - 1));
    if (count > 0 && count === this.size) this.limits.keys.replace(this.address, undefined);
    else if (this.limits.isLong(count)) this.limits.defer(this.#removeRanks(first, count));
    else atOnce(this.#removeRanks(first, count));
    return count;
  }

  /** Cuts the members out of the score order by whole leaves, and then removes their names in sorted parts. */
  *#removeRanks(first: number, count: number): Rest {
    this.#byScore.lacksRanks(first, count);
    let [members, bytes]: [Binary[], number] = [[], 0];
    for (let left = count; left > 0;) {
      const [run] = this.#byScore.runs(first, left, false);
      const { names } = run as NonNullable<typeof run>;
      for (const name of names) members.push(name.slice(SCORE_BYTES));
      bytes += lengthOf(names);
      left -= names.length;
      this.#byScore.removeAt(first, names.length);
      yield 1 + names.length / UPDATES_PER_ITEM;
      if (left > 0 && members.length < SORTED_AT_ONCE.items && bytes < SORTED_AT_ONCE.bytes) continue;
      yield* this.elements.update(members.sort(), () => undefined);
      [members, bytes] = [[], 0];
    }
  }

  *export(): Generator<RdbElement> {
    for (const { name, value } of this.members()) yield { name, value: NOTHING, score: value };
  }

  import({ name, score = NaN }: RdbElement): void {
    if (Number.isNaN(score) || this.has(name)) throw new Refused(BAD_DATA);
    this.setScore(name, score);
  }
}

function nameAt({ score, member }: ScoreEdge): Binary {
  const name = binaryOf(orderOfScore(score, member ?? NOTHING));
  return member === undefined ? afterPrefix(name) : name;
}

function namesOf({ from, until, reverse = false, expected }: Range<ScoreEdge>): Range<Binary> {
  return { from: from && nameAt(from), until: until && nameAt(until), reverse, expected };
}

function* scored(items: Iterable<Item>): Generator<Scored> {
  for (const [name] of items) yield memberAt(bufferOf(name));
}
