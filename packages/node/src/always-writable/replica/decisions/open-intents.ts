/**
 * The slots in which this node has proposed a decision, and does not know its fate yet. Other requests of such a slot wait
 * for that, so that they see the decision. They wait only for a short time, because plain writes must go on while a slot
 * cannot decide. They are then concurrent with the decision.
 */
import { type HybridTime, slotOfAddress } from '@kvd/replication';
import type { TimerHandle, Timers } from '../../../runtime/runtime.ts';
import type { DotIssuer } from '../dot-issuer.ts';
import type { Changed } from '../transactions/working-set.ts';

const WAIT_MS = 500;
/** A large decision takes longer to travel and to be stored. */
const BYTES_PER_MS = 4096;

/** The changes of an intent, as the commands have made them. */
export interface OwnChanges {
  readonly items: readonly Changed[];
  /** `RecordKeeper.versionOf` the slot when the commands ran. */
  readonly version: number;
  /** Their first dot has this counter, or a later one. */
  readonly fromCounter: number;
}

interface Intent {
  readonly time: HybridTime;
  /** Undefined for an intent from before the start. */
  readonly changes: OwnChanges | undefined;
  readonly waitMs: number;
  /** Undefined once the wait is over. */
  waiting: (() => void)[] | undefined;
  timer: TimerHandle | undefined;
}

export class OpenIntents {
  readonly #dots: DotIssuer;
  readonly #timers: Timers;
  readonly #bySlot = new Map<number, Intent>();

  constructor({ dots, timers }: { readonly dots: DotIssuer; readonly timers: Timers }) {
    this.#dots = dots;
    this.#timers = timers;
  }

  /** No tombstone from after this time may be collected, because the intent may still bring an older value. */
  get oldestTime(): HybridTime {
    return this.#bySlot.values().reduce((oldest, { time }) => Math.min(oldest, time), Infinity);
  }

  get isIdle(): boolean {
    return this.#bySlot.size === 0;
  }

  /** Whether other requests of the slot have to wait. */
  holds(slot: number): boolean {
    return this.#bySlot.get(slot)?.waiting !== undefined;
  }

  /** Whether an open intent may have the record with this address. */
  mayWrite(address: Uint8Array): boolean {
    const intent = this.#bySlot.get(slotOfAddress(address));
    return intent !== undefined && (intent.changes?.items.some((item) => item.address.equals(address)) ?? true);
  }

  changesIn(slot: number): OwnChanges | undefined {
    return this.#bySlot.get(slot)?.changes;
  }

  /** The slot must be held. */
  wait(slot: number, resume: () => void): void {
    const intent = this.#bySlot.get(slot) as Intent;
    intent.waiting?.push(resume);
    intent.timer ??= this.#timers.set(intent.waitMs, () => this.#release(intent));
  }

  begin(slot: number, time: HybridTime, bytes: number, changes?: OwnChanges): void {
    const waitMs = WAIT_MS + bytes / BYTES_PER_MS;
    this.#bySlot.set(slot, { time, changes, waitMs, waiting: changes && [], timer: undefined });
    this.#dots.reserve(slot, changes?.fromCounter ?? 0);
  }

  /** The waiting requests run within this call, before the slot's next decision. */
  end(slot: number): void {
    const intent = this.#bySlot.get(slot);
    if (intent === undefined) return;
    this.#bySlot.delete(slot);
    this.#dots.release(slot);
    this.#release(intent);
  }

  stop(): void {
    for (const intent of this.#bySlot.values()) this.#release(intent);
  }

  #release(intent: Intent): void {
    const { waiting = [], timer } = intent;
    if (timer !== undefined) this.#timers.clear(timer);
    intent.waiting = intent.timer = undefined;
    for (const resume of waiting) resume();
  }
}
