/**
 * The network of the machine: TCP and unix sockets by node:net, and TLS over TCP (node-tls.ts).
 * Every error of a socket ends in one `closed(error)`. The ends close
 * separately (`allowHalfOpen`): a handler that does not care about `ended` gets the usual answer, an end in return.
 */
import { Buffer } from 'node:buffer';
import net from 'node:net';
import { Duplex } from 'node:stream';
import { addressText } from '../address.ts';
import { type Arrivals, NodeSocket, withReader } from './node-socket.ts';
import type { NodeTls } from './node-tls.ts';
import {
  type Address,
  type Listener,
  LOCAL_ADDRESS,
  type Network,
  type SharedSettings,
  type Socket,
  type SocketHandlers,
  type Sockets,
} from '../runtime.ts';

/** First keep-alive probe after this silence; finds dead clients. Peers have a heartbeat of their own. */
const KEEP_ALIVE_MS = 30_000;
/** Unaccepted connections that the kernel may keep. */
const BACKLOG = 511;

const TCP = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS } as const;

/** Connections that another process of this host has accepted, at a port that several share. */
export interface HandedConnections {
  readonly port: number;
  /** How many processes share the port, and with it the node's CPU limit. Absent: one. */
  readonly processes?: number | undefined;
  /**
   * From now on each connection goes to `accept`, with a number that is unique for the port. With undefined, this
   * process takes none.
   */
  take(accept: ((socket: net.Socket, number: number) => void) | undefined): void;
  readonly settings: SharedSettings;
}

export class NodeNetwork implements Network {
  readonly arrivals: Arrivals = { count: 0 };
  readonly local: Sockets<string> | undefined;
  readonly #handed: HandedConnections | undefined;
  readonly #tls: NodeTls | undefined;

  constructor(handed?: HandedConnections, security?: NodeTls) {
    this.#handed = handed;
    this.#tls = security;
    if (handed === undefined || process.platform !== 'linux') return;
    // Names in Linux's abstract namespace are no files, so a killed process leaves nothing behind.
    this.local = {
      listen: (name, accept, done) =>
        listen(
          { path: `\0${name}` },
          (socket) => accept(this.#accepted(socket, { remoteAddress: LOCAL_ADDRESS })),
          done,
        ),
      connect: (name, handlers) => this.#connect({ path: `\0${name}`, allowHalfOpen: true }, LOCAL_ADDRESS, handlers),
    };
  }

  listen(address: Address, accept: (socket: Socket) => void, done: (error?: Error, listener?: Listener) => void): void {
    const admit = (socket: net.Socket, number?: number): void => {
      if (this.#tls === undefined) accept(this.#accepted(socket, { number }));
      else this.#tls.admit(socket, address, (open) => accept(new NodeSocket(() => open, this.arrivals, { number })));
    };
    const handed = this.#handed;
    if (handed?.port === address.port) {
      const close = (closed: () => void): void => {
        handed.take(undefined);
        setImmediate(closed);
      };
      setImmediate(() => {
        // Take connections only now: one that arrives while this process does not listen must go to another process.
        handed.take((socket, number) => {
          socket.allowHalfOpen = true;
          socket.setNoDelay(true);
          socket.setKeepAlive(true, KEEP_ALIVE_MS);
          admit(socket, number);
          socket.resume();
        });
        done(undefined, { port: address.port, close });
      });
      return;
    }
    listen({ host: address.host, port: address.port }, admit, done);
  }

  connect(address: Address, handlers: SocketHandlers): Socket {
    const { host, port } = address;
    const remoteAddress = addressText(host, port);
    const socket = this.#tls?.dial(address, TCP);
    if (socket === undefined) return this.#connect({ host, port, ...TCP }, remoteAddress, handlers);
    socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS);
    return this.#connect(socket, remoteAddress, handlers);
  }

  #connect(to: net.NetConnectOpts | net.Socket, remoteAddress: string, handlers: SocketHandlers): Socket {
    const open = (onread: net.OnReadOpts) => (to instanceof net.Socket ? to : net.connect({ ...to, onread }));
    const connection = new NodeSocket(open, this.arrivals, { remoteAddress });
    connection.handle(handlers);
    return connection;
  }

  #accepted(socket: net.Socket, from: Partial<Pick<Socket, 'remoteAddress' | 'number'>>): Socket {
    return new NodeSocket((onread) => withReader(socket, onread), this.arrivals, from);
  }
}

/** A connection within this process. `accept` gets the server's end. It has no back-pressure. */
export function connectInProcess(
  from: Pick<Socket, 'remoteAddress' | 'number'>,
  accept: (socket: Socket) => void,
): Duplex {
  // Like a real socket, each end copies what is written and delivers it in a later turn.
  const endTo = (other: () => Duplex): Duplex => {
    const deliver = (chunk: Buffer | null, done: () => void): void => {
      setImmediate(() => other().push(chunk));
      done();
    };
    return new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => deliver(Buffer.from(chunk), done),
      final: (done) => deliver(null, done),
    }).once('close', () => setImmediate(() => other().destroy()));
  };
  const client: Duplex = endTo(() => server);
  const server: Duplex = endTo(() => client);
  accept(new NodeSocket(() => server, { count: 0 }, from));
  return client;
}

function listen(
  where: net.ListenOptions,
  accept: (socket: net.Socket) => void,
  done: (error?: Error, listener?: Listener) => void,
): void {
  const server = net.createServer(TCP, accept);
  const failed = (error: Error): void => done(error);
  server.once('error', failed);
  server.listen({ ...where, backlog: BACKLOG }, () => {
    server.off('error', failed);
    // An error of accept (EMFILE) concerns that connection only: the listener lives on.
    server.on('error', () => {});
    const address = server.address();
    // `net.Server` says "closed" when the last connection has gone; here the port is free at once, and that is what counts.
    const close = (closed: () => void): void => {
      server.close();
      setImmediate(closed);
    };
    done(undefined, { port: address !== null && typeof address === 'object' ? address.port : 0, close });
  });
}
