/**
 * Failure domains: a zone holds hosts, a host holds nodes, and a node has a member for each core. Copies of a slot are
 * spread over as many zones as there are, then over as many hosts, then over as many nodes.
 * A member that names no zone is in a zone with all that share its host.
 */
import { type Member, nodeOf } from '../member.ts';

export function zoneOf(member: Member): string {
  return member.zone === undefined ? `host ${member.host}` : `zone ${member.zone}`;
}

/** One pair of copies in one zone is worse than any number of pairs that only share a host, and so on. */
const ZONE_PAIR = 1_000_000;
const HOST_PAIR = 1000;
const NODE_PAIR = 1;

/** Says how well the members of a row are spread over zones, hosts and nodes. */
export class Spread {
  readonly #members: readonly Member[];
  readonly #zones: readonly string[];
  readonly #nodes: readonly string[];
  /** By the number of copies: the least crowding that these members allow. */
  readonly #least: readonly number[];

  constructor(members: readonly Member[], rowLength: number) {
    this.#members = members;
    this.#zones = members.map(zoneOf);
    this.#nodes = members.map(nodeOf);
    const best = this.extend([], [...members.keys()], rowLength);
    this.#least = Array.from({ length: best.length + 1 }, (_, count) => this.crowding(best.slice(0, count)));
  }

  /** Pairs of copies that fail together: 0 if each is in a zone of its own. `row` holds places in the list of members. */
  crowding(row: readonly number[]): number {
    let sum = 0;
    for (let i = 1; i < row.length; i++) {
      for (let j = 0; j < i; j++) sum += this.#pair(row[i] as number, row[j] as number);
    }
    return sum;
  }

  /** Whether no other members could be spread better than these. */
  isBest(row: readonly number[]): boolean {
    return this.crowding(row) <= (this.#least[row.length] as number);
  }

  /** Those of `candidates` that share least with the members of `row`, in the order in which they came. */
  leastCrowding(row: readonly number[], candidates: readonly number[]): number[] {
    const added = candidates.map((candidate) => row.reduce((sum, other) => sum + this.#pair(candidate, other), 0));
    const least = Math.min(...added);
    return candidates.filter((_, i) => added[i] === least);
  }

  /**
   * `count` of the candidates behind those in `row`, so that the first members, however many one takes, are spread as well as
   * these candidates allow. Where two are equal, the one that came first.
   */
  extend(row: readonly number[], candidates: readonly number[], count = candidates.length): number[] {
    const extended = [...row];
    let left = candidates;
    for (let i = 0; i < count && left.length > 0; i++) {
      const [next = 0] = this.leastCrowding(extended, left);
      extended.push(next);
      left = left.filter((candidate) => candidate !== next);
    }
    return extended;
  }

  #pair(a: number, b: number): number {
    if (this.#zones[a] !== this.#zones[b]) return 0;
    if ((this.#members[a] as Member).host !== (this.#members[b] as Member).host) return ZONE_PAIR;
    return ZONE_PAIR + HOST_PAIR + (this.#nodes[a] === this.#nodes[b] ? NODE_PAIR : 0);
  }
}
