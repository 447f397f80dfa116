import { Buffer } from 'node:buffer';
import type { Side } from '@kvd/redis';
import { HYBRID_STEPS_PER_MS, type HybridTime, wallMsOf } from '@kvd/replication';

/**
 * Positions of list elements. Each element has a name, and elements are read in the order of their names. There is
 * always room for another name between two names. Two elements inserted at the same place on two sides of a partition
 * are both kept, in the same order on all nodes (Logoot: Weiss, Urso, Molli 2009).
 *
 *   one or more levels, each:  number u48 | mark of the write, 8 bytes
 */
const NUMBER_BYTES = 6;
export const MARK_BYTES = 8;
const LEVEL_BYTES = NUMBER_BYTES + MARK_BYTES;
/** The first number of a list, and of each level that is opened between two elements. */
const MIDDLE = 2 ** 47;
/** With this, `positionAtTime` stays within the range of `isPosition` until the year 2109. */
const NUMBERS_PER_MS = 16;

/**
 * `mark` identifies the write and must not be all zeros. An undefined neighbour means that there is no element on that
 * side.
 */
export function positionBetween(before: Buffer | undefined, after: Buffer | undefined, mark: Buffer): Buffer {
  if (before === undefined && after === undefined) return level(MIDDLE, mark);
  if (after === undefined) return level(numberAt(before as Buffer, 0) + 1, mark);
  if (before === undefined) return beforeLevel(after, 0, mark);
  let at = 0;
  while (at < before.length && before.compare(after, at, at + LEVEL_BYTES, at, at + LEVEL_BYTES) === 0)
    at += LEVEL_BYTES;
  // `after` is in a deeper level that was opened behind `before`.
  if (at === before.length) return Buffer.concat([before, beforeLevel(after, at, mark)]);
  const [left, right] = [numberAt(before, at), numberAt(after, at)];
  const shared = before.subarray(0, at);
  if (right - left > 1) return Buffer.concat([shared, level(left + Math.ceil((right - left) / 2), mark)]);
  const next = at + LEVEL_BYTES;
  const number = next < before.length ? numberAt(before, next) + 1 : MIDDLE;
  return Buffer.concat([before.subarray(0, next), level(number, mark)]);
}

/**
 * A position at one end of a list whose elements are unknown. It moves outwards with the time, faster than the pushes of
 * other nodes, which take one number each. So it lies beyond the elements that were pushed before.
 */
export function positionAtTime(side: Side, time: HybridTime, mark: Buffer): Buffer {
  const sign = side === 'left' ? -1 : 1;
  const outer = level(MIDDLE + sign * NUMBERS_PER_MS * wallMsOf(time), Buffer.alloc(MARK_BYTES));
  return Buffer.concat([outer, level(MIDDLE + sign * (time % HYBRID_STEPS_PER_MS), mark)]);
}

/**
 * The position of one of several elements that are pushed together. All of them lie in a level of their own below
 * `anchor`, so no concurrent push comes between them.
 */
export function positionInPush(anchor: Buffer, side: Side, index: number, mark: Buffer): Buffer {
  return Buffer.concat([anchor, level(side === 'left' ? MIDDLE - index : MIDDLE + index, mark)]);
}

/** Whether `positionBetween` can find a position on both sides of these bytes. */
export function isPosition(bytes: Buffer): boolean {
  if (bytes.length === 0 || bytes.length % LEVEL_BYTES !== 0) return false;
  for (let at = 0; at < bytes.length; at += LEVEL_BYTES) if (numberAt(bytes, at) > 1.5 * MIDDLE) return false;
  return bytes.subarray(-MARK_BYTES).some((byte) => byte !== 0);
}

/** A level that sorts before the level of `position` at offset `at`. */
function beforeLevel(position: Buffer, at: number, mark: Buffer): Buffer {
  const number = numberAt(position, at);
  if (number > 0) return level(number - 1, mark);
  return Buffer.concat([level(0, Buffer.alloc(MARK_BYTES)), level(MIDDLE, mark)]);
}

function level(number: number, mark: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(LEVEL_BYTES);
  bytes.writeUIntBE(number, 0, NUMBER_BYTES);
  mark.copy(bytes, NUMBER_BYTES, 0, MARK_BYTES);
  return bytes;
}

function numberAt(position: Buffer, at: number): number {
  return position.readUIntBE(at, NUMBER_BYTES);
}
