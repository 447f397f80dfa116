/**
 * Keeps a consistent database within its size limit. The size is part of the replicated header, so a new leader knows it.
 * An eviction is a transaction of the leader, like an expiry.
 */
import type { Cache, Candidate } from '../../caches/cache.ts';
import { HEADER_ADDRESS, splitAddress } from '../pages/addresses.ts';
import { binaryOf, bufferOf } from '../pages/binary.ts';
import { ALL_COUNTED, sizeOfKey } from '../pages/key-size.ts';
import type { KeyTable } from '../pages/key-table.ts';
import type { RecordCache } from '../pages/record-cache.ts';
import type { Header } from '../pages/records.ts';
import type { Scope } from '../store/scope.ts';
import type { LedSizes, ShardSize } from './led-sizes.ts';

const COUNTED_AT_ONCE = 256;
const FREED_BYTES_MAX = 4 * 1024 * 1024;
/** If fewer than one in this many keys have a deadline, those are drawn from the expiry index. */
const RARE = 4;

export class Eviction {
  readonly #records: RecordCache;
  readonly #transact: (work: (scope: Scope) => void) => void;
  /** Where the next sample begins: among the keys by their hash, and in the expiry index. */
  readonly #next = { k: 0, x: 0 };
  readonly #sizes: LedSizes;
  #cache: Cache | undefined;
  #size: ShardSize | undefined;

  constructor(records: RecordCache, sizes: LedSizes, transact: (work: (scope: Scope) => void) => void) {
    this.#records = records;
    this.#sizes = sizes;
    this.#transact = transact;
  }

  stop(): void {
    if (this.#cache !== undefined) this.#setSize(this.#cache, undefined);
  }

  /** Counts or evicts some keys. Returns true if there is more to do. Throws what the engine throws. */
  step(cache: Cache | undefined): boolean {
    const header = this.#records.get(HEADER_ADDRESS) as Header | undefined;
    if (cache === undefined) {
      this.stop();
      if (header?.size !== undefined) this.#transact(({ keys }) => keys.forgetSize());
      return false;
    }
    this.#report(cache, header);
    if (!this.#size?.isCounted) this.#transact(({ keys }) => keys.countMore(COUNTED_AT_ONCE));
    const { bytes } = cache.local;
    if (cache.evicts && cache.eviction === 'running' && cache.excessBytes > 0)
      this.#transact((scope) => this.#evict(cache, scope));
    return !this.#size?.isCounted || (cache.excessBytes > 0 && cache.local.bytes < bytes);
  }

  /** Call it with each transaction that has changed something. */
  committed(cache: Cache, keys: KeyTable): void {
    const header = keys.changes.changes.get(HEADER_ADDRESS)?.record;
    if (header !== undefined) this.#report(cache, header as Header);
    for (const address of keys.changed ?? [])
      if (keys.changes.changes.get(address)?.record !== undefined) cache.noteUse(bufferOf(splitAddress(address)[1]));
  }

  #report(cache: Cache, header: Readonly<Header> | undefined): void {
    const { size, expiringCount = 0 } = header ?? {};
    this.#setSize(cache, {
      bytes: size?.bytes ?? 0,
      isCounted: size?.countedUntil === ALL_COUNTED,
      expiring: expiringCount,
    });
  }

  #setSize(cache: Cache, size: ShardSize | undefined): void {
    this.#sizes.change(cache, { before: this.#size, after: size });
    [this.#cache, this.#size] = [size && cache, size];
  }

  #evict(cache: Cache, { keys, guard }: Scope): void {
    // Each shard frees its part, so that all keep their keys equally long.
    const part = (this.#size?.bytes ?? 0) / cache.local.bytes;
    let left = Math.min(FREED_BYTES_MAX, cache.excessBytes * part);
    if (left <= 0) return;
    for (const { key } of cache.victimsAmong(
      this.#sample(cache, keys, cache.sampleSize(left / part, keys.header.keyCount)),
    )) {
      if (guard?.isLocked(binaryOf(key))) continue;
      const address = keys.addressOf(key);
      left -= sizeOfKey(address, keys.get(address));
      keys.run(() => keys.replace(address, undefined));
      keys.expiries?.push({ flag: 'e', name: 'evicted', key });
      cache.counters.evictions++;
      if (left <= 0) return;
    }
  }

  #sample({ needsDeadline }: Cache, keys: KeyTable, count: number): readonly Candidate[] {
    const { keyCount, expiringCount } = keys.header;
    const family = needsDeadline && expiringCount * RARE < keyCount ? 'x' : 'k';
    const [start, found] = [this.#next[family], [] as Candidate[]];
    let seen = 0;
    for (const part of [keys.list(family, start), keys.list(family, 0, start)])
      for (const [number, name] of part) {
        const key = bufferOf(name);
        const deadlineMs = needsDeadline ? keys.get(keys.addressOf(key))?.deadlineMs : Infinity;
        if (deadlineMs !== undefined) found.push({ key, deadlineMs });
        this.#next[family] = number + 1;
        if (found.length === count || ++seen === RARE * count) return found;
      }
    return found;
  }
}
