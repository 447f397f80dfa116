/**
 * Holds requests back while the engine loads their records from a slow disk. Each request then runs in one synchronous
 * section, as if it had arrived a little later, and other requests are served in the meantime.
 *
 * Invariant: requests that share a slot run in the order of their arrival, whoever has sent them. Fences and receipts
 * depend on that order. Their loads still overlap.
 *
 * When requests wait too long or take too much memory, the oldest ones run at once and read synchronously. That slows
 * their senders down.
 */
import { type Engine, KEY_BYTES_MAX } from '@kvd/lsm';
import { FAMILY, slotOfAddress, storageKey } from '@kvd/replication';
import { NextStep } from '../../runtime/next-step.ts';
import type { Timers } from '../../runtime/runtime.ts';
import { isAddress } from '../replica/records/known-address.ts';
import type { RequestEffects } from '../requests/stages.ts';
import type { FurtherReads } from './further-reads.ts';

/** Well below the time after which an entry node gives a write to another coordinator. */
export const PREFETCH_WAIT_MS_MAX = 250;
export const WAITING_BYTES_MAX = 16 * 1024 * 1024;
/** A record's objects, and its block in the cache. */
const RECORD_BYTES = 4096;
/** Searching the caches for more records of one request would hold the event loop. */
const RECORDS_MAX = 1024;

interface Loads {
  /** False if the outlines of the records are enough. */
  readonly values?: boolean;
  /** It is asked once the records are loaded. */
  readonly further?: FurtherReads;
}

interface Waiting {
  readonly run: () => void;
  readonly slots: ReadonlySet<number>;
  readonly bytes: number;
  readonly untilMs: number;
  /** The next request in each of its slots. */
  readonly followers: Waiting[];
  /** Its own load, and the requests that it follows. */
  waitsFor: number;
}

export class PrefetchQueue {
  readonly #engine: Pick<Engine, 'isDiskSlow' | 'prefetch' | 'getSync'>;
  readonly #effects: Pick<RequestEffects, 'now' | 'run'>;
  readonly #timeout: NextStep;
  /** Oldest first. */
  readonly #waiting = new Set<Waiting>();
  readonly #lastOfSlot = new Map<number, Waiting>();
  #bytes = 0;

  constructor(
    engine: Pick<Engine, 'isDiskSlow' | 'prefetch' | 'getSync'>,
    timers: Timers,
    effects: Pick<RequestEffects, 'now' | 'run'>,
  ) {
    this.#engine = engine;
    this.#effects = effects;
    this.#timeout = new NextStep(timers, () => effects.run(() => this.#runOverdue()));
  }

  /** While this is false, callers run their requests directly. */
  get isNeeded(): boolean {
    return (this.#waiting.size > 0 || this.#engine.isDiskSlow) && !this.#timeout.isStopped;
  }

  /**
   * Call it within an event. `run` is called once, within an event. `valueBytes`: the size of the request's values.
   */
  add(
    addresses: readonly Uint8Array[],
    valueBytes: number,
    run: () => void,
    { values = true, further }: Loads = {},
  ): void {
    const valid = addresses.filter((address) => address.length < KEY_BYTES_MAX && isAddress(address));
    const keys = valid.slice(0, RECORDS_MAX).map((address) => storageKey(address, FAMILY.records));
    const slots = new Set(valid.map((address) => slotOfAddress(address)));
    const bytes = valueBytes + keys.length * RECORD_BYTES;
    const untilMs = this.#effects.now() + PREFETCH_WAIT_MS_MAX;
    const request: Waiting = { run, slots, bytes, untilMs, followers: [], waitsFor: 1 };
    for (const slot of slots) {
      const last = this.#lastOfSlot.get(slot);
      this.#lastOfSlot.set(slot, request);
      if (last === undefined) continue;
      last.followers.push(request);
      request.waitsFor++;
    }
    this.#waiting.add(request);
    this.#bytes += bytes;
    this.#engine.prefetch(keys, () => this.#loadFurther(request, further), { values });
    this.#runOverdue();
  }

  /** Runs all waiting requests now. No later one waits. */
  stop(): void {
    this.#timeout.stop();
    for (const request of this.#waiting) this.#run(request);
  }

  #loadFurther(request: Waiting, further: FurtherReads | undefined): void {
    if (further === undefined || !this.#waiting.has(request)) return this.#endWait(request);
    this.#engine.prefetch(further(this.#engine), () => this.#endWait(request));
  }

  #endWait(request: Waiting): void {
    if (--request.waitsFor === 0) this.#effects.run(() => this.#run(request));
  }

  #runOverdue(): void {
    const now = this.#effects.now();
    for (const oldest of this.#waiting) {
      if (oldest.untilMs > now && this.#bytes <= WAITING_BYTES_MAX) {
        if (!this.#timeout.isDue) this.#timeout.after(Math.ceil(oldest.untilMs - now));
        return;
      }
      this.#run(oldest);
    }
  }

  #run(request: Waiting): void {
    if (!this.#waiting.delete(request)) return;
    this.#bytes -= request.bytes;
    for (const slot of request.slots) if (this.#lastOfSlot.get(slot) === request) this.#lastOfSlot.delete(slot);
    request.run();
    for (const follower of request.followers) this.#endWait(follower);
  }
}
