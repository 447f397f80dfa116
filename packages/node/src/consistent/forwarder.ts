/**
 * The entry node's side of a consistent database. It sends each request to the leader, and again to every new leader,
 * until it has an answer. leader/sessions.ts makes that safe.
 *
 * Only the latest leader's answers count. An earlier one may have answered a write that had no effect there, while the
 * resent write takes effect at its successor.
 *
 * A large request is offered first, so that it takes the leader's memory only when its turn has come. A large answer
 * counts as open while this node's replies fill its memory, so that the leader does not make the next one yet.
 */
import { nodeOf } from '@kvd/replication/internal';
import { shardOfKey } from '../cluster/databases/database-layout.ts';
import { SMALL_REQUEST_BYTES } from '../resources/memory-account.ts';
import { type GroupContext, randomId, TICK_MS } from './context.ts';
import { type KnownLeader, type Outcome, Pending, type ShardRoute } from './pending.ts';
import {
  type Announcement,
  type Answers,
  bytesOfAll,
  type Request,
  type Requests,
  type Result,
  transferMs,
} from './protocol.ts';

/** A leader that is silent for this long gets no more requests, so that they can be refused with certainty. */
const SILENT_MS = 1800;
const LIST_INTERVAL_MS = 500;
/** The leader keeps the results of about this many answered requests. */
const LIST_AFTER = 128;
/** A request that this many leaders have failed to answer may be the cause. The next one only looks for its receipt. */
const LEADERS_MAX = 3;
const GIVEN_UP = `ERR kvd: ${LEADERS_MAX} leaders in a row have failed while they had this request, so it is not sent again; check their logs; nothing was done`;
const CANCEL: Request = { kind: 'cancel' };

export class Forwarder implements ShardRoute {
  /** The last leader that was heard. */
  last: KnownLeader | undefined;
  /** The log up to here has every write that this node has acknowledged. */
  answeredIndex = 0;
  readonly #context: GroupContext;
  readonly #whyUnavailable: () => string;
  readonly #session: number;
  #pending = new Map<number, Pending>();
  #unsent: Pending[] = [];
  /** By request. The time is limited, because a reply may be queued behind a request that waits for the leader's memory. */
  readonly #keptOpenMs = new Map<number, number>();
  #nextId = 0;
  #silentMs = Infinity;
  #unavailableMs = 0;
  /** For how much longer the leader counts as making progress. */
  #progressMs = 0;
  #unlistedMs = 0;
  #endedSinceList = 0;

  constructor(context: GroupContext, whyUnavailable: () => string) {
    this.#context = context;
    this.#whyUnavailable = whyUnavailable;
    this.#session = randomId(context.runtime);
  }

  get leader(): KnownLeader | undefined {
    return this.#silentMs < SILENT_MS ? this.last : undefined;
  }

  get isServing(): boolean {
    return this.leader?.announcement.isServing === true;
  }

