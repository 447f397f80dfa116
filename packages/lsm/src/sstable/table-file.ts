/**
 * The file of a table: reads blocks and checks them, each time. The descriptor is opened at the first read and may be
 * closed between any two; the next read opens the file again, so that a bound on open files never ends an iterator.
 */
import { Buffer } from 'node:buffer';
import { CODEC_NONE, CODEC_SNAPPY, uncompress } from '../encoding/compression.ts';
import { decodeSnappy, Scratch } from '../encoding/snappy-decoder.ts';
import type { TableSalt } from '../compaction/job.ts';
import { LsmError } from '../errors.ts';
import { errorCode } from '../file-system/file-error.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { ioError } from '../file-system/io-error.ts';
import type { PageLoader, TableOnDisk } from '../reads/page-loader.ts';
import type { ReadLatency } from '../reads/read-latency.ts';
import {
  BLOCK_TRAILER_BYTES,
  type BlockHandle,
  blockChecksum,
  decodeFooter,
  FOOTER_BYTES,
  type Footer,
  saltChecksum,
} from './format.ts';
import { ReadAhead } from './read-ahead.ts';
import type { ReadCounters } from './read-counters.ts';

export interface TableFileDependencies {
  readonly fileSystem: FileSystem;
  readonly path: string;
  /** Length and checksum as the MANIFEST states them. */
  readonly sizeBytes: number;
  readonly salt: TableSalt;
  readonly counters: ReadCounters;
  /** Gets the duration of each read. */
  readonly latency?: ReadLatency | undefined;
  /** The observer of this loader is told of each synchronous read, and may prevent it. */
  readonly observed?: { readonly loader: PageLoader; readonly table: TableOnDisk } | undefined;
  /** For callers that read the whole file once, such as compactions. */
  readonly readsAhead?: boolean;
  /** Called each time that the file has been opened. */
  readonly onOpen?: () => void;
}

/**
 * Ends an asynchronous load. `keep` checks what was read and puts it into its cache. It returns false or throws if that
 * is not possible.
 */
export type Loaded = (keep: () => boolean) => void;

/** Blocks up to this size are read and decoded in memory that all tables share. Reads are synchronous, so that is safe. */
const SCRATCH_BYTES = 64 * 1024;
const stored = new Scratch(SCRATCH_BYTES);
const decoded = new Scratch(SCRATCH_BYTES);
const PAGE_BYTES = 4096;

export class TableFile {
  readonly path: string;
  readonly #dependencies: TableFileDependencies;
  readonly #saltChecksum: number;
  readonly #ahead: ReadAhead | undefined;
  #file: File | undefined;

  constructor(dependencies: TableFileDependencies) {
    this.path = dependencies.path;
    this.#dependencies = dependencies;
    this.#saltChecksum = saltChecksum(dependencies.salt);
    this.#ahead = dependencies.readsAhead === true ? new ReadAhead() : undefined;
  }

  /** Checks the file's size, footer and salt. Throws LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT, LSM_IO. */
  readFooter(): Footer {
    const { sizeBytes, salt } = this.#dependencies;
    const found = this.#size();
    if (found !== sizeBytes || sizeBytes < FOOTER_BYTES) {
      throw this.#damaged('size', `has ${found} bytes, expected ${sizeBytes}`, 0);
    }
    const bytes = Buffer.allocUnsafe(FOOTER_BYTES);
    this.#read(bytes, sizeBytes - FOOTER_BYTES);
    const footer = decodeFooter(bytes, this.path);
    if (footer.salt[0] !== salt[0] || footer.salt[1] !== salt[1]) {
      throw this.#damaged('salt', 'has the salt of another table', sizeBytes - FOOTER_BYTES);
    }
    return footer;
  }

  /** The uncompressed bytes of a block, in memory of their own. Throws LSM_CORRUPTION, LSM_IO. */
  readBlock(handle: BlockHandle): Buffer {
    return this.#unpack(this.#readChecked(handle), handle);
  }

