/** The bytes of JSON's syntax, and a buffer that text is written to. */
import { Buffer } from 'node:buffer';
import type { Meter } from './limits.ts';

export const QUOTE = 0x22;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const BACKSLASH = 0x5c;
export const OPEN_ARRAY = 0x5b;
export const CLOSE_ARRAY = 0x5d;
export const OPEN_OBJECT = 0x7b;
export const CLOSE_OBJECT = 0x7d;

/** A loop copies fewer bytes faster than a native call. */
const NATIVE_COPY_BYTES = 64;

export function opens(byte: number | undefined): boolean {
  return byte === OPEN_ARRAY || byte === OPEN_OBJECT;
}

export function closes(byte: number | undefined): boolean {
  return byte === CLOSE_ARRAY || byte === CLOSE_OBJECT;
}

/** The canonical text of a string. */
export function quoted(string: string): Buffer {
  return Buffer.from(JSON.stringify(string));
}

export class TextBuilder {
  /** Lowering it drops the last bytes. */
  length = 0;
  readonly #meter: Meter;
  #buffer: Buffer;

  constructor(meter: Meter, expectedBytes: number) {
    meter.borrow(expectedBytes);
    this.#meter = meter;
    this.#buffer = Buffer.allocUnsafe(expectedBytes);
  }

  /** Valid until the next write. */
  get view(): Buffer {
    return this.#buffer.subarray(0, this.length);
  }

  get last(): number | undefined {
    return this.#buffer[this.length - 1];
  }

  byte(byte: number): void {
    this.#reserve(1)[this.length++] = byte;
  }

  copy(source: Buffer, start = 0, end: number = source.length): void {
    const buffer = this.#reserve(end - start);
    if (end - start >= NATIVE_COPY_BYTES) source.copy(buffer, this.length, start, end);
    else for (let from = start, to = this.length; from < end;) buffer[to++] = source[from++] as number;
    this.length += end - start;
  }

  write(text: string): void {
    this.length += this.#reserve(Buffer.byteLength(text)).write(text, this.length);
  }

  #reserve(bytes: number): Buffer {
    if (this.length + bytes <= this.#buffer.length) return this.#buffer;
    const capacity = Math.ceil(1.5 * this.length) + bytes + 64;
    this.#meter.borrow(capacity - this.#buffer.length);
    this.#buffer = Buffer.concat([this.view], capacity);
    return this.#buffer;
  }
}
