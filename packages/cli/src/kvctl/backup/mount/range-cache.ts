/**
 * Files for the engine whose bytes are fetched by range, through one bounded cache.
 *
 * A lookup fetches single pages. Once a file is read in ascending order, the next range is requested ahead of the
 * reader, and each is larger than the one before. A scan reads hundreds of blob files in turns, so a range is limited
 * to a share of the cache: otherwise it would be evicted before its turn.
 */
import type { File } from './checkpoint-files.ts';

const PAGE_BYTES = 16 * 1024;
const RANGE_PAGES_MAX = 256;
const GROWTH = 4;
/** A file needs space for the range before, the current one, the next one, and its index. */
const RANGES_PER_FILE = 4;

/** Blocks until the bytes have arrived. Throws StorageError. */
export type PendingRange = () => Uint8Array;

export interface RangeRequests<Address> {
  request(address: Address, offset: number, length: number): PendingRange;
}

interface CachedFile<Address> {
  readonly address: Address;
  readonly sizeBytes: number;
  readonly byPage: Map<number, Range<Address>>;
}

interface Range<Address> {
  readonly file: CachedFile<Address>;
  readonly firstPage: number;
  readonly pages: number;
  readonly bytes: PendingRange;
  wasRead: boolean;
}

export class RangeCache<Address> {
  readonly #requests: RangeRequests<Address>;
  readonly #pagesMax: number;
  /** The least recently used is first. */
  readonly #ranges = new Set<Range<Address>>();
  #pages = 0;
  #files = 0;

  constructor(requests: RangeRequests<Address>, sizeBytes: number = 128 * 2 ** 20) {
    this.#requests = requests;
    this.#pagesMax = sizeBytes / PAGE_BYTES;
  }

  /** The file holds no resources, so it can be used again after `close`. */
  file(address: Address, sizeBytes: number): File {
    const file: CachedFile<Address> = { address, sizeBytes, byPage: new Map() };
    const refuse = (): never => {
      throw Object.assign(new Error('a checkpoint is read-only'), { code: 'EROFS' });
    };
    const read: File['read'] = (target, position) => this.#read(file, target, position);
    return {
      read,
      tryRead: read,
      readAsync: (target, position, done) =>
        void Promise.resolve()
          .then(() => read(target, position))
          .then(
            (count) => done(undefined, count),
            (error: Error) => done(error, 0),
          ),
      size: () => sizeBytes,
      close: () => {},
      ...{ write: refuse, sync: refuse, syncNow: refuse, truncate: refuse },
    };
  }

  #read(file: CachedFile<Address>, target: Uint8Array, position: number): number {
    const end = Math.min(position + target.length, file.sizeBytes);
    let at = position;
    while (at < end) {
      const page = Math.floor(at / PAGE_BYTES);
      const range = file.byPage.get(page) ?? this.#fetch(file, page, Math.ceil(end / PAGE_BYTES) - page);
      if (this.#ranges.delete(range)) this.#ranges.add(range);
      if (!range.wasRead && file.byPage.has(range.firstPage - 1)) this.#readAhead(range);
      range.wasRead = true;
      const start = range.firstPage * PAGE_BYTES;
      const bytes = range.bytes().subarray(at - start, end - start);
      target.set(bytes, at - position);
      at += bytes.length;
    }
    return at - position;
  }

  #readAhead({ file, firstPage, pages }: Range<Address>): void {
    const next = firstPage + pages;
    const share = Math.floor(this.#pagesMax / (RANGES_PER_FILE * this.#files));
    if (share > 0 && isUncached(file, next)) this.#fetch(file, next, Math.min(GROWTH * pages, share));
  }

  #fetch(file: CachedFile<Address>, firstPage: number, wanted: number): Range<Address> {
    let pages = 1;
    while (pages < Math.min(wanted, RANGE_PAGES_MAX) && isUncached(file, firstPage + pages)) pages++;
    this.#evictFor(pages);
    const offset = firstPage * PAGE_BYTES;
    const bytes = this.#requests.request(file.address, offset, Math.min(pages * PAGE_BYTES, file.sizeBytes - offset));
    const range = { file, firstPage, pages, bytes, wasRead: false };
    if (file.byPage.size === 0) this.#files++;
    for (let i = 0; i < pages; i++) file.byPage.set(firstPage + i, range);
    this.#ranges.add(range);
    this.#pages += pages;
    return range;
  }

  #evictFor(pages: number): void {
    for (const range of this.#ranges) {
      if (this.#pages + pages <= this.#pagesMax) return;
      this.#ranges.delete(range);
      this.#pages -= range.pages;
      for (let i = 0; i < range.pages; i++) range.file.byPage.delete(range.firstPage + i);
      if (range.file.byPage.size === 0) this.#files--;
    }
  }
}

function isUncached({ sizeBytes, byPage }: CachedFile<unknown>, page: number): boolean {
  return page * PAGE_BYTES < sizeBytes && !byPage.has(page);
}
