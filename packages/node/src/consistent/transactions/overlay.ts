/**
 * The records that an attempt has fetched from all shards, shown as one database in generation 0.
 *
 * A run goes on after it has missed something, to find all that it needs in few rounds. A missed key gets the record of
 * a lookalike, a lookup in a missed page finds nothing, and any other miss fails its command. Such a run does not count.
 *
 * What its later commands miss is only a guess. Guesses have an allowance of their own, and count towards the request's
 * limits only once a run needs them for certain.
 */
import type { Buffer } from 'node:buffer';
import { Refused } from '@kvd/redis';
import { shardOfKey } from '../../cluster/databases/database-layout.ts';
import {
  familyIn,
  HEADER_ADDRESS,
  keyAddress,
  pageAddress,
  splitAddress,
  splitPageAddress,
} from '../pages/addresses.ts';
import { type Binary, bufferOf } from '../pages/binary.ts';
import type { Records } from '../pages/page-changes.ts';
import type { Effects } from '../pages/page-effects.ts';
import type { Header, KeyRecord, PagedRecord, PageNeed, PageOutline } from '../pages/records.ts';
import { FetchedPages, type FetchLimits } from './fetched-pages.ts';
import { Lookalikes } from './lookalikes.ts';
import { Needs } from './needs.ts';
import { memoryOfFound, NUMBERS_AT_ONCE, READ_BYTES } from './reads.ts';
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
  /** Whether guessed keys may be fetched from the shard now. */
  readonly takesGuesses: (shard: number) => boolean;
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
  /** Whether the present run depends on something that it has missed. */
  #isGuessing = false;
  /** Most transactions need none of these four. */
  #pages: FetchedPages | undefined;
  #lookalikes: Lookalikes | undefined;
  /** By name, what the present run has missed while it was guessing. */
  #guesses: Map<string, readonly [shard: number, Read]> | undefined;
  /** By name, the sizes of the fetched guesses that no run has needed for certain. Pages are not among them. */
  #unproven: Map<string, number> | undefined;
  #unprovenBytes = 0;

  constructor(shards: number, limits: OverlayLimits) {
    this.shards = shards;
    this.#limits = limits;
  }

  /** If true, the present run does not count. */
  get hasMissed(): boolean {
    return !this.needs.isEmpty || this.#pages?.hasMissed === true;
  }

  /** The part of `bytes` that counts towards the request's limits. */
  get certainBytes(): number {
    return this.bytes - this.#unprovenBytes - (this.#pages?.unprovenBytes ?? 0);
  }

  get(address: Binary): PagedRecord | undefined {
    if (address === HEADER_ADDRESS) return HEADER;
    const found = this.#found.get(address);
    if (found?.kind === 'record') return this.#useKey(address, found.record as KeyRecord | undefined);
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
    for (let start = from; start < until;) {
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
        this.#prove(name);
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
    if (this.#isGuessing) {
      if (found === undefined) (this.#guesses ??= new Map()).set(name, [shard, read]);
    } else if (found !== undefined) this.#prove(name);
    else if (this.certainBytes <= this.#limits.bytesMax || !this.hasMissed) {
      if (this.needs.add(shard, name, { read })) this.bytes += READ_BYTES + name.length;
    }
    return found;
  }

  /** Takes the answers to the first of the shard's needs. Returns false if all of its needs remain. */
  add(shard: number, answers: readonly Found[]): boolean {
    let [at, hasProgress] = [0, answers.length > 0];
    for (const [name, need] of this.needs.take(shard)) {
      const [found, { read, isGuess = false }] = [answers[at++], need];
      if (found === undefined) {
        if (isGuess) hasProgress = true;
        else this.needs.add(shard, name, need);
      } else if (read.kind === 'page' || read.kind === 'outline') {
        this.#pages?.add(name, found, isGuess);
        this.bytes += READ_BYTES + memoryOfFound(found);
      } else {
        if (found.kind !== 'record') this.#noteValidity(shard, [name, read], found);
        this.#found.set(name, this.#adopted(shard, found));
        const bytes = memoryOfFound(found) + (isGuess ? READ_BYTES + name.length : 0);
        this.bytes += bytes;
        if (!isGuess) continue;
        (this.#unproven ??= new Map()).set(name, bytes);
        this.#unprovenBytes += bytes;
      }
    }
    return hasProgress;
  }

  beginRun(): void {
    this.#pages?.beginRun();
    this.#isGuessing = false;
    this.#guesses = undefined;
    this.#lookalikes &&= new Lookalikes();
  }

  /** Call it after each command whose outcome later ones may depend on. */
  endCommand(): void {
    this.#isGuessing = this.hasMissed;
    if (this.#pages !== undefined) this.#pages.isGuessing = this.#isGuessing;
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
    if (!this.hasMissed) return true;
    if (this.#pages?.plan() === false) return false;
    // A shard answers its needs in order, so the guesses come last.
    let spareBytes = this.#limits.bytesMax / 4 - this.#unprovenBytes;
    for (const [name, [shard, read]] of this.#guesses ?? []) {
      if ((spareBytes -= READ_BYTES + name.length) < 0) break;
      if (this.#limits.takesGuesses(shard)) this.needs.add(shard, name, { read, isGuess: true });
    }
    return true;
  }

  #prove(name: string): void {
    this.#unprovenBytes -= this.#unproven?.get(name) ?? 0;
    this.#unproven?.delete(name);
  }

  #useKey(address: Binary, record: KeyRecord | undefined): KeyRecord | undefined {
    if (this.#lookalikes === undefined || this.#isGuessing) return record;
    this.#prove(address);
    this.#lookalikes.note(String(this.command), splitAddress(address)[1], record);
    return record;
  }

  #missKey(key: Binary): KeyRecord | undefined {
    this.needKey(bufferOf(key));
    return (this.#lookalikes ??= new Lookalikes()).recordFor(String(this.command), key);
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
  #adopted(shard: number, found: Found): Found {
    if (found.kind !== 'record') return found;
    let record = found.record as KeyRecord | undefined;
    if (record !== undefined && record.objectId !== 0) {
      record = { ...record, objectId: objectAcrossShards(record.objectId, shard) };
      (this.#pages ??= new FetchedPages(this.needs, this.#limits)).addKey(record);
    }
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
