/** The order in which both kinds of database store the members of a sorted set. */
import { Buffer } from 'node:buffer';

const SCORE_BYTES = 8;

/**
 * A member's sort key: its score, then its name. The score's bytes sort like numbers: the sign bit is flipped, and so are
 * all other bits of a negative score.
 */
export function orderOfScore(score: number, member: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(SCORE_BYTES + member.length);
  // Treat -0 as 0.
  bytes.writeDoubleBE(score === 0 ? 0 : score);
  if ((bytes[0] as number) >= 0x80) for (let i = 0; i < SCORE_BYTES; i++) bytes[i] = ~(bytes[i] as number);
  else bytes[0] = (bytes[0] as number) | 0x80;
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
  const bytes = Buffer.from(order.subarray(0, SCORE_BYTES));
  if ((bytes[0] as number) >= 0x80) bytes[0] = (bytes[0] as number) & 0x7f;
  else for (let i = 0; i < SCORE_BYTES; i++) bytes[i] = ~(bytes[i] as number);
  return { member: order.subarray(SCORE_BYTES), score: bytes.readDoubleBE(), order };
}
