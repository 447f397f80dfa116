/**
 * Applies changes to keys. A key has one read and one write in flight at a time, and the changes that have arrived
 * meanwhile share the next ones. So a process never makes siblings of its own writes.
 *
 * A change runs again only after a write that has certainly had no effect. An uncertain write is repeated below this
 * layer, with the same bytes and the same request id.
 */
import type { Buffer } from 'node:buffer';
import { KvdError } from '../kvd-error.ts';
import { backOff, monotonicMs } from '../runtime.ts';
import type { Lifetime, Read, StoredValues } from './stored-values.ts';

/** What a key holds between two changes. */
export interface Draft extends Pick<Read, 'values' | 'incomplete'> {
  readonly lifetime: Lifetime;
}

/** Returns the next draft, with at most one value, or undefined to change nothing. */
export type Change = (draft: Draft) => Promise<Draft | undefined>;

interface Waiting extends Pick<PromiseWithResolvers<Draft | undefined>, 'resolve' | 'reject'> {
  readonly change: Change;
}

export class ChangeQueue {
  readonly #stored: StoredValues;
  readonly #retryForMs: number;
  /** The changes that wait, for each key that is being changed. */
  readonly #waiting = new Map<string, Waiting[]>();

  constructor(stored: StoredValues, retryForMs: number) {
    this.#stored = stored;
    this.#retryForMs = retryForMs;
  }

  /** Resolves with what `change` has returned, once that is written. A change that throws affects no other. */
  add(key: Buffer, change: Change): Promise<Draft | undefined> {
    const { promise, resolve, reject } = Promise.withResolvers<Draft | undefined>();
    const id = key.toString('latin1');
    const isIdle = !this.#waiting.has(id);
    const waiting = this.#waiting.getOrInsert(id, []);
    waiting.push({ change, resolve, reject });
    if (isIdle) void this.#drain(key, id, waiting);
    return promise;
  }

  async #drain(key: Buffer, id: string, waiting: Waiting[]): Promise<void> {
    while (waiting.length > 0) {
      const batch = waiting.splice(0);
      try {
        await this.#apply(key, batch);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.#waiting.delete(id);
  }

  async #apply(key: Buffer, batch: readonly Waiting[]): Promise<void> {
    const endMs = monotonicMs() + this.#retryForMs;
    for (let attempt = 0; !(await this.#attempt(key, batch)); attempt++) {
      if (monotonicMs() >= endMs)
        throw new KvdError(
          'CONTENDED',
          `other clients kept changing the key ${key}, and nothing was written; try again`,
        );
      await backOff(attempt);
    }
  }

  /** Returns false if the write was refused because of concurrent ones. */
  async #attempt(key: Buffer, batch: readonly Waiting[]): Promise<boolean> {
    const read = await this.#stored.read(key);
    const first: Draft = { ...read, lifetime: 'keep' };
    let draft = first;
    const outcomes: (() => void)[] = [];
    for (const { change, resolve, reject } of batch) {
      try {
        const next = await change(draft);
        draft = next ?? draft;
        outcomes.push(() => resolve(next));
      } catch (error) {
        outcomes.push(() => reject(error));
      }
    }
    if (draft !== first && !(await this.#stored.replace(key, read, draft.values[0], draft.lifetime))) return false;
    for (const report of outcomes) report();
    return true;
  }
}
