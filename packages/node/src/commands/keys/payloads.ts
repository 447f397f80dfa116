/**
 * The payloads of DUMP and RESTORE. DUMP writes kvd's own format, and RESTORE reads that and Redis's. A checksum only
 * detects accidents, so RESTORE checks everything that other commands later rely on.
 *
 *   'KVD' | format u8 | type u8 | count u32 | per element: length u32, name, deadline f64 (0: none), length u32, value | check u32
 */
import { Buffer } from 'node:buffer';
import { KEY_TYPES, type KeyType, murmur3 } from '@kvd/replication';
import { NodeError } from '../../errors.ts';
import { isDumpPayload, readDumpPayload } from '../../rdb/dump-payload.ts';
import { RdbCursor, sourceOfBuffer } from '../../rdb/rdb-cursor.ts';
import { type RdbElement, StringTooLarge } from '../../rdb/rdb-format.ts';
import { Refused } from '../../shard/transaction-limits.ts';
import type { Transaction } from '../../shard/transaction.ts';
import { isPosition, positionBetween } from '../collections/list-positions.ts';
import { readScore, textOfScore } from '../collections/scores.ts';
import { refuse, valueTooLarge } from '../common/reply-errors.ts';
import { checkStored, storedOfElement } from '../streams/conversion.ts';
import { type Content, mayCopy } from './contents.ts';

type Element = Content['elements'][number];

interface Decoded {
  readonly type: KeyType;
  readonly elements: Iterable<Element>;
}

const MAGIC = Buffer.from('KVD\x01', 'latin1');
const CHECK_BYTES = 4;
const BAD_PAYLOAD = 'ERR DUMP payload version or checksum are wrong';
const BAD_DATA = 'ERR Bad data format';
/** A listpack holds several values, so it may be longer than the longest value. This also bounds decompression. */
const PACKED_BYTES_MAX = 16 * 1024 * 1024;
const DEADLINE_MS_MAX = 2 ** 53 - 2;

export function payloadOf(content: Content): Buffer {
  const sized = (bytes: Buffer): readonly Buffer[] => [wordOf(bytes.length), bytes];
  const elements = content.elements.flatMap(({ name, value, deadlineMs = 0 }) => {
    const deadline = Buffer.allocUnsafe(8);
    deadline.writeDoubleBE(deadlineMs);
    return [...sized(name), deadline, ...sized(value)];
  });
  const type = Buffer.from([KEY_TYPES.indexOf(content.type)]);
  const payload = Buffer.concat([MAGIC, type, wordOf(content.elements.length), ...elements]);
  return Buffer.concat([payload, checkOf(payload)]);
}

function wordOf(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function checkOf(payload: Buffer): Buffer {
  return wordOf(murmur3(payload, payload.length, 0)[0]);
}

/** Counts each element against the transaction's limits as it is decoded. Throws Refused. */
export function contentOfPayload(transaction: Transaction, payload: Buffer): Content {
  const { valueBytesMax } = transaction;
  try {
    const isOwn = payload.subarray(0, MAGIC.length).equals(MAGIC);
    const { type, elements } = isOwn ? decodeOwn(payload) : decodeRedis(transaction, payload);
    const checked: Element[] = [];
    for (const element of elements) {
      const { name, value } = element;
      const sizeBytes = Math.max(name.length, value.length);
      if (sizeBytes > valueBytesMax) refuse(valueTooLarge(sizeBytes, valueBytesMax));
      checkElement(type, element);
      transaction.mayChange(checked.push(element));
      mayCopy(transaction, name, value);
    }
    if (checked.length === 0 || (type === 'string' && checked.length > 1)) throw new Refused(BAD_DATA);
    return { type, elements: checked };
  } catch (error) {
    if (error instanceof StringTooLarge) refuse(valueTooLarge(error.sizeBytes, valueBytesMax));
    throw error instanceof NodeError && error.code === 'NODE_BAD_RDB' ? new Refused(BAD_DATA) : error;
  }
}

function checkElement(type: KeyType, { name, value, deadlineMs }: Element): void {
  if (type === 'zset') readScore(value, BAD_DATA);
  if (type === 'list' && !isPosition(name)) throw new Refused(BAD_DATA);
  if (type === 'stream') checkStored({ name, value });
  if (deadlineMs === undefined) return;
  const isValid = type === 'hash' && Number.isInteger(deadlineMs) && deadlineMs > 0 && deadlineMs <= DEADLINE_MS_MAX;
  if (!isValid) throw new Refused(BAD_DATA);
}

function decodeOwn(bytes: Buffer): Decoded {
  const payload = bytes.subarray(0, -CHECK_BYTES);
  const type = KEY_TYPES[payload[MAGIC.length] as number];
  if (type === undefined || !checkOf(payload).equals(bytes.subarray(-CHECK_BYTES))) throw new Refused(BAD_PAYLOAD);
  return { type, elements: ownElements(new RdbCursor(sourceOfBuffer(payload.subarray(MAGIC.length + 1)))) };
}

function* ownElements(cursor: RdbCursor): Generator<Element> {
  const word = (): number => cursor.bytes(4).readUInt32BE();
  for (let left = word(); left > 0; left--) {
    const name = cursor.bytes(word());
    const deadlineMs = cursor.bytes(8).readDoubleBE();
    yield { name, deadlineMs: deadlineMs === 0 ? undefined : deadlineMs, value: cursor.bytes(word()) };
  }
  if (cursor.bytesLeft > 0) throw new Refused(BAD_DATA);
}

function decodeRedis(transaction: Transaction, payload: Buffer): Decoded {
  transaction.budget.work(payload.length);
  if (!isDumpPayload(payload)) throw new Refused(BAD_PAYLOAD);
  const value = readDumpPayload(payload, Math.max(transaction.valueBytesMax, PACKED_BYTES_MAX));
  if (value.type === 'unsupported')
    throw new Refused(`ERR kvd: the payload holds ${value.what}, which kvd cannot store`);
  return { type: value.type, elements: redisElements(transaction, value.type, value.elements()) };
}

function* redisElements(transaction: Transaction, type: KeyType, elements: Iterable<RdbElement>): Generator<Element> {
  let position: Buffer | undefined;
  for (const element of elements) {
    const { score, expiresAtMs } = element;
    const { name, value } = type === 'stream' ? storedOfElement(element, () => transaction.mark()) : element;
    if (type === 'list') position = positionBetween(position, undefined, transaction.mark());
    const stored = score === undefined ? value : Buffer.from(textOfScore(score));
    yield { name: position ?? name, value: stored, deadlineMs: expiresAtMs };
  }
}
