/** Reads lines, bytes and arrays from a connection as they arrive, and counts the bytes that it has consumed. */

const LINE_BYTES_MAX = 64 * 1024;
const LINE_FEED = 0x0a;

export class RespReader {
  consumedBytes = 0;
  readonly #chunks: AsyncIterator<Buffer>;
  readonly #onData: () => void;
  #buffer: Buffer = Buffer.alloc(0);

  constructor(chunks: AsyncIterable<Buffer>, onData: () => void = () => {}) {
    this.#chunks = chunks[Symbol.asyncIterator]();
    this.#onData = onData;
  }

  /** Skips empty lines, which a primary sends to keep the connection alive while it prepares a snapshot. */
  async line(): Promise<string> {
    for (;;) {
      const line = this.#bufferedLine();
      if (line === undefined) await this.#fill(this.#buffer.length + 1);
      else if (line !== '') return line;
    }
  }

  /** At least one byte, and at most `lengthMax`. */
  async some(lengthMax: number): Promise<Buffer> {
    await this.#fill(1);
    return this.#take(Math.min(lengthMax, this.#buffer.length));
  }

  /** Throws SyntaxError if the stream holds something else. */
  async command(): Promise<Buffer[]> {
    return this.strings(lengthIn(this.#bufferedLine() || (await this.line()), '*'));
  }

  /** The next `count` bulk strings, or fewer once they have `bytesMax` together. */
  async strings(count: number, bytesMax = Infinity): Promise<Buffer[]> {
    const strings: Buffer[] = [];
    // Most are buffered completely, and should not cost a promise each.
    for (const end = this.consumedBytes + bytesMax; strings.length < count && this.consumedBytes < end;) {
      const length = lengthIn(this.#bufferedLine() ?? (await this.line()), '$');
      if (this.#buffer.length < length + 2) await this.#fill(length + 2);
      strings.push(this.#take(length + 2).subarray(0, length));
    }
    return strings;
  }

  #bufferedLine(): string | undefined {
    const end = this.#buffer.indexOf(LINE_FEED);
    if (end < 0 && this.#buffer.length > LINE_BYTES_MAX) throw new SyntaxError('a line of the reply is too long');
    return end < 0
      ? undefined
      : this.#take(end + 1)
          .toString('latin1')
          .trimEnd();
  }

  #take(length: number): Buffer {
    const bytes = this.#buffer.subarray(0, length);
    this.#buffer = this.#buffer.subarray(length);
    this.consumedBytes += length;
    return bytes;
  }

  async #fill(length: number): Promise<void> {
    const parts = this.#buffer.length === 0 ? [] : [this.#buffer];
    for (let size = this.#buffer.length; size < length;) {
      const { value, done } = await this.#chunks.next();
      if (done) throw new Error('the connection was closed');
      this.#onData();
      parts.push(value);
      size += value.length;
    }
    this.#buffer = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts);
  }
}

function lengthIn(line: string, prefix: string): number {
  const length = line[0] === prefix ? Number(line.slice(1)) : Number.NaN;
  if (Number.isSafeInteger(length) && length >= 0) return length;
  throw new SyntaxError(`the server sent ${JSON.stringify(line.slice(0, 40))} in place of a length`);
}
