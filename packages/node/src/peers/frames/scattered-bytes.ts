/** A long message that refers to the byte strings in it. A copy of them would double the memory of a large request. */
import { Buffer } from 'node:buffer';
import { ByteWriter } from '@kvd/replication/internal';

/** A shorter string takes no more memory than a reference to it. */
const SHARED_BYTES_MIN = 64;

export type MessageBytes = Uint8Array | ScatteredBytes;

/** Its `length` and `finish` leave the shared strings out. They must not change until the message is sent. */
export class ScatteringWriter extends ByteWriter {
  readonly shared: Uint8Array[] = [];
  /** For each shared string, how many of the writer's own bytes come before it. */
  readonly offsets: number[] = [];
  sharedBytes = 0;

  override sized(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  override raw(bytes: Uint8Array): void {
    if (bytes.length < SHARED_BYTES_MIN) return super.raw(bytes);
    this.shared.push(bytes);
    this.offsets.push(this.length);
    this.sharedBytes += bytes.length;
  }
}

/** It can be read once, from its start. */
export class ScatteredBytes {
  readonly length: number;
  readonly #pieces: Iterator<Uint8Array>;
  #piece: Uint8Array = Buffer.alloc(0);

  /** The message begins at `start` of the writer's own bytes. */
  constructor(writer: ScatteringWriter, start: number) {
    this.length = writer.length + writer.sharedBytes - start;
    this.#pieces = piecesOf(writer, start);
  }

  /** Fills the target with the next bytes, and returns it. */
  read(target: Uint8Array): Uint8Array {
    for (let at = 0; at < target.length;) {
      if (this.#piece.length === 0) this.#piece = this.#pieces.next().value as Uint8Array;
      const count = Math.min(this.#piece.length, target.length - at);
      target.set(this.#piece.subarray(0, count), at);
      this.#piece = this.#piece.subarray(count);
      at += count;
    }
    return target;
  }
}

function* piecesOf(writer: ScatteringWriter, start: number): Generator<Uint8Array> {
  const own = writer.finish();
  for (const [i, offset] of writer.offsets.entries()) {
    yield own.subarray(writer.offsets[i - 1] ?? start, offset);
    yield writer.shared[i] as Uint8Array;
  }
  yield own.subarray(writer.offsets.at(-1) ?? start);
}
