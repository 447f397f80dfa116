/**
 * The decoded records that the engine has too. Null stands for a record that the engine lacks.
 *
 * Once the cache is full, a record stays only if it was offered a short while ago too. Any other passes through two small
 * generations, and stays if it is used in the second. In a large database, most records would otherwise live just long enough to reach the old heap.
 */
import { SizedCache } from '../../runtime/sized-cache.ts';
import type { Binary } from './binary.ts';
import { memoryOf, type PagedRecord } from './records.ts';

/** Each of the two generations of passing records takes this share of the cache's size, and at most so many bytes. */
const PASSING = { share: 1 / 16, bytesMax: 1024 * 1024 };
/** What a passing record takes beside its own memory. */
const ENTRY_BYTES = 128;
/** One offer is remembered for this many bytes of the cache. */
const BYTES_PER_OFFER = 512;

type Records = Map<Binary, PagedRecord | null>;

export class CleanRecords {
  /** The records that stay. A caller may look here first, and in `passing` after a miss. */
  readonly kept: SizedCache<PagedRecord | null>;
  readonly #bytesMax: number;
  #passing: { newer: Records; older: Records; newerBytes: number } | undefined;
  /** Hashes of the addresses that were offered lately. Each has one place, and replaces what is there. */
  #offered: Int32Array | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.kept = new SizedCache({ bytesMax });
  }

  get(address: Binary): PagedRecord | null | undefined {
    const kept = this.kept.get(address);
    return kept !== undefined || this.#passing === undefined ? kept : this.passing(address);
  }

  passing(address: Binary): PagedRecord | null | undefined {
    if (this.#passing === undefined) return undefined;
    const newer = this.#passing.newer.get(address);
    if (newer !== undefined) return newer;
    const older = this.#passing.older.get(address);
    if (older === undefined) return undefined;
    this.#passing.older.delete(address);
    this.kept.set(address, older, memoryOf(older ?? undefined));
    return older;
  }

  set(address: Binary, record: PagedRecord | null): void {
    const bytes = memoryOf(record ?? undefined);
    if (this.#passing === undefined && this.kept.freeBytes > 2 * (bytes + ENTRY_BYTES))
      return this.kept.set(address, record, bytes);
    const passing = (this.#passing ??= { newer: new Map(), older: new Map(), newerBytes: 0 });
    // A write reads its record first, so that is no second offer.
    const isPassing = passing.newer.delete(address) || passing.older.delete(address);
    if (!isPassing && (this.kept.get(address) !== undefined || this.#isOfferedAgain(address)))
      return this.kept.set(address, record, bytes);
    const generationBytes = Math.min(PASSING.bytesMax, PASSING.share * this.#bytesMax);
    if (bytes > generationBytes) return;
    if (passing.newerBytes > generationBytes)
      [passing.older, passing.newer, passing.newerBytes] = [passing.newer, new Map(), 0];
    passing.newerBytes += bytes + ENTRY_BYTES;
    passing.newer.set(address, record);
  }

  delete(address: Binary): void {
    this.kept.delete(address);
    this.#passing?.newer.delete(address);
    this.#passing?.older.delete(address);
  }

  #isOfferedAgain(address: Binary): boolean {
    const offered = (this.#offered ??= new Int32Array(Math.ceil(this.#bytesMax / BYTES_PER_OFFER)));
    let hash = 0;
    for (let i = 0; i < address.length; i++) hash = Math.imul(hash ^ address.charCodeAt(i), 0x01000193);
    const place = (hash >>> 4) % offered.length;
    const isAgain = offered[place] === hash;
    offered[place] = hash;
    return isAgain;
  }
}
