/**
 * One connection. Node's stream takes as much work as the rest of a short request, so the bytes of a plain socket pass
 * it by while nothing waits in it:
 *
 *   kernel ─► one buffer for all sockets ─► handlers       write ─► kernel
 *                 └► while paused: the stream ─┘             └► what does not fit: the stream
 *
 * That needs the socket's `_handle`, which Node.js does not document. Without it, and with TLS, the stream does all.
 */
import { Buffer } from 'node:buffer';
import { writeSync } from 'node:fs';
import net from 'node:net';
import { Duplex } from 'node:stream';
import tls from 'node:tls';
import { addressText } from '../address.ts';
import type { Socket, SocketHandlers } from '../runtime.ts';

/** As much as libuv reads at once. A chunk is valid only during its call. */
const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024);
/** The starts of that buffer, by length. */
const shortChunks = new Array<Buffer | undefined>(2048).fill(undefined);
const NO_HANDLERS: SocketHandlers = { data() {}, closed() {} };
const NO_DESCRIPTOR = -1;

/** Counts what the loop has read, so that we can tell when no more input waits. */
export interface Arrivals {
  count: number;
}

type Stream = Duplex &
  Partial<Pick<net.Socket, 'remoteAddress' | 'remotePort' | 'connecting'>> & { _handle?: { fd?: number } | null };

/** Node.js takes `onread` only for a new socket, so the connection of an accepted one moves into such a socket. */
export function withReader(accepted: net.Socket & Stream, onread: net.OnReadOpts): Stream {
  const handle = accepted._handle;
  if (!handle || accepted.bytesRead > 0 || accepted.readableEnded) return accepted;
  accepted._handle = null;
  const options: object = { handle, onread, allowHalfOpen: true };
  return new net.Socket(options).once('close', () => accepted.destroy());
}

export class NodeSocket implements Socket {
  readonly remoteAddress: string;
  readonly number: number | undefined;
  readonly isPlainText: boolean;
  readonly #stream: Stream;
  readonly #arrivals: Arrivals;
  #handlers: SocketHandlers = NO_HANDLERS;
  #error: Error | undefined;
  #isPaused = true;
  /** Received bytes that wait in the stream. */
  #hasUnread = false;
  /** Written bytes that may wait in the stream. */
  #hasUnsent = false;
  /** Set while the kernel may take writes directly. It is closed with the stream. */
  #descriptor = NO_DESCRIPTOR;

  constructor(
    open: (onread: net.OnReadOpts) => Stream,
    arrivals: Arrivals,
    { remoteAddress, number }: Partial<Pick<Socket, 'remoteAddress' | 'number'>>,
  ) {
    const stream = open({ buffer: READ_BUFFER, callback: this.#read });
    this.number = number;
    this.isPlainText = stream instanceof net.Socket && !(stream instanceof tls.TLSSocket);
    this.#stream = stream;
    this.#arrivals = arrivals;
    this.remoteAddress = remoteAddress ?? addressText(stream.remoteAddress ?? '?', stream.remotePort ?? '?');
    stream.on(stream instanceof tls.TLSSocket ? 'secureConnect' : 'connect', () => {
      this.#findDescriptor();
      this.#handlers.connected?.();
    });
    stream.on('drain', () => this.#handlers.drained?.());
    stream.on('end', () => (this.#handlers.ended === undefined ? this.end() : this.#handlers.ended()));
    stream.on('error', (error) => (this.#error = error));
    stream.once('close', () => this.#closed());
    this.#findDescriptor();
  }

  get bufferedBytes(): number {
    const bytes = this.#hasUnsent ? this.#stream.writableLength : 0;
    this.#hasUnsent = bytes > 0;
    return bytes;
  }

  handle(handlers: SocketHandlers): void {
    const isFirst = this.#handlers === NO_HANDLERS;
    this.#handlers = handlers;
    if (!isFirst) return;
    // Listening to 'data' starts the flow, so it is done when somebody takes the bytes.
    this.#stream.on('data', (chunk: Buffer) => {
      this.#hasUnread = this.#stream.readableLength > 0;
      this.#arrivals.count++;
      this.#handlers.data(chunk, true);
    });
    this.#isPaused = this.#stream.isPaused();
  }

  /** Returns whether to go on reading. */
  readonly #read = (length: number): boolean => {
    const chunk = shortChunks[length] ?? READ_BUFFER.subarray(0, length);
    if (length < shortChunks.length) shortChunks[length] = chunk;
    this.#hasUnread ||= this.#isPaused;
    if (this.#hasUnread) return this.#stream.push(Buffer.from(chunk));
    this.#arrivals.count++;
    this.#handlers.data(chunk);
    return true;
  };

  write(bytes: Uint8Array): boolean {
    if (this.#stream.destroyed) return true;
    const written =
      this.#descriptor === NO_DESCRIPTOR || this.bufferedBytes > 0 ? 0 : tryWrite(this.#descriptor, bytes);
    if (written === bytes.length || this.#stream.writableEnded) return true;
    this.#hasUnsent = true;
    return this.#stream.write(written === 0 ? bytes : bytes.subarray(written));
  }

  /** The stream goes on reading until its buffer is full. A socket's own `pause` would not notice that the peer has left. */
  pause(): void {
    this.#isPaused = true;
    Duplex.prototype.pause.call(this.#stream);
  }

  resume(): void {
    this.#isPaused = false;
    this.#stream.resume();
  }

  end(): void {
    this.#descriptor = NO_DESCRIPTOR;
    this.#stream.end();
  }

  destroy(): void {
    this.#stream.destroy();
  }

  #findDescriptor(): void {
    const stream = this.#stream;
    if (stream instanceof tls.TLSSocket || stream.connecting || stream.writableEnded) return;
    this.#descriptor = Math.max(stream._handle?.fd ?? NO_DESCRIPTOR, NO_DESCRIPTOR);
  }

  #closed(): void {
    const handlers = this.#handlers;
    this.#handlers = NO_HANDLERS;
    handlers.closed(this.#error);
  }
}

/** Returns the bytes that the kernel has taken. The stream waits for space, or reports a broken connection. */
function tryWrite(descriptor: number, bytes: Uint8Array): number {
  try {
    return writeSync(descriptor, bytes);
  } catch {
    return 0;
  }
}
