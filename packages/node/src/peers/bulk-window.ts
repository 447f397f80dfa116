/**
 * Bounds the bytes of background messages that a peer has not read yet. The buffers of two sockets hold megabytes, and a
 * small message cannot pass what is in them.
 *
 * The sender follows such bytes with a mark: a ping that holds their total, negated. A node of any release echoes a
 * ping when it reads it.
 */
import { CHUNK_BYTES } from './frames/frame.ts';

const WINDOW_BYTES = 2 * CHUNK_BYTES;
/** The window grows with the distance, so that it can fill a link of 1 Gbit/s. */
const BYTES_PER_MS = 125_000;

export class BulkWindow {
  #sentBytes = 0;
  #markedBytes = 0;
  #readBytes = 0;

  isOpen(roundTripMs = 0): boolean {
    return this.#sentBytes - this.#readBytes < WINDOW_BYTES + Math.floor(roundTripMs) * BYTES_PER_MS;
  }

  /** Returns the mark to send, if one is due. */
  sent(bytes: number): number | undefined {
    this.#sentBytes += bytes;
    if (this.#sentBytes - this.#markedBytes < CHUNK_BYTES / 2) return undefined;
    this.#markedBytes = this.#sentBytes;
    return this.unechoedMark;
  }

  get unechoedMark(): number | undefined {
    return this.#markedBytes > this.#readBytes ? -this.#markedBytes : undefined;
  }

  echoed(mark: number): void {
    this.#readBytes = Math.max(this.#readBytes, -mark);
  }
}
