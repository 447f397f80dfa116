/** Loads what commands are known to read, once one of their reads has met the disk. */
import { isCollectionType } from '@kvd/redis';
import { type Engine, KEY_BYTES_MAX } from '@kvd/lsm';
import { NO_WAIT } from '@kvd/lsm/internal';
import { FAMILY, prefixEnd, storageKey, typeOfValue, winner } from '@kvd/replication';
import { decodeOutline } from '@kvd/replication/internal';
import type { LookedAt } from '../../requests/stages.ts';
import { storedOutline } from '../records/stored-outlines.ts';

/** Searching the caches for more records of one request would hold the event loop. */
const RECORDS_MAX = 1024;
/** Each range is sought in every sorted run. */
const COLLECTIONS_MAX = 64;

type Reads = Parameters<Engine['prefetch']>[0];

/** Loads the named records, and then the beginnings of the collections. `address` is that of the first key. */
export function prefetchCommands(
  engine: Engine,
  address: Uint8Array,
  { records, collections, needsValues }: LookedAt,
  done: () => void,
): void {
  const named = [address, ...records.slice(0, RECORDS_MAX)].filter(({ length }) => length < KEY_BYTES_MAX);
  const loadCollections = (): void =>
    engine.prefetch(
      collections.slice(0, COLLECTIONS_MAX).flatMap((each) => collectionReads(engine, each)),
      done,
    );
  engine.prefetch(
    named.map((each) => storageKey(each, FAMILY.records)),
    loadCollections,
    { values: needsValues },
  );
}

/** The summary, the first elements and the first scores, if the key is a collection. */
function collectionReads(engine: Engine, address: Uint8Array): Reads {
  try {
    const header = storedOutline(engine, storageKey(address, FAMILY.records), NO_WAIT);
    const value = header && winner(decodeOutline(header), 0);
    const type = value === undefined ? 'string' : typeOfValue(value);
    if (!isCollectionType(type)) return [];
    const families = type === 'zset' ? [FAMILY.records, FAMILY.scores] : [FAMILY.records];
    const prefixes = families.map((family) => storageKey(address, family));
    return [storageKey(address, FAMILY.parts), ...prefixes.map((gte) => ({ gte, lt: prefixEnd(gte) as Buffer }))];
  } catch {
    // The request meets the same error, and reports it.
    return [];
  }
}
