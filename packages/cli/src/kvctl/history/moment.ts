/**
 * Chooses the transactions that a restore to a moment applies.
 *
 * The times in a log with several shards need not rise, so a restore to a time cannot end at the first later transaction.
 * It skips the later ones instead. That gives a state which the database has had, because a transaction is never earlier
 * than one that it depends on.
 */
import { comparePositions, type Position } from '@kvd/node/internal';
import { type Page, positionOf } from './database-history.ts';
import { Assembler, type Transaction } from './feed.ts';

/** A time is included, and the transaction at a position is not. */
export type Moment = number | Position;

/** No transaction is this much earlier than one before it in the log. In logs of 0.6.0, each leader change adds a second. */
export const DISORDER_MS = 60_000;

/** The next entries of a log. */
export interface Changes extends Page {
  /** Set if all transactions that were acknowledged until this time are among these entries or before them. */
  readonly untilMs?: number;
}

export function isPast({ position, timeMs }: Pick<Transaction, 'position' | 'timeMs'>, moment: Moment): boolean {
  return typeof moment === 'number' ? timeMs > moment : comparePositions(positionOf(position), moment) >= 0;
}

export class UpToMoment {
  /** Whether it has had every transaction of the moment. */
  hasReached = false;
  hasSkipped = false;
  /** It has had every transaction that was acknowledged until this time. */
  knownUntilMs = 0;
  readonly #moment: Moment;
  readonly #assembler = new Assembler();

  constructor(moment: Moment) {
    this.#moment = moment;
  }

  /** Returns the transactions to apply. */
  take({ entries, position, untilMs = 0 }: Changes): readonly Transaction[] {
    const [moment, all] = [this.#moment, this.#assembler.take(entries)];
    const wanted = all.filter((each) => !isPast(each, moment));
    this.hasSkipped ||= wanted.length < all.length;
    this.knownUntilMs = Math.max(this.knownUntilMs, untilMs, (all.at(-1)?.timeMs ?? 0) - DISORDER_MS);
    this.hasReached =
      typeof moment === 'number' ? this.knownUntilMs >= moment : comparePositions(positionOf(position), moment) >= 0;
    return wanted;
  }
}
