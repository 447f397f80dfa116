/**
 * The canonical bytes of a record: equal records are equal bytes, and no other bytes decode. docs/internals/formats.md
 * "Records".
 *
 *   header   format u8 | type u8 | context | count | per value: dot, flags, hybrid time, checksum, length, …
 *   body     the values' bytes, in the order of the header
 *
 * A dot is an index into the context and how far its counter is below the context's: a dot that its context does not
 * cover cannot be written. All that replicas must agree on is in the header, which is what anti-entropy hashes; whether
 * expired bytes were stripped is each replica's own affair, and is told in the body.
 *
 * The type has two flags. With 1, the version vector `removed` follows the context. With 2, the runs of requests come
 * next: a varint count of 1 to 256, then ascending by time and dot: id (12 bytes), actor, varint counter, hybrid time.
 * Values ascend by dot, and fixed integers are big-endian.
 *
 *   size             field of a value header
 *   varint + varint  dot: the actor's index in the context, and the counter's distance below the context's
 *   1                flags: 1 tombstone, 2 deadlines, 4 extensions, 8 delta (never with 1), 16 element, 32 collection
 *                    header, 64 JSON document (8 to 64 exclude each other); others are rejected
 *   8                hybrid time: milliseconds × 2048 + logical step
 *   4 + varint       CRC and length of the value; absent for a tombstone
 *                    with flag 2, never on a tombstone: varint count ≥ 1, then ascending by dot: dot, varint Unix
 *                    milliseconds (2^53 − 1 is never)
 *                    with flag 4: varint length ≥ 1, then (tag varint, length varint, bytes) with ascending tags
 *
 * A body is the value's bytes, and is empty for a tombstone. With deadlines, one byte comes first: 0 if the bytes
 * follow, or 1 if they were stripped after expiry. All concurrent deadlines are kept and the latest applies, so that
 * merging is order-independent. Unknown extensions are carried unchanged. Context entries that a dot refers to are
 * never pruned.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../wire/checksum.ts';
import { decodeDelta } from '../crdt/delta.ts';
import { ACTOR_BYTES, type Dot, type Actor } from '../clocks/dot.ts';
import {
  arrayFor,
  asBuffer,
  viewOf,
  ByteReader,
  varintLength,
  writeUint64,
  writeVarint,
  writeUint32,
  ByteWriter,
} from '../wire/encoding.ts';
import { ReplicationError } from '../errors.ts';
import {
  type DottedRecord,
  type DottedValue,
  type LiveValue,
  RECORD_TYPE_STRING,
  type RequestRun,
} from './record-types.ts';
import type { Deadline } from './record.ts';
import { VersionVector } from '../clocks/version-vector.ts';
import { compareRuns, REQUEST_ID_BYTES, RUNS_MAX } from './request-runs.ts';

// On disk and on the wire.
export const FORMAT = 1;
const FLAG_TOMBSTONE = 1;
export const FLAG_DEADLINES = 2;
const FLAG_EXTENSIONS = 4;
const FLAG_DELTA = 8;
export const FLAG_PART = 16;
export const FLAG_HEADER = 32;
const FLAG_DOCUMENT = 64;
const FLAGS_KNOWN = 127;
/** The type of a record whose context is followed by what was removed with a collection. */
export const TYPE_WITH_REMOVED = 1;
/** The flag in the type of a record that lists the runs of requests. */
const TYPE_WITH_RUNS = 2;
export const BODY_HELD = 0;
const BODY_STRIPPED = 1;

/** On the wire: only a value of at least this length is left out of an outline. */
export const OMITTED_BYTES_MIN = 4096;

/** Format, type. */
const PREFIX_BYTES = 2;
/** The size of the shortest value, a tombstone: index, delta, flags, hybrid time. */
const VALUE_BYTES_MIN = 11;
const TIME_BYTES = 8;
const CHECKSUM_BYTES = 4;
/** Index, delta, time. */
const DEADLINE_BYTES_MIN = 3;
const RUN_BYTES_MIN = REQUEST_ID_BYTES.all + ACTOR_BYTES + 1 + TIME_BYTES;
export const NO_DEADLINES: readonly Deadline[] = [];

