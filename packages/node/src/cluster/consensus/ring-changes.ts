/**
 * Brings all members to the latest ring, and drives membership changes. @kvd/ring computes the next ring (change.ts),
 * and a majority decides on it (ring-decision.ts). Here the members learn the ring and report their progress.
 *
 *   an operator, or the next step ─► propose ─► decided ─► placement ─► sent to the others ─► their reports ─► the next step …
 *
 * The first reachable member drives the change. If it is lost, the next one continues from the state in the ring. It is
 * harmless if two members both believe that they are first: only one next ring is decided.
 */
import { decidersOf, slotsDecidedBy } from '../decider-sets.ts';
import { isDeepStrictEqual } from 'node:util';
import {
  type BackgroundDependencies,
  type Consistency,
  type MemberAddress,
  type Millis,
  RingDecision,
  type RingMessage,
  type RingReplyMessage,
  type RingVoteMessage,
  type RingVoteReplyMessage,
  SLOT_MAX,
} from '@kvd/replication';
import { keepHome, type MemberNews, type MoveProgress, nextStep, noteNews, Ring, settleHome } from '@kvd/ring';
import type { Placement, RingChanged } from '../placement.ts';
import type { KeyspaceRegistry } from '../keyspaces/registry.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { ReplicaStates } from '../replicas/replica-states.ts';
import type { RingVotes } from './ring-votes.ts';
import { isSameAddress } from '../member-addresses.ts';
import type { CurrentSlots } from '../replicas/current-slots.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { NodeConfig } from '../../settings/config.ts';

/** The number of slots rebuilt at the same time. More means fewer rings, but more half-done work if a member is lost. */
const SLOTS_AT_ONCE = 2048;
/** How often members are asked for their progress during a change. With less than a core, it is as much less often. */
const LOOK_EVERY_MS = 100;
/** Without a change, members are only asked whether they have a new disk, which a ring must name before they vote. */
const IDLE_LOOK_EVERY_MS = 5000;
/** A new node needs a moment to hear from all others; then it may vote by itself. */
const NAMED_AFTER_MS = 8000;
/** A newcomer calls all members when it starts, and they call it back: after this time each can write to it. */
const SETTLED_MS = 1000;
/** This long after the last ring, a member resumes a decision that was not announced to everyone. */
const UNFINISHED_MS = 2000;
/** How long ready slots wait for the other slots of their step. Each new ring restarts all running fetches. */
const STEP_WAIT_MS = 10_000;
/** A member is told of the same ring again after this. */
const RESEND_MS = 500;
/** After this time a write for another data centre has come there, or there is a hint for it (datacenters/remote-writes.ts). */
const ON_THEIR_WAY_MS = 6000;
/** How long an operator's change is retried when another ring was decided first. */
const CHANGE_MS = 4000;
/** How long an operator's reply waits for the other members to use the new ring. */
const ANNOUNCE_MS = 1000;
const RETRY_MS = 50;
const ADOPT_AGAIN_MS = 500;
/** The delay after too few members agreed, or could be asked. */
const RETRY_FAILED_MS = 500;

export interface RingChangeParts {
  readonly self: string;
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly placement: Placement;
  readonly copies: ReplicaStates;
  readonly clusterState: ClusterState;
  readonly currentSlots: CurrentSlots;
  readonly keyspaces: KeyspaceRegistry;
  readonly votes: RingVotes;
  readonly formerSlots: { readonly isEmptied: boolean };
  /** Whether this node may vote on the decisions of the slot. */
  readonly isEnrolled: (slot: number) => boolean;
  /** False while a member runs a release without exact decisions. */
  readonly hasExactDecisions: () => boolean;
  /** Whether a database that is not placed by slots has data here. A node may leave the cluster only without it. */
  readonly holdsShards: () => boolean;
}

export interface RingChangesDependencies extends BackgroundDependencies {
  readonly parts: RingChangeParts;
  readonly reachable: (node: string) => boolean;
  /** Where the member says that it is found; undefined: it has not been heard since this node started. */
  readonly addressOf: (member: string) => MemberAddress | undefined;
}

