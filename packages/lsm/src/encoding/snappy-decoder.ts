/**
 * Decodes snappy's raw format into memory that is used again. The addon returns a new buffer for each block, and
 * allocating and collecting that costs several times as much as the decoding.
 *
 *   length varint | element*        element: literal bytes, or a copy of earlier output
 */
import { Buffer } from 'node:buffer';

/** Bytes are moved eight at a time, so both sides need this much space after their end. Optimized code makes no BigInt. */
const SLACK_BYTES = 8;
const VIEWS = 512;
const LITERAL = 0;
const COPY_1 = 1;
const COPY_2 = 2;
/** A literal's tag holds lengths up to this. Larger values give the number of length bytes that follow. */
const TAG_LENGTH_MAX = 60;

/** Memory that `decodeSnappy` reads or writes. */
export class Scratch {
  readonly capacity: number;
  readonly bytes: Buffer;
  readonly view: DataView;
  readonly #views = new Array<Buffer | undefined>(VIEWS).fill(undefined);

  constructor(capacity: number) {
    this.capacity = capacity;
    this.bytes = Buffer.allocUnsafeSlow(capacity + SLACK_BYTES);
    this.view = new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length);
  }

  /** A view of the first bytes. Blocks have few different lengths, so their views are kept. */
  first(length: number): Buffer {
    const kept = this.#views[length % VIEWS];
    return kept?.length === length ? kept : (this.#views[length % VIEWS] = this.bytes.subarray(0, length));
  }
}

/** Decodes the first `end` bytes of `source`. Returns the length, or -1 if they are invalid or the result does not fit. */
export function decodeSnappy(source: Scratch, end: number, target: Scratch): number {
  const { bytes, view: input } = source;
  const output = target.view;
  let at = 0;
  let length = 0;
  for (let byte = 0x80; byte >= 0x80; at++) {
    if (at === end || at === 4) return -1;
    byte = bytes[at] as number;
    length |= (byte & 0x7f) << (7 * at);
  }
  if (length > target.capacity) return -1;
  let to = 0;
  while (at < end) {
    const tag = bytes[at++] as number;
    const type = tag & 3;
    let count = (tag >>> 2) + 1;
    if (type === LITERAL) {
      if (count > TAG_LENGTH_MAX) {
        const lengthBytes = count - TAG_LENGTH_MAX;
        count = (input.getInt32(at, true) & (-1 >>> (32 - 8 * lengthBytes))) + 1;
        at += lengthBytes;
      }
      if (count <= 0 || count > end - at || count > length - to) return -1;
      for (let i = 0; i < count; i += 8) output.setBigUint64(to + i, input.getBigUint64(at + i, true), true);
      at += count;
    } else {
      let distance = input.getInt32(at, true);
      if (type === COPY_1) {
        count = ((tag >>> 2) & 7) + 4;
        distance = ((tag >>> 5) << 8) | (distance & 0xff);
      } else if (type === COPY_2) distance &= 0xffff;
      at += type <= COPY_2 ? type : 4;
      if (at > end || distance <= 0 || distance > to || count > length - to) return -1;
      const from = to - distance;
      // A copy may overlap its own output, which repeats a pattern. Shorter patterns than a word go byte by byte.
      if (distance < 4) for (let i = 0; i < count; i++) output.setUint8(to + i, output.getUint8(from + i));
      else if (distance < 8)
        for (let i = 0; i < count; i += 4) output.setInt32(to + i, output.getInt32(from + i, true), true);
      else for (let i = 0; i < count; i += 8) output.setBigUint64(to + i, output.getBigUint64(from + i, true), true);
    }
    to += count;
  }
  return to === length ? length : -1;
}
