/**
 * The sockets of the nodes. Clients come over TCP. Peers talk within the thread, so no peer port is open, and a test can cut
 * their links.
 */
import {
  type Address,
  type Listener,
  MemoryNetwork,
  type Network,
  type Socket,
  type SocketHandlers,
  type Timers,
} from '@kvd/node/internal/embedding';
import { EmbeddedError } from '../errors.ts';
import { HOST } from '../messages.ts';

type Accept = (socket: Socket) => void;

/** The peer ports are only names in the ring. They are those that `kvd dev` would use. */
const FIRST_PEER_PORT = 17_379;
const NO_PORT = 0;

/** A client port. It stays bound while its node is down, so that no other program can take it. */
export class ClientPort {
  accept: Accept | undefined;
  #listener: Listener | undefined;
  readonly #sockets = new Set<Socket>();

  get number(): number {
    return this.#listener?.port ?? NO_PORT;
  }

  /** Rejects with EMBEDDED_PORT_IN_USE. */
  bind(tcp: Network, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      tcp.listen({ host: HOST, port }, this.#accepted, (error, listener) => {
        this.#listener = listener;
        if (error === undefined) return resolve();
        const why = 'code' in error && error.code === 'EADDRINUSE' ? 'is taken' : `cannot be used (${error.message})`;
        const text = `port ${port} on ${HOST} ${why}; give another port, or none to get a free one`;
        reject(new EmbeddedError('EMBEDDED_PORT_IN_USE', text));
      });
    });
  }

  /** Ends all connections without a reply, and takes no new ones. */
  cut(): void {
    this.accept = undefined;
    for (const socket of this.#sockets) socket.destroy();
  }

  close(): Promise<void> {
    return new Promise((resolve) => (this.#listener === undefined ? resolve() : this.#listener.close(resolve)));
  }

  readonly #accepted: Accept = (socket) => {
    const handle = socket.handle.bind(socket);
    socket.handle = (handlers) => handle(whenClosed(handlers, () => this.#sockets.delete(socket)));
    this.#sockets.add(socket);
    if (this.accept !== undefined) return this.accept(socket);
    socket.handle({ data: () => {}, closed: () => {} });
    socket.destroy();
  };
}

export class PeerLinks {
  readonly #memory: MemoryNetwork;
  readonly #timers: Timers;
  readonly #links = new Map<Socket, readonly [from: number, to: number]>();
  readonly #killed = new Set<number>();
  #groups: readonly (readonly number[])[] = [];

  constructor(timers: Timers) {
    this.#memory = new MemoryNetwork(timers);
    this.#timers = timers;
  }

  areLinked(a: number, b: number): boolean {
    if (this.#killed.has(a) || this.#killed.has(b)) return false;
    return this.#groups.every((group) => group.includes(a) === group.includes(b));
  }

  partition(groups: readonly (readonly number[])[]): void {
    this.#groups = groups;
    this.#cut();
  }

  setKilled(node: number, isKilled: boolean): void {
    if (isKilled) this.#killed.add(node);
    else this.#killed.delete(node);
    this.#cut();
  }

  /** The network as one node sees it. `peerPorts` has those of all nodes. */
  networkOf(node: number, clients: ClientPort, peerPorts: readonly number[]): Network {
    return {
      listen: (address, accept, done) => {
        if (!address.isForClients) return this.#memory.listen(address, accept, done);
        const close = (closed: () => void): void => {
          clients.accept = undefined;
          this.#timers.defer(closed);
        };
        this.#timers.defer(() => {
          clients.accept = accept;
          done(undefined, { port: clients.number, close });
        });
      },
      connect: (address, handlers) => this.#connect(node, peerPorts.indexOf(address.port), address, handlers),
    };
  }

  #connect(from: number, to: number, address: Address, handlers: SocketHandlers): Socket {
    const port = this.areLinked(from, to) ? address.port : NO_PORT;
    const socket = this.#memory.connect(
      { ...address, port },
      whenClosed(handlers, () => this.#links.delete(socket)),
    );
    this.#links.set(socket, [from, to]);
    return socket;
  }

  #cut(): void {
    for (const [socket, [from, to]] of this.#links) if (!this.areLinked(from, to)) socket.destroy();
  }
}

/** A node refuses a peer port that equals its client port. */
export function peerPortsFor(clientPorts: readonly number[]): readonly number[] {
  const candidates = Array.from({ length: 2 * clientPorts.length }, (_, i) => FIRST_PEER_PORT + i);
  return candidates.filter((port) => !clientPorts.includes(port)).slice(0, clientPorts.length);
}

function whenClosed(handlers: SocketHandlers, forget: () => void): SocketHandlers {
  return {
    data: handlers.data.bind(handlers),
    ...(handlers.connected && { connected: handlers.connected.bind(handlers) }),
    ...(handlers.drained && { drained: handlers.drained.bind(handlers) }),
    ...(handlers.ended && { ended: handlers.ended.bind(handlers) }),
    closed: (error) => {
      forget();
      handlers.closed(error);
    },
  };
}
