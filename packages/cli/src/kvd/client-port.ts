/**
 * The port for clients of a node of several cores. This process accepts the connections and deals them out: each goes
 * to the core that has fewest. The kernel could do that (SO_REUSEPORT), but at random: of 50 connections one of two
 * cores would often get 30.
 *
 * The direct ports of the cores are accepted here too, so that client ids are unique within the node.
 */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { CliError } from '../errors.ts';
import { cannotListen } from './ports.ts';

const WAITING_MAX = 1000;

interface Core {
  readonly give: (socket: Socket) => void;
  clients: number;
}

interface DirectPort {
  readonly id: string;
  readonly directPort: number | undefined;
}

interface Place {
  readonly host: string;
  readonly port: number;
  /** The flag that chooses the port. */
  readonly flag: string;
}

export class ClientPort {
  /** Those that listen. */
  readonly #servers: Server[] = [];
  readonly #cores = new Map<string, Core>();
  /** Connections that wait until a core takes clients: at the start, and when all cores restart. */
  readonly #waiting: Socket[] = [];

  /** Listens on the shared port and on the cores' direct ports, or on none. Rejects with CLI_PORT_IN_USE or CLI_BAD_CONFIG. */
  async listen(host: string, port: number, cores: readonly DirectPort[] = []): Promise<void> {
    try {
      await this.#listen({ host, port, flag: '--port' }, (socket) => this.deal(socket));
      for (const { id, directPort } of cores) {
        if (directPort === undefined) continue;
        await this.#listen({ host, port: directPort, flag: '--direct-port' }, (socket) => this.#giveTo(id, socket));
      }
    } catch (error) {
      this.close();
      throw error;
    }
  }

  async #listen(place: Place, accept: (socket: Socket) => void): Promise<void> {
    // This process reads nothing from the connection; its core handles any error.
    const server = createServer({ pauseOnConnect: true }, (socket) => accept(socket.on('error', () => {})));
    server.listen({ host: place.host, port: place.port });
    await once(server, 'listening').catch((error) => Promise.reject(listenError(error, place)));
    // An error of accept concerns that connection only.
    server.on('error', () => {});
    this.#servers.push(server);
  }

  /**
   * Closes the connection while the core is down, so that the client retries or asks for a new slot map. With another
   * core, it would take the extra hop for as long as the connection lasts.
   */
  #giveTo(id: string, socket: Socket): void {
    const core = this.#cores.get(id);
    if (core === undefined) return void socket.destroy();
    core.clients++;
    core.give(socket);
  }

  /** The core takes connections from now on. */
  add(id: string, give: (socket: Socket) => void): void {
    this.#cores.set(id, { give, clients: 0 });
    for (const socket of this.#waiting.splice(0)) this.deal(socket);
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
    for (const server of this.#servers.splice(0)) server.close();
    for (const socket of this.#waiting.splice(0)) socket.destroy();
  }

  /** Gives the connection to the core with the fewest clients, as soon as a core is available. */
  deal(socket: Socket): void {
    let fewest: Core | undefined;
    for (const core of this.#cores.values()) if (fewest === undefined || core.clients < fewest.clients) fewest = core;
    if (fewest === undefined) {
      if (this.#servers.length > 0 && this.#waiting.length < WAITING_MAX) this.#waiting.push(socket);
      else socket.destroy();
      return;
    }
    fewest.clients++;
    fewest.give(socket);
  }
}

function listenError({ code, message }: NodeJS.ErrnoException, { host, port, flag }: Place): CliError {
  if (code === 'EADDRINUSE')
    return new CliError(
      'CLI_PORT_IN_USE',
      `port ${port} on ${host} is taken by another process; choose another with ${flag}`,
    );
  return cannotListen({ host, port }, message, flag);
}
