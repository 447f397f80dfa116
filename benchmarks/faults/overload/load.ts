/** An open-loop load: requests fall due on a schedule, whatever the cluster answers, and their latency counts from then. */
import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const KEYS = 20_000;
const VALUE = 'v'.repeat(100);
const COMMANDS = Array.from({ length: 2 * KEYS }, (_, i) => {
  const key = `key:${String(i >> 1).padStart(6, '0')}`;
  return i % 2 === 0
    ? `*2\r\n$3\r\nGET\r\n$10\r\n${key}\r\n`
    : `*3\r\n$3\r\nSET\r\n$10\r\n${key}\r\n$100\r\n${VALUE}\r\n`;
});
const [NEWLINE, MINUS, BULK] = Buffer.from('\n-$');

interface Client {
  readonly socket: net.Socket;
  /** When its unanswered requests fell due. */
  readonly dueMs: number[];
  /** The first two bytes of the line that is being read. */
  line: number[];
}

export interface Phase {
  readonly perSecond: number;
  readonly p99Ms: number;
}

/** Half GET and half SET. A request that finds no connection with room waits in the application, as in a pool. */
export class Load {
  readonly errors = new Map<string, number>();
  readonly #depth: number;
  readonly #clients: Client[] = [];
  /** The clients with room for another request, the longest idle first. */
  readonly #free = new Set<Client>();
  #backlog: number[] = [];
  #next = 0;
  #latenciesMs: number[] = [];
  #isClosed = false;

  /** `depth`: the most unanswered requests on one connection. */
  constructor(depth: number) {
    this.#depth = depth;
  }

  async connect(ports: readonly number[], connections: number): Promise<void> {
    for (let i = 0; i < connections; i++) {
      const socket = net.connect({ host: '127.0.0.1', port: ports[i % ports.length] as number, noDelay: true });
      await once(socket, 'connect');
      const client: Client = { socket, dueMs: [], line: [] };
      socket.on('data', (chunk: Buffer) => this.#received(client, chunk));
      socket.on('error', () => {}).on('close', () => this.#isClosed || this.#countError('connection closed'));
      this.#clients.push(client);
      this.#free.add(client);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { socket } of this.#clients) socket.destroy();
  }

  /** Offers `perSecond` requests for the duration. Reports on the answers that came in that time. */
  async offer(perSecond: number, durationMs: number): Promise<Phase> {
    const startMs = performance.now();
    this.#latenciesMs = [];
    for (let offered = 0, nowMs = startMs; nowMs < startMs + durationMs; nowMs = performance.now()) {
      for (; offered < ((nowMs - startMs) * perSecond) / 1000; offered++) {
        this.#backlog.push(startMs + (offered * 1000) / perSecond);
      }
      this.#send();
      await sleep(1);
    }
    const sorted = Float64Array.from(this.#latenciesMs).sort();
    const p99Ms = sorted[Math.floor(0.99 * sorted.length)] ?? Infinity;
    return { perSecond: (1000 * sorted.length) / (performance.now() - startMs), p99Ms };
  }

  /** Keeps `inFlight` requests unanswered for the duration. Returns the answers per second. */
  async saturate(inFlight: number, durationMs: number): Promise<number> {
    const startMs = performance.now();
    this.#latenciesMs = [];
    for (let offered = 0; performance.now() < startMs + durationMs; await sleep(1)) {
      for (; offered < this.#latenciesMs.length + inFlight; offered++) this.#backlog.push(performance.now());
      this.#send();
    }
    return (1000 * this.#latenciesMs.length) / (performance.now() - startMs);
  }

  /** Gives up the requests that have not been sent, and waits for the answers to the others. */
  async drain(): Promise<void> {
    this.dropBacklog();
    while (this.#clients.some(({ socket, dueMs }) => dueMs.length > 0 && !socket.destroyed)) await sleep(10);
  }

  /** Gives up the requests that have not been sent. */
  dropBacklog(): void {
    this.#backlog = [];
    this.#next = 0;
  }

  #send(): void {
    for (const client of this.#free) {
      if (this.#next === this.#backlog.length) return this.dropBacklog();
      let text = '';
      while (client.dueMs.length < this.#depth && this.#next < this.#backlog.length) {
        client.dueMs.push(this.#backlog[this.#next++] as number);
        text += COMMANDS[Math.floor(Math.random() * COMMANDS.length)];
      }
      client.socket.write(text);
      this.#free.delete(client);
      if (client.dueMs.length < this.#depth) this.#free.add(client);
    }
  }

  /** Each line ends a reply, except the length of a value. */
  #received(client: Client, chunk: Buffer): void {
    const nowMs = performance.now();
    let replies = 0;
    for (let start = 0; start < chunk.length;) {
      const newline = chunk.indexOf(NEWLINE as number, start);
      const end = newline < 0 ? chunk.length : newline + 1;
      for (let i = start; i < end && client.line.length < 2; i++) client.line.push(chunk[i] as number);
      if (newline < 0) break;
      const [first, second] = client.line;
      if (first === MINUS) this.#countError(chunk.toString('latin1', start, Math.min(start + 80, newline)).trim());
      if (first !== BULK || second === MINUS) this.#latenciesMs.push(nowMs - (client.dueMs[replies++] as number));
      client.line.length = 0;
      start = end;
    }
    client.dueMs.splice(0, replies);
    if (replies > 0) this.#free.add(client);
  }

  #countError(text: string): void {
    this.errors.set(text, (this.errors.get(text) ?? 0) + 1);
  }
}
