/**
 * The bytes of records. All numbers are varints. On disk: docs/internals/formats.md "Consistent databases".
 *
 *   header  0 | generation | last object id | key count | keys with a deadline [| bytes | counted until]
 *   index   1
 *   page    2 | height | items | for each: name length, then value length or child and count | all names, all values
 *   key     3 | type | deadline or 0 | value | object id | last page | roots | each root as a page, without the 2
 *           [| element bytes]
 *
 * splices.ts edits these bytes in place, so a record must have only one encoding.
 */
import { ByteReader, type ByteWriter } from '@kvd/replication/internal';
import { type Binary, binaryOf, writeBinary } from './binary.ts';
import { PAGE_BYTES } from './page.ts';
import {
  type Header,
  INDEX_ENTRY,
  type KeyRecord,
  newKey,
  type Page,
  type PagedRecord,
  pageOf,
  type PageOutline,
} from './records.ts';

const KINDS = ['header', 'index', 'page', 'key'] as const;
/** The second string is a paged one, which an earlier release must not mistake for its value. */
const TYPES = ['string', 'hash', 'set', 'zset', 'list', 'stream', 'string', 'json'] as const;
/** Kind, height, items and three lengths. */
const LEAF_NUMBERS_BYTES_MAX = 3 + 3 * 5;
/** V8 copies a slice of up to this many characters, which takes a fraction of the time of a call into a buffer. */
const COPIED_SLICE_MAX = 12;

export function writePagedRecord(out: ByteWriter, record: PagedRecord): void {
  out.varint(KINDS.indexOf(record.kind));
  if (record.kind === 'page') writePage(out, record);
  else if (record.kind === 'key') writeKey(out, record);
  else if (record.kind === 'header') writeHeader(out, record);
}

function writeHeader(out: ByteWriter, { generation, lastObjectId, keyCount, expiringCount, size }: Header): void {
  for (const each of [generation, lastObjectId, keyCount, expiringCount]) out.varint(each);
  if (size !== undefined) for (const each of [size.bytes, size.countedUntil]) out.varint(each);
}

/** Throws REPLICATION_BAD_RECORD. */
export function decodePagedRecord(bytes: Uint8Array): PagedRecord {
  const from = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
  const record = readRecord(from);
  from.end();
  return record;
}

export function isEncodedLeaf(bytes: Buffer): boolean {
  return KINDS[bytes[0] as number] === 'page' && bytes[1] === 0;
}

/** Undefined unless the bytes begin a leaf with one element, and include its name. */
export function outlineOfLeaf(head: Buffer): PageOutline | undefined {
  if (head.length < LEAF_NUMBERS_BYTES_MAX || !isEncodedLeaf(head) || head[2] !== 1) return undefined;
  const from = new ByteReader(head.subarray(3), 'REPLICATION_BAD_RECORD');
  const [nameBytes, , bytes] = [from.varint(), from.varint(), from.varint()];
  return from.remaining < nameBytes ? undefined : { height: 0, names: [binaryOf(from.view(nameBytes))], bytes };
}

function readRecord(from: ByteReader): PagedRecord {
  switch (KINDS[from.varint()]) {
    case 'header':
      return {
        kind: 'header',
        generation: from.varint(),
        lastObjectId: from.varint(),
        keyCount: from.varint(),
        expiringCount: from.varint(),
        ...(from.remaining > 0 && { size: { bytes: from.varint(), countedUntil: from.varint() } }),
      };
    case 'index':
      return INDEX_ENTRY;
    case 'page':
      return readPage(from);
    case 'key':
      return readKey(from);
    default:
      return from.fail('unknown kind of record');
  }
}

function writeKey(
  out: ByteWriter,
  { type, deadlineMs, value, objectId, lastPage, roots, elementBytes }: KeyRecord,
): void {
  out.varint(roots.length > 0 ? TYPES.lastIndexOf(type) : TYPES.indexOf(type));
  out.varint(deadlineMs ?? 0);
  writeBinary(out, value);
  out.varint(objectId);
  out.varint(lastPage);
  out.varint(roots.length);
  for (const root of roots) writePage(out, root);
  if (elementBytes !== undefined) out.varint(elementBytes);
}

function readKey(from: ByteReader): KeyRecord {
  const type = TYPES[from.varint()] ?? from.fail('unknown type of key');
  const deadlineMs = from.varint() || undefined;
  const record = newKey(type, from.latin1(from.varint()), deadlineMs);
  record.objectId = from.varint();
  record.lastPage = from.varint();
  for (let left = from.count(3); left > 0; left--) record.roots.push(readPage(from));
  if (from.remaining > 0) record.elementBytes = from.varint();
  return record;
}

function writePage(out: ByteWriter, { height, names, values, children, counts, bytes }: Page): void {
  out.varint(height);
  out.varint(names.length);
  for (let i = 0; i < names.length; i++) {
    out.varint((names[i] as Binary).length);
    out.varint(height === 0 ? (values[i] as Binary).length : (children[i] as number));
    if (height > 0) out.varint(counts[i] as number);
  }
  out.varint(bytes);
  out.latin1(names.join(''));
  out.latin1(values.join(''));
}

function readPage(from: ByteReader): Page {
  const height = from.varint();
  const [lengths, children, counts]: [number[], number[], number[]] = [[], [], []];
  const items = from.count(2);
  for (let i = 0; i < items; i++) {
    lengths.push(from.varint());
    (height === 0 ? lengths : children).push(from.varint());
    if (height > 0) counts.push(from.varint());
  }
  const strings = new StringReader(from.sized());
  const [names, values] = [new Array<Binary>(items), new Array<Binary>(height === 0 ? items : 0)];
  for (let i = 0; i < items; i++) names[i] = strings.next(lengths[height === 0 ? 2 * i : i] as number);
  for (let i = 0; i < values.length; i++) values[i] = strings.next(lengths[2 * i + 1] as number);
  if (!strings.isAtEnd) from.fail('the lengths in a page do not add up');
  return pageOf(height, names, values, children, counts);
}

/** Cuts a page's bytes into strings. Each is a copy, because a view of one long string would keep all of that in memory. */
class StringReader {
  readonly #bytes: Buffer;
  #all: Binary | undefined;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  next(length: number): Binary {
    const [bytes, start] = [this.#bytes, this.#at];
    this.#at += length;
    if (length > COPIED_SLICE_MAX || bytes.length > PAGE_BYTES) return bytes.toString('latin1', start, this.#at);
    return (this.#all ??= binaryOf(bytes)).slice(start, this.#at);
  }
}
