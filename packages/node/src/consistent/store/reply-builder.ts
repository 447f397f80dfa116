/** Encodes the reply of a long read in steps, and charges it to its transaction. */
import { Buffer } from 'node:buffer';
import {
  type LongRead,
  REPLY_BYTES_MAX,
  refuse,
  replyTooLarge,
  type RespProtocol,
  type RespValue,
  type Rest,
} from '@kvd/redis';
import type { Scope } from './scope.ts';

/** A reply up to this size is sent at once, so a failover cannot cut it off. */
export const FIRST_PIECE_BYTES: number = 8 * 1024 * 1024;
const READ_WORK_BYTES = 32 * 1024;

export class ReplyBuilder {
  isComplete = false;
  readonly #scope: Scope;
  readonly #read: LongRead;
  readonly #protocol: RespProtocol;
  #pieces: Buffer[] = [];
  #bytes = 0;

  constructor(scope: Scope, read: LongRead, protocol: RespProtocol) {
    this.#scope = scope;
    this.#read = read;
    this.#protocol = protocol;
  }

  /** Returns true once the reply is complete, or more than `bytesMax` are ready. After an error, the read is closed. */
  step(bytesMax: number): boolean {
    const { budget, sizes } = this.#scope;
    try {
      for (let i = 0; i < sizes.reads && !this.isComplete && this.#bytes <= bytesMax; i++) {
        const piece = this.#read.goOn(this.#protocol);
        // The elements of this call are encoded, and no longer in memory.
        budget.endCommand();
        budget.work(READ_WORK_BYTES);
        if (piece === undefined) continue;
        this.#pieces.push(piece.bytes);
        this.#bytes += piece.bytes.length;
        this.isComplete = piece.isLast;
        budget.keep(piece.bytes.length);
      }
    } catch (error) {
      this.close();
      throw error;
    }
    return this.isComplete || this.#bytes > bytesMax;
  }

  take(): Buffer {
    const bytes = Buffer.concat(this.#pieces);
    this.#scope.budget.keep(-this.#bytes);
    [this.#pieces, this.#bytes] = [[], 0];
    return bytes;
  }

  /** Reads on to the end. Throws Refused if the reply is too large for one piece. */
  *whole(): Rest<RespValue> {
    try {
      while (!this.step(REPLY_BYTES_MAX)) yield this.#scope.sizes.items;
      const bytes = this.take();
      return this.isComplete ? { kind: 'encoded', bytes } : refuse(replyTooLarge(REPLY_BYTES_MAX));
    } finally {
      this.close();
    }
  }

  close(): void {
    this.#read.close();
  }
}
