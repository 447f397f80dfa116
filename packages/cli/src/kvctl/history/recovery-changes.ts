/** The changes that a restore to a moment reads: first those in the archive, and then those in the cluster's own log. */
import { comparePositions } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import type { BackupStore } from '../backup/store.ts';
import { bytesIn, CHUNK_BYTES, chunksIn, entriesIn, isAfter, isUpTo, pathOf } from './archive.ts';
import { type DatabaseHistory, positionOf, unlessOfOtherLog } from './database-history.ts';
import type { Transaction } from './feed.ts';
import { type Changes, type Moment, UpToMoment } from './moment.ts';

export interface Batch {
  readonly transactions: readonly Transaction[];
  /** Whether a transaction was left out, in this batch or an earlier one. */
  readonly hasSkipped: boolean;
}

export class RecoveryChanges {
  readonly #store: BackupStore;
  readonly #live: DatabaseHistory;
  /** The first chunk that was needed and could not be read. */
  #damaged: string | undefined;

  /** `live` is the restored database in the target's cluster. */
  constructor(store: BackupStore, live: DatabaseHistory) {
    this.#store = store;
    this.#live = live;
  }

  /** Throws CliError if the changes end before the moment. `outcome` says what has happened to the target by then. */
  async *upTo(moment: Moment, first: string, outcome: string): AsyncGenerator<Batch> {
    const chooser = new UpToMoment(moment);
    for await (const changes of this.after(first)) {
      const transactions = chooser.take(changes);
      yield { transactions, hasSkipped: chooser.hasSkipped };
      if (chooser.hasReached) return;
    }
    const listAdvice = `"kvctl backup list ${this.#store.options.location}" shows which times are covered`;
    if (this.#damaged !== undefined)
      throw new CliError(
        'CLI_BACKUP_DAMAGED',
        `${this.#damaged} is missing or corrupt. ${outcome}; choose another moment. ${listAdvice}`,
      );
    const known = chooser.knownUntilMs === 0 ? 'the backup' : new Date(chooser.knownUntilMs).toISOString();
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `the changes of database ${this.#live.database} are known only up to ${known}, which is before that moment. ${outcome}; choose an earlier moment, or back up its cluster again. ${listAdvice}`,
    );
  }

  /** The entries after the position, as far as they are known without a gap. */
  async *after(first: string): AsyncGenerator<Changes> {
    let position = first;
    yield { entries: [], position };
    for (const chunk of await chunksIn(this.#store)) {
      if (chunk.database !== this.#live.database || !isUpTo(chunk.from, position)) continue;
      const all = isAfter(chunk.to, position) ? await entriesIn(this.#store, chunk) : [];
      if (all === undefined) {
        this.#damaged ??= pathOf(chunk);
        continue;
      }
      const entries = all.filter((each) => isAfter(each.position, position));
      if (isAfter(chunk.to, position)) position = chunk.to;
      // The time of a chunk that was ended for its size is only that of its last entry.
      const isCutShort =
        bytesIn(all) >= CHUNK_BYTES && chunk.toMs === Math.max(chunk.fromMs, (all.at(-1)?.timeMs ?? 0) - 1);
      yield { entries, position, ...(!isCutShort && { untilMs: chunk.toMs }) };
    }
    try {
      yield* this.#fromLog(position);
    } catch (error) {
      unlessOfOtherLog(error);
    }
  }

  /** It ends with the changes that there were when it began, so a busy database does not keep it for ever. */
  async *#fromLog(first: string): AsyncGenerator<Changes> {
    const [untilMs, end] = [await this.#live.nowMs(), await this.#live.end()];
    let position = first;
    for await (const page of this.#live.pagesFrom(first)) {
      yield page;
      position = page.position;
      if (comparePositions(positionOf(position), end) >= 0) break;
    }
    yield { entries: [], position, untilMs };
  }
}
