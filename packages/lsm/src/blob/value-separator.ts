/** Moves the large values of a flush or a compaction to blob files. */
import type { Buffer } from 'node:buffer';
import type { Separation } from '../compaction/job.ts';
import { BlockCompressor, CODEC_NONE } from '../encoding/compression.ts';
import { copyOf } from '../encoding/copy-bytes.ts';
import { KIND_BLOB_REFERENCE, KIND_PUT, kindAt } from '../encoding/internal-key.ts';
import type { TableWriter } from '../sstable/table-writer.ts';
import { encodeReference, RECORD_TRAILER_BYTES, recordChecksum } from './blob-format.ts';
import type { Directory } from './blob-file.ts';
import { BlobWriter } from './blob-writer.ts';
import { HEADS_PER_VALUE_MIN } from '../encoding/head-patch.ts';

export class ValueSeparator {
  readonly writer: BlobWriter;
  readonly #compressor: BlockCompressor;
  readonly #valueBytesMin: number;
  readonly #headBytes: number;
  readonly #lastId: number;
  #nextId: number;

  constructor({ fileSystem, directory }: Directory, separation: Separation) {
    this.writer = new BlobWriter(fileSystem, directory, separation);
    this.#compressor = new BlockCompressor(separation.codec);
    this.#valueBytesMin = separation.valueBytesMin;
    this.#headBytes = separation.headBytes ?? 0;
    this.#lastId = separation.lastId;
    this.#nextId = separation.firstId;
  }

  /** Adds the entry to the table, or a reference in its place. */
  add(table: TableWriter, key: Buffer, value: Buffer): void {
    const isLarge = value.length >= this.#valueBytesMin && kindAt(key, key.length) === KIND_PUT;
    // Merges can make more large values than the job has ids for.
    if (!isLarge || this.#nextId > this.#lastId) return table.add(key, value);
    const id = this.#nextId++;
    const { codec, bytes: stored } = this.#compressor.compress(value) ?? { codec: CODEC_NONE, bytes: value };
    const checksum = recordChecksum(id, codec, stored);
    const offset = this.writer.add({ id, stored, codec, checksum });
    const referenceKey = copyOf(key);
    referenceKey[key.length - 1] = KIND_BLOB_REFERENCE;
    const hasHead = this.#headBytes > 0 && value.length >= HEADS_PER_VALUE_MIN * this.#headBytes;
    const head = hasHead ? value.subarray(0, this.#headBytes) : undefined;
    table.add(
      referenceKey,
      encodeReference({ id, recordBytes: stored.length + RECORD_TRAILER_BYTES, offset, codec, checksum }, head),
    );
  }
}
