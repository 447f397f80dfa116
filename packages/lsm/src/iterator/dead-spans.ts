/**
 * Runs of deleted keys that walks have passed over, so that the next walk need not: a queue, which is filled at its end and
 * emptied at its head, has them in front of its first entry until compactions have removed them.
 *
 * A span says that no key from `from` to `to`, both included, had a value at `sequence`, and that none was given one since.
 */
import { Buffer } from 'node:buffer';
import { compareRanges } from '../encoding/key-order.ts';
import { compareUserKeys } from '../range-delete/fragment.ts';

export interface DeadSpan {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly sequence: number;
  /** Set only while the walk over the run is paused inside it. */
  readonly written: Written | undefined;
}

/** The nearest keys on either side of the span that have been given a value since. */
interface Written {
  before?: Buffer;
  behind?: Buffer;
}

/** Every write is compared with every span. */
const SPANS_MAX = 4;

export class DeadSpans {
  readonly #lastSequence: () => number;
  /** Disjoint, the newest first. */
  #spans: DeadSpan[] = [];

  constructor(lastSequence: () => number) {
    this.#lastSequence = lastSequence;
  }

  /** The span that the key is in, for a walk that reads at `sequence`. */
  at(userKey: Buffer, sequence: number): DeadSpan | undefined {
    return this.#spans.find(
      (span) =>
        span.sequence <= sequence && compareUserKeys(span.from, userKey) <= 0 && compareUserKeys(userKey, span.to) <= 0,
    );
  }

  /**
   * Records a run that a walk at `sequence` has passed. `isPaused`: the run may go on. If there were writes since, the
   * run is kept only if the walk reported it at a pause before them, and none of them gave a key of the run a value.
   */
  add(from: Buffer, to: Buffer, sequence: number, isPaused: boolean): void {
    const written = this.#lastSequence() === sequence ? {} : this.#writtenAround(from, to, sequence);
    if (written === undefined) return;
    let span: DeadSpan = {
      from: Buffer.from(from),
      to: Buffer.from(to),
      sequence,
      written: isPaused ? written : undefined,
    };
    const others: DeadSpan[] = [];
    for (const other of this.#spans) {
      if (compareUserKeys(other.to, span.from) < 0 || compareUserKeys(span.to, other.from) < 0) others.push(other);
      else
        span = {
          ...span,
          from: compareUserKeys(other.from, span.from) < 0 ? other.from : span.from,
          to: compareUserKeys(other.to, span.to) > 0 ? other.to : span.to,
          sequence: Math.max(other.sequence, span.sequence),
        };
    }
    this.#spans = [span, ...others.slice(0, SPANS_MAX - 1)];
  }

  #writtenAround(from: Buffer, to: Buffer, sequence: number): Written | undefined {
    for (const span of this.#spans) {
      if (span.written === undefined || span.sequence > sequence) continue;
      const { before, behind } = span.written;
      const isApart =
        (before === undefined || compareUserKeys(before, from) < 0) &&
        (behind === undefined || compareUserKeys(to, behind) < 0);
      if (isApart) return span.written;
    }
    return undefined;
  }

  /** The key at `start` of `source` gets a value. */
  revive(source: Buffer, start: number, length: number): void {
    if (this.#spans.length > 0) this.#dropSpansAt(source, start, start + length);
  }

  #dropSpansAt(source: Buffer, start: number, end: number): void {
    const isOutside = ({ from, to, written }: DeadSpan) => {
      const isBehind = compareRanges(to, 0, to.length, source, start, end) < 0;
      if (!isBehind && compareRanges(from, 0, from.length, source, start, end) <= 0) return false;
      if (written !== undefined) note(written, source.subarray(start, end), isBehind);
      return true;
    };
    if (!this.#spans.every(isOutside)) this.#spans = this.#spans.filter(isOutside);
  }

  clear(): void {
    this.#spans = [];
  }
}

function note(written: Written, key: Buffer, isBehind: boolean): void {
  const { before, behind } = written;
  if (isBehind) {
    if (behind === undefined || compareUserKeys(key, behind) < 0) written.behind = Buffer.from(key);
  } else if (before === undefined || compareUserKeys(key, before) > 0) written.before = Buffer.from(key);
}
