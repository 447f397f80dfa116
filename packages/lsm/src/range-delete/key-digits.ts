/**
 * Sorted keys as numbers: each number is the six bytes after the keys' common prefix. A search compares numbers, which
 * is a tenth of what comparing keys costs, and leaves the few keys with equal numbers to an exact comparison.
 */
const DIGITS = 6;

export class KeyDigits {
  readonly #prefix: Buffer;
  readonly #digits: Float64Array;

  /** `keys` ascending, at least one. */
  constructor(keys: readonly Buffer[]) {
    this.#prefix = commonBeginning(keys[0] as Buffer, keys.at(-1) as Buffer);
    this.#digits = new Float64Array(keys.length);
    // No iterator: there may be one key for each of 16 384 slots, and requests wait.
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as Buffer;
      this.#digits[i] = digitsAt(key, key.length, this.#prefix.length);
    }
  }

  /** How many of the keys are certainly smaller than `key`. */
  smaller(key: Buffer, keyLength: number): number {
    const order = this.#orderOfBeginning(key, keyLength);
    if (order !== 0) return order < 0 ? 0 : this.#digits.length;
    return this.#firstNotBelow(digitsAt(key, keyLength, this.#prefix.length));
  }

  /** How many of the keys are smaller than `key`, or may be: those behind them are greater. */
  notGreater(key: Buffer, keyLength: number): number {
    const order = this.#orderOfBeginning(key, keyLength);
    if (order !== 0) return order < 0 ? 0 : this.#digits.length;
    return this.#firstNotBelow(digitsAt(key, keyLength, this.#prefix.length) + 1);
  }

  /** True when `key` is certainly before the key at `index`: found without a look at that key. */
  isBefore(key: Buffer, keyLength: number, index: number): boolean {
    const order = this.#orderOfBeginning(key, keyLength);
    if (order !== 0) return order < 0;
    return digitsAt(key, keyLength, this.#prefix.length) < (this.#digits[index] as number);
  }

  #firstNotBelow(wanted: number): number {
    const digits = this.#digits;
    let low = 0;
    let high = digits.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((digits[middle] as number) < wanted) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Compares the beginning of `key` with the common prefix of all keys. A part of the prefix sorts before it. */
  #orderOfBeginning(key: Buffer, keyLength: number): number {
    const prefix = this.#prefix;
    const common = Math.min(prefix.length, keyLength);
    for (let i = 0; i < common; i++) {
      const difference = (key[i] as number) - (prefix[i] as number);
      if (difference !== 0) return difference;
    }
    return keyLength < prefix.length ? -1 : 0;
  }
}

function commonBeginning(a: Buffer, b: Buffer): Buffer {
  const limit = Math.min(a.length, b.length);
  let common = 0;
  while (common < limit && a[common] === b[common]) common++;
  return a.subarray(0, common);
}

/** Missing bytes count as 0: such keys are told apart by the exact comparison. */
function digitsAt(key: Buffer, length: number, at: number): number {
  let number = 0;
  for (let i = at; i < at + DIGITS; i++) number = number * 256 + (i < length ? (key[i] as number) : 0);
  return number;
}
