/** A participant's answers to the reads of a coordinator. They change nothing. */
import { Glob } from '@kvd/redis';
import { pageAddress, splitPageAddress } from '../pages/addresses.ts';
import { memoryOf } from '../pages/records.ts';
import { bytesOfAll } from '../protocol.ts';
import { countExpired, NEVER_MS } from '../store/expiry.ts';
import type { PagedStore } from '../store/paged-store.ts';
import type { Found, LockStep, Read } from './steps.ts';

export const NUMBERS_AT_ONCE = 256;
const NAME_BYTES = 100;

export function memoryOfFound(found: Found): number {
  if (found.kind === 'record') return memoryOf(found.record);
  return found.kind === 'keys' ? bytesOfAll(found.keys, NAME_BYTES) : 0;
}

/** Throws TooMuch, or what the engine does. */
export function readAll(store: PagedStore, { reads, watched, bytesMax }: LockStep): readonly Found[] {
  const all: Found[] = [];
  let bytes = 0;
  for (const read of reads) {
    const found = readOne(store, read, watched);
    if ((bytes += memoryOfFound(found)) > bytesMax) break;
    all.push(found);
  }
  return all;
}

function readOne(store: PagedStore, read: Read, watched: LockStep['watched']): Found {
  const { keys } = store;
  if (read.kind === 'key') return { kind: 'record', record: keys.get(keys.addressOf(read.key)) };
  if (read.kind === 'count') return { kind: 'numbers', numbers: [store.keyCount, ...countExpired(store)] };
  if (read.kind === 'watched') {
    const dueMs = watched.reduce((first, { key }) => Math.min(first, keys.dueMs(keys.addressOf(key))), NEVER_MS);
    return { kind: 'numbers', numbers: [dueMs] };
  }
  if (read.kind === 'scan') {
    const [cursor, names] = store.scan(read.cursor, read.count, read.pattern && new Glob(read.pattern));
    // The scan has removed the expired keys, which the other reads must still see.
    keys.changes.undoCommand();
    return { kind: 'keys', cursor, keys: names };
  }
  const from = pageAddress(keys.generation, read.object, read.tree, read.number);
  if (read.kind === 'page') return { kind: 'record', record: keys.changes.get(from) };
  const numbers: number[] = [];
  for (const address of keys.changes.addresses(from, pageAddress(keys.generation, read.object, read.tree + 1, 0)))
    if (numbers.push(splitPageAddress(address).number) === NUMBERS_AT_ONCE) break;
  return { kind: 'numbers', numbers };
}
