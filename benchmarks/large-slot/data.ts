/**
 * The contents of the large database: half of the values are strings, a quarter one list, and a quarter one hash. Each
 * value follows from its name, so the check needs no copy of the data.
 */
import { createHash } from 'node:crypto';
import { type ChainableCommander, Redis } from 'ioredis';

export const DATABASE = 1;
const BATCH = 250;

export class LargeDatabase {
  readonly #valueBytes: number;
  /** The length of the list, and of the hash. There are twice as many strings. */
  readonly #elements: number;
  /** Rises when the strings are overwritten. */
  #revision = 0;

  constructor({ megabytes, valueBytes }: { readonly megabytes: number; readonly valueBytes: number }) {
    this.#valueBytes = valueBytes;
    this.#elements = Math.ceil((megabytes * 1e6) / valueBytes / 4);
  }

  async load(port: number): Promise<void> {
    await this.overwriteStrings(port);
    await write(port, this.#elements, (pipeline, numbers) => {
      pipeline.rpush('list', ...numbers.map((n) => this.#value(`item:${n}`)));
      pipeline.hset('hash', ...numbers.flatMap((n) => [`field:${n}`, this.#value(`field:${n}`)]));
    });
  }

  async overwriteStrings(port: number): Promise<void> {
    this.#revision++;
    await write(port, 2 * this.#elements, (pipeline, numbers) => {
      for (const n of numbers) pipeline.set(`key:${n}`, this.#string(n));
    });
  }

  /** Reads every value with R=1. Throws at the first one that is absent or wrong. */
  async verify(port: number): Promise<void> {
    const client = connect(port);
    try {
      await client.call('KVD.SESSION', 'R', '1', 'TIMEOUT', '30000');
      for (const numbers of batchesOf(2 * this.#elements)) {
        const found = await client.mgetBuffer(numbers.map((n) => `key:${n}`));
        for (const [i, n] of numbers.entries()) compare(`key:${n}`, found[i], this.#string(n));
      }
      for (const numbers of batchesOf(this.#elements)) {
        const items = await client.lrangeBuffer('list', numbers[0] as number, numbers.at(-1) as number);
        const fields = await client.hmgetBuffer('hash', ...numbers.map((n) => `field:${n}`));
        for (const [i, n] of numbers.entries()) {
          compare(`item:${n}`, items[i], this.#value(`item:${n}`));
          compare(`field:${n}`, fields[i], this.#value(`field:${n}`));
        }
      }
      const lengths = [await client.llen('list'), await client.hlen('hash')];
      if (lengths.some((length) => length !== this.#elements))
        throw new Error(`the list and the hash have ${lengths.join(' and ')} elements, not ${this.#elements}`);
    } finally {
      client.disconnect();
    }
  }

  #string(n: number): Buffer {
    return this.#value(`key:${n}:${this.#revision}`);
  }

  /** It does not compress. */
  #value(name: string): Buffer {
    return createHash('shake128', { outputLength: this.#valueBytes }).update(name).digest();
  }
}

function connect(port: number): Redis {
  return new Redis({ host: '127.0.0.1', port, db: DATABASE, retryStrategy: () => null });
}

async function write(
  port: number,
  count: number,
  add: (pipeline: ChainableCommander, numbers: readonly number[]) => void,
): Promise<void> {
  const client = connect(port);
  try {
    // So that a busy machine makes no write fail.
    await client.call('KVD.SESSION', 'TIMEOUT', '30000');
    for (const numbers of batchesOf(count)) {
      const pipeline = client.pipeline();
      add(pipeline, numbers);
      for (const [error] of (await pipeline.exec()) ?? []) if (error !== null) throw error;
    }
  } finally {
    client.disconnect();
  }
}

function* batchesOf(count: number): Generator<readonly number[]> {
  for (let from = 0; from < count; from += BATCH)
    yield Array.from({ length: Math.min(BATCH, count - from) }, (_, i) => from + i);
}

function compare(name: string, found: Buffer | null | undefined, expected: Buffer): void {
  if (!found?.equals(expected)) throw new Error(`${name} is ${found ? 'wrong' : 'absent'}`);
}
