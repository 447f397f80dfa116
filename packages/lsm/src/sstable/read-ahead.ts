/**
 * For sequential reads of a file. Reads many blocks at a time, because a call to the disk costs as much as a block's
 * checksum. Reads that are out of order go straight to the file.
 */
import { Buffer } from 'node:buffer';
import type { File } from '../file-system/file-system.ts';

const WINDOW_BYTES = 64 * 1024;
/** Fresh memory costs more than the calls that it saves: windows are used again. */
const SPARE_MAX = 16;
const spare: Buffer[] = [];

export class ReadAhead {
  #window: Buffer | undefined;
  #start = 0;
  #length = 0;
  /** Where the last read ended. */
  #next = 0;

  /** As `File.read`. */
  read(file: File, target: Buffer, position: number): number {
    const isNext = position === this.#next;
    this.#next = position + target.length;
    if (this.#holds(position)) return this.#give(target, position);
    if (!isNext || target.length > WINDOW_BYTES) return file.read(target, position);
    this.#length = 0;
    this.#window ??= spare.pop() ?? Buffer.allocUnsafeSlow(WINDOW_BYTES);
    this.#length = file.read(this.#window, position);
    this.#start = position;
    // If the disk returned less, read exactly this range, so that the caller gets the disk's own answer.
    return this.#holds(position) ? this.#give(target, position) : file.read(target, position);
  }

  release(): void {
    if (this.#window !== undefined && spare.length < SPARE_MAX) spare.push(this.#window);
    this.#window = undefined;
    this.#length = 0;
  }

  /** Whether the window holds all bytes from `position` up to `#next`. */
  #holds(position: number): boolean {
    return position >= this.#start && this.#next <= this.#start + this.#length;
  }

  #give(target: Buffer, position: number): number {
    const from = position - this.#start;
    (this.#window as Buffer).copy(target, 0, from, from + target.length);
    return target.length;
  }
}
