/**
 * What the readers of tables and blob files share. The descriptor is opened at the first read and may be closed between
 * any two. The next read opens the file again, so a bound on open files never ends an iterator.
 */
import { Buffer } from 'node:buffer';
import { CODEC_SNAPPY, uncompress } from '../encoding/compression.ts';
import { decodeSnappy, Scratch } from '../encoding/snappy-decoder.ts';
import { LsmError } from '../errors.ts';
import { COLD_READ } from '../reads/cold-read.ts';
import type { PageLoader, TableOnDisk } from '../reads/page-loader.ts';
import { ReadAhead } from '../sstable/read-ahead.ts';
import type { ReadCounters } from '../sstable/read-counters.ts';
import { errorCode } from './file-error.ts';
import type { File, FileSystem } from './file-system.ts';
import { ioError } from './io-error.ts';

export interface ImmutableFileDependencies {
  readonly fileSystem: FileSystem;
  readonly path: string;
  /** As the MANIFEST states it. */
  readonly sizeBytes: number;
  readonly counters: ReadCounters;
  /** The observer of this loader is told of each read that would wait for the disk, and may prevent it. */
  readonly observed?: { readonly loader: PageLoader; readonly table: TableOnDisk } | undefined;
  /** For callers that read the whole file once, such as compactions. */
  readonly readsAhead?: boolean;
  /** Called each time that the file has been opened. */
  readonly onOpen?: () => void;
}

/** Up to this many bytes are read and decoded in memory that all files share. Reads are synchronous, so that is safe. */
export const SCRATCH_BYTES: number = 64 * 1024;
const stored = new Scratch(SCRATCH_BYTES);
const decoded = new Scratch(SCRATCH_BYTES);

/** Memory that is valid until the next call. */
export function borrowBytes(length: number): Buffer {
  return length <= SCRATCH_BYTES ? stored.first(length) : Buffer.allocUnsafeSlow(length);
}

export function isBorrowed({ buffer }: Buffer): boolean {
  return buffer === stored.view.buffer || buffer === decoded.view.buffer;
}

export abstract class ImmutableFile {
  readonly path: string;
  protected readonly dependencies: ImmutableFileDependencies;
  readonly #ahead: ReadAhead | undefined;
  #file: File | undefined;

  constructor(dependencies: ImmutableFileDependencies) {
    this.path = dependencies.path;
    this.dependencies = dependencies;
    this.#ahead = dependencies.readsAhead === true ? new ReadAhead() : undefined;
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

  /** Undefined while the file is closed. */
  get descriptor(): File | undefined {
    return this.#file;
  }

  protected checkSize(): void {
    const [found, { sizeBytes }] = [this.#size(), this.dependencies];
    if (found !== sizeBytes) throw this.corrupted('size', `has ${found} bytes, expected ${sizeBytes}`, 0);
  }

  /** Decodes the first bytes of the borrowed memory, valid until the next call. Undefined if `uncompress` has to do it. */
  protected uncompressBorrowed(codec: number, length: number): Buffer | undefined {
    const decodedLength = codec === CODEC_SNAPPY ? decodeSnappy(stored, length, decoded) : -1;
    if (decodedLength < 0) return undefined;
    this.dependencies.counters.bytesDecompressed += decodedLength;
    return decoded.first(decodedLength);
  }

  protected uncompress(codec: number, bytes: Buffer, offset: number): Buffer {
    try {
      const plain = uncompress(codec, bytes);
      this.dependencies.counters.bytesDecompressed += plain.length;
      return plain;
    } catch (cause) {
      if ((cause as LsmError).code === 'LSM_INCOMPATIBLE_FORMAT') throw cause;
      throw this.corrupted('block', 'has a block that cannot be decoded', offset, cause);
    }
  }

  #opened(): File {
    if (this.#file !== undefined) return this.#file;
    const { fileSystem, onOpen } = this.dependencies;
    try {
      this.#file = fileSystem.open(this.path, 'read');
    } catch (cause) {
      if (errorCode(cause) === 'ENOENT') throw this.corrupted('missing', 'is not there', 0, cause);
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

  protected read(target: Buffer, position: number): void {
    if (!this.readUnlessCold(target, position)) throw COLD_READ;
  }

  /** Returns false if the observer has ended a read that would wait for the disk. */
  protected readUnlessCold(target: Buffer, position: number): boolean {
    const { observed } = this.dependencies;
    const observer = observed?.loader.observer;
    let count = this.#readOnce(target, position, observer === undefined);
    if (count === undefined) {
      const { table } = observed as NonNullable<typeof observed>;
      if (observer?.missed({ table, from: position, until: position + target.length, startedBy: this })) return false;
      count = this.#readOnce(target, position, true) as number;
    }
    this.dependencies.counters.bytesRead += count;
    if (count === target.length) return true;
    const what = `read ${count} of ${target.length} bytes of ${this.path} at ${position}`;
    throw new LsmError('LSM_IO', what, { file: this.path, offset: position, kind: 'short-read' });
  }

  #readOnce(target: Buffer, position: number, mayWait: boolean): number | undefined {
    const file = this.#file ?? this.#opened();
    try {
      if (!mayWait) return file.tryRead(target, position);
      return this.#ahead?.read(file, target, position) ?? file.read(target, position);
    } catch (cause) {
      throw ioError(cause, 'read', this.path);
    }
  }

  protected corrupted(kind: string, what: string, offset: number, cause?: unknown): LsmError {
    return new LsmError('LSM_CORRUPTION', `${this.path} ${what} (offset ${offset})`, {
      cause,
      file: this.path,
      offset,
      kind,
    });
  }
}
