/**
 * A closed loop of load: each client keeps `pipeline` commands under way, and sends the next ones when all have
 * answered. A latency is from a command's sending to its own answer, so in a pipeline it includes the wait for earlier
 * commands.
 */
import type { LoadConnection } from '../connection.ts';
import { Latencies, type LatencySummary } from './latencies.ts';
import type { Progress } from './progress.ts';

export const WORKLOADS = ['set', 'get', 'mixed'] as const;
export type Workload = (typeof WORKLOADS)[number];

export interface LoadOptions {
  readonly workload: Workload;
  /** Infinity means: run for `durationMs`. */
  readonly requests: number;
  readonly durationMs: number;
  readonly pipeline: number;
  readonly valueBytes: number;
  /** How many keys are used, `kvctl-bench:0` and so on. */
  readonly keys: number;
}

export interface LoadResult {
  readonly requests: number;
  readonly errors: number;
  /** GETs that found nothing. */
  readonly misses: number;
  readonly firstError: unknown;
  readonly seconds: number;
  readonly perSecond: number;
  readonly latencyMs: LatencySummary;
}

export interface LoadDependencies {
  readonly clients: readonly LoadConnection[];
  readonly nowMs: () => number;
  readonly progress: Progress;
  /** Asked before each command: nothing new is sent once it is true. */
  readonly isCancelled?: () => boolean;
}

export const KEY_PREFIX = 'kvctl-bench:';

export async function runLoad(
  options: LoadOptions,
  { clients, nowMs, progress, isCancelled = () => false }: LoadDependencies,
): Promise<LoadResult> {
  const load = new Load(options, { nowMs, progress, isCancelled });
  await Promise.all(clients.map((client) => load.drive(client)));
  progress.stop();
  return load.result();
}

class Load {
  readonly #options: LoadOptions;
  readonly #nowMs: () => number;
  readonly #progress: Progress;
  readonly #isCancelled: () => boolean;
  readonly #value: string;
  readonly #latencies = new Latencies();
  readonly #startedMs: number;
  #taken = 0;
  #done = 0;
  #errors = 0;
  #misses = 0;
  #firstError: unknown;

  constructor(options: LoadOptions, { nowMs, progress, isCancelled }: Required<Omit<LoadDependencies, 'clients'>>) {
    this.#options = options;
    this.#nowMs = nowMs;
    this.#progress = progress;
    this.#isCancelled = isCancelled;
    this.#value = 'x'.repeat(options.valueBytes);
    this.#startedMs = nowMs();
  }

  async drive(client: LoadConnection): Promise<void> {
    const { requests, pipeline } = this.#options;
    while (this.#taken < requests && client.isOpen && !this.#isOver()) {
      const batch = Math.min(pipeline, requests - this.#taken);
      const first = this.#taken;
      this.#taken += batch;
      await Promise.all(Array.from({ length: batch }, (_, i) => this.#one(client, first + i)));
      this.#tell();
    }
  }

  #isOver(): boolean {
    return this.#isCancelled() || this.#elapsedMs() >= this.#options.durationMs;
  }

  result(): LoadResult {
    const seconds = this.#elapsedMs() / 1000;
    return {
      requests: this.#done,
      errors: this.#errors,
      misses: this.#misses,
      firstError: this.#firstError,
      seconds,
      perSecond: this.#perSecond(),
      latencyMs: this.#latencies.summary(),
    };
  }

  async #one(client: LoadConnection, number: number): Promise<void> {
    const { workload, keys } = this.#options;
    // A value that is written is read next.
    const key = KEY_PREFIX + spread(workload === 'mixed' ? number >>> 1 : number, keys);
    const isGet = workload === 'get' || (workload === 'mixed' && number % 2 === 1);
    const sentMs = this.#nowMs();
    try {
      const reply = await client.send(isGet ? ['GET', key] : ['SET', key, this.#value]);
      if (reply === null) this.#misses++;
      this.#latencies.record(this.#nowMs() - sentMs);
    } catch (error) {
      this.#errors++;
      this.#firstError ??= error;
    }
    this.#done++;
  }

  #tell(): void {
    const { requests } = this.#options;
    this.#progress.update(requests === Infinity ? Math.round(this.#elapsedMs() / 1000) : this.#done, this.#perSecond());
  }

  #perSecond(): number {
    const elapsedMs = this.#elapsedMs();
    return elapsedMs === 0 ? 0 : Math.round((1000 * this.#done) / elapsedMs);
  }

  #elapsedMs(): number {
    return this.#nowMs() - this.#startedMs;
  }
}

/** A prime larger than any number of keys, so that its multiples visit every key before one repeats. */
const PRIME = 2_654_435_761;

/** The same keys in the same order in every run, each once in `keys` requests, but not side by side. */
function spread(number: number, keys: number): number {
  return Number((BigInt(number % keys) * BigInt(PRIME)) % BigInt(keys));
}
