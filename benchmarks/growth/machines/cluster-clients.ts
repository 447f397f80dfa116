/**
 * Clients that send each request to its key's primary, as cluster clients do, and wait for the reply. The requests are
 * encoded beforehand and the replies are only checked for their form, so that one process can saturate all machines.
 */
import { randomBytes } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { SLOT_COUNT, slotOf } from '@kvd/ring';
import { Redis } from 'ioredis';
import { HOST, VALUE_BYTES } from '../../shared/load.ts';

export type Command = 'SET' | 'GET';

const KEYS = 20_000;
/** How the right reply begins, and its length. */
const REPLIES: Readonly<Record<Command, { readonly head: Buffer; readonly bytes: number }>> = {
  SET: { head: Buffer.from('+OK'), bytes: '+OK\r\n'.length },
  GET: { head: Buffer.from(`$${VALUE_BYTES}`), bytes: `$${VALUE_BYTES}\r\n\r\n`.length + VALUE_BYTES },
};

/** The requests for the keys of one primary. */
type Requests = Readonly<Record<Command, Buffer[]>>;

export class ClusterClients {
  readonly #connections: readonly Connection[];

  private constructor(connections: readonly Connection[]) {
    this.#connections = connections;
  }

  /** Asks the node at `port` for the primaries, and divides `count` connections evenly among them. */
  static async connect(port: number, count: number): Promise<ClusterClients> {
    const asked = new Redis({ host: HOST, port });
    const ranges = await asked.cluster('SLOTS').finally(() => asked.disconnect());
    const portOfSlot = new Uint16Array(SLOT_COUNT);
    for (const [first, last, primary] of ranges) portOfSlot.fill(Number(primary?.[1]), first, last + 1);
    const byPort = new Map<number, Requests>();
    for (let i = 0; i < KEYS; i++) {
      const key = `key:${i}`;
      const primary = portOfSlot[slotOf(Buffer.from(key))] as number;
      const requests = byPort.get(primary) ?? { SET: [], GET: [] };
      requests.SET.push(encode('SET', key, randomBytes(VALUE_BYTES).toString('base64').slice(0, VALUE_BYTES)));
      requests.GET.push(encode('GET', key));
      byPort.set(primary, requests);
    }
    const primaries = [...byPort];
    return new ClusterClients(
      Array.from(
        { length: count },
        (_, i) => new Connection(...(primaries[i % primaries.length] as [number, Requests])),
      ),
    );
  }

  /** Writes each key once, so that every read finds a value. */
  async fill(): Promise<void> {
    const left = new Map(this.#connections.map(({ requests }) => [requests, [...requests.SET]]));
    await Promise.all(this.#connections.map((each) => each.send('SET', () => left.get(each.requests)?.pop())));
  }

  /** Sends the command for random keys. Returns the replies per second that arrived within `durationMs`. */
  async run(command: Command, durationMs: number): Promise<number> {
    const endMs = performance.now() + durationMs;
    let sent = 0;
    const next = (requests: readonly Buffer[]): Buffer | undefined => {
      if (performance.now() >= endMs) return undefined;
      sent++;
      return requests[Math.floor(Math.random() * requests.length)];
    };
    await Promise.all(this.#connections.map((each) => each.send(command, () => next(each.requests[command]))));
    // The last reply of each connection came too late.
    return (1000 * (sent - this.#connections.length)) / durationMs;
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }
}

class Connection {
  readonly requests: Requests;
  readonly #socket: Socket;
  readonly #buffer = Buffer.alloc(1024);
  #received: (bytes: number) => void = () => {};
  #failed: (error: Error) => void = () => {};

  constructor(port: number, requests: Requests) {
    this.requests = requests;
    const callback = (bytes: number): boolean => {
      this.#received(bytes);
      return true;
    };
    this.#socket = connect({ host: HOST, port, noDelay: true, onread: { buffer: this.#buffer, callback } })
      .on('error', (error) => this.#failed(error))
      .on('close', () => this.#failed(new Error(`the connection to port ${port} was closed`)));
  }

  /** Sends one request at a time until `next` has none. Rejects on any unexpected reply. */
  send(command: Command, next: () => Buffer | undefined): Promise<void> {
    const { head, bytes: replyBytes } = REPLIES[command];
    return new Promise((resolve, reject) => {
      let awaitedBytes = 0;
      const sendNext = (): void => {
        const request = next();
        if (request === undefined) return resolve();
        awaitedBytes = replyBytes;
        this.#socket.write(request, (error) => error && reject(error));
      };
      this.#failed = reject;
      this.#received = (bytes) => {
        const compared = awaitedBytes === replyBytes ? Math.min(bytes, head.length) : 0;
        if (head.compare(this.#buffer, 0, compared, 0, compared) !== 0)
          return reject(new Error(`${command} was answered with ${this.#buffer.toString('latin1', 0, bytes).trim()}`));
        awaitedBytes -= bytes;
        if (awaitedBytes <= 0) sendNext();
      };
      sendNext();
    });
  }

  close(): void {
    this.#socket.destroy();
  }
}

function encode(...args: readonly string[]): Buffer {
  return Buffer.from(`*${args.length}\r\n${args.map((each) => `$${each.length}\r\n${each}\r\n`).join('')}`);
}
