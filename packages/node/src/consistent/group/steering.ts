/**
 * A leader's duties besides serving requests: changing the membership, handing over to a better leader, and announcing
 * the shard's state.
 */
import { isDeepStrictEqual } from 'node:util';
import { type MemberId, type MembershipChange, nodeOf, type Raft } from '@kvd/replication/internal';
import { type GroupContext, TICK_MS } from '../context.ts';
import type { Leader } from '../leader/leader.ts';
import type { LogStore } from '../log/log-store.ts';
import type { Announcement, Report } from '../protocol.ts';
import { usefulChanges } from './voters.ts';

const ANNOUNCE_MS = 500;
/** The preferred leader takes over once it has kept up with the current leader's log for this long. */
const STEADY_MS = 5000;
/** A voter counts as up to date if it has all entries that were committed this many ticks ago. */
const LAG_TICKS = 5;

export interface Leadership {
  readonly self: MemberId;
  readonly raft: Raft;
  readonly log: LogStore;
  readonly leader: Leader;
}

export class Steering {
  /** The size of the shard's data at the last announcement. */
  dataBytes = 0;
  readonly #context: GroupContext;
  readonly #leadership: Leadership;
  readonly #reports = new Map<string, Report>();
  #steadyMs: ReadonlyMap<MemberId, number> = new Map();
  /** The commit index at each of the last ticks, oldest first. */
  #commitIndexes: readonly number[] = [];
  #isServing: boolean;
  #unannouncedMs = 0;
  #announcedChange = -1;
  #announced: Announcement | undefined;

  constructor(context: GroupContext, leadership: Leadership) {
    this.#context = context;
    this.#leadership = leadership;
    this.#isServing = leadership.leader.hasServed;
  }

