/**
 * The bundles of long writes whose records may not all be stored yet. Whoever reads a directory merges them with its
 * records. On disk: docs/internals/formats.md "Node-local area".
 *
 *   `unapplied/` database u16, generation u32, slot u16 → bundle
 */
import { Buffer } from 'node:buffer';
import type { Engine, WriteBatch } from '@kvd/lsm';
import {
  databaseOfAddress,
  decodeBundle,
  FAMILY,
  generationOfAddress,
  localKey,
  prefixEnd,
  type ReplicaItem,
  slotOfAddress,
} from '@kvd/replication';
import type { DatabasesInUse } from '../records/databases-in-use.ts';

const UNAPPLIED = localKey(FAMILY.nodeState, Buffer.from('unapplied/'));

export interface UnappliedBundle {
  /** That of its first record. All have the same slot, and all but request keys the same database and generation. */
  readonly address: Uint8Array;
  readonly items: readonly ReplicaItem[];
}

export function unappliedKey(address: Uint8Array): Buffer {
  return keyOf(databaseOfAddress(address), generationOfAddress(address), slotOfAddress(address));
}

export function logBundle(databases: DatabasesInUse, batch: WriteBatch, { address, record }: ReplicaItem): void {
  databases.use(databaseOfAddress(address), batch);
  batch.put(unappliedKey(address), record);
}

/** Throws what the engine throws. */
export function unappliedBundles(engine: Engine): readonly UnappliedBundle[] {
  using cursor = engine.cursor({ gte: UNAPPLIED, lt: prefixEnd(UNAPPLIED) });
  return cursor.nextMany(Number.MAX_SAFE_INTEGER).map(([, bundle]) => {
    const { items } = decodeBundle(bundle);
    return { address: (items[0] as ReplicaItem).address, items };
  });
}

export function dropUnapplied(database: number, olderThan: number, batch: WriteBatch): void {
  batch.deleteRange(keyOf(database, 0, 0), keyOf(database, olderThan, 0));
}

function keyOf(database: number, generation: number, slot: number): Buffer {
  const key = Buffer.concat([UNAPPLIED], UNAPPLIED.length + 8);
  key.writeUInt16BE(slot, key.writeUInt32BE(generation, key.writeUInt16BE(database, UNAPPLIED.length)));
  return key;
}
