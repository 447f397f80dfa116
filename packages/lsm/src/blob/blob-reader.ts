/** Reads one blob file. Its index stays in memory, so a value takes one read. A position counts the file's records from 0. */
import { Buffer } from 'node:buffer';
import { CODEC_NONE } from '../encoding/compression.ts';
import { blobFileName } from '../file-system/file-names.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { ImmutableFile, type ImmutableFileDependencies } from '../file-system/immutable-file.ts';
import { createReadCounters } from '../sstable/read-counters.ts';
import { type BlobMeta, type BlobReference, checkTail, RECORD_TRAILER_BYTES, recordChecksum } from './blob-format.ts';
import type { BlobRecord } from './blob-writer.ts';

/** The approximate memory of an open file's objects and descriptor. */
const READER_BYTES = 1024;
const scratch = Buffer.allocUnsafeSlow(64 * 1024);

export interface Directory {
  readonly fileSystem: FileSystem;
  readonly directory: string;
}

export class BlobReader extends ImmutableFile {
  readonly meta: BlobMeta;
  readonly memoryBytes: number;
  readonly #index: DataView;
  readonly #hasGaps: boolean;
  #lastPosition = -2;

  /** Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT, LSM_IO. */
  constructor(meta: BlobMeta, dependencies: ImmutableFileDependencies) {
    super(dependencies);
    const tail = Buffer.allocUnsafeSlow(meta.sizeBytes - meta.recordBytes);
    try {
      this.checkSize();
      this.read(tail, meta.recordBytes);
      checkTail(tail, meta.checksum, this.path);
    } catch (error) {
      this.close();
      throw error;
    }
    this.meta = meta;
    this.memoryBytes = READER_BYTES + tail.length;
    this.#index = new DataView(tail.buffer, tail.byteOffset, tail.length);
    this.#hasGaps = meta.lastId - meta.firstId >= meta.values;
  }

  /** Opens a file outside the table cache. The caller closes it. */
  static open({ fileSystem, directory }: Directory, meta: BlobMeta, readsAhead = false): BlobReader {
    const path = `${directory}/${blobFileName(meta.number)}`;
    const { sizeBytes } = meta;
    return new BlobReader(meta, { fileSystem, path, sizeBytes, counters: createReadCounters(), readsAhead });
  }

  idAt(position: number): number {
    const { firstId, values } = this.meta;
    return firstId + (this.#hasGaps ? this.#index.getUint32(4 * (values + position), true) : position);
  }

  offsetAt(position: number): number {
    return position === 0 ? 0 : this.#index.getUint32(4 * position - 4, true);
  }

  sizeAt(position: number): number {
    return this.offsetAt(position + 1) - this.offsetAt(position);
  }

  /** The id must be within the file's range. Throws LSM_CORRUPTION if the file does not have it. */
  positionOf(id: number): number {
    if (!this.#hasGaps) return id - this.meta.firstId;
    let low = 0;
    for (let high = this.meta.values - 1; low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.idAt(middle) < id) low = middle + 1;
      else high = middle;
    }
    if (this.idAt(low) !== id) throw this.corrupted('blob', `has no value ${id}`, this.meta.recordBytes);
    return low;
  }

  /** The value, in memory of its own. Throws LSM_CORRUPTION, LSM_IO. */
  value({ id, checksum }: BlobReference): Buffer {
    const position = this.positionOf(id);
    const offset = this.offsetAt(position);
    const { counters, observed } = this.dependencies;
    // A scan may take each value from another file. Looking ahead pays only where it does not.
    if (Math.abs(position - this.#lastPosition) === 1) observed?.loader.observer?.used(observed.table, offset);
    this.#lastPosition = position;
    const record = this.#readRecord(position, Buffer.allocUnsafe(this.sizeAt(position)));
    if (record.checksum !== checksum) throw this.corrupted('blob', `has another value ${id} than its table`, offset);
    counters.blobsRead++;
    return record.codec === CODEC_NONE ? record.stored : this.uncompress(record.codec, record.stored, offset);
  }

  /** A checked record, which is valid until the next such call of any reader. Throws as `value`. */
  borrowRecord(position: number): BlobRecord {
    const size = this.sizeAt(position);
    return this.#readRecord(
      position,
      size <= scratch.length ? scratch.subarray(0, size) : Buffer.allocUnsafeSlow(size),
    );
  }

  #readRecord(position: number, target: Buffer): BlobRecord {
    const id = this.idAt(position);
    const offset = this.offsetAt(position);
    this.read(target, offset);
    const stored = target.subarray(0, target.length - RECORD_TRAILER_BYTES);
    const codec = target[stored.length] as number;
    const expected = target.readUInt32LE(stored.length + 1);
    const checksum = recordChecksum(id, codec, stored);
    if (checksum === expected) return { id, stored, codec, checksum };
    throw this.corrupted('blob', `has a value with checksum ${checksum}, expected ${expected}`, offset);
  }
}
