/**
 * Goes through one differing slot with the peer, from the asking side:
 *
 *   in a large slot:              sums of ranges ──► which of them differ, down to small ranges (merkle-ranges.ts)
 *   for each page of keys:        keys ──► what the peer wants, what it holds differently, how far it came
 *                                 merge what came, durably; then replicate what is wanted, if it is not what came
 *
 * The peer's records are merged before ours are sent, so what travels back is already the merge.
 */
import type { Millis } from '../effects.ts';
import type {
  ExchangeKeysReplyMessage,
  ExchangeRangesReplyMessage,
  ExchangeTableReplyMessage,
  NodeId,
  ReplicaItem,
  ReplicateReplyMessage,
} from '../wire/messages.ts';
import type { AntiEntropyContext, RoundEnd } from './context.ts';
import { Descent, type Part } from './merkle-descent.ts';
import { type KeyPage, NO_BYTES, readPage } from './keys.ts';
import { packRanges, type Reading, readSome, type SummedRange, splitSpan } from './merkle-ranges.ts';
import { SlotRepair } from './slot-repair.ts';

export type LaneReply =
  ExchangeKeysReplyMessage | ExchangeTableReplyMessage | ExchangeRangesReplyMessage | ReplicateReplyMessage;

/** A part of a round that runs independently of the other parts. */
export interface Lane {
  /** When `tick` is due. */
  readonly atMs: Millis;
  tick(): void;
  /** Ignores replies that do not answer its request. */
  receive(reply: LaneReply): void;
  /** Stops the lane. It makes no more callbacks. */
  stop(): void;
}

/** `agreed`: this node holds all that the peer held. `failed`: a part could not be read or merged. `refused`: the peer would not. */
export type SlotEnd = 'agreed' | 'failed' | 'refused';

export interface SlotPlan {
  readonly peer: NodeId;
  readonly ringEpoch: number;
  readonly group: number;
  readonly slot: number;
  /** The peer is sent no records. */
  readonly isOneWay?: true;
  /** Why the peer cannot be asked any more. */
  readonly problem: () => RoundEnd | undefined;
  /** Called once; with a problem the round is over. */
  readonly ended: (end: SlotEnd, problem?: RoundEnd) => void;
}

export class SlotExchange implements Lane {
  readonly #context: AntiEntropyContext;
  readonly #plan: SlotPlan;
  readonly #repair: SlotRepair;
  /** Undefined until the first page has shown whether the slot is large. */
  #descent: Descent | undefined;
  /** The sums that are being read, over several ticks. */
  #reading: Reading<readonly SummedRange[]> | undefined;
  /** The ranges of the last question. */
  #ranges: readonly SummedRange[] = [];
  #phase: 'ready' | 'ranges' | 'keys' | 'merge' | 'push' | 'ended' = 'ready';
  /** When to go on (ready), or to give up waiting. */
  #atMs: Millis = 0;
  #stream = 0;

  constructor(context: AntiEntropyContext, plan: SlotPlan) {
    this.#context = context;
    this.#plan = plan;
    this.#repair = new SlotRepair(plan.slot);
    context.counters.slotsDiffering++;
  }

  /** Begins at once, unless another slot has just been compared (`isAfterOther`). */
  begin(isAfterOther: boolean): void {
    if (isAfterOther) this.#pause();
    else this.#ask();
  }

  get atMs(): Millis {
    return this.#atMs;
  }

