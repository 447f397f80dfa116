/**
 * What a run sees in place of a key that has not been fetched. At first the key looks absent. But a script may stop at an
 * absent key, and would then find only one name in each round. So later runs see the record of a similar key: one that
 * the same command has used, with the most parts of its name in common.
 */
import { TooMuch } from '@kvd/redis';
import type { Binary } from '../pages/binary.ts';
import type { KeyRecord } from '../pages/records.ts';

/** In this many runs with a missed key, it looks absent. */
const PLAIN_RUNS = 2;
const EXAMPLES_MAX = 16;
/** After a run has used all its stand-ins, the next gets this many times as many. */
const GROWTH = 8;
/** A script that follows links may go in circles among stand-ins. It ends after so many commands without a new key. */
const IDLE_COMMANDS_MAX = 32;
const IN_CIRCLES = new TooMuch('TRYAGAIN kvd: the run finds no further keys');
const PARTS_MAX = 16;

interface Example {
  readonly parts: readonly string[];
  readonly record: KeyRecord | undefined;
}

export class StandIns {
  /** By command. The latest is first. */
  readonly #examples = new Map<string, Example[]>();
  /** The keys that the latest run has missed. */
  readonly #missed = new Map<Binary, { readonly command: string; readonly record: KeyRecord | undefined }>();
  #runs = 0;
  #most = GROWTH;
  #isAnyGiven = false;
  #idleCommands = 0;

  fetched(key: Binary, record: KeyRecord | undefined): void {
    const command = this.#missed.get(key)?.command;
    if (command === undefined) return;
    const examples = this.#examples.get(command) ?? [];
    if (examples.unshift({ parts: partsOf(key), record }) > EXAMPLES_MAX) examples.pop();
    this.#examples.set(command, examples);
  }

  recordFor(key: Binary, command: string): KeyRecord | undefined {
    if (!this.#missed.has(key)) {
      const record =
        this.#runs >= PLAIN_RUNS && this.#missed.size < this.#most ? this.#nearest(key, command) : undefined;
      this.#missed.set(key, { command, record });
      this.#isAnyGiven ||= record !== undefined;
      this.#idleCommands = 0;
    }
    return this.#missed.get(key)?.record;
  }

  /** Throws TooMuch. */
  countCommand(): void {
    if (this.#isAnyGiven && ++this.#idleCommands > IDLE_COMMANDS_MAX + this.#missed.size) throw IN_CIRCLES;
  }

  beginRun(): void {
    if (this.#isAnyGiven && this.#missed.size > this.#most) this.#most *= GROWTH;
    if (this.#missed.size > 0) this.#runs++;
    this.#missed.clear();
    this.#isAnyGiven = false;
  }

  /** Among equals, a key that exists wins. */
  #nearest(key: Binary, command: string): KeyRecord | undefined {
    const [own, examples] = [partsOf(key), this.#examples.get(command) ?? []];
    const scores = examples.map(({ parts, record }) => {
      const shared = own.filter((part) => parts.includes(part)).length;
      return 2 * shared + Number(record !== undefined);
    });
    return examples[scores.indexOf(Math.max(...scores))]?.record;
  }
}

function partsOf(key: Binary): readonly string[] {
  return key.split(/[^a-z]+/i, PARTS_MAX);
}
