/**
 * Decides the next ring: single-decree Paxos among the members of the present one. Reads and writes never wait for it.
 *
 *   prepare(ballot) ──► a majority promises ──► accept(ballot, value) ──► a majority accepts: decided
 *        ▲
 *        └── a random wait, then a higher ballot: when too many voters refuse, are silent or cannot be reached, in either phase
 *
 * Invariants:
 * - For one epoch never two different values are decided. Any two majorities have a voter in common, so whoever wins a ballot is
 *   told of a value that may have been decided in an earlier one, and has that accepted instead of its own.
 * - Members that say that they have forgotten their votes vote on this ring no more. If they are half of the members,
 *   the other half decides unanimously: a value that had a majority is known to one of them. Without that, two members
 *   of which one has a new disk could never change anything.
 * - If they are more than half, a value may have been decided that none of the others knows. Then every member must
 *   have answered, and nothing may be on its way any more from before (`isCalm`): whoever has heard of a decision would
 *   go by it, and say so. Without that, members whose disks were lost one soon after the other could never change
 *   anything.
 * - Each phase of a ballot has its own stream. Only replies on it count, one for each voter. A reply to an earlier run of this node
 *   never arrives (docs/internals/protocol.md "Connection").
 * - A proposal keeps the epoch and the voters with which it began.
 *
 * How a node votes: ring-acceptor.ts.
 */
import { Buffer } from 'node:buffer';
import { Alarm } from '../alarm.ts';
import type { BackgroundDependencies } from '../background.ts';
import type { Millis } from '../effects.ts';
import { asBuffer } from '../wire/encoding.ts';
import type { AcceptedValue, Ballot, NodeId, RingVoteMessage, RingVoteReplyMessage } from '../wire/messages.ts';
import { below } from '../random.ts';
import { type AcceptorDependencies, compareBallots, RingAcceptor } from './ring-acceptor.ts';

export interface RingDecisionDependencies extends BackgroundDependencies, AcceptorDependencies {
  readonly self: NodeId;
  /** The nodes whose votes count: the members of this node's current ring. */
  readonly voters: () => readonly NodeId[];
  readonly reachable: (node: NodeId) => boolean;
  /** Whether these members lost their votes so long ago that no earlier message can still arrive. */
  readonly isCalm: (forgetful: readonly NodeId[]) => boolean;
  /**
   * A majority has accepted the value for that epoch. May be told more than once, always with the same value. The owner adopts
   * the ring and then calls `ringChanged`.
   */
  readonly decided: (epoch: number, value: Uint8Array) => void;
}

/**
 * How a proposal ended.
 * - `decided`: the next ring is the proposed one.
 * - `other`: the next ring is another one, or the ring has changed meanwhile. Look at the new ring before you propose again.
 * - `busy`: this node has another proposal under way.
 * - `failed`: too few members voted for it; `detail` says who did not. The value may still be decided later: a member may have
 *   accepted it, and the next proposal, of any node, must then complete it.
 */
export type ProposalOutcome =
  { readonly status: 'decided' | 'other' | 'busy' } | { readonly status: 'failed'; readonly detail: string };

/** A proposal fails after this time. */
const TIMEOUT_MS = 6000;
/** How long to wait for votes. A voter syncs its disk before it answers. */
const ANSWER_MS = 2000;
/** The longest wait after a first lost ballot; it doubles with each further one. */
const RETRY_MS = 50;

type Vote = 'granted' | 'refused' | 'forgotten' | 'silent' | 'unreachable';

interface Proposal {
  readonly epoch: number;
  readonly value: Uint8Array;
  readonly voters: readonly NodeId[];
  readonly done: (outcome: ProposalOutcome) => void;
  readonly untilMs: Millis;
  phase: 'prepare' | 'accept' | 'wait';
  /** When the phase ends, if the votes do not end it earlier. */
  dueMs: Millis;
  ballot: Ballot;
  /** The stream of this phase's messages. */
  stream: number;
  /** The votes of this phase, by voter. Empty while the proposal waits for its next ballot. */
  readonly votes: Map<NodeId, Vote>;
  /** The latest of the values that voters had accepted before they promised this ballot. */
  accepted: AcceptedValue | undefined;
  lostBallots: number;
}

