/** Bytes that JavaScript builds for a script. They count against its limits, because a small table can encode to any size. */
import { newBytes, partOf, SHORT_BYTES } from '../resp/bytes.ts';
import { Buffer } from 'node:buffer';
import type { Machine } from './machine.ts';
import { VALUE_STEPS } from './stack.ts';

const FIRST_BYTES = 256;

export class Output {
  length = 0;
  readonly #machine: Machine;
  #buffer = newBytes(FIRST_BYTES);

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  get bytes(): Buffer {
    return partOf(this.#buffer, 0, this.length);
  }

  /** Text has one character per byte. Throws LimitExceeded. */
  add(piece: string | Uint8Array): void {
    const at = this.length;
    this.length += piece.length;
    this.#machine.spend(VALUE_STEPS / 4);
    if (this.length > this.#buffer.length) {
      this.#machine.mayHold(this.length);
      const larger = Buffer.allocUnsafe(2 * this.length);
      this.#buffer.copy(larger, 0, 0, at);
      this.#buffer = larger;
    }
    if (typeof piece !== 'string') this.#buffer.set(piece, at);
    else if (piece.length > SHORT_BYTES) Buffer.prototype.latin1Write.call(this.#buffer, piece, at, piece.length);
    else for (let i = 0; i < piece.length; i++) this.#buffer[at + i] = piece.charCodeAt(i);
  }
}
