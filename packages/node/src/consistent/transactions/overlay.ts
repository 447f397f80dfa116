/**
 * The records that an attempt has fetched from all shards, shown as one database in generation 0.
 *
 * A run goes on after it has missed something, to find all that it needs in few rounds. A missed key gets a stand-in, a
 * lookup in a missed page finds nothing, and any other miss fails its command. Such a run does not count.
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
import type { Header, KeyRecord, PagedRecord, PageNeed, PageOutline } from '../pages/records.ts';
import { FetchedPages, type FetchLimits } from './fetched-pages.ts';
import { Needs } from './needs.ts';
import { memoryOfFound, NUMBERS_AT_ONCE, READ_BYTES } from './reads.ts';
import { StandIns } from './stand-ins.ts';
import type { Found, Read } from './steps.ts';
import { LAST_STORED_OBJECT, objectAcrossShards, placeOfObject } from './writes.ts';

export const NOT_FETCHED: Refused = new Refused('TRYAGAIN kvd: the data has not been fetched from its shard yet');
const BLOCKS_AHEAD_MAX = 16;
/** Its counts are differences. */
const HEADER: Header = {
  kind: 'header',
  generation: 0,
  lastObjectId: LAST_STORED_OBJECT,
  keyCount: 0,
  expiringCount: 0,
};

/** The fetched count and scans of one shard. Unlike records, they depend on the time. */
interface Survey {
  /** By name. */
  readonly reads: Map<string, Read>;
  validUntilMs: number;
}

export interface OverlayLimits extends FetchLimits {
  readonly bytesMax: number;
}

export class Overlay implements Records {
  /** Of all that it has, and has asked for. */
  bytes = 0;
  /** When the first of the watched keys expires, which counts as a change. */
  watchedUntilMs = Infinity;
  /** The name of the command that is running. */
  command: Buffer | undefined = undefined;
  readonly shards: number;
  readonly needs = new Needs();
  /** All but pages, by name. That of a key's record is its address. */
  readonly #found = new Map<string, Found>();
  /** By shard. */
  readonly #surveys = new Map<number, Survey>();
  readonly #limits: OverlayLimits;
  /** Most transactions need neither of these two. */
  #pages: FetchedPages | undefined;
  #standIns: StandIns | undefined;

  constructor(shards: number, limits: OverlayLimits) {
    this.shards = shards;
    this.#limits = limits;
  }

  /** If true, the present run does not count. */
  get hasMissed(): boolean {
    return !this.needs.isEmpty || this.#pages?.hasMissed === true;
  }

  get(address: Binary): PagedRecord | undefined {
    if (address === HEADER_ADDRESS) return HEADER;
    const found = this.#found.get(address);
    if (found?.kind === 'record') return found.record as KeyRecord | undefined;
    const family = familyIn(0, address);
    if (family === 'k') return this.#missKey(splitAddress(address)[1]);
    if (family !== 'p') return undefined;
    if (!this.has(address, 'page')) throw NOT_FETCHED;
    return this.#pages?.get(address);
  }

  outline(address: Binary): PageOutline | undefined {
    if (!this.has(address, 'outline')) throw NOT_FETCHED;
    return this.#pages?.outline(address);
  }

  has(address: Binary, need: PageNeed): boolean {
    return this.#pages?.has(address, need) ?? true;
  }

  /** Only of the pages of one tree. */
  *addresses(from: Binary, until: Binary, own: Effects['changes']): Generator<Binary> {
    const { object, tree } = splitPageAddress(from);
    for (let start = from; start < until; ) {
      const numbers = this.#numbersAround(start);
      const stored = numbers.map((number) => pageAddress(0, object, tree, number));
      const end =
        numbers.length < NUMBERS_AT_ONCE ? until : pageAddress(0, object, tree, (numbers.at(-1) as number) + 1);
      const all = [...new Set([...stored, ...own.keys()])].filter((each) => each >= start && each < end);
      yield* all.filter((each) => !own.has(each) || own.get(each)?.record !== undefined).sort();
      start = end;
    }
  }

  frozen(): Records {
    return this;
  }

  needKey(key: Buffer, kind: 'key' | 'head' = 'key'): void {
    this.ask(shardOfKey(key, this.shards), keyAddress(0, key), { kind, key });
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
      // The count goes first again, so that no scan is older than it.
      const others = this.needs.take(shard);
      for (const [name, read] of reads) {
        this.bytes -= memoryOfFound(this.#found.get(name) as Found);
        this.#found.delete(name);
        this.needs.add(shard, name, { read });
      }
      for (const [name, need] of others) this.needs.add(shard, name, need);
    }
  }

