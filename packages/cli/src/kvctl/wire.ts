/**
 * One connection to a node: words go out, replies come back in the same order. Only what encodes and decodes is taken from
 * node-redis: loading the several hundred commands of its client would take longer than most commands of kvctl.
 */
import { connect, isIP, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectSecurely } from 'node:tls';
import { BasicCommandParser } from '@redis/client/dist/lib/client/parser.js';
import { ErrorReply } from '@redis/client/dist/lib/errors.js';
import { Decoder, RESP_TYPES } from '@redis/client/dist/lib/RESP/decoder.js';
import encoder from '@redis/client/dist/lib/RESP/encoder.js';
import { type ClientTls, secureContextOf } from './tls-files.ts';

export { BasicCommandParser, ErrorReply };

type Word = string | Buffer;

interface Waiting {
  resolve(reply: unknown): void;
  reject(error: Error): void;
}

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** Absent: plain text. */
  readonly tls?: ClientTls | undefined;
}

/** What is written to the socket leaves once it is connected, and under TLS once the server is verified. */
export function openSocket({ host, port, tls }: Endpoint): Socket {
  if (tls === undefined) return connect({ host, port, noDelay: true });
  return connectSecurely({
    host,
    port,
    secureContext: secureContextOf(tls),
    ...(isIP(host) === 0 && { servername: host }),
  }).setNoDelay(true);
}

/** A server's `timeout` is at least one second. A `Wire` is silent for at most two of these intervals. */
const KEEP_OPEN_MS = 400;

/** Calls `ping` at short intervals until the socket closes, because servers and firewalls close idle connections. */
export function keepOpen(socket: Duplex, ping: () => void): void {
  const timer = setInterval(ping, KEEP_OPEN_MS).unref();
  socket.once('close', () => clearInterval(timer));
}

export class Wire {
  readonly #socket: Duplex;
  readonly #decoder: Decoder;
  /** One for each command that was sent and not answered, the oldest first. */
  readonly #waiting: Waiting[] = [];
  #failure: Error | undefined;
  #isCorked = false;
  #wasUsed = false;
  /** A PING would become part of the transaction. */
  #isInTransaction = false;

  constructor(target: Endpoint, socket: Duplex = openSocket(target)) {
    this.#decoder = new Decoder({
      onReply: (reply) => this.#waiting.shift()?.resolve(reply),
      onErrorReply: (error) => this.#waiting.shift()?.reject(error),
      onPush: () => {},
      // Bulk strings are bytes: a value need not be text.
      getTypeMapping: () => ({ [RESP_TYPES.BLOB_STRING]: Buffer }),
    });
    this.#socket = socket
      .on('data', (chunk: Buffer) => this.#decode(chunk))
      .on('error', (error) => this.#fail(error))
      .on('close', () => this.#fail(new Error('Socket closed')));
    keepOpen(socket, () => this.#pingIfIdle());
  }

  /** False once the connection is lost: there is no second try. */
  get isOpen(): boolean {
    return this.#failure === undefined;
  }

  /** Rejects with ErrorReply when the node answers with an error, else with why there is no answer. */
  send(words: readonly Word[]): Promise<unknown> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const [name] = words;
    this.#wasUsed = true;
    this.#isInTransaction = name === 'MULTI' || (this.#isInTransaction && name !== 'EXEC' && name !== 'DISCARD');
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#cork();
      for (const part of encoder.default(words)) this.#socket.write(part);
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

  /** What is sent in one turn of the event loop leaves in one piece. */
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
      this.#fail(new SyntaxError(error instanceof Error ? error.message : String(error)));
      this.#socket.destroy();
    }
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const { reject } of this.#waiting.splice(0)) reject(this.#failure);
  }
}
