/** An open-loop load: requests fall due on a fixed schedule, and their latency counts from then. Nothing is retried. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { VALUE_BYTES } from '../../shared/load.ts';

export const REQUESTS_PER_SECOND = 400;
/** A request without a reply after this long counts as an error. */
export const REQUEST_TIMEOUT_MS = 20_000;
const KEYS = 20_000;
const VALUE = 'v'.repeat(VALUE_BYTES);
const CONNECTIONS = 400;
const WARM_UP = { clients: 20, flatOutMs: 20_000, scheduledMs: 5000 };

const ARGUMENTS = {
  SET: () => [randomKey('key'), VALUE],
  GET: () => [randomKey('key')],
  HSET: () => [randomKey('hash'), 'field', VALUE],
  INCR: () => [randomKey('counter')],
  LPUSH: () => [randomKey('list'), VALUE],
} satisfies Record<string, () => string[]>;

export type Command = keyof typeof ARGUMENTS;
export const COMMANDS = Object.keys(ARGUMENTS) as readonly Command[];

/** Sends one request, and rejects if it fails. */
export type Send = (command: Command) => Promise<unknown>;

export interface Sample {
  readonly command: Command;
  /** Since the start of the schedule. */
  readonly dueMs: number;
  /** Until the reply or the error. */
  readonly latencyMs: number;
  readonly error: string | undefined;
}

export function randomKey(prefix: string): string {
  return `${prefix}:${Math.floor(Math.random() * KEYS)}`;
}

/** Every second request is a GET, if that is among the commands. */
function orderOf(commands: readonly Command[]): readonly Command[] {
  const writes = commands.filter((command) => command !== 'GET');
  return writes.length > 0 && commands.includes('GET') ? writes.flatMap((write) => [write, 'GET'] as const) : commands;
}

/** Sends the commands in turn for the duration, and waits for all replies. */
export async function offer(send: Send, commands: readonly Command[], durationMs: number): Promise<Sample[]> {
  const startMs = performance.now();
  const elapsedMs = (): number => performance.now() - startMs;
  const samples: Promise<Sample>[] = [];
  const order = orderOf(commands);
  for (let i = 0; i < (durationMs * REQUESTS_PER_SECOND) / 1000; i++) {
    const dueMs = (i * 1000) / REQUESTS_PER_SECOND;
    const command = order[i % order.length] as Command;
    while (elapsedMs() < dueMs) await sleep(1);
    const sample = (error?: Error): Sample => ({
      command,
      dueMs,
      latencyMs: elapsedMs() - dueMs,
      error: error?.message,
    });
    samples.push(send(command).then(() => sample(), sample));
  }
  return Promise.all(samples);
}

/** Stores keys and lets the servers compile their hot paths. Throws if a request fails. */
export async function warmUp(send: Send, commands: readonly Command[]): Promise<void> {
  const endMs = performance.now() + WARM_UP.flatOutMs;
  const client = async (): Promise<void> => {
    while (performance.now() < endMs) for (const command of commands) await send(command);
  };
  await Promise.all(Array.from({ length: WARM_UP.clients }, client));
  const failed = (await offer(send, commands, WARM_UP.scheduledMs)).find(({ error }) => error !== undefined);
  if (failed !== undefined) throw new Error(`${failed.command} failed during the warm-up: ${failed.error}`);
}

export function percentileMs(samples: readonly Sample[], share: number): number {
  const sorted = Float64Array.from(samples, ({ latencyMs }) => latencyMs).sort();
  return sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN;
}

/**
 * Each request has a connection to itself, so that a late reply delays no other request. When all are in use, a request
 * waits for one. Opening more would add load just when the cluster is behind.
 */
export class ConnectionPool {
  readonly #all: readonly Redis[];
  readonly #idle: Redis[];
  readonly #waiting: ((client: Redis) => void)[] = [];

  constructor(host: string, port: number) {
    const options = {
      lazyConnect: true,
      enableReadyCheck: false,
      retryStrategy: () => null,
      commandTimeout: REQUEST_TIMEOUT_MS,
    };
    // Each request reports the error too.
    this.#all = Array.from({ length: CONNECTIONS }, () => new Redis(port, host, options).on('error', () => {}));
    this.#idle = [...this.#all];
  }

  async open(): Promise<void> {
    await Promise.all(this.#all.map((client) => client.connect()));
  }

  readonly send: Send = async (command) => {
    const client = this.#idle.pop() ?? (await new Promise<Redis>((resolve) => this.#waiting.push(resolve)));
    try {
      await client.call(command, ...ARGUMENTS[command]());
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#idle.push(client);
      else next(client);
    }
  };

  close(): void {
    for (const client of this.#all) client.disconnect();
  }
}
