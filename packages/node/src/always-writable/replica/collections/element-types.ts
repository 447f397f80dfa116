/**
 * Two nodes that cannot reach each other may create one key with different types. Readers see the type that was written
 * last. The elements of the other type stay stored until the key is deleted or emptied, and no count may include them.
 *
 * A set of types is a bit mask, with the bit `1 << code` for each type code.
 */
import { isCollectionType } from '@kvd/redis';
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import {
  type DottedRecord,
  FAMILY,
  KEY_TYPES,
  visibleElement,
  prefixEnd,
  shownUntilMs,
  storageKey,
  type VersionVector,
} from '@kvd/replication';
import { outlineAt } from '../records/stored-outlines.ts';
import { decodeOutline } from '@kvd/replication/internal';

const CODES: readonly number[] = KEY_TYPES.flatMap((type, code) => (isCollectionType(type) ? [code] : []));

export const ALL_TYPES: number = maskOf(CODES);

function maskOf(codes: readonly number[]): number {
  return codes.reduce((mask, code) => mask | (1 << code), 0);
}

function rangeOf(keyAddress: Uint8Array, code: number): { readonly gte: Buffer; readonly lt: Buffer | undefined } {
  const gte = storageKey(keyAddress, FAMILY.records, Buffer.from([code]));
  return { gte, lt: prefixEnd(gte) };
}

/** The types of which the key has any element record. */
export function storedTypes(engine: Engine, keyAddress: Uint8Array): number {
  const isStored = (code: number): boolean => {
    using cursor = engine.cursor(rangeOf(keyAddress, code));
    return cursor.next();
  };
  return maskOf(CODES.filter(isStored));
}

/** Whether readers see any of the element, at least until expiry processes it. */
export function isShown(part: DottedRecord, removed: VersionVector): boolean {
  const shown = visibleElement(part, removed);
  return shown !== undefined && shownUntilMs(shown) > 0;
}

/**
 * Counts the live elements of one type, given the number `live` of all types. It reads that type and the other types
 * in turn and stops when either is done, so a stray element beside a million others costs two reads.
 */
export function countOfType(
  engine: Engine,
  keyAddress: Uint8Array,
  code: number,
  { live, removed }: { readonly live: number; readonly removed: VersionVector },
): number {
  function* visibility(codes: readonly number[]): Generator<boolean, undefined> {
    for (const each of codes) {
      using cursor = engine.cursor(rangeOf(keyAddress, each));
      while (cursor.next()) yield isShown(decodeOutline(outlineAt(cursor)), removed);
    }
  }
  const others = visibility(CODES.filter((each) => each !== code));
  let [ownCount, otherCount] = [0, 0];
  try {
    for (const isLive of visibility([code])) {
      ownCount += Number(isLive);
      const { done, value } = others.next();
      if (done) return Math.max(0, live - otherCount);
      otherCount += Number(value);
    }
    return ownCount;
  } finally {
    others.return(undefined);
  }
}
