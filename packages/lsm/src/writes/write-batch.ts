/**
 * Writes that are applied together or not at all. The batch keeps the encoded WAL payload (docs/internals/formats.md
 * "Batch"):
 *
 *   entry*: kind u8 | key length varint | key | (all but delete) value length varint | value
 *
 * The key of a range delete is where it starts, its value the key before which it ends.
 *
 * so that a commit copies it once into the log and once into the memtable, and looks at nothing else.
 */
import { Buffer } from 'node:buffer';
import { bytesOf, type Data, KEY_BYTES_MAX, keyBytesOf, valueBytesOf } from '../arguments.ts';
import { isAddition, operandBytesOf } from '../encoding/addition.ts';
import { readVarint, varintLength, writeVarint } from '../encoding/encoding.ts';
import { LsmError } from '../errors.ts';
import { KIND_ADDITION, KIND_DELETE, KIND_MERGE, KIND_PUT, KIND_RANGE_DELETE } from '../encoding/internal-key.ts';
import type { Span } from '../memtable/arena.ts';
import { ENTRY_OVERHEAD_BYTES_MAX } from '../memtable/memtable.ts';

/** What one batch may hold, encoded: it must fit one WAL record and one arena. */
const BATCH_BYTES_MAX = 512 * 1024 * 1024;

const INITIAL_BYTES = 256;
/** An entry's kind and its two lengths. */
const LENGTHS_BYTES_MAX = 9;
/** A batch that grew beyond this gives its buffer back at `clear`. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024;
const EMPTY = Buffer.alloc(0);
/** The smallest key there is. */
const FIRST_KEY = Buffer.from([0]);

/** Set inside the class, so that these functions reach its private fields and stay out of its public API. */
let internal: {
  add(batch: WriteBatch, key: Uint8Array, addition: Uint8Array): void;
  operandBytes(batch: WriteBatch): number;
  reserve(batch: WriteBatch, bytes: number): void;
};

export class WriteBatch {
  #buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #length = 0;
  #count = 0;
  #merges = 0;
  #deletes = 0;
  /** The size of the operands that the additions stand for. It may be too large after a rollback. */
  #operandBytes = 0;
  #isEssential = false;
  #isPatient = false;
  #saved = { length: 0, count: 0, merges: 0, deletes: 0 };

  static {
    internal = {
      add(batch, key, addition) {
        batch.#append(KIND_ADDITION, keyBytesOf(key), addition);
        batch.#merges++;
        batch.#operandBytes += operandBytesOf(addition, 0);
      },
      operandBytes: (batch) => batch.#operandBytes,
      reserve: (batch, bytes) => batch.#reserve(Math.min(bytes, BATCH_BYTES_MAX - batch.#length)),
    };
  }

  /** Writes in the batch. */
  get count(): number {
    return this.#count;
  }

  /** Size of the encoded batch. */
  get byteLength(): number {
    return this.#length;
  }

  /** True when `merge` was called: the engine then needs a merge operator. */
  get hasMerges(): boolean {
    return this.#merges > 0;
  }

  /** True when the batch adds nothing: deletes and range deletes alone, and what `countAsDeletes` was called for. */
  get isOnlyDeletes(): boolean {
    return this.#deletes === this.#count;
  }

  /** True after `useReserve`. */
  get isEssential(): boolean {
    return this.#isEssential;
  }

  /**
   * Lets it be written on a nearly full disk, too, and while too many memtables wait for their flush: for the few bytes without which a
   * program could not even start there, or which `Engine.mend` waits for while nothing is flushed.
   */
  useReserve(): this {
    this.#isEssential = true;
    return this;
  }

  /** True after `waitForRoom`. */
  get isPatient(): boolean {
    return this.#isPatient;
  }

  /**
   * Makes `Engine.commit` take the batch at once while too many memtables wait for their flush, and answer when there
   * is room again. LSM_BUSY then comes only when twice as many memtables wait.
   */
  waitForRoom(): this {
    this.#isPatient = true;
    return this;
  }

  /** Sets `key` to `value`; both are copied. RangeError if one is too long or the key is empty. */
  put(key: Data, value: Data): this {
    return this.#append(KIND_PUT, keyBytesOf(key), valueBytesOf(value));
  }

