/** Reads the keys of a consistent database from a checkpoint of one replica. */
import type { Engine } from '@kvd/lsm';
import { NOTHING, type RdbElement, type ValueType } from '@kvd/redis';
import { SLOT_COUNT } from '@kvd/ring';
import { addressIn, splitAddress } from '../../consistent/pages/addresses.ts';
import { binaryOf, bufferOf } from '../../consistent/pages/binary.ts';
import { RecordCache } from '../../consistent/pages/record-cache.ts';
import { PagedStore } from '../../consistent/store/paged-store.ts';
import { UNLIMITED } from '../../resources/request-budget.ts';
import type { SlotRange } from './replicated-keys.ts';

const CACHE_BYTES = 4 * 1024 * 1024;
const HASHES_PER_SLOT = 2 ** 32 / SLOT_COUNT;
const SAMPLED_KEYS = 1000;
const ALL_SLOTS: SlotRange = { from: 0, to: SLOT_COUNT - 1 };

export interface PagedKey {
  /** How far the walk has come, on the scale of slots. */
  readonly slot: number;
  readonly key: Buffer;
  readonly type: ValueType;
  readonly expiresAtMs: number | undefined;
  elements(): Iterable<RdbElement>;
}

export interface PagedCheckpoint {
  readonly engine: Engine;
  /** Of the shard's keys in the engine. */
  readonly prefix: string;
  /** An earlier generation of the pages to read, in place of the current one. */
  readonly generation?: number | undefined;
}

/** The keys that were live at that time and pass the filter. Loading markers come first. */
export function* pagedKeys(
  checkpoint: PagedCheckpoint,
  nowMs: number,
  isWanted: (key: Buffer) => boolean = () => true,
  { from, to }: SlotRange = ALL_SLOTS,
): Generator<PagedKey> {
  const begin = transactionsOn(checkpoint, nowMs);
  for (const [hash, name] of begin().keys.list('k', from * HASHES_PER_SLOT, (to + 1) * HASHES_PER_SLOT)) {
    const key = bufferOf(name);
    const found = isWanted(key) ? read(begin(), key, Math.floor(hash / HASHES_PER_SLOT)) : undefined;
    if (found !== undefined) yield found;
  }
}

/** As `pagedKeys`, on a scale of slots on which the shards follow each other. */
export function* keysOfShard(
  checkpoint: PagedCheckpoint & Record<'shard' | 'shards', number>,
  nowMs: number,
  isWanted: (key: Buffer) => boolean,
  { from, to }: SlotRange = ALL_SLOTS,
): Generator<PagedKey> {
  const [{ shards }, before] = [checkpoint, checkpoint.shard * SLOT_COUNT];
  const own = { from: Math.max(0, from * shards - before), to: Math.min(SLOT_COUNT, (to + 1) * shards - before) - 1 };
  if (own.from > own.to) return;
  for (const found of pagedKeys(checkpoint, nowMs, isWanted, own))
    yield { ...found, slot: Math.floor((before + found.slot) / shards) };
}

export function pagedKey(checkpoint: PagedCheckpoint, nowMs: number, key: Buffer): PagedKey | undefined {
  return read(transactionsOn(checkpoint, nowMs)(), key, 0);
}

/** Exact for a small generation. Keys are ordered by their hash, so the first ones show how many a large one has. */
export function estimateKeys({ engine, prefix }: PagedCheckpoint, generation: number): number {
  const boundAt = (hash: number): Buffer => bufferOf(prefix + addressIn(generation, 'k', hash));
  let keys = 0;
  try {
    using cursor = engine.cursor({ gte: boundAt(0), lt: boundAt(2 ** 32) });
    while (cursor.next())
      if (++keys === SAMPLED_KEYS)
        return Math.round((keys * 2 ** 32) / (splitAddress(binaryOf(cursor.key).slice(prefix.length))[0] + 1));
    return keys;
  } catch (error) {
    // An estimate must not keep a replica from applying a flush.
    engine.report(error);
    return keys + 1;
  }
}

/** Each key gets a transaction of its own, so that the removals of expired ones do not pile up. */
function transactionsOn({ engine, prefix, generation }: PagedCheckpoint, nowMs: number): () => PagedStore {
  const cache = new RecordCache(engine, CACHE_BYTES, { prefix });
  const options = { ...UNLIMITED, nowMs, valueBytesMax: Infinity, draw: () => 0 };
  return () => {
    const store = new PagedStore(cache, options);
    if (generation !== undefined) store.keys.generation = generation;
    return store;
  };
}

function read(store: PagedStore, key: Buffer, slot: number): PagedKey | undefined {
  const record = store.find(key);
  if (record === undefined) return undefined;
  const { type, deadlineMs } = record;
  const elements = (): Iterable<RdbElement> =>
    type === 'string' || type === 'json'
      ? [{ name: NOTHING, value: (type === 'json' ? store.documentOf(key) : store.write.get(key)) as Buffer }]
      : store.collection(key, type).export();
  return { slot, key, type, expiresAtMs: deadlineMs, elements };
}
