/** Lists the live elements of a collection that consists mostly of tombstones: see `LiveNames`. */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import { FAMILY, prefixEnd, storageKey } from '@kvd/replication';
import { indexIn, textOf } from './order-cache.ts';
import type { LiveNames, Summary } from './summary.ts';
import { mayBeShown } from './visibility.ts';
import { outlineAt } from '../records/stored-outlines.ts';
import { decodeOutline } from '@kvd/replication/internal';

/**
 * Names of elements are kept only while there are at least this many records per name. Otherwise reading all records is
 * faster.
 */
const RECORDS_PER_NAME = 16;
const NAMES_MAX = 16_384;
/** Records that one turn looks at for names: about a millisecond of work. */
const LOOKED_AT_ONCE = 1024;

const recordsOf = ({ stored, dropped = 0 }: Summary): number => stored + dropped;

/**
 * Scans the next records for the names of live elements. Returns true if the caller must call again in a later turn, and
 * false if the names are known or are too many to keep.
 */
export function findNames(engine: Engine, keyAddress: Uint8Array, known: Summary): boolean {
  const { live, removed, tooManyOf = 0 } = known;
  const stored = recordsOf(known);
  // Start only below half the limit. Otherwise a few more elements would restart the search.
  const isWorthIt = live !== undefined && live * 2 < Math.min(NAMES_MAX, stored / RECORDS_PER_NAME);
  const isNews = stored > tooManyOf * 2 || stored < tooManyOf / 2;
  if (known.names === undefined && isWorthIt && isNews) known.names = { sorted: [], lookedUpTo: Buffer.alloc(0) };
  const { names } = known;
  if (names?.lookedUpTo === undefined) return false;
  const prefix = storageKey(keyAddress, FAMILY.records);
  using cursor = engine.cursor({ gt: Buffer.concat([prefix, names.lookedUpTo]), lt: prefixEnd(prefix) });
  for (let looks = 0; looks < LOOKED_AT_ONCE && known.names !== undefined; looks++) {
    if (!cursor.next()) {
      names.lookedUpTo = undefined;
      break;
    }
    // The read may throw. The next call must then look at this record again.
    const isShown = mayBeShown(decodeOutline(outlineAt(cursor)), removed);
    names.lookedUpTo = cursor.key.subarray(prefix.length);
    if (isShown) setName(known, names.lookedUpTo, true);
  }
  if (known.names === undefined) known.tooManyOf = stored;
  return known.names !== undefined;
}

/** The names in [from, until) of elements that may be live, as in `LiveNames`. Undefined if all records must be read. */
export function namesWithin(
  { names }: Readonly<Summary>,
  from: Buffer,
  until: Buffer | undefined,
): string[] | undefined {
  if (names === undefined || names.lookedUpTo !== undefined) return undefined;
  return names.sorted.slice(indexIn(names.sorted, textOf(from)), until && indexIn(names.sorted, textOf(until)));
}

/** Adds or removes a name. If there are too many names, drops them all. */
export function setName(known: Summary, name: Uint8Array, isThere: boolean): void {
  const { sorted } = known.names as LiveNames;
  const text = textOf(name);
  const at = indexIn(sorted, text);
  const isKnown = sorted[at] === text;
  if (isThere && !isKnown) sorted.splice(at, 0, text);
  if (!isThere && isKnown) sorted.splice(at, 1);
  if (sorted.length > Math.min(NAMES_MAX, recordsOf(known) / RECORDS_PER_NAME)) known.names = undefined;
}