/** A member's report of its progress. */
type Report = Omit<RingReplyMessage, 'kind' | 'stream' | 'ring'>;

/** A change of the ring that somebody waits for. */
interface Wanted {
  /** Throws if the change is not possible. */
  readonly make: (ring: Ring) => Ring;
  readonly untilMs: Millis;
  readonly done: (error?: Error) => void;
}

/** An operator's change that is decided. The reply waits, because the operator's next command may go to another member. */
interface Announced extends Pick<Wanted, 'untilMs' | 'done'> {
  readonly epoch: number;
}

/** A member's request, with the epoch of its ring. */
interface Question {
  readonly from: string;
  readonly stream: number;
  readonly epoch: number;
}

export class RingChanges {
  readonly counters = { proposed: 0, decided: 0, told: 0 };
  readonly #deps: RingChangesDependencies;
  readonly #decision: RingDecision;
  readonly #reports = new Map<string, Report>();
  /** By member: when its latest report arrived. */
  readonly #reportedAtMs = new Map<string, Millis>();
  /** The epoch of the latest ring that any member uses. */
  #latestEpoch = 0;
  /** By member: when its first report came since it can be reached. */
  readonly #presentSinceMs = new Map<string, Millis>();
  /** By member: the epoch that it was told of last, when, and whether with the ring. */
  readonly #notified = new Map<string, { readonly epoch: number; readonly atMs: Millis; readonly withRing: boolean }>();
  /** Questions that are answered once this node uses the ring that came with them. */
  #questions: Question[] = [];
  #wanted: Wanted[] = [];
  #announced: Announced[] = [];
  #waitsFor: readonly string[] = [];
  #lookAtMs: Millis = 0;
  #retryAtMs: Millis = 0;
  #changedAtMs: Millis = -Infinity;
  /** A proposal is under way, or this node has yet to go by what was decided. */
  #isProposing = false;
  #adopting: { readonly epoch: number; readonly ring: Uint8Array; readonly done: () => void } | undefined;
  #decided: Uint8Array = new Uint8Array();
  #adoptAtMs: Millis = 0;
  /** For each member, since when it has reported without interruption that it may not vote with its directory. */
  readonly #votelessSinceMs = new Map<string, Millis>();
  /** Something was heard since the next step was looked for. */
  #isNews = false;

