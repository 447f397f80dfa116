/** An application that reads keys by a Zipf distribution, and stores each one that it misses. */
import { createHash } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { Redis } from 'ioredis';

const NOISE = createHash('shake128', { outputLength: 2 ** 24 }).digest();

export interface Round {
  readonly perSecond: number;
  /** 1 for each read that has missed. */
  readonly misses: Uint8Array;
}

function cachedValue(key: number, bytes: number): Buffer {
  const start = (key * 7919) % (NOISE.length - bytes);
  return NOISE.subarray(start, start + bytes);
}

function nameOf(key: number): string {
  return `key:${String(key).padStart(9, '0')}`;
}

export interface RoundOptions {
  /** Stores the keys that are marked here, whatever it finds. */
  readonly writes?: Uint8Array;
  /** The most reads a second. */
  readonly perSecond?: number;
}

/** Rejects on an error or a wrong value. */
export async function readThrough(
  clients: readonly Redis[],
  keys: Uint32Array,
  bytes: number,
  { writes, perSecond = Infinity }: RoundOptions = {},
): Promise<Round> {
  const [misses, startMs] = [new Uint8Array(keys.length), performance.now()];
  let next = 0;
  const work = async (client: Redis): Promise<void> => {
    for (let i = next++; i < keys.length; i = next++) {
      const [name, value] = [nameOf(keys[i] as number), cachedValue(keys[i] as number, bytes)];
      const aheadMs = startMs + (1000 * i) / perSecond - performance.now();
      if (aheadMs > 10) await setTimeout(aheadMs);
      const found = await client.getBuffer(name);
      if (found?.equals(value) === false) throw new Error(`${name} has a wrong value`);
      misses[i] = Number(found === null);
      if ((writes ?? misses)[i]) await client.set(name, value);
    }
  };
  await Promise.all(clients.map(work));
  return { perSecond: (1000 * keys.length) / (performance.now() - startMs), misses };
}
