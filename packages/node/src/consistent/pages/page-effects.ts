/**
 * The net effects of a batch of transactions, as the bytes of its log entries. A follower applies them without decoding a
 * record. Removed prefixes come last, which is safe because no address below one is ever used again.
 *
 *   records | for each: address, length u32 (0: deleted), record | prefixes | each prefix
 *
 * If the top bit of the length is set, a splice (splices.ts) stands for the record. It must be applied exactly once.
 * Both directions work in steps, so the bytes of a large batch are never in memory together.
 */
import { Buffer } from 'node:buffer';
import { VALUE_BYTES_MAX, type WriteBatch } from '@kvd/lsm';
import { NOTHING, newBytes } from '@kvd/redis';
import { ByteWriter, uint32At, viewOf } from '@kvd/replication/internal';
import { badState } from '../../errors.ts';
import { flushTagOfPrefix, generationOfPrefix } from './addresses.ts';
import { afterPrefix, type Binary, binaryOf, bufferOf, writeBinary } from './binary.ts';
import { writePagedRecord } from './record-codec.ts';
import type { KeyRecord, Page, PagedRecord } from './records.ts';
import { spliceOf } from './splices.ts';

/** A step ends with the record that passes this size. */
export const STEP_BYTES = 1024 * 1024;
/** What a record adds to the work of a step. */
const RECORD_BYTES = 128;
const IS_SPLICE = 2 ** 31;

export interface Change {
  /** Undefined for a deleted record. */
  readonly record: PagedRecord | undefined;
  /** Its memory, with the address. */
  readonly bytes: number;
}

export interface Effects {
  readonly changes: ReadonlyMap<Binary, Change>;
  readonly removedPrefixes: readonly Binary[];
  /** The stored records whose changes may be logged as splices. */
  readonly bases?: ReadonlyMap<Binary, Page | KeyRecord> | undefined;
}

/** A change of an address that holds no `PagedRecord`. */
export type RawChange = readonly [address: Binary, value: Buffer | undefined];

export interface EffectsPart {
  readonly bytes: Buffer;
  readonly isLast: boolean;
}

/** Returns a function to call for each record of a batch. A large batch takes seconds, and must cause no election. */
export function pacedBy(keepAlive: (() => void) | undefined): () => void {
  let records = 0;
  return () => {
    if (++records % 256 === 0) keepAlive?.();
  };
}

/** `memoryBytes`: that of all changes. They must not change until the last part is taken. */
export function* encodeEffects(
  { changes, removedPrefixes, bases }: Effects,
  raw: readonly RawChange[],
  memoryBytes: number,
  partBytes: number = STEP_BYTES,
): Generator<EffectsPart, void> {
  const newWriter = (): ByteWriter => new ByteWriter(1024 + Math.min(memoryBytes, partBytes));
  let [out, records] = [newWriter(), 0];
  out.varint(changes.size + raw.length);
  for (const [address, value = NOTHING] of raw) {
    if (out.length >= partBytes) {
      yield { bytes: out.finish(), isLast: false };
      out = newWriter();
    }
    writeBinary(out, address);
    out.uint32(value.length);
    if (value.length < STEP_BYTES) out.raw(value);
    else {
      yield { bytes: out.finish(), isLast: false };
      for (let at = 0; at < value.length; at += STEP_BYTES)
        yield { bytes: value.subarray(at, at + STEP_BYTES), isLast: false };
      out = newWriter();
    }
  }
  for (const [address, { record }] of changes) {
    if (out.length + RECORD_BYTES * records++ >= partBytes) {
      yield { bytes: out.finish(), isLast: false };
      [out, records] = [newWriter(), 0];
    }
    writeBinary(out, address);
    const base = bases?.get(address);
    const splice = base && record && spliceOf(base, record);
    if (record === undefined) out.uint32(0);
    else if (splice === undefined) out.framed(writePagedRecord, record);
    else {
      out.uint32(IS_SPLICE + splice.length);
      out.latin1(splice);
    }
  }
  out.varint(removedPrefixes.length);
  for (const prefix of removedPrefixes) writeBinary(out, prefix);
  yield { bytes: out.finish(), isLast: true };
}

/** Reads the effects from pieces that may be cut anywhere. Throws NODE_BAD_STATE. */
export class EffectsReader {
  /** Set if the last step has ended before the removal of this generation. */
  flushedGeneration: number | undefined;
  flushTag: number | undefined;
  recordsRead = 0;
  readonly #recordsApplied: number;
  readonly #pieces: Iterator<Uint8Array>;
  readonly #keyPrefix: Binary;
  #piece: Uint8Array = NOTHING;
  #at = 0;
  #recordsLeft: number;
  #prefixesLeft: number | undefined;
  #nextPrefix: Binary | undefined;

