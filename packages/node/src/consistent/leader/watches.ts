/**
 * The watched keys that have not changed since, at all leaders of one database on this node. The leaders share the
 * memory, so the limit does not depend on how the keys are spread over the shards.
 *
 * The oldest watches are dropped when the memory is full. A dropped key counts as changed, so UNWATCH needs no message.
 */
import type { Binary } from '../pages/binary.ts';

/** What a watch takes beside its key. */
const WATCH_BYTES = 128;
/** Watches are dropped in batches, because finding the oldest entry of a Map passes all deleted ones. */
const SLACK = 1 / 16;

interface Watch {
  readonly shard: number;
  readonly version: string;
  readonly exists: boolean;
}

export class Watches {
  /** The oldest is first. */
  readonly #byKey = new Map<Binary, Watch>();
  readonly #bytesMax: () => number;
  #bytes = 0;
  #lastVersion: number;

  /** `firstVersion` must be random, so that no version from another node or process matches. */
  constructor(firstVersion: number, bytesMax: () => number) {
    this.#lastVersion = firstVersion;
    this.#bytesMax = bytesMax;
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  /** Returns the key's version. */
  add(key: Binary, shard: number, exists: boolean): string {
    const watch = this.#byKey.get(key) ?? { shard, version: String(++this.#lastVersion), exists };
    if (!this.#byKey.delete(key)) this.#bytes += WATCH_BYTES + key.length;
    this.#byKey.set(key, watch);
    return watch.version;
  }

  /** Call it after adding keys. */
  dropOldest(): void {
    const bytesMax = this.#bytesMax();
    if (this.#bytes <= (1 + SLACK) * bytesMax) return;
    for (const key of this.#byKey.keys()) {
      if (this.#bytes <= bytesMax) return;
      this.changed(key);
    }
  }

  versionOf(key: Binary): string | undefined {
    return this.#byKey.get(key)?.version;
  }

  changed(key: Binary): void {
    if (this.#byKey.delete(key)) this.#bytes -= WATCH_BYTES + key.length;
  }

  /** A flush does not change a key that was absent. */
  flushed(shard: number): void {
    for (const [key, watch] of this.#byKey) if (watch.shard === shard && watch.exists) this.changed(key);
  }

  /** Call it when this node begins to lead the shard, because it has missed the changes under other leaders. */
  forget(shard: number): void {
    for (const [key, watch] of this.#byKey) if (watch.shard === shard) this.changed(key);
  }
}