export class RingDecision {
  readonly #deps: RingDecisionDependencies;
  readonly #acceptor: RingAcceptor;
  readonly #alarm: Alarm;
  #proposal: Proposal | undefined;
  /** The highest round that this node has heard of. */
  #round = 0;

  /** Throws REPLICATION_BAD_STATE when the stored votes are corrupt. */
  constructor(dependencies: RingDecisionDependencies) {
    this.#deps = dependencies;
    this.#acceptor = new RingAcceptor(dependencies);
    this.#alarm = new Alarm(dependencies.out);
  }

  /** The next ring that this node has accepted, while the decision is unknown. Proposing it reveals the decision. */
  get unfinished(): Uint8Array | undefined {
    return this.#acceptor.accepted;
  }

  /** Tries to have the value decided as the next ring. `done` is called once. */
  propose(value: Uint8Array, now: Millis, done: (outcome: ProposalOutcome) => void): void {
    if (this.#proposal !== undefined) return done({ status: 'busy' });
    this.#proposal = {
      epoch: this.#deps.epoch() + 1,
      value,
      voters: this.#deps.voters(),
      done,
      untilMs: now + TIMEOUT_MS,
      phase: 'wait',
      dueMs: now,
      ballot: { round: 0, by: this.#deps.self },
      stream: 0,
      votes: new Map(),
      accepted: undefined,
      lostBallots: 0,
    };
    this.#prepare(this.#proposal, now);
  }

  receive(from: NodeId, message: RingVoteMessage | RingVoteReplyMessage, now: Millis): void {
    if (message.kind === 'ring-vote-reply') return this.#count(from, message, now);
    this.#round = Math.max(this.#round, message.ballot.round);
    this.#acceptor.vote(message, (reply) => this.#deps.out.send(from, reply));
  }

  /** This node has a new ring. A proposal for its epoch, or for an earlier one, is over. */
  ringChanged(): void {
    const proposal = this.#proposal;
    if (proposal !== undefined && this.#deps.epoch() >= proposal.epoch) this.#end(proposal, { status: 'other' });
  }

  /** The connection to the node is gone, or a message to it was not sent: no answer will come. */
  unreachable(node: NodeId, now: Millis): void {
    const proposal = this.#proposal;
    if (proposal?.votes.get(node) !== 'silent') return;
    proposal.votes.set(node, 'unreachable');
    this.#judge(proposal, now);
  }

  tick(now: Millis): void {
    this.#alarm.rang(now);
    const proposal = this.#proposal;
    if (proposal === undefined) return;
    if (now < proposal.dueMs) this.#alarm.set(proposal.dueMs);
    else if (proposal.phase === 'wait') this.#prepare(proposal, now);
    else this.#lose(proposal, now);
  }

  stop(): void {
    if (this.#proposal !== undefined) this.#end(this.#proposal, { status: 'failed', detail: 'this node is stopping' });
  }

  #prepare(proposal: Proposal, now: Millis): void {
    this.#round++;
    proposal.ballot = { round: this.#round, by: this.#deps.self };
    proposal.accepted = undefined;
    proposal.phase = 'prepare';
    this.#ask(proposal, undefined, now);
  }

  #ask(proposal: Proposal, value: Uint8Array | undefined, now: Millis): void {
    const { out, nextStream, reachable } = this.#deps;
    const { epoch, ballot, voters, votes } = proposal;
    const asked = voters.filter(reachable);
    for (const voter of voters) if (!asked.includes(voter)) votes.set(voter, 'unreachable');
    if (asked.length < majorityOf(voters)) return this.#fail(proposal);
    for (const voter of asked) votes.set(voter, 'silent');
    const stream = nextStream();
    proposal.stream = stream;
    this.#wake(proposal, now + ANSWER_MS);
    for (const voter of asked) out.send(voter, { kind: 'ring-vote', stream, epoch, ballot, value });
  }

  #count(from: NodeId, reply: RingVoteReplyMessage, now: Millis): void {
    const proposal = this.#proposal;
    if (proposal === undefined || reply.stream !== proposal.stream || !proposal.votes.has(from)) return;
    if (reply.epoch >= proposal.epoch) return this.#end(proposal, { status: 'other' });
    this.#round = Math.max(this.#round, reply.promised?.round ?? 0);
    // A repeated `prepare` is refused, though its ballot has been promised.
    if (proposal.votes.get(from) !== 'granted') proposal.votes.set(from, reply.status);
    const { accepted } = reply;
    if (accepted !== undefined && isLater(accepted, proposal.accepted)) {
      // Copied, since the bytes of a message are valid during this call only.
      proposal.accepted = { ballot: accepted.ballot, value: Buffer.from(accepted.value) };
    }
    this.#judge(proposal, now);
  }

  #judge(proposal: Proposal, now: Millis): void {
    const votes = [...proposal.votes.values()];
    const granted = votes.filter((vote) => vote === 'granted').length;
    const silent = votes.filter((vote) => vote === 'silent').length;
    const needed = votesNeeded(proposal, this.#deps.isCalm);
    if (granted + silent < needed) return this.#lose(proposal, now);
    if (granted < needed) return;
    // Somebody else may have found that all votes for this ballot are forgotten.
    if (this.#acceptor.hasPromisedAbove(proposal.epoch, proposal.ballot)) return this.#lose(proposal, now);
    if (proposal.phase === 'accept') return this.#decide(proposal);
    proposal.phase = 'accept';
    this.#ask(proposal, chosenValue(proposal), now);
  }

  #decide(proposal: Proposal): void {
    const value = chosenValue(proposal);
    this.#proposal = undefined;
    this.#deps.decided(proposal.epoch, value);
    proposal.done({ status: asBuffer(value).equals(proposal.value) ? 'decided' : 'other' });
  }

  /** Tries a higher ballot after a random wait, so that of several nodes that propose at the same time one gets through. */
  #lose(proposal: Proposal, now: Millis): void {
    const waitMs = 1 + below(this.#deps.random, RETRY_MS * 2 ** proposal.lostBallots);
    if (now + waitMs >= proposal.untilMs) return this.#fail(proposal);
    proposal.lostBallots++;
    proposal.phase = 'wait';
    proposal.votes.clear();
    this.#wake(proposal, now + waitMs);
  }

  #wake(proposal: Proposal, at: Millis): void {
    proposal.dueMs = Math.min(at, proposal.untilMs);
    this.#alarm.set(proposal.dueMs);
  }

