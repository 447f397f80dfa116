/**
 * Proposes the decisions of this node, and votes on those of its partners.
 *
 *   proposer:  run commands ─► log the intent ─► propose ─► a yes ─────► apply ─► reply
 *                                                        └► all no ───► discard ─► run the commands again
 *   voter:     log the proposal ─► apply ─► yes
 *
 * The rules:
 *
 * 1. A decider without an intent and without a gap proposes the number after its head.
 * 2. It logs the proposal as its intent before it sends it. That is the first vote.
 * 3. A partner accepts if it has no intent and a lower head. That second vote commits the decision once it is durable.
 * 4. Any head that has reached the proposal's number tells the proposer its fate.
 * 5. A partner refuses only while its head is lower. If all that were asked refuse, the proposer discards the intent,
 *    durably, before the commands run again. A new copy of the proposal voids a refusal.
 * 6. A new disk or a new decider does not vote until it is enrolled (enrolment.ts).
 * 7. Commands that have changed nothing need one partner without an intent and without a higher head.
 *
 * A slot's only decider commits with its intent.
 *
 * Two deciders with intents of the same number refuse each other, and wait for the third. Leases keep that rare.
 */
import { Alarm } from '../alarm.ts';
import type { Millis } from '../effects.ts';
import type { NodeId } from '../wire/messages.ts';
import type { Chain } from './chain.ts';
import type { DeciderContext, LoggedDecision } from './context.ts';
import { type Decision, encodeDecision, type Head, isInChain, numberOf } from './decision.ts';
import type { Confirmation, Proposal, Terms, Vote } from './notes.ts';

/** A partner that has refused is asked again after this time, if the round still waits for the other one. */
const ASK_AGAIN_MS = 50;
/** A question without an answer is repeated after this time, and then after twice as long each time. */
const RESEND_MS = { first: 1000, max: 8000 };

/** An intent whose vote may be lost is offered to the other partner for this long. Only a duel outlasts that. */
const LOST_VOTE_MS = 3000;

/** The latest question to one partner. */
interface Ballot {
  readonly partner: NodeId;
  id: number;
  verdict: Vote['verdict'] | undefined;
  /** An earlier copy has had no answer. If the partner has lost its disk since, it may have accepted that copy. */
  isInDoubt: boolean;
  repeatAt: Millis;
  resendMs: number;
}

/** A proposal or a confirmation of this node. A slot has at most one. */
interface Round {
  readonly chain: Chain;
  /** Undefined for a confirmation. */
  readonly intent: LoggedDecision | undefined;
  /** For a confirmation: the head on which the commands have run. */
  readonly number: number;
  readonly partners: readonly NodeId[];
  readonly terms: Terms;
  readonly ballots: Ballot[];
  phase: 'logging' | 'asking' | 'ending';
  /** Set once all partners have answered, and one may have lost its vote. */
  giveUpAt?: Millis;
}

export type RoundOutcome =
  /** `awaited` has the questions without an answer. `onLateVote` gets those answers. */
  | {
      readonly status: 'committed';
      readonly decision: Decision;
      readonly acceptedBy: readonly NodeId[];
      readonly awaited: readonly { readonly partner: NodeId; readonly id: number }[];
    }
  | { readonly status: 'confirmed' }
  /** The commands have had no effect, and never will. `passed`: the chain has grown. `refused`: no partner has agreed. */
  | { readonly status: 'passed' | 'refused' }
  /** The intent is discarded, but a partner may have accepted it before that partner's disk was lost. */
  | { readonly status: 'unknown' };

export interface DeciderDependencies extends DeciderContext {
  /** False if this node has a reason of its own to refuse. */
  mayAgree(from: NodeId, note: Proposal | Confirmation): boolean;
  /** Whether this node is not enrolled in the slot because its disk may have lost votes. */
  hasLostVotes(slot: number): boolean;
  /** Whether the node has left the cluster, or was declared lost. */
  isGone(node: NodeId): boolean;
  /** A committed decision is in the records by then. */
  onEnd(slot: number, outcome: RoundOutcome): void;
  onLateVote(from: NodeId, vote: Vote): void;
  onGap(slot: number): void;
}