  /** The voters that could take over now, the preferred one first. */
  get successors(): readonly MemberId[] {
    const { raft } = this.#leadership;
    const wanted = this.#wanted;
    const rank = (member: MemberId): number => [...wanted, nodeOf(member)].indexOf(nodeOf(member));
    return raft.progress
      .filter(({ isResponsive, matchIndex }) => isResponsive && matchIndex >= (this.#commitIndexes[0] ?? Infinity))
      .map(({ member }) => member)
      .filter((member) => raft.membership.voters.includes(member) && this.#conditionOf(member) === 'ok')
      .sort((a, b) => rank(a) - rank(b));
  }

  /**
   * The node that should send a snapshot instead of a busy leader. The likely successor is chosen, because the transfer
   * also warms its page cache. Undefined with several shards, because their leaders are spread over all nodes.
   */
  get delegate(): string | undefined {
    const { shards, leaderRamp, isSlow } = this.#context;
    if (shards > 1 || !leaderRamp.isBusy) return undefined;
    return this.successors.map(nodeOf).find((node) => !isSlow(node));
  }

  /**
   * Returns the disk space for new data that a majority of the voters has. Unresponsive voters are not counted. This
   * node's own space also caps the result if no voter could take over the leadership.
   */
  spareBytes(own: number, others: ReadonlyMap<string, number>): number {
    const { progress, membership } = this.#leadership.raft;
    const majority = progress
      .filter(({ member, isResponsive }) => isResponsive && membership.voters.includes(member))
      .map(({ member }) => others.get(nodeOf(member)) ?? own)
      .concat(own)
      .sort((a, b) => b - a)
      .slice(0, Math.floor(membership.voters.length / 2) + 1);
    return Math.min(...majority, this.successors.length > 0 ? Infinity : own);
  }

  /**
   * Whether the leader can do without ticks. A member whose node sends no heartbeats needs nothing until they resume.
   */
  isIdle(hears: (node: string) => boolean): boolean {
    const { raft, log } = this.#leadership;
    const areCurrent = raft.progress.every(({ member, isResponsive, matchIndex }) =>
      hears(nodeOf(member))
        ? isResponsive &&
          matchIndex === log.lastIndex &&
          this.#conditionOf(member) === 'ok' &&
          !this.#isBetterLeader(member)
        : !isResponsive,
    );
    return (
      areCurrent &&
      this.#announced?.index === log.lastIndex &&
      this.#usefulChanges.length === 0 &&
      isDeepStrictEqual(this.#announced, this.announcement())
    );
  }

  reported(node: string, report: Report): void {
    this.#reports.set(node, report);
  }

  /**
   * Hands over the leadership or changes the membership, if either is due. `condition` is the health of this node's
   * replica.
   */
  tick(condition: Report['condition'], now: number): void {
    const { raft, leader } = this.#leadership;
    this.#commitIndexes = [...this.#commitIndexes, raft.commitIndex].slice(-LAG_TICKS);
    this.#steadyMs = new Map(this.successors.map((member) => [member, (this.#steadyMs.get(member) ?? 0) + TICK_MS]));
    // Do not change the membership while a large batch is entering the log. The membership entry would land between the
    // batch's parts.
    if (!this.#handsOver(condition, now) && !leader.isProposing)
      this.#usefulChanges.some((change) => typeof raft.changeMembership(change, now) === 'number');
    this.#unannouncedMs += TICK_MS;
  }

  /** Sends the shard's state to all members at intervals, and after each committed membership change. */
  announceIfDue(): void {
    const { raft, log } = this.#leadership;
    const change = log.membershipEntries().findLast(({ index }) => index <= raft.commitIndex)?.index ?? 0;
    if (this.#unannouncedMs < ANNOUNCE_MS && change <= this.#announcedChange) return;
    this.#unannouncedMs = 0;
    this.#announcedChange = change;
    this.dataBytes = log.dataBytes;
    const announcement = (this.#announced = this.announcement());
    for (const { id } of this.#context.ring().members) this.#context.send(id, announcement);
  }

  announcement(): Announcement {
    const { self, raft, log, leader } = this.#leadership;
    const { term, commitIndex: index, membership } = raft;
    const wanted = this.#wanted;
    // Start serving only when the voters number more than half of the wanted nodes. A group begins with one voter, and
    // its first writes must not depend on that voter's disk alone.
    this.#isServing ||= 2 * membership.voters.length > wanted.length;
    const own = { member: self, matchIndex: log.appliedIndex, isResponsive: true };
    const members = [own, ...raft.progress].map(({ member, matchIndex, isResponsive }) => {
      return { member, isVoter: membership.voters.includes(member), matchIndex, isResponsive };
    });
    const state = { isServing: this.#isServing, isSettled: log.lastChange.index <= index };
    return {
      type: 'announcement',
      term,
      index,
      ...state,
      members,
      wanted,
      dataBytes: this.dataBytes,
      ...leader.counts,
    };
  }

  get #wanted(): readonly string[] {
    return this.#context.wanted(this.#context.self);
  }

  get #usefulChanges(): readonly MembershipChange[] {
    const {
      self: leader,
      raft: { membership },
    } = this.#leadership;
    return usefulChanges({
      leader,
      membership,
      ring: this.#context.ring(),
      wanted: this.#wanted,
      reports: this.#reports,
    });
  }

  #isBetterLeader(member: MemberId): boolean {
    const wanted = this.#wanted;
    const [own, other] = [wanted.indexOf(this.#context.self), wanted.indexOf(nodeOf(member))];
    // While the preferred leader is down, moving its shards to their second choices spreads them evenly. A database
    // with a single shard gains nothing by such a move. A shard also stays if its preferred leader is about to become a
    // voter, because it would move twice.
    const hasFirstChoice = this.#leadership.raft.membership.voters.some((voter) => nodeOf(voter) === wanted[0]);
    return other >= 0 && (own < 0 || other < (this.#context.shards > 1 && hasFirstChoice ? own : 1));
  }

  #conditionOf(member: MemberId): Report['condition'] | undefined {
    return this.#reports.get(nodeOf(member))?.condition;
  }

  #handsOver(condition: Report['condition'], now: number): boolean {
    const [{ isSlow, leaderRamp, ledShards, self, shards }, { successors }] = [this.#context, this];
    const mayStay = condition === 'ok' && this.#wanted.includes(self);
    const best = successors.find((member) => !isSlow(nodeOf(member))) ?? (mayStay ? undefined : successors[0]);
    if (best === undefined) return false;
    // A busy node that leads only one shard postpones the handover if it may remain the leader, or if a snapshot is
    // being transferred. A new leader would have to restart that transfer.
    const isRebuilding = this.#leadership.raft.progress.some(({ mode }) => mode === 'snapshot');
    if ((mayStay || isRebuilding) && shards === 1 && leaderRamp.isFutile(ledShards)) this.#steadyMs = new Map();
    const isDue =
      this.#isBetterLeader(best) &&
      (this.#steadyMs.get(best) ?? 0) >= STEADY_MS &&
      !this.#leadership.leader.isProposing;
    if (condition === 'ok' && !isDue) return false;
    const isPlanned = condition === 'ok' || condition === 'stopping';
    if (isPlanned && this.#leadership.raft.isReady && !leaderRamp.take(condition === 'stopping')) return false;
    this.#steadyMs = new Map();
    return this.#leadership.raft.transferLeadership(best, now) === undefined;
  }
}
