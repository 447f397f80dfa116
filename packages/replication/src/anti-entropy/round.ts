/**
 * One round of anti-entropy with one peer, from the asking side. One request is in flight at a time. For the slots that
 * differ, more are in flight when the peer is far away:
 *
 *   all shared slots:                   sums of leaves ──► differing spans
 *     for each chunk of their slots:    leaves ──► differing slots
 *       the slots that this node must rebuild, many per page: all records ──► merge, durably (rebuild.ts)
 *     then the other slots' leaves again (they match now if a write was in flight, or hints or another round have brought it)
 *       for each slot that still differs: its keys, or only a large slot's differing ranges (slot-exchange.ts)
 *
 * While this node has replicas to rebuild, the round does nothing else. A missing replica keeps requests waiting, but a
 * difference does not.
 *
 * Invariants:
 * - the round scans each slot once, forward, so it ends even if both sides receive writes all the time;
 * - a slot in which anything failed is not reported as agreed; an error ends the slot, and a timeout ends the round.
 */
import type { Millis } from '../effects.ts';
import type { ExchangeLeavesReplyMessage, NodeId } from '../wire/messages.ts';
import { SLOT_MAX } from '../records/address.ts';
import type { AntiEntropyContext, RoundEnd } from './context.ts';
import { SlotRebuild } from './rebuild.ts';
import { LEFT_SLOTS, type LeafChunk, readChunk, runsWithout, type SharedSlots } from './merkle-leaves.ts';
import { SLOTS_PER_MESSAGE_MAX } from './options.ts';
import { type Lane, type LaneReply, type SlotEnd, SlotExchange } from './slot-exchange.ts';
import { partsIn, readSums, SPAN_SLOTS, type SpanSums } from './spans.ts';

export type ExchangeReply = ExchangeLeavesReplyMessage | LaneReply;

/** After this many slots are refused in a row, the peer is assumed to refuse everything. */
const REFUSED_SLOTS_MAX = 8;
/**
 * How many slots are compared at once while this node hands over slots that it has left, or has missing replicas. Only
 * one slot is compared at a time while requests wait for a processor.
 */
const URGENT_AT_ONCE = 4;
/** A rebuild fetch reserves at most this many slots at a time, so that rounds with other peers can fetch the rest. */
const CLAIMED_SLOTS = 512;
/** Each check goes through thousands of slots. */
const CLAIM_CHECK_MS = 100;
const HINTS_CHECK_MS = 250;
/**
 * If the peer is still rebuilding, only this many differing slots are exchanged before the leaves of the others are
 * compared again. The peer's rebuild removes most differences by itself.
 */
const SLOTS_BETWEEN_CHECKS = 16;

export class Round {
  readonly peer: NodeId;
  readonly #context: AntiEntropyContext;
  /** The slots that this node shares with the peer, with one entry for each replication factor (N). */
  readonly #shared: readonly SharedSlots[];
  readonly #epoch: number;
  readonly #beganMs: Millis;
  readonly #ended: (end: RoundEnd) => void;
  #phase: 'ready' | 'sums' | 'leaves' | 'slots' | 'ended' = 'ready';
  /** In the phase `ready`, when to continue. In other phases, when to stop waiting for the reply. */
  #atMs: Millis = 0;
  #stream = 0;
  #sharedIndex = 0;
  #sums: SpanSums | undefined;
  /** The slots of the current replication factor (N) that remain to be compared leaf by leaf. */
  #parts: readonly SharedSlots[] = [];
  #partIndex = 0;
  #nextSlot = 0;
  /** Where the comparison of leaves resumes after the slots in `#toConfirm` have been compared a second time. */
  #resumeAt: readonly [parts: readonly SharedSlots[], partIndex: number, nextSlot: number] | undefined;
  #chunk: LeafChunk | undefined;
  /** When this node last sent the peer leaves, or sums of leaves, to compare. */
  #askedMs: Millis = 0;
  /**
   * Slots whose leaves differed in the first comparison. They are compared a second time after the other slots, but not
   * before `#confirmMs`.
   */
  #toConfirm: number[] = [];
  #confirmMs: Millis = 0;
  /** The slots that differed in the latest comparison of leaves and remain to be exchanged, in descending order. */
  #differing: number[] = [];
  /** The fetches and slot exchanges that are in progress. */
  #lanes: readonly Lane[] = [];
  #refusedSlots = 0;

  constructor(
    context: AntiEntropyContext,
    plan: { readonly peer: NodeId; readonly shared: readonly SharedSlots[]; readonly ended: (end: RoundEnd) => void },
  ) {
    this.#context = context;
    this.peer = plan.peer;
    this.#shared = plan.shared;
    this.#ended = plan.ended;
    this.#epoch = context.deps.ringEpoch();
    this.#beganMs = context.now;
  }

