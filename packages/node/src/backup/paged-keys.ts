/** Reads the keys of a consistent database from a checkpoint of one replica. */
import type { Engine } from '@kvd/lsm';
import { NOTHING, type RdbElement, type ValueType } from '@kvd/redis';
import { SLOT_COUNT } from '@kvd/ring';
import { bufferOf } from '../consistent/pages/binary.ts';
import { RecordCache } from '../consistent/pages/record-cache.ts';
import { PagedStore } from '../consistent/store/paged-store.ts';
import { UNLIMITED } from '../replica/transactions/request-budget.ts';

const CACHE_BYTES = 4 * 1024 * 1024;

export interface PagedKey {
  /** How far the walk has come, on the scale of slots. */
  readonly slot: number;
  readonly key: Buffer;
  readonly type: ValueType;
  readonly expiresAtMs: number | undefined;
  elements(): Iterable<RdbElement>;
}

/** The keys that were live at that time. Loading markers come first. */
export function* pagedKeys(engine: Engine, nowMs: number): Generator<PagedKey> {
  const cache = new RecordCache(engine, CACHE_BYTES);
  // Each key gets a transaction of its own, so that the removals of expired ones do not pile up.
  const begin = (): PagedStore =>
    new PagedStore(cache, { ...UNLIMITED, nowMs, valueBytesMax: Infinity, draw: () => 0, pagesStrings: () => true });
  for (const [hash, name] of begin().keys.list('k', 0)) {
    const [store, key] = [begin(), bufferOf(name)];
    const record = store.find(key);
    if (record === undefined) continue;
    const { type, deadlineMs } = record;
    const elements = (): Iterable<RdbElement> =>
      type === 'string'
        ? [{ name: NOTHING, value: store.write.get(key) as Buffer }]
        : store.collection(key, type).export();
    yield { slot: Math.floor((hash / 2 ** 32) * SLOT_COUNT), key, type, expiresAtMs: deadlineMs, elements };
  }
}
