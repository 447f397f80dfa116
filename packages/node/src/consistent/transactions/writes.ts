/**
 * What a transaction changes in one shard. It names only keys and pages. The shard derives its counts, its size and its
 * expiry index from them, and numbers the new objects itself, so transactions do not conflict in the header.
 */
import type { Buffer } from 'node:buffer';
import { fields } from '@kvd/replication/internal';
import { SHARDS_MAX } from '@kvd/ring/internal';
import { shardOfKey } from '../../cluster/databases/database-layout.ts';
import { BUFFER } from '../../resources/packed-list.ts';
import { addressIn, familyIn, pageAddress, splitAddress, splitPageAddress } from '../pages/addresses.ts';
import { bufferOf } from '../pages/binary.ts';
import type { KeyTable } from '../pages/key-table.ts';
import { type KeyRecord, memoryOf, type PagedRecord } from '../pages/records.ts';
import { PAGE_NAME, type PageName, RECORD } from './steps.ts';

const { list, number, optional, structure, text } = fields;

/** Within a transaction, the id of a stored object names its shard too. Ids above this one are new objects. */
export const LAST_STORED_OBJECT: number = 2 ** 52;

export function objectAcrossShards(object: number, shard: number): number {
  return object === 0 ? 0 : object * SHARDS_MAX + shard;
}

export function placeOfObject(object: number): readonly [object: number, shard: number] {
  return [Math.floor(object / SHARDS_MAX), object % SHARDS_MAX];
}

export interface Writes {
  readonly nowMs: number;
  /** That of the client's request, for tracking. */
  readonly name: string;
  /** Set if all keys are removed first. */
  readonly flushTag: number | undefined;
  readonly keys: readonly { readonly key: Buffer; readonly record: PagedRecord | undefined }[];
  readonly pages: readonly (PageName & { readonly record: PagedRecord | undefined })[];
  readonly removedObjects: readonly number[];
}

/** On disk, while the transaction is prepared. */
export const WRITES = structure<Writes>({
  nowMs: number,
  name: text,
  flushTag: optional(number),
  keys: list(structure({ key: BUFFER, record: RECORD })),
  pages: list(structure({ ...PAGE_NAME, record: RECORD })),
  removedObjects: list(number),
});

/** It spares large writes the copies that it would take to grow their buffer. */
export function encodeWrites(writes: Writes): Buffer {
  let sizeHint = 64;
  for (const { key, record } of writes.keys) sizeHint += 8 + key.length + memoryOf(record);
  for (const { record } of writes.pages)
    sizeHint += 32 + (record?.kind === 'page' ? record.bytes + 8 * record.names.length : 0);
  return fields.encode(WRITES, writes, sizeHint);
}

type Lists = { [Name in 'keys' | 'pages' | 'removedObjects']: Writes[Name][number][] };

/** Divides the changes that were made on an overlay. */
export function writesByShard(
  { changes, generation }: KeyTable,
  shards: number,
  { nowMs, name, flushTag }: Omit<Writes, keyof Lists>,
): ReadonlyMap<number, Writes> {
  const all = new Map<number, Writes & Lists>();
  const of = (shard: number): Lists => {
    if (!all.has(shard)) all.set(shard, { nowMs, name, flushTag, keys: [], pages: [], removedObjects: [] });
    return all.get(shard) as Lists;
  };
  if (flushTag !== undefined) for (let shard = 0; shard < shards; shard++) of(shard);
  const ofNewObjects = new Map<number, Lists>();
  for (const [address, { record }] of changes.changes) {
    if (familyIn(generation, address) !== 'k') continue;
    const key = bufferOf(splitAddress(address)[1]);
    const own = of(shardOfKey(key, shards));
    own.keys.push({ key, record });
    if (record !== undefined) ofNewObjects.set((record as KeyRecord).objectId, own);
  }
  // A new object without a key has been deleted again.
  const ofObject = (object: number): Lists | undefined =>
    object > LAST_STORED_OBJECT ? ofNewObjects.get(object) : of(placeOfObject(object)[1]);
  for (const [address, { record }] of changes.changes) {
    const page = familyIn(generation, address) === 'p' ? splitPageAddress(address) : undefined;
    if (page !== undefined) ofObject(page.object)?.pages.push({ ...page, record });
  }
  for (const prefix of changes.removedPrefixes.filter((each) => familyIn(generation, each) === 'p')) {
    const [object] = splitAddress(prefix);
    ofObject(object)?.removedObjects.push(object);
  }
  return all;
}

/** Throws what the engine does. */
export function applyWrites(table: KeyTable, { flushTag, keys, pages, removedObjects }: Writes): void {
  if (flushTag !== undefined) table.run(() => table.clear(flushTag));
  const { changes, generation } = table;
  const numbered = new Map<number, number>();
  const own = (object: number): number => {
    if (object > LAST_STORED_OBJECT && !numbered.has(object)) numbered.set(object, table.newObjectId());
    return numbered.get(object) ?? placeOfObject(object)[0];
  };
  table.run(() => {
    for (const { key, record } of keys)
      table.overwrite(
        table.addressOf(key),
        record?.kind === 'key' ? { ...record, objectId: own(record.objectId) } : undefined,
      );
    for (const { object, tree, number, record } of pages)
      changes.set(pageAddress(generation, own(object), tree, number), record);
    for (const object of removedObjects) changes.removePrefix(addressIn(generation, 'p', own(object)));
  });
}