/** The record's one encoding. */
export function encodeRecord(record: DottedRecord): Buffer {
  const { context, values, removed } = record;
  const runs = record.runs && encodeRuns(record.runs);
  let length = PREFIX_BYTES + context.encodedLength + (removed?.encodedLength ?? 0) + varintLength(values.length);
  length += runs?.length ?? 0;
  for (const value of values) length += headerLengthOf(value, context) + bodyLengthOf(value);
  const target = Buffer.allocUnsafe(length);
  target[0] = FORMAT;
  target[1] = (removed === undefined ? 0 : TYPE_WITH_REMOVED) | (runs === undefined ? 0 : TYPE_WITH_RUNS);
  let at = context.writeTo(target, PREFIX_BYTES);
  if (removed !== undefined) at = removed.writeTo(target, at);
  if (runs !== undefined) {
    target.set(runs, at);
    at += runs.length;
  }
  at = writeVarint(target, at, values.length);
  for (const value of values) at = writeHeader(target, at, value, context);
  for (const value of values) at = writeBody(target, at, value);
  return target;
}

function encodeRuns(runs: readonly RequestRun[]): Buffer {
  const writer = new ByteWriter(runs.length * (RUN_BYTES_MIN + 4));
  writer.varint(runs.length);
  for (const { id, dot, time } of runs) {
    writer.latin1(id);
    writer.latin1(dot.actor);
    writer.varint(dot.counter);
    writer.uint64(time);
  }
  return writer.finish();
}

function dotLength(dot: Dot, context: VersionVector): number {
  const index = context.indexOf(dot.actor);
  return varintLength(index) + varintLength(context.counterAt(index) - dot.counter);
}

function headerLengthOf(value: DottedValue, context: VersionVector): number {
  let length = dotLength(value.dot, context) + 9;
  if (!value.tombstone) length += 4 + varintLength(value.lengthBytes);
  if (value.deadlines.length > 0) {
    length += varintLength(value.deadlines.length);
    for (const { dot, atMs } of value.deadlines) length += dotLength(dot, context) + varintLength(atMs);
  }
  if (value.extensions !== undefined) length += varintLength(value.extensions.length) + value.extensions.length;
  return length;
}

function bodyLengthOf(value: DottedValue): number {
  return (value.deadlines.length > 0 ? 1 : 0) + (value.bytes?.length ?? 0);
}

function writeDot(target: Buffer, at: number, dot: Dot, context: VersionVector): number {
  const index = context.indexOf(dot.actor);
  at = writeVarint(target, at, index);
  return writeVarint(target, at, context.counterAt(index) - dot.counter);
}

function writeHeader(target: Buffer, at: number, value: DottedValue, context: VersionVector): number {
  const { tombstone, delta, collection, deadlines, extensions } = value;
  at = writeDot(target, at, value.dot, context);
  target[at++] =
    (tombstone ? FLAG_TOMBSTONE : 0) |
    (deadlines.length > 0 ? FLAG_DEADLINES : 0) |
    (extensions === undefined ? 0 : FLAG_EXTENSIONS) |
    (delta ? FLAG_DELTA : 0) |
    (value.isDocument ? FLAG_DOCUMENT : 0) |
    (collection === undefined ? 0 : collection === 'mark' ? FLAG_HEADER : FLAG_PART);
  at = writeUint64(target, at, value.hybridTime);
  if (!tombstone) {
    at = writeUint32(target, at, value.checksum);
    at = writeVarint(target, at, value.lengthBytes);
  }
  if (deadlines.length > 0) {
    at = writeVarint(target, at, deadlines.length);
    for (const { dot, atMs } of deadlines) at = writeVarint(target, writeDot(target, at, dot, context), atMs);
  }
  if (extensions === undefined) return at;
  at = writeVarint(target, at, extensions.length);
  target.set(extensions, at);
  return at + extensions.length;
}

function writeBody(target: Buffer, at: number, value: DottedValue): number {
  if (value.deadlines.length > 0) target[at++] = value.bytes === undefined ? BODY_STRIPPED : BODY_HELD;
  if (value.bytes === undefined) return at;
  target.set(value.bytes, at);
  return at + value.bytes.length;
}

/** A value before its bytes are known. */
type MutableValue = { -readonly [K in keyof DottedValue]: DottedValue[K] };

/**
 * The record in these bytes. The values' bytes are views: whoever keeps them keeps `bytes`, and must not reuse it.
 * Throws REPLICATION_BAD_RECORD for all that `encodeRecord` would not have written, and for a value that is not what
 * was checksummed.
 */
