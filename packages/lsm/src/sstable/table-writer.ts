/**
 * Writes one table from entries in ascending order. Bytes go to the file in large pieces; nothing is durable before
 * `finish` has returned, which syncs the file (not its directory).
 */
import { Buffer } from 'node:buffer';
import type { TableReferences } from '../blob/blob-format.ts';
import { encodeReferences, ReferenceBlockBuilder } from '../blob/table-references.ts';
import { crc32 } from '../encoding/checksum.ts';
import type { TableOutput, TableSalt } from '../compaction/job.ts';
import { BlockCompressor, CODEC_NONE, compress, type Compressed } from '../encoding/compression.ts';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { LsmError } from '../errors.ts';
import type { File } from '../file-system/file-system.ts';
import { filterHash } from '../encoding/bloom-filter.ts';
import { FilterBuilder } from '../encoding/bloom-filter-builder.ts';
import {
  KIND_BLOB_REFERENCE,
  KIND_DELETE,
  KIND_MERGE,
  kindAt,
  sequenceAt,
  TRAILER_BYTES,
} from '../encoding/internal-key.ts';
import { compareKeyRange } from '../encoding/key-order.ts';
import type { CodecName } from '../options.ts';
import type { Fragment } from '../range-delete/fragment.ts';
import { BlockBuilder } from './block-builder.ts';
import {
  BLOCK_TRAILER_BYTES,
  type BlockHandle,
  blockChecksum,
  DATA_RESTART_INTERVAL,
  encodeFooter,
  INDEX_BLOCK_BYTES,
  saltChecksum,
} from './format.ts';
import { buildTopIndex, encodeHandle, IndexBuilder, separatorKey } from './index-builder.ts';
import * as properties from './properties.ts';
import { countSequences, encodeRangeDeletes, type KeyBounds, tableBounds } from './range-delete-block.ts';

export interface TableWriterOptions {
  readonly salt: TableSalt;
  readonly codec: CodecName;
  /** Uncompressed size at which a data block is cut. */
  readonly blockSizeBytes: number;
  /** 0 writes no filter. */
  readonly bloomBitsPerKey: number;
  /**
   * Size at which the index is cut into partitions.
   * @default 32 KiB
   */
  readonly indexBlockSizeBytes?: number;
}

/** What the MANIFEST keeps of a table. */
export interface TableSummary extends Omit<TableOutput, 'fileNumber' | 'salt' | 'superseded'> {
  /** Internal keys. */
  readonly smallest: Buffer;
  readonly largest: Buffer;
}

/** A value as large as this many blocks gets a block of its own. */
const LARGE_IN_BLOCKS = 4;
const WRITE_BUFFER_BYTES = 256 * 1024;
const NO_BLOCK: BlockHandle = { offset: 0, length: 0 };
const NO_INDEX = { index: NO_BLOCK, indexLevels: 1 } as const;
/** What a range delete takes in its block beside its keys, roughly. */
const RANGE_DELETE_OVERHEAD_BYTES = 12;

export class TableWriter {
  readonly #options: TableWriterOptions;
  readonly #output: Output;
  readonly #block = new BlockBuilder(DATA_RESTART_INTERVAL);
  readonly #compressor: BlockCompressor;
  readonly #index: IndexBuilder;
  readonly #filter: FilterBuilder;
  readonly #totals = { entries: 0, deletes: 0, merges: 0, blocks: 0, keyBytes: 0, valueBytes: 0 };
  readonly #fragments: Fragment[] = [];
  readonly #references = new ReferenceBlockBuilder();
  #rangeDeleteBytes = 0;
  #smallest = Buffer.alloc(0);
  #last = Buffer.allocUnsafeSlow(256);
  #lastLength = 0;
  #smallestSequence = Number.MAX_SAFE_INTEGER;
  #largestSequence = 0;
  /** A finished data block whose index entry waits for the first key of the next one. */
  #unindexed: BlockHandle | undefined;

  /** `file` must be new and empty; closing it is the caller's business. */
  constructor(file: File, options: TableWriterOptions) {
    this.#options = options;
    this.#output = new Output(file, options);
    this.#compressor = new BlockCompressor(options.codec);
    this.#index = new IndexBuilder(options.indexBlockSizeBytes ?? INDEX_BLOCK_BYTES);
    this.#filter = new FilterBuilder(options.bloomBitsPerKey);
  }

  get entries(): number {
    return this.#totals.entries;
  }

  /** Size of the file if it were finished now, without index and filter. */
  get sizeBytesEstimate(): number {
    return this.#output.position + this.#block.sizeBytes + this.#rangeDeleteBytes;
  }

