/** The order in which both kinds of database store the members of a sorted set. */
import { newBytes } from '@kvd/redis';
import type { Buffer } from 'node:buffer';
import { viewOf } from '@kvd/replication/internal';

const SCORE_BYTES = 8;
const SCORE = new DataView(new ArrayBuffer(SCORE_BYTES));

/**
 * A member's sort key: its score, then its name. The score's bytes sort like numbers: the sign bit is flipped, and so are
 * all other bits of a negative score.
 */
export function orderOfScore(score: number, member: Uint8Array): Buffer {
  const bytes = newBytes(SCORE_BYTES + member.length);
  // Treat -0 as 0.
  SCORE.setFloat64(0, score === 0 ? 0 : score);
  const flipped = SCORE.getUint8(0) >= 0x80 ? 0xff : 0;
  for (let i = 0; i < SCORE_BYTES; i++) bytes[i] = SCORE.getUint8(i) ^ (i === 0 ? flipped | 0x80 : flipped);

  bytes.set(member, SCORE_BYTES);
  return bytes;
}

export interface ScoredMember {
  readonly member: Buffer;
  readonly score: number;
  /** Its place among the others: see orderOfScore. */
  readonly order: Buffer;
}

export function memberAt(order: Buffer): ScoredMember {
  const flipped = (order[0] as number) >= 0x80 ? 0 : 0xff;
  for (let i = 0; i < SCORE_BYTES; i++) SCORE.setUint8(i, (order[i] as number) ^ (i === 0 ? flipped | 0x80 : flipped));
  return { member: viewOf(order, SCORE_BYTES, order.length), score: SCORE.getFloat64(0), order };
}