export function decodeRecord(bytes: Uint8Array): DottedRecord {
  return decode(bytes, true);
}

/**
 * Like `decodeRecord`, without computing the values' checksums. For bytes that the engine holds in memory or has just
 * read from a checksummed block.
 */
export function decodeTrustedRecord(bytes: Uint8Array): DottedRecord {
  return decode(bytes, false);
}

/**
 * A fast path for the usual record: a string or an element (as `kind` asks) with one value and no deadline. Returns a view
 * of the value's bytes, or undefined if the record must be decoded. The bytes must be trusted, as in
 * `decodeTrustedRecord`.
 */
export function plainValue(bytes: Uint8Array, kind: 'string' | 'part'): Buffer | undefined {
  const at = flagsOfOnlyValue(bytes);
  if (at < 0 || bytes[at] !== (kind === 'part' ? FLAG_PART : 0)) return undefined;
  return viewOf(bytes, Math.min(bytes.length, behindVarint(bytes, at + 1 + TIME_BYTES + CHECKSUM_BYTES)), bytes.length);
}

/** Like `plainValue`, for a string with one deadline that has not passed. */
export function expiringValue(bytes: Uint8Array, nowMs: number): Buffer | undefined {
  let at = flagsOfOnlyValue(bytes);
  if (at < 0 || bytes[at] !== FLAG_DEADLINES) return undefined;
  at = behindVarint(bytes, at + 1 + TIME_BYTES + CHECKSUM_BYTES);
  if (bytes[at] !== 1) return undefined;
  at = behindVarint(bytes, behindVarint(bytes, at + 1));
  const end = behindVarint(bytes, at);
  let deadlineMs = 0;
  for (let i = end - 1; i >= at; i--) deadlineMs = deadlineMs * 0x80 + ((bytes[i] as number) & 0x7f);
  return nowMs < deadlineMs && bytes[end] === BODY_HELD ? viewOf(bytes, end + 1, bytes.length) : undefined;
}

/** The offset of the value's flags. -1 if the record has several values, gaps or removed elements. */
function flagsOfOnlyValue(bytes: Uint8Array): number {
  const actorCount = bytes[PREFIX_BYTES] as number;
  // A count of 128 or more takes two bytes.
  if (bytes[0] !== FORMAT || bytes[1] !== RECORD_TYPE_STRING || actorCount >= 0x80) return -1;
  let at = PREFIX_BYTES + 1;
  for (let actors = actorCount; actors > 0; actors--) {
    at += ACTOR_BYTES;
    // Gaps follow.
    if (bytes[at] === 0) return -1;
    at = behindVarint(bytes, at);
  }
  return bytes[at] === 1 ? behindVarint(bytes, behindVarint(bytes, at + 1)) : -1;
}

function behindVarint(bytes: Uint8Array, at: number): number {
  while ((bytes[at] as number) >= 0x80) at++;
  return at + 1;
}

/** Like `decodeTrustedRecord`, but it also takes an outline (outline.ts). */
export function decodeOutline(bytes: Uint8Array): DottedRecord {
  return decode(bytes, false, true);
}

function decode(bytes: Uint8Array, verify: boolean, takesOutline = false): DottedRecord {
  const reader = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
  const { type, context, removed, runs } = readPrefix(reader);
  const values = readHeaders(reader, context);
  for (const value of values) readBody(reader, value, verify, takesOutline && hasOutline(values));
  reader.end();
  const record = removed === undefined ? { type, context, values } : { type, context, removed, values };
  return runs === undefined ? record : { ...record, runs };
}

/**
 * Like `decodeRecord`, when an older state of the record is held. Values that equal a held one byte for byte are
 * accepted: comparing large values costs a fraction of computing their checksums.
 */
export function decodeRecordBeside(held: DottedRecord, bytes: Uint8Array): DottedRecord {
  return verifiedBeside(held, decode(bytes, false));
}

/** Verifies the values of a record or outline that was decoded as trusted, and returns it. */
export function verifiedBeside(held: DottedRecord | undefined, record: DottedRecord): DottedRecord {
  for (const value of record.values) {
    if (value.bytes?.length !== value.lengthBytes || held?.values.some((each) => isSameValue(each, value))) continue;
    verifyValue(value as LiveValue);
  }
  return record;
}

