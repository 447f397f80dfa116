/**
 * The pages that an attempt has fetched, and the plan for the next ones.
 *
 * A miss is certain if the run would have made it with all data at hand. Later ones are guesses, which have an allowance
 * of their own. Certain misses that may not fit are measured first, so that a refusal moves little data.
 */
import { isCollectionType } from '@kvd/redis';
import { Buffer } from 'node:buffer';
import { SizedCache } from '../../runtime/sized-cache.ts';
import { pageAddress, splitPageAddress } from '../pages/addresses.ts';
import type { Binary } from '../pages/binary.ts';
import { PAGE_BYTES } from '../pages/page.ts';
import { needOfChild } from '../pages/presence.ts';
import { decodePagedRecord } from '../pages/record-codec.ts';
import { type KeyRecord, memoryOf, type Page, type PageNeed, type PageOutline } from '../pages/records.ts';
import { LARGE_PART_BYTES } from '../store/paged-string.ts';
import type { Needs } from './needs.ts';
import { memoryOfFound, READ_BYTES } from './reads.ts';
import type { Found } from './steps.ts';
import { placeOfObject } from './writes.ts';

/** Leaves stay encoded, which takes a third of the memory. This much of them is also kept decoded. */
const DECODED_BYTES = 4 * 1024 * 1024;
/** So many runs may miss pages on their way down a tree. From then on, each reads twice as far ahead. */
const RUNS_WITHOUT_READ_AHEAD = 3;
/** So many leaves tell the size of the others, which is taken to be at least this share of theirs. */
const SAMPLE = { leaves: 64, share: 0.8 };
/** Up to this many elements of unknown size are fetched without being measured. */
const UNMEASURED_MAX = 4;

export interface FetchLimits {
  readonly pageBytesMax: number;
}

type Miss = readonly [address: Binary, need: PageNeed];

export class FetchedPages {
  /** Whether the present run depends on something that it has missed. */
  isGuessing = false;
  /** The size of the guessed pages that no run has needed for certain. */
  unprovenBytes = 0;
  readonly #needs: Needs;
  readonly #limits: FetchLimits;
  /** Undefined for a page that its shard lacks. */
  readonly #pages = new Map<Binary, Page | Buffer | undefined>();
  readonly #outlines = new Map<Binary, PageOutline>();
  readonly #decoded = new SizedCache<Page>({ bytesMax: DECODED_BYTES });
  /** By object: its roots and branches that may have unfetched children. */
  readonly #branches = new Map<number, (readonly [tree: number, Page])[]>();
  /** By object. */
  readonly #stringLengths = new Map<number, number>();
  /** The sizes of the guessed pages that no run has needed for certain. */
  readonly #unproven = new Map<Binary, number>();
  readonly #certain = new Map<Binary, PageNeed>();
  readonly #guessed = new Map<Binary, PageNeed>();
  #provenBytes = 0;
  /** The pages that the last plan has asked for to measure the others. */
  #sample: readonly Binary[] | undefined;
  #plans = 0;

  constructor(needs: Needs, limits: FetchLimits) {
    this.#needs = needs;
    this.#limits = limits;
  }

  get hasMissed(): boolean {
    return this.#certain.size > 0;
  }

  /** Notes a miss if it returns false. */
  has(address: Binary, need: PageNeed): boolean {
    if (this.#pages.has(address)) {
      if (!this.isGuessing && this.#unproven.size > 0) this.#prove(address);
      return true;
    }
    if (need === 'outline' && this.#outlines.has(address)) return true;
    const misses = this.isGuessing ? this.#guessed : this.#certain;
    if ((misses.get(address) ?? 'outline') === 'outline') misses.set(address, need);
    return false;
  }

  get(address: Binary): Page | undefined {
    const stored = this.#pages.get(address);
    if (!Buffer.isBuffer(stored)) return stored;
    const cached = this.#decoded.get(address);
    if (cached !== undefined) return cached;
    const page = decodePagedRecord(stored) as Page;
    this.#decoded.set(address, page, memoryOf(page));
    return page;
  }

  outline(address: Binary): PageOutline | undefined {
    return this.#outlines.get(address);
  }

  addKey({ objectId, roots, type, value }: KeyRecord): void {
    this.#branches.set(objectId, [...roots.entries()]);
    if (!isCollectionType(type)) this.#stringLengths.set(objectId, Number(value));
  }

  add(address: Binary, found: Found, isGuess: boolean): void {
    if (found.kind === 'outline')
      return void this.#outlines.set(address, {
        height: 0,
        names: [found.name.toString('latin1')],
        bytes: found.bytes,
      });
    const page = (found.kind === 'record' ? found.record : undefined) as Page | Buffer | undefined;
    const bytes = READ_BYTES + memoryOfFound(found);
    this.#pages.set(address, page);
    this.#unproven.set(address, bytes);
    this.unprovenBytes += bytes;
    if (!isGuess) this.#prove(address);
    if (page === undefined || Buffer.isBuffer(page) || page.height === 0) return;
    const { object, tree } = splitPageAddress(address);
    this.#branches.get(object)?.push([tree, page]);
  }

