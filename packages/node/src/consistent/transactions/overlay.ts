/**
 * The records that an attempt has fetched from all shards, shown as one database in generation 0.
 *
 * A run goes on after it has missed something, to find all that it needs in few rounds: a key that has not been fetched
 * looks absent, and any other miss fails its command. Such a run does not count.
 */
import type { Buffer } from 'node:buffer';
import { Refused } from '@kvd/redis';
import { shardOfKey } from '../../keyspaces/database-layout.ts';
import {
  familyIn,
  HEADER_ADDRESS,
  keyAddress,
  pageAddress,
  splitAddress,
  splitPageAddress,
} from '../pages/addresses.ts';
import { type Binary, bufferOf } from '../pages/binary.ts';
import type { Records } from '../pages/changes.ts';
import type { Effects } from '../pages/effects.ts';
import { type Header, memoryOf, type Page, type PagedRecord } from '../pages/records.ts';
import { memoryOfFound, NUMBERS_AT_ONCE } from './reads.ts';
import type { Found, Read } from './steps.ts';
import { LAST_STORED_OBJECT, objectAcrossShards, placeOfObject } from './writes.ts';

export const NOT_FETCHED: Refused = new Refused('TRYAGAIN kvd: the data has not been fetched from its shard yet');
/** What a read takes beside its name and its answer. */
const READ_BYTES = 128;
/** A longer string is fetched like a collection, since a command may need only a part of it. */
const VALUE_BYTES_MAX = 128 * 1024;
/** Its counts are differences. */
const HEADER: Header = {
  kind: 'header',
  generation: 0,
  lastObjectId: LAST_STORED_OBJECT,
  keyCount: 0,
  expiringCount: 0,
};

/** A key with pages. */
interface Paged {
  /** The roots and branches that were fetched since the last read-ahead. */
  readonly branches: (readonly [tree: number, Page])[];
  /** The runs that have missed one of its pages. */
  misses: number;
  pageBytes: number;
}

/** The fetched count and scans of one shard. Unlike records, they depend on the time. */
interface Survey {
  /** By name. */
  readonly reads: Map<string, Read>;
  validUntilMs: number;
}

export class Overlay implements Records {
  /** Of all that it has, and has asked for. */
  bytes = 0;
  /** When the first of the watched keys expires, which counts as a change. */
  watchedUntilMs = Infinity;
  readonly shards: number;
  /** By name; that of a record is its address. Undefined until it is fetched. */
  readonly #found = new Map<string, Found | undefined>();
  /** By shard and name. */
  readonly #needs = new Map<number, Map<string, Read>>();
  /** By shard. */
  readonly #surveys = new Map<number, Survey>();
  readonly #paged = new Map<number, Paged>();
  /** The objects that are one value stored apart from its key, until their pages are asked for. */
  readonly #values = new Set<number>();
  readonly #missedObjects = new Set<number>();
  readonly #bytesMax: number;

  constructor(shards: number, bytesMax: number) {
    this.shards = shards;
    this.#bytesMax = bytesMax;
  }

  get spareBytes(): number {
    return this.#bytesMax - this.bytes;
  }

  get needs(): ReadonlyMap<number, ReadonlyMap<string, Read>> {
    return this.#needs;
  }

  get(address: Binary): PagedRecord | undefined {
    if (address === HEADER_ADDRESS) return HEADER;
    const found = this.#found.get(address);
    if (found?.kind === 'record') return found.record;
    const family = familyIn(0, address);
    if (family === 'k') this.needKey(bufferOf(splitAddress(address)[1]));
    if (family !== 'p') return undefined;
    this.#missedObjects.add(splitPageAddress(address).object);
    this.#askAbout('page', address);
    throw NOT_FETCHED;
  }

  /** Only of the pages of one tree. */
  *addresses(from: Binary, until: Binary, own: Effects['changes']): Generator<Binary> {
    const { object, tree } = splitPageAddress(from);
    for (let start = from; start < until; ) {
      const stored = this.#numbersFrom(start).map((number) => pageAddress(0, object, tree, number));
      const end = stored.length === NUMBERS_AT_ONCE ? (stored.at(-1) as Binary) : until;
      const all = [...new Set([...stored, ...own.keys()])].filter((each) => each >= start && each < end);
      yield* all.filter((each) => !own.has(each) || own.get(each)?.record !== undefined).sort();
      start = end;
    }
  }

  frozen(): Records {
    return this;
  }

  needKey(key: Buffer): void {
    this.ask(shardOfKey(key, this.shards), keyAddress(0, key), { kind: 'key', key });
  }

  needWatched(key: Buffer): void {
    const shard = shardOfKey(key, this.shards);
    this.ask(shard, `watched ${shard}`, { kind: 'watched' });
    this.bytes += READ_BYTES + key.length;
  }

