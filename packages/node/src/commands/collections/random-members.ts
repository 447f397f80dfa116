/** HRANDFIELD, SRANDMEMBER, SPOP and ZRANDMEMBER: random parts of a collection. */
import type { RespValue } from '../../resp/value.ts';
import { allIfSmall, begun, inSlices, type LongReadOptions } from '../../shard/long-read.ts';
import type { Collection, Part } from '../../shard/collection.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import type { Run, Transaction } from '../../shard/transaction.ts';

/** The most parts drawn in a transaction, where all replies stay in memory until it ends. */
const DRAWN_MAX = 65_536;
const TOLD_MAX = 100_000_000;
/** For many draws from a collection up to this size, all parts are fetched at once. */
const SMALL = 1024;
const MANY = 16;
/** More distinct parts than this are sampled in one walk: looking up each one would block for too long. */
const FEW = 256;
/** Looking up one part takes as long as walking past this many. */
const PASSED_FOR_ONE = 128;

/** Draws `count` distinct parts, or all if there are fewer. A negative count draws that many, with possible repeats. */
export function* drawnFrom(transaction: Transaction, collection: Collection, count: number): Generator<Part> {
  const most = collection.size / PASSED_FOR_ONE;
  // If the positions are not known, each lookup would walk past all earlier parts.
  const few = count > FEW && count <= most && collection.hasPlaces ? most : FEW;
  for (const part of drawn(transaction, collection, count, few)) if (part !== undefined) yield part;
}

/** Yields undefined for a part that was skipped. Up to `few` parts are looked up one by one. */
function* drawn(
  transaction: Transaction,
  collection: Collection,
  count: number,
  few = FEW,
): Generator<Part | undefined> {
  if (count > few) return yield* sampled(transaction, collection, count);
  const { size } = collection;
  if (count >= size) return yield* collection.parts();
  const all = size <= SMALL && Math.abs(count) > MANY ? allIfSmall(collection.parts()) : undefined;
  const at = (place: number): Part | undefined => (all === undefined ? collection.at(place) : all[place]);
  // Expired parts are still counted for a while, so the last positions may be empty.
  let most = size;
  const draw = (taken: ReadonlyMap<number, Part> = new Map()): readonly [number, Part] | undefined => {
    while (most > taken.size) {
      const place = transaction.draw(most);
      if (taken.has(place)) continue;
      const part = at(place);
      if (part !== undefined) return [place, part];
      most = place;
    }
    return undefined;
  };
  if (count < 0) {
    let drawn = draw();
    for (let left = -count; left > 0 && drawn !== undefined; left--) {
      yield drawn[1];
      // The collection may have shrunk since the reply was started.
      if (left > 1) drawn = draw() ?? drawn;
    }
    return;
  }
  const parts = new Map<number, Part>();
  while (parts.size < count) {
    const drawn = draw(parts);
    if (drawn === undefined) break;
    parts.set(...drawn);
  }
  yield* [...parts].sort(([left], [right]) => left - right).map(([, part]) => part);
}

/**
 * Samples in one walk, each part with the same probability (Knuth, The Art of Computer Programming 2, 3.4.2, algorithm
 * S). If the size is not known, the parts are counted first.
 */
function* sampled(transaction: Transaction, collection: Collection, count: number): Generator<Part | undefined> {
  const parts = begun(collection.parts());
  try {
    let left = collection.certainSize;
    if (left === undefined) {
      left = 0;
      for (const _ of collection.parts()) {
        left++;
        yield undefined;
      }
    }
    for (let wanted = Math.min(count, left); wanted > 0; ) {
      const { done, value } = parts.next();
      if (done) return;
      const isDrawn = transaction.draw(left--) < wanted;
      if (isDrawn) wanted--;
      yield isDrawn ? value : undefined;
    }
  } finally {
    parts.return?.();
  }
}

/** Replies with the drawn parts, in pieces if the reply may be long. Throws Refused. */
export function tellDrawn(
  transaction: Transaction,
  collection: Collection,
  count: number,
  how: Pick<LongReadOptions<Part>, 'shape' | 'tell'>,
): RespValue | ReturnType<Run> {
  const most = collection.mayBeLong ? TOLD_MAX : DRAWN_MAX;
  if (-count > most) throw new Refused(`ERR kvd: ${-count} at once are too many; ask for ${most} at most`);
  const { size } = collection;
  const sure = collection.certainSize;
  const known = count < 0 ? (collection.at(0) === undefined ? 0 : -count) : sure && Math.min(count, sure);
  // The length of the reply is unknown if parts may have expired, and a second draw might give another number of parts.
  const isUncertain = count > 0 && count <= FEW && count < size && sure === undefined;
  if (!isUncertain)
    return inSlices(collection, { ...how, items: () => drawn(transaction, collection, count), count: known });
  const few = [...drawnFrom(transaction, collection, count)];
  return inSlices(collection, { ...how, items: () => few, count: few.length });
}