  /** When the next tick is due. */
  get atMs(): Millis {
    return this.#phase === 'slots' ? Math.min(...this.#lanes.map((lane) => lane.atMs)) : this.#atMs;
  }

  /** Continues the round when its pause is over, or ends it after a timeout. */
  tick(): void {
    if (this.#phase === 'ended' || this.#context.now < this.atMs) return;
    if (this.#phase === 'ready') this.#next();
    else if (this.#phase === 'slots') for (const lane of this.#lanes) lane.tick();
    else this.#end('timeout');
  }

  receive(reply: ExchangeReply): void {
    if (reply.kind === 'exchange-leaves-reply') {
      if (reply.stream !== this.#stream) return;
      if (this.#phase === 'sums') this.#sumsAnswered(reply);
      else if (this.#phase === 'leaves') this.#leavesAnswered(reply);
    } else for (const lane of this.#lanes) lane.receive(reply);
  }

  #next(): void {
    const problem = this.#problem();
    if (problem !== undefined) return this.#end(problem);
    if (this.#differing.length === 0 || this.#chunk === undefined) return this.#askLeaves();
    this.#phase = 'slots';
    this.#exchange(this.#chunk.group, false);
  }

  #problem(): RoundEnd | undefined {
    const { reach, ringEpoch } = this.#context.deps;
    if (!reach.reachable(this.peer)) return 'unreachable';
    return ringEpoch() === this.#epoch ? undefined : 'epoch';
  }

  #askSums(): void {
    const shared = this.#shared[this.#sharedIndex];
    if (shared === undefined) return this.#end('complete');
    // For slots that this node no longer owns, compare single leaves instead of sums of leaves. The sums would not
    // match, because the peer's sums also cover slots that this node has not given up.
    if (shared.group === LEFT_SLOTS) return this.#compareParts([shared]);
    const { deps, counters } = this.#context;
    const sums = readSums(shared, deps.store);
    this.#sums = sums;
    counters.storeErrors += sums.unreadable.size;
    this.#ask('sums', { group: shared.group, fromSlot: 0, toSlot: SLOT_MAX, leaves: sums.sums });
  }

  #sumsAnswered({ status, differing }: ExchangeLeavesReplyMessage): void {
    const shared = this.#shared[this.#sharedIndex];
    if (status === 'refused' || shared === undefined) return this.#end('refused');
    const toCompare = new Set([...differing, ...(this.#sums?.unreadable ?? [])]);
    for (const { group, runs } of partsIn(shared, (span) => !toCompare.has(span))) {
      for (const [from, to] of runs) this.#agreed(group, from, to);
    }
    this.#compareParts(partsIn(shared, (span) => toCompare.has(span)));
  }

  /**
   * Schedules the leaf-by-leaf comparison of these slots after a pause. After that comparison, the round continues with
   * the slots of the next replication factor (N).
   */
  #compareParts(parts: readonly SharedSlots[]): void {
    this.#sharedIndex++;
    this.#parts = parts;
    this.#partIndex = 0;
    this.#nextSlot = 0;
    this.#proceed();
  }

  get #isConfirming(): boolean {
    return this.#resumeAt !== undefined;
  }

  /** The slots that wait for a second comparison, except those that another round is still fetching. */
  get #confirmable(): number[] {
    return this.#toConfirm.filter((slot) => !this.#context.rebuild.claimed.has(slot));
  }

  /** Schedules the second comparison of the slots whose leaves differed in the first one. */
  #confirm(group: number): void {
    const runs = this.#confirmable.sort((a, b) => a - b).map((slot) => [slot, slot] as const);
    if (runs.length === 0) return this.#proceed(CLAIM_CHECK_MS);
    this.#toConfirm = this.#toConfirm.filter((slot) => this.#context.rebuild.claimed.has(slot));
    this.#resumeAt = [this.#parts, this.#partIndex, this.#nextSlot];
    this.#parts = [{ peer: this.peer, group, runs }];
    this.#partIndex = 0;
    this.#nextSlot = 0;
    this.#proceed(Math.max(this.#context.options.pauseMs, this.#confirmMs - this.#context.now));
  }

  /** A hint costs a fraction of listing its slot on both nodes, and the two would send the same record. */
  get #awaitsHints(): boolean {
    const { deps, options, now } = this.#context;
    const mayWait = this.#isConfirming && now < this.#beganMs + options.intervalMs && !deps.filling?.isAnyMissing();
    return mayWait && deps.areHintsMoving?.(this.peer) === true;
  }

  #askLeaves(): void {
    if (this.#awaitsHints) return this.#proceed(HINTS_CHECK_MS);
    // During a rebuild, compare the differing slots a second time as soon as enough of them have accumulated. Missing
    // replicas then come into sync gradually, instead of all at the end of the rebuild.
    const isEarly =
      !this.#isConfirming && this.#context.deps.filling?.isAnyMissing() && this.#confirmable.length >= CLAIMED_SLOTS;
    const chunk = isEarly ? undefined : this.#nextChunk();
    if (chunk === undefined && this.#resumeAt !== undefined) {
      [this.#parts, this.#partIndex, this.#nextSlot] = this.#resumeAt;
      this.#resumeAt = undefined;
      return this.#askLeaves();
    }
    if (chunk === undefined && this.#toConfirm.length > 0 && this.#chunk !== undefined)
      return this.#confirm(this.#chunk.group);
    if (chunk === undefined) return this.#askSums();
    this.#chunk = chunk;
    this.#context.counters.leavesSent += chunk.leaves.length;
    this.#context.counters.storeErrors += chunk.unreadable.size;
    this.#ask('leaves', chunk);
  }

  #nextChunk(): LeafChunk | undefined {
    const { deps, options } = this.#context;
    for (; ; this.#partIndex++, this.#nextSlot = 0) {
      const shared = this.#parts[this.#partIndex];
      if (shared === undefined) return undefined;
      const limits = { slots: options.slotsPerMessage, bytes: Math.min(options.messageBytes, 64 * 1024) };
      const range = shared.group === LEFT_SLOTS || this.#isConfirming ? SLOTS_PER_MESSAGE_MAX : Infinity;
      const chunk = readChunk(shared, this.#nextSlot, deps.store, { ...limits, range });
      if (chunk === undefined) continue;
      this.#nextSlot = chunk.toSlot + 1;
      return chunk;
    }
  }

  #leavesAnswered(reply: ExchangeLeavesReplyMessage): void {
    const chunk = this.#chunk;
    if (reply.status === 'refused' || chunk === undefined) return this.#end('refused');
    // Build a lookup table of the requested slots. In a second comparison, `chunk.runs` has a separate range for each
    // slot, so searching those ranges would take quadratic time.
    const isInRuns = new Uint8Array(SLOT_MAX + 1);
    for (const [from, to] of chunk.runs) isInRuns.fill(1, from, to + 1);
    const asked = (slot: number): boolean => isInRuns[slot] === 1 && !chunk.unreadable.has(slot);
    const named = new Set(chunk.leaves.map(({ slot }) => slot));
    // If this node holds nothing in a slot that it has given up, the owner cannot lack any of its data.
    const mayDiffer = (slot: number): boolean => asked(slot) && (chunk.group !== LEFT_SLOTS || named.has(slot));
    const differing = new Set(reply.differing.filter(mayDiffer));
    const { filling } = this.#context.deps;
    const isDue = (slot: number): boolean =>
      filling?.lacks(this.peer, slot) === true && !filling.comesLater?.(this.peer, slot);
    const lacked = [...differing].filter(isDue).sort((a, b) => b - a);
    const isPassedOver = filling?.isAnyMissing() === true;
    const others = isPassedOver ? [] : [...differing].filter((slot) => !filling?.lacks(this.peer, slot));
    if (isPassedOver) this.#context.counters.slotsFailed += differing.size - lacked.length;
    const isToConfirm = !this.#isConfirming && chunk.group !== LEFT_SLOTS && others.length > 0;
    if (isToConfirm) {
      this.#toConfirm.push(...others);
      this.#confirmMs = this.#context.now + this.#context.options.confirmAfterMs;
    }
    this.#differing = isToConfirm ? [] : others.sort((a, b) => b - a);
    if (this.#isConfirming && this.#differing.some((slot) => filling?.isWhole(this.peer, slot) === false))
      this.#toConfirm.push(...this.#differing.splice(0, this.#differing.length - SLOTS_BETWEEN_CHECKS));
    this.#context.counters.slotsFailed += chunk.unreadable.size;
    for (const [from, to] of runsWithout(chunk.runs, new Set([...differing, ...chunk.unreadable]))) {
      this.#agreed(chunk.group, from, to);
    }
    this.#fetch(lacked, chunk.group, Math.min(CLAIMED_SLOTS, Math.ceil(lacked.length / this.#lanesMax)));
  }

  /** The most requests in flight to the peer. A distant peer gets several at once, so that the link is not idle. */
  get #lanesMax(): number {
    return this.#context.deps.lanesTo?.(this.peer) ?? 1;
  }

  /** Rebuilds the slots from the peer with parallel fetches of up to `count` slots. `slots` is in descending order. */
  #fetch(slots: number[], group: number, count: number): void {
    this.#phase = 'slots';
    while (this.#phase === 'slots' && this.#lanes.length < this.#lanesMax) {
      const part = this.#takeToFetch(slots, count);
      if (part.length === 0) break;
      const fetch: SlotRebuild = new SlotRebuild(this.#context, {
        ...{ peer: this.peer, ringEpoch: this.#epoch, group, slots: part, share: 1 / this.#lanesMax },
        problem: () => this.#problem(),
        merged: (slot) => this.#report(group, slot, slot),
        ended: (problem) => {
          if (problem !== undefined) return this.#end(problem);
          this.#lanes = this.#lanes.filter((lane) => lane !== fetch);
          this.#fetch(slots, group, count);
        },
      });
      this.#lanes = [...this.#lanes, fetch];
      fetch.next();
    }
    if (this.#phase === 'slots' && this.#lanes.length === 0) this.#proceed();
  }

  /**
   * Removes slots from `slots`, and returns up to `count` of them to fetch from this peer. A slot that another peer is
   * sending, or has sent, is compared later instead.
   */
  #takeToFetch(slots: number[], count: number): readonly number[] {
    const { deps, rebuild, counters } = this.#context;
    const taken: number[] = [];
    while (taken.length < count && slots.length > 0) {
      const slot = slots.pop() as number;
      const isFetched = deps.filling?.isConfirmed?.(slot) === true && deps.filling.isWhole(this.peer, slot);
      if (!isFetched && !rebuild.claimed.has(slot)) taken.push(slot);
      else if (!this.#isConfirming) this.#toConfirm.push(slot);
      else if (isFetched) this.#differing.push(slot);
      else counters.slotsFailed++;
    }
    return taken;
  }

  /** Starts an exchange of keys for each slot that differs, with a limited number in progress at a time. */
  #exchange(group: number, isAfterOther: boolean): void {
    const { filling } = this.#context.deps;
    const isUrgent = group === LEFT_SLOTS || filling?.isAnyMissing() === true;
    const lanesMax = isUrgent ? Math.max(URGENT_AT_ONCE, this.#lanesMax) : this.#lanesMax;
    while (this.#lanes.length < lanesMax) {
      const slot = this.#differing.pop();
      if (slot === undefined) break;
      const ended = (end: SlotEnd, problem?: RoundEnd): void => {
        this.#refusedSlots = end === 'refused' ? this.#refusedSlots + 1 : 0;
        const isOver = this.#refusedSlots >= REFUSED_SLOTS_MAX ? 'refused' : problem;
        if (isOver !== undefined) return this.#end(isOver);
        if (end === 'agreed') this.#agreed(group, slot, slot);
        this.#lanes = this.#lanes.filter((lane) => lane !== exchange);
        this.#exchange(group, true);
      };
      const plan = { peer: this.peer, ringEpoch: this.#epoch, group, slot, ended, problem: () => this.#problem() };
      const exchange: SlotExchange = new SlotExchange(this.#context, plan);
      this.#lanes = [...this.#lanes, exchange];
      exchange.begin(isAfterOther);
    }
    // Check the phase, because an exchange that ended synchronously has already scheduled the round's next step.
    if (this.#lanes.length === 0 && this.#phase === 'slots') this.#proceed();
  }

  #agreed(group: number, fromSlot: number, toSlot: number): void {
    // Report that the replicas match only if the ring is unchanged. Under a newer ring, this node may again own a slot
    // that it had given up, and its replica of that slot may be empty.
    if (this.#context.deps.ringEpoch() === this.#epoch) this.#report(group, fromSlot, toSlot);
  }

  #report(group: number, fromSlot: number, toSlot: number): void {
    this.#context.deps.onAgreed?.({ peer: this.peer, group, fromSlot, toSlot, sinceMs: this.#askedMs });
  }

  /** Schedules the round's next step after a pause, so that a long round does not delay client requests. */
  #proceed(pauseMs = this.#context.options.pauseMs): void {
    this.#phase = 'ready';
    this.#stream = 0;
    this.#atMs = this.#context.now + pauseMs;
    if (pauseMs === 0) return this.#next();
    this.#context.alarm.set(this.#atMs);
  }

  #ask(phase: 'sums' | 'leaves', { group, fromSlot, toSlot, leaves }: Omit<LeafChunk, 'runs' | 'unreadable'>): void {
    const { deps, options, alarm, now } = this.#context;
    this.#phase = phase;
    this.#stream = deps.nextStream();
    this.#atMs = now + options.replyTimeoutMs;
    alarm.set(this.#atMs);
    this.#askedMs = now;
    const question = { group, fromSlot, toSlot, width: phase === 'sums' ? SPAN_SLOTS : 1, leaves };
    deps.out.send(this.peer, { kind: 'exchange-leaves', stream: this.#stream, ringEpoch: this.#epoch, ...question });
  }

  #end(end: RoundEnd): void {
    this.#phase = 'ended';
    this.#stream = 0;
    for (const lane of this.#lanes) lane.stop();
    this.#lanes = [];
    this.#ended(end);
  }
}
