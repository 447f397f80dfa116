/** A client's connection that stays open: real bytes through the node's own parser, queues and encoder. */
import { Connection, type ConnectionOwner } from '../../../packages/node/src/clients/connection.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import type { Socket, SocketHandlers } from '../../../packages/node/src/runtime/runtime.ts';
import type { ClientRegistry } from '../../../packages/node/src/sessions/client-registry.ts';
import { Session } from '../../../packages/node/src/sessions/session.ts';
import { encodeReply, RespWriter } from '../../../packages/redis/src/resp/encoder.ts';
import type { RespValue } from '../../../packages/redis/src/resp/value.ts';
import { repliesIn } from './encoded-reply.ts';
import type { HostProcess } from './host-process.ts';

export interface SocketPlace {
  readonly process: Pick<HostProcess, 'enter' | 'alive'>;
  readonly services: DatabaseServices;
  readonly clients: ClientRegistry;
}

/** It speaks RESP2, and knows the nulls and pushes of RESP3. */
export class ClientSocket {
  readonly session: Session;
  /** All replies and messages so far. */
  readonly received: RespValue[] = [];
  onValue: (value: RespValue) => void = () => {};
  readonly #place: SocketPlace;
  /** What the node has not read because it has paused the socket. */
  readonly #unread: ((handlers: SocketHandlers) => void)[] = [];
  #handlers: SocketHandlers | undefined;
  /** The start of a reply that is written in pieces. */
  #partial: Buffer = Buffer.alloc(0);
  #isPaused = false;
  #isClosed = false;

  constructor(place: SocketPlace) {
    const { process, services, clients } = place;
    const { timers } = services.runtime;
    this.#place = place;
    this.session = new Session({ clients });
    const socket: Socket = {
      remoteAddress: 'client:1',
      bufferedBytes: 0,
      handle: (handlers) => void (this.#handlers = handlers),
      write: (bytes) => {
        const { replies, rest } = repliesIn(Buffer.concat([this.#partial, bytes]));
        this.#partial = rest;
        for (const value of replies) {
          this.received.push(value);
          this.onValue(value);
        }
        return true;
      },
      pause: () => void (this.#isPaused = true),
      resume: () => {
        this.#isPaused = false;
        if (this.#unread.length > 0) timers.defer(() => this.#deliver());
      },
      end: () => this.destroy(),
      destroy: () => this.destroy(),
    };
    const owner: ConnectionOwner = {
      services,
      writer: new RespWriter(),
      flushLater: (connection) => timers.defer(() => connection.flush()),
      authenticationChanged: () => {},
      mayFailOver: () => false,
      closed: () => {},
    };
    process.enter(() => new Connection(owner, socket, this.session));
  }

  get services(): DatabaseServices {
    return this.#place.services;
  }

  get isOpen(): boolean {
    return this.#place.process.alive && !this.#isClosed;
  }

  /** Sends the commands in one write. */
  send(...commands: readonly (readonly string[])[]): void {
    const bytes = Buffer.concat(commands.map((command) => encodeReply(command, 2)));
    this.#arrive((handlers) => handlers.data?.(bytes));
  }

  /** The client leaves. `seen` is called just before the node reads that. */
  close(seen = (): unknown => undefined): void {
    this.#arrive((handlers) => {
      seen();
      handlers.ended?.();
    });
  }

  /** Breaks the connection in both directions. */
  destroy(): void {
    if (!this.#isClosed) this.#place.services.runtime.timers.defer(() => this.#handlers?.closed?.(undefined));
    this.#isClosed = true;
  }

  #arrive(event: (handlers: SocketHandlers) => void): void {
    this.#place.process.enter(() => {
      this.#unread.push(event);
      this.#deliver();
    });
  }

  #deliver(): void {
    while (!this.#isPaused && !this.#isClosed && this.#unread.length > 0)
      this.#unread.shift()?.(this.#handlers as SocketHandlers);
  }
}
