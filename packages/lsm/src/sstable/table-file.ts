/** The file of a table: reads blocks and checks them, each time. */
import { Buffer } from 'node:buffer';
import { CODEC_NONE } from '../encoding/compression.ts';
import type { TableSalt } from '../compaction/job.ts';
import {
  borrowBytes,
  ImmutableFile,
  type ImmutableFileDependencies,
  isBorrowed,
  SCRATCH_BYTES,
} from '../file-system/immutable-file.ts';
import {
  BLOCK_TRAILER_BYTES,
  type BlockHandle,
  blockChecksum,
  decodeFooter,
  FOOTER_BYTES,
  type Footer,
  saltChecksum,
} from './format.ts';

export interface TableFileDependencies extends ImmutableFileDependencies {
  readonly salt: TableSalt;
}

export class TableFile extends ImmutableFile {
  readonly #salt: TableSalt;
  readonly #saltChecksum: number;

  constructor(dependencies: TableFileDependencies) {
    super(dependencies);
    this.#salt = dependencies.salt;
    this.#saltChecksum = saltChecksum(dependencies.salt);
  }

  /** Checks the file's size, footer and salt. Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT, LSM_IO. */
  readFooter(): Footer {
    const [{ sizeBytes }, salt] = [this.dependencies, this.#salt];
    this.checkSize();
    if (sizeBytes < FOOTER_BYTES) throw this.corrupted('size', `has only ${sizeBytes} bytes`, 0);
    const bytes = Buffer.allocUnsafe(FOOTER_BYTES);
    this.read(bytes, sizeBytes - FOOTER_BYTES);
    const footer = decodeFooter(bytes, this.path);
    if (footer.salt[0] !== salt[0] || footer.salt[1] !== salt[1]) {
      throw this.corrupted('salt', 'has the salt of another table', sizeBytes - FOOTER_BYTES);
    }
    return footer;
  }

  /** The uncompressed bytes of a block, in memory of their own. Throws LSM_CORRUPTION, LSM_IO. */
  readBlock(handle: BlockHandle): Buffer {
    const block = this.borrowBlock(handle);
    if (!isBorrowed(block)) return block;
    const own = Buffer.allocUnsafeSlow(block.length);
    own.set(block);
    this.dependencies.counters.bytesCopied += block.length;
    return own;
  }

  /** Like `readBlock`, for a block that is soon dropped. It may share its memory with other buffers. */
  readPassingBlock(handle: BlockHandle): Buffer {
    const raw = Buffer.allocUnsafe(this.#storedBytes(handle));
    this.read(raw, handle.offset);
    this.#check(raw, handle);
    return raw[handle.length] === CODEC_NONE ? raw.subarray(0, handle.length) : this.#unpack(raw, handle);
  }

  /** Like `readBlock`, but the bytes are valid only until the next read of any table. */
  borrowBlock(handle: BlockHandle): Buffer {
    const raw = this.#readChecked(handle);
    const { length } = handle;
    if (raw[length] === CODEC_NONE) return raw.subarray(0, length);
    const decoded = raw.length <= SCRATCH_BYTES ? this.uncompressBorrowed(raw[length] as number, length) : undefined;
    return decoded ?? this.#unpack(raw, handle);
  }

  #storedBytes({ offset, length }: BlockHandle): number {
    const total = length + BLOCK_TRAILER_BYTES;
    if (offset + total > this.dependencies.sizeBytes) throw this.corrupted('block', 'has a block past its end', offset);
    return total;
  }

  /** The block as it is stored, with its trailer. */
  #readChecked(handle: BlockHandle): Buffer {
    const raw = borrowBytes(this.#storedBytes(handle));
    this.read(raw, handle.offset);
    this.#check(raw, handle);
    return raw;
  }

  #check(raw: Buffer, { offset, length }: BlockHandle): void {
    const expected = raw.readUInt32LE(length + 1);
    const found = blockChecksum(this.#saltChecksum, offset, raw.subarray(0, length + 1));
    if (found !== expected)
      throw this.corrupted('block', `has a block with checksum ${found}, expected ${expected}`, offset);
    this.dependencies.counters.blocksRead++;
  }

  #unpack(raw: Buffer, { offset, length }: BlockHandle): Buffer {
    return this.uncompress(raw[length] as number, raw.subarray(0, length), offset);
  }
}