  #fail(proposal: Proposal): void {
    const { voters, votes } = proposal;
    const needed = votesNeeded(proposal, this.#deps.isCalm);
    const missing = [...votes].filter(([, vote]) => vote !== 'granted').map(([voter, vote]) => `${voter} ${vote}`);
    const detail = `${needed} of ${voters.length} members must agree: ${missing.join(', ')}`;
    this.#end(proposal, { status: 'failed', detail });
  }

  #end(proposal: Proposal, outcome: ProposalOutcome): void {
    this.#proposal = undefined;
    proposal.done(outcome);
  }
}

function majorityOf(voters: readonly NodeId[]): number {
  return Math.floor(voters.length / 2) + 1;
}

function votesNeeded({ voters, votes }: Proposal, isCalm: RingDecisionDependencies['isCalm']): number {
  const forgetful = voters.filter((voter) => votes.get(voter) === 'forgotten');
  const majority = majorityOf(voters);
  const others = voters.length - forgetful.length;
  const mayDecide = forgetful.length < majority || (others > 0 && isCalm(forgetful));
  return mayDecide ? Math.min(majority, others) : majority;
}

/** What is put to the vote. */
function chosenValue({ accepted, value }: Proposal): Uint8Array {
  return accepted === undefined ? value : accepted.value;
}

function isLater(a: AcceptedValue, b: AcceptedValue | undefined): boolean {
  return b === undefined || compareBallots(a.ballot, b.ballot) > 0;
}
