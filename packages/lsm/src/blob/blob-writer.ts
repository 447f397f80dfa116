/** Writes the blob files of one job. They are durable once `finish` has returned and their directory is synced. */
import { Buffer } from 'node:buffer';
import { blobFileName } from '../file-system/file-names.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { ioError } from '../file-system/io-error.ts';
import { createUnfinished, nameFinished } from '../file-system/unfinished-files.ts';
import { type BlobMeta, decodeBlobFooter, encodeTail, RECORD_TRAILER_BYTES } from './blob-format.ts';

const BUFFER_BYTES = 256 * 1024;

export interface BlobOutputs {
  /** They are used in order. The last file takes all that is left. */
  readonly fileNumbers: readonly number[];
  readonly fileSizeBytes: number;
  readonly isRewritten?: boolean;
}

export interface BlobRecord {
  readonly id: number;
  readonly stored: Buffer;
  readonly codec: number;
  readonly checksum: number;
}

export class BlobWriter {
  readonly files: BlobMeta[] = [];
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #outputs: BlobOutputs;
  readonly #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
  #file: File | undefined;
  #ids: number[] = [];
  #offsets: number[] = [];
  #buffered = 0;
  #written = 0;

  constructor(fileSystem: FileSystem, directory: string, outputs: BlobOutputs) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#outputs = outputs;
  }

  /** Ids must ascend. Returns the record's offset in its file. Throws LSM_IO, LSM_NO_SPACE. */
  add({ id, stored, codec, checksum }: BlobRecord): number {
    const offset = this.#written + this.#buffered;
    this.#append(stored);
    this.#buffer[this.#buffered] = codec;
    this.#buffered = this.#buffer.writeUInt32LE(checksum, this.#buffered + 1);
    const end = this.#written + this.#buffered;
    this.#ids.push(id);
    this.#offsets.push(offset);
    const { fileNumbers, fileSizeBytes } = this.#outputs;
    if (end >= fileSizeBytes && this.files.length + 1 < fileNumbers.length) this.finish();
    return offset;
  }

  /** Ends the current file, if there is one. Throws as `add`. */
  finish(): void {
    if (this.#ids.length === 0) return;
    const { isRewritten = false } = this.#outputs;
    const tail = encodeTail(this.#ids, this.#offsets, { recordBytes: this.#written + this.#buffered, isRewritten });
    this.#append(tail);
    this.#flush();
    this.#use((file) => file.syncNow());
    this.#use((file) => file.close());
    this.#guard(() => nameFinished(this.#fileSystem, this.#directory, this.#name));
    this.files.push({ number: this.#number, sizeBytes: this.#written, ...decodeBlobFooter(tail) });
    [this.#file, this.#ids, this.#offsets, this.#written] = [undefined, [], [], 0];
  }

  /** For a job that has failed. Its owner removes the files. */
  abandon(): void {
    try {
      this.#file?.close();
    } catch {
      // The job's own error matters more.
    }
  }

  get #number(): number {
    return this.#outputs.fileNumbers[this.files.length] as number;
  }

  get #name(): string {
    return blobFileName(this.#number);
  }

  /** Leaves space for a trailer in the buffer. */
  #append(bytes: Buffer): void {
    const needed = bytes.length + RECORD_TRAILER_BYTES;
    if (this.#buffered + needed > BUFFER_BYTES) this.#flush();
    if (needed > BUFFER_BYTES) this.#write(bytes);
    else this.#buffered += bytes.copy(this.#buffer, this.#buffered);
  }

  #flush(): void {
    if (this.#buffered > 0) this.#write(this.#buffer.subarray(0, this.#buffered));
    this.#buffered = 0;
  }

  #write(bytes: Buffer): void {
    this.#use((file) => file.write(bytes, this.#written));
    this.#written += bytes.length;
  }

  #use(call: (file: File) => void): void {
    this.#guard(() => {
      this.#file ??= createUnfinished(this.#fileSystem, this.#directory, this.#name);
      call(this.#file);
    });
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      throw ioError(error, 'write', `${this.#directory}/${this.#name}`);
    }
  }
}
