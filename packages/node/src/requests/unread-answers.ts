/**
 * Tracks answers to additions that the entry node may not have read. A paused node has such answers waiting. When it
 * resumes, it may think that the coordinator is silent, and have the addition run elsewhere. The addition counts once
 * as long as both nodes remember its id (replication crdt/delta.ts), so a counter is told how many ids have come since.
 */
import { SLOT_COUNT } from '@kvd/ring';

/** The most ids that a counter remembers. */
export const IDS_MAX = 1024;

interface Unread {
  /** The number of ids in the slot's writes that began before this one, or a few more. */
  readonly at: number;
  /** When the asker gives up. */
  readonly untilMs: number;
}

export class UnreadAnswers {
  readonly #begun = new Uint32Array(SLOT_COUNT);
  /** By asker and slot, the first answer since the asker was last heard. */
  readonly #first = new Map<string, Map<number, Unread>>();

  /** Notes a write with `ids` ids: a pipeline or a transaction may add many times. */
  begins(slot: number, ids: number): void {
    this.#begun[slot] = (this.#begun[slot] as number) + ids;
  }

  /** `underWay`: ids in writes of the slot that have not been answered, this one among them. */
  answered(asker: string, slot: number, underWay: number, untilMs: number): void {
    let answers = this.#first.get(asker);
    if (answers === undefined) this.#first.set(asker, (answers = new Map()));
    if (!answers.has(slot)) answers.set(slot, { at: (this.#begun[slot] as number) - underWay, untilMs });
  }

  heard(asker: string): void {
    const answers = this.#first.get(asker);
    if (answers !== undefined && answers.size > 0) answers.clear();
  }

  /** Ids in writes of the slot that were begun since the first answer that may be unread. */
  since(slot: number, nowMs: number): number {
    let most = 0;
    for (const answers of this.#first.values()) {
      const first = answers.size === 0 ? undefined : answers.get(slot);
      if (first === undefined) continue;
      if (first.untilMs < nowMs) answers.delete(slot);
      else most = Math.max(most, (this.#begun[slot] as number) - first.at);
    }
    return Math.min(most, IDS_MAX);
  }
}
