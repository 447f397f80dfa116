/**
 * Reads and writes at an even pace through ordinary clients, and a ledger of what was acknowledged.
 *
 * A key has one write at a time, and its values count up. So every answer can be judged: it is the value that was acknowledged last before the
 * question, or a later one.
 */
import { randomBytes } from 'node:crypto';
import type { Redis } from 'ioredis';

const PAGE = 500;
const PAGES_AT_ONCE = 4;
/** Nothing in it repeats, so that no codec makes data small. */
const FILLER = randomBytes(192 * 1024).toString('base64');

/** What all client libraries have. */
export interface Store {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
}

export interface SteadyLoadOptions {
  readonly keys: number;
  readonly valueBytes: number;
  /** Requests a second, half of them writes. */
  readonly rate: number;
  /** None is sent while so many have no answer: a busy machine gets through what it has. */
  readonly underWayMax: number;
}

/** A request that was answered. Both times count from when it was due, by `performance.now()`. */
export interface Answered {
  readonly atMs: number;
  readonly tookMs: number;
}

export class SteadyLoad {
  readonly answered: Answered[] = [];
  /** What clients were told in place of an answer. */
  readonly failures: string[] = [];
  /** Answers that cannot be. */
  readonly wrong: string[] = [];
  /** Writes that were acknowledged. */
  writes = 0;
  readonly #options: SteadyLoadOptions;
  /** By key: the value that was sent last, and the one that was acknowledged last. */
  readonly #sent: Uint32Array;
  readonly #acknowledged: Uint32Array;
  readonly #underWay = new Set<Promise<void>>();
  #rate: number;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: SteadyLoadOptions) {
    this.#options = options;
    this.#rate = options.rate;
    this.#sent = new Uint32Array(options.keys);
    this.#acknowledged = new Uint32Array(options.keys);
  }

  /** Writes every key once. */
  async fill(client: Redis): Promise<void> {
    await this.#pages(async (from, to) => {
      const pipeline = client.pipeline();
      for (let i = from; i < to; i++) pipeline.set(keyOf(i), this.#valueOf(i, 0));
      for (const [error] of (await pipeline.exec()) ?? []) if (error !== null) throw error;
    });
  }

  /**
   * Keeps `underWay` requests waiting for `durationMs`, and returns how many were answered in a second. They are checked
   * like all others, but left out of `answered`. Must not overlap with `begin`.
   */
  async peakRate(clients: readonly Store[], underWay: number, durationMs: number): Promise<number> {
    const [before, beganMs] = [this.answered.length, performance.now()];
    let count = 0;
    const work = async (): Promise<void> => {
      while (performance.now() < beganMs + durationMs)
        await this.#request(clients[count++ % clients.length] as Store, performance.now());
    };
    await Promise.all(Array.from({ length: underWay }, work));
    return (1000 * this.answered.splice(before).length) / (performance.now() - beganMs);
  }

  /** Sends requests on a fixed schedule. The clients take turns. */
  begin(clients: readonly Store[]): void {
    const { underWayMax } = this.#options;
    let lastMs = performance.now();
    let due = 0;
    let count = 0;
    this.#timer = setInterval(() => {
      const nowMs = performance.now();
      due += ((nowMs - lastMs) / 1000) * this.#rate;
      lastMs = nowMs;
      for (; due >= 1; due--, count++) {
        if (this.#underWay.size >= underWayMax) continue;
        const request = this.#request(
          clients[count % clients.length] as Store,
          nowMs - (1000 * (due - 1)) / this.#rate,
        );
        this.#underWay.add(request);
        void request.then(() => this.#underWay.delete(request));
      }
    }, 1);
  }

  /** Requests a second from now on. */
  set rate(rate: number) {
    this.#rate = rate;
  }

  /** Over when the last request has ended. */
  async end(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#underWay);
  }

  /** By key, what has been acknowledged by now. */
  acknowledged(): Uint32Array {
    return this.#acknowledged.slice();
  }

  /** Reads every key; answers those that do not have what was acknowledged. `how` comes before `GET`. */
  missing(client: Redis, ...how: readonly string[]): Promise<readonly string[]> {
    return this.missingOf(this.#acknowledged, client, ...how);
  }

  /** The same for what had been acknowledged at some time. */
  async missingOf(acknowledged: Uint32Array, client: Redis, ...how: readonly string[]): Promise<readonly string[]> {
    const missing: string[] = [];
    const [command = 'GET', ...words] = [...how, 'GET'];
    await this.#pages(async (from, to) => {
      const known = acknowledged.slice(from, to);
      const pipeline = client.pipeline();
      for (let i = from; i < to; i++) pipeline.call(command, ...words, keyOf(i));
      const replies = (await pipeline.exec()) ?? [];
      replies.forEach(([error, value], offset) => {
        const i = from + offset;
        const problem = error?.message ?? this.#problem(i, value as string | null, known[offset] as number);
        if (problem !== undefined) missing.push(`${keyOf(i)}: ${problem}`);
      });
    });
    return missing;
  }

  async #pages(visit: (from: number, to: number) => Promise<void>): Promise<void> {
    const { keys } = this.#options;
    let next = 0;
    const work = async (): Promise<void> => {
      for (let from = next; from < keys; from = next) {
        next = from + PAGE;
        await visit(from, Math.min(keys, next));
      }
    };
    await Promise.all(Array.from({ length: PAGES_AT_ONCE }, work));
  }

  async #request(client: Store, atMs: number): Promise<void> {
    const i = Math.floor(Math.random() * this.#options.keys);
    const known = this.#acknowledged[i] as number;
    try {
      // Where a write is under way already, the key is read.
      if (this.#sent[i] === known && Math.random() < 0.5) await this.#write(client, i);
      else {
        const problem = this.#problem(i, await client.get(keyOf(i)), known);
        if (problem !== undefined) this.wrong.push(`GET ${keyOf(i)}: ${problem}`);
      }
      this.answered.push({ atMs, tookMs: performance.now() - atMs });
    } catch (error) {
      this.failures.push(`${keyOf(i)}: ${(error as Error).message}`);
    }
  }

  async #write(client: Store, i: number): Promise<void> {
    const number = (this.#sent[i] as number) + 1;
    this.#sent[i] = number;
    const answer = await client.set(keyOf(i), this.#valueOf(i, number));
    if (answer === 'OK') {
      this.#acknowledged[i] = number;
      this.writes++;
    } else this.wrong.push(`SET ${keyOf(i)}: ${String(answer)}`);
  }

  /** Why the value cannot be that of the key, `least` having been acknowledged. */
  #problem(i: number, value: string | null, least: number): string | undefined {
    const number = Number(value?.split(':', 2)[1]);
    if (value === null) return `nothing in place of value ${least}`;
    if (!(number >= least && number <= (this.#sent[i] as number))) return `value ${number} in place of ${least}`;
    return value === this.#valueOf(i, number) ? undefined : 'a value that was never written';
  }

  #valueOf(i: number, number: number): string {
    const { valueBytes } = this.#options;
    const head = `${i}:${number}:`;
    const from = (i * 7919 + number * 104_729) % (FILLER.length - valueBytes);
    return head + FILLER.slice(from, from + valueBytes - head.length);
  }
}

function keyOf(i: number): string {
  return `key:${i}`;
}
