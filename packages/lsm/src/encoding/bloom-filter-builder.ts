/**
 * Builds the Bloom filter of a table with bloom-filters. The library sizes the filter and sets its bits; its `Hashing`
 * extension point supplies the bit numbers of our format (bloom-filter.ts).
 *
 * Only the two modules that are needed are imported. The library's main module also loads lodash and a dozen other
 * structures, which takes about 20 ms and several megabytes in each thread.
 */
import { Buffer } from 'node:buffer';
import filterModule from 'bloom-filters/dist/bloom/bloom-filter.js';
import hashingModule from 'bloom-filters/dist/hashing/hashing.js';
import { encodeFilter, firstStepOf, HASHES_MAX } from './bloom-filter.ts';

const BITS_MIN = 64;
/** Keeps the number of bits a u32; a table would need 400 million keys to reach it. */
const BITS_MAX = 0xfffffff0;
const NO_ELEMENT = Buffer.alloc(0);

/** What `saveAsJSON` returns. */
interface ExportedFilter {
  readonly _nbHashes: number;
  readonly _filter: { readonly content: string };
}

type KeyHashing = InstanceType<typeof hashingModule.default> & { hash: number };

/** Node.js imports a CommonJS module as its `exports`. Some bundlers and test runners import `exports.default` instead. */
function defaultOf<Class>(module: { readonly default: Class }): Class {
  return module.default ?? (module as Class);
}

let hashingClass: (new () => KeyHashing) | undefined;

/**
 * Gives the bit numbers of `hash`, whatever the element: keys are hashed once, before the filter's size is known. The class is
 * made at its first use, so that a bundle can load the library only then.
 */
export function newKeyHashing(): KeyHashing {
  hashingClass ??= class extends defaultOf(hashingModule) {
    hash = 0;
    readonly #indexes: number[] = [];

    override getIndexes(_element: unknown, size: number, hashes: number): number[] {
      const indexes = this.#indexes;
      // The library's bit set has whole bytes.
      const bits = Math.ceil(size / 8) * 8;
      let index = this.hash;
      let step = firstStepOf(index);
      for (let i = 0; i < Math.min(hashes, HASHES_MAX); i++) {
        indexes[i] = (index >>> 0) % bits;
        index = (index + step) | 0;
        step = (step + i) | 0;
      }
      return indexes;
    }
  };
  return new hashingClass();
}

/** Collects the keys of one table and makes its filter block. */
export class FilterBuilder {
  readonly #bitsPerKey: number;
  #hashes = new Int32Array(1024);
  #count = 0;

  constructor(bitsPerKey: number) {
    this.#bitsPerKey = bitsPerKey;
  }

  /** `hash` is the key's `filterHash`. A run of equal hashes is kept once: versions of a key stand together. */
  add(hash: number): void {
    if (this.#count > 0 && this.#hashes[this.#count - 1] === hash) return;
    if (this.#count === this.#hashes.length) this.#grow();
    this.#hashes[this.#count++] = hash;
  }

  /** The block's bytes; `undefined` when filters are switched off or there is no key. */
  finish(): Buffer | undefined {
    const bitsPerKey = this.#bitsPerKey;
    if (bitsPerKey <= 0 || this.#count === 0) return undefined;
    const bits = Math.min(BITS_MAX, Math.max(BITS_MIN, this.#count * bitsPerKey));
    // The library rounds its size up. Half a bit less keeps a rounding error from adding a byte.
    const filter = defaultOf(filterModule).create((bits - 0.5) / bitsPerKey, Math.exp(-bitsPerKey * Math.LN2 ** 2));
    const hashing = newKeyHashing();
    // This assignment is how the library's README installs a hashing.
    filter._hashing = hashing;
    for (let i = 0; i < this.#count; i++) {
      hashing.hash = this.#hashes[i] as number;
      filter.add(NO_ELEMENT);
    }
    const exported = filter.saveAsJSON() as ExportedFilter;
    return encodeFilter(Math.min(exported._nbHashes, HASHES_MAX), Buffer.from(exported._filter.content, 'base64'));
  }

  #grow(): void {
    const larger = new Int32Array(this.#hashes.length * 2);
    larger.set(this.#hashes);
    this.#hashes = larger;
  }
}
