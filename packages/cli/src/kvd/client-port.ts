/**
 * The port for clients of a node of several cores. This process accepts the connections and deals them out: each goes
 * to the core that has fewest. The kernel could do that (SO_REUSEPORT), but at random: of 50 connections one of two
 * cores would often get 30.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { formatAddress } from '../address.ts';
import { CliError } from '../errors.ts';

const WAITING_MAX = 1000;

interface Core {
  readonly give: (socket: Socket) => void;
  clients: number;
}

export class ClientPort {
  readonly #server: Server;
  readonly #cores = new Map<string, Core>();
  /** Connections that wait until a core takes clients: at the start, and when all cores restart. */
  #waiting: Socket[] = [];

  constructor() {
    // This process reads nothing from the connection; its core handles any error.
    this.#server = createServer({ pauseOnConnect: true }, (socket) => this.deal(socket.on('error', () => {})));
  }

  /** Rejects with CLI_PORT_IN_USE or CLI_BAD_CONFIG. */
  listen(host: string, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', (error: NodeJS.ErrnoException) => reject(listenError(error, host, port)));
      this.#server.listen({ host, port }, () => {
        // An error of accept concerns that connection only.
        this.#server.removeAllListeners('error').on('error', () => {});
        resolve();
      });
    });
  }

  /** The core takes connections from now on. */
  add(id: string, give: (socket: Socket) => void): void {
    this.#cores.set(id, { give, clients: 0 });
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const socket of waiting) this.deal(socket);
  }

  /** The core takes no more connections, until it is added again. */
  remove(id: string): void {
    this.#cores.delete(id);
  }

  /** A client of the core has gone. */
  left(id: string): void {
    const core = this.#cores.get(id);
    if (core !== undefined && core.clients > 0) core.clients--;
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#waiting) socket.destroy();
    this.#waiting = [];
  }

  /** Gives the connection to the core with the fewest clients, as soon as a core is available. */
  deal(socket: Socket): void {
    let fewest: Core | undefined;
    for (const core of this.#cores.values()) if (fewest === undefined || core.clients < fewest.clients) fewest = core;
    if (fewest === undefined) {
      if (this.#server.listening && this.#waiting.length < WAITING_MAX) this.#waiting.push(socket);
      else socket.destroy();
      return;
    }
    fewest.clients++;
    fewest.give(socket);
  }
}

function listenError({ code, message }: NodeJS.ErrnoException, host: string, port: number): CliError {
  if (code === 'EADDRINUSE')
    return new CliError(
      'CLI_PORT_IN_USE',
      `port ${port} on ${host} is taken by another process; --port chooses another one`,
    );
  return new CliError(
    'CLI_BAD_CONFIG',
    `cannot listen on ${formatAddress(host, port)}: ${message}; --host and --port choose another`,
  );
}
