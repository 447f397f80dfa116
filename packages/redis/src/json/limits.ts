/**
 * The limits on JSON documents and paths (docs/manual/reference/limits.md "JSON"), and the meter of a command's work.
 */
import { Refused } from '../errors.ts';
import type { Limits } from '../store.ts';

/** Redis does not load a deeper document. */
const DEPTH_MAX = 127;
/** The values that one command selects, or lists in its reply. */
const MATCHES_MAX = 250_000;
/** A step is the work of scanning one byte. */
const STEPS = { base: 100_000_000, perInputByte: 8 } as const;
const WORK_BYTES_PER_STEP = 4;
const REPORTED_AT_ONCE = 2 ** 16;
/** The memory of a match, with its edit and its reply. */
const MATCH_BYTES = 128;

export function checkDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new Refused(`ERR recursion limit exceeded: a document can have ${DEPTH_MAX} levels`);
}

/** All its calls may throw Refused. */
export class Meter {
  readonly #budget: Limits['budget'] | undefined;
  #stepsLeft: number = STEPS.base;
  #unreported = 0;
  #matches = 0;

  /** The work and the memory also count against `budget`, which the commands of a request share. */
  constructor(budget?: Limits['budget']) {
    this.#budget = budget;
  }

  /** A command gets more steps for each document and value that it has to read. */
  allowFor(input: Uint8Array): void {
    this.#stepsLeft += STEPS.perInputByte * input.length;
  }

  spend(steps: number): void {
    if ((this.#stepsLeft -= steps) < 0) {
      this.#budget?.work(WORK_BYTES_PER_STEP * this.#unreported);
      throw new Refused('ERR kvd: the JSON command needs too much work; use a simpler path or a smaller document');
    }
    if ((this.#unreported += steps) < REPORTED_AT_ONCE) return;
    this.#budget?.work(WORK_BYTES_PER_STEP * this.#unreported);
    this.#unreported = 0;
  }

  borrow(bytes: number): void {
    this.#budget?.borrow(bytes);
  }

  countMatch(): void {
    if (++this.#matches > MATCHES_MAX)
      throw new Refused(`ERR kvd: a JSON command can select at most ${MATCHES_MAX} values; use a narrower path`);
    this.borrow(MATCH_BYTES);
  }
}

/** For an export, which must not fail for a document that a node has accepted. */
export class UnlimitedMeter extends Meter {
  override spend(): void {}
}
