/**
 * How this node votes on the next ring: an acceptor of single-decree Paxos.
 *
 *   prepare(ballot)         it promises to accept nothing in a lower ballot, and tells which value it has accepted last
 *   accept(ballot, value)   it accepts the value, unless it has promised a higher ballot
 *
 * Invariants:
 * - A vote is told only after it is durable.
 * - Each ballot is promised once. A proposer that crashes may use a ballot again, for another value: it cannot win it twice.
 * - The node votes only on the ring that comes after the one that it goes by.
 * - A node that may have forgotten votes does not vote. It says so when it is sure of it: then it does not vote on this ring any more.
 */
import { Buffer } from 'node:buffer';
import { ByteReader, ByteWriter } from '../wire/encoding.ts';
import { acceptedValue, ballot as ballotField, number, optional, structure } from '../wire/fields.ts';
import type { AcceptedValue, Ballot, RingVoteMessage, RingVoteReplyMessage } from '../wire/messages.ts';

export interface VoteStore {
  /** What was saved last, in this run of the node or an earlier one. */
  load(): Uint8Array | undefined;
  /** Calls back once the state is durable, or with an error. Not called again before that. */
  save(state: Uint8Array, done: (error?: Error) => void): void;
}

export interface AcceptorDependencies {
  /** The epoch of this node's current ring. Votes are about the next one. */
  readonly epoch: () => number;
  /** False: this node has lost its disk since it last voted, and no ring names its new directory yet. */
  readonly mayVote: () => boolean;
  /** This node may not vote, and will not before another ring counts. */
  readonly hasForgotten: () => boolean;
  readonly votes: VoteStore;
}

/** All votes for the ring of one epoch. */
interface Votes {
  readonly epoch: number;
  readonly promised: Ballot | undefined;
  readonly accepted: AcceptedValue | undefined;
}

export class RingAcceptor {
  readonly #deps: AcceptorDependencies;
  /** May be ahead of the disk. Each save writes all of it, so what one has failed to write comes with the next. */
  #votes: Votes;
  /** Replies that wait for the next save. */
  #unsaved: (() => void)[] = [];
  #isSaving = false;

  /** Throws REPLICATION_BAD_STATE when the stored votes are corrupt. */
  constructor(dependencies: AcceptorDependencies) {
    this.#deps = dependencies;
    const stored = dependencies.votes.load();
    this.#votes = stored === undefined ? noVotes(0) : decodeVotes(Buffer.from(stored));
  }

  /** Calls `reply` at once to refuse, or once the vote is durable. If it cannot be saved, there is no reply. */
  vote(request: RingVoteMessage, reply: (message: RingVoteReplyMessage) => void): void {
    const { stream, epoch, ballot, value } = request;
    const votes = this.#votes.epoch === epoch ? this.#votes : noVotes(epoch);
    const answer = { kind: 'ring-vote-reply', stream, epoch: this.#deps.epoch(), accepted: undefined } as const;
    if (epoch === this.#deps.epoch() + 1 && this.#deps.hasForgotten()) {
      return reply({ ...answer, status: 'forgotten', promised: undefined });
    }
    if (!this.#isVotedOn(epoch) || !allows(votes.promised, request)) {
      return reply({ ...answer, status: 'refused', promised: votes.promised });
    }
    // Copied, since a message's bytes are there only during the call.
    const accepted = value === undefined ? votes.accepted : { ballot, value: Buffer.from(value) };
    this.#votes = { epoch, promised: ballot, accepted };
    const vote = { ...answer, status: 'granted', promised: ballot } as const;
    this.#unsaved.push(() => reply(value === undefined ? { ...vote, accepted } : vote));
    this.#save();
  }

  /** The next ring as this node has accepted it last. It may have been decided since, or not. */
  get accepted(): Uint8Array | undefined {
    const { epoch, accepted } = this.#votes;
    return epoch === this.#deps.epoch() + 1 ? accepted?.value : undefined;
  }

  hasPromisedAbove(epoch: number, ballot: Ballot): boolean {
    const { promised } = this.#votes;
    return this.#votes.epoch === epoch && promised !== undefined && compareBallots(promised, ballot) > 0;
  }

  #isVotedOn(epoch: number): boolean {
    return epoch === this.#deps.epoch() + 1 && epoch >= this.#votes.epoch && this.#deps.mayVote();
  }

  #save(): void {
    if (this.#isSaving || this.#unsaved.length === 0) return;
    this.#isSaving = true;
    const saved = this.#unsaved;
    this.#unsaved = [];
    this.#deps.votes.save(encodeVotes(this.#votes), (error) => {
      this.#isSaving = false;
      if (error === undefined) for (const tell of saved) tell();
      this.#save();
    });
  }
}

/** Negative: `a` is the lower one. */
export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.round !== b.round) return a.round - b.round;
  if (a.by === b.by) return 0;
  return a.by < b.by ? -1 : 1;
}

function allows(promised: Ballot | undefined, { ballot, value }: RingVoteMessage): boolean {
  const order = promised === undefined ? 1 : compareBallots(ballot, promised);
  return value === undefined ? order > 0 : order >= 0;
}

function noVotes(epoch: number): Votes {
  return { epoch, promised: undefined, accepted: undefined };
}

// On disk: docs/internals/formats.md "Ring votes".
const FORMAT = 1;
const SMALL_STATE_BYTES = 128;
const VOTES = structure<Votes>({
  epoch: number,
  promised: optional(ballotField),
  accepted: optional(acceptedValue),
});

function encodeVotes(votes: Votes): Buffer {
  const writer = new ByteWriter(SMALL_STATE_BYTES + (votes.accepted?.value.length ?? 0));
  writer.uint8(FORMAT);
  VOTES.write(writer, votes);
  return writer.finish();
}

function decodeVotes(bytes: Uint8Array): Votes {
  const reader = new ByteReader(bytes, 'REPLICATION_BAD_STATE');
  const format = reader.uint8();
  if (format !== FORMAT) reader.fail(`ring votes of format ${format}, expected ${FORMAT}`);
  const votes = VOTES.read(reader);
  reader.end();
  return votes;
}
