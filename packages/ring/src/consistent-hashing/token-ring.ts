/**
 * A ring with random tokens. Each member has many tokens on a circle of 32-bit hashes. The first copy of a key belongs to the
 * first token at or after the key's hash, further copies to the next distinct members clockwise.
 *
 *     0 ─── a ─────── c ── b ────── a ─── b ────── c ─── 2^32 = 0
 *                ↑ the hash of a key: c keeps it, then b, then a
 *
 * Karger et al., "Consistent hashing and random trees", 1997. It is strategy 1 of Dynamo (DeCandia et al., 2007, section 6.2),
 * and `num_tokens` of Cassandra. The arcs between random tokens differ in length, so the loads of members differ, too. More
 * tokens make them more alike.
 */
import { chance, murmur3 } from '../hash.ts';
import { checkMembers, type Member } from '../member.ts';
import { type InitialRingOptions, resolveOptions } from '../options.ts';
import { distinctFrom } from '../planning/walk.ts';
import type { ConsistentHash } from './consistent-hash.ts';

/** With T tokens in all, a lookup takes O(log T), and a new ring O(T log T). */
export class TokenRing implements ConsistentHash {
  readonly members: readonly Member[];
  readonly #options: Required<InitialRingOptions>;
  /** In ascending order. */
  readonly #tokens: Uint32Array;
  /** For each token, the owners of the keys that belong to it. */
  readonly #rows: readonly (readonly string[])[];

  /** A member of weight 1 has `virtualNodesPerNode` tokens. */
  constructor(members: readonly Member[], options: InitialRingOptions = {}) {
    this.members = checkMembers(members);
    this.#options = resolveOptions(options);
    const { replicas, virtualNodesPerNode } = this.#options;
    const virtualNodes = this.members.flatMap((member) => {
      const count = Math.max(1, Math.round(virtualNodesPerNode * member.weight));
      return Array.from({ length: count }, (_, i) => ({ token: chance(member.number, i, 0), member }));
    });
    virtualNodes.sort((a, b) => a.token - b.token || a.member.number - b.member.number);
    this.#tokens = Uint32Array.from(virtualNodes, ({ token }) => token);
    const circle = virtualNodes.map(({ member }) => member);
    const rowLength = Math.min(replicas, this.members.length);
    this.#rows = circle.map((_, start) =>
      distinctFrom(circle, start, (met) => met.size === rowLength).map(({ id }) => id),
    );
  }

  owners(key: Uint8Array): readonly string[] {
    const place = this.#firstTokenFrom(murmur3(key, 0));
    return this.#rows[place % this.#rows.length] as readonly string[];
  }

  withMembers(members: readonly Member[]): TokenRing {
    return new TokenRing(members, this.#options);
  }

  /** The place of the first token that is not below `hash`; the number of tokens if all are. */
  #firstTokenFrom(hash: number): number {
    let low = 0;
    let high = this.#tokens.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#tokens[middle] as number) < hash) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