export class Decider {
  readonly #deps: DeciderDependencies;
  /** By slot. */
  readonly #rounds = new Map<number, Round>();
  readonly #alarm: Alarm;
  #now: Millis = 0;

  constructor(dependencies: DeciderDependencies) {
    this.#deps = dependencies;
    this.#alarm = new Alarm(dependencies);
  }

  /** Resumes what the disk has logged, in the order of the numbers. Call it once, after the chains are loaded. */
  recover(entries: readonly LoggedDecision[], now: Millis): void {
    this.#now = now;
    for (const entry of entries.filter(({ partners }) => partners === undefined)) {
      const chain = this.#deps.chains.of(entry.slot);
      if (numberOf(entry.decision.head) > chain.number) chain.accept(entry.decision.head);
      chain.enqueue((next) => this.#apply(chain, entry, next));
    }
    for (const intent of entries.filter(({ partners }) => partners !== undefined)) {
      const chain = this.#deps.chains.of(intent.slot);
      const round = this.#begin(chain, intent, intent.partners as readonly NodeId[], {
        durability: 'sync',
        hasPreRead: true,
      });
      round.phase = 'asking';
      // The intent may have been sent to any partner.
      for (const partner of round.partners) round.ballots.push(newBallot(partner, now));
      if (chain.number >= numberOf(intent.decision.head)) this.#learnFate(round, chain.head);
    }
    if (this.#rounds.size > 0) this.#alarm.set(now);
  }

  /** Whether a round is open, or accepted decisions are not in the records yet. */
  isBusy(slot: number): boolean {
    return this.#rounds.has(slot) || this.#deps.chains.find(slot)?.hasSteps === true;
  }

  // Proposing.

  /**
   * Rules 1 and 2. The slot must not be busy, and its chain must have no gap. Returns false if the disk takes no intent.
   * Otherwise `onEnd` follows.
   */
  propose(slot: number, decision: Decision, terms: Terms, now: Millis): boolean {
    const { chains, disk, partnersOf } = this.#deps;
    const partners = partnersOf(slot) ?? [];
    const intent = { slot, decision, encoded: encodeDecision(decision), partners };
    const round = this.#begin(chains.of(slot), intent, partners, terms);
    this.#now = now;
    if (disk.log(intent, terms.durability, () => this.#askAll(round))) return true;
    this.#rounds.delete(slot);
    round.chain.afterIntent = undefined;
    return false;
  }

  /** Rule 7, with the same conditions. `onEnd` follows. */
  confirm(slot: number, terms: Terms, now: Millis): void {
    this.#now = now;
    this.#askAll(this.#begin(this.#deps.chains.of(slot), undefined, this.#deps.partnersOf(slot) ?? [], terms));
  }

  #begin(chain: Chain, intent: Round['intent'], partners: readonly NodeId[], terms: Terms): Round {
    const round: Round = { chain, intent, number: chain.number, partners, terms, ballots: [], phase: 'logging' };
    this.#rounds.set(chain.slot, round);
    if (intent !== undefined) chain.afterIntent = [];
    return round;
  }

  #askAll(round: Round): void {
    round.phase = 'asking';
    for (const partner of round.partners) if (this.#deps.reachable(partner)) this.#ask(round, partner);
    this.#tally(round);
  }

  #ask(round: Round, partner: NodeId): void {
    const { intent, number, chain } = round;
    const { durability, hasPreRead } = round.terms;
    let ballot = round.ballots.find((each) => each.partner === partner);
    if (ballot === undefined) round.ballots.push((ballot = newBallot(partner, 0)));
    else if (ballot.verdict === undefined) {
      ballot.isInDoubt = true;
      ballot.resendMs = Math.min(2 * ballot.resendMs, RESEND_MS.max);
    }
    const { slot } = chain;
    const id = (ballot.id = this.#deps.nextId());
    ballot.verdict = undefined;
    ballot.repeatAt = this.#now + ballot.resendMs;
    this.#alarm.set(ballot.repeatAt);
    if (intent === undefined) this.#deps.send(partner, { type: 'confirm', id, slot, hasPreRead, number });
    else this.#deps.send(partner, { type: 'propose', id, slot, durability, hasPreRead, decision: intent.decision });
  }

  voted(from: NodeId, vote: Vote, now: Millis): void {
    const round = this.#rounds.get(vote.slot);
    const ballot = round?.ballots.find(({ id, partner }) => id === vote.id && partner === from);
    if (round === undefined || ballot === undefined) return this.#deps.onLateVote(from, vote);
    this.#now = now;
    ballot.verdict = vote.verdict;
    if (round.phase !== 'asking') return;
    if (vote.verdict === 'yes') this.#succeed(round);
    else if (vote.head !== undefined) this.#learnFate(round, vote.head);
    else {
      // Only a lost disk can hide a vote.
      if (vote.verdict === 'no') ballot.isInDoubt = false;
      this.#alarm.set((ballot.repeatAt = now + ASK_AGAIN_MS));
      this.#tally(round);
    }
  }

  /** Rule 4. */
  #learnFate(round: Round, head: Head): void {
    const { intent, chain } = round;
    if (intent !== undefined && isInChain(intent.decision.head, head)) return this.#succeed(round, head);
    this.#hear(chain, head);
    this.#fail(round, 'passed');
  }

