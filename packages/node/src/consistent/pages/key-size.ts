/**
 * What a key counts towards the size limit of its database. It follows from the key's record alone, so a delete need not
 * read any page.
 */
import type { Binary } from './binary.ts';
import { type KeyRecord, lengthOf } from './records.ts';
import type { Item, Tree } from './tree.ts';

/** Above every hash of a key. */
export const ALL_COUNTED = 2 ** 32;
/** About what a key and an element take on disk beside their address and their bytes. */
const KEY_BYTES = 48;
const ELEMENT_BYTES = 4;
const SAMPLES = 256;

export function sizeOfKey(address: Binary, record: Readonly<KeyRecord> | undefined): number {
  if (record === undefined) return 0;
  const elements = record.roots.reduce((sum, { size }) => sum + size, 0);
  const elementBytes = record.roots.some(({ height }) => height > 0) ? (record.elementBytes ?? 0) : rootBytesOf(record);
  return KEY_BYTES + address.length + record.value.length + ELEMENT_BYTES * elements + elementBytes;
}

export function rootBytesOf({ roots }: Readonly<KeyRecord>): number {
  return roots.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** For a tree that is older than the limit. It is exact for a small one. */
export function estimatedBytes(tree: Tree): number {
  const [{ size }, samples] = [tree, Math.min(SAMPLES, tree.size)];
  let bytes = 0;
  for (let i = 0; i < samples; i++) bytes += lengthOf(tree.at(Math.floor(((i + 0.5) * size) / samples)) as Item);
  return samples === 0 ? 0 : Math.round((bytes * size) / samples);
}