function isSameValue(held: DottedValue, { dot, delta, checksum, bytes }: DottedValue): boolean {
  const isSameWrite = held.dot.counter === dot.counter && held.dot.actor === dot.actor && held.delta === delta;
  if (!isSameWrite || held.checksum !== checksum || held.bytes === undefined) return false;
  return asBuffer(held.bytes).equals(bytes as Uint8Array);
}

function verifyValue({ bytes, checksum, delta }: LiveValue): void {
  if (crc32(bytes) !== checksum) {
    throw new ReplicationError('REPLICATION_BAD_RECORD', 'a value does not match its checksum');
  }
  if (delta) decodeDelta(bytes);
}

function hasOutline(values: readonly DottedValue[]): boolean {
  const { lengthBytes, delta, collection } = values[0] as DottedValue;
  return lengthBytes >= OMITTED_BYTES_MIN && values.length === 1 && !delta && collection !== 'mark';
}

/** The lengths of the outline that the bytes begin with, and of its value. Undefined if they begin with none. */
export function readOutline(head: Uint8Array): Record<'length' | 'valueBytes', number> | undefined {
  const reader = new ByteReader(head, 'REPLICATION_BAD_RECORD');
  try {
    const values = readHeaders(reader, readPrefix(reader).context);
    const { deadlines, lengthBytes } = values[0] as DottedValue;
    if (!hasOutline(values) || (deadlines.length > 0 && reader.uint8() !== BODY_HELD)) return undefined;
    return { length: reader.at, valueBytes: lengthBytes };
  } catch {
    // The caller reads the whole record, and finds out then if it is corrupt.
    return undefined;
  }
}

/** The context alone: what a coordinator wants of another replica. Only the bytes up to there are checked. */
export function decodeRecordContext(bytes: Uint8Array): VersionVector {
  return readPrefix(new ByteReader(bytes, 'REPLICATION_BAD_RECORD')).context;
}

/** The part of the record that replicas agree on: all but the values' bytes. A view. */
export function recordHeaderBytes(bytes: Uint8Array): Buffer {
  const reader = new ByteReader(bytes, 'REPLICATION_BAD_RECORD');
  readHeaders(reader, readPrefix(reader).context);
  return reader.bytes.subarray(0, reader.at);
}

/** The length of `recordHeaderBytes`, for a caller that has decoded the bytes already. */
export function headerLengthIn({ values }: DottedRecord, bytes: Uint8Array): number {
  let end = bytes.length;
  for (const value of values) end -= bodyLengthOf(value);
  return end;
}

function readPrefix(reader: ByteReader): Omit<DottedRecord, 'values'> {
  const format = reader.uint8();
  if (format !== FORMAT) reader.fail(`record format ${format}, expected ${FORMAT}`);
  const type = reader.uint8();
  if (type > (TYPE_WITH_REMOVED | TYPE_WITH_RUNS)) reader.fail(`record type ${type}, expected 0 to 3`);
  const context = VersionVector.read(reader);
  if (type === RECORD_TYPE_STRING) return { type: RECORD_TYPE_STRING, context };
  const removed = (type & TYPE_WITH_REMOVED) === 0 ? undefined : VersionVector.read(reader);
  if (removed?.isEmpty) reader.fail('an empty vector of what was removed');
  const prefix = { type: RECORD_TYPE_STRING, context, removed } as const;
  return (type & TYPE_WITH_RUNS) === 0 ? prefix : { ...prefix, runs: readRuns(reader) };
}

function readRuns(reader: ByteReader): readonly RequestRun[] {
  const runs: RequestRun[] = [];
  const count = reader.count(RUN_BYTES_MIN);
  if (count === 0 || count > RUNS_MAX) reader.fail(`${count} runs of requests`);
  while (runs.length < count) {
    const [id, previous] = [reader.latin1(REQUEST_ID_BYTES.all), runs.at(-1)];
    const run = {
      id,
      dot: { actor: reader.latin1(ACTOR_BYTES) as Actor, counter: reader.varint() },
      time: reader.uint64(),
    };
    if (previous !== undefined && compareRuns(previous, run) >= 0) reader.fail('runs of requests do not ascend');
    runs.push(run);
  }
  return runs;
}

function readHeaders(reader: ByteReader, context: VersionVector): MutableValue[] {
  const count = reader.count(VALUE_BYTES_MIN);
  if (count === 0) reader.fail('a record without values');
  const values = arrayFor<MutableValue>(count);
  let previous: Dot | undefined;
  for (let i = 0; i < count; i++) {
    const dot = readDot(reader, context, previous);
    values[i] = readHeader(reader, context, dot);
    previous = dot;
  }
  return values;
}