  /** Removes `key`. */
  delete(key: Data): this {
    return this.#append(KIND_DELETE, keyBytesOf(key), EMPTY);
  }

  /** Gives `operand` to the merge operator for `key`. */
  merge(key: Data, operand: Data): this {
    this.#append(KIND_MERGE, keyBytesOf(key), valueBytesOf(operand));
    this.#merges++;
    return this;
  }

  /**
   * Removes all keys from `gte` up to `lt`, `lt` not included, that were written before, in this batch or earlier. An
   * empty `gte` is the first key of all; an empty range adds nothing. RangeError when `gte` is behind `lt`.
   */
  deleteRange(gte: Data, lt: Data): this {
    const [from, end] = [bytesOf(gte, 'gte'), keyBytesOf(lt)];
    if (from.compare(end) > 0) throw new RangeError('a range must not end before it begins');
    const start = from.length === 0 ? FIRST_KEY : from;
    return start.compare(end) < 0 ? this.#append(KIND_RANGE_DELETE, keyBytesOf(start), end) : this;
  }

  /** Empties the batch; its buffer is used again. */
  clear(): this {
    this.#length = 0;
    this.#count = 0;
    this.#merges = 0;
    this.#deletes = 0;
    this.#operandBytes = 0;
    this.#isEssential = false;
    this.#isPatient = false;
    this.savepoint();
    if (this.#buffer.length > KEPT_BYTES_MAX) this.#buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
    return this;
  }

  /** Remembers how much is in the batch, for `rollback`. */
  savepoint(): void {
    const saved = this.#saved;
    saved.length = this.#length;
    saved.count = this.#count;
    saved.merges = this.#merges;
    saved.deletes = this.#deletes;
  }

  /**
   * What was added since the last `savepoint` or `clear` is taken on a nearly full disk as deletes are: it is smaller than what it replaces.
   */
  countAsDeletes(): void {
    this.#deletes = this.#saved.deletes + this.#count - this.#saved.count;
  }

  /** Takes out what was added since the last `savepoint`. `clear` makes an earlier savepoint meaningless. */
  rollback(): void {
    const { length, count, merges, deletes } = this.#saved;
    this.#length = length;
    this.#count = count;
    this.#merges = merges;
    this.#deletes = deletes;
  }

  /** A batch of the same writes. */
  clone(): WriteBatch {
    const copy = new WriteBatch();
    copy.#buffer = Buffer.from(this.payload());
    copy.#length = this.#length;
    copy.#count = this.#count;
    copy.#merges = this.#merges;
    copy.#deletes = this.#deletes;
    copy.#operandBytes = this.#operandBytes;
    copy.#isEssential = this.#isEssential;
    copy.#isPatient = this.#isPatient;
    return copy;
  }

  /** The encoded writes: a view, valid until the batch is changed. */
  payload(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  #append(kind: number, key: Uint8Array, value: Uint8Array): this {
    // The lengths are needed only near the end of the buffer.
    if (this.#length + LENGTHS_BYTES_MAX + key.length + value.length > this.#buffer.length)
      this.#reserve(1 + varintLength(key.length) + key.length + varintLength(value.length) + value.length);
    const buffer = this.#buffer;
    buffer[this.#length] = kind;
    let at = writeVarint(buffer, this.#length + 1, key.length);
    buffer.set(key, at);
    at += key.length;
    if (kind !== KIND_DELETE) {
      at = writeVarint(buffer, at, value.length);
      buffer.set(value, at);
      at += value.length;
    }
    if (kind === KIND_DELETE || kind === KIND_RANGE_DELETE) this.#deletes++;
    this.#length = at;
    this.#count++;
    return this;
  }

  #reserve(more: number): void {
    const needed = this.#length + more;
    if (needed <= this.#buffer.length) return;
    if (needed > BATCH_BYTES_MAX) throw new RangeError(`a batch may hold at most ${BATCH_BYTES_MAX} bytes`);
    // Leave room for small writes after a large value. Otherwise they would copy all of it again.
    const wanted = Math.max(needed + INITIAL_BYTES, this.#buffer.length * 2);
    const grown = Buffer.allocUnsafeSlow(Math.min(BATCH_BYTES_MAX, wanted));
    grown.set(this.#buffer.subarray(0, this.#length), 0);
    this.#buffer = grown;
  }
}

/** Appends an addition (encoding/addition.ts) to the batch. The engine's merge operator must be `uint32-add`. */
export function addLanes(batch: WriteBatch, key: Uint8Array, addition: Uint8Array): void {
  if (!isAddition(addition, 0, addition.length)) throw new RangeError('an addition must lie within its operand');
  internal.add(batch, key, addition);
}

/** Makes room for about this many bytes of keys and values, so that the batch is not copied each time it doubles. */
export function expectBytes(batch: WriteBatch, bytes: number): void {
  internal.reserve(batch, Math.ceil(1.125 * bytes));
}

/** The most memtable space that the batch's additions take beyond their encoded size. */
export function operandBytesMax(batch: WriteBatch): number {
  return internal.operandBytes(batch);
}

/** The most memtable space that a logged batch of `count` entries takes. Throws as `BatchReader.next` does. */
export function memtableBytesMax(payload: Buffer, count: number): number {
  let bytes = payload.length + count * ENTRY_OVERHEAD_BYTES_MAX;
  for (const reader = new BatchReader().reset(payload); reader.next();) {
    if (reader.kind === KIND_ADDITION) bytes += operandBytesOf(payload, reader.value.start);
  }
  return bytes;
}

/** Walks an encoded batch without allocating: `next` moves `kind`, `key` and `value` to the next entry. */
export class BatchReader {
  kind = 0;
  readonly key: Span = { start: 0, length: 0 };
  readonly value: Span = { start: 0, length: 0 };
  source: Buffer = EMPTY;
  readonly #cursor = { at: 0 };

  reset(payload: Buffer): this {
    this.source = payload;
    this.#cursor.at = 0;
    return this;
  }

  /**
   * False at the end. Throws LSM_CORRUPTION on bytes that are no batch, and LSM_INCOMPATIBLE_FORMAT on a kind that this
   * version does not know.
   */
  next(): boolean {
    const at = this.#cursor.at;
    if (at >= this.source.length) {
      // A reader that is kept for reuse must not keep a large batch in memory.
      this.source = EMPTY;
      return false;
    }
    this.kind = this.source[at] as number;
    if (this.kind > KIND_RANGE_DELETE && this.kind !== KIND_ADDITION) throw unknownKind(this.kind, at);
    this.#cursor.at = at + 1;
    this.#span(this.key);
    if (this.key.length === 0 || this.key.length > KEY_BYTES_MAX) throw damaged('a key with an invalid length', at);
    if (this.kind === KIND_DELETE) this.value.length = 0;
    else this.#span(this.value);
    if (this.kind === KIND_RANGE_DELETE) this.#checkRange(at);
    if (this.kind === KIND_ADDITION && !isAddition(this.source, this.value.start, this.value.length))
      throw damaged('an addition outside its operand', at);
    return true;
  }

  #checkRange(at: number): void {
    const { key, value, source } = this;
    if (value.length === 0 || value.length > KEY_BYTES_MAX) throw damaged('a range without an end', at);
    const start = source.subarray(key.start, key.start + key.length);
    if (start.compare(source, value.start, value.start + value.length) >= 0)
      throw damaged('a range that ends before it begins', at);
  }

  #span(span: Span): void {
    span.length = readVarint(this.source, this.#cursor);
    span.start = this.#cursor.at;
    this.#cursor.at += span.length;
    if (this.#cursor.at > this.source.length) throw damaged('an entry that runs over its end', span.start);
  }
}

function damaged(what: string, offset: number): LsmError {
  return new LsmError('LSM_CORRUPTION', `batch holds ${what} at ${offset}`, { offset, kind: 'batch' });
}

function unknownKind(kind: number, offset: number): LsmError {
  return new LsmError('LSM_INCOMPATIBLE_FORMAT', `entry kind ${kind} at ${offset} is of a newer format`, { offset });
}
