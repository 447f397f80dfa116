/**
 * Goes through one differing slot with the peer, from the asking side:
 *
 *   for each page of its keys:    keys ──► what the peer wants, what it holds differently, how far it came
 *                                 merge what came, durably; then replicate what is wanted, if it is not what came
 *
 * The peer's records are merged before ours are sent, so what travels back is already the merge.
 */
import type { Millis } from '../effects.ts';
import type { ExchangeKeysReplyMessage, NodeId, ReplicaItem, ReplicateReplyMessage } from '../messages.ts';
import type { AntiEntropyContext, RoundEnd } from './context.ts';
import { type KeyPage, readPage } from './keys.ts';
import { SlotRepair } from './slot-repair.ts';

/** A part of a round that runs independently of the other parts. */
export interface Lane {
  /** When `tick` is due. */
  readonly atMs: Millis;
  tick(): void;
  /** Ignores replies that do not answer its request. */
  receive(reply: ExchangeKeysReplyMessage | ReplicateReplyMessage): void;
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
  /** Why the peer cannot be asked any more. */
  readonly problem: () => RoundEnd | undefined;
  /** Called once; with a problem the round is over. */
  readonly ended: (end: SlotEnd, problem?: RoundEnd) => void;
}

export class SlotExchange implements Lane {
  readonly #context: AntiEntropyContext;
  readonly #plan: SlotPlan;
  readonly #repair: SlotRepair;
  #phase: 'ready' | 'keys' | 'merge' | 'push' | 'ended' = 'ready';
  /** When to go on (ready), or to give up waiting. */
  #atMs: Millis = 0;
  #stream = 0;

  constructor(context: AntiEntropyContext, plan: SlotPlan) {
    this.#context = context;
    this.#plan = plan;
    this.#repair = new SlotRepair(plan.slot, plan.group);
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

  receive(reply: ExchangeKeysReplyMessage | ReplicateReplyMessage): void {
    if (reply.stream !== this.#stream) return;
    if (reply.kind === 'exchange-keys-reply' && this.#phase === 'keys') this.#answered(reply);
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
    const { deps, counters } = this.#context;
    const { slot, group, after } = this.#repair;
    const page = this.#page();
    if (page === undefined) return this.#giveUp();
    this.#repair.asked(page);
    counters.keysListed += page.keys.length;
    const range = { slot, after, until: page.until, keys: page.keys };
    const { peer, ringEpoch } = this.#plan;
    deps.out.send(peer, { kind: 'exchange-keys', stream: this.#wait('keys'), ringEpoch, group, ...range });
  }

  #page(): KeyPage | undefined {
    const { deps, options, counters } = this.#context;
    const limits = { keys: options.keysPerMessage, bytes: options.messageBytes };
    try {
      return readPage(deps.store, this.#repair.slot, this.#repair.after, limits);
    } catch {
      counters.storeErrors++;
      return undefined;
    }
  }

  #answered(reply: ExchangeKeysReplyMessage): void {
    if (reply.status === 'refused') {
      this.#context.counters.slotsFailed++;
      return this.#end('refused');
    }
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
    if (this.#repair.turnPage()) return this.#pause();
    const { failed, moved } = this.#repair;
    if (failed) this.#context.counters.slotsFailed++;
    if (!moved) this.#context.counters.slotsPhantom++;
    this.#end(failed ? 'failed' : 'agreed');
  }

  #giveUp(): void {
    this.#context.counters.slotsFailed++;
    this.#end('failed');
  }

  /** Pauses so that client requests can run. */
  #pause(): void {
    this.#phase = 'ready';
    this.#stream = 0;
    this.#atMs = this.#context.now + this.#context.options.pauseMs;
    this.#context.alarm.set(this.#atMs);
  }

  #wait(phase: 'keys' | 'merge' | 'push'): number {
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