/** Dots of a list ascend strictly, so that a set of them has one encoding. */
function readDot(reader: ByteReader, context: VersionVector, previous: Dot | undefined): Dot {
  const index = reader.varint();
  if (index >= context.size) reader.fail('the actor of a dot is not in the context');
  const counter = context.counterAt(index) - reader.varint();
  if (counter < 1) reader.fail('the counter of a dot is below 1');
  const actor = context.actorAt(index);
  if (context.hasGaps && !context.covers({ actor, counter })) reader.fail('a dot that its context has not seen');
  if (previous !== undefined && (actor < previous.actor || (actor === previous.actor && counter <= previous.counter))) {
    reader.fail('dots do not ascend');
  }
  return { actor, counter };
}

function readHeader(reader: ByteReader, context: VersionVector, dot: Dot): MutableValue {
  const flags = reader.uint8();
  if (flags > FLAGS_KNOWN) reader.fail(`unknown flags ${flags}`);
  const tombstone = (flags & FLAG_TOMBSTONE) !== 0;
  const hasDeadlines = (flags & FLAG_DEADLINES) !== 0;
  if (tombstone && hasDeadlines) reader.fail('a tombstone with a deadline');
  const delta = (flags & FLAG_DELTA) !== 0;
  const isOfCollection = (flags & (FLAG_PART | FLAG_HEADER)) !== 0;
  if (tombstone && (delta || isOfCollection)) reader.fail('a tombstone that is a value');
  if (isOfCollection && (delta || (flags & FLAG_PART) === (flags & FLAG_HEADER) >> 1))
    reader.fail('a value with conflicting flags');
  if (flags >= FLAG_DOCUMENT && (tombstone || delta || isOfCollection)) reader.fail('a value with conflicting flags');
  const value: MutableValue = {
    dot,
    hybridTime: reader.uint64(),
    tombstone,
    delta,
    collection: isOfCollection ? ((flags & FLAG_HEADER) !== 0 ? 'mark' : 'part') : undefined,
    checksum: tombstone ? 0 : reader.uint32(),
    lengthBytes: tombstone ? 0 : reader.varint(),
    deadlines: hasDeadlines ? readDeadlines(reader, context) : NO_DEADLINES,
    extensions: (flags & FLAG_EXTENSIONS) !== 0 ? readExtensions(reader) : undefined,
    bytes: undefined,
  };
  if (flags >= FLAG_DOCUMENT) value.isDocument = true;
  return value;
}

function readDeadlines(reader: ByteReader, context: VersionVector): readonly Deadline[] {
  const count = reader.count(DEADLINE_BYTES_MIN);
  if (count === 0) reader.fail('an empty list of deadlines');
  const deadlines = arrayFor<Deadline>(count);
  let previous: Dot | undefined;
  for (let i = 0; i < count; i++) {
    const dot = readDot(reader, context, previous);
    deadlines[i] = { atMs: reader.varint(), dot };
    previous = dot;
  }
  return deadlines;
}

/** A bag of (tag, length, bytes) by ascending tag, not empty. The tags are not interpreted here. */
function readExtensions(reader: ByteReader): Uint8Array {
  const bag = reader.sized();
  if (bag.length === 0) reader.fail('an empty bag of extensions');
  const inner = new ByteReader(bag, 'REPLICATION_BAD_RECORD');
  let previous = -1;
  while (inner.remaining > 0) {
    const tag = inner.varint();
    if (tag <= previous) inner.fail('extension tags do not ascend');
    previous = tag;
    inner.sized();
  }
  return bag;
}

function readBody(reader: ByteReader, value: MutableValue, verify: boolean, mayEnd: boolean): void {
  if (value.tombstone) return;
  if (value.deadlines.length > 0) {
    const state = reader.uint8();
    if (state === BODY_STRIPPED && !value.delta) return;
    if (state !== BODY_HELD) reader.fail(`unknown state ${state} of a value's bytes`);
  }
  const isOmitted = mayEnd && reader.remaining === 0;
  value.bytes = reader.view(isOmitted ? 0 : value.lengthBytes);
  if (verify && !isOmitted) verifyValue(value as LiveValue);
}
