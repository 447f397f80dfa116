/**
 * Reads single values of a blob file. An uncompressed value is read into the buffer that is returned. Values and index
 * pages that are read repeatedly stay in the block cache.
 */
import { Buffer } from 'node:buffer';
import type { BlockCache, CachedValues } from '../cache/block-cache.ts';
import { CODEC_NONE } from '../encoding/compression.ts';
import { asTransient, copyOf, transientBytes } from '../encoding/copy-bytes.ts';
import { LsmError } from '../errors.ts';
import { borrowBytes, type ImmutableFileDependencies, SCRATCH_BYTES } from '../file-system/immutable-file.ts';
import { NOT_LOADED } from '../reads/cold-read.ts';
import type { ValueMemory } from '../reads/read-mode.ts';
import { discardedBytes } from '../reads/page-loader.ts';
import { BlobReadAhead } from './blob-read-ahead.ts';
import { BlobFile } from './blob-file.ts';
import { type BlobMeta, type BlobReference, entryWith, summaryOffsetOf } from './blob-format.ts';

/** The approximate memory of an open file's objects and descriptor. */
const READER_BYTES = 1024;

export class BlobReader extends BlobFile {
  readonly memoryBytes: number;
  /** Values by their id within the file, and index pages by the complement of their place in the summary. */
  readonly #cached: CachedValues | undefined;
  #summary: Buffer | undefined;
  #readAhead: BlobReadAhead | undefined;

  constructor(meta: BlobMeta, dependencies: ImmutableFileDependencies, cache: BlockCache | undefined) {
    super(meta, dependencies);
    this.memoryBytes = READER_BYTES + meta.sizeBytes - summaryOffsetOf(meta);
    this.#cached = cache?.values();
  }

  /** The value, or NOT_LOADED. Throws LSM_CORRUPTION, LSM_IO. */
  value(reference: BlobReference, fillCache = true, memory: ValueMemory = 'own'): Buffer {
    const { counters } = this.dependencies;
    const key = reference.id - this.meta.firstId;
    const cached = this.#cached?.get(key);
    if (cached !== undefined && memory !== 'own') return cached;
    const value = cached === undefined ? this.#read(reference, !fillCache, memory === 'transient') : copyOf(cached);
    if (value === NOT_LOADED) return value;
    if (cached !== undefined || (fillCache && this.#cached?.offer(key, value))) counters.bytesCopied += value.length;
    return value;
  }

  /** Reads the stored value or its first mebibyte, unless it is cached, and does not look at it. Returns false if it is not loaded. */
  touch(reference: BlobReference): boolean {
    if (this.#cached?.get(reference.id - this.meta.firstId) !== undefined) return true;
    return this.readUnlessCold(discardedBytes(reference.recordBytes), this.offsetOf(reference));
  }

  override close(): void {
    this.#cached?.clear();
    super.close();
  }

  #read(reference: BlobReference, isScan: boolean, isTransient: boolean): Buffer {
    const { recordBytes, codec } = reference;
    const { counters, observed } = this.dependencies;
    const offset = this.offsetOf(reference);
    observed?.loader.observer?.used?.(observed.table, offset);
    const target =
      codec !== CODEC_NONE
        ? borrowBytes(recordBytes)
        : isTransient
          ? transientBytes(recordBytes)
          : (observed?.loader.observer?.allocate?.(recordBytes) ?? Buffer.allocUnsafe(recordBytes));
    let stored = isScan ? this.#readInOrder(reference, offset, target) : undefined;
    if (stored === undefined) {
      if (!this.readUnlessCold(target, offset)) return NOT_LOADED;
      stored = this.#storedValue(reference, offset, target);
    }
    if (codec === CODEC_NONE) return isTransient ? asTransient(stored) : stored;
    const borrowed = recordBytes <= SCRATCH_BYTES ? this.uncompressBorrowed(codec, stored.length) : undefined;
    counters.bytesCopied += borrowed?.length ?? 0;
    return borrowed === undefined ? this.uncompress(codec, stored, offset) : copyOf(borrowed);
  }

  #readInOrder(reference: BlobReference, offset: number, target: Buffer): Buffer | undefined {
    if (this.#cached === undefined) return undefined;
    this.#readAhead ??= new BlobReadAhead(this.#cached, this.meta.recordBytes, (window, at) => this.read(window, at));
    try {
      return this.#readAhead.fill(target, offset) ? this.#storedValue(reference, offset, target) : undefined;
    } catch (error) {
      if (!(error instanceof LsmError)) throw error;
      // The fault may be in another value. A read of this one alone decides.
      this.#readAhead.forget();
      return undefined;
    }
  }

  #storedValue({ id, checksum: expected }: BlobReference, offset: number, record: Buffer): Buffer {
    const { stored, checksum } = this.checkedRecord(id, offset, record);
    if (checksum !== expected) throw this.corrupted('blob', `has another value ${id} than its table`, offset);
    this.dependencies.counters.blobsRead++;
    return stored;
  }

  #summaryEntryOf(id: number): number {
    this.#summary ??= this.readSummary();
    return entryWith(this.#summary, id - this.meta.firstId);
  }

  offsetOf({ id, offset }: BlobReference): number {
    if (!this.meta.isRewritten) return offset;
    const entry = this.#summaryEntryOf(id);
    let page = this.#cached?.get(~entry);
    if (page === undefined) {
      page = this.readPage(this.#summary as Buffer, entry);
      this.#cached?.offer(~entry, page);
    }
    this.dependencies.counters.indexSteps++;
    return page.readUInt32LE(this.entryOf(page, id) + 4);
  }
}
