/**
 * Confirms the leaderships of many shards with one message to each peer. Like Raft's own round of heartbeats, a round
 * confirms only reads that ran before it began. Each shard needs a majority of its own voters, in its own term.
 */
import { type MemberId, nodeOf } from '@kvd/replication/internal';
import type { ReadsBody, Support } from './messages.ts';
import type { ReadLeader, ShardReader } from './shard-reader.ts';

/** A round is forgotten after this many ticks. Its reads have a timeout of their own. */
const ROUND_TICKS = 10;

interface Tally {
  readonly leader: ReadLeader;
  /** The voters that have not confirmed. */
  awaited: readonly MemberId[];
  missing: number;
  readonly waiting: readonly (() => void)[];
}

interface Round {
  /** By shard, until it has its majority. */
  readonly tallies: Map<number, Tally>;
  ticks: number;
}

export class Confirmations {
  readonly #send: (to: string, body: ReadsBody) => unknown;
  readonly #rounds = new Map<number, Round>();
  #next = new Map<ShardReader, (() => void)[]>();
  #lastRound: number;
  /** Reads gather while nobody has answered the last round. */
  #isGathering = false;

  /** `firstRound` must be random, so that no answer to an earlier process counts. */
  constructor(firstRound: number, send: (to: string, body: ReadsBody) => unknown) {
    this.#lastRound = firstRound;
    this.#send = send;
  }

  get isRoundDue(): boolean {
    return this.#next.size > 0 && !this.#isGathering;
  }

  /** If the shard gets no majority, `done` is never called. */
  add(reader: ShardReader, done: () => void): void {
    const waiting = this.#next.get(reader);
    if (waiting === undefined) this.#next.set(reader, [done]);
    else waiting.push(done);
  }

  startRound(): void {
    const [tallies, byNode] = [new Map<number, Tally>(), new Map<string, number[]>()];
    for (const [{ shard, leader }, waiting] of this.#next) {
      if (!leader.isReady()) continue;
      const awaited = leader.otherVoters();
      if (awaited.length === 0) for (const done of waiting) done();
      else tallies.set(shard, { leader, awaited, missing: Math.ceil(awaited.length / 2), waiting });
      for (const node of awaited.map(nodeOf)) byNode.set(node, [...(byNode.get(node) ?? []), shard]);
    }
    this.#next = new Map();
    if (tallies.size === 0) return;
    const round = ++this.#lastRound;
    this.#rounds.set(round, { tallies, ticks: 0 });
    this.#isGathering = true;
    for (const [node, shards] of byNode) this.#send(node, { type: 'support-wanted', round, shards });
  }

  receive(round: number, all: readonly Support[]): void {
    if (round === this.#lastRound) this.#isGathering = false;
    const tallies = this.#rounds.get(round)?.tallies;
    if (tallies === undefined) return;
    for (const support of all) {
      const { shard, voter } = support;
      const tally = tallies.get(shard);
      if (!tally?.awaited.includes(voter) || !tally.leader.accepts(support)) continue;
      tally.awaited = tally.awaited.filter((each) => each !== voter);
      if (--tally.missing > 0) continue;
      tallies.delete(shard);
      for (const done of tally.waiting) done();
    }
    if (tallies.size === 0) this.#rounds.delete(round);
  }

  tick(): void {
    this.#isGathering = false;
    for (const [number, round] of this.#rounds) if (++round.ticks > ROUND_TICKS) this.#rounds.delete(number);
  }
}
