/** Builds RDB's lengths and strings in a growing buffer: the counterpart of rdb-cursor.ts. */
import { Buffer } from 'node:buffer';

export class RdbBuilder {
  sizeBytes = 0;
  #buffer: Buffer = Buffer.allocUnsafe(256);

  /** Valid until the next write. */
  get view(): Buffer {
    return this.#buffer.subarray(0, this.sizeBytes);
  }

  byte(value: number): this {
    const at = this.#reserve(1);
    this.#buffer[at] = value;
    return this;
  }

  bytes(bytes: Uint8Array): this {
    const at = this.#reserve(bytes.length);
    this.#buffer.set(bytes, at);
    return this;
  }

  /** Unsigned, little-endian, of 1 to 6 bytes. */
  integer(value: number, widthBytes: number): this {
    const at = this.#reserve(widthBytes);
    this.#buffer.writeUIntLE(value, at, widthBytes);
    return this;
  }

  /** Little-endian, in two's complement. */
  int64(value: number | bigint): this {
    const at = this.#reserve(8);
    this.#buffer.writeBigInt64LE(BigInt.asIntN(64, BigInt(value)), at);
    return this;
  }

  double(value: number): this {
    const at = this.#reserve(8);
    this.#buffer.writeDoubleLE(value, at);
    return this;
  }

  /** A negative value is stored in two's complement. */
  length(value: number | bigint): this {
    const small = Number(value);
    if (small >= 0 && small < 0x40) return this.byte(small);
    if (small >= 0 && small < 0x4000) return this.byte(0x40 | (small >> 8)).byte(small & 0xff);
    const at = this.byte(0x81).#reserve(8);
    this.#buffer.writeBigUInt64BE(BigInt.asUintN(64, BigInt(value)), at);
    return this;
  }

  string(bytes: Uint8Array): this {
    return this.length(bytes.length).bytes(bytes);
  }

  /** Returns the offset of the new bytes. It may replace the buffer. */
  #reserve(length: number): number {
    const at = this.sizeBytes;
    this.sizeBytes += length;
    if (this.sizeBytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.sizeBytes, 2 * this.#buffer.length));
      this.#buffer.copy(larger, 0, 0, at);
      this.#buffer = larger;
    }
    return at;
  }
}
