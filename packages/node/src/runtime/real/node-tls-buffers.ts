/**
 * Bounds the memory of TLS clients. Node.js keeps a buffer as large as the largest write of a TLS socket until the socket
 * closes, so thousands of pooled connections would each keep their largest reply.
 *
 * The clients share a fixed amount of memory. A connection's buffer grows while some of that is free, and to one record
 * while the process has memory to spare. Otherwise the connection writes in pieces that fit the buffer it has, which takes a
 * turn of the event loop for each piece.
 */
import { Buffer } from 'node:buffer';
import type { Writable } from 'node:stream';

/** With the overhead of a record, this fits the buffer of 1 KiB that every socket has. */
export const PIECE_BYTES_LEAST = 1000;
/** The same for the next size that Node.js allocates, which is 16 KiB. */
const RECORD_BYTES = 16_000;

export interface TlsMemory {
  /** For all clients together. */
  readonly shareBytes: number;
  /** What a connection takes before its buffer has grown. */
  readonly connectionBytes: number;
  /** The process has memory to spare below this size. */
  readonly spareBelowBytes: number;
}

export class TlsBuffers {
  readonly #memory: TlsMemory;
  #freeBytes: number;

  constructor(memory: TlsMemory) {
    this.#memory = memory;
    this.#freeBytes = memory.shareBytes;
  }

  /** Counts the socket until it closes, and splits the writes for which its buffer may not grow. */
  add(socket: Writable): void {
    const writeWhole = socket._write;
    let pieceBytes = PIECE_BYTES_LEAST;
    const writePieces: Writable['_write'] = (chunk: Buffer, encoding, done) => {
      if (chunk.length <= pieceBytes) return writeWhole.call(socket, chunk, encoding, done);
      writeWhole.call(socket, chunk.subarray(0, pieceBytes), encoding, (error) => {
        if (error || socket.destroyed) done(error);
        else writePieces(chunk.subarray(pieceBytes), encoding, done);
      });
    };
    socket._write = (chunk: Buffer, encoding, done) => {
      if (chunk.length > pieceBytes) pieceBytes = this.#grow(pieceBytes, chunk.length);
      writePieces(chunk, encoding, done);
    };
    socket._writev = writeJoined;
    this.#freeBytes -= this.#memory.connectionBytes + pieceBytes;
    socket.on('close', () => (this.#freeBytes += this.#memory.connectionBytes + pieceBytes));
  }

  /** Returns the size that the buffer may have, and counts its growth. */
  #grow(bytes: number, wantedBytes: number): number {
    let allowed = Math.max(wantedBytes, RECORD_BYTES);
    if (allowed - bytes > this.#freeBytes) {
      const mayHaveRecord = bytes < RECORD_BYTES && process.memoryUsage.rss() < this.#memory.spareBelowBytes;
      allowed = mayHaveRecord ? RECORD_BYTES : bytes;
    }
    this.#freeBytes -= allowed - bytes;
    return allowed;
  }
}

function writeJoined(this: Writable, ...[chunks, done]: Parameters<NonNullable<Writable['_writev']>>): void {
  this._write(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)), 'buffer' as BufferEncoding, done);
}