  /** Copies the entry. Throws LSM_CORRUPTION unless `key` is behind the one before. */
  add(key: Buffer, value: Buffer): void {
    this.#checkOrder(key);
    // So reading a small value never reads a large one, and passing a large value reads only its key.
    const isLarge = value.length >= LARGE_IN_BLOCKS * this.#options.blockSizeBytes;
    if (isLarge && this.#block.entries > 0) this.#finishBlock();
    if (this.#unindexed !== undefined) {
      const last = this.#lastKey();
      this.#index.add(this.#unindexed.isLone ? Buffer.from(last) : separatorKey(last, key), this.#unindexed);
      this.#unindexed = undefined;
    }
    this.#block.add(key, value);
    this.#filter.add(filterHash(key, key.length - TRAILER_BYTES));
    this.#count(key, value);
    this.#keepKey(key);
    if (this.#block.sizeBytes >= this.#options.blockSizeBytes) this.#finishBlock(isLarge);
  }

  /** Adds range deletes, before, between or after entries; fragments must come sorted and disjoint. They are kept. */
  addRangeDeletes(fragment: Fragment): void {
    const { start, end, sequences } = fragment;
    this.#fragments.push(fragment);
    this.#rangeDeleteBytes += sequences.length * (start.length + end.length + RANGE_DELETE_OVERHEAD_BYTES);
    this.#smallestSequence = Math.min(this.#smallestSequence, sequences.at(-1) as number);
    this.#largestSequence = Math.max(this.#largestSequence, sequences[0] as number);
  }

  /** Writes what is left and syncs the file. There must be at least one entry or range delete. */
  finish(): TableSummary {
    const ends = this.#totals.entries === 0 ? undefined : this.#finishEntries();
    const bounds = tableBounds(ends, this.#fragments);
    if (bounds === undefined) throw new RangeError('a table needs at least one entry');
    const filterBlock = this.#filter.finish();
    const filter = filterBlock === undefined ? NO_BLOCK : this.#output.writeBlock(filterBlock);
    const hasRangeDeletes = this.#fragments.length > 0;
    const rangeDeletes = hasRangeDeletes ? this.#writeCompressed(encodeRangeDeletes(this.#fragments)) : undefined;
    const references = this.#writeReferences();
    const bag = properties.encodeProperties(this.#properties(bounds, rangeDeletes, references));
    const propertiesHandle = this.#output.writeBlock(bag);
    const { index, indexLevels } = ends === undefined ? NO_INDEX : this.#writeIndex();
    const { salt } = this.#options;
    const footer = { salt, index, filter, properties: propertiesHandle, indexLevels, hasRangeDeletes };
    this.#output.append(encodeFooter(footer, references !== undefined));
    this.#output.sync();
    const { entries, deletes, keyBytes, valueBytes } = this.#totals;
    return {
      sizeBytes: this.#output.position,
      entries,
      deletes,
      rangeDeletes: countSequences(this.#fragments),
      dataBytes: keyBytes + valueBytes + this.#rangeDeleteBytes,
      smallest: bounds.smallest,
      largest: bounds.largest,
      smallestSequence: this.#smallestSequence,
      largestSequence: this.#largestSequence,
      checksum: this.#output.checksum,
      ...(references && { references }),
    };
  }

  /** First and last key of the entries. */
  #finishEntries(): KeyBounds {
    if (this.#block.entries > 0) this.#finishBlock();
    const largest = Buffer.from(this.#lastKey());
    this.#index.add(largest, this.#unindexed as BlockHandle);
    return { smallest: this.#smallest, largest };
  }

  #writeReferences(): TableReferences | undefined {
    if (this.#references.isEmpty) return undefined;
    return { ...this.#references.totals, ...this.#output.writeBlock(this.#references.finish()) };
  }

  #writeCompressed(bytes: Buffer): BlockHandle {
    return this.#output.writeBlock(bytes, compress(this.#options.codec, bytes));
  }

  #checkOrder(key: Buffer): void {
    if (this.#lastLength > 0 && compareKeyRange(this.#last, 0, this.#lastLength, key) >= 0) {
      throw new LsmError('LSM_CORRUPTION', 'entries of a table out of order', { kind: 'order' });
    }
  }

  #count(key: Buffer, value: Buffer): void {
    const totals = this.#totals;
    totals.entries++;
    totals.keyBytes += key.length - TRAILER_BYTES;
    totals.valueBytes += value.length;
    const kind = kindAt(key, key.length);
    if (kind === KIND_DELETE) totals.deletes++;
    else if (kind === KIND_MERGE) totals.merges++;
    else if (kind === KIND_BLOB_REFERENCE) this.#references.add(value, this.#output.position);
    const sequence = sequenceAt(key, key.length);
    if (sequence < this.#smallestSequence) this.#smallestSequence = sequence;
    if (sequence > this.#largestSequence) this.#largestSequence = sequence;
  }

  #keepKey(key: Buffer): void {
    if (this.#lastLength === 0) this.#smallest = Buffer.from(key);
    if (this.#last.length < key.length) this.#last = Buffer.allocUnsafeSlow(key.length * 2);
    copyBytes(key, 0, this.#last, 0, key.length);
    this.#lastLength = key.length;
  }

  #lastKey(): Buffer {
    return this.#last.subarray(0, this.#lastLength);
  }

  #finishBlock(isLone = false): void {
    const bytes = this.#block.finish();
    const { offset, length } = this.#output.writeBlock(bytes, this.#compressor.compress(bytes));
    this.#unindexed = { offset, length, isLone };
    this.#block.reset();
    this.#totals.blocks++;
  }

  #writeIndex(): { index: BlockHandle; indexLevels: 1 | 2 } {
    const partitions = this.#index.finish();
    const handles = partitions.map(({ bytes }) => this.#writeCompressed(bytes));
    if (handles.length === 1) return { index: handles[0] as BlockHandle, indexLevels: 1 };
    return { index: this.#writeCompressed(buildTopIndex(partitions, handles)), indexLevels: 2 };
  }

  #properties(
    { smallest, largest }: KeyBounds,
    rangeDeletes: BlockHandle | undefined,
    references: TableReferences | undefined,
  ): properties.PropertyBag {
    const number = properties.encodeNumber;
    const bag = new Map([
      [properties.PROPERTY_ENTRIES, number(this.#totals.entries)],
      [properties.PROPERTY_DELETES, number(this.#totals.deletes)],
      [properties.PROPERTY_MERGES, number(this.#totals.merges)],
      [properties.PROPERTY_DATA_BLOCKS, number(this.#totals.blocks)],
      [properties.PROPERTY_KEY_BYTES, number(this.#totals.keyBytes)],
      [properties.PROPERTY_VALUE_BYTES, number(this.#totals.valueBytes)],
      [properties.PROPERTY_SMALLEST_SEQUENCE, number(this.#smallestSequence)],
      [properties.PROPERTY_LARGEST_SEQUENCE, number(this.#largestSequence)],
      [properties.PROPERTY_SMALLEST, smallest],
      [properties.PROPERTY_LARGEST, largest],
    ]);
    if (references !== undefined) {
      bag.set(properties.PROPERTY_REFERENCES, encodeReferences(references));
      bag.set(properties.PROPERTY_BLOB_BYTES, this.#references.bytesByBlock());
    }
    if (rangeDeletes === undefined) return bag;
    return bag
      .set(properties.PROPERTY_RANGE_DELETES, number(countSequences(this.#fragments)))
      .set(properties.PROPERTY_RANGE_DELETE_BLOCK, encodeHandle(rangeDeletes));
  }
}

/** The file as a stream: adds trailers to blocks, collects small pieces, and keeps the checksum of all. */
class Output {
  readonly #file: File;
  readonly #saltChecksum: number;
  readonly #buffer = Buffer.allocUnsafeSlow(WRITE_BUFFER_BYTES);
  #buffered = 0;
  #written = 0;
  /** CRC-32 of everything that `sync` has written. */
  checksum = 0;

  constructor(file: File, options: TableWriterOptions) {
    this.#file = file;
    this.#saltChecksum = saltChecksum(options.salt);
  }

  get position(): number {
    return this.#written + this.#buffered;
  }

  writeBlock(bytes: Buffer, compressed?: Compressed): BlockHandle {
    const stored = compressed?.bytes ?? bytes;
    const framed = this.#roomFor(stored.length + BLOCK_TRAILER_BYTES);
    framed.set(stored);
    framed[stored.length] = compressed?.codec ?? CODEC_NONE;
    const offset = this.position;
    const checksum = blockChecksum(this.#saltChecksum, offset, framed.subarray(0, stored.length + 1));
    framed.writeUInt32LE(checksum, stored.length + 1);
    if (framed.length > WRITE_BUFFER_BYTES) this.#write(framed);
    else this.#buffered += framed.length;
    return { offset, length: stored.length };
  }

  /** `bytes` must not be larger than the buffer. */
  append(bytes: Buffer): void {
    this.#roomFor(bytes.length).set(bytes);
    this.#buffered += bytes.length;
  }

  /** Where the next bytes go: in the buffer, or, if they do not fit into it, in memory of their own. */
  #roomFor(length: number): Buffer {
    if (this.#buffered + length > WRITE_BUFFER_BYTES) this.#flush();
    if (length > WRITE_BUFFER_BYTES) return Buffer.allocUnsafeSlow(length);
    return this.#buffer.subarray(this.#buffered, this.#buffered + length);
  }

  sync(): void {
    this.#flush();
    this.#file.syncNow();
  }

  #flush(): void {
    if (this.#buffered > 0) this.#write(this.#buffer.subarray(0, this.#buffered));
    this.#buffered = 0;
  }

  #write(bytes: Buffer): void {
    this.#file.write(bytes, this.#written);
    this.checksum = crc32(bytes, this.checksum);
    this.#written += bytes.length;
  }
}
