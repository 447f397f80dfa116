/**
 * Finds the keys of an arena by their hash: open addressing with linear probing. A slot holds the hash beside the key, so
 * looking for an absent key rarely touches the arena.
 *
 * The hash is not secret, and keys can be chosen to collide. A key that finds no free slot nearby goes into a Map, whose
 * hash has a random seed. So no lookup takes more than PROBES_MAX comparisons.
 */
import type { Buffer } from 'node:buffer';
import type { Arena } from './arena.ts';

const SLOTS_MIN = 256;
const PROBES_MAX = 32;

/**
 * The slots stay with an arena's memory, and the next memtable in that memory reuses them. Otherwise each memtable would
 * grow its table anew, and leave megabytes that only a full garbage collection frees.
 */
const slotsByMemory = new WeakMap<ArrayBufferLike, Int32Array>();

export class KeyTable {
  readonly #arena: Arena;
  /** Pairs of hash and key. The number of pairs is a power of two. */
  #slots: Int32Array;
  #count = 0;
  /** By the key's bytes, as latin1. */
  #overflow = new Map<string, { readonly hash: number; readonly key: number }>();

  /** An earlier table for the arena's memory must not be used again. */
  constructor(arena: Arena) {
    this.#arena = arena;
    this.#slots = slotsByMemory.get(arena.bytes.buffer)?.fill(0) ?? new Int32Array(2 * SLOTS_MIN);
  }

  /** Makes space for this many keys in all. At most five slots in eight are used. */
  reserve(keys: number): void {
    let { length } = this.#slots;
    while (keys * 16 > length * 5) length *= 2;
    if (length > this.#slots.length) this.#grow(length);
  }

  /** The key that equals `length` bytes of `source`, or 0. */
  find(hash: number, source: Buffer, start: number, length: number): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    for (let probe = 0, at = (hash << 1) & mask; probe < PROBES_MAX; probe++, at = (at + 2) & mask) {
      const key = slots[at + 1] as number;
      if (key === 0) return 0;
      if (slots[at] === hash && this.#arena.compareKey(key, source, start, length) === 0) return key;
    }
    return this.#overflow.get(source.toString('latin1', start, start + length))?.key ?? 0;
  }

  /** The key must be new. */
  add(hash: number, key: number): void {
    this.reserve(++this.#count);
    this.#place(hash, key);
  }

  #place(hash: number, key: number): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    for (let probe = 0, at = (hash << 1) & mask; probe < PROBES_MAX; probe++, at = (at + 2) & mask) {
      if (slots[at + 1] !== 0) continue;
      slots[at] = hash;
      slots[at + 1] = key;
      return;
    }
    const arena = this.#arena;
    const start = arena.keyStart(key);
    this.#overflow.set(arena.bytes.toString('latin1', start, start + arena.keyLength(key)), { hash, key });
  }

  #grow(length: number): void {
    const slots = this.#slots;
    const overflow = this.#overflow;
    this.#slots = new Int32Array(length);
    slotsByMemory.set(this.#arena.bytes.buffer, this.#slots);
    this.#overflow = new Map();
    for (let at = 0; at < slots.length; at += 2) {
      if (slots[at + 1] !== 0) this.#place(slots[at] as number, slots[at + 1] as number);
    }
    for (const { hash, key } of overflow.values()) this.#place(hash, key);
  }
}
