/**
 * The bytes of records. All numbers are varints. On disk: docs/reference/formats.md "Consistent databases".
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
import {
  type Header,
  INDEX_ENTRY,
  type KeyRecord,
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
  return {
    kind: 'key',
    type: TYPES[from.varint()] ?? from.fail('unknown type of key'),
    deadlineMs: from.varint() || undefined,
    value: binaryOf(from.sized()),
    objectId: from.varint(),
    lastPage: from.varint(),
    roots: Array.from({ length: from.count(3) }, () => readPage(from)),
    ...(from.remaining > 0 && { elementBytes: from.varint() }),
  };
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
  const [nameLengths, valueLengths, children, counts]: [number[], number[], number[], number[]] = [[], [], [], []];
  for (let left = from.count(2); left > 0; left--) {
    nameLengths.push(from.varint());
    (height === 0 ? valueLengths : children).push(from.varint());
    if (height > 0) counts.push(from.varint());
  }
  const bytes = from.sized();
  let at = 0;
  // Each string is a copy. A slice of one long string would keep all of that in memory.
  const next = (length: number): Binary => bytes.toString('latin1', at, (at += length));
  const page = pageOf(height, nameLengths.map(next), valueLengths.map(next), children, counts);
  return at === bytes.length ? page : from.fail('the lengths in a page do not add up');
}