  /** The blocked clients that the leader has queued. One that waits in several shards counts in that of its first key. */
  get waiting(): number {
    const { shard, shards } = this.#context;
    const countsHere = ({ state, request }: Pending): boolean =>
      state === 'waiting' &&
      request.kind === 'wait' &&
      shardOfKey(request.attempts[0]?.key as Buffer, shards) === shard;
    return [...this.#pending.values()].filter(countsHere).length;
  }

  get isIdle(): boolean {
    return this.#pending.size + this.#keptOpenMs.size + this.#endedSinceList === 0;
  }

  /** No ticks follow for now. The leader will take this session for absent, so the next request has to show otherwise. */
  pause(): void {
    this.#unlistedMs = Infinity;
  }

  /** The leader's host has confirmed that it still leads. */
  confirm(): void {
    this.#silentMs = 0;
  }

  /** `done` is called once, in a later event. The timeout counts only time in which the database makes no progress. */
  request(request: Request, timeoutMs: number, done: (outcome: Outcome) => void): Pending {
    const pending = new Pending(this.#nextId++, request, timeoutMs, done);
    this.#pending.set(pending.id, pending);
    this.#unsent.push(pending);
    this.#context.soon();
    return pending;
  }

  /** The `name` of the request's task at the leader. */
  nameOf({ id }: Pending): string {
    return `${this.#session} ${id}`;
  }

  /** Ends a `wait` request. Its outcome tells whether the client was served first. */
  cancel(pending: Pending): void {
    pending.request = CANCEL;
    this.#resend(pending);
  }

  /** Ends a request whose effects do not matter, without results. */
  abandon(pending: Pending): void {
    if (pending.state !== 'done') this.#end(pending, []);
  }

  /** Returns false for the announcement of a deposed leader. */
  announced(node: string, announcement: Announcement): boolean {
    const term = this.last?.announcement.term ?? 0;
    if (announcement.term < term) return false;
    const isNew = announcement.term > term || this.leader === undefined;
    this.last = { node, announcement };
    this.#silentMs = 0;
    if (announcement.isServing) this.#unavailableMs = 0;
    if (isNew) {
      this.#listOpen();
      for (const pending of this.#pending.values()) {
        const hasFailed = announcement.term > term && pending.sentInTerm === term && 'transactions' in pending.request;
        if (hasFailed && ++pending.failedLeaders >= LEADERS_MAX) pending.request = CANCEL;
        this.#resend(pending);
      }
    }
    this.#context.soon();
    return true;
  }

  /** The group was replaced, so its terms and indexes mean nothing any more. */
  reset(): void {
    this.last = undefined;
    this.answeredIndex = 0;
  }

  /** The node does not lead any more, or cannot be reached. */
  lost(node: string): void {
    if (node === this.last?.node) this.#silentMs = Infinity;
  }

  /** The node has announced long work. The leader may be waiting for it, if it is a voter. */
  busy(node: string): void {
    const { leader } = this;
    if (node === leader?.node) this.#silentMs = 0;
    if (leader?.announcement.members.some(({ member }) => nodeOf(member) === node)) this.#progressMs = SILENT_MS;
  }

  receive({ session, term, index, answers }: Answers): void {
    if (session !== this.#session || term !== this.last?.announcement.term) return;
    this.answeredIndex = Math.max(this.answeredIndex, index);
    if (answers.length === 0) this.#progressMs = SILENT_MS;
    for (const { id, results } of answers) {
      const pending = this.#pending.get(id);
      if (pending === undefined) continue;
      if (results !== undefined) {
        this.#progressMs = Math.max(this.#progressMs, TICK_MS);
        this.#end(pending, results.length === 0 && pending.failedLeaders >= LEADERS_MAX ? GIVEN_UP : results);
        if (this.#areRepliesFull) this.#keepOpen(id, results);
      } else if (pending.state === 'offered') {
        this.#resend(pending);
        pending.isInvited = true;
      } else if (pending.request.kind === 'wait') {
        [pending.state, pending.stalledMs] = ['waiting', 0];
      }
    }
  }

  get #areRepliesFull(): boolean {
    return !this.#context.memory.fits('replies', 0);
  }

  #keepOpen(id: number, results: readonly Result[]): void {
    const bytes = results.reduce((sum, { replies }) => sum + bytesOfAll(replies), 0);
    if (bytes >= this.#context.memory.shareBytes) this.#keptOpenMs.set(id, transferMs(bytes));
  }

  flush(): void {
    if (this.#unsent.length === 0) return;
    const { leader } = this;
    if (leader?.announcement.isServing !== true) return;
    if (this.#endedSinceList > LIST_AFTER + this.#pending.size || this.#unlistedMs === Infinity) this.#listOpen();
    const unsent = this.#unsent.filter(({ state }) => state === 'unsent');
    const requests = unsent.map((pending): Requests['requests'][number] =>
      this.#needsOffer(pending, leader)
        ? { id: pending.id, request: { kind: 'offer', bytes: pending.bytes } }
        : pending,
    );
    const { term } = leader.announcement;
    if (!this.#context.send(leader.node, { type: 'requests', session: this.#session, term, requests })) return;
    this.#unsent = [];
    for (let i = 0; i < unsent.length; i++) {
      const pending = unsent[i] as Pending;
      const isOffered = requests[i] !== pending;
      pending.state = isOffered ? 'offered' : 'sent';
      pending.sentForMs = 0;
      if (isOffered) continue;
      pending.sentForMs -= transferMs(pending.bytes);
      pending.sentInTerm = term;
      pending.mayHaveRun ||= pending.request.kind === 'write' || pending.request.kind === 'wait';
    }
  }

  #needsOffer({ bytes, isInvited, request }: Pending, { node }: KnownLeader): boolean {
    // A step holds locks, so it must not wait for memory.
    const mayWait = request !== CANCEL && request.kind !== 'step';
    return bytes >= SMALL_REQUEST_BYTES && !isInvited && mayWait && node !== this.#context.self;
  }

  tick(): void {
    const isStalled = this.#progressMs <= 0;
    this.#progressMs -= TICK_MS;
    this.#silentMs += TICK_MS;
    this.#unlistedMs += TICK_MS;
    if (this.leader?.announcement.isServing !== true) this.#unavailableMs += TICK_MS;
    for (const pending of [...this.#pending.values()]) {
      if (pending.state !== 'waiting') pending.stalledMs = isStalled ? pending.stalledMs + TICK_MS : 0;
      pending.sentForMs += TICK_MS;
      if (Math.max(pending.stalledMs, this.#unavailableMs) > pending.timeoutMs)
        this.#fail(pending, 'CLUSTERDOWN', this.#whyUnavailable());
      else if ((pending.state === 'sent' || pending.state === 'offered') && pending.sentForMs > pending.resendAfterMs) {
        pending.resendAfterMs *= 2;
        this.#resend(pending);
      }
    }
    this.#unsent = this.#unsent.filter(({ state }) => state === 'unsent');
    for (const [id, leftMs] of this.#keptOpenMs)
      if (leftMs > 0 && this.#areRepliesFull) this.#keptOpenMs.set(id, leftMs - TICK_MS);
      else this.#endedSinceList += Number(this.#keptOpenMs.delete(id));
    if (this.#endedSinceList > 0 || this.#unlistedMs >= LIST_INTERVAL_MS) this.#listOpen();
    this.flush();
  }

  /** Ends all requests, also those that their callbacks make. */
  stop(prefix: string, why: string): void {
    for (const pending of this.#pending.values()) this.#fail(pending, prefix, why);
  }

  #resend(pending: Pending): void {
    pending.isInvited = false;
    if (pending.state === 'unsent' || pending.state === 'done') return;
    pending.state = 'unsent';
    this.#unsent.push(pending);
    this.#context.soon();
  }

  #listOpen(): void {
    const { leader } = this;
    if (leader === undefined) return;
    const [{ term }, ids] = [leader.announcement, [...this.#pending.keys(), ...this.#keptOpenMs.keys()]];
    if (!this.#context.send(leader.node, { type: 'open', session: this.#session, term, nextId: this.#nextId, ids }))
      return;
    this.#unlistedMs = 0;
    this.#endedSinceList = 0;
    // An old Map with many deletions keeps its former values alive until a major garbage collection.
    this.#pending = new Map(this.#pending);
  }

  #fail(pending: Pending, prefix: string, why: string): void {
    const { mayHaveRun } = pending;
    this.#end(pending, mayHaveRun ? `UNCERTAIN kvd: ${why}; the write may still appear` : `${prefix} kvd: ${why}`);
  }

  #end(pending: Pending, outcome: Outcome): void {
    pending.state = 'done';
    this.#pending.delete(pending.id);
    this.#endedSinceList++;
    pending.done(outcome);
  }
}
