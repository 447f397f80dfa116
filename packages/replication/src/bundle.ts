/**
 * Records that were written as one travel as one: a bundle stands where a single record would, under the address of the key that the request was
 * about. Whoever keeps it takes it apart, and keeps all of it or nothing. docs/reference/formats.md "Bundles".
 *
 *   format u8 | count | per record: address, record
 *
 * The record of a key stands before those of its parts: it says which of them are gone.
 */
import { ByteReader, ByteWriter } from './encoding.ts';
import type { ReplicaItem } from './messages.ts';

/** The format byte of a bundle. A single record begins with a different one. */
const FORMAT = 0xb0;
const ITEM_BYTES_MIN = 2;

export function isBundle(record: Uint8Array): boolean {
  return record[0] === FORMAT;
}

export function encodeBundle(items: readonly ReplicaItem[]): Buffer {
  const writer = new ByteWriter(
    items.reduce((sum, { address, record }) => sum + address.length + record.length + 8, 8),
  );
  writer.uint8(FORMAT);
  writer.varint(items.length);
  for (const { address, record } of items) {
    writer.sized(address);
    writer.sized(record);
  }
  return writer.finish();
}

/** The records that the item stands for: itself, or those of the bundle. Views. Throws REPLICATION_BAD_RECORD. */
export function itemsOf(item: ReplicaItem): readonly ReplicaItem[] {
  if (!isBundle(item.record)) return [item];
  const reader = new ByteReader(item.record, 'REPLICATION_BAD_RECORD');
  reader.uint8();
  const items: ReplicaItem[] = [];
  for (let left = reader.count(ITEM_BYTES_MIN); left > 0; left--) {
    items.push({ address: reader.sized(), record: reader.sized() });
  }
  reader.end();
  return items;
}
