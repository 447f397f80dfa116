/**
 * Draws candidates for eviction from one shard. Keys are stored by their hash, so neighbours make a fair sample. If the
 * policy needs a deadline and few keys have one, it walks the expiry index instead.
 */
import type { Candidate, Sample } from '../../database/eviction/cache.ts';
import { LapSample } from '../../database/eviction/lap-sample.ts';
import { addressIn, splitAddress } from '../pages/addresses.ts';
import { type Binary, bufferOf } from '../pages/binary.ts';
import type { KeyTable } from '../pages/key-table.ts';

/** If fewer than one in this many keys have a deadline, those are drawn from the expiry index. */
const RARE = 4;
/** Bounds the request keys that one sample passes in the expiry index. */
const ENTRIES_PER_CANDIDATE_MAX = 32;
const INDEX_START = [0, ''] as const;

export class KeySampler {
  /** Whether the last sample has ended before the end of the expiry index. */
  isWithinLap = false;
  #nextHash = 0;
  #nextDue: readonly [dueMs: number, key: Binary] = INDEX_START;
  readonly #lap = new LapSample();

  /** A candidate from the expiry index may be a hash of which only fields have a deadline. */
  sample(keys: KeyTable, count: number, needsDeadline: boolean): Sample {
    const { keyCount, expiringCount } = keys.header;
    this.isWithinLap = false;
    if (needsDeadline && expiringCount === 0) return { candidates: [], reference: [] };
    if (needsDeadline && expiringCount * RARE < keyCount)
      return { candidates: this.#byDeadline(keys, count), reference: this.#lap.last };
    const candidates = this.#byHash(keys, count, needsDeadline);
    return { candidates, reference: candidates };
  }

  #byHash(keys: KeyTable, count: number, needsDeadline: boolean): readonly Candidate[] {
    const [start, found] = [this.#nextHash, [] as Candidate[]];
    let seen = 0;
    for (const part of [keys.list('k', start), keys.list('k', 0, start)])
      for (const [hash, name] of part) {
        const key = bufferOf(name);
        const deadlineMs = needsDeadline ? deadlineOf(keys, key) : Infinity;
        if (deadlineMs !== undefined) found.push({ key, deadlineMs });
        this.#nextHash = hash + 1;
        if (found.length === count || ++seen === RARE * count) return found;
      }
    return found;
  }

  #byDeadline(keys: KeyTable, count: number): readonly Candidate[] {
    const { generation, expiringCount } = keys.header;
    const end = addressIn(generation, 'x', Number.MAX_SAFE_INTEGER);
    const found: Candidate[] = [];
    let seen = 0;
    for (const address of keys.changes.addresses(addressIn(generation, 'x', ...this.#nextDue), end)) {
      const [dueMs, name] = (this.#nextDue = splitAddress(address));
      this.isWithinLap = found.length === count || seen++ === ENTRIES_PER_CANDIDATE_MAX * count;
      if (this.isWithinLap) return found;
      const candidate = { key: bufferOf(name), deadlineMs: dueMs };
      found.push(candidate);
      if (this.#lap.wants(expiringCount) && deadlineOf(keys, candidate.key) !== undefined) this.#lap.add(candidate);
    }
    this.#nextDue = INDEX_START;
    this.#lap.endLap();
    return found;
  }
}

function deadlineOf(keys: KeyTable, key: Buffer): number | undefined {
  return keys.get(keys.addressOf(key))?.deadlineMs;
}
