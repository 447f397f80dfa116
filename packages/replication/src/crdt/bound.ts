/**
 * Scores that ZADD GT or LT has written. Such a value bears a mark. Where several writes have not seen each other, the score is what Redis makes of them one
 * after the other, in the order of their times: GT replaces only what is less, LT only what is greater, and any other write whatever is there.
 *
 *   GT 100 at 1, GT 90 at 2 → 100        100 at 1, GT 90 at 2 → 100        GT 100 at 1, 90 at 2 → 90
 *
 * All replicas come to the same: merging leaves them the same values, in whatever order they came, and the score follows from these alone.
 */
import { Buffer } from 'node:buffer';
import type { DottedValue, LiveValue } from '../records/record-types.ts';
import { asBuffer } from '../wire/encoding.ts';
import { bagOf } from './counter-absorption.ts';

/** The value replaces only a number that is less, or one that is greater. */
export type Bound = 'greater' | 'less';

/** In the bag of extensions of a value; on disk and on the wire: docs/internals/formats.md "Collections". */
const BOUND_TAG = 4;
const BOUNDS = ['greater', 'less'] as const;

/** The mark as a bag of extensions. */
export function encodeBound(bound: Bound): Buffer {
  return Buffer.from([BOUND_TAG, 1, BOUNDS.indexOf(bound) + 1]);
}

/** Whether the extensions hold only the mark. Such a value needs to know of no other value. */
export function isOnlyBound(extensions: Uint8Array | undefined): boolean {
  return extensions?.length === 3 && extensions[0] === BOUND_TAG;
}

function boundOf({ extensions }: DottedValue): Bound | undefined {
  for (const [tag, bytes] of extensions === undefined ? [] : bagOf(extensions))
    if (tag === BOUND_TAG) return BOUNDS[(bytes[0] as number) - 1];
  return undefined;
}

/** The score that remains when the scores are applied one after the other. Needs at least one, ascending by dot. */
export function oneAfterTheOther(scores: readonly LiveValue[]): LiveValue {
  const [first, ...later] = [...scores].sort((left, right) => left.hybridTime - right.hybridTime);
  let shown = first as LiveValue;
  for (const value of later) {
    const bound = boundOf(value);
    const more = bound === undefined ? 0 : numberOf(shown) - numberOf(value);
    if (bound === 'greater' ? more > 0 : more < 0) continue;
    shown = value;
  }
  return shown;
}

/** Parses decimal text or an infinity. */
function numberOf({ bytes }: LiveValue): number {
  return Number(asBuffer(bytes).toString('latin1').replace('inf', 'Infinity'));
}
