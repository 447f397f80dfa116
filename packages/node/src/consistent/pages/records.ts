/** The decoded records of a consistent database. record-codec.ts has their bytes. */
import { isCollectionType, type ValueType } from '@kvd/redis';
import type { Binary } from './binary.ts';

/** A page of a counted B+ tree (tree.ts). A leaf has `values`; a branch has `children` and `counts`. */
export interface Page {
  readonly kind: 'page';
  /** 0 for a leaf. */
  readonly height: number;
  /** In a branch, the lower bound of each child. That of the first child is ignored. */
  names: readonly Binary[];
  values: readonly Binary[];
  /** Page numbers. */
  children: readonly number[];
  /** The number of elements below each child. */
  readonly counts: number[];
  /** The length of all names and values. */
  bytes: number;
  /** The number of elements in or below this page. */
  size: number;
}

/** What the first bytes of a leaf with one element tell. */
export type PageOutline = Pick<Page, 'height' | 'names' | 'bytes'>;

/** What is needed of a page. An `element` has a leaf to itself and may be large, and its `outline` leaves the value out. */
export type PageNeed = 'page' | 'element' | 'outline';

export interface KeyRecord {
  readonly kind: 'key';
  readonly type: ValueType;
  deadlineMs: number | undefined;
  /** A string's value, a paged string's length in decimal, or a stream's totals. */
  value: Binary;
  /** Names the key's pages, so that a rename does not move them. 0 until it needs one. */
  objectId: number;
  lastPage: number;
  /** The root of each tree. A small collection has no other pages. */
  readonly roots: Page[];
  /** The length of the names and values in all leaves. It is kept once a size limit has needed it (key-size.ts). */
  elementBytes?: number;
}

/** There is one for the database. */
export interface Header {
  readonly kind: 'header';
  /** All other addresses begin with it. FLUSHDB raises it. */
  generation: number;
  lastObjectId: number;
  keyCount: number;
  /** The keys with a deadline. */
  expiringCount: number;
  /** Only in a database with a size limit: the bytes of the keys whose hash is below `countedUntil`. */
  size?: { readonly bytes: number; readonly countedUntil: number } | undefined;
}

/** An entry of the expiry index has only its address. */
export const INDEX_ENTRY = { kind: 'index' } as const;

export type PagedRecord = Page | KeyRecord | Header | typeof INDEX_ENTRY;

/** What a record, and each item of a page, take in the heap beside their bytes. */
const RECORD_BYTES = 192;
const ITEM_BYTES = 56;

export function pageOf(
  height: number,
  names: readonly Binary[] = [],
  values: readonly Binary[] = [],
  children: readonly number[] = [],
  counts: number[] = [],
): Page {
  const size = height === 0 ? names.length : counts.reduce((sum, count) => sum + count, 0);
  return { kind: 'page', height, names, values, children, counts, bytes: lengthOf(names) + lengthOf(values), size };
}

export function lengthOf(strings: readonly Binary[]): number {
  return strings.reduce((sum, { length }) => sum + length, 0);
}

export function newKey(type: ValueType, value: Binary = '', deadlineMs?: number): KeyRecord {
  return { kind: 'key', type, deadlineMs, value, objectId: 0, lastPage: 0, roots: [] };
}

export function isPagedString({ type, roots }: Readonly<KeyRecord>): boolean {
  return roots.length > 0 && !isCollectionType(type);
}

/** A copy that can be changed without changing the original. */
export function copyOf<Kind extends PagedRecord>(record: Kind): Kind {
  if (record.kind === 'page') return copyOfPage(record) as Kind;
  return record.kind === 'key' ? { ...record, roots: record.roots.map(copyOfPage) } : { ...record };
}

/** Only the counts of a branch change in place. The other arrays are replaced, so copies share them. */
function copyOfPage({ height, names, values, children, counts, bytes, size }: Page): Page {
  return { kind: 'page', height, names, values, children, counts: height === 0 ? counts : counts.slice(), bytes, size };
}

export function memoryOf(record: PagedRecord | undefined): number {
  if (record?.kind === 'page') return RECORD_BYTES + record.bytes + ITEM_BYTES * record.names.length;
  if (record?.kind !== 'key') return 0;
  let bytes = RECORD_BYTES + record.value.length;
  for (let i = 0; i < record.roots.length; i++) bytes += memoryOf(record.roots[i]);
  return bytes;
}
