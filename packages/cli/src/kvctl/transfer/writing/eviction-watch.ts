/** Notices that a database with a size limit evicts keys during a load. It may then lack keys that were reported as written. */
import { Buffer } from 'node:buffer';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterClient } from '../cluster-client.ts';
import type { KeyName, KeyProblem } from '../key-data.ts';
import { liveDatabases } from '../layouts.ts';

/** The members report their sizes and evictions to each other twice a second. */
const REPORTS_MS = 1200;

type Databases = Awaited<ReturnType<typeof liveDatabases>>;

export class EvictionWatch {
  readonly #client: ClusterClient;
  #before: Promise<Databases> | undefined;
  /** By database, the first key that was written. */
  readonly #firstKeys = new Map<number, Buffer>();

  constructor(client: ClusterClient) {
    this.#client = client;
  }

  /** Await it before each write. */
  begin(): Promise<unknown> {
    return (this.#before ??= liveDatabases(this.#client));
  }

  noteWritten({ database, key }: KeyName): void {
    if (!this.#firstKeys.has(database)) this.#firstKeys.set(database, Buffer.from(key));
  }

  /** One problem for each database that has evicted keys since `begin`, or is about to. */
  async problems(): Promise<readonly KeyProblem[]> {
    const before = (await this.#before) ?? [];
    const caches = [...this.#firstKeys].filter(
      ([database]) => Number(before[database]?.['maxBytes']) > 0 && before[database]?.['policy'] !== 'noeviction',
    );
    if (caches.length === 0) return [];
    await sleep(REPORTS_MS);
    const after = (await liveDatabases(this.#client)) ?? [];
    return caches.flatMap(([database, key]) => {
      const { evictions, bytes, maxBytes } = after[database] ?? {};
      const evictedBefore = Number(before[database]?.['evictions']) || 0;
      if (!(Number(evictions) > evictedBefore || Number(bytes) > Number(maxBytes))) return [];
      const reason = `this key and others may be gone, because database ${database} evicts keys to stay within its size limit; raise the limit with "kvctl database set ${database} --max-bytes SIZE", and run this again`;
      return { database, key, reason };
    });
  }
}