  /** Like `readBlock`, for a block that is soon dropped. It may share its memory with other buffers. */
  readPassingBlock(handle: BlockHandle): Buffer {
    const raw = Buffer.allocUnsafe(this.#storedBytes(handle));
    this.#read(raw, handle.offset);
    return this.decodeBlock(raw, handle);
  }

  /** Like `readBlock`, but the bytes are valid only until the next read of any table. */
  borrowBlock(handle: BlockHandle): Buffer {
    const raw = this.#readChecked(handle);
    const { length } = handle;
    if (raw[length] === CODEC_NONE) return raw.subarray(0, length);
    const isInScratch = raw[length] === CODEC_SNAPPY && raw.length <= SCRATCH_BYTES;
    const decodedLength = isInScratch ? decodeSnappy(stored, length, decoded) : -1;
    return decodedLength < 0 ? this.#unpack(raw, handle) : decoded.bytes.subarray(0, decodedLength);
  }

  /** Reads a block off the main thread. `done` gets it as it is stored, for `decodeBlock`, or nothing after an error. */
  readBlockAsync(handle: BlockHandle, done: (raw: Buffer | undefined) => void): void {
    this.#readAsync(handle.offset, this.#storedBytes(handle), done);
  }

  /** Throws LSM_CORRUPTION. */
  decodeBlock(raw: Buffer, handle: BlockHandle): Buffer {
    this.#check(raw, handle);
    return raw[handle.length] === CODEC_NONE ? raw.subarray(0, handle.length) : this.#unpack(raw, handle);
  }

  /** Brings what opening the table reads into the page cache, off the main thread. Throws if the file cannot be opened. */
  warmMetadata(done: () => void): void {
    const footerAt = this.#dependencies.sizeBytes - FOOTER_BYTES;
    this.#readAsync(footerAt, FOOTER_BYTES, (bytes) => {
      let handles: readonly BlockHandle[] = [];
      try {
        const footer = bytes && decodeFooter(bytes, this.path);
        if (footer !== undefined) handles = [footer.filter, footer.index, footer.properties];
      } catch {
        // Opening the table reports it.
      }
      // The footer's own page is cached now.
      const pageStart = footerAt - (footerAt % PAGE_BYTES);
      const cold = handles.filter(
        ({ offset, length }) => length > 0 && offset < pageStart && offset + length < footerAt,
      );
      let left = cold.length;
      if (left === 0) done();
      for (const handle of cold) this.readBlockAsync(handle, () => --left === 0 && done());
    });
  }

  #readAsync(position: number, length: number, done: (bytes: Buffer | undefined) => void): void {
    const { counters } = this.#dependencies;
    const bytes = Buffer.allocUnsafeSlow(length);
    counters.asyncReads++;
    this.#opened().readAsync(bytes, position, (error, count) => {
      if (error || count !== length) return done(undefined);
      counters.bytesRead += count;
      done(bytes);
    });
  }

  #storedBytes({ offset, length }: BlockHandle): number {
    const total = length + BLOCK_TRAILER_BYTES;
    if (offset + total > this.#dependencies.sizeBytes) throw this.#damaged('block', 'has a block past its end', offset);
    return total;
  }

  /** The block as it is stored, with its trailer. */
  #readChecked(handle: BlockHandle): Buffer {
    const total = this.#storedBytes(handle);
    const raw = total <= SCRATCH_BYTES ? stored.bytes.subarray(0, total) : Buffer.allocUnsafeSlow(total);
    this.#read(raw, handle.offset);
    this.#check(raw, handle);
    return raw;
  }

  #check(raw: Buffer, { offset, length }: BlockHandle): void {
    const expected = raw.readUInt32LE(length + 1);
    const found = blockChecksum(this.#saltChecksum, offset, raw.subarray(0, length + 1));
    if (found !== expected)
      throw this.#damaged('block', `has a block with checksum ${found}, expected ${expected}`, offset);
    this.#dependencies.counters.blocksRead++;
  }

  /** Closes the descriptor; the next read opens it again. Nothing was written by it, so nothing is lost when that fails. */
  close(): void {
    const file = this.#file;
    this.#file = undefined;
    this.#ahead?.release();
    try {
      file?.close();
    } catch {
      // A failed close must not fail the read that is making room among the open files.
    }
  }

  get isOpen(): boolean {
    return this.#file !== undefined;
  }

  #unpack(raw: Buffer, { offset, length }: BlockHandle): Buffer {
    const bytes = raw.subarray(0, length);
    if (raw[length] !== CODEC_NONE) return this.#uncompress(raw[length] as number, bytes, offset);
    if (raw.length > SCRATCH_BYTES) return bytes;
    const own = Buffer.allocUnsafeSlow(length);
    own.set(bytes);
    return own;
  }

  #uncompress(codec: number, bytes: Buffer, offset: number): Buffer {
    try {
      return uncompress(codec, bytes);
    } catch (cause) {
      if ((cause as LsmError).code === 'LSM_INCOMPATIBLE_FORMAT') throw cause;
      throw this.#damaged('block', 'has a block that cannot be decoded', offset, cause);
    }
  }

  #opened(): File {
    if (this.#file !== undefined) return this.#file;
    const { fileSystem, onOpen } = this.#dependencies;
    try {
      this.#file = fileSystem.open(this.path, 'read');
    } catch (cause) {
      if (errorCode(cause) === 'ENOENT') throw this.#damaged('missing', 'is not there', 0, cause);
      throw ioError(cause, 'open', this.path);
    }
    onOpen?.();
    return this.#file;
  }

  #size(): number {
    const file = this.#opened();
    try {
      return file.size();
    } catch (cause) {
      throw ioError(cause, 'read the size of', this.path);
    }
  }

  #read(target: Buffer, position: number): void {
    const { latency, observed } = this.#dependencies;
    observed?.loader.observer?.reading(observed.table, position, target.length);
    const file = this.#opened();
    const startedMs = latency?.nowMs() ?? 0;
    let count: number;
    try {
      count = this.#ahead?.read(file, target, position) ?? file.read(target, position);
    } catch (cause) {
      throw ioError(cause, 'read', this.path);
    }
    latency?.noteSyncRead(startedMs, count);
    this.#dependencies.counters.bytesRead += count;
    if (count === target.length) return;
    const what = `read ${count} of ${target.length} bytes of ${this.path} at ${position}`;
    throw new LsmError('LSM_IO', what, { file: this.path, offset: position, kind: 'short-read' });
  }

  #damaged(kind: string, what: string, offset: number, cause?: unknown): LsmError {
    return new LsmError('LSM_CORRUPTION', `${this.path} ${what} (offset ${offset})`, {
      cause,
      file: this.path,
      offset,
      kind,
    });
  }
}