  /** Rule 5. A confirmation has no effect, so it need not wait for a partner that is out of reach. */
  #tally(round: Round): void {
    const { intent, ballots } = round;
    const { isGone, reachable } = this.#deps;
    if (round.partners.length === 0) return this.#succeed(round);
    const isOpen = ({ partner, verdict }: Ballot): boolean =>
      verdict === undefined && !isGone(partner) && (intent !== undefined || reachable(partner));
    if (ballots.some(isOpen)) return;
    const mayBeAccepted = intent !== undefined && ballots.some((each) => each.isInDoubt || each.verdict === undefined);
    if (!mayBeAccepted) return this.#fail(round, 'refused');
    // A partner may have lost a vote with its disk. The best outcome is that the other one accepts too.
    const left = round.partners.filter((partner) => !isGone(partner));
    if (!left.every((partner) => ballots.some((ballot) => ballot.partner === partner))) return;
    // No other decision can have this number if the only other decider has lost its votes.
    if (left.length <= 1 && !ballots.some(({ verdict }) => verdict === 'no')) this.#succeed(round);
    else if (this.#now >= (round.giveUpAt ??= this.#now + LOST_VOTE_MS)) this.#fail(round, 'unknown');
  }

  /** `heard` is the head that has shown the success, if no yes has. */
  #succeed(round: Round, heard?: Head): void {
    const { intent, chain, ballots } = round;
    if (intent === undefined) return this.#end(round, { status: 'confirmed' });
    const { decision } = intent;
    round.phase = 'ending';
    if (chain.number < numberOf(decision.head)) chain.extend(decision.head);
    if (heard !== undefined) this.#hear(chain, heard);
    chain.enqueue((next) =>
      this.#apply(chain, intent, () => {
        const acceptedBy = ballots.filter(({ verdict }) => verdict === 'yes').map(({ partner }) => partner);
        const awaited = ballots.filter(({ verdict, id }) => verdict === undefined && id !== 0);
        this.#end(round, { status: 'committed', decision, acceptedBy, awaited });
        next();
      }),
    );
  }

  #fail(round: Round, status: 'passed' | 'refused' | 'unknown'): void {
    const { intent, chain } = round;
    round.phase = 'ending';
    if (intent === undefined) this.#end(round, { status });
    else this.#deps.disk.discard(intent, chain, () => this.#end(round, { status }));
  }

  #end({ chain, intent }: Round, outcome: RoundOutcome): void {
    const waiting = intent && chain.afterIntent;
    this.#rounds.delete(chain.slot);
    if (intent !== undefined) chain.afterIntent = undefined;
    for (const resume of waiting ?? []) resume();
    this.#deps.onEnd(chain.slot, outcome);
  }

  #hear(chain: Chain, head: Head): void {
    chain.hear(head);
    if (chain.gap !== undefined) this.#deps.onGap(chain.slot);
  }

  #apply(chain: Chain, entry: LoggedDecision, visible: () => void): void {
    this.#deps.recent.add(entry.slot, entry.decision, entry.encoded);
    this.#deps.disk.apply(entry, chain, visible);
  }

  // Voting.

  /** Rules 3 and 5. */
  proposed(from: NodeId, proposal: Proposal): void {
    const { slot, decision } = proposal;
    const chain = this.#deps.chains.of(slot);
    if (chain.number >= numberOf(decision.head)) return this.#vote(from, proposal, 'passed');
    const objection = this.#objectionTo(from, proposal, chain);
    this.#vote(from, proposal, objection ?? (this.#accept(chain, proposal) ? 'yes' : 'no'));
  }

  /** Returns false if the disk takes nothing. */
  #accept(chain: Chain, { slot, decision, durability }: Proposal): boolean {
    const entry = { slot, decision, encoded: encodeDecision(decision), partners: undefined };
    let isDurable = false;
    let resume: (() => void) | undefined;
    const durable = (): void => {
      isDurable = true;
      resume?.();
    };
    if (!this.#deps.disk.log(entry, durability, durable)) return false;
    chain.accept(decision.head);
    if (chain.gap !== undefined) this.#deps.onGap(slot);
    // The records must not be visible while a power failure could undo the vote.
    chain.enqueue((next) => {
      resume = () => this.#apply(chain, entry, next);
      if (isDurable) resume();
    });
    return true;
  }

  /** Rule 7. */
  askedToConfirm(from: NodeId, confirmation: Confirmation): void {
    const chain = this.#deps.chains.of(confirmation.slot);
    const verdict = chain.number > confirmation.number ? 'passed' : this.#objectionTo(from, confirmation, chain);
    this.#vote(from, confirmation, verdict ?? 'yes');
  }

  #objectionTo(from: NodeId, note: Proposal | Confirmation, { slot, hasIntent }: Chain): 'no' | 'abstain' | undefined {
    const { isEnrolled, partnersOf, mayAgree } = this.#deps;
    if (!isEnrolled(slot)) return this.#deps.hasLostVotes(slot) ? 'abstain' : 'no';
    return !hasIntent && partnersOf(slot)?.includes(from) && mayAgree(from, note) ? undefined : 'no';
  }

  #vote(to: NodeId, { id, slot }: Proposal | Confirmation, verdict: Vote['verdict']): void {
    const chain = this.#deps.chains.of(slot);
    const head = verdict === 'passed' ? chain.head : undefined;
    chain.enqueue((next) => {
      this.#deps.send(to, { type: 'vote', id, slot, verdict, head });
      next();
    });
  }

  // Connections and time.

  /** A connection to or from the node is new, so questions or answers may have been lost. */
  connected(node: NodeId, now: Millis): void {
    this.#now = now;
    if (!this.#deps.reachable(node)) return;
    for (const round of this.#rounds.values())
      if (round.phase === 'asking' && round.partners.includes(node)) this.#ask(round, node);
  }

  /** A node is out of reach, or the members have changed. */
  reconsider(now: Millis): void {
    this.#now = now;
    for (const round of [...this.#rounds.values()]) if (round.phase === 'asking') this.#tally(round);
  }

  tick(now: Millis): void {
    this.#now = now;
    this.#alarm.rang(now);
    for (const round of this.#rounds.values()) {
      if (round.phase !== 'asking') continue;
      for (const { partner, repeatAt } of round.ballots) {
        if (now < repeatAt) this.#alarm.set(repeatAt);
        else if (this.#deps.reachable(partner)) this.#ask(round, partner);
      }
    }
  }
}

function newBallot(partner: NodeId, repeatAt: Millis): Ballot {
  return { partner, id: 0, verdict: undefined, isInDoubt: false, repeatAt, resendMs: RESEND_MS.first };
}