  constructor(dependencies: RingChangesDependencies) {
    this.#deps = dependencies;
    const { parts, reachable, out, random, nextStream } = dependencies;
    const { placement, self } = parts;
    this.#decision = new RingDecision({
      ...{ out, random, nextStream, self, reachable },
      epoch: () => placement.ring.epoch,
      voters: () => placement.ring.members.map(({ id }) => id),
      mayVote: () => parts.votes.mayVote(placement.ring),
      hasForgotten: () => parts.votes.hasForgotten(placement.ring),
      isCalm: (forgetful) => this.#isCalm(forgetful, parts.runtime.clock.monotonicMs()),
      votes: parts.votes,
      decided: (_, value) => {
        this.#decided = value;
        this.#adopt(value);
      },
    });
  }

  /** Members for which the change under way waits, as far as this node knows. */
  get waitsFor(): readonly string[] {
    return this.#waitsFor;
  }

  /**
   * Replaces the ring with the result of `make`, applied to whichever ring is current by then. Calls `done` once this
   * node uses the result, and the members that it can reach do too or have had a second for it.
   */
  change(make: (ring: Ring) => Ring, now: Millis, done: (error?: Error) => void): void {
    this.#wanted.push({ make, untilMs: now + CHANGE_MS, done });
    this.#proceed(now);
  }

  /** Asks the members again for their progress and whether they may vote. Their earlier reports are discarded. */
  askAnew(now: Millis): void {
    this.#reports.clear();
    this.#lookAtMs = now;
    this.#ask(now);
  }

  /** Another member has reported a later ring, which has yet to come. */
  get isBehind(): boolean {
    return this.#latestEpoch > this.#deps.parts.placement.ring.epoch;
  }

  /** Whether the member may vote, as far as this node knows. True unless it has reported otherwise. */
  mayVote(member: string): boolean {
    const { votes, placement, self } = this.#deps.parts;
    return member === self ? votes.mayVote(placement.ring) : this.#reports.get(member)?.mayVote !== false;
  }

  /** The member goes by the ring of that epoch. */
  heard(from: string, epoch: number, now: Millis): void {
    const { ring } = this.#deps.parts.placement;
    this.#latestEpoch = Math.max(this.#latestEpoch, epoch);
    if (epoch < ring.epoch) this.teach(from, now);
    else if (epoch > ring.epoch) this.behind(from, now);
  }

  /** The member goes by a later ring: it is asked for it. */
  behind(from: string, now: Millis): void {
    this.#notify(from, false, now);
  }

  /** The member goes by an earlier ring. */
  teach(to: string, now: Millis): void {
    this.#notify(to, true, now);
  }

  /** A member has said something new of itself. */
  newsOfMember(now: Millis): void {
    this.#isNews = true;
    this.#proceed(now);
  }

  connected(node: string, now: Millis): void {
    // A proposal may have failed for lack of this member. Its report starts the next one.
    this.#retryAtMs = Math.min(this.#retryAtMs, now);
    this.#notified.delete(node);
    this.#notify(node, false, now);
  }

  unreachable(node: string, now: Millis): void {
    this.#notified.delete(node);
    this.#reports.delete(node);
    this.#reportedAtMs.delete(node);
    this.#presentSinceMs.delete(node);
    this.#votelessSinceMs.delete(node);
    this.#decision.unreachable(node, now);
  }

  /** Called when this node has adopted a new ring. */
  ringChanged({ before, after: ring }: RingChanged, now: Millis): void {
    const { self, runtime } = this.#deps.parts;
    const came = ring.datacenters.size - before.datacenters.size;
    if (came !== 0) runtime.probe?.(came > 0 ? 'datacenter-came' : 'datacenter-went');
    if (before.home?.former !== undefined && ring.home?.former === undefined) runtime.probe?.('home-moved');
    this.#changedAtMs = now;
    this.#lookAtMs = now;
    this.#waitsFor = [];
    this.#decision.ringChanged();
    for (const id of this.#reports.keys()) if (ring.member(id) === undefined) this.#reports.delete(id);
    const questions = this.#questions;
    this.#questions = questions.filter(({ epoch }) => epoch > ring.epoch);
    for (const question of questions) if (question.epoch <= ring.epoch) this.#answer(question);
    const informed = new Set([...before.members, ...ring.members].map(({ id }) => id));
    const adopting = this.#adopting;
    // The proposer announces the ring, even if that is its last act in the cluster.
    if (adopting !== undefined || this.#isFirst()) for (const id of informed) if (id !== self) this.teach(id, now);
    if (adopting !== undefined && adopting.epoch <= ring.epoch) {
      this.#adopting = undefined;
      this.#isProposing = false;
      adopting.done();
    }
    this.#isNews = true;
    this.#proceed(now);
  }

  #adoptLater(now: Millis): void {
    this.#adoptAtMs = now + ADOPT_AGAIN_MS;
    this.#deps.out.wakeAt(this.#adoptAtMs);
  }

  /** An unreadable ring comes from a later version of kvd. This node then keeps its current ring. */
  #adopt(bytes: Uint8Array): void {
    const { placement, runtime } = this.#deps.parts;
    try {
      placement.adopt(Ring.decode(bytes));
    } catch (error) {
      runtime.log('error', 'ring-unreadable', {
        error: (error as Error).message,
        todo: 'run the version of the other nodes',
      });
    }
  }

  receive(
    from: string,
    message: RingMessage | RingReplyMessage | RingVoteMessage | RingVoteReplyMessage,
    now: Millis,
  ): void {
    if (message.kind === 'ring-vote' || message.kind === 'ring-vote-reply') this.#decision.receive(from, message, now);
    else if (message.kind === 'ring') this.#asked(from, message);
    else this.#reported(from, message, now);
  }

  tick(now: Millis): void {
    this.#decision.tick(now);
    // Retry: the disk may have refused the ring, and perhaps no other node knows it yet.
    if (this.#adopting !== undefined && now >= this.#adoptAtMs) {
      this.#adoptLater(now);
      this.#adopt(this.#adopting.ring);
    }
    this.#proceed(now);
  }

  stop(): void {
    this.#decision.stop();
    for (const { done } of this.#wanted) done(new Error('the node is stopping'));
    this.#wanted = [];
    for (const { done } of this.#announced.splice(0)) done();
  }

  #notify(to: string, withRing: boolean, now: Millis): void {
    const { parts, reachable } = this.#deps;
    const { ring } = parts.placement;
    const last = this.#notified.get(to);
    const isKnown = last?.epoch === ring.epoch && (last.withRing || !withRing);
    if (!reachable(to) || (isKnown && now - last.atMs < RESEND_MS)) return;
    this.#notified.set(to, { epoch: ring.epoch, atMs: now, withRing });
    this.counters.told++;
    this.#sendRing(to, withRing ? ring.encode() : undefined);
  }

  /** Sends this node's epoch, and perhaps its ring. The member replies with its progress. */
  #sendRing(to: string, ring: Uint8Array | undefined): void {
    const { parts, out, nextStream } = this.#deps;
    const { epoch } = parts.placement.ring;
    out.send(to, { kind: 'ring', stream: nextStream(), epoch, ring, waitsFor: this.#waitsFor });
  }

  #asked(from: string, { stream, epoch, ring, waitsFor }: RingMessage): void {
    const { placement } = this.#deps.parts;
    if (from === this.#first()) this.#waitsFor = waitsFor;
    const question = { from, stream, epoch };
    const isNews = ring !== undefined && epoch > placement.ring.epoch;
    if (!isNews) return this.#answer(question);
    this.#questions.push(question);
    this.#adopt(ring);
  }

  #answer({ from, stream, epoch }: Question): void {
    const { ring } = this.#deps.parts.placement;
    const later = epoch < ring.epoch ? ring.encode() : undefined;
    this.#deps.out.send(from, { kind: 'ring-reply', stream, ...this.#report(), ring: later });
  }

  #reported(from: string, { ring, ...report }: RingReplyMessage, now: Millis): void {
    if (ring !== undefined) this.#adopt(ring);
    const before = this.#reports.get(from);
    this.#reports.set(from, report);
    this.#reportedAtMs.set(from, now);
    if (!this.#presentSinceMs.has(from)) this.#presentSinceMs.set(from, now);
    if (report.epoch < this.#deps.parts.placement.ring.epoch) this.teach(from, now);
    if (before !== undefined && isDeepStrictEqual(before, report)) return;
    this.#isNews = true;
    this.#proceed(now);
  }

  /** This node's own progress report. */
  #report(): Report {
    const { placement, copies, currentSlots, formerSlots, holdsShards, isEnrolled, self } = this.#deps.parts;
    const { ring } = placement;
    const standing = ring.standings.get(placement.datacenter ?? '');
    const isNewHere = standing === 'filling' && copies.areInSync(0, SLOT_MAX);
    const hasTakenOver = isHomeMoving(ring) && slotsDecidedBy(ring, self).every(isEnrolled);
    const filled = isNewHere || hasTakenOver ? [{ from: 0, to: SLOT_MAX }] : [];
    for (const { from, to, row, move } of ring.runs()) {
      if (move === undefined || !(move.phase === 'filling' ? move.row : row).includes(self)) continue;
      const isCompared =
        move.phase === 'filling' && row.includes(self) ? currentSlots.comparedInRunOf(from) : undefined;
      const isDecider = decidersOf(ring, from).includes(self);
      for (let slot = from; slot <= to; slot++) {
        if (
          move.phase === 'leaving'
            ? isDecider && !isEnrolled(slot)
            : !copies.areInSync(slot) || isCompared?.(slot) === false
        )
          continue;
        const last = filled[filled.length - 1];
        if (last?.to === slot - 1) last.to = slot;
        else filled.push({ from: slot, to: slot });
      }
    }
    return {
      epoch: ring.epoch,
      filled,
      isEmptied: formerSlots.isEmptied && !holdsShards() && (standing !== 'leaving' || this.#haveArrived()),
      ...this.#votingState(),
    };
  }

  #votingState(): Pick<Report, 'directory' | 'mayVote' | 'hasForgotten'> {
    const { votes, placement } = this.#deps.parts;
    const { ring } = placement;
    return { directory: votes.directory, mayVote: votes.mayVote(ring), hasForgotten: votes.hasForgotten(ring) };
  }

  /**
   * Whether no write is still in flight from before all members began to send their writes to the other data centres.
   */
  #haveArrived(): boolean {
    return this.#deps.parts.runtime.clock.monotonicMs() - this.#changedAtMs >= ON_THEIR_WAY_MS;
  }

  /** The member that drives a change, as far as this node can see. */
  #first(): string | undefined {
    const { placement, self } = this.#deps.parts;
    const first = placement.ring.members.find(
      ({ id, isLost }) => isLost !== true && (id === self || this.#deps.reachable(id)),
    );
    return first?.id;
  }

  #isFirst(): boolean {
    const { self, clusterState } = this.#deps.parts;
    return this.#first() === self && !clusterState.isWaiting;
  }

  #endAnnounced(now: Millis): void {
    const { parts, reachable } = this.#deps;
    const others = parts.placement.ring.members.filter(({ id }) => id !== parts.self && reachable(id));
    const least = Math.min(...others.map(({ id }) => this.#reports.get(id)?.epoch ?? 0));
    const over = this.#announced.filter(({ epoch, untilMs }) => epoch <= least || now >= untilMs);
    this.#announced = this.#announced.filter((each) => !over.includes(each));
    for (const { done } of over) done();
  }

  #proceed(now: Millis): void {
    if (this.#announced.length > 0) this.#endAnnounced(now);
    const [wanted] = this.#wanted;
    let wakeAt = Infinity;
    if (this.#isFirst()) {
      this.#ask(now);
      wakeAt = this.#lookAtMs;
    }
    if (wanted !== undefined && !this.#isProposing) {
      if (now >= this.#retryAtMs) return this.#grant(wanted, now);
      wakeAt = Math.min(wakeAt, this.#retryAtMs);
    }
    if (wakeAt < Infinity) this.#deps.out.wakeAt(wakeAt);
    const isFree = wanted === undefined && !this.#isProposing && now >= this.#retryAtMs;
    if (isFree && this.#isNews && this.#isFirst()) this.#advance(now);
  }

  #ask(now: Millis): void {
    if (now < this.#lookAtMs) return;
    this.#isNews = true;
    const { reachable, parts } = this.#deps;
    const { ring } = parts.placement;
    const cores = Math.min(1, parts.runtime.cpu?.limitCores() ?? 1);
    this.#lookAtMs =
      now + (ring.change?.state === 'moving' || isHomeMoving(ring) ? LOOK_EVERY_MS / cores : IDLE_LOOK_EVERY_MS);
    for (const { id } of ring.members) if (id !== parts.self && reachable(id)) this.#sendRing(id, undefined);
  }

  /** Proposes a change that an operator has asked for. */
  #grant(wanted: Wanted, now: Millis): void {
    const { placement, runtime } = this.#deps.parts;
    const end = (error: Error | undefined): void => {
      this.#wanted = this.#wanted.filter((each) => each !== wanted);
      if (error !== undefined) return wanted.done(error);
      const untilMs = runtime.clock.monotonicMs() + ANNOUNCE_MS;
      this.#announced.push({ epoch: placement.ring.epoch, untilMs, done: wanted.done });
      this.#deps.out.wakeAt(untilMs);
    };
    let next: Ring;
    try {
      next = wanted.make(placement.ring);
    } catch (error) {
      return end(error as Error);
    }
    this.#propose(this.encodeNext(next), now, (problem) => {
      if (problem === undefined) end(undefined);
      else if (runtime.clock.monotonicMs() >= wanted.untilMs) end(new Error(problem));
    });
  }

  /** The next step of the change under way. */
  #advance(now: Millis): void {
    this.#isNews = false;
    const { ring } = this.#deps.parts.placement;
    const news = this.#news(ring, now);
    if (news.size > 0) return this.#propose(this.encodeNext(noteNews(ring, news)), now);
    // Some members accepted this ring, and its proposer was lost before all had heard of it.
    const { unfinished } = this.#decision;
    if (unfinished !== undefined && now - this.#changedAtMs >= UNFINISHED_MS) return this.#propose(unfinished, now);
    if (isHomeMoving(ring)) return this.#settleHome(ring, now);
    const absent = this.#absentNewcomers(ring, now);
    const step = nextStep(ring, this.#progress(ring), absent.length > 0 ? 0 : SLOTS_AT_ONCE);
    this.#waitsFor = [...new Set([...step.waitsFor, ...absent])].sort();
    if ((step.waitsFor.length > 0 && now < this.#changedAtMs + STEP_WAIT_MS) || step.next === undefined) return;
    this.#propose(this.encodeNext(step.next), now);
  }

  /** Ends the move of the home once none of its deciders needs the former home. */
  #settleHome(ring: Ring, now: Millis): void {
    const progress = this.#progress(ring);
    this.#waitsFor = ring.members
      .filter(({ datacenter, isLost }) => datacenter === ring.home?.name && isLost !== true)
      .flatMap(({ id }) => (progress.isFilled(id, 0, SLOT_MAX) ? [] : id));
    if (this.#waitsFor.length === 0) this.#propose(this.encodeNext(settleHome(ring)), now);
  }

  /** Every new ring passes here, so that no change moves the home by accident. Older releases cannot read a named home. */
  encodeNext(next: Ring): Uint8Array {
    const { placement, hasExactDecisions } = this.#deps.parts;
    const mayName = hasExactDecisions() || placement.ring.namedHome !== undefined;
    return (mayName ? keepHome(placement.ring, next) : next).encode();
  }

  /** A slot that moves takes writes only with a quorum of its next owners, too. So none begins to move before each newcomer can be written to. */
  #absentNewcomers({ change }: Ring, now: Millis): readonly string[] {
    const known = new Set(change?.before.map(({ id }) => id));
    const newcomers = (change?.members ?? []).map(({ id }) => id).filter((id) => !known.has(id));
    const isAbsent = (id: string): boolean => now - (this.#presentSinceMs.get(id) ?? now) < SETTLED_MS;
    return newcomers.filter((id) => id !== this.#deps.parts.self && isAbsent(id));
  }

  /** What members say of themselves that the ring does not know yet. */
  #news(ring: Ring, now: Millis): ReadonlyMap<string, MemberNews> {
    const news = new Map<string, MemberNews>(this.#newAddresses(ring));
    for (const [id, directory] of this.#newDirectories(ring, now)) news.set(id, { ...news.get(id), directory });
    return news;
  }

  /**
   * The new addresses of members that have moved. An address that another member has, or may still have, waits until
   * that member is heard at another one.
   */
  #newAddresses({ members }: Ring): readonly (readonly [string, MemberNews])[] {
    const present = members.map((member) => ({ member, at: this.#deps.addressOf(member.id) ?? member }));
    const isTaken = (id: string, { host, peerPort }: MemberAddress): boolean =>
      present.some(({ member, at }) => member.id !== id && at.host === host && at.peerPort === peerPort);
    return present
      .filter(({ member, at }) => !isSameAddress(member, at) && !isTaken(member.id, at))
      .map(({ member, at: { host, port, peerPort } }) => [member.id, { host, port, peerPort }] as const);
  }

  /**
   * The directory numbers of members that may not vote until a ring names their directory.
   *
   * A member with a new directory gets its vote by itself once it has heard all others. In a new cluster nobody may vote
   * until the last member has started, however long that takes. So the wait for such a member begins only when a
   * majority may vote, and only a report sent after the wait counts.
   */
  #newDirectories(ring: Ring, now: Millis): ReadonlyMap<string, number> {
    const renamed = new Map<string, number>();
    const { self } = this.#deps.parts;
    const reports = [...this.#reports, [self, this.#votingState()] as const];
    const voters = reports.filter(([id, { mayVote }]) => mayVote && ring.member(id) !== undefined);
    const hasMajority = voters.length * 2 > ring.members.length;
    for (const [id, { directory, mayVote, hasForgotten }] of reports) {
      if (mayVote || ring.member(id) === undefined || !(hasForgotten || hasMajority)) {
        this.#votelessSinceMs.delete(id);
        continue;
      }
      const sinceMs = this.#votelessSinceMs.get(id) ?? now;
      this.#votelessSinceMs.set(id, sinceMs);
      // Do not wait if it is certain: the next disk may be replaced as soon as all is well, and the cluster must not
      // run out of voters.
      if (hasForgotten || (this.#reportedAtMs.get(id) ?? now) - sinceMs >= NAMED_AFTER_MS) renamed.set(id, directory);
    }
    return renamed;
  }

  /**
   * Whether these members have reported their lost votes for so long that this node would have heard of any earlier
   * decision. Only the first member tracks this.
   */
  #isCalm(forgetful: readonly string[], now: Millis): boolean {
    return forgetful.every((id) => now - (this.#votelessSinceMs.get(id) ?? now) >= NAMED_AFTER_MS);
  }

  #progress(ring: Ring): MoveProgress {
    const { self, keyspaces, config } = this.#deps.parts;
    const own = this.#report();
    const of = (id: string): Report | undefined => (id === self ? own : this.#reports.get(id));
    const smallest = keyspaces.table.entries.flatMap(({ settings }) => [
      settings?.n ?? ring.replicas,
      ...Object.values(settings?.copiesIn ?? {}),
    ]);
    const covers = new Map<string, ReturnType<typeof coverOf>>();
    return {
      hasRing: (id) => of(id)?.epoch === ring.epoch,
      isFilled: (id, from, to) =>
        of(id)?.epoch === ring.epoch && covers.getOrInsertComputed(id, () => coverOf(of(id)?.filled ?? []))(from, to),
      isEmptied: (id) => of(id)?.epoch === ring.epoch && of(id)?.isEmptied === true,
      awaitsNewOwners: this.#deps.parts.hasExactDecisions(),
      leastCopies: Math.min(ring.replicas, (config.consistency as Consistency).n, ...smallest),
    };
  }

  /** Calls `done` with a problem if another ring or none was decided; otherwise once this node uses the new ring. */
  #propose(next: Uint8Array, now: Millis, done: (problem: string | undefined) => void = () => {}): void {
    const { placement, runtime } = this.#deps.parts;
    const epoch = placement.ring.epoch + 1;
    this.#isProposing = true;
    this.counters.proposed++;
    this.#decision.propose(next, now, (outcome) => {
      if (outcome.status === 'decided') {
        this.counters.decided++;
        if (placement.ring.epoch < epoch) {
          this.#adopting = { epoch, ring: this.#decided, done: () => done(undefined) };
          this.#adoptLater(runtime.clock.monotonicMs());
          return;
        }
      }
      this.#isProposing = false;
      this.#retryAtMs = runtime.clock.monotonicMs() + (outcome.status === 'failed' ? RETRY_FAILED_MS : RETRY_MS);
      this.#lookAtMs = this.#retryAtMs;
      this.#deps.out.wakeAt(this.#retryAtMs);
      done(
        outcome.status === 'decided' ? undefined : 'detail' in outcome ? outcome.detail : 'another change came first',
      );
    });
  }
}

/** The loss of a member can start a change while the home moves. The move then ends after that change. */
function isHomeMoving({ home, change }: Ring): boolean {
  return home?.former !== undefined && change === undefined;
}

/** Returns a test for whether the runs cover a range of slots. A step asks that for each of thousands of ranges. */
function coverOf(runs: Report['filled']): (from: number, to: number) => boolean {
  const isCovered = new Uint8Array(SLOT_MAX + 1);
  for (const { from, to } of runs) isCovered.fill(1, from, to + 1);
  return (from, to) => !isCovered.subarray(from, to + 1).includes(0);
}