  /** The addresses are stored under `keyPrefix`. The engine has the first `recordsApplied` records already. */
  constructor(pieces: Iterable<Uint8Array>, keyPrefix: Binary = '', recordsApplied = 0) {
    this.#recordsApplied = recordsApplied;
    this.#keyPrefix = keyPrefix;
    this.#pieces = pieces[Symbol.iterator]();
    this.#recordsLeft = this.#varint();
  }

  /** Adds the changes of one step. Returns true after the last. With `stopsAtFlush`, see `flushedGeneration`. */
  addTo(batch: WriteBatch, stopsAtFlush = false, stepBytes: number = STEP_BYTES): boolean {
    while (batch.byteLength + RECORD_BYTES * batch.count < stepBytes) {
      if (this.#recordsLeft > 0) {
        this.#addRecord(batch);
        continue;
      }
      if (this.#nextPrefix === undefined) {
        this.#prefixesLeft ??= this.#varint();
        if (this.#prefixesLeft-- === 0) return this.#end();
        this.#nextPrefix = binaryOf(Buffer.from(this.#bytes(this.#varint())));
        this.flushTag = flushTagOfPrefix(this.#nextPrefix) ?? this.flushTag;
        if (stopsAtFlush) this.flushedGeneration = generationOfPrefix(this.#nextPrefix);
        if (this.flushedGeneration !== undefined) return false;
      }
      const removed = this.#keyPrefix + this.#nextPrefix;
      batch.deleteRange(bufferOf(removed), bufferOf(afterPrefix(removed)));
      this.#nextPrefix = undefined;
      this.flushedGeneration = undefined;
    }
    return false;
  }

  #addRecord(batch: WriteBatch): void {
    this.#recordsLeft--;
    const address = this.#keyOf(this.#bytes(this.#varint()));
    const word = this.#int32();
    const length = word & ~IS_SPLICE;
    if (this.recordsRead++ < this.#recordsApplied) this.#copy(length, undefined);
    else if (word === 0) batch.delete(address);
    else if (word < 0) batch.merge(address, this.#bytes(length));
    else if (length <= VALUE_BYTES_MAX) batch.put(address, this.#bytes(length));
    // 0.3.0 could log receipts that no engine takes. They ended the nodes, so no client waits for them any more.
    else this.#copy(length, undefined);
  }

  #keyOf(address: Uint8Array): Uint8Array {
    const prefix = this.#keyPrefix;
    if (prefix === '') return address;
    const key = newBytes(prefix.length + address.length);
    for (let i = 0; i < prefix.length; i++) key[i] = prefix.charCodeAt(i);
    key.set(address, prefix.length);
    return key;
  }

  #end(): true {
    if (this.#at < this.#piece.length || !this.#pieces.next().done)
      throw badState('a batch of the Raft log is too long');
    return true;
  }

  #int32(): number {
    const isWhole = this.#at + 4 <= this.#piece.length;
    const bytes = isWhole ? this.#piece : this.#bytes(4);
    const at = isWhole ? (this.#at += 4) - 4 : 0;
    return uint32At(bytes, at) | 0;
  }

  #varint(): number {
    if ((this.#piece[this.#at] as number) < 0x80) return this.#piece[this.#at++] as number;
    for (let value = 0, scale = 1; ; scale *= 0x80) {
      const byte = this.#byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  }

  #byte(): number {
    while (this.#at === this.#piece.length) this.#nextPiece();
    return this.#piece[this.#at++] as number;
  }

  #bytes(length: number): Uint8Array {
    if (this.#at + length <= this.#piece.length) return viewOf(this.#piece, this.#at, (this.#at += length));
    const bytes = Buffer.allocUnsafe(length);
    this.#copy(length, bytes);
    return bytes;
  }

  #copy(length: number, target: Buffer | undefined): void {
    for (let copied = 0; copied < length;) {
      if (this.#at === this.#piece.length) this.#nextPiece();
      const part = this.#piece.subarray(this.#at, this.#at + length - copied);
      target?.set(part, copied);
      this.#at += part.length;
      copied += part.length;
    }
  }

  #nextPiece(): void {
    const next = this.#pieces.next();
    if (next.done) throw badState('a batch of the Raft log is incomplete');
    [this.#piece, this.#at] = [next.value, 0];
  }
}
