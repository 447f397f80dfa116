/**
 * Glob patterns as in Redis: `*`, `?`, `[abc]`, `[^a-z]`, and `\` to escape a character.
 *
 * Matching never backtracks. It runs the pattern's automaton with one bit per state (Shift-And: Baeza-Yates and Gonnet
 * 1992), where bit i means that the first i single-character items have matched. So a byte of text costs one step for
 * each 32 items. A name may have 64 KB, so the length of clients' patterns is limited too.
 */
import { Buffer } from 'node:buffer';
import { Refused } from '../errors.ts';

const PATTERN_MAX = 1024;
/** The steps of matching after which a command lets others run: a few milliseconds. */
export const MATCH_STEPS_MAX = 1_000_000;

const BYTE_VALUES = 256;
const [STAR, ANY, OPEN, CLOSE, NOT, RANGE, ESCAPE] = Buffer.from('*?[]^-\\');

/** Returns a client's pattern. Throws Refused if it is too long. */
export function checkedPattern(pattern: Buffer): Buffer {
  if (pattern.length > PATTERN_MAX) throw new Refused(`ERR kvd: a pattern has at most ${PATTERN_MAX} characters`);
  return pattern;
}

/** For a single short text. Both have one character per byte. */
export function globMatches(pattern: string, text: string): boolean {
  return new Glob(Buffer.from(pattern, 'latin1')).matches(Buffer.from(text, 'latin1'));
}

export class Glob {
  readonly pattern: Uint8Array;
  /** The 32-bit words of a set of states. */
  readonly #words: number;
  /** For each byte value, the states that it may lead to. */
  readonly #entered: Int32Array;
  /** The states that a star follows: any byte keeps them. */
  readonly #kept: Int32Array;
  readonly #states: Int32Array;
  /** The accepting state. */
  readonly #last: number;

  constructor(pattern: Uint8Array) {
    const words = (pattern.length >>> 5) + 1;
    this.pattern = pattern;
    this.#words = words;
    this.#entered = new Int32Array(BYTE_VALUES * words);
    this.#kept = new Int32Array(words);
    this.#states = new Int32Array(words);
    const accepted = new Uint8Array(BYTE_VALUES);
    let state = 0;
    for (let at = 0; at < pattern.length;) {
      const byte = pattern[at++] as number;
      if (byte === STAR) setBit(this.#kept, 0, state);
      else if (byte === ANY || byte === OPEN) {
        accepted.fill(Number(byte === ANY));
        if (byte === OPEN) at = readClass(pattern, at, accepted);
        state++;
        for (let each = 0; each < BYTE_VALUES; each++) if (accepted[each]) setBit(this.#entered, each * words, state);
      } else {
        const literal = byte === ESCAPE && at < pattern.length ? (pattern[at++] as number) : byte;
        setBit(this.#entered, literal * words, ++state);
      }
    }
    this.#last = state;
  }

  /** The most steps that `matches` takes for the text. */
  stepsFor(text: Uint8Array): number {
    return this.#words * text.length;
  }

  matches(text: Uint8Array): boolean {
    const [words, entered, kept, states] = [this.#words, this.#entered, this.#kept, this.#states];
    const [lastWord, lastBit] = [this.#last >>> 5, 1 << this.#last];
    const finalStar = (kept[lastWord] as number) & lastBit;
    states.fill(0)[0] = 1;
    for (let at = 0; at < text.length && ((states[lastWord] as number) & finalStar) === 0; at++) {
      const spec = (text[at] as number) * words;
      let carry = 0;
      let alive = 0;
      for (let word = 0; word <= lastWord; word++) {
        const before = states[word] as number;
        const after = (((before << 1) | carry) & (entered[spec + word] as number)) | (before & (kept[word] as number));
        states[word] = after;
        alive |= after;
        carry = before >>> 31;
      }
      if (alive === 0) return false;
    }
    return ((states[lastWord] as number) & lastBit) !== 0;
  }
}

function setBit(words: Int32Array, offset: number, bit: number): void {
  const at = offset + (bit >>> 5);
  words[at] = (words[at] as number) | (1 << bit);
}

/**
 * Reads the class that begins at `from`, after its bracket, into `accepted`, which must be all zeros. Returns the offset
 * after the class. A class that is not closed reaches to the end of the pattern.
 */
function readClass(pattern: Uint8Array, from: number, accepted: Uint8Array): number {
  const isNegated = pattern[from] === NOT;
  if (isNegated) accepted.fill(1);
  let at = isNegated ? from + 1 : from;
  for (; at < pattern.length && pattern[at] !== CLOSE; at++) {
    const isEscaped = pattern[at] === ESCAPE && at + 1 < pattern.length;
    if (isEscaped) at++;
    const first = pattern[at] as number;
    // An escaped character does not start a range.
    if (!isEscaped && pattern[at + 1] === RANGE && at + 2 < pattern.length) at += 2;
    const last = pattern[at] as number;
    accepted.fill(Number(!isNegated), Math.min(first, last), Math.max(first, last) + 1);
  }
  return at + 1;
}
