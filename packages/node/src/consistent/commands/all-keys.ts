import { checkedPattern, Glob, LongRead, OK, Refused, type Run, readScanOptions } from '@kvd/redis';
import { CONFLICTS_TYPE, checkFlushOptions } from '../../database/argument-checks.ts';
import type { Runnable } from '../../database/executor/executor.ts';
import { removeAllExpired } from '../store/expiry.ts';
import type { PagedStore } from '../store/paged-store.ts';

/** The commands that use all keys of a shard, as its leader runs them. */

const KEYS_PER_DRAW = 16;

const scan: Run<PagedStore> = (store, args) => {
  const cursor = cursorOf(args[1]);
  const { count, match, type } = readScanOptions(args, 'keys');
  if (type === CONFLICTS_TYPE) return ['0', []];
  const [next, keys] = store.scan(cursor, Math.min(count, SCAN_COUNT_MAX), match);
  return [String(next), type === undefined ? keys : keys.filter((key) => store.typeOf(key) === type)];
};

const randomKey: Run<PagedStore> = (store) => {
  // The count may include keys that have expired in other shards.
  for (let [cursor, laps] = [store.drawCursor(), 0]; laps < 2 && store.keyCount > 0; laps += Number(cursor === 0)) {
    const [next, keys] = store.scan(cursor, KEYS_PER_DRAW);
    if (keys.length > 0) return keys[store.draw(keys.length)] as Buffer;
    cursor = next;
  }
  return null;
};

const listKeys: Run<PagedStore> = (store, args) => {
  const match = new Glob(checkedPattern(args[1] as Buffer));
  if (!store.takesPieces || !store.isLoneRead) return store.scan(0, Infinity, match)[1];
  removeAllExpired(store);
  return new LongRead({ shape: 'array', items: () => store.matching(match) });
};

const countKeys: Run<PagedStore> = (store) => {
  removeAllExpired(store);
  return store.keyCount;
};

const flushDatabase: Run<PagedStore> = (store, args) => {
  checkFlushOptions(args);
  store.flush();
  return OK;
};

/** By the command's name. */
export const OWN_RUNS: ReadonlyMap<string, Runnable> = new Map(
  Object.entries({ scan, keys: listKeys, dbsize: countKeys, randomkey: randomKey, flushdb: flushDatabase }).map(
    ([name, run]) => [name, { run: run as Run }],
  ),
);

export const SCAN_COUNT_MAX = 10_000;

/** Throws Refused. */
export function cursorOf(argument: Buffer | undefined): number {
  const cursor = String(argument);
  if (!/^\d{1,20}$/.test(cursor) || BigInt(cursor) >= 2n ** 64n) throw new Refused('ERR invalid cursor');
  return Number(cursor);
}
