/**
 * FLUSHDB and FLUSHALL, as clients were told of them (I24): what was written before a flush that succeeded is never found again, what was
 * acknowledged after it stays, and one that was refused has dropped nothing.
 */
import type { FlushOutcome } from '../../../packages/node/src/cluster/databases/flush.ts';
import type { WriteRecord } from './history.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { keyOfName } from './key-names.ts';

interface Flush {
  readonly databases: readonly number[];
  readonly startMs: number;
  endMs: number;
  /** Writes that had begun when it ended. Time does not tell: others end in the same instant, and begin anew. */
  writesBegun: number;
  result: FlushOutcome['status'] | 'pending';
}

export class Flushes {
  readonly #all: Flush[] = [];

  begin(databases: readonly number[], startMs: number): Flush {
    const flush: Flush = {
      databases,
      startMs,
      endMs: Number.POSITIVE_INFINITY,
      writesBegun: Number.POSITIVE_INFINITY,
      result: 'pending',
    };
    this.#all.push(flush);
    return flush;
  }

  /** When one of the database was first asked for. */
  firstOf(database: number): number {
    return Math.min(...this.#all.filter(({ databases }) => databases.includes(database)).map(({ startMs }) => startMs));
  }

  /** How often the database may have been emptied. */
  countOf(database: number): number {
    return this.#of(database).length;
  }

  /** A value of the write was read by who asked at that time. */
  checkRead({ key, value, endMs, number }: WriteRecord, askedMs: number): void {
    const { database } = keyOfName(key);
    const between = ({ result, startMs, endMs: overMs }: Flush): boolean =>
      result === 'ok' && endMs < startMs && overMs < askedMs;
    if (this.#of(database).length > 0) examined('I24 reads');
    if (!this.#of(database).some(between)) return;
    const message = `${value?.slice(0, 24)} of write ${number} was read, though database ${database} was emptied since`;
    throw new InvariantViolation('I24 flush', message, key);
  }

  /** An acknowledged write was dropped with its generation: some flush was not yet over when it began. */
  checkDropped({ key, number }: WriteRecord): void {
    const { database } = keyOfName(key);
    examined('I24 dropped writes');
    if (this.#of(database).some((flush) => flush.result !== 'ok' || flush.writesBegun > number)) return;
    const message = `write ${number} was acknowledged and dropped, though no flush of database ${database} was under way`;
    throw new InvariantViolation('I24 flush', message, key);
  }

  #of(database: number): readonly Flush[] {
    return this.#all.filter(({ databases, result }) => databases.includes(database) && result !== 'failed');
  }
}
