/**
 * Reads the usual record in place: one live value, without extensions or counter additions, under a context without
 * gaps. Only a collection's header may have a vector of removed elements, and only a string may have a deadline. Replicas
 * overwrite, compare, hash and count such records as bytes, and decode only the others.
 *
 *   format | type | actors | per actor: actor, counter | removed, alike | 1 | dot | flags | hybrid time | checksum | length | value
 *
 * A deadline comes before the value, as: 1 | dot | Unix milliseconds | 0.
 *
 * An instance is a reusable view. Its fields are valid after `read` has returned true, until the next `read`.
 */
import { crc32, crc32From } from '../wire/checksum.ts';
import { ACTOR_BYTES, type Dot, formatDot } from '../clocks/dot.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { actorIn, VersionVector } from '../clocks/version-vector.ts';
import { FOREVER_MS } from './deadline.ts';
import {
  BODY_HELD,
  decodeOutline,
  FLAG_DEADLINES,
  FLAG_HEADER,
  FLAG_PART,
  FORMAT,
  NO_DEADLINES,
  TYPE_WITH_REMOVED,
} from './record-codec.ts';
import { type DottedRecord, type DottedValue, RECORD_TYPE_STRING } from './record-types.ts';
import { uint32At, varintLength, viewOf, writeUint32, writeUint64, writeVarint } from '../wire/encoding.ts';
import { ReplicationError } from '../errors.ts';
import { Buffer } from 'node:buffer';

/** A record with more actors is decoded. */
const ACTORS_MAX = 16;
const VARINT_BYTES_MAX = 8;
/** Flags, hybrid time and checksum. */
const FIXED_BYTES = 13;
/** After format, type and the number of actors. */
const ENTRIES_AT = 3;
/** Beside its time: the count, the dot of the value itself, and the state of the body. */
const DEADLINE_BYTES = 4;
const NOTHING = new Uint8Array(0);

interface Clock {
  wallMs(): number;
}

export class PlainRecord {
  bytes: Uint8Array = NOTHING;
  /** The bytes that the record's hash covers. */
  headerBytes = 0;
  valueAt = 0;
  valueBytes = 0;
  actors = 0;
  /** Whether the value is the header of a collection. */
  isHeader = false;
  hybridTime: HybridTime = 0;
  deadlineMs: number | undefined = undefined;
  readonly #clock: Clock | undefined;
  /** The entries of the context, and from ACTORS_MAX on those of the removed vector. */
  readonly #actorAt = new Int32Array(2 * ACTORS_MAX);
  readonly #counters = new Float64Array(2 * ACTORS_MAX);
  #removedAt = 0;
  #removedBytes = 0;
  #dotIndex = 0;
  #dotCounter = 0;
  #checksumAt = 0;
  #at = 0;

  /** A string with a deadline is plain until it expires by this clock. Without a clock, it never is. */
  constructor(clock?: Clock) {
    this.#clock = clock;
  }

