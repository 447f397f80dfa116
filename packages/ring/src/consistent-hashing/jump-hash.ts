/**
 * Jump consistent hash: members are buckets 0 to n − 1. Imagine that buckets were added one by one; the key jumps to the
 * newest bucket b with a chance of 1 / (b + 1). The function computes only the jumps, and the last one is the answer.
 *
 * Lamping and Veach, "A fast, minimal memory, consistent hash algorithm", 2014. It balances perfectly and keeps no table, but
 * buckets have equal weights, and only the last bucket can be removed.
 */
import { RingError } from '../errors.ts';
import { chance, murmur3 } from '../hash.ts';
import { checkMembers, type Member } from '../member.ts';
import { type InitialRingOptions, resolveOptions } from '../options.ts';
import type { ConsistentHash } from './consistent-hash.ts';

/** The bucket of a 64-bit key, from 0 up to `buckets`, excluded. The function of the paper; takes O(log buckets). */
export function jumpBucket(key: bigint, buckets: number): number {
  let state = key;
  let bucket = 0;
  let next = 0;
  while (next < buckets) {
    bucket = next;
    state = BigInt.asUintN(64, state * 2862933555777941757n + 1n);
    next = Math.floor((bucket + 1) * (2 ** 31 / (Number(state >> 33n) + 1)));
  }
  return bucket;
}

/**
 * The paper places one copy of a key. For each further copy the key is hashed again until it gets a bucket that has none. When a
 * member joins, a few of the further copies therefore move between old members.
 */
export class JumpHash implements ConsistentHash {
  /** The members in the order of their buckets. */
  readonly members: readonly Member[];
  readonly #replicas: number;

  /** The order of `members` counts. Throws `RING_MEMBERS` if their weights differ. */
  constructor(members: readonly Member[], options: Pick<InitialRingOptions, 'replicas'> = {}) {
    checkMembers(members);
    checkWeights(members);
    this.members = Object.freeze([...members]);
    this.#replicas = resolveOptions(options).replicas;
  }

  owners(key: Uint8Array): readonly string[] {
    const hash = murmur3(key, 0);
    const count = Math.min(this.#replicas, this.members.length);
    const owners: string[] = [];
    for (let attempt = 0; owners.length < count; attempt++) {
      const { id } = this.members[jumpBucket(hash64(hash, attempt), this.members.length)] as Member;
      if (!owners.includes(id)) owners.push(id);
    }
    return owners;
  }

  /**
   * Newcomers become the last buckets. Then the last member takes over the bucket of a member that left, and its own keys are
   * spread over all. So up to twice as many copies move as the leaving member had.
   */
  withMembers(members: readonly Member[]): JumpHash {
    const byId = new Map(members.map((member) => [member.id, member]));
    const staying = this.members.map(({ id }) => byId.get(id));
    const buckets = [...staying, ...members.filter((member) => !staying.includes(member))];
    for (let gap = buckets.indexOf(undefined); gap >= 0; gap = buckets.indexOf(undefined)) {
      const last = buckets.pop();
      if (gap < buckets.length) buckets[gap] = last;
    }
    return new JumpHash(buckets as Member[], { replicas: this.#replicas });
  }
}

function checkWeights(members: readonly Member[]): void {
  const weight = members[0]?.weight;
  const other = members.find((member) => member.weight !== weight);
  if (other === undefined) return;
  const what = `member ${JSON.stringify(other.id)} has weight ${other.weight}, another has ${weight}`;
  throw new RingError('RING_MEMBERS', `jump hashing gives all members equal shares: ${what}`);
}

function hash64(hash: number, attempt: number): bigint {
  return (BigInt(chance(hash, attempt, 0)) << 32n) | BigInt(chance(hash, attempt, 1));
}
