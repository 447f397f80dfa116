/**
 * What one decider knows of one slot's chain.
 *
 * Invariants: every decision up to the head, and outside the gap, is in the local records or among the waiting steps.
 * Steps run in order. An answer that shows the head is a step too, so no other node hears of a vote before it is durable.
 */
import { decode, encode, number, optional, structure } from '../wire/fields.ts';
import { type Head, headField, NO_DECISION, numberOf } from './decision.ts';

/** The decisions that the local records may lack: those after one number, up to and including another. */
export interface Gap {
  readonly after: number;
  readonly upTo: number;
}

/** What a decider stores of a chain. */
export interface ChainState {
  readonly head: Head;
  readonly gap: Gap | undefined;
}

/** It calls `next` when it is done, possibly within the call. */
export type Step = (next: () => void) => void;

const stateField = structure<ChainState>({
  head: headField,
  gap: optional(structure<Gap>({ after: number, upTo: number })),
});

export function encodeChain(state: ChainState): Buffer {
  return encode(stateField, state);
}

/** Throws REPLICATION_BAD_RECORD. */
export function decodeChain(encoded: Uint8Array): ChainState {
  return decode(stateField, encoded);
}

export class Chain implements ChainState {
  readonly slot: number;
  head: Head = NO_DECISION;
  gap: Gap | undefined = undefined;
  /** Set while this node has an intent: what to do once it has none. */
  afterIntent: (() => void)[] | undefined = undefined;
  /** The head before this node's latest unbroken run of decisions, if the chain ends with that run. */
  beforeOwnRun: { readonly number: number; readonly time: number } | undefined = undefined;
  /** Set while a step runs. */
  #waiting: Step[] | undefined;
  #isLooping = false;
  #isStepDone = false;
  readonly #onIdle: (slot: number) => void;

  /** `onIdle` is called whenever the last step has ended. */
  constructor(slot: number, onIdle: (slot: number) => void) {
    this.slot = slot;
    this.#onIdle = onIdle;
  }

  get number(): number {
    return numberOf(this.head);
  }

  get hasIntent(): boolean {
    return this.afterIntent !== undefined;
  }

  get hasSteps(): boolean {
    return this.#waiting !== undefined;
  }

  /** Another node's decision with this head will be stored here. */
  accept(head: Head): void {
    this.#lackUpTo(numberOf(head) - 1);
    this.head = head;
    this.beforeOwnRun = undefined;
  }

  /** This node's own decision with this head is committed. */
  extend(head: Head): void {
    this.beforeOwnRun ??= { number: this.number, time: this.head.time };
    this.head = head;
  }

  /** Another decider has shown this head. */
  hear(head: Head): void {
    if (numberOf(head) <= this.number) return;
    this.#lackUpTo(numberOf(head));
    this.head = head;
    this.beforeOwnRun = undefined;
  }

  /** The local records may lack any decision so far. */
  doubt(): void {
    if (this.number > 0) this.gap = { after: 0, upTo: this.number };
  }

  /** The local records have all decisions up to this number. */
  fill(upTo: number): void {
    const { gap } = this;
    if (gap !== undefined && upTo > gap.after) this.gap = upTo < gap.upTo ? { ...gap, after: upTo } : undefined;
  }

  #lackUpTo(upTo: number): void {
    if (upTo > this.number) this.gap = { after: this.gap?.after ?? this.number, upTo };
  }

  /** Runs the step after all earlier ones. */
  enqueue(step: Step): void {
    if (this.#waiting !== undefined) return void this.#waiting.push(step);
    this.#waiting = [step];
    this.#next();
  }

  /** A loop, because a long queue of steps that end at once would overflow the stack. */
  readonly #next = (): void => {
    this.#isStepDone = true;
    if (this.#isLooping) return;
    this.#isLooping = true;
    const waiting = this.#waiting as Step[];
    while (this.#isStepDone && waiting.length > 0) {
      this.#isStepDone = false;
      waiting.shift()?.(this.#next);
    }
    this.#isLooping = false;
    if (!this.#isStepDone) return;
    this.#waiting = undefined;
    this.#onIdle(this.slot);
  };
}

/** The chains of all slots that have had a decision or a proposal here. */
export class Chains {
  readonly #bySlot = new Map<number, Chain>();
  readonly #onIdle: (slot: number) => void;

  constructor(onIdle: (slot: number) => void) {
    this.#onIdle = onIdle;
  }

  find(slot: number): Chain | undefined {
    return this.#bySlot.get(slot);
  }

  of(slot: number): Chain {
    let chain = this.#bySlot.get(slot);
    if (chain === undefined) this.#bySlot.set(slot, (chain = new Chain(slot, this.#onIdle)));
    return chain;
  }

  all(): Iterable<Chain> {
    return this.#bySlot.values();
  }
}
