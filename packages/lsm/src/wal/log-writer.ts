/**
 * Writes one log: records are framed into a group buffer and reach the file with one write for the whole group. A log
 * that exists is never appended to, and one whose write or sync failed is never touched again.
 *
 *   0 ────── durable ────── written ────── end
 *            on disk        in the file    in the group buffer up to here
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import type { Done, File } from '../file-system/file-system.ts';
import {
  encodeLogHeader,
  LOG_HEADER_BYTES,
  LOG_NUMBER_MAX,
  type LogHeader,
  RECORD_BATCH,
  RECORD_HEADER_BYTES,
  writeRecordHeader,
} from './log-format.ts';

/** A record above this is written apart: copying it first would cost more than a second write. */
const APART_BYTES = 256 * 1024;
/** A group above this does not wait for the end of the turn. */
export const GROUP_BYTES_MAX = 1024 * 1024;
const GROUP_BUFFER_BYTES = 128 * 1024;
const EXTENSION_BYTES = 64 * 1024;
const EMPTY = Buffer.alloc(0);

/** The buffer in which groups are framed; one for all logs of an engine. */
export class GroupBuffer {
  bytes: Buffer;
  view: DataView;

  constructor(sizeBytes: number = GROUP_BUFFER_BYTES) {
    this.bytes = Buffer.allocUnsafeSlow(Math.max(sizeBytes, RECORD_HEADER_BYTES));
    this.view = new DataView(this.bytes.buffer, this.bytes.byteOffset);
  }

  /** Makes space for `length` bytes, and keeps the first `used`. */
  reserve(length: number, used: number): void {
    if (length <= this.bytes.length) return;
    const grown = Buffer.allocUnsafeSlow(Math.max(length, this.bytes.length * 2));
    grown.set(this.bytes.subarray(0, used), 0);
    this.bytes = grown;
    this.view = new DataView(grown.buffer, grown.byteOffset);
  }
}

export class LogWriter {
  readonly logNumber: number;
  readonly #file: File;
  readonly #group: GroupBuffer;
  #groupLength = 0;
  #written = 0;
  #durable = 0;
  #extendedTo = 0;
  /** `durable` as the last framed record tells it. */
  #told = 0;

  /** `file` must be new and empty. The header is written at once. */
  constructor(file: File, header: LogHeader, group: GroupBuffer) {
    if (header.logNumber > LOG_NUMBER_MAX) throw new RangeError(`log number ${header.logNumber}`);
    this.logNumber = header.logNumber;
    this.#file = file;
    this.#group = group;
    file.write(encodeLogHeader(header), 0);
    this.#written = LOG_HEADER_BYTES;
  }

  /** Length of the log once the group is written. */
  get end(): number {
    return this.#written + this.#groupLength;
  }

  get written(): number {
    return this.#written;
  }

  get durable(): number {
    return this.#durable;
  }

  get groupLength(): number {
    return this.#groupLength;
  }

  /** True if no record mentions the last sync yet. That is when the idle marker is needed. */
  get durableUntold(): boolean {
    return this.#durable > this.#told;
  }

  /** Frames a batch. It reaches the file with the next `writeGroup`; a large one at once, the group before it. */
  appendBatch(payload: Buffer, firstSequence: number, count: number): void {
    if (payload.length > APART_BYTES) this.#writeApart(payload, firstSequence, count);
    else this.#frame(RECORD_BATCH, payload, firstSequence, count);
  }

  /** Frames a record that has no payload: marker, seal, clean shutdown. */
  appendMark(kind: number, nextSequence: number): void {
    this.#frame(kind, EMPTY, nextSequence, 0);
  }

  /** One write for all that was framed. A log that threw here must not be used again. */
  writeGroup(): void {
    if (this.#groupLength === 0) return;
    this.#file.write(this.#group.bytes.subarray(0, this.#groupLength), this.#written);
    this.#written += this.#groupLength;
    this.#groupLength = 0;
  }

  /** Makes durable what is written now. Never called again after an error. */
  sync(done: Done): void {
    const target = this.#written;
    this.#file.sync((error) => {
      if (error === undefined) this.#durable = target;
      done(error);
    });
  }

  /** Like `sync`, on the calling thread. `done` runs before this returns. */
  syncNow(done: Done): void {
    if (this.#written >= this.#extendedTo) this.#extend();
    try {
      this.#file.syncNow();
    } catch (error) {
      return done(error as Error);
    }
    this.#durable = this.#written;
    done();
  }

  close(): void {
    this.#file.close();
  }

  /** A sync need not write the file's metadata while its size stays the same. The added bytes read as zeros. */
  #extend(): void {
    this.#extendedTo = this.#written + EXTENSION_BYTES;
    try {
      this.#file.truncate(this.#extendedTo);
    } catch {
      // The file then grows with each write. If the disk has failed, the sync reports that.
    }
  }

  #frame(kind: number, payload: Buffer, firstSequence: number, count: number): void {
    const at = this.#groupLength;
    const end = at + RECORD_HEADER_BYTES + payload.length;
    this.#group.reserve(end, at);
    const { bytes, view } = this.#group;
    writeRecordHeader(view, at, this.#fields(kind, firstSequence, count), payload.length);
    bytes.set(payload, at + RECORD_HEADER_BYTES);
    view.setUint32(at, crc32(bytes.subarray(at + 4, end)), true);
    this.#groupLength = end;
  }

  #writeApart(payload: Buffer, firstSequence: number, count: number): void {
    this.writeGroup();
    const { bytes, view } = this.#group;
    const header = bytes.subarray(0, RECORD_HEADER_BYTES);
    writeRecordHeader(view, 0, this.#fields(RECORD_BATCH, firstSequence, count), payload.length);
    view.setUint32(0, crc32(payload, crc32(header.subarray(4))), true);
    this.#file.write(header, this.#written);
    this.#file.write(payload, this.#written + RECORD_HEADER_BYTES);
    this.#written += RECORD_HEADER_BYTES + payload.length;
  }

  #fields(kind: number, firstSequence: number, count: number) {
    this.#told = this.#durable;
    return { logNumber: this.logNumber, offset: this.end, kind, firstSequence, count, durableUpTo: this.#durable };
  }
}
