/**
 * A stream as a sequence of elements, for moving it between stores. It holds only what Redis knows too. An ID is one
 * 128-bit number: the milliseconds, then the sequence.
 *
 * The order is fixed, because a writer replays it with commands: each group with its consumers and pending entries, the
 * entries by ID, and last the counters.
 */
import { bytesOfLatin1, newBytes } from '../resp/bytes.ts';
import { Buffer } from 'node:buffer';
import { badRdb, type RdbElement } from './rdb-format.ts';

/** Never a key of a Map or Set: V8 hashes only the low 64 bits of a bigint, and most IDs have the sequence 0. */
export type StreamId = bigint;

export const ID_BYTES = 16;
export const SEQUENCE_MAX = 2n ** 64n - 1n;
export const ID_MAX: StreamId = 2n ** 128n - 1n;

export type StreamItem =
  | { readonly kind: 'group'; readonly group: Buffer; readonly lastId: StreamId; readonly entriesRead: bigint }
  | {
      readonly kind: 'consumer';
      readonly group: Buffer;
      readonly consumer: Buffer;
      readonly seenAtMs: number;
      /** When it last got an entry, or -1 for never. @default seenAtMs */
      readonly activeAtMs?: number;
    }
  | {
      readonly kind: 'pending';
      readonly group: Buffer;
      readonly id: StreamId;
      readonly consumer: Buffer;
      readonly deliveredAtMs: number;
      readonly deliveries: bigint;
    }
  | { readonly kind: 'entry'; readonly id: StreamId; readonly fields: readonly Buffer[] }
  | { readonly kind: 'counters'; readonly lastId: StreamId; readonly added: bigint; readonly maxDeletedId: StreamId };

/** A group's count of read entries, when it is not known. */
export const UNKNOWN_COUNT = -1n;

export function streamId(ms: bigint, sequence: bigint): StreamId {
  return (ms << 64n) | sequence;
}

export function textOfId(id: StreamId): string {
  return `${id >> 64n}-${id & SEQUENCE_MAX}`;
}

const ID = Buffer.alloc(ID_BYTES);
const ID_HALVES = new DataView(ID.buffer, ID.byteOffset, ID_BYTES);

export function bytesOfId(id: StreamId): Buffer {
  const bytes = newBytes(ID_BYTES);
  ID_HALVES.setBigUint64(0, id >> 64n);
  ID_HALVES.setBigUint64(8, id);
  bytes.set(ID);
  return bytes;
}

export function idAt(bytes: Buffer, at = 0): StreamId {
  return streamId(bytes.readBigUInt64BE(at), bytes.readBigUInt64BE(at + 8));
}

/** Joins byte strings, each with a varint length. A number becomes decimal text. */
export function pack(items: readonly (Uint8Array | bigint | number)[]): Buffer {
  const parts = new Array<Uint8Array>(items.length);
  let size = 0;
  for (let i = 0; i < items.length; i++) {
    const item = items[i];
    const { length } = (parts[i] = item instanceof Uint8Array ? item : bytesOfLatin1(String(item)));
    size += 1 + length;
    for (let left = length; left >= 0x80; left >>>= 7) size++;
  }
  const packed = newBytes(size);
  for (let i = 0, at = 0; i < parts.length; i++) {
    const bytes = parts[i] as Uint8Array;
    let left = bytes.length;
    for (; left >= 0x80; left >>>= 7) packed[at++] = 0x80 | (left & 0x7f);
    packed[at++] = left;
    packed.set(bytes, at);
    at += bytes.length;
  }
  return packed;
}

/** Reads what `pack` has joined. Throws FormatError NODE_BAD_RDB if the bytes are malformed. */
export class Unpacker {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get hasMore(): boolean {
    return this.#at < this.#bytes.length;
  }

  bytes(): Buffer {
    let length = 0;
    for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
      if (!this.hasMore) throw malformed();
      byte = this.#bytes[this.#at++] as number;
      length += (byte & 0x7f) * factor;
    }
    if (!(length <= this.#bytes.length - this.#at)) throw malformed();
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  id(): StreamId {
    const bytes = this.bytes();
    if (bytes.length !== ID_BYTES) throw malformed();
    return idAt(bytes);
  }

  integer(): bigint {
    const text = this.bytes().toString('latin1');
    if (!/^-?\d{1,20}$/.test(text)) throw malformed();
    return BigInt(text);
  }

  number(): number {
    return Number(this.integer());
  }

  rest(): Buffer[] {
    const items: Buffer[] = [];
    while (this.hasMore) items.push(this.bytes());
    return items;
  }
}

function malformed(): Error {
  return badRdb('an element of a stream is malformed');
}

const KINDS = ['group', 'consumer', 'pending', 'entry', 'counters'] as const;

export function elementOfItem(item: StreamItem): RdbElement {
  return { name: Buffer.of(KINDS.indexOf(item.kind)), value: pack(fieldsOf(item)) };
}

function fieldsOf(item: StreamItem): Parameters<typeof pack>[0] {
  switch (item.kind) {
    case 'group':
      return [item.group, bytesOfId(item.lastId), item.entriesRead];
    case 'consumer':
      return [item.group, item.consumer, item.seenAtMs, item.activeAtMs ?? item.seenAtMs];
    case 'pending':
      return [item.group, bytesOfId(item.id), item.consumer, item.deliveredAtMs, item.deliveries];
    case 'entry':
      return [bytesOfId(item.id), ...item.fields];
    case 'counters':
      return [bytesOfId(item.lastId), item.added, bytesOfId(item.maxDeletedId)];
  }
}

export function itemOfElement({ name, value }: RdbElement): StreamItem {
  const from = new Unpacker(value);
  const kind = KINDS[name[0] as number] as StreamItem['kind'];
  switch (kind) {
    case 'group':
      return { kind, group: from.bytes(), lastId: from.id(), entriesRead: from.integer() };
    case 'consumer': {
      const [group, consumer, seenAtMs] = [from.bytes(), from.bytes(), from.number()];
      return { kind, group, consumer, seenAtMs, activeAtMs: from.hasMore ? from.number() : seenAtMs };
    }
    case 'pending': {
      const [group, id, consumer] = [from.bytes(), from.id(), from.bytes()];
      return { kind, group, id, consumer, deliveredAtMs: from.number(), deliveries: from.integer() };
    }
    case 'entry':
      return { kind, id: from.id(), fields: from.rest() };
    case 'counters':
      return { kind, lastId: from.id(), added: from.integer(), maxDeletedId: from.id() };
  }
}

/**
 * Makes the items of a kvd stream acceptable to XADD and XSETID. After a partition, two entries may have the same explicit
 * ID, and the counters may be too low. The second entry gets the next ID.
 */
export function replayable(): (item: StreamItem) => StreamItem {
  let [topId, length] = [0n, 0n];
  return (item) => {
    if (item.kind === 'entry') {
      topId = greater(item.id, topId + 1n);
      length++;
      return { ...item, id: topId };
    }
    if (item.kind !== 'counters') return item;
    return { ...item, lastId: greater(item.lastId, topId), added: greater(item.added, length) };
  };
}

export function greater(left: bigint, right: bigint): bigint {
  return left > right ? left : right;
}

export function lesser(left: bigint, right: bigint): bigint {
  return left < right ? left : right;
}
