/** What requests read beyond their own records, for the prefetch queue. */
import { isCollectionType } from '@kvd/redis';
import { type Engine, KEY_BYTES_MAX } from '@kvd/lsm';
import { FAMILY, prefixEnd, type SlotSpan, storageKey, typeOfValue, winner } from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import { storedOutline } from '../replica/records/stored-outlines.ts';

/** Each range is sought in every sorted run. */
const COLLECTIONS_MAX = 64;

type Reads = Parameters<Engine['prefetch']>[0];

/** It never throws. */
export type FurtherReads = (engine: Pick<Engine, 'getSync'>) => Reads;

/** The summary, the first elements and the first scores of those keys that are collections. */
export function collectionReads(keyAddresses: readonly Uint8Array[]): FurtherReads {
  return (engine) =>
    keyAddresses.slice(0, COLLECTIONS_MAX).flatMap((address) =>
      orNothing(() => {
        const header = storedOutline(engine, storageKey(address, FAMILY.records));
        const value = header && winner(decodeOutline(header), 0);
        const type = value === undefined ? 'string' : typeOfValue(value);
        if (!isCollectionType(type)) return [];
        const families = type === 'zset' ? [FAMILY.records, FAMILY.scores] : [FAMILY.records];
        const prefixes = families.map((family) => storageKey(address, family));
        return [storageKey(address, FAMILY.parts), ...prefixes.map((gte) => ({ gte, lt: prefixEnd(gte) as Buffer }))];
      }),
    );
}

export function spanReads({ after, until }: Pick<SlotSpan, 'after' | 'until'>): FurtherReads {
  const keyOf = (address: Uint8Array): Buffer => storageKey(address, FAMILY.records).subarray(0, KEY_BYTES_MAX);
  return () => orNothing(() => [{ gte: keyOf(after), lt: keyOf(until) }]);
}

/** The request meets the same error, and reports it. */
function orNothing(reads: () => Reads): Reads {
  try {
    return reads();
  } catch {
    return [];
  }
}
