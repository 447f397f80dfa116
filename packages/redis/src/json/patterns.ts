/** The regular expressions of filters. RE2 never backtracks, so the work of a match is known before it runs. */
import { type Pattern, re2js } from '../libraries.ts';
import { Refused } from '../errors.ts';
import type { Meter } from './limits.ts';

const PATTERN_LENGTH_MAX = 1024;
const STEPS = { compile: 20_000, perWideClass: 5_000_000, perInstruction: 1000, match: 200, perState: 4 } as const;
const INSTRUCTION_BYTES = 256;
/** A Unicode class, or a range beyond ASCII. Ignoring case, the compiler visits each of its characters. */
const WIDE_CLASS = /\\p|-(?:\\x\{|[^\0-~])/gi;
const KEPT_MAX = 16;

/** The compiled patterns of one path. */
export class Patterns {
  readonly #meter: Meter;
  readonly #compiled = new Map<string, Pattern | undefined>();

  constructor(meter: Meter) {
    this.#meter = meter;
  }

  /** Whether any part of the text matches. As in Redis, an invalid pattern matches nothing. Throws Refused. */
  matches(pattern: string, text: string): boolean {
    if (!this.#compiled.has(pattern)) {
      if (this.#compiled.size === KEPT_MAX) this.#compiled.clear();
      this.#compiled.set(pattern, this.#compile(pattern));
    }
    const program = this.#compiled.get(pattern);
    if (program === undefined) return false;
    this.#meter.spend(STEPS.match + STEPS.perState * program.programSize() * (text.length + 1));
    return program.matcher(text).find();
  }

  #compile(pattern: string): Pattern | undefined {
    if (pattern.length > PATTERN_LENGTH_MAX)
      throw new Refused(`ERR kvd: the pattern of a filter can have at most ${PATTERN_LENGTH_MAX} characters`);
    const wideClasses = pattern.match(WIDE_CLASS)?.length ?? 0;
    this.#meter.spend(STEPS.compile + STEPS.perInstruction * pattern.length + STEPS.perWideClass * wideClasses);
    const library = re2js();
    try {
      const program = library.RE2JS.compile(pattern);
      this.#meter.spend(STEPS.perInstruction * program.programSize());
      this.#meter.borrow(INSTRUCTION_BYTES * program.programSize());
      return program;
    } catch (error) {
      if (error instanceof library.RE2JSException) return undefined;
      throw error;
    }
  }
}
