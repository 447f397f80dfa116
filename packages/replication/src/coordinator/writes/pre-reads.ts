/**
 * Fetches what other replicas hold before a coordinator runs a batch of operations on its own copy. A write needs that
 * when the local copy may be stale, and commands that only read need it to meet R.
 *
 * Each batch ends in exactly one call of `ready` or `fail`, at the latest at its deadline. A batch whose operations a
 * replica cannot treat alike is split first. Any call of the sink may come back in at once with an event.
 */
import { DeadlineQueue } from '../../deadline-queue.ts';
import type { Millis, Reachability, Sender, Wakeups } from '../../effects.ts';
import type { FailureReason, FetchReplyMessage, NodeId } from '../../wire/messages.ts';
import type { CoordinatorOptions } from '../../options.ts';
import { PreReadEntry } from './pre-read.ts';
import { Waits, OVERRUN_STEP_MS } from '../waits.ts';
import type { BatchedOperation, WriteBatchRequest } from './write-batch.ts';
import { STILL_REBUILDING } from './write-failure.ts';

export interface PreReadEffects<Item extends BatchedOperation> extends Sender, Wakeups {
  /** The records are in each item's `seen`. `isComplete` is false if some that were wanted are missing. */
  ready(batch: WriteBatchRequest<Item>, read: { startedAt: Millis; isComplete: boolean; isFenced: boolean }): void;
  fail(batch: WriteBatchRequest<Item>, reason: FailureReason, detail: string): void;
}

export interface PreReadsDependencies<Item extends BatchedOperation> {
  readonly self: NodeId;
  readonly options?: CoordinatorOptions | undefined;
  readonly reach: Reachability;
  readonly out: PreReadEffects<Item>;
  /** A stream for an item that is split off. */
  readonly nextStream: () => number;
  /** The header of the local record, if replicas with the same one need not send theirs (version-checks.ts). */
  readonly headerToCheck?: (address: Uint8Array) => Uint8Array | undefined;
  /** Whether late answers are still waited for, because a member is doing long work. No write may build on them. */
  readonly mayOverrun?: ((deadline: Millis, timeoutMs: number, now: Millis) => boolean) | undefined;
  /** Whether a slot of the batch has other owners than when it began. */
  readonly hasMoved: (batch: WriteBatchRequest<Item>) => boolean;
}

export class PreReads<Item extends BatchedOperation> {
  readonly #deps: PreReadsDependencies<Item>;
  readonly #waits: Waits;
  readonly #entries = new Map<number, PreReadEntry<Item>>();
  readonly #deadlines: DeadlineQueue;

  constructor(dependencies: PreReadsDependencies<Item>) {
    this.#deps = dependencies;
    this.#waits = new Waits(dependencies.options, dependencies.reach);
    this.#deadlines = new DeadlineQueue(dependencies.out, (stream, at) => this.#entries.get(stream)?.wakeAt === at);
  }

  get inFlight(): number {
    return this.#entries.size;
  }

  has(stream: number): boolean {
    return this.#entries.has(stream);
  }

