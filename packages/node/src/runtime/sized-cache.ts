/**
 * A cache that is bounded by the bytes of its entries.
 *
 * It evicts the least recently used of a few sampled entries. With strict LRU, a working set that is slightly too large
 * and used in a cycle would miss every time. With sampling, misses grow gradually with the excess. The samples follow a
 * fixed sequence, so runs are reproducible.
 */

const SAMPLES = 2;
/** What an entry takes beside its name and value. */
const ENTRY_BYTES = 128;

export interface SizedCacheOptions<Value> {
  readonly bytesMax: number;
  /**
   * This many entries are kept whatever their size.
   * @default 1
   */
  readonly entriesMin?: number;
  /** More samples come closer to strict LRU. */
  readonly samples?: number;
  /** Such an entry is never evicted. */
  readonly isPinned?: (value: Value) => boolean;
  /** The entries of this many latest uses are never evicted. Consecutive reads of one entry are one use. */
  readonly usesKept?: number;
  readonly onEvicted?: (name: string, value: Value) => void;
}

interface Entry<Value> {
  readonly name: string;
  value: Value;
  bytes: number;
  usedAt: number;
  /** Its position in `#list`. */
  index: number;
}

export class SizedCache<Value> {
  readonly #options: SizedCacheOptions<Value>;
  readonly #entries = new Map<string, Entry<Value>>();
  readonly #list: Entry<Value>[] = [];
  /** Negative while pinned entries exceed the limit. Only the cache changes it. */
  freeBytes: number;
  #uses = 0;
  #sequence = 1;

  constructor(options: SizedCacheOptions<Value>) {
    this.#options = options;
    this.freeBytes = options.bytesMax;
  }

  get size(): number {
    return this.#list.length;
  }

  get names(): readonly string[] {
    return [...this.#entries.keys()];
  }

  get(name: string): Value | undefined {
    const entry = this.#entries.get(name);
    if (entry !== undefined && entry.usedAt < this.#uses) entry.usedAt = ++this.#uses;
    return entry?.value;
  }

  /** Adds the entry, or updates it and its size. That may evict others. */
  set(name: string, value: Value, valueBytes: number): void {
    let entry = this.#entries.get(name);
    if (entry === undefined) {
      entry = { name, value, bytes: 0, usedAt: 0, index: this.#list.length };
      this.#entries.set(name, entry);
      this.#list.push(entry);
    }
    const bytes = ENTRY_BYTES + name.length + valueBytes;
    this.freeBytes -= bytes - entry.bytes;
    entry.value = value;
    entry.bytes = bytes;
    entry.usedAt = ++this.#uses;
    if (this.freeBytes < 0) this.#evict();
  }

  delete(name: string): void {
    const entry = this.#entries.get(name);
    if (entry === undefined) return;
    this.#entries.delete(name);
    this.freeBytes += entry.bytes;
    const last = this.#list.pop() as Entry<Value>;
    if (last === entry) return;
    last.index = entry.index;
    this.#list[entry.index] = last;
  }

  deleteWhere(isStale: (name: string, value: Value) => boolean): void {
    for (const { name, value } of this.#entries.values()) if (isStale(name, value)) this.delete(name);
  }

  clear(): void {
    this.#entries.clear();
    this.#list.length = 0;
    this.freeBytes = this.#options.bytesMax;
  }

  #evict(): void {
    const { entriesMin = 1, samples = SAMPLES, usesKept = 1, isPinned, onEvicted } = this.#options;
    // The number of tries is bounded, because all entries may be pinned.
    for (let tries = 2 * this.size; tries > 0 && this.freeBytes < 0 && this.size > entriesMin; tries--) {
      let victim = this.#sample();
      for (let i = 1; i < samples; i++) {
        const other = this.#sample();
        if (other.usedAt < victim.usedAt) victim = other;
      }
      if (this.#uses - victim.usedAt < usesKept || isPinned?.(victim.value)) continue;
      this.delete(victim.name);
      onEvicted?.(victim.name, victim.value);
    }
  }

  /** Lehmer's generator, with the constants of Park and Miller. */
  #sample(): Entry<Value> {
    this.#sequence = (this.#sequence * 48_271) % 2_147_483_647;
    return this.#list[this.#sequence % this.size] as Entry<Value>;
  }
}
