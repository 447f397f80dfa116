/** A RESP2 client that costs little, for real and simulated sockets. It sends one pipeline at a time, and skips values. */

export type Command = readonly (string | number)[];
/** Opens a connection, and returns the function that writes to it. */
export type Dial = (received: (chunk: Buffer) => void, closed: () => void) => (bytes: Buffer) => void;

const [LF, MINUS, BULK, ARRAY, ZERO] = [0x0a, 0x2d, 0x24, 0x2a, 0x30];
const NOTHING: Buffer = Buffer.alloc(0);
const KEPT_BYTES = 256 * 1024;

export interface Pipeline {
  readonly commands: number;
  readonly bytes: Buffer;
}

export function encodePipeline(commands: readonly Command[]): Pipeline {
  const encode = (argument: string | number): string => `$${`${argument}`.length}\r\n${argument}\r\n`;
  const text = commands.map((args) => `*${args.length}\r\n${args.map(encode).join('')}`).join('');
  return { commands: commands.length, bytes: Buffer.from(text) };
}

export class Client {
  readonly #write: (bytes: Buffer) => void;
  #pending: PromiseWithResolvers<string> | undefined;
  #valuesLeft = 0;
  #skippedBytes = 0;
  #partialLine = NOTHING;
  #text = '';
  #error: string | undefined;

  constructor(dial: Dial) {
    this.#write = dial(
      (chunk) => this.#received(chunk),
      () => this.#pending?.reject(new Error('the server closed the connection')),
    );
  }

  /** Resolves with the start of the encoded replies, or rejects with the first error among them. Arguments are ASCII. */
  send(commands: readonly Command[]): Promise<string> {
    return this.sendEncoded(encodePipeline(commands));
  }

  sendEncoded({ commands, bytes }: Pipeline): Promise<string> {
    [this.#valuesLeft, this.#text, this.#error] = [commands, '', undefined];
    this.#pending = Promise.withResolvers();
    this.#write(bytes);
    return this.#pending.promise;
  }

  /** For a command that replies with JSON or an integer. */
  async ask<Reply>(...command: Command): Promise<Reply> {
    const text = await this.send([command]);
    return JSON.parse(text.slice(text.startsWith(':') ? 1 : text.indexOf('\n')));
  }

  #received(chunk: Buffer): void {
    if (this.#text.length < KEPT_BYTES) this.#text += chunk.toString('latin1');
    const bytes = this.#partialLine.length > 0 ? Buffer.concat([this.#partialLine, chunk]) : chunk;
    let at = this.#skippedBytes;
    for (let end = bytes.indexOf(LF, at); end >= 0; end = bytes.indexOf(LF, at)) {
      const type = bytes[at];
      if (type === MINUS) this.#error ??= bytes.toString('latin1', at + 1, end - 1);
      const hasSize = (type === BULK || type === ARRAY) && bytes[at + 1] !== MINUS;
      let size = 0;
      for (let i = at + 1; hasSize && i < end - 1; i++) size = 10 * size + (bytes[i] as number) - ZERO;
      this.#valuesLeft += (type === ARRAY ? size : 0) - 1;
      at = end + 1 + (type === BULK && hasSize ? size + 2 : 0);
    }
    this.#skippedBytes = Math.max(0, at - bytes.length);
    this.#partialLine = at < bytes.length ? Buffer.from(bytes.subarray(at)) : NOTHING;
    if (this.#valuesLeft > 0 || this.#skippedBytes > 0) return;
    if (this.#error === undefined) this.#pending?.resolve(this.#text);
    else this.#pending?.reject(new Error(this.#error));
  }
}

/** The other clients. Each request takes an idle connection, so that none waits behind an earlier one. */
export class Bystanders {
  readonly #dial: Dial;
  readonly #idle: Client[];
  #sent = 0;

  constructor(dial: Dial, connections: number) {
    this.#dial = dial;
    this.#idle = Array.from({ length: connections }, () => new Client(dial));
  }

  /** Sends GET and SET in turn, on keys that nobody else uses. */
  async request(): Promise<void> {
    const [client, sent] = [this.#idle.pop() ?? new Client(this.#dial), this.#sent++];
    const key = `mine:${(sent * 7919) % 201}`;
    await client.send([sent % 2 === 0 ? ['GET', key] : ['SET', key, sent]]);
    this.#idle.push(client);
  }
}
