/**
 * When keys were last changed, or locked for a change, at the leaders of one database on this node. Keys share buckets, so
 * the memory is fixed. A collision only makes a read run again with locks.
 */
import { familyIn, splitAddress } from '../pages/addresses.ts';
import type { Binary } from '../pages/binary.ts';
import type { KeyTable } from '../pages/key-table.ts';

const BUCKETS = 16_384;
/** A transaction with more changes counts as a change of every key. */
const NOTED_MAX = 1024;

export function bucketOf(keyAddress: Binary): number {
  return splitAddress(keyAddress)[0] % BUCKETS;
}

export class KeyVersions {
  version: number;
  readonly #byBucket = new Float64Array(BUCKETS);
  #allChangedAt: number;

  /** `firstVersion` must be random, so that no version from an earlier process is valid. */
  constructor(firstVersion: number) {
    this.version = this.#allChangedAt = firstVersion;
  }

  change(keyAddress: Binary): void {
    this.#byBucket[bucketOf(keyAddress)] = ++this.version;
  }

  changeAll(): void {
    this.#allChangedAt = ++this.version;
  }

  committed({ changes: { changes }, generation, isCleared }: KeyTable): void {
    if (isCleared || changes.size > NOTED_MAX) this.changeAll();
    else for (const address of changes.keys()) if (familyIn(generation, address) === 'k') this.change(address);
  }

  /** Whether no key in the buckets has changed since that version. */
  isCurrent(version: number, buckets: readonly number[]): boolean {
    if (version < this.#allChangedAt || version > this.version) return false;
    for (const bucket of buckets) if ((this.#byBucket[bucket] as number) > version) return false;
    return true;
  }
}
