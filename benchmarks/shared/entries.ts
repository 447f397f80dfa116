/**
 * Keys, values and their distributions. All are seeded, so every engine gets the same ones. The key of entry i is the
 * number 2i in 16 digits, which leaves the odd numbers as missing keys between the present ones.
 */
export const KEY_BYTES = 16;
export const VALUE_BYTES = 100;
const DIGIT_ZERO = 0x30;

/** Keys in one buffer, in the order of their use. */
export class KeySequence {
  readonly length: number;
  readonly #bytes: Buffer;

  /** The keys of these entries, or the missing key that follows each. */
  constructor(ids: Uint32Array, kind: 'present' | 'missing' = 'present') {
    this.length = ids.length;
    const bytes = Buffer.alloc(ids.length * KEY_BYTES, DIGIT_ZERO);
    const offset = kind === 'missing' ? 1 : 0;
    for (let i = 0; i < ids.length; i++) {
      let left = 2 * (ids[i] as number) + offset;
      for (let at = (i + 1) * KEY_BYTES - 1; left > 0; at--, left = Math.floor(left / 10))
        bytes[at] = DIGIT_ZERO + (left % 10);
    }
    this.#bytes = bytes;
  }

  static drawn(count: number, entries: number): KeySequence {
    return new KeySequence(uniformIds(count, entries));
  }

  at(index: number): Buffer {
    return this.#bytes.subarray(index * KEY_BYTES, (index + 1) * KEY_BYTES);
  }
}

/** A check that is cheap enough for a timed scan: the length and the last digit. */
export function checkKey(key: Uint8Array, id: number): void {
  if (key.length !== KEY_BYTES || key[KEY_BYTES - 1] !== DIGIT_ZERO + ((2 * id) % 10))
    throw new Error(`a scan returned a wrong key in place of entry ${id}`);
}

/**
 * A pool of values whose second half repeats the first. Each starts with its place in the pool, so that a read is cheap
 * to check. An update must change the value, because SQLite skips a write of identical bytes.
 */
export class Values {
  readonly #values: Buffer[] = [];
  readonly #sizeBytes: number;

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    // A prime, so that the values do not repeat in step with batches or blocks.
    const count = sizeBytes > VALUE_BYTES ? 1009 : 10_007;
    const bytes = Buffer.alloc(count * sizeBytes);
    const random = seededRandom(4);
    for (let place = 0; place < count; place++) {
      const value = bytes.subarray(place * sizeBytes, (place + 1) * sizeBytes);
      value.writeUInt16LE(place);
      for (let i = 2; i < sizeBytes / 2; i++) value[i] = random() * 256;
      value.copyWithin(sizeBytes / 2, 0, sizeBytes / 2);
      this.#values.push(value);
    }
  }

  /** The value of an entry after it has been updated `updates` times. */
  of(id: number, updates = 0): Buffer {
    return this.#values[(id + updates) % this.#values.length] as Buffer;
  }

  /** Checks the length and the first two bytes. */
  check(value: Uint8Array | undefined, id: number, updates = 0): void {
    if (value === undefined) throw new Error(`entry ${id} is missing`);
    const place = (value[0] as number) | ((value[1] as number) << 8);
    if (value.length !== this.#sizeBytes || place !== (id + updates) % this.#values.length)
      throw new Error(`entry ${id} has a wrong value`);
  }

  checkEveryByte(value: Uint8Array | undefined, id: number, updates = 0): void {
    this.check(value, id, updates);
    if (!this.of(id, updates).equals(value as Uint8Array)) throw new Error(`entry ${id} has a corrupt value`);
  }
}

export function idsOf(count: number, idAt: (index: number) => number): Uint32Array {
  const ids = new Uint32Array(count);
  for (let i = 0; i < count; i++) ids[i] = idAt(i);
  return ids;
}

/** Independent uniform draws. */
export function uniformIds(count: number, entries: number): Uint32Array {
  const random = seededRandom(2);
  return idsOf(count, () => Math.floor(random() * entries));
}

/** Distinct entries in random order: the first `count` steps of a Fisher-Yates shuffle. */
export function shuffledIds(count: number, entries: number, seed: number): Uint32Array {
  const ids = idsOf(entries, (i) => i);
  const random = seededRandom(seed);
  for (let i = 0; i < count; i++) {
    const other = i + Math.floor(random() * (entries - i));
    const moved = ids[i] as number;
    ids[i] = ids[other] as number;
    ids[other] = moved;
  }
  return ids.subarray(0, count);
}

const THETA = 0.99;
const ZETA_TERMS_EXACT = 1000;

/**
 * Draws ranks below `count` with YCSB's zipfian generator; rank 0 is the most frequent. See Gray et al., "Quickly
 * Generating Billion-Record Synthetic Databases".
 */
export function zipfian(count: number, random: () => number): () => number {
  const [all, firstTwo] = [zeta(count), zeta(2)];
  const eta = (1 - (2 / count) ** (1 - THETA)) / (1 - firstTwo / all);
  return () => {
    const draw = random();
    if (draw * all < firstTwo) return draw * all < 1 ? 0 : 1;
    return Math.min(count - 1, Math.floor(count * (eta * draw - eta + 1) ** (1 / (1 - THETA))));
  };
}

/** The sum of i^-θ. An integral replaces the tail, which would take a long time at ten million terms. */
function zeta(count: number): number {
  const exact = Math.min(count, ZETA_TERMS_EXACT);
  let sum = 0;
  for (let i = 1; i <= exact; i++) sum += i ** -THETA;
  return sum + ((count + 0.5) ** (1 - THETA) - (exact + 0.5) ** (1 - THETA)) / (1 - THETA);
}

/** Spreads the frequent ranks over the key space, with the finalizer of MurmurHash3. */
export function scramble(rank: number, count: number): number {
  let hash = rank + 1;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) % count;
}

/** mulberry32: numbers in [0, 1), the same in every run. */
export function seededRandom(seed: number): () => number {
  let state = seed * 0x9e3779b9;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}