  beginRun(): void {
    this.#certain.clear();
    this.#guessed.clear();
    this.isGuessing = false;
  }

  /** Adds the run's misses to the needs. Returns false if they cannot fit. */
  plan(): boolean {
    if (this.#certain.size + this.#guessed.size === 0) return true;
    const [misses, sample] = [[...this.#certain], this.#sample];
    const spareBytes = this.#limits.pageBytesMax - this.#provenBytes;
    this.#sample = undefined;
    if (this.#leastBytesOf(misses, sample ?? []) > spareBytes) return false;
    const unknownBytes = this.#limits.pageBytesMax / UNMEASURED_MAX;
    const mostBytes = misses.reduce((sum, miss) => sum + (this.#mostBytesOf(miss) ?? unknownBytes), 0);
    if (sample === undefined && mostBytes > spareBytes && this.#measure(misses)) return true;
    for (const miss of misses) this.#ask(miss, false);
    this.#askForGuesses();
    return true;
  }

  #prove(address: Binary): void {
    const bytes = this.#unproven.get(address) ?? 0;
    this.#unproven.delete(address);
    this.unprovenBytes -= bytes;
    this.#provenBytes += bytes;
  }

  /** Undefined for an element of a collection, which may have any size. */
  #mostBytesOf([address, need]: Miss): number | undefined {
    if (need !== 'element') return READ_BYTES + PAGE_BYTES;
    const length = this.#stringLengths.get(splitPageAddress(address).object);
    const bytes = this.#outlines.get(address)?.bytes ?? (length && Math.min(length, LARGE_PART_BYTES));
    return bytes && READ_BYTES + bytes;
  }

  #leastBytesOf(misses: readonly Miss[], sample: readonly Binary[]): number {
    let pageBytes = 0;
    for (const address of sample)
      pageBytes += (SAMPLE.share * Math.min(PAGE_BYTES, this.get(address)?.bytes ?? 0)) / sample.length;
    return misses.reduce(
      (sum, [address, need]) =>
        sum + READ_BYTES + (this.#outlines.get(address)?.bytes ?? (need === 'page' ? pageBytes : 0)),
      0,
    );
  }

  /** Asks for the sizes of the elements, and for a sample of the other pages. Returns false if there is nothing to ask. */
  #measure(misses: readonly Miss[]): boolean {
    const pages = misses.filter(([, need]) => need === 'page');
    const sample = pages.filter((_, i) => i % Math.ceil(pages.length / SAMPLE.leaves) === 0);
    const elements = misses.filter(([address, need]) => need !== 'page' && !this.#outlines.has(address));
    if (sample.length + elements.length === 0) return false;
    for (const miss of sample) this.#ask(miss, false);
    for (const [address] of elements) this.#ask([address, 'outline'], false);
    this.#sample = sample.map(([address]) => address);
    return true;
  }

  #askForGuesses(): void {
    let spareBytes = this.#limits.pageBytesMax / 2 - this.unprovenBytes;
    for (const miss of [...this.#guessed, ...this.#readAhead()]) {
      const bytes = this.#mostBytesOf(miss);
      if ((spareBytes -= bytes ?? PAGE_BYTES) < 0) return;
      if (bytes !== undefined) this.#ask(miss, true);
      else this.#ask([miss[0], 'outline'], true);
    }
  }

  /** Pages near the latest ones of the key that the run has missed first, and then those of other keys. */
  *#readAhead(): Generator<Miss> {
    if (++this.#plans <= RUNS_WITHOUT_READ_AHEAD) return;
    const [first] = (this.#certain.size > 0 ? this.#certain : this.#guessed).keys();
    let left = 2 ** this.#plans;
    for (const object of new Set([splitPageAddress(first as Binary).object, ...this.#branches.keys()])) {
      for (const branches = this.#branches.get(object) ?? []; branches.length > 0; branches.pop()) {
        const [tree, branch] = branches.at(-1) as readonly [number, Page];
        for (const [index, number] of branch.children.entries()) {
          const address = pageAddress(0, object, tree, number);
          if (this.#pages.has(address)) continue;
          if (left-- === 0) return;
          yield [address, needOfChild(branch, index)];
        }
      }
    }
  }

  #ask(miss: Miss, isGuess: boolean): void {
    const [address, need] = miss;
    const page = splitPageAddress(address);
    const [object, shard] = placeOfObject(page.object);
    const read = { kind: need === 'outline' ? need : 'page', ...page, object } as const;
    this.#needs.add(shard, address, { read, bytes: this.#mostBytesOf(miss) ?? LARGE_PART_BYTES, isGuess });
  }
}