  /** The batch must have a `preRead`. */
  start(batch: WriteBatchRequest<Item>, now: Millis, startedAt: Millis = now): void {
    const entry = new PreReadEntry(batch, this.#deps.self, startedAt, this.#waits.preReadMs, this.#deps.reach);
    const sources = entry.chooseSources(this.#deps.reach);
    this.#entries.set(batch.stream, entry);
    this.#reschedule(entry);
    if (entry.state === 'wait') this.#ask(entry, sources, now);
    else this.#judge(entry, now);
  }

  receive(from: NodeId, reply: FetchReplyMessage, now: Millis): void {
    const entry = this.#entries.get(reply.stream);
    if (entry === undefined || from === this.#deps.self) return;
    if (entry.take(from, reply)) return this.#judge(entry, now);
    const { request, startedAt } = entry;
    this.#entries.delete(request.stream);
    for (const item of request.writes)
      this.start({ ...request, stream: this.#deps.nextStream(), writes: [item] }, now, startedAt);
  }

  unreachable(node: NodeId, now: Millis): void {
    for (const stream of this.#entries.keys()) this.undelivered(stream, node, now);
  }

  /** Some node has become slow, so batches may no longer have to wait for it. */
  slowed(now: Millis): void {
    for (const entry of [...this.#entries.values()]) if (this.#isOpen(entry)) this.#judge(entry, now);
  }

  /** The node will not answer this batch. */
  undelivered(stream: number, node: NodeId, now: Millis): void {
    const entry = this.#entries.get(stream);
    if (entry === undefined) return;
    entry.lose(node);
    this.#judge(entry, now);
  }

  tick(now: Millis): void {
    this.#deadlines.drain(now, (stream) => {
      const entry = this.#entries.get(stream) as PreReadEntry<Item>;
      if (entry.tally.verdict() !== 'met' && this.#overruns(entry, now))
        return this.#deadlines.schedule((entry.wakeAt = now + OVERRUN_STEP_MS), stream);
      entry.wakeAt = Infinity;
      if (now >= entry.deadline) return this.#fail(entry, 'quorum', whyNotRead(entry, now));
      this.#judge(entry, now, entry.endPatience(now));
      if (this.#isOpen(entry)) this.#reschedule(entry);
    });
  }

  stop(): void {
    for (const entry of this.#entries.values()) this.#fail(entry, 'stopping', 'the node is stopping');
  }

  #overruns({ deadline, request }: PreReadEntry<Item>, now: Millis): boolean {
    return this.#deps.mayOverrun?.(deadline, request.consistency.timeoutMs, now) === true;
  }

  #isOpen(entry: PreReadEntry<Item>): boolean {
    return this.#entries.get(entry.request.stream) === entry;
  }

  #reschedule(entry: PreReadEntry<Item>): void {
    entry.wakeAt = Math.min(entry.deadline, entry.patientUntil);
    this.#deadlines.schedule(entry.wakeAt, entry.request.stream);
  }

  #ask(entry: PreReadEntry<Item>, sources: readonly NodeId[], now: Millis): void {
    const fetch = entry.fetchMessage(now, this.#deps.headerToCheck);
    for (const source of sources) if (this.#isOpen(entry)) this.#deps.out.send(source, fetch);
  }

  #judge(entry: PreReadEntry<Item>, now: Millis, state = entry.state): void {
    if (state === 'wait') return;
    if (state === 'too-few') return this.#failShort(entry, now);
    const { request, startedAt, isComplete } = entry;
    // Other owners may hold what these have not shown.
    if (this.#deps.hasMoved(request)) return this.#fail(entry, 'outdated', 'the slot has other owners');
    // The answers are too old to build on. Another coordinator would be no quicker, and would conflict with this one.
    if (now > entry.readBy && !this.#overruns(entry, now)) return this.#fail(entry, 'busy', whyNotRead(entry, now));
    const unasked = isComplete ? [] : entry.chooseNewSources(this.#deps.reach);
    if (unasked.length > 0) return this.#ask(entry, unasked, now);
    this.#entries.delete(request.stream);
    this.#deps.out.ready(request, { startedAt, isComplete, isFenced: entry.isFenced });
  }

  #failShort(entry: PreReadEntry<Item>, now: Millis): void {
    const { tally, filling, request } = entry;
    const detail = whyNotRead(entry, now);
    if (entry.isOutdated) this.#fail(entry, 'outdated', detail);
    // A request that waited this long for silent owners would wait in vain at another coordinator too.
    else if (!entry.isLenient && now >= entry.readBy) this.#fail(entry, 'quorum', detail);
    else if (tally.isShortOnlyOf(filling)) this.#fail(entry, 'filling', `${detail}: ${STILL_REBUILDING}`);
    else if (request.consistency.mode === 'strict' && tally.isShortOnlyOf(filling + tally.doubtful))
      this.#fail(entry, 'filling', `${detail}: an owner is still comparing with the others after a start`);
    else this.#fail(entry, 'unreachable', detail);
  }

  #fail({ request }: PreReadEntry<Item>, reason: FailureReason, detail: string): void {
    this.#entries.delete(request.stream);
    this.#deps.out.fail(request, reason, detail);
  }
}

function whyNotRead({ request, tally, startedAt }: PreReadEntry<BatchedOperation>, now: Millis): string {
  const { r } = request.consistency;
  const ms = Math.round(now - startedAt);
  const isRead = request.writes.every(({ operation }) => operation.type === 'commands' && operation.isReadOnly);
  const then = isRead ? '' : ', before writing';
  if (tally.answered >= r) return `the owners took ${ms} ms to answer the pre-read${then}, and are busy`;
  return `read from ${tally.answered} of R=${r} in ${ms} ms${then}`;
}