  /** True if the record is plain, and `decodeTrustedRecord` would accept it, or `decodeOutline` if asked. Allocates nothing. */
  read(bytes: Uint8Array, takesOutline = false): boolean {
    const hasRemoved = bytes[1] === TYPE_WITH_REMOVED;
    if (bytes[0] !== FORMAT || (bytes[1] !== RECORD_TYPE_STRING && !hasRemoved)) return false;
    this.bytes = bytes;
    this.#at = 2;
    const actors = (this.actors = this.#vector(0));
    this.#removedAt = this.#at;
    if (actors === 0 || (hasRemoved && this.#vector(ACTORS_MAX) === 0)) return false;
    this.#removedBytes = this.#at - this.#removedAt;
    if (bytes[this.#at++] !== 1) return false;
    const index = bytes[this.#at++] ?? actors;
    // The value is usually the latest write of its actor.
    const distance = bytes[this.#at] === 0 ? (bytes[this.#at++] as number) : this.#varint();
    if (index >= actors || distance < 0 || distance >= (this.#counters[index] as number)) return false;
    this.#dotIndex = index;
    this.#dotCounter = (this.#counters[index] as number) - distance;
    const at = this.#at;
    const flags = bytes[at];
    if (flags !== FLAG_HEADER && (hasRemoved || (flags !== 0 && flags !== FLAG_PART && flags !== FLAG_DEADLINES)))
      return false;
    this.#at = at + FIXED_BYTES;
    const length = this.#varint();
    this.deadlineMs = undefined;
    this.headerBytes = this.#at;
    if (length < 0 || (flags === FLAG_DEADLINES && !this.#readDeadline())) return false;
    if (this.#at + length !== bytes.length && !(takesOutline && this.#at === bytes.length)) return false;
    this.valueBytes = length;
    this.valueAt = this.#at;
    this.isHeader = flags === FLAG_HEADER;
    this.hybridTime = uint32At(bytes, at + 1) * 2 ** 32 + uint32At(bytes, at + 5);
    this.#checksumAt = at + 9;
    return this.hybridTime <= Number.MAX_SAFE_INTEGER;
  }

  /** False unless there is exactly one deadline, which has yet to pass. */
  #readDeadline(): boolean {
    const { bytes, actors } = this;
    if (this.#clock === undefined || bytes[this.#at++] !== 1) return false;
    const index = bytes[this.#at++] ?? actors;
    const distance = this.#varint();
    if (index >= actors || distance < 0 || distance >= (this.#counters[index] as number)) return false;
    const deadlineMs = (this.deadlineMs = this.#varint());
    this.headerBytes = this.#at;
    return bytes[this.#at++] === BODY_HELD && deadlineMs < FOREVER_MS && deadlineMs > this.#clock.wallMs();
  }

  /** Reads a version vector into the entries from `first` on. Returns its size, or 0 if it is not plain. */
  #vector(first: number): number {
    const size = this.bytes[this.#at++] ?? 0;
    if (size > ACTORS_MAX) return 0;
    for (let i = first; i < first + size; i++) {
      this.#actorAt[i] = this.#at;
      this.#at += ACTOR_BYTES;
      const counter = this.#varint();
      // A counter of 0 announces gaps.
      if (counter < 1 || (i > first && this.#compareActors(i - 1, this, i) >= 0)) return 0;
      this.#counters[i] = counter;
    }
    return size;
  }

  /** Ends the view. Its record may be part of a large message, which it would keep in memory. */
  release(): void {
    this.bytes = NOTHING;
  }

  /** Makes this the view of a key without a record, for `overwritten`. */
  readAbsent(): void {
    this.bytes = NOTHING;
    this.actors = 0;
    this.isHeader = false;
    this.hybridTime = 0;
    this.#removedAt = ENTRIES_AT;
  }

  /**
   * The bytes of what `applyWrite` makes of this string with a value that supersedes all. Throws
   * REPLICATION_DOT_REUSED.
   */
  overwritten(dot: Dot, hybridTime: HybridTime, value: Uint8Array, deadlineMs?: number): Buffer {
    const { bytes, actors } = this;
    let index = 0;
    let order = -1;
    while (index < actors && (order = this.#compareTo(index, dot.actor)) < 0) index++;
    if (order === 0 && dot.counter <= (this.#counters[index] as number))
      throw new ReplicationError('REPLICATION_DOT_REUSED', `dot ${formatDot(dot)} stands for two writes`);
    // The dot's entry replaces the bytes from `cut` to `rest`.
    const cut = this.#entryAt(index);
    const rest = order === 0 ? this.#entryAt(index + 1) : cut;
    const contextEnd = cut + ACTOR_BYTES + varintLength(dot.counter) + this.#removedAt - rest;
    const deadlineBytes = deadlineMs === undefined ? 0 : DEADLINE_BYTES + varintLength(deadlineMs);
    const valueAt = contextEnd + 3 + FIXED_BYTES + varintLength(value.length) + deadlineBytes;
    const target = Buffer.allocUnsafe(valueAt + value.length);
    target[0] = FORMAT;
    target[1] = RECORD_TYPE_STRING;
    target[2] = order === 0 ? actors : actors + 1;
    let at = ENTRIES_AT;
    for (; at < cut; at++) target[at] = bytes[at] as number;
    for (let i = 0; i < ACTOR_BYTES; i++) target[at++] = dot.actor.charCodeAt(i);
    at = writeVarint(target, at, dot.counter);
    for (let from = rest; at < contextEnd; from++) target[at++] = bytes[from] as number;
    // One value, its actor's index, no distance from that actor's counter, and the flags.
    at = writeUint32(target, at, (1 << 24) | (index << 16) | (deadlineMs === undefined ? 0 : FLAG_DEADLINES));
    at = writeUint32(target, writeUint64(target, at, hybridTime), crc32(value));
    at = writeVarint(target, at, value.length);
    if (deadlineMs !== undefined) {
      // One deadline, with the value's dot.
      target[at++] = 1;
      target[at++] = index;
      target[at++] = 0;
      target[writeVarint(target, at, deadlineMs)] = BODY_HELD;
    }
    target.set(value, valueAt);
    return target;
  }

  /** What `decodeOutline` returns, without reading the bytes again. */
  decoded(): DottedRecord {
    const { bytes, hybridTime, valueAt } = this;
    const isOnlyDot = this.actors === 1 && this.#dotCounter === this.#counters[0];
    if (!isOnlyDot || this.isHeader || this.deadlineMs !== undefined) return decodeOutline(bytes);
    const dot = { actor: actorIn(bytes, ENTRIES_AT), counter: this.#dotCounter };
    const value: DottedValue = {
      dot,
      hybridTime,
      tombstone: false,
      delta: false,
      collection: bytes[this.#checksumAt - 9] === FLAG_PART ? 'part' : undefined,
      checksum: uint32At(bytes, this.#checksumAt),
      lengthBytes: this.valueBytes,
      deadlines: NO_DEADLINES,
      extensions: undefined,
      bytes: viewOf(bytes, valueAt, bytes.length),
    };
    return { type: RECORD_TYPE_STRING, context: VersionVector.EMPTY.with(dot), values: [value] };
  }

  /** A copy of the encoded context. */
  context(): Buffer {
    const copy = Buffer.allocUnsafe(this.#removedAt - 2);
    for (let at = 0; at < copy.length; at++) copy[at] = this.bytes[at + 2] as number;
    return copy;
  }

  /** Whether `overwritten` gives a plain record. Former actors go once the value is stable, which needs decoding. */
  mayOverwrite(stable: HybridTime): boolean {
    return !this.isHeader && this.actors < ACTORS_MAX && (this.actors < 2 || this.hybridTime >= stable);
  }

  #entryAt(index: number): number {
    return index < this.actors ? (this.#actorAt[index] as number) : this.#removedAt;
  }

  #compareTo(index: number, actor: string): number {
    const at = this.#actorAt[index] as number;
    let order = 0;
    for (let i = 0; order === 0 && i < ACTOR_BYTES; i++) order = (this.bytes[at + i] as number) - actor.charCodeAt(i);
    return order;
  }

  /** The member that has coordinated the write of the value. */
  get writer(): number {
    return this.#memberAt(this.#dotIndex);
  }

  /** Whether any actor of the context belongs to the member. */
  names(memberNumber: number): boolean {
    for (let i = 0; i < this.actors; i++) if (this.#memberAt(i) === memberNumber) return true;
    return false;
  }

  /** Whether the value matches its checksum. Check this for bytes from another node. */
  isIntact(): boolean {
    return crc32From(this.bytes, this.valueAt) === uint32At(this.bytes, this.#checksumAt);
  }

  /** Whether both say that the same elements were removed, or neither says so of any. */
  removesLike(other: PlainRecord): boolean {
    if (this.#removedBytes !== other.#removedBytes) return false;
    for (let i = 0; i < this.#removedBytes; i++)
      if (this.bytes[this.#removedAt + i] !== other.bytes[other.#removedAt + i]) return false;
    return true;
  }

  /**
   * Whether this is a new write that has seen all of `held`, and removes the same elements. The merge of the two is then
   * this record, byte for byte.
   */
  supersedes(held: PlainRecord): boolean {
    let i = 0;
    for (let j = 0; j < held.actors; j++, i++) {
      let order = -1;
      while (i < this.actors && (order = this.#compareActors(i, held, j)) < 0) i++;
      const seen = held.#counters[j] as number;
      if (order !== 0 || (this.#counters[i] as number) < seen) return false;
      if (i === this.#dotIndex && this.#dotCounter <= seen) return false;
    }
    return this.removesLike(held);
  }

  #memberAt(index: number): number {
    const at = this.#actorAt[index] as number;
    return ((this.bytes[at] as number) << 8) | (this.bytes[at + 1] as number);
  }

  #compareActors(index: number, other: PlainRecord, otherIndex: number): number {
    const mine = this.#actorAt[index] as number;
    const theirs = other.#actorAt[otherIndex] as number;
    for (let i = 0; i < ACTOR_BYTES; i++) {
      const order = (this.bytes[mine + i] as number) - (other.bytes[theirs + i] as number);
      if (order !== 0) return order;
    }
    return 0;
  }

  /** Returns -1 for a varint that is truncated, longer than needed or above 2^53 - 1. */
  #varint(): number {
    const { bytes } = this;
    let value = 0;
    for (let count = 0, scale = 1; count < VARINT_BYTES_MAX && this.#at < bytes.length; count++, scale *= 0x80) {
      const byte = bytes[this.#at++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return (byte === 0 && count > 0) || value > Number.MAX_SAFE_INTEGER ? -1 : value;
    }
    return -1;
  }
}
