/**
 * Tracks the reads that an attempt of a transaction across shards has yet to send, and divides the attempt's memory
 * among the shards' answers.
 */
import { type Command, spells } from '@kvd/redis';
import type { CommandTable } from '../../database/database.ts';
import type { Read } from './steps.ts';

/** The assumed size of a key's record. */
const USUAL_BYTES = 512;
/** The limit on one shard's answer to a lock request: half of the maximum size of a message. */
const GRANT_BYTES_MAX = 128 * 1024 * 1024;

export interface Need {
  readonly read: Read;
  /** The expected size of the answer. */
  readonly bytes?: number;
  /**
   * True if the read is speculative, and may turn out to be unnecessary. Such a read is sent only once, and never
   * causes the transaction to be refused.
   */
  readonly isGuess?: boolean;
}

export class Needs {
  /** The reads that have yet to be sent, by shard and then by the name of the read. */
  readonly byShard = new Map<number, Map<string, Need>>();
  /** The shards from which the attempt has ever needed a read for certain, rather than speculatively (`isGuess`). */
  readonly certainShards = new Set<number>();

  get isEmpty(): boolean {
    return this.byShard.size === 0;
  }

  get hasGuesses(): boolean {
    return [...this.byShard.values()].some((needs) => [...needs.values()].some(({ isGuess }) => isGuess));
  }

  get expectedBytes(): number {
    let bytes = 0;
    for (const needs of this.byShard.values()) bytes += bytesOf(needs);
    return bytes;
  }

  /** Adds a read to send to the shard. Returns false if the shard already has a read with that name. */
  add(shard: number, name: string, need: Need): boolean {
    const needs = this.byShard.get(shard) ?? new Map<string, Need>();
    if (needs.has(name)) return false;
    this.byShard.set(shard, needs.set(name, need));
    if (!need.isGuess) this.certainShards.add(shard);
    return true;
  }

  /** Removes and returns the reads that have yet to be sent to the shard. */
  take(shard: number): Iterable<readonly [string, Need]> {
    const needs = this.byShard.get(shard) ?? [];
    this.byShard.delete(shard);
    return needs;
  }

  /**
   * Yields each shard's reads with a limit on the size of its answer. Half of the memory is divided evenly among the
   * shards, and half by the expected sizes. So if no shard can answer any read within its limit, the attempt has too
   * little memory.
   */
  *divide(spareBytes: number): Generator<readonly [shard: number, reads: readonly Read[], bytesMax: number]> {
    const { expectedBytes, byShard } = this;
    for (const [shard, needs] of byShard) {
      const share = (1 / byShard.size + bytesOf(needs) / expectedBytes) / 2;
      const reads: Read[] = [];
      for (const { read } of needs.values()) reads.push(read);
      yield [shard, reads, Math.min(GRANT_BYTES_MAX, Math.floor(share * spareBytes))];
    }
  }
}

function bytesOf(needs: ReadonlyMap<string, Need>): number {
  let sum = 0;
  for (const { bytes = USUAL_BYTES } of needs.values()) sum += bytes;
  return sum;
}

const IGNORING_VALUES = new Set(
  'exists touch type ttl pttl del unlink mset msetex msetnx setnx setex psetex'.split(' '),
);

/** False if the command uses only the types and deadlines of the keys that it names. */
export function usesValues(table: CommandTable, command: Command): boolean {
  const { name, spec } = table.resolve(command);
  if (name !== 'set') return !IGNORING_VALUES.has(name);
  // A SET uses the old value if it has the option GET, or if it compares that value. In the second case its spec has no
  // `operation`.
  return spec?.operation === undefined || command.some((each, i) => i > 2 && spells(each, 'get'));
}