  /** Undefined if the answer has yet to be fetched. */
  ask(shard: number, name: string, read: Read): Found | undefined {
    const found = this.#found.get(name);
    if (found !== undefined || (this.bytes > this.#limits.bytesMax && this.hasMissed)) return found;
    if (this.needs.add(shard, name, { read })) this.bytes += READ_BYTES + name.length;
    return undefined;
  }

  /** Takes the answers to the first of the shard's needs. */
  add(shard: number, answers: readonly Found[]): void {
    let at = 0;
    for (const [name, need] of this.needs.take(shard)) {
      const [found, { read, isGuess = false }] = [answers[at++], need];
      if (found === undefined) {
        if (!isGuess) this.needs.add(shard, name, need);
      } else if (read.kind === 'page' || read.kind === 'outline') {
        this.#pages?.add(name, found, isGuess);
        this.bytes += READ_BYTES + memoryOfFound(found);
      } else {
        if (found.kind !== 'record') this.#noteValidity(shard, [name, read], found);
        this.#found.set(name, this.#adopted(shard, name, found));
        this.bytes += memoryOfFound(found);
      }
    }
  }

  beginRun(): void {
    this.#pages?.beginRun();
    this.#standIns?.beginRun();
  }

  /** Call it after each command whose outcome later ones may depend on. Throws TooMuch. */
  endCommand(): void {
    if (this.#pages !== undefined) this.#pages.isGuessing = this.hasMissed;
    this.#standIns?.countCommand();
  }

  /** What the work misses is fetched only if the run misses something else too. */
  guess(work: () => void): void {
    const pages = this.#pages;
    if (pages === undefined) return;
    const { isGuessing } = pages;
    pages.isGuessing = true;
    try {
      work();
    } finally {
      pages.isGuessing = isGuessing;
    }
  }

  /** Call it after a run, to complete the needs. Returns false if they cannot fit. */
  plan(): boolean {
    return !this.hasMissed || this.#pages?.plan() !== false;
  }

  #missKey(key: Binary): KeyRecord | undefined {
    this.needKey(bufferOf(key));
    return this.bytes > this.#limits.bytesMax
      ? undefined
      : (this.#standIns ??= new StandIns()).recordFor(key, String(this.command));
  }

  #noteValidity(shard: number, [name, read]: readonly [string, Read], found: Found): void {
    const numbers = found.kind === 'numbers' ? found.numbers : [];
    if (read.kind === 'watched') this.watchedUntilMs = Math.min(this.watchedUntilMs, ...numbers);
    if (read.kind !== 'count' && read.kind !== 'scan') return;
    const survey = this.#surveys.get(shard) ?? { reads: new Map(), validUntilMs: Infinity };
    survey.reads.set(name, read);
    survey.validUntilMs = numbers[2] ?? survey.validUntilMs;
    this.#surveys.set(shard, survey);
  }

  /** The record may be in the cache of a leader on this node, so it must not change. */
  #adopted(shard: number, address: Binary, found: Found): Found {
    if (found.kind !== 'record') return found;
    let record = found.record as KeyRecord | undefined;
    if (record !== undefined && record.objectId !== 0) {
      record = { ...record, objectId: objectAcrossShards(record.objectId, shard) };
      (this.#pages ??= new FetchedPages(this.needs, this.#limits)).addKey(record);
    }
    this.#standIns?.fetched(splitAddress(address)[1], record);
    return record === found.record ? found : { kind: 'record', record };
  }

  /**
   * The page numbers from the start of the address's block on, so that one answer serves many cursors. A miss also asks
   * for as many later blocks as come before it.
   */
  #numbersAround(address: Binary): readonly number[] {
    const page = splitPageAddress(address);
    if (page.object > LAST_STORED_OBJECT) return [];
    const [object, shard] = placeOfObject(page.object);
    const first = Math.floor(page.number / NUMBERS_AT_ONCE);
    for (let block = first; block <= first + Math.min(first, BLOCKS_AHEAD_MAX); block++) {
      const number = Math.min(block * NUMBERS_AT_ONCE, Number.MAX_SAFE_INTEGER);
      const name = `numbers ${page.object} ${page.tree} ${number}`;
      const found = this.ask(shard, name, { kind: 'numbers', object, tree: page.tree, number });
      if (block === first && found?.kind === 'numbers') return found.numbers;
    }
    throw NOT_FETCHED;
  }
}
