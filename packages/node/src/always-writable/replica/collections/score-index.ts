/**
 * The members of each sorted set in score order.
 *
 *   family `scores`, address of the key, score u64, member   → dot of the value
 */
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import { type Actor, type Dot, type DottedRecord, FAMILY, KEY_TYPES, storageKey, winner } from '@kvd/replication';
import { orderOfScore } from '../../../key-formats/score-order.ts';
import { BY_SCORE, type OrderCache } from './order-cache.ts';
import { SKIPPED_MAX, type Summary } from './summary.ts';

export const SCORED = KEY_TYPES.indexOf('zset');
/** The length of an actor, in characters. */
const ACTOR_LENGTH = 10;

/**
 * Updates the member's position in the score order. A member removed with its set keeps its entry until it is swept,
 * even if only a part of its score was removed. That entry is at the score of the whole `held` record.
 */
export function updateScoreIndex(
  batch: WriteBatch,
  orders: OrderCache,
  keyAddress: Uint8Array,
  member: Uint8Array,
  known: Summary,
  { held, old, shown }: Record<'held' | 'old' | 'shown', DottedRecord | undefined>,
): void {
  const before = old && scoredValue(old);
  const present = shown && scoredValue(shown);
  const first = held === old ? before : held && scoredValue(held);
  if (first !== undefined && first.score !== before?.score && first.score !== present?.score) {
    batch.delete(scoreKey(keyAddress, orderOfScore(first.score, member)));
  }
  if (before !== undefined && before.score !== present?.score) {
    const order = orderOfScore(before.score, member);
    batch.delete(scoreKey(keyAddress, order));
    orders.changed(keyAddress, BY_SCORE, order, -1);
    known.scoreChanges = (known.scoreChanges ?? 0) + 1;
    known.isVolatile ||= known.scoreChanges > Math.max(SKIPPED_MAX, known.live ?? 0);
  }
  if (present === undefined) return;
  const order = orderOfScore(present.score, member);
  batch.put(scoreKey(keyAddress, order), encodeDot(present.dot));
  if (before?.score !== present.score) orders.changed(keyAddress, BY_SCORE, order, 1);
}

/** The entry of a member that has one value. */
export function scoreEntryOf(
  keyAddress: Uint8Array,
  member: Record<'name' | 'value', Uint8Array>,
  dot: Dot,
): Record<'key' | 'value', Buffer> {
  return { key: scoreKey(keyAddress, orderOfScore(scoreOf(member.value), member.name)), value: encodeDot(dot) };
}

/** The score of a member, and the dot of the value that it comes from. */
function scoredValue(record: DottedRecord): { readonly score: number; readonly dot: Dot } | undefined {
  const value = winner(record);
  return value && { score: scoreOf(value.bytes), dot: value.dot };
}

/** Parses decimal text or an infinity. */
export function scoreOf(bytes: Uint8Array): number {
  const text = Buffer.prototype.latin1Slice.call(bytes);
  if (text === 'inf') return Infinity;
  return text === '-inf' ? -Infinity : Number(text);
}

/** The key of the engine for a place in that order. */
export function scoreKey(keyAddress: Uint8Array, order: Uint8Array): Buffer {
  return storageKey(keyAddress, FAMILY.scores, order);
}

function encodeDot({ actor, counter }: Dot): Buffer {
  return Buffer.from(`${actor}${counter}`, 'latin1');
}

/** Decodes the dot from a value of the family `scores`. */
export function dotOf(value: Uint8Array): Dot {
  const text = Buffer.prototype.latin1Slice.call(value);
  return { actor: text.slice(0, ACTOR_LENGTH) as Actor, counter: Number(text.slice(ACTOR_LENGTH)) };
}