  tick(): void {
    if (this.#phase === 'ended' || this.#context.now < this.#atMs) return;
    const problem = this.#phase === 'ready' ? this.#plan.problem() : 'timeout';
    if (problem === undefined) this.#ask();
    else this.#end('failed', problem);
  }

  receive(reply: LaneReply): void {
    if (reply.stream !== this.#stream) return;
    if (reply.kind === 'exchange-keys-reply' && this.#phase === 'keys') this.#answered(reply);
    else if (reply.kind === 'exchange-ranges-reply' && this.#phase === 'ranges') this.#rangesAnswered(reply);
    else if (reply.kind === 'replicate-reply' && this.#phase === 'push') {
      if (reply.status === 'refused') this.#giveUp();
      else this.#push();
    }
  }

  stop(): void {
    this.#phase = 'ended';
    this.#stream = 0;
  }

  #ask(): void {
    const part = this.#descent?.part;
    if (part !== undefined && part.rangeRecords > 0) return this.#sum(part);
    const { slot } = this.#plan;
    const span = part ?? { slot, after: NO_BYTES, until: NO_BYTES };
    const { deps, options } = this.#context;
    const limits = { keys: options.keysPerMessage, bytes: options.messageBytes };
    const page = this.#read(() => readPage(deps.store, span, limits));
    if (page === 'failed') return;
    const isLarge = part === undefined && page.until.length > 0;
    this.#descent ??= new Descent(slot, { isLarge, pageKeys: options.keysPerMessage });
    if (isLarge) this.#pause();
    else this.#askKeys(span.after, page);
  }

  /** Gives the slot up if the store throws. */
  #read<Result>(read: () => Result): Result | 'failed' {
    try {
      return read();
    } catch {
      this.#context.counters.storeErrors++;
      this.#giveUp();
      return 'failed';
    }
  }

  /** Reads a page's worth of the part's next ranges, and asks about them once all are read. */
  #sum(part: Part): void {
    const { deps, options } = this.#context;
    const { slot, after, rangeRecords: recordsMax } = part;
    const reading = this.#reading ?? splitSpan(deps.store, part, { records: recordsMax, step: options.keysPerMessage });
    const ranges = this.#read(() => readSome(reading, options.keysPerMessage));
    if (ranges === 'failed') return;
    this.#reading = ranges === undefined ? reading : undefined;
    if (ranges === undefined) return this.#pause();
    this.#ranges = ranges;
    const { peer, ringEpoch, group } = this.#plan;
    const question = { ringEpoch, group, slot, after, recordsMax, ranges: packRanges(ranges) };
    deps.out.send(peer, { kind: 'exchange-ranges', stream: this.#wait('ranges'), ...question });
  }

  #rangesAnswered({ status, differing }: ExchangeRangesReplyMessage): void {
    if (status === 'refused') return this.#giveUp('refused');
    const isValid = differing.every((index, i) => index < this.#ranges.length && index > (differing[i - 1] ?? -1));
    if (!isValid) return this.#end('failed', 'protocol');
    this.#descent?.summed(this.#ranges, differing);
    this.#goOn();
  }

  #askKeys(after: Uint8Array, page: KeyPage): void {
    const { deps, counters } = this.#context;
    const { peer, ringEpoch, group, slot } = this.#plan;
    this.#repair.asked(after, page);
    counters.keysListed += page.keys.length;
    deps.out.send(peer, { kind: 'exchange-keys', stream: this.#wait('keys'), ringEpoch, group, slot, after, ...page });
  }

  #answered(reply: ExchangeKeysReplyMessage): void {
    if (reply.status === 'refused') return this.#giveUp('refused');
    if (!this.#repair.answered(reply)) return this.#end('failed', 'protocol');
    this.#context.counters.recordsReceived += reply.items.length;
    this.#merge(reply.items);
  }

  #merge(items: readonly ReplicaItem[]): void {
    if (items.length === 0) return this.#push();
    const stream = this.#wait('merge');
    this.#context.deps.store.merge(items, (error) => {
      // The wait was too long, and the round is over.
      if (this.#stream !== stream) return;
      if (error === undefined) return this.#push();
      this.#context.counters.storeErrors++;
      this.#giveUp();
    });
  }

  /** Sends the next of the wanted records; once all are acknowledged the page is done. */
  #push(): void {
    if (this.#plan.isOneWay) return this.#pageDone();
    const { deps, options, counters } = this.#context;
    const { items, errors } = this.#repair.nextWanted(deps.store, options.messageBytes);
    counters.storeErrors += errors;
    if (items.length === 0) return this.#pageDone();
    counters.recordsSent += items.length;
    deps.out.send(this.#plan.peer, {
      kind: 'replicate',
      stream: this.#wait('push'),
      header: deps.header(options.replyTimeoutMs),
      purpose: 'exchange',
      hintFor: undefined,
      durability: 'sync',
      items,
    });
  }

  #pageDone(): void {
    this.#descent?.listed(this.#repair.endPage());
    this.#goOn();
  }

  #goOn(): void {
    if (this.#descent?.part !== undefined) return this.#pause();
    const { failed, moved } = this.#repair;
    if (failed) this.#context.counters.slotsFailed++;
    if (!moved) this.#context.counters.slotsPhantom++;
    this.#end(failed ? 'failed' : 'agreed');
  }

  #giveUp(end: SlotEnd = 'failed'): void {
    this.#context.counters.slotsFailed++;
    this.#end(end);
  }

  /** Pauses so that client requests can run. */
  #pause(): void {
    this.#phase = 'ready';
    this.#stream = 0;
    this.#atMs = this.#context.now + this.#context.options.pauseMs;
    this.#context.alarm.set(this.#atMs);
  }

  #wait(phase: 'ranges' | 'keys' | 'merge' | 'push'): number {
    const { deps, options, alarm, now } = this.#context;
    this.#phase = phase;
    this.#stream = deps.nextStream();
    this.#atMs = now + options.replyTimeoutMs;
    alarm.set(this.#atMs);
    return this.#stream;
  }

  #end(end: SlotEnd, problem?: RoundEnd): void {
    this.stop();
    this.#plan.ended(end, problem);
  }
}
