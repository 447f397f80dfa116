/** Reduces a key to a few numbers, so that collections of any size are compared in constant memory. */
import { hash } from 'node:crypto';
import { cappedExpiry, type Element, type KeyData } from './key-data.ts';
import { comparableOf } from './streams.ts';

const NOTHING = Buffer.alloc(0);
/** A HyperLogLog begins with its magic, its encoding and three zeros. The cached count follows, up to `bytes`. */
const SKETCH_HEADER = { starts: ['HYLL\0\0\0\0', 'HYLL\x01\0\0\0'], countAt: 8, bytes: 16 };

/** The sum of the elements' hashes, which does not depend on their order. A list item's hash includes its index. */
export class Fingerprint {
  readonly type: KeyData['type'];
  readonly expiresAtMs: number;
  count = 0;
  sum = 0n;
  readonly #horizonMs: number;

  constructor({ type, expiresAtMs }: Pick<KeyData, 'type' | 'expiresAtMs'>, horizonMs: number) {
    this.type = type;
    this.expiresAtMs = expiresAtMs === undefined ? Infinity : cappedExpiry(expiresAtMs);
    this.#horizonMs = horizonMs;
  }

  add(elements: Iterable<Element>): this {
    for (const element of elements) {
      const comparable = this.type === 'stream' ? comparableOf(element) : element;
      const { score = 0, expiresAtMs = Infinity } = comparable;
      // Elements from a backup have their stored form in the parts that the type does not use.
      const name = this.type === 'list' ? NOTHING : comparable.name;
      const value = this.type === 'set' || this.type === 'zset' ? NOTHING : comparable.value;
      const content = this.type === 'string' && this.count === 0 ? withoutCachedCount(value) : value;
      if (expiresAtMs <= this.#horizonMs) continue;
      const index = this.type === 'list' ? this.count : 0;
      const head = Buffer.from(`${index} ${score} ${cappedExpiry(expiresAtMs)} ${name.length} `, 'latin1');
      this.sum += hash('sha256', Buffer.concat([head, name, content]), 'buffer').readBigUInt64BE();
      this.count++;
    }
    return this;
  }

  /** Undefined if the key will be gone at the horizon. */
  orGone(): this | undefined {
    return this.count === 0 || this.expiresAtMs <= this.#horizonMs ? undefined : this;
  }
}

/** Redis's PFCOUNT stores its result in the HyperLogLog. That read must not make two equal values differ. */
function withoutCachedCount(value: Buffer): Buffer {
  const { starts, countAt, bytes } = SKETCH_HEADER;
  const isSketch = value.length >= bytes && starts.includes(value.toString('latin1', 0, countAt));
  return isSketch ? Buffer.from(value).fill(0, countAt, bytes) : value;
}
