/** Migrates a directory of format 1, which stores each slot's leaf beside its records and counts no keys. */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  FAMILY,
  hashedRecord,
  LOCAL_SLOT,
  SLOT_MAX,
  slotHashKey,
  slotOfAddress,
  slotPrefix,
} from '@kvd/replication';
import { isCurrent, PLACE_BYTES } from '../../replica/records/known-address.ts';
import type { RecordKeeper } from '../../replica/records/record-keeper.ts';
import { shareOf, uncounted } from '../../replica/records/record-share.ts';
import { SUMS_BYTES } from '../../replica/records/slot-sums.ts';

const LEAVES_PER_BATCH = 64;
const ENTRIES_PER_STEP = 256;
const BYTES_PER_STEP = 256 * 1024;

/** Moves each leaf into the sums. A crash midway is harmless: a moved leaf is not found again. */
export async function adoptLeaves(keeper: RecordKeeper, group: number): Promise<void> {
  const { engine, databases, generations, sums } = keeper.stores;
  const batch = new WriteBatch().useReserve();
  for (let slot = nextSlotInUse(engine, 0); slot <= SLOT_MAX; slot = nextSlotInUse(engine, slot + 1)) {
    for (const keyspace of databases.list) {
      const old = slotHashKey({ slot, keyspace, generation: generations.generationOf(keyspace) }, group);
      const leaf = engine.getSync(old);
      if (leaf !== undefined) batch.put(sums.keyOf(keyspace, slot), Buffer.concat([leaf], SUMS_BYTES)).delete(old);
    }
    if (batch.count < LEAVES_PER_BATCH) continue;
    await engine.write(batch, { durability: 'os' });
    batch.clear().useReserve();
  }
  await engine.write(batch, { durability: 'os' });
}

export function nextSlotInUse(engine: Engine, slot: number): number {
  if (slot > SLOT_MAX) return slot;
  using cursor = engine.cursor({ gte: slotPrefix(slot), lt: slotPrefix(LOCAL_SLOT) });
  return cursor.next() ? slotOfAddress(cursor.key) : SLOT_MAX + 1;
}

/** Counts some records after the frontier, and returns the new one. Their hashes are already in the leaves. */
export function countRecords(
  keeper: RecordKeeper,
  frontier: Buffer,
  batch: WriteBatch,
  slots: Set<number>,
): Buffer | undefined {
  const { engine, generations, seed } = keeper.stores;
  using cursor = engine.cursor({ gt: frontier, lt: slotPrefix(LOCAL_SLOT) });
  let bytes = 0;
  for (let entries = 1; cursor.next(); entries++) {
    const { key } = cursor;
    if (key[PLACE_BYTES] === FAMILY.records) {
      const address = addressOfStorageKey(key, FAMILY.records);
      if (isCurrent(address, generations)) {
        slots.add(slotOfAddress(address));
        const record = hashedRecord(seed, address, cursor.valueView);
        keeper.move(batch, address, uncounted(record), shareOf(record));
      }
      bytes += cursor.valueView.length;
    }
    if (entries === ENTRIES_PER_STEP || bytes > BYTES_PER_STEP) return Buffer.from(key);
  }
  return undefined;
}
