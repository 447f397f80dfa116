/**
 * One connection to a node: commands go out, and their replies come back in the same order. It does not use node-redis,
 * because loading that client takes longer than most commands of kvctl.
 */
import { connect, isIP, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectSecurely } from 'node:tls';
import { ErrorReply, ReplyDecoder } from './reply-decoder.ts';
import { type ClientTls, secureContextOf } from './tls-files.ts';

export { ErrorReply };

type Word = string | Buffer;

interface Waiting {
  resolve(reply: unknown): void;
  reject(error: Error): void;
}

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** The TLS settings. If absent, the connection is not encrypted. */
  readonly tls?: ClientTls | undefined;
}

/** Opens a socket. It buffers writes until it is connected and, with TLS, until the server is verified. */
export function openSocket({ host, port, tls }: Endpoint): Socket {
  if (tls === undefined) return connect({ host, port, noDelay: true });
  return connectSecurely({
    host,
    port,
    secureContext: secureContextOf(tls),
    ...(isIP(host) === 0 && { servername: host }),
  }).setNoDelay(true);
}

/**
 * The interval of the keep-alive timer. A `Wire` is silent for at most two intervals, which is less than the shortest
 * idle `timeout` of a server, one second.
 */
const KEEP_OPEN_MS = 400;

/** Calls `ping` at short intervals until the socket closes, because servers and firewalls close idle connections. */
export function keepOpen(socket: Duplex, ping: () => void): void {
  const timer = setInterval(ping, KEEP_OPEN_MS).unref();
  socket.once('close', () => clearInterval(timer));
}

export class Wire {
  readonly #socket: Duplex;
  readonly #decoder = new ReplyDecoder((reply) => this.#settle(reply));
  /** The commands that were sent and still wait for their replies, oldest first. */
  readonly #waiting: Waiting[] = [];
  #failure: Error | undefined;
  #isCorked = false;
  #wasUsed = false;
  /**
   * True between MULTI and EXEC or DISCARD. No keep-alive PING is sent while it is true, because the PING would become
   * part of the transaction.
   */
  #isInTransaction = false;

  constructor(target: Endpoint, socket: Duplex = openSocket(target)) {
    this.#socket = socket
      .on('data', (chunk: Buffer) => this.#decode(chunk))
      .on('error', (error) => this.#fail(error))
      .on('close', () => this.#fail(new Error('Socket closed')));
    keepOpen(socket, () => this.#pingIfIdle());
  }

  /** False once the connection is lost. A `Wire` does not reconnect. */
  get isOpen(): boolean {
    return this.#failure === undefined;
  }

  /** Rejects with ErrorReply if the node replies with an error, or with the connection's error if there is no reply. */
  send(words: readonly Word[]): Promise<unknown> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const [name] = words;
    this.#wasUsed = true;
    this.#isInTransaction = name === 'MULTI' || (this.#isInTransaction && name !== 'EXEC' && name !== 'DISCARD');
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#cork();
      for (const part of encode(words)) this.#socket.write(part);
    });
  }

  close(): void {
    this.#socket.destroy();
    this.#fail(new Error('Socket closed'));
  }

  #pingIfIdle(): void {
    const isIdle = !this.#wasUsed && this.#waiting.length === 0 && !this.#isInTransaction;
    this.#wasUsed = false;
    if (isIdle) this.send(['PING']).catch(() => {});
  }

  /** Combines the commands that are sent in one turn of the event loop into one write. */
  #cork(): void {
    if (this.#isCorked) return;
    this.#isCorked = true;
    this.#socket.cork();
    process.nextTick(() => {
      this.#isCorked = false;
      this.#socket.uncork();
    });
  }

  #decode(chunk: Buffer): void {
    try {
      this.#decoder.write(chunk);
    } catch (error) {
      this.#fail(error as Error);
      this.#socket.destroy();
    }
  }

  #settle(reply: unknown): void {
    const waiting = this.#waiting.shift();
    if (reply instanceof ErrorReply) waiting?.reject(reply);
    else waiting?.resolve(reply);
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const { reject } of this.#waiting.splice(0)) reject(this.#failure);
  }
}

/** The pieces of a command in RESP. A buffer is a piece of its own, so that a large value is not copied. */
function encode(words: readonly Word[]): readonly Word[] {
  const pieces: Word[] = [];
  let text = `*${words.length}\r\n`;
  for (const word of words) {
    text += `$${Buffer.byteLength(word)}\r\n`;
    if (typeof word === 'string') text += `${word}\r\n`;
    else {
      pieces.push(text, word);
      text = '\r\n';
    }
  }
  pieces.push(text);
  return pieces;
}
