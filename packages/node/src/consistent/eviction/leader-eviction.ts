/**
 * Keeps a consistent database within its size limit. The size is part of the replicated header, so a new leader knows it.
 * An eviction is a transaction of the leader, like an expiry.
 */
import type { Cache } from '../../database/eviction/cache.ts';
import { HEADER_ADDRESS, splitAddress } from '../pages/addresses.ts';
import { binaryOf, bufferOf } from '../pages/binary.ts';
import { ALL_COUNTED, sizeOfKey } from '../pages/key-size.ts';
import type { KeyTable } from '../pages/key-table.ts';
import type { RecordCache } from '../pages/record-cache.ts';
import type { Header } from '../pages/records.ts';
import type { Scope } from '../store/scope.ts';
import { KeySampler } from './key-sampler.ts';
import type { LedSizes, ShardSize } from './led-sizes.ts';

const COUNTED_AT_ONCE = 128;
const SAMPLED_AT_ONCE = 320;
const FREED_BYTES_MAX = 4 * 1024 * 1024;

export class Eviction {
  readonly #records: RecordCache;
  readonly #transact: (work: (scope: Scope) => void) => void;
  readonly #sampler = new KeySampler();
  readonly #shard: number;
  readonly #sizes: LedSizes;
  #cache: Cache | undefined;
  #size: ShardSize | undefined;

  constructor(
    records: RecordCache,
    { sizes, shard }: { readonly sizes: LedSizes; readonly shard: number },
    transact: (work: (scope: Scope) => void) => void,
  ) {
    this.#records = records;
    this.#sizes = sizes;
    this.#shard = shard;
    this.#transact = transact;
  }

  stop(): void {
    if (this.#cache !== undefined) this.#setSize(this.#cache, undefined);
  }

  /** False if `step` would do nothing. Throws what the engine throws. */
  isNeeded(cache: Cache | undefined): boolean {
    const header = this.#records.get(HEADER_ADDRESS) as Header | undefined;
    if (cache === undefined) return this.#cache !== undefined || header?.size !== undefined;
    this.#report(cache, header);
    return !this.#size?.isCounted || (cache.evicts && cache.excessBytes > 0);
  }

  /**
   * Counts or evicts some keys. Returns true if there is more to do. Throws what the engine throws. During a long
   * transaction, `mayCount` must be false: the set of counted keys must not change under it.
   */
  step(cache: Cache | undefined, mayCount: boolean): boolean {
    const header = this.#records.get(HEADER_ADDRESS) as Header | undefined;
    if (cache === undefined) {
      this.stop();
      if (mayCount && header?.size !== undefined) this.#transact(({ keys }) => keys.forgetSize());
      return false;
    }
    this.#report(cache, header);
    if (mayCount && !this.#size?.isCounted) this.#transact(({ keys }) => keys.countMore(COUNTED_AT_ONCE));
    let hasAdvanced = false;
    if (cache.evicts && cache.eviction === 'running' && cache.excessBytes > 0)
      this.#transact((scope) => {
        hasAdvanced = this.#evict(cache, scope);
      });
    return (mayCount && !this.#size?.isCounted) || (cache.excessBytes > 0 && hasAdvanced);
  }

  /** Call it with each transaction that has changed something. */
  committed(cache: Cache, keys: KeyTable): void {
    const header = keys.changes.changes.get(HEADER_ADDRESS)?.record;
    if (header !== undefined) this.#report(cache, header as Header);
    for (const address of keys.changed ?? [])
      if (keys.changes.changes.get(address)?.record !== undefined) cache.noteChange(bufferOf(splitAddress(address)[1]));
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
    if (size === undefined) cache.bar.remove(this);
    else if (cache !== this.#cache) cache.bar.add(this);
    this.#sizes.change(cache, this.#shard, size);
    [this.#cache, this.#size] = [size && cache, size];
  }

  /** Returns true if it has evicted a key, or should look further for one. */
  #evict(cache: Cache, { keys, guard }: Scope): boolean {
    // Each shard frees its part, so that all keep their keys equally long.
    const part = Math.max(1, this.#size?.bytes ?? 0) / Math.max(1, cache.local.bytes);
    const wantedBytes = Math.min(FREED_BYTES_MAX, cache.excessBytes * part);
    const count = Math.min(SAMPLED_AT_ONCE, cache.sampleSize(wantedBytes / part, keys.header.keyCount));
    const victims = cache.victimsAmong(this, this.#sampler.sample(keys, count, cache.needsDeadline));
    if (victims === undefined) return false;
    let freedBytes = 0;
    for (const { key } of victims) {
      const address = keys.addressOf(key);
      const record = keys.get(address);
      if (guard?.isLocked(binaryOf(key)) || (cache.needsDeadline && record?.deadlineMs === undefined)) continue;
      freedBytes += sizeOfKey(address, record);
      keys.run(() => keys.delete(address, 'evicted'));
      keys.expiries?.push({ flag: 'e', name: 'evicted', key });
      cache.counters.evictions++;
      if (freedBytes >= wantedBytes) break;
    }
    return freedBytes > 0 || this.#sampler.isWithinLap;
  }
}
