/** What the commands on sorted sets share: reading, storing and returning scores. */
import { readDecimal } from '../resp/decimal.ts';
import { latin1Of } from '../resp/bytes.ts';
import { Buffer } from 'node:buffer';
import { NOT_A_FLOAT, Refused } from '../errors.ts';
import type { RespValue } from '../resp/value.ts';
import type { Rest, Scored, ScoreEdge, SortedSet, Store } from '../store.ts';
import { isFloat } from '../arguments/arguments.ts';

/** The largest number has 309 digits before the point. */
const SCORE_LENGTH_MAX = 5120;

export function sortedSetAt(store: Store, key: Buffer | undefined): SortedSet {
  return store.collection(key as Buffer, 'zset');
}

export function double(value: number): RespValue {
  return { kind: 'double', value };
}

export function readScore(argument: Buffer, problem = NOT_A_FLOAT, isBound = false): number {
  const integer = readDecimal(argument);
  if (Number.isSafeInteger(integer)) return integer;
  const text = latin1Of(argument);
  if (!isFloat(text, SCORE_LENGTH_MAX)) throw new Refused(problem);
  if (/inf/i.test(text)) return text.startsWith('-') ? -Infinity : Infinity;
  const score = Number(text);
  // A bound may be beyond all scores.
  if (!Number.isFinite(score) && !isBound) throw new Refused(problem);
  return score;
}

export function compareEdges(left: ScoreEdge, right: ScoreEdge): number {
  if (left.score !== right.score) return left.score - right.score;
  if (left.member && right.member) return Buffer.compare(left.member, right.member);
  return Number(!left.member) - Number(!right.member);
}

export function membersAndScores(members: readonly Scored[], withScores: boolean): RespValue {
  return withScores
    ? { kind: 'pairs', pairs: members.map(({ member, score }) => [member, double(score)]) }
    : members.map(({ member }) => member);
}

export function* storeMembers(store: Store, key: Buffer, members: readonly Scored[]): Rest<number> {
  store.mayChange(members.length);
  store.delete(key);
  const set = sortedSetAt(store, key);
  if (set.setScores !== undefined) return yield* set.setScores(members);
  for (const { member, score } of members) {
    set.setScore(member, score);
    yield 1;
  }
  return members.length;
}
