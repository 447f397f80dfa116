/** A participant's answers to the reads of a coordinator. They change nothing. */
import { Buffer } from 'node:buffer';
import { ColdRead, DiskWait } from '@kvd/lsm/internal';
import { Glob } from '@kvd/redis';
import { ByteWriter } from '@kvd/replication/internal';
import type { Job } from '../../database/executor/long-work.ts';
import { pageAddress, splitPageAddress } from '../pages/addresses.ts';
import { bufferOf } from '../pages/binary.ts';
import { FIELDS_BY_DEADLINE } from '../pages/key-table.ts';
import { isLargeLeaf, PAGE_BYTES } from '../pages/page.ts';
import { writePagedRecord } from '../pages/record-codec.ts';
import { type KeyRecord, memoryOf, newKey, type Page, type PagedRecord } from '../pages/records.ts';
import { bytesOfAll } from '../protocol.ts';
import { countExpired, NEVER_MS } from '../store/expiry.ts';
import type { PagedStore } from '../store/paged-store.ts';
import type { Shard } from './shard.ts';
import type { Found, LockStep, Read } from './steps.ts';

export const NUMBERS_AT_ONCE = 256;
const NAME_BYTES = 100;

/** What a read takes beside its name and its answer. */
export const READ_BYTES = 128;
const READS_PER_ITEM = 8;
const PREFETCHED_AT_ONCE = 256;
const COLD = 'cold';

export function memoryOfFound(found: Found): number {
  if (found.kind === 'record') return Buffer.isBuffer(found.record) ? found.record.length : memoryOf(found.record);
  if (found.kind === 'outline') return NAME_BYTES + found.name.length;
  return found.kind === 'keys' ? bytesOfAll(found.keys, NAME_BYTES) : 0;
}

/** A few reads of cached records take one step. Throws TooMuch, or what the engine does. */
export function* readAll(
  shard: Shard,
  store: PagedStore,
  { reads, watched, bytesMax }: LockStep,
): Job<readonly Found[]> {
  const all: Found[] = [];
  const diskWait = new DiskWait(shard.partition.engine);
  const perStep = READS_PER_ITEM * store.sizes.items;
  let [bytes, sinceYield, loadedUntil] = [0, 0, 0];
  for (const read of reads) {
    if (sinceYield >= perStep) {
      sinceYield = 0;
      yield;
    }
    let decoded = all.length < loadedUntil ? undefined : unlessCold(diskWait, store, read);
    if (decoded === COLD) {
      loadedUntil = all.length + PREFETCHED_AT_ONCE;
      yield* prefetch(shard, store, reads.slice(all.length, loadedUntil));
    }
    if (decoded === undefined || decoded === COLD) decoded = readOne(store, read, watched);
    const found = reads.length > perStep ? compact(decoded) : decoded;
    const size = memoryOfFound(found);
    if ((bytes += size) > bytesMax) break;
    sinceYield += 1 + Math.floor(size / PAGE_BYTES);
    all.push(found);
  }
  return all;
}

/** Undefined for a read that does not name its record, and so cannot be prefetched. */
function unlessCold(diskWait: DiskWait, store: PagedStore, read: Read): Found | typeof COLD | undefined {
  try {
    return 'key' in read || 'tree' in read ? diskWait.run(() => readOne(store, read, [])) : undefined;
  } catch (error) {
    if (error instanceof ColdRead) return COLD;
    throw error;
  }
}

function* prefetch({ context, partition }: Shard, { keys }: PagedStore, reads: readonly Read[]): Job {
  const addresses = reads.flatMap((read) => {
    if ('key' in read) return keys.addressOf(read.key);
    return 'tree' in read ? pageAddress(keys.generation, read.object, read.tree, read.number) : [];
  });
  let isLoaded = false;
  const loaded = (): void => {
    isLoaded = true;
    context.soon();
  };
  const values = reads.some(({ kind }) => kind !== 'outline');
  partition.engine.prefetch(
    addresses.map((address) => bufferOf(partition.prefix + address)),
    loaded,
    { values },
  );
  if (!isLoaded) yield () => isLoaded;
}

function compact(found: Found): Found {
  const record = found.kind === 'record' ? (found.record as PagedRecord | undefined) : undefined;
  if (record?.kind !== 'page' || record.height > 0) return found;
  const writer = new ByteWriter(record.bytes + 4 * record.size + 16);
  writePagedRecord(writer, record);
  return { kind: 'record', record: writer.finish() };
}

/** It keeps the type and the deadline. A key's pages and the deadlines of its fields need their roots. */
function headOf(record: Readonly<KeyRecord> | undefined): KeyRecord | undefined {
  if (record === undefined || record.objectId !== 0 || record.roots.length > FIELDS_BY_DEADLINE) return record;
  return newKey(record.type, '', record.deadlineMs);
}

function readOne(store: PagedStore, read: Read, watched: LockStep['watched']): Found {
  const { keys } = store;
  if (read.kind === 'key') return { kind: 'record', record: keys.get(keys.addressOf(read.key)) };
  if (read.kind === 'head') return { kind: 'record', record: headOf(keys.get(keys.addressOf(read.key))) };
  if (read.kind === 'count') return { kind: 'numbers', numbers: [store.keyCount, ...countExpired(store)] };
  if (read.kind === 'watched') {
    const expiring = store.expiredUntilMs === 0 ? [] : watched;
    const dueMs = expiring.reduce((first, { key }) => Math.min(first, keys.dueMs(keys.addressOf(key))), NEVER_MS);
    return { kind: 'numbers', numbers: [dueMs] };
  }
  if (read.kind === 'scan') {
    const [cursor, names] = store.scan(read.cursor, read.count, read.pattern && new Glob(read.pattern));
    // The scan has removed the expired keys, which the other reads must still see.
    keys.changes.undoCommand();
    return { kind: 'keys', cursor, keys: names };
  }
  const from = pageAddress(keys.generation, read.object, read.tree, read.number);
  const leaf = read.kind === 'outline' ? (keys.changes.outline(from) ?? keys.changes.get<Page>(from)) : undefined;
  if (leaf !== undefined && isLargeLeaf(leaf))
    return { kind: 'outline', name: bufferOf(leaf.names[0] ?? ''), bytes: leaf.bytes };
  if (read.kind !== 'numbers') return { kind: 'record', record: keys.changes.get(from) };
  const numbers: number[] = [];
  for (const address of keys.changes.addresses(from, pageAddress(keys.generation, read.object, read.tree + 1, 0)))
    if (numbers.push(splitPageAddress(address).number) === NUMBERS_AT_ONCE) break;
  return { kind: 'numbers', numbers };
}
