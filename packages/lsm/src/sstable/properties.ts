/**
 * The properties of a table: pairs of a name and bytes, sorted by name. Readers keep unknown properties
 * (docs/internals/formats.md "Properties block").
 *
 *   count varint | (name length varint | name | value length varint | value)*
 *
 *   `kvd.entries`, `kvd.deletes`, `kvd.merges`, `kvd.data-blocks`
 *       u64 counts
 *   `kvd.key-bytes`, `kvd.value-bytes`
 *       u64, uncompressed
 *   `kvd.smallest-sequence`, `kvd.largest-sequence`
 *       u64
 *   `kvd.smallest`, `kvd.largest`
 *       internal keys, as in the MANIFEST
 *   `kvd.range-deletes`, `kvd.range-delete-block`
 *       if that block exists: its entry count (u64); its handle (two varints)
 *   `kvd.references`
 *       if the table has blob references, five varints: the size of their records, the least and greatest id, and the
 *       handle of the reference block. That block has the ids in ascending order, each as a varint of its distance from
 *       the one before.
 *   `kvd.blob-bytes`
 *       for each data block with references, two varints: its offset, and the size of their records
 */
import { Buffer } from 'node:buffer';
import { readUInt64LE, readVarint, sized, varints, writeUInt64LE } from '../encoding/encoding.ts';
import { LsmError } from '../errors.ts';

export type PropertyBag = ReadonlyMap<string, Buffer>;

/** The names of table properties, as stored on disk. Numeric values are u64 little-endian. */
export const PROPERTY_ENTRIES = 'kvd.entries';
export const PROPERTY_DELETES = 'kvd.deletes';
export const PROPERTY_MERGES = 'kvd.merges';
export const PROPERTY_DATA_BLOCKS = 'kvd.data-blocks';
export const PROPERTY_KEY_BYTES = 'kvd.key-bytes';
export const PROPERTY_VALUE_BYTES = 'kvd.value-bytes';
export const PROPERTY_SMALLEST_SEQUENCE = 'kvd.smallest-sequence';
export const PROPERTY_LARGEST_SEQUENCE = 'kvd.largest-sequence';
/** The uncompressed size of the table's keys and values, including range deletes. Stored only in the MANIFEST. */
export const PROPERTY_DATA_BYTES = 'kvd.data-bytes';
/** The number of overwritten or deleted entries that the table keeps only for snapshots. Only in the MANIFEST. */
export const PROPERTY_SUPERSEDED = 'kvd.superseded';
/**
 * In the MANIFEST only: marks the table as corrupt (compaction/quarantine.ts). The value is UTF-8 text: the kind of
 * corruption, a space, and the message.
 */
export const PROPERTY_CORRUPTION = 'kvd.damage';
/**
 * The total count of sequence numbers in the table's range-delete fragments. Only a table with range deletes has this
 * property. It is also stored in the MANIFEST.
 */
export const PROPERTY_RANGE_DELETES = 'kvd.range-deletes';
/** The handle of the range-delete block: offset varint, length varint. */
export const PROPERTY_RANGE_DELETE_BLOCK = 'kvd.range-delete-block';
/**
 * The properties that describe a table's references to blob values (blob/table-references.ts). A table without such
 * references has neither property. `kvd.references` is also stored in the MANIFEST.
 */
export const PROPERTY_REFERENCES = 'kvd.references';
export const PROPERTY_BLOB_BYTES = 'kvd.blob-bytes';
/** The smallest and the largest internal key of the table. */
export const PROPERTY_SMALLEST = 'kvd.smallest';
export const PROPERTY_LARGEST = 'kvd.largest';

export function encodeProperties(bag: PropertyBag): Buffer {
  const sorted = [...bag].map(([name, value]) => ({ name: Buffer.from(name), value }));
  sorted.sort((a, b) => a.name.compare(b.name));
  return Buffer.concat([varints(sorted.length), ...sorted.flatMap(({ name, value }) => [sized(name), sized(value)])]);
}

/** Decodes a properties block into a map from names to values. Throws LSM_CORRUPTION if the block is malformed. */
export function decodeProperties(bytes: Buffer): PropertyBag {
  const bag = new Map<string, Buffer>();
  const cursor = { at: 0 };
  for (let left = readVarint(bytes, cursor); left > 0; left--) {
    const name = readSized(bytes, cursor).toString();
    bag.set(name, readSized(bytes, cursor));
  }
  if (cursor.at !== bytes.length) throw damaged('has trailing bytes');
  return bag;
}

export function encodeNumber(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  writeUInt64LE(bytes, 0, value);
  return bytes;
}

/** Returns a property's value as a number. Throws LSM_CORRUPTION if the property is missing or is not a number. */
export function numberProperty(bag: PropertyBag, name: string): number {
  const value = bytesProperty(bag, name);
  if (value.length !== 8) throw damaged(`${name} is not a valid number`);
  return readUInt64LE(value, 0);
}

/** Returns a property's value as bytes. Throws LSM_CORRUPTION if the property is missing. */
export function bytesProperty(bag: PropertyBag, name: string): Buffer {
  const value = bag.get(name);
  if (value === undefined) throw damaged(`${name} is missing`);
  return value;
}

function readSized(bytes: Buffer, cursor: { at: number }): Buffer {
  const length = readVarint(bytes, cursor);
  const end = cursor.at + length;
  if (end > bytes.length) throw damaged('has a value that runs over its end');
  const part = bytes.subarray(cursor.at, end);
  cursor.at = end;
  return part;
}

function damaged(what: string): LsmError {
  return new LsmError('LSM_CORRUPTION', `properties block: ${what}`, { kind: 'properties' });
}
