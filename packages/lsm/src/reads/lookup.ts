import { Buffer } from 'node:buffer';
import { type BlobReference, decodeReference, referenceBytesOf } from '../blob/blob-format.ts';
import { copyRange } from '../encoding/copy-bytes.ts';
import { KIND_BLOB_REFERENCE, KIND_DELETE, KIND_MERGE, KIND_PUT } from '../encoding/internal-key.ts';
import { HEADS_PER_VALUE_MIN } from '../encoding/head-patch.ts';

const NOT_COPIED = Buffer.alloc(0);

/**
 * The state of one point read while it goes from the memtable down through the tables. Each source calls `add` with the
 * entries of the user key that are visible at `sequence`, newest first, and stops as soon as `add` answers true. A source
 * with range deletes sets `cover` before its entries: what is older than that is deleted, in it and in all older sources.
 */
export class Lookup {
  userKey: Buffer;
  sequence: number;
  /** The hash of the user key, computed once for all memtables and filters; see bloom-filter.ts. */
  filterHash: number;
  /** A copy of the value; `undefined` when absent or deleted. */
  value: Buffer | undefined;
  /** Set instead of the value if that is in a blob file. */
  reference: BlobReference | undefined;
  /** Sequence of the newest visible range delete over the key that was met so far; 0 when there is none. */
  cover = 0;
  /** Merge operands met above the base value, newest first. */
  operands: Buffer[] | undefined;
  /** If above 0, only so many first bytes of a large value are wanted. They go into `head`. */
  headBytes = 0;
  head: Buffer | undefined;
  readonly #needsBytes: boolean;
  #copy = copyRange;

  /** Without `needsBytes`, the value and the operands are empty. */
  constructor(userKey: Buffer, sequence: number, filterHash: number, needsBytes = true) {
    this.userKey = userKey;
    this.sequence = sequence;
    this.filterHash = filterHash;
    this.#needsBytes = needsBytes;
  }

  /** Begins another read, whose value `copy` makes. */
  reset(userKey: Buffer, sequence: number, filterHash: number, copy: typeof copyRange): this {
    this.#copy = copy;
    this.userKey = userKey;
    this.sequence = sequence;
    this.filterHash = filterHash;
    this.cover = 0;
    return this;
  }

  /** Takes an entry whose value is `length` bytes of `source`. True when no older entry matters. */
  add(kind: number, sequence: number, source: Buffer, start: number, length: number): boolean {
    if (sequence < this.cover) return true;
    switch (kind) {
      case KIND_PUT:
        if (this.headBytes > 0 && length >= HEADS_PER_VALUE_MIN * this.headBytes)
          this.head = copyRange(source, start, this.headBytes);
        else this.value = this.#needsBytes ? this.#copy(source, start, length) : NOT_COPIED;
        return true;
      case KIND_BLOB_REFERENCE: {
        this.reference = decodeReference(source, start);
        const headAt = this.headBytes > 0 ? referenceBytesOf(this.reference) : length;
        if (headAt < length) this.head = copyRange(source, start + headAt, length - headAt);
        return true;
      }
      case KIND_DELETE:
        return true;
      case KIND_MERGE:
        (this.operands ??= []).push(this.#needsBytes ? copyRange(source, start, length) : NOT_COPIED);
        return false;
      default:
        throw new Error(`entry kind ${kind} cannot be read by format 1`);
    }
  }
}
