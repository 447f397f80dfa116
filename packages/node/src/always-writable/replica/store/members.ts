/** Hashes, sets and sorted sets. Each element is a record of its own, so a write costs the same whatever their number. */
import { Buffer } from 'node:buffer';
import {
  type Element,
  type ExpireCondition,
  formatDouble,
  type Glob,
  type Hash,
  NOTHING,
  type PageScan,
  type Range,
  READS_PER_ITEM,
  type Rest,
  type ScoreEdge,
  type SortedSet,
  sliceOf,
  type WriteResult,
} from '@kvd/redis';
import { type Bound, deadlineMsOf, prefixEnd } from '@kvd/replication';
import { lengthOfValue } from '@kvd/replication/internal';
import { memberAt, orderOfScore, type ScoredMember } from '../../../key-formats/score-order.ts';
import { AS_OPERATION } from '../../../database/executor/key-operations.ts';
import { SMALL_COLLECTION } from '../collections/element-cache.ts';
import { scoreOf } from '../collections/score-index.ts';
import { StoredCollection } from '../transactions/collection.ts';
import { cachedEnd } from '../transactions/stored-elements.ts';
import { DELETE_HELD } from '../transactions/touched-record.ts';
import { LARGE, REMOVED } from '../transactions/transaction-limits.ts';
import { scanPage } from './element-cursor.ts';

/** Decimals that can be added exactly, in the units of a counter. */
const EXACT = /^-?\d{1,17}(?:\.\d{1,17})?$/;

export class StoredHash extends StoredCollection implements Hash {
  members(range?: Range): Iterable<Element> {
    return this.elements(range);
  }

  memberAt(rank: number): Element | undefined {
    return this.at(rank);
  }

  scan(cursor: number, count: number, match?: Glob, omitsValues?: boolean): PageScan<Uint8Array> {
    return scanPage(this, cursor, count, match, omitsValues);
  }

  lengthOf(name: Buffer): number | undefined {
    const value = this.outlineOf(name);
    return value && lengthOfValue(value);
  }

  increment(name: Buffer, delta: bigint | string): WriteResult {
    return this.change(name, AS_OPERATION.increment(name, delta));
  }

  deadlineOf(name: Buffer): number | undefined {
    const value = this.outlineOf(name);
    return value && deadlineMsOf(value);
  }

  expire(name: Buffer, atMs: number, condition?: ExpireCondition): WriteResult {
    return this.change(name, AS_OPERATION.expire(name, atMs, condition));
  }
}

const withScore = ({ name, value }: Element): Element<number> => ({ name, value: scoreOf(value) });

export function sortKeyAt({ score, member }: ScoreEdge): Buffer {
  return member === undefined ? (prefixEnd(orderOfScore(score, NOTHING)) as Buffer) : orderOfScore(score, member);
}

/** A score is decimal text: a register with additions on top, as a counter is. */
export class StoredSortedSet extends StoredCollection implements SortedSet {
  *members(range?: Range): Generator<Element<number>> {
    for (const element of this.elements(range)) yield withScore(element);
  }

  memberAt(rank: number): Element<number> | undefined {
    const element = this.at(rank);
    return element && withScore(element);
  }

  *scan(cursor: number, count: number, match?: Glob): PageScan<number> {
    const [next, elements] = yield* scanPage(this, cursor, count, match);
    return [next, elements.map(withScore)];
  }

  score(member: Buffer): number | undefined {
    const value = this.get(member);
    return value && scoreOf(value);
  }

  setScore(member: Buffer, score: number, only?: Bound): void {
    this.put(member, Buffer.from(formatDouble(score)), only);
  }

  /** Concurrent increments add up, if both numbers can be written as decimals. */
  addScore(member: Buffer, delta: number): number {
    const before = this.score(member) ?? 0;
    if (!EXACT.test(String(before)) || !EXACT.test(String(delta))) this.setScore(member, before + delta);
    else this.change(member, { type: 'add-float', delta: String(delta) });
    return this.score(member) as number;
  }

  rankOf(edge: ScoreEdge): number {
    return this.rankIn('scores', sortKeyAt(edge));
  }

  byScore({ from, until, reverse = false }: Range<ScoreEdge> = {}): Iterable<ScoredMember> {
    return this.scored({ from: from && sortKeyAt(from), until: until && sortKeyAt(until), reverse });
  }

  /** The whole order of a small set is in memory. */
  fromEnd(count: number, reverse: boolean): readonly ScoredMember[] | undefined {
    if (count > SMALL_COLLECTION.elements || (this.certainSize ?? 0) <= SMALL_COLLECTION.elements) return undefined;
    return cachedEnd(this, count, reverse)?.map((order) => memberAt(Buffer.from(order, 'latin1')));
  }

  removeRange(range: Range<ScoreEdge>): number {
    const { transaction } = this;
    if (this.size > LARGE && transaction.mayDeleteEmptied(this.key) && this.#coversAll(range)) {
      const { exactSize } = this;
      transaction.records.applyToKey(this.key, DELETE_HELD);
      return exactSize;
    }
    const isLong = transaction.isLong(this.size);
    // One member more than can be removed at once is enough to defer or to refuse the command.
    const most = isLong ? transaction.sizes.longItems : Math.floor(transaction.changesMax / REMOVED);
    const members = transaction.gather(sliceOf(this.byScore(range), 0, most + 1));
    // The count of the deferred work replaces this one in the reply.
    if (isLong && members.length > most) transaction.defer(this.#removeInSteps(range));
    else this.removeAll(members.map(({ member }) => member));
    return members.length;
  }

  *#removeInSteps(range: Range<ScoreEdge>): Rest<number> {
    const members: Buffer[] = [];
    for (const { member } of this.byScore(range)) {
      this.transaction.mayChange(members.push(member) * REMOVED);
      this.transaction.budget.borrow(member.length);
      yield 1 / READS_PER_ITEM;
    }
    yield* this.removeEach(members);
    return members.length;
  }

  #coversAll({ from, until }: Range<ScoreEdge>): boolean {
    const [below] = from === undefined ? [] : this.byScore({ until: from });
    const [above] = until === undefined ? [] : this.byScore({ from: until });
    return below === undefined && above === undefined;
  }
}
