/**
 * Newest values by key, found without looking at memtables or tables. A write removes its key from it before any read can
 * see the write, a range delete or an ingestion removes all.
 */
import { Buffer } from 'node:buffer';
import { ClockCache, CacheNode } from './clock-cache.ts';

/** Memory of a row beyond its key and value, roughly. */
const ROW_OVERHEAD_BYTES = 150;

class Row extends CacheNode {
  readonly key: string;
  /** `undefined`: the key is known to be absent. */
  readonly value: Buffer | undefined;

  constructor(key: string, value: Buffer | undefined) {
    super(key.length + (value?.length ?? 0) + ROW_OVERHEAD_BYTES);
    this.key = key;
    this.value = value;
  }
}

export class RowCache {
  readonly #rows = new Map<string, Row>();
  readonly #clock: ClockCache<Row>;

  constructor(capacityBytes: number) {
    this.#clock = new ClockCache<Row>(capacityBytes, (row) => void this.#rows.delete(row.key));
  }

  get sizeBytes(): number {
    return this.#clock.weight;
  }

  /** The value as bytes of your own, or what `load` gives, which is kept. */
  get(userKey: Buffer, load: () => Buffer | undefined): Buffer | undefined {
    const key = userKey.toString('latin1');
    const row = this.#rows.get(key);
    if (row !== undefined) {
      row.isUsed = true;
      return copyOf(row.value);
    }
    const value = load();
    this.#keep(new Row(key, copyOf(value)));
    return value;
  }

  /** The key is `length` bytes of `source` from `start`. */
  remove(source: Buffer, start: number, length: number): void {
    const row = this.#rows.get(source.toString('latin1', start, start + length));
    if (row === undefined) return;
    this.#rows.delete(row.key);
    this.#clock.remove(row);
  }

  clear(): void {
    for (const row of this.#rows.values()) this.#clock.remove(row);
    this.#rows.clear();
  }

  #keep(row: Row): void {
    if (row.weight > this.#clock.capacity) return;
    this.#rows.set(row.key, row);
    this.#clock.add(row);
  }
}

function copyOf(value: Buffer | undefined): Buffer | undefined {
  return value === undefined ? undefined : Buffer.from(value);
}
