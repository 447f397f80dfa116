/**
 * Places the shards of a database on members. It keeps no state, so all nodes with the same members agree.
 *
 * Weighted rendezvous hashing gives each shard an order of the members, which a join or leave changes as little as
 * possible. With few shards that is uneven, so the replicas and leaders that mind least then go to members with less.
 */
import { Buffer } from 'node:buffer';
import { Spread } from './failure-domains.ts';
import { chance, murmur3 } from '../hash.ts';
import type { Member } from '../member.ts';
import { SLOT_COUNT } from '../slot.ts';

export const SHARDS_MAX = 256;

export interface ShardOptions {
  readonly shards: number;
  readonly replicas: number;
  /** Databases with different seeds are placed independently. */
  readonly seed: number;
}

/** A shard is a range of slots. */
export function shardOfSlot(slot: number, shards: number): number {
  return Math.floor((slot * shards) / SLOT_COUNT);
}

export function firstSlotOfShard(shard: number, shards: number): number {
  return Math.ceil((shard * SLOT_COUNT) / shards);
}

/** For each shard the ids of its voters, with the leader first, and second the one that leads while that is down. */
export function placeShards(members: readonly Member[], options: ShardOptions): readonly (readonly string[])[] {
  const placement = new Placement(members, options);
  while (placement.moveReplica());
  placement.chooseLeaders();
  while (placement.moveLeaders());
  placement.chooseDeputies();
  return placement.rows.map((row) => row.map((member) => (members[member] as Member).id));
}

/** Members are their indexes here. */
class Placement {
  readonly rows: number[][];
  readonly #weights: readonly number[];
  readonly #spread: Spread;
  /** By shard and member: lower is preferred. */
  readonly #costs: readonly (readonly number[])[];

  constructor(members: readonly Member[], { shards, replicas, seed }: ShardOptions) {
    const hashes = members.map(({ id }) => murmur3(Buffer.from(id), 0));
    this.#weights = members.map(({ weight }) => weight);
    this.#spread = new Spread(members, replicas);
    this.#costs = Array.from({ length: shards }, (_, shard) =>
      members.map(({ weight }, i) => -Math.log((chance(hashes[i] as number, shard, seed) + 0.5) / 2 ** 32) / weight),
    );
    this.rows = this.#costs.map((_, shard) => this.#spread.extend([], this.#byCost(shard, members.keys()), replicas));
  }

  /** Makes the cheapest move that improves the balance and keeps the spread. Returns false if there is none. */
  moveReplica(): boolean {
    const takers = this.#takers(this.rows.flat());
    let best: { readonly shard: number; readonly row: number[]; readonly loss: number } | undefined;
    for (const [shard, row] of this.rows.entries()) {
      for (const [position, from] of row.entries()) {
        for (const to of takers[from] as number[]) {
          const loss = this.#cost(shard, to) - this.#cost(shard, from);
          if (loss >= (best?.loss ?? Infinity) || row.includes(to)) continue;
          const moved = row.with(position, to);
          if (this.#spread.crowding(moved) <= this.#spread.crowding(row)) best = { shard, row: moved, loss };
        }
      }
    }
    if (best !== undefined) this.rows[best.shard] = best.row;
    return best !== undefined;
  }

  chooseLeaders(): void {
    for (const [shard, row] of this.rows.entries()) this.rows[shard] = this.#byCost(shard, row);
  }

  /** Passes one leadership from a member with too many to one with too few. Returns false if that is impossible. */
  moveLeaders(): boolean {
    const led = Map.groupBy(this.rows, (row) => row[0] as number);
    return this.#takers(this.rows.flatMap((row) => row.slice(0, 1))).some(
      (takers, from) => takers.length > 0 && passLeadership(led, from, takers),
    );
  }

  /** Gives each shard of a leader to the voter that would then lead the least for its weight. */
  chooseDeputies(): void {
    const led = Map.groupBy(this.rows, (row) => row[0] as number);
    for (const rows of led.values()) {
      const counts = this.#weights.map((_, member) => led.get(member)?.length ?? 0);
      const load = (member: number): number => ((counts[member] as number) + 0.5) / (this.#weights[member] as number);
      for (const row of rows) {
        row.push(...row.splice(1).sort((a, b) => load(a) - load(b)));
        const [, deputy] = row;
        if (deputy !== undefined) counts[deputy] = (counts[deputy] as number) + 1;
      }
    }
  }

  /** For each member, those that have a better claim to one of its seats, by the method of Sainte-Laguë. */
  #takers(seats: readonly number[]): readonly (readonly number[])[] {
    const counts = this.#weights.map(() => 0);
    for (const member of seats) counts[member] = (counts[member] as number) + 1;
    const load = (member: number, more: number): number =>
      ((counts[member] as number) + more) / (this.#weights[member] as number);
    const all = [...counts.keys()];
    return all.map((from) => all.filter((to) => load(from, -0.5) > load(to, 0.5)));
  }

  #byCost(shard: number, members: Iterable<number>): number[] {
    return [...members].sort((a, b) => this.#cost(shard, a) - this.#cost(shard, b));
  }

  #cost(shard: number, member: number): number {
    return this.#costs[shard]?.[member] as number;
  }
}

/** Two members may share no shard. So it searches for the shortest chain in which each hands one shard to the next. */
function passLeadership(led: ReadonlyMap<number, number[][]>, from: number, takers: readonly number[]): boolean {
  const reachedBy = new Map<number, number[]>([[from, []]]);
  for (const member of reachedBy.keys()) {
    for (const row of led.get(member) ?? [])
      for (const voter of row) if (!reachedBy.has(voter)) reachedBy.set(voter, row);
    if (!takers.includes(member)) continue;
    for (let taker = member; taker !== from;) {
      const row = reachedBy.get(taker) as number[];
      const giver = row[0] as number;
      row[row.indexOf(taker)] = giver;
      [row[0], taker] = [taker, giver];
    }
    return true;
  }
  return false;
}