  /** Asks again for the counts and scans of each shard in which a key has expired since they were fetched. */
  advanceTo(nowMs: number): void {
    for (const [shard, { reads, validUntilMs }] of this.#surveys) {
      if (nowMs < validUntilMs) continue;
      this.#surveys.delete(shard);
      for (const name of reads.keys()) this.bytes -= memoryOfFound(this.#found.get(name) as Found);
      // The count goes first again, so that no scan is older than it.
      const others = this.#needs.get(shard) ?? [];
      this.#needs.delete(shard);
      for (const [name, read] of [...reads, ...others]) this.#need(shard, name, read);
    }
  }

  /** Undefined if the answer has yet to be fetched. */
  ask(shard: number, name: string, read: Read): Found | undefined {
    if (this.#found.has(name) || this.spareBytes < 0) return this.#found.get(name);
    this.#need(shard, name, read);
    this.bytes += READ_BYTES + name.length;
    return undefined;
  }

  /** Takes the answers to the first of the shard's needs. */
  add(shard: number, answers: readonly Found[]): void {
    const needs = this.#needs.get(shard) as Map<string, Read>;
    const names = needs.keys();
    for (const found of answers) {
      const name = names.next().value as string;
      if (found.kind !== 'record') this.#noteValidity(shard, name, found);
      needs.delete(name);
      this.#found.set(name, found);
      this.bytes += memoryOfFound(found);
      if (found.kind === 'record' && found.record !== undefined) this.#adopt(shard, name, found.record);
    }
    if (needs.size === 0) this.#needs.delete(shard);
  }

  /** Call it after a run. Once a key's misses have cost about as much as the next level of its trees, it asks for that. */
  readAhead(): void {
    // A command such as MGET fails at its first miss, and would take a round for each value.
    if ([...this.#missedObjects].some((object) => this.#values.has(object))) {
      for (const object of this.#values) this.#askForChildren(object);
      this.#values.clear();
    }
    let { spareBytes } = this;
    for (const object of this.#missedObjects) {
      const paged = this.#paged.get(object) as Paged;
      const count = paged.branches.reduce((sum, [, { children }]) => sum + children.length, 0);
      if (count > 4 * (++paged.misses) ** 2 || count * paged.pageBytes > spareBytes) continue;
      spareBytes -= count * paged.pageBytes;
      this.#askForChildren(object);
    }
    this.#missedObjects.clear();
  }

  #askForChildren(object: number): void {
    for (const [tree, { children }] of (this.#paged.get(object) as Paged).branches.splice(0))
      for (const number of children) this.#askAbout('page', pageAddress(0, object, tree, number));
  }

  #need(shard: number, name: string, read: Read): void {
    this.#found.set(name, undefined);
    this.#needs.set(shard, (this.#needs.get(shard) ?? new Map()).set(name, read));
  }

  #noteValidity(shard: number, name: string, found: Found): void {
    const read = this.#needs.get(shard)?.get(name) as Read;
    const numbers = found.kind === 'numbers' ? found.numbers : [];
    if (read.kind === 'watched') this.watchedUntilMs = Math.min(this.watchedUntilMs, ...numbers);
    if (read.kind !== 'count' && read.kind !== 'scan') return;
    const survey = this.#surveys.get(shard) ?? { reads: new Map(), validUntilMs: Infinity };
    survey.reads.set(name, read);
    survey.validUntilMs = numbers[2] ?? survey.validUntilMs;
    this.#surveys.set(shard, survey);
  }

  #adopt(shard: number, address: Binary, record: PagedRecord): void {
    if (record.kind === 'key' && record.objectId !== 0) {
      record.objectId = objectAcrossShards(record.objectId, shard);
      this.#paged.set(record.objectId, { branches: [...record.roots.entries()], misses: 0, pageBytes: 0 });
      const isValue = record.type === 'string' ? Number(record.value) <= VALUE_BYTES_MAX : record.roots[0]?.size === 1;
      if (isValue) this.#values.add(record.objectId);
    }
    if (record.kind !== 'page') return;
    const { object, tree } = splitPageAddress(address);
    const paged = this.#paged.get(object) as Paged;
    if (record.height > 0) paged.branches.push([tree, record]);
    else paged.pageBytes = memoryOf(record);
  }

  #numbersFrom(address: Binary): readonly number[] {
    if (splitPageAddress(address).object > LAST_STORED_OBJECT) return [];
    const found = this.#askAbout('numbers', address);
    if (found?.kind !== 'numbers') throw NOT_FETCHED;
    return found.numbers;
  }

  #askAbout(kind: 'page' | 'numbers', address: Binary): Found | undefined {
    const page = splitPageAddress(address);
    const [object, shard] = placeOfObject(page.object);
    return this.ask(shard, kind === 'page' ? address : kind + address, { kind, ...page, object });
  }
}
