/** Decides whether the leader counts as alive, and when to start an election. Only availability depends on it. */
import type { Millis } from '../effects.ts';
import { PauseDetector } from '../pause-detector.ts';
import { below } from '../random.ts';
import type { NodeId } from '../wire/messages.ts';
import type { RaftContext } from './context.ts';
import { type MemberId, nodeOf } from './membership.ts';

export class ElectionTimer {
  readonly #context: RaftContext;
  readonly #pauses: PauseDetector;
  #leader: MemberId | undefined;
  #heardAtMs: Millis = -Infinity;
  #aliveUntilMs: Millis = -Infinity;
  #dueMs: Millis = Infinity;
  #votedAtMs: Millis = 0;
  #wasPostponed = false;

  constructor(context: RaftContext) {
    this.#context = context;
    this.#pauses = new PauseDetector(context.options.heartbeatIntervalMs);
  }

  get leader(): MemberId | undefined {
    return this.#leader;
  }

  get dueMs(): Millis {
    return this.#dueMs;
  }

  isLeaderAlive(now: Millis): boolean {
    return now < this.#aliveUntilMs;
  }

  restart(now: Millis): void {
    this.#dueAfter(now + this.#context.options.electionTimeoutMs);
  }

  voted(now: Millis): void {
    this.#votedAtMs = now;
  }

  /** The other voters need about as long to sync their votes. An earlier retry would abort the election. */
  voteSent(now: Millis): void {
    const waitMs = Math.min(2 * (now - this.#votedAtMs), 4 * this.#context.options.electionTimeoutMs);
    this.#dueMs = Math.max(this.#dueMs, now + waitMs + this.#retryMs());
  }

  heard(leader: MemberId, now: Millis): void {
    this.#leader = leader;
    this.#heardAtMs = now;
    this.#extend(now + this.#context.options.electionTimeoutMs);
  }

  forgetLeader(): void {
    this.#leader = undefined;
    this.#aliveUntilMs = -Infinity;
  }

  busy(node: NodeId, now: Millis): void {
    const { busyTimeoutMs, busyMsMax } = this.#context.options;
    if (this.#isLeader(node) && now - this.#heardAtMs < busyMsMax) this.#extend(now + busyTimeoutMs);
  }

  /** All followers see a killed leader at the same moment. They start in turn, which avoids a split vote. */
  lost(node: NodeId, now: Millis): void {
    if (!this.#isLeader(node)) return;
    const { self, log, options } = this.#context;
    const turn = log.membership.voters.filter((voter) => voter !== this.#leader && voter < self).length;
    this.#dueMs = now + (turn + 0.25) * options.heartbeatIntervalMs;
    this.forgetLeader();
  }

  /** Returns whether an election should start, and schedules the next attempt. */
  expire(now: Millis): boolean {
    if (now < this.#dueMs) return false;
    // After a pause, heartbeats may be waiting in the sockets.
    this.#wasPostponed = !this.#wasPostponed && this.#pauses.check(now, this.#dueMs) > 0;
    this.#dueMs = now + this.#retryMs();
    if (!this.#wasPostponed) this.forgetLeader();
    return !this.#wasPostponed;
  }

  #retryMs(): Millis {
    const { random, options } = this.#context;
    return options.heartbeatIntervalMs + below(random, 2 * options.heartbeatIntervalMs);
  }

  #isLeader(node: NodeId): boolean {
    return this.#leader !== undefined && nodeOf(this.#leader) === node;
  }

  /** Announcements are rate-limited, so a heartbeat between two scripts must not shorten the wait. */
  #extend(untilMs: Millis): void {
    if (untilMs <= this.#aliveUntilMs) return;
    this.#aliveUntilMs = untilMs;
    this.#dueAfter(untilMs);
  }

  #dueAfter(atMs: Millis): void {
    this.#dueMs = atMs + below(this.#context.random, this.#context.options.electionTimeoutMs / 2);
    this.#wasPostponed = false;
  }
}
