/** Hashes, sets and sorted sets. Each element is a record of its own, so a write costs the same whatever their number. */
import { Buffer } from 'node:buffer';
import type {
  Element,
  ExpireCondition,
  Glob,
  Hash,
  PageScan,
  Range,
  ScoreEdge,
  SortedSet,
  WriteResult,
} from '@kvd/redis';
import { after, formatDouble, NOTHING, sliceOf } from '@kvd/redis';
import { type Bound, deadlineMsOf, prefixEnd } from '@kvd/replication';
import { scanPage } from './element-cursor.ts';
import { scoreOf } from '../collections/score-index.ts';
import { orderOfScore, type ScoredMember } from '../../../keyspaces/score-order.ts';
import { StoredCollection } from '../transactions/collection.ts';
import { DELETE_HELD } from '../transactions/touched-record.ts';
import { LARGE, REMOVED, StillCounting } from '../transactions/transaction-limits.ts';
import { AS_OPERATION } from './key-writer.ts';

/** Decimals that can be added exactly, in the units of a counter. */
const EXACT = /^-?\d{1,17}(?:\.\d{1,17})?$/;

export class StoredHash extends StoredCollection implements Hash {
  members(range?: Range): Iterable<Element> {
    return this.elements(range);
  }

  memberAt(rank: number): Element | undefined {
    return this.at(rank);
  }

  scan(cursor: number, count: number, match?: Glob): PageScan<Uint8Array> {
    return scanPage(this, cursor, count, match);
  }

  increment(name: Buffer, delta: bigint | string): WriteResult {
    return this.change(name, AS_OPERATION.increment(name, delta));
  }

  deadlineOf(name: Buffer): number | undefined {
    const value = this.valueAt(name);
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

/** How far each waiting request has counted the range that it removes. */
const COUNTED = new WeakMap<object, { readonly members: number; readonly next: Buffer }>();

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

  removeRange(range: Range<ScoreEdge>): number {
    const { transaction } = this;
    if (this.size > LARGE && transaction.mayEmpty && this.#coversAll(range)) {
      const { exactSize } = this;
      transaction.records.applyToKey(this.key, DELETE_HELD);
      return exactSize;
    }
    // One member more than can be removed is enough to refuse the command.
    const most = Math.floor(transaction.changesMax / REMOVED) + 1;
    if (this.size >= most && transaction.mayRunAgain && !transaction.hasSeveralCommands) this.#checkSize(range);
    const members = transaction.gather(sliceOf(this.byScore(range), 0, most));
    this.removeAll(members.map(({ member }) => member));
    return members.length;
  }

  /** Counts the range over several turns. Throws StillCounting, or TooMuch if one write cannot remove it. */
  #checkSize({ from, until }: Range<ScoreEdge>): void {
    const { transaction } = this;
    let { members, next } = COUNTED.get(transaction.request) ?? { members: 0, next: from && sortKeyAt(from) };
    for (const { order } of this.scored({ from: next, until: until && sortKeyAt(until) })) {
      transaction.mayChange(++members * REMOVED);
      if (members % LARGE > 0) continue;
      COUNTED.set(transaction.request, { members, next: after(order) });
      throw new StillCounting();
    }
  }

  #coversAll({ from, until }: Range<ScoreEdge>): boolean {
    const [below] = from === undefined ? [] : this.byScore({ until: from });
    const [above] = until === undefined ? [] : this.byScore({ from: until });
    return below === undefined && above === undefined;
  }
}
