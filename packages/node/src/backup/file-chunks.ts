/** Feeds a stored file to the file transfer, one chunk for each step. */
import { Buffer } from 'node:buffer';
import type { File } from '@kvd/lsm';
import type { PieceSource } from '../peers/file-transfer.ts';

const CHUNK_BYTES = 1024 * 1024;

export interface StoredFile {
  readonly sizeBytes: number;
  readonly open: () => File;
}

export class FileChunks<Piece> implements PieceSource<Piece> {
  readonly #file: StoredFile;
  readonly #take: (chunk: Buffer) => Piece | undefined;
  #offset: number;
  #loaded: Buffer | Error = Buffer.alloc(0);

  /** `take` gets the chunks from the offset on, until it returns a piece. The chunk after the last is empty. */
  constructor(file: StoredFile, offset: number, take: (chunk: Buffer) => Piece | undefined) {
    this.#file = file;
    this.#offset = offset;
    this.#take = take;
  }

  whenLoaded(done: () => void): void {
    const settle = (loaded: Buffer | Error): void => {
      this.#loaded = loaded;
      done();
    };
    this.#read().then(settle, settle);
  }

  step(): Piece | undefined {
    if (!Buffer.isBuffer(this.#loaded)) throw this.#loaded;
    this.#offset += this.#loaded.length;
    return this.#take(this.#loaded);
  }

  async #read(): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(CHUNK_BYTES, this.#file.sizeBytes - this.#offset)));
    if (bytes.length === 0) return bytes;
    const file = this.#file.open();
    try {
      return await new Promise((resolve, reject) =>
        file.readAsync(bytes, this.#offset, (error, count) =>
          error === undefined ? resolve(bytes.subarray(0, count)) : reject(error),
        ),
      );
    } finally {
      file.close();
    }
  }
}
