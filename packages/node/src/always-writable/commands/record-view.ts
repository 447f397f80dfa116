/** Read-only transactions over records that the entry node has read. A command cannot tell them from a real one. */
import { type ElementReader, type KeyReader, Refused, WRONG_TYPE } from '@kvd/redis';
import {
  deadlineMsOf,
  decodeTrustedRecord,
  type KeyType,
  type LiveValue,
  plainValue,
  type ReadOutcome,
  rerunsIn,
  typeOfValue,
  winner,
  withoutFirstRuns,
} from '@kvd/replication';
import { decodeOutline, expiringValue, isString, lengthOfValue } from '@kvd/replication/internal';
import type { Call } from '../../database/database.ts';
import type { Cache } from '../../database/eviction/cache.ts';
import { noteLookup } from '../../database/eviction/cache-use.ts';
import { scoreOf } from '../replica/collections/score-index.ts';
import { elementValue, removedAt } from '../replica/collections/visibility.ts';

export type EncodedRecords = readonly (Uint8Array | undefined)[];

export class RecordView implements KeyReader {
  /** True once a collection was taken to exist. Its header may outlive its last element, and only an owner can tell. */
  isUnsure = false;
  /** The command that is reading. */
  call: Call;
  readonly #cache: Cache | undefined;
  readonly #keys: readonly Buffer[] | undefined;
  readonly #records: EncodedRecords | EncodedRecords[number];
  #nowMs: number | undefined;
  #hits = 0;
  #misses = 0;

  /** It has one record, or one for each of `keys`. These are the very buffers that the commands will ask for. */
  constructor(call: Call, records: EncodedRecords | EncodedRecords[number], keys?: readonly Buffer[]) {
    this.call = call;
    this.#cache = call.services.caches[call.services.database];
    this.#keys = keys;
    this.#records = records;
  }

  get nowMs(): number {
    return (this.#nowMs ??= this.call.services.nowMs());
  }

  /** Adds the hits and misses to the statistics. Do not call it if the keys are looked up again, which counts them. */
  countLookups(): void {
    const { commandStats } = this.call.session.clients;
    commandStats.keyHits += this.#hits;
    commandStats.keyMisses += this.#misses;
  }

  #valueOf(key: Buffer, decode = decodeTrustedRecord): LiveValue | undefined {
    const bytes = this.#bytesOf(key);
    const value = bytes && winner(decode(bytes), this.nowMs);
    if (value === undefined) this.#misses++;
    else this.#hits++;
    if (this.#cache !== undefined) noteLookup(this.#cache, this.call, key, value !== undefined);
    return value;
  }

  peek(key: Buffer): Uint8Array | null | undefined {
    const bytes = this.#bytesOf(key);
    const plain = bytes && (plainValue(bytes, 'string') ?? expiringValue(bytes, this.nowMs));
    if (plain !== undefined) {
      this.#hits++;
      if (this.#cache !== undefined) noteLookup(this.#cache, this.call, key, true);
      return plain;
    }
    const value = this.#valueOf(key);
    return value !== undefined && !isString(value) ? null : value?.bytes;
  }

  find(key: Buffer): ReturnType<KeyReader['find']> {
    const value = this.#valueOf(key, decodeOutline);
    this.isUnsure ||= value?.collection === 'mark';
    return value && { type: typeOfValue(value), deadlineMs: deadlineMsOf(value) };
  }

  lengthOf(key: Buffer): number {
    const value = this.#valueOf(key, decodeOutline);
    if (value === undefined || isString(value)) return lengthOfValue(value);
    this.isUnsure = true;
    throw new Refused(WRONG_TYPE);
  }

  stringOf(key: Buffer): Uint8Array | undefined {
    const value = this.peek(key);
    if (value !== null) return value;
    this.isUnsure = true;
    throw new Refused(WRONG_TYPE);
  }

  #bytesOf(key: Buffer): Uint8Array | undefined {
    return this.#records instanceof Uint8Array ? this.#records : this.#records?.[this.#keys?.indexOf(key) ?? 0];
  }
}

/**
 * A view of one element, from its record and its collection's header. Undefined if the coordinator must decide: a
 * fallback has answered, which holds only hints, or the key has another type, and may be an empty collection.
 */
export function elementView(
  { record, elements, degraded }: Extract<ReadOutcome, { readonly status: 'ok' }>,
  type: KeyType,
  subkey: Uint8Array,
  nowMs: number,
): (ElementReader & { readonly keyExists: boolean }) | undefined {
  if (degraded || elements === undefined) return undefined;
  const header = record && decodeOutline(record);
  const found = header && winner(header, nowMs);
  if (found !== undefined && typeOfValue(found) !== type) return undefined;
  // Element records outlive a deleted or expired key, and may arrive before their header.
  const stored = found && elements[0] && decodeOutline(elements[0]);
  const element = header && stored && withoutFirstRuns(stored, rerunsIn(header.values), subkey);
  const value = header && element && elementValue(element, removedAt(header, nowMs), nowMs);
  return {
    keyExists: found !== undefined,
    collection: () => ({
      get: () => value?.bytes,
      lengthOf: () => value && lengthOfValue(value),
      score: () => value && scoreOf(value.bytes),
    }),
  };
}
