/** Sockets between nodes in one process, found by their port. They never touch the system, and buffer without limit. */
import { Buffer } from 'node:buffer';
import type { Address, Listener, Network, Socket, SocketHandlers, Timers } from './runtime.ts';

type Defer = Timers['defer'];

export class MemoryNetwork implements Network {
  readonly #defer: Defer;
  readonly #listeners = new Map<number, (socket: Socket) => void>();

  constructor(timers: Pick<Timers, 'defer'>) {
    this.#defer = (callback) => timers.defer(callback);
  }

  listen(
    { port }: Address,
    accept: (socket: Socket) => void,
    done: (error?: Error, listener?: Listener) => void,
  ): void {
    const close = (closed: () => void): void => {
      this.#listeners.delete(port);
      this.#defer(closed);
    };
    this.#listeners.set(port, accept);
    this.#defer(() => done(undefined, { port, close }));
  }

  connect({ port }: Address, handlers: SocketHandlers): Socket {
    const socket = new MemorySocket(this.#defer);
    socket.handle(handlers);
    this.#defer(() => {
      const accept = this.#listeners.get(port);
      if (accept === undefined) return socket.destroy();
      accept(socket.other);
      handlers.connected?.();
    });
    return socket;
  }
}

/** One end of a connection. Closing either end closes both, after what was written has been delivered. */
class MemorySocket implements Socket {
  readonly remoteAddress = '127.0.0.1:0';
  readonly bufferedBytes = 0;
  readonly other: MemorySocket;
  readonly #defer: Defer;
  #unread: Buffer[] = [];
  #handlers: SocketHandlers | undefined;
  #isPaused = false;

  constructor(defer: Defer, other?: MemorySocket) {
    this.#defer = defer;
    this.other = other ?? new MemorySocket(defer, this);
  }

  handle(handlers: SocketHandlers): void {
    this.#handlers = handlers;
  }

  write(bytes: Uint8Array): boolean {
    if (this.other.#unread.push(Buffer.from(bytes)) === 1) this.#defer(this.other.#read);
    return true;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#defer(this.#read);
  }

  end(): void {
    this.destroy();
  }

  destroy(): void {
    this.#defer(() => {
      for (const end of [this, this.other]) {
        const handlers = end.#handlers;
        end.#handlers = undefined;
        handlers?.closed();
      }
    });
  }

  readonly #read = (): void => {
    while (this.#unread.length > 0 && !this.#isPaused) {
      const chunk = this.#unread.shift() as Buffer;
      this.#handlers?.data(chunk);
    }
  };
}
